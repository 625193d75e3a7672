/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_AUDIT_H
#define DFW_OPS_AUDIT_H

/* The records of the operation `audit`: who has changed what, on all hosts. */

#include "libdfw/store/audit.h"
#include "ops/rpc/operation.h"

/* limit for the entries that an editor reads from one audit log; decoded, they are much larger */
#define AUDIT_SEARCH_BYTES (1 << 20)

#define AUDIT_ARGUMENTS_FIELDS(F)                                               \
	F(u64, last, TENANT, "only this many of the most recent actions")       \
	F(i64, ago_ms, TENANT, "only entries that are not older than this")     \
	F(i64, before_ms, TENANT, "only entries that are older than this")      \
	F(string, who, TENANT, "only entries whose \"who\" has this prefix")    \
	F(string, operation, TENANT,                                            \
	  "only entries whose \"operation\" or \"action\" has this prefix")     \
	F(string, match, TENANT, "only entries whose JSON contains this text")  \
	F(boolean, failed, TENANT, "only requests that failed or were refused") \
	F(u64, max_bytes, OPERATOR, "of each log, only the newest entries that fit in this size")
RECORD_DECLARE(audit_arguments, AUDIT_ARGUMENTS_FIELDS);

/* One action of a user: the log entry that describes it, and the other entries that it caused. */
#define AUDIT_ACTION_FIELDS(F)                                                                 \
	F(audit_entry, entry, TENANT, "", .embedded = true)                                    \
	F(string, name, TENANT,                                                                \
	  "what the user did: the operation, or a more specific name such as policy-rollback", \
	  .key = "action")                                                                     \
	F(audit_entry_list, steps, TENANT,                                                     \
	  "the action's other log entries, such as those of other hosts", .omit_empty = true)
RECORD_DECLARE(audit_action, AUDIT_ACTION_FIELDS);
OPERATION_DECLARE(audit, audit_arguments, audit_action_list);

#define HOST_AUDIT_FIELDS(F)                                                                 \
	F(audit_entry_list, entries, VIEWER, "the host's own entries, the oldest first")     \
	F(boolean, more, VIEWER, "older entries were left out for their size")               \
	F(optional_audit_gap, gap, VIEWER,                                                   \
	  "the entries that its logs have lost, and that may match", .omit_empty = true)     \
	F(audit_entry_list, copies, VIEWER, "the entries that it keeps for other hosts")     \
	F(string_list, more_copies, VIEWER, "the hosts of which older copies were left out", \
	  .omit_empty = true)                                                                \
	F(string_map, kept, VIEWER, "by host: the time of the last copy", .omit_empty = true)
RECORD_DECLARE(host_audit, HOST_AUDIT_FIELDS);
OPERATION_DECLARE(host_audit, audit_arguments, host_audit);

/* These ask dfwd to append to the audit log. audit-add carries the entries of another program on
 * this host, and audit-keep carries backup copies of another host's entries. Without entries, it
 * tells how far the copy goes; release 0.9 does not. */
OPERATION_DECLARE(audit_add, audit_batch, empty);
OPERATION_DECLARE(audit_keep, audit_batch, audit_place);

/* The operation of an entry that names the waived checks of a generation, in its "force". */
#define AUDIT_WAIVER "policy-waive"

/* Appends an entry to the audit log on behalf of a program other than dfwd. Logs an error if it
 * cannot be stored. */
void audit_submit(const char *instance, struct audit_entry *entry);

/* Returns the name of the action that has caused an entry, such as "policy-confirm". */
const char *audit_action_name(const struct audit_entry *entry);
/* Whether so much time lies between two entries that no action spans it. */
bool audit_is_pause(const struct audit_entry *before, const struct audit_entry *after);
/* Groups entries, which must be sorted by time, into actions. Both lists have the oldest first. */
struct audit_action_list audit_actions_of(struct arena *arena,
					  const struct audit_entry_list *entries);

/* Describes in one line what an action has done, apart from its diff. */
const char *audit_action_text(struct arena *arena, const struct audit_action *action);
/* Returns the entry's diff of the policy, or "". Each line begins with "@", "-" or "+". */
const char *audit_diff_text(struct arena *arena, const struct audit_entry *entry);

/* An entry as JSON text, which takes a fraction of the memory of a decoded one. */
struct audit_line {
	const char *time;
	const char *operation;
	const char *text;
	const char *host;
	const char *copy_on;
};
struct audit_lines {
	LIST_OF(struct audit_line);
};

/* Copies the hosts' answers into `all`, and sorts it. The context's reply names each host whose
 * entries are incomplete. */
void audit_merge(const struct dfw_context *context, struct arena *arena,
		 const struct host_audit_answers *answers, struct audit_lines *all);
/* Streams or returns the `last` actions of the sorted lines, or all if that is 0. */
struct audit_action_list audit_list(const struct dfw_context *context, struct arena *arena,
				    const struct audit_lines *lines, uint64_t last);

#endif
