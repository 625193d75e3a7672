/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_CHANGES_H
#define DFW_OPS_CHANGES_H

/* The change record for the members of groups and for tokens. Every dfwd keeps both in state.db,
 * and applies the same record whether it comes from a command or from the cluster log. A cluster
 * only adds two steps: dfwsyncd signs the record into the log, and the command waits until the
 * hosts have applied it. On a lone host both steps do nothing. */

#include "libdfw/model/tokens.h"
#include "ops/groups/group_records.h"

/* What happens when an existing member is added again with an expiry: the later expiry wins; the
 * new one wins unless the member is permanent; or the new one always wins. */
enum expiry_kept { KEEP_LATER, KEEP_PERMANENT, KEEP_NONE };
ENUM_DECLARE(expiry_kept);

#define MEMBER_ADDITION_FIELDS(F)                                                        \
	F(encoded_prefixes, members, OPERATOR, "addresses and prefixes")                 \
	F(u32, until, OPERATOR, "their expiry, in seconds since 1970; 0: none")          \
	F(i64, decided_at, OPERATOR, "the time of the change by the same clock; 0: now") \
	F(optional_string, reason, OPERATOR, "why they are added", .omit_empty = true)   \
	F(expiry_kept, keeps, OPERATOR, "for those that are members already")
RECORD_DECLARE(member_addition, MEMBER_ADDITION_FIELDS);

#define GROUP_UPDATE_FIELDS(F)                                                                   \
	F(string, group, OPERATOR, "the group's name", .required = true)                         \
	F(member_addition_list, added, OPERATOR, "they are added before the others are removed") \
	F(encoded_prefixes, removed, OPERATOR, "addresses and prefixes", .omit_empty = true)
RECORD_DECLARE(group_update, GROUP_UPDATE_FIELDS);

#define STATE_CHANGE_FIELDS(F)                                                          \
	F(group_update_list, groups, OPERATOR, "at most one update for each group")     \
	F(optional_token_update, tokens, OPERATOR, "null: the tokens stay as they are") \
	F(optional_string, who, OPERATOR, "the author, for the cluster log")
RECORD_DECLARE(state_change, STATE_CHANGE_FIELDS);

/* ---- From the cluster log to dfwd ------------------------------------------------------------ */

enum group_presence {
	GROUP_PRESENT,
	GROUP_ABSENT,
	GROUP_MAY_RETURN, /* missing from the active policy, but a rollback could bring it back */
};
ENUM_DECLARE(group_presence);

#define GROUP_OUTCOME_FIELDS(F)                                                                   \
	F(string, group, OPERATOR, "the group's name")                                            \
	F(group_presence, presence, OPERATOR, "unless the policy has it, its update was skipped") \
	F(u64, members, OPERATOR, "the number of its members")                                    \
	F(optional_string, error, OPERATOR, "why its update has failed")                          \
	F(optional_string, deferred, OPERATOR,                                                    \
	  "why its new members are saved, but not enforced yet")
RECORD_DECLARE(group_outcome, GROUP_OUTCOME_FIELDS);

#define CHANGE_OUTCOME_FIELDS(F)                                       \
	F(group_outcome_list, groups, OPERATOR, "one for each update") \
	F(optional_string, unsaved, OPERATOR, "why the members are enforced, but not on disk")
RECORD_DECLARE(change_outcome, CHANGE_OUTCOME_FIELDS);

/* ---- From a command to the cluster log ------------------------------------------------------- */

#define PUBLISHED_CHANGE_FIELDS(F)                                                   \
	F(optional_string, entry, OPERATOR,                                          \
	  "the name of its last entry; null: nothing was signed")                    \
	F(u32, author, OPERATOR, "the id of the host that has signed it")            \
	F(i64, signed_at, OPERATOR, "when the signing began, in seconds since 1970") \
	F(boolean, local, OPERATOR, "not an operator host: it changes only its own groups")
RECORD_DECLARE(published_change, PUBLISHED_CHANGE_FIELDS);
/* Signs a change and appends it to the cluster log. Any host with the operator role can do so, even
 * if the host that writes the policy is down. */
OPERATION_DECLARE(change_publish, state_change, published_change);

#define AWAITED_CHANGE_FIELDS(F)                                                             \
	F(published_change, published, OPERATOR, "", .embedded = true)                       \
	F(optional_string, group, OPERATOR, "also wait until dfwd has this group's members") \
	F(boolean, tokens, OPERATOR, "also wait until dfwd has the tokens")                  \
	F(i64, now, OPERATOR, "the author's clock, in seconds since 1970; 0 in a repeated request")
RECORD_DECLARE(awaited_change, AWAITED_CHANGE_FIELDS);

#define CHANGE_PROGRESS_FIELDS(F) F(boolean, pending, OPERATOR, "the host needs more time")
RECORD_DECLARE(change_progress, CHANGE_PROGRESS_FIELDS);
/* Makes each host fetch a published change at once. A host replies when it has applied the change,
 * or after a second with `pending` set. */
OPERATION_DECLARE(change_await, awaited_change, change_progress);

/* Waits until all hosts have applied a change, for about `timeout_ms` at most. The context's reply
 * names the hosts that have not. */
void wait_for_change(const struct dfw_context *context, struct awaited_change awaited,
		     uint64_t timeout_ms);

#endif
