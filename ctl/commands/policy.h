/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_H
#define DFWCTL_POLICY_H

/* The parts that the commands which change the policy share. */

#include "ctl/cli/table.h"
#include "json.h"
#include "ctl/cli/options.h"

#define WAIT_OPTION                                                                             \
	{.name = "--wait",                                                                      \
	 .argument = "[SECONDS]",                                                               \
	 .help = "in a cluster: wait up to this long (30) until every active host enforces it", \
	 .check = check_seconds,                                                                \
	 .open = true}

#define WRITE_OPTIONS                                                                          \
	WAIT_OPTION,                                                                           \
		{.name = "--confirm",                                                          \
		 .argument = "DURATION",                                                       \
		 .help = "roll back after this time (60s, 5m) unless `policy confirm` is run", \
		 .check = check_duration},                                                     \
		{.name = "--comment",                                                          \
		 .argument = "TEXT",                                                           \
		 .help = "the reason, shown by `policy history`"}

#define FORCE_OPTION \
	{.name = "--force", .help = "accept a policy that is empty, or that a host cannot read"}

#define DRY_RUN_OPTION                                                                  \
	{.name = "--dry-run",                                                           \
	 .help = "change nothing; say which packets and active flows would be decided " \
		 "differently"}

/* Runs an operation that makes a generation, and prints its result. Adds WRITE_OPTIONS and --force
 * to `arguments`, and takes their reference. */
enum exit_status change_policy(const struct invocation *call, const char *operation,
			       json_t *arguments);

/* Adds the lines about a commit-confirm and a staged policy, from the result of a status. */
void policy_status_lines(struct table *table, const json_t *status);

#endif
