/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_H
#define DFWCTL_POLICY_H

/* Helpers and options that the policy commands share. */

#include "ops/cluster/cluster_records.h"
#include "ops/policy/policy_records.h"
#include "libdfw/model/policy/bundle.h"
#include "ctl/cli/table.h"
#include "common/base/json.h"
#include "ctl/cli/options.h"

#define WAIT_OPTION                                                                            \
	SECONDS_OPTION(                                                                        \
		"--wait", "[SECONDS]",                                                         \
		"in a cluster: wait up to this long (30) until every active host enforces it", \
		.open = "30")

#define WRITE_OPTIONS                                                                          \
	WAIT_OPTION,                                                                           \
		DURATION_OPTION(                                                               \
			"--confirm", "DURATION",                                               \
			"roll back after this time (60s, 5m) unless `policy confirm` is run"), \
		TEXT_OPTION("--comment", "TEXT", "the reason, shown by `policy history`")

#define BASE_OPTION                                            \
	VALUE_OPTION("--base", "GENERATION", check_generation, \
		     "change nothing if the policy has changed since this generation")

#define POLICY_FORCE_OPTION                                                                        \
	FORCE_OPTION(CHECK_ASSERTION | CHECK_EMPTY_POLICY | CHECK_TENANT_PART | CHECK_OTHER_HOSTS, \
		     CHECK_LOCKOUT | CHECK_NEWER_POLICY | CHECK_LOST_DENIAL | CHECK_VOID_DENIAL |  \
			     CHECK_UNDONE_WORK)

#define VPORTS_OPTIONS                                                                  \
	FILE_OPTION("--vports",                                                         \
		    "take the vports from a file of `vport apply`, and ask no daemon"), \
		FILE_OPTION("--inventory",                                              \
			    "likewise, tags and machines outside from a file of `vm import`")

#define DRY_RUN_OPTION                                                                  \
	{.name = "--dry-run",                                                           \
	 .help = "change nothing; say which packets and active flows would be decided " \
		 "differently"}

/* Runs the command's operation, which creates a policy generation, and prints its result. The
 * operation gets the command line's arguments, plus those in the JSON object `more`, which may be
 * NULL. */
enum exit_status change_policy(const struct invocation *call, json_t *more);

/* Adds lines about an unconfirmed, rolled back or staged policy to a table of two columns. */
void policy_status_lines(struct table *table, uint32_t generation, int64_t confirm_left_s,
			 const struct saved_policies *policies);

/* Sets *choice to the policy that `name` stands for: "active", a version number (generation), or a
 * file. Prints the errors in a file. */
enum exit_status choose_policy(struct arena *arena, const char *name, struct policy_choice *choice);
/* Reads the files of --vports and --inventory, if any is given. Prints any error. */
enum exit_status read_given_vports(const struct invocation *call, struct arena *arena,
				   struct vport_document_list **vports);
/* After an analysis of files has failed, says how to run it without dfwd. */
void offer_offline_analysis(const struct invocation *call, enum exit_status status);
/* Runs `trace --policy` for a service in the policy language. */
enum exit_status trace_by_policy(const struct invocation *call, const char *service);

/* Prints a result of policy-diff. */
enum exit_status print_diff_result(const struct invocation *call, json_t *diff);
/* Prints the differences between two policies. */
enum exit_status print_policy_diff(const struct invocation *call,
				   const struct policy_diff_arguments *policies);

/* Prints the errors of a policy on stderr. If `json` is set, also prints them on stdout as `policy
 * check -j` does. */
void print_policy_errors(const struct policy_errors *errors, bool json);
/* Reads and checks `file` ("-": the standard input) with its includes. A file that is in the bundle
 * `known` is taken from there instead of the disk. For an invalid policy, prints the errors and
 * returns EXIT_INPUT. */
enum exit_status bundle_read(struct arena *arena, const char *file,
			     const struct policy_bundle *known, bool json,
			     struct policy_bundle *bundle);
/* Reads a file without includes, and does not parse it. Returns false if the file may have includes
 * or cannot be read: use bundle_read() then. */
bool bundle_read_alone(struct arena *arena, const char *file, struct policy_bundle *bundle);
/* Finds a file of the bundle by its name, with or without folder. Prints an error if there is
 * none. */
struct bundle_file *bundle_file_named(const struct policy_bundle *bundle, const char *name);

/* Prints the logged traffic that a new policy would have blocked, from a result of policy-diff. */
enum exit_status print_past_traffic(const struct invocation *call, const struct past_traffic *past);

/* The options that choose a part of the flow log. */
/* clang-format off */
#define FLOW_LOG_OPTIONS(by_help)                                                                  \
	SINCE_OPTION, BEFORE_OPTION,                                                               \
	TEXT_OPTION("--by", "HOW", by_help, .key = "sum_by"),                                      \
	TEXT_OPTION("--only", "NAME",                                                              \
		    "only the traffic of this vport, or of this value of the tag",     \
		    .key = "ends", .repeats = true, .completion = COMPLETE_VPORT)
/* clang-format on */

#endif
