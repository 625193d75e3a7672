/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_POLICY_H
#define DFW_OPS_POLICY_H

/* The parts that all operations on policies share. */

#include "api/model/bundle.h"
#include "api/model/etag.h"
#include "operation.h"

/* clang-format off */
#define BUNDLE_ARGUMENTS \
	{"main", IS_STRING | REQUIRED, "the name of the main file"}, \
	{"files", IS_ARRAY | REQUIRED, "all files of the policy, each {\"name\", \"text\"}"}, \
	{"force", IS_BOOLEAN, "accept an empty policy, a lockout, or a host that cannot read it"}

#define WRITE_ARGUMENTS \
	{"comment", IS_STRING, "the reason, for the history"}, \
	{"confirm_s", IS_INTEGER, "roll back after so many seconds unless it is confirmed"}, \
	{"wait_ms", IS_INTEGER, "wait so long until every active host enforces the policy"}

#define IF_POLICY_MATCHES IF_MATCH_ARGUMENT("the active policy")
#define DIFF_ARGUMENT {"dry_run", IS_BOOLEAN, "change nothing, and return \"changed\" and \"diff\""}
#define DIFF_FIELD {"diff", IS_OBJECT, "after a dry run of the operation: as from policy-diff"}

#define WRITE_FIELDS \
	{"generation", IS_INTEGER, "the new generation"}, \
	{"changed", IS_BOOLEAN, "false: this policy is active already, as that generation"}, \
	{"notes", IS_ARRAY, "probable mistakes in the text; dfwctl prints them on stderr"}, \
	{"vports", IS_INTEGER, "number of vports that follow it"}, \
	{"rules", IS_INTEGER, "number of rules"}, \
	{"took_us", IS_OBJECT, "outside a cluster: times that dfwd needed, in microseconds"}, \
	{"took_us.all", IS_INTEGER, "the whole time; its parts, in order:"}, \
	{"took_us.parse", IS_INTEGER, "reading the texts"}, \
	{"took_us.compile", IS_INTEGER, "compiling tables and rule sets"}, \
	{"took_us.make", IS_INTEGER, "creating their maps"}, \
	{"took_us.put", IS_INTEGER, "installing the maps, with a wait for packets in flight"}, \
	{"took_us.settle", IS_INTEGER, "after the switch: another wait, counters, pins"}, \
	{"obstacles", IS_ARRAY, "hosts that were found unable to follow; missing: none"}, \
	{"obstacles[].host", IS_STRING, "its name"}, \
	{"obstacles[].text", IS_STRING, "the reason"}, \
	{"realised", IS_BOOLEAN, "in a cluster: the policy is active on all listed hosts"}, \
	{"hosts", IS_ARRAY, "in a cluster: this host; after a wait, every active host"}, \
	{"hosts[].host", IS_STRING, "its name"}, \
	{"hosts[].active", IS_INTEGER, "its active generation"}, \
	{"hosts[].realised", IS_BOOLEAN, "true: it has the new generation, or a later one"}, \
	{"hosts[].error", IS_STRING | OR_NULL, "why the host lacks the generation, if known"}
/* clang-format on */

/* Makes the texts of `bundle` the next generation, unless they are active already. `arguments` has
 * WRITE_ARGUMENTS. `cause` is for the history. `base` is NULL, or the result of revisions_base() on
 * which the change rests. Returns 0 and WRITE_FIELDS, or as dfw_run(). -ESTALE: another generation
 * than `base` is active, and nothing was changed. `arguments` may also have DIFF_ARGUMENT, and
 * IF_POLICY_MATCHES, which fails as etag_check(). */
int policy_write(const struct dfw_context *context, const json_t *arguments, const json_t *bundle,
		 const char *cause, const json_t *base, json_t **result);

/* Like policy_write(), which puts the followers' active files into the bundle. This function writes
 * `texts` as they are. `bundle` is their origin. */
int policy_write_texts(const struct dfw_context *context, const json_t *arguments,
		       const json_t *bundle, const json_t *texts, const char *cause,
		       const json_t *base, json_t **result);

/* Checks IF_POLICY_MATCHES of `arguments` against the result of revisions_base(), which may be
 * NULL. Returns as etag_check(). */
int policy_check_match(const json_t *arguments, const json_t *base);

/* Returns "USER@HOST" with the name of the login user, even after sudo or su. */
json_t *author_json(void);

/* Returns the result of policy-check for these errors, without notes. NULL: no memory. */
json_t *policy_check_result(const struct policy_errors *errors);

#endif
