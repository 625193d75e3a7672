/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_POLICY_RECORDS_H
#define DFW_OPS_POLICY_RECORDS_H

/* The records of the operations that check, change and show the policy. */

#include "libdfw/model/policy/generation.h"
#include "policy/edit/texts.h"
#include "ops/policy/policy_diff.h"

/* ---- policy-check ---------------------------------------------------------------------------- */

#define POLICY_CHECK_ARGUMENTS_FIELDS(F)                       \
	F(policy_bundle, bundle, TENANT, "", .embedded = true) \
	F(force, force, VIEWER, FORCE_HELP)
RECORD_DECLARE(policy_check_arguments, POLICY_CHECK_ARGUMENTS_FIELDS);

#define POLICY_MESSAGE_FIELDS(F)                             \
	F(optional_string, file, TENANT, "name of the file") \
	F(u32, line, TENANT, "from 1; 0: no place")          \
	F(u32, column, TENANT, "from 1, in bytes")           \
	F(string, text, TENANT, "the problem, and how to correct it")
RECORD_DECLARE(policy_message, POLICY_MESSAGE_FIELDS);
OPTIONAL_DECLARE(policy_message_list);

#define POLICY_CHECK_RESULT_FIELDS(F)                                           \
	F(boolean, valid, TENANT, "true or false")                              \
	F(policy_message_list, errors, TENANT, "the errors; empty when valid")  \
	F(u64, unreported, TENANT, "number of further errors")                  \
	F(optional_policy_message_list, notes, TENANT,                          \
	  "probable mistakes in a valid policy, which dfwctl prints on stderr", \
	  .omit_empty = true)
RECORD_DECLARE(policy_check_result, POLICY_CHECK_RESULT_FIELDS);

OPERATION_DECLARE(policy_check, policy_check_arguments, policy_check_result);

/* ---- Common to all changes ------------------------------------------------------------------- */

/* What the caller has seen of the policy. policy_change_check_base() compares it. */
#define POLICY_BASE_FIELDS(F)                                                         \
	F(optional_i64, generation, TENANT,                                           \
	  "change nothing if a part to be written has changed since this generation", \
	  .key = "base")                                                              \
	F(optional_i64, countdown, TENANT,                                            \
	  "change nothing unless this generation is awaiting confirmation; 0: unless none is")
RECORD_DECLARE(policy_base, POLICY_BASE_FIELDS);

#define WRITE_OPTIONS_FIELDS(F)                                                     \
	F(force, force, TENANT, FORCE_HELP)                                         \
	F(policy_base, base, TENANT, "", .embedded = true)                          \
	F(optional_string, comment, TENANT, "the reason, for `policy history`")     \
	F(optional_i64, confirm_s, VIEWER,                                          \
	  "roll back after so many seconds unless it is confirmed")                 \
	F(optional_i64, wait_ms, TENANT,                                            \
	  "wait so long until every active host enforces the policy")               \
	F(boolean, dry_run, TENANT, "change nothing, and return what would change") \
	F(optional_string, if_match, TENANT,                                        \
	  "change nothing unless this is the ETag of the active policy")
RECORD_DECLARE(write_options, WRITE_OPTIONS_FIELDS);

#define APPLY_TIMES_FIELDS(F)                                                         \
	F(u64, parse, TENANT, "reading the texts")                                    \
	F(u64, compile, TENANT, "compiling tables and rule sets")                     \
	F(u64, make, TENANT, "creating their maps")                                   \
	F(u64, put, TENANT, "installing the maps, with a wait for packets in flight") \
	F(u64, settle, TENANT, "after the switch: another wait, counters, pins")      \
	F(u64, all, TENANT, "the whole time")
RECORD_DECLARE(apply_times, APPLY_TIMES_FIELDS);

#define POLICY_SUMMARY_FIELDS(F)                                                       \
	F(optional_i64, vports, VIEWER, "number of vports that the policy applies to", \
	  .omit_empty = true)                                                          \
	F(optional_i64, rules, VIEWER, "number of rules", .omit_empty = true)          \
	F(string_list, notes, VIEWER, "probable mistakes in the text; dfwctl prints them on stderr")
RECORD_DECLARE(policy_summary, POLICY_SUMMARY_FIELDS);

#define HOST_BLOCKER_FIELDS(F)              \
	F(string, host, TENANT, "its name") \
	F(string, text, TENANT, "the reason")
RECORD_DECLARE(host_blocker, HOST_BLOCKER_FIELDS);

#define HOST_GENERATION_FIELDS(F)                                                        \
	F(string, host, TENANT, "its name")                                              \
	F(u32, active, TENANT, "its active generation")                                  \
	F(boolean, realised, TENANT, "true: it has the new generation, or a later one")  \
	F(optional_string, error, TENANT, "why the host lacks the generation, if known") \
	F(boolean, silent, TENANT, "only if it has hung since before the change",        \
	  .omit_empty = true)
RECORD_DECLARE(host_generation, HOST_GENERATION_FIELDS);

/* Which hosts have activated a new policy generation. Empty outside a cluster. */
#define POLICY_ROLLOUT_FIELDS(F)                                                        \
	F(optional_boolean, realised, TENANT,                                           \
	  "in a cluster: the policy is active on all listed hosts", .omit_empty = true) \
	F(host_generation_list, hosts, TENANT,                                          \
	  "in a cluster: this host; after a wait, every active host", .omit_empty = true)
RECORD_DECLARE(policy_rollout, POLICY_ROLLOUT_FIELDS);

/* Whether a host lacks the generation, and is worth waiting for. */
static inline bool rollout_is_under_way(const struct policy_rollout *rollout)
{
	list_for_each (host, &rollout->hosts)
		if (!host->realised && !host->silent)
			return true;
	return false;
}

#define WRITTEN_POLICY_FIELDS(F)                                                                   \
	F(u32, generation, TENANT, "the new generation", .omit_empty = true)                       \
	F(optional_boolean, changed, TENANT,                                                       \
	  "false: this policy is active already, as that generation", .omit_empty = true)          \
	F(policy_rollout, rollout, TENANT, "", .embedded = true)                                   \
	F(policy_summary, summary, VIEWER, "", .embedded = true)                                   \
	F(optional_apply_times, took_us, TENANT,                                                   \
	  "outside a cluster: times that dfwd needed, in microseconds", .omit_empty = true)        \
	F(string_list, warnings, TENANT, "what has no effect, and removed denials; missing: none", \
	  .omit_empty = true)                                                                      \
	F(host_blocker_list, blockers, TENANT,                                                     \
	  "hosts that were found unable to follow; missing: none", .omit_empty = true)
RECORD_DECLARE(written_policy, WRITTEN_POLICY_FIELDS);

/* ---- policy-apply, policy-edit, policy-confirm, policy-rollback ------------------------------ */

#define POLICY_APPLY_ARGUMENTS_FIELDS(F)                                            \
	F(policy_bundle, bundle, TENANT, "", .embedded = true)                      \
	F(string_list, reclaim, VIEWER, "delete the tenants' parts of these tiers") \
	F(write_options, options, TENANT, "", .embedded = true)
RECORD_DECLARE(policy_apply_arguments, POLICY_APPLY_ARGUMENTS_FIELDS);

#define POLICY_APPLY_RESULT_FIELDS(F)                            \
	F(written_policy, written, TENANT, "", .embedded = true) \
	F(optional_policy_diff_result, diff, TENANT,             \
	  "after a dry run of the operation: as from policy-diff", .omit_empty = true)
RECORD_DECLARE(policy_apply_result, POLICY_APPLY_RESULT_FIELDS);

#define POLICY_EDIT_ARGUMENTS_FIELDS(F)                                                  \
	F(policy_bundle, bundle, TENANT, "", .embedded = true)                           \
	F(write_options, options, TENANT, "", .embedded = true)                          \
	F(boolean, is_file, TENANT, "the texts come from a file, as for policy-apply")   \
	F(boolean, is_placed, TENANT, "the author has stated where the new rules stand", \
	  .omit_empty = true)
RECORD_DECLARE(policy_edit_arguments, POLICY_EDIT_ARGUMENTS_FIELDS);

#define POLICY_CONFIRM_ARGUMENTS_FIELDS(F)                            \
	F(policy_base, base, VIEWER, "", .embedded = true)            \
	F(optional_i64, wait_ms, VIEWER,                              \
	  "wait so long until every active host enforces the policy") \
	F(optional_string, if_match, VIEWER,                          \
	  "change nothing unless this is the ETag of the active policy")
RECORD_DECLARE(policy_confirm_arguments, POLICY_CONFIRM_ARGUMENTS_FIELDS);

#define POLICY_ROLLBACK_ARGUMENTS_FIELDS(F)                                                        \
	F(optional_i64, generation, TENANT, "the generation to return to (the previous policy)")   \
	F(optional_string, part, TENANT, "the tenant's part of this tier (the caller's own part)", \
	  .refers_to = REF_TIER)                                                                   \
	F(write_options, options, TENANT, "", .embedded = true)
RECORD_DECLARE(policy_rollback_arguments, POLICY_ROLLBACK_ARGUMENTS_FIELDS);

#define POLICY_ROLLBACK_RESULT_FIELDS(F)                              \
	F(policy_apply_result, applied, TENANT, "", .embedded = true) \
	F(u32, from, TENANT, "the generation whose policy is restored")
RECORD_DECLARE(policy_rollback_result, POLICY_ROLLBACK_RESULT_FIELDS);

OPERATION_DECLARE(policy_apply, policy_apply_arguments, policy_apply_result);
OPERATION_DECLARE(policy_edit, policy_edit_arguments, policy_apply_result);
OPERATION_DECLARE(policy_confirm, policy_confirm_arguments, written_policy);
OPERATION_DECLARE(policy_rollback, policy_rollback_arguments, policy_rollback_result);

/* ---- rule-add, rule-del ---------------------------------------------------------------------- */

/* Tier and rule names need no access check (`.refers_to`) here, since they are looked up only in
 * the part of the policy that the tenant can see. */
#define RULE_ADD_ARGUMENTS_FIELDS(F)                                                     \
	F(string, rule, TENANT, "a rule in the policy language; its name is optional",   \
	  .required = true)                                                              \
	F(optional_string, tier, TENANT, "its tier (the last one that is not confined)") \
	F(optional_string, before, TENANT, "put it before the rule of this name")        \
	F(optional_string, after, TENANT, "put it after the rule of this name")          \
	F(boolean, first, TENANT, "put it at the start of the tier (the first one)")     \
	F(write_options, options, TENANT, "", .embedded = true)
RECORD_DECLARE(rule_add_arguments, RULE_ADD_ARGUMENTS_FIELDS);

#define RULE_DEL_ARGUMENTS_FIELDS(F)                                                   \
	F(string, rule, TENANT, "NAME, TIER/NAME, or the rule in the policy language", \
	  .required = true)                                                            \
	F(optional_string, tier, TENANT, "look only in this tier")                     \
	F(write_options, options, TENANT, "", .embedded = true)
RECORD_DECLARE(rule_del_arguments, RULE_DEL_ARGUMENTS_FIELDS);

enum rule_outcome { RULE_OUTCOME_EXISTS, RULE_OUTCOME_ADDED, RULE_OUTCOME_DELETED };
ENUM_DECLARE(rule_outcome);

#define EDITED_RULE_FIELDS(F)                                    \
	F(string, rule, TENANT, "the rule's name, as TIER/NAME") \
	F(string, text, TENANT, "the rule without its name")     \
	F(rule_outcome, outcome, TENANT,                         \
	  "added, deleted, or exists: the tier has this rule already")
RECORD_DECLARE(edited_rule, EDITED_RULE_FIELDS);

#define RULE_CHANGE_RESULT_FIELDS(F)                                                              \
	F(written_policy, written, TENANT, "", .embedded = true)                                  \
	F(edited_rule, edited, TENANT, "", .embedded = true)                                      \
	F(string, main, TENANT, "after a dry run of the operation: the name of the main file",    \
	  .omit_empty = true)                                                                     \
	F(bundle_file_list, files, TENANT, "after a dry run of the operation: the changed texts", \
	  .omit_empty = true)
RECORD_DECLARE(rule_change_result, RULE_CHANGE_RESULT_FIELDS);

OPERATION_DECLARE(rule_add, rule_add_arguments, rule_change_result);
OPERATION_DECLARE(rule_del, rule_del_arguments, rule_change_result);

/* ---- policy-history, policy-text ------------------------------------------------------------- */

#define POLICY_HISTORY_ARGUMENTS_FIELDS(F)                                       \
	F(u32, generation, VIEWER, "only this generation")                       \
	F(optional_string, part, TENANT, "only the changes of this tier's part", \
	  .refers_to = REF_TIER)
RECORD_DECLARE(policy_history_arguments, POLICY_HISTORY_ARGUMENTS_FIELDS);

/* Who applied a policy, when and why. */
#define REVISION_ORIGIN_FIELDS(F)                                                                  \
	F(optional_string, applied_at, TENANT, "time when it became active")                       \
	F(optional_string, cause, TENANT, "its origin: apply, rollback, lost in a fork, ...")      \
	F(optional_string, who, TENANT, "the user that applied it, as USER@HOST; null: not known") \
	F(optional_string, comment, TENANT, "the comment given with it; null: none")               \
	F(optional_string, main, VIEWER, "name of the main file")
RECORD_DECLARE(revision_origin, REVISION_ORIGIN_FIELDS);

#define POLICY_REVISION_FIELDS(F)                                                                  \
	F(u32, generation, TENANT, "its number")                                                   \
	F(revision_origin, origin, TENANT, "", .embedded = true)                                   \
	F(string_list, parts, TENANT, "the tiers whose tenants' parts it has changed",             \
	  .refers_to = REF_TIER, .omit_empty = true)                                               \
	F(boolean, active, TENANT,                                                                 \
	  "true: the kernel has this number; see went_back_to for its policy")                     \
	F(optional_i64, confirm_left_s, TENANT,                                                    \
	  "seconds after which it is rolled back unless it is confirmed; null: it stays")          \
	F(optional_string, went_back, TENANT,                                                      \
	  "time when it was rolled back for lack of confirmation; null: it was not")               \
	F(optional_i64, went_back_to, TENANT, "the generation whose policy became active then")    \
	F(u32, unconfirmed, TENANT, "the three fields above concern only this earlier generation", \
	  .omit_empty = true)                                                                      \
	F(boolean, not_confirmed, TENANT, "it needed a confirmation, and was rolled back instead", \
	  .omit_empty = true)                                                                      \
	F(optional_i64, previous, TENANT, "the generation whose policy was active before it")      \
	F(optional_string, error, VIEWER, "only if its file cannot be read: why",                  \
	  .omit_empty = true)
RECORD_DECLARE(policy_revision, POLICY_REVISION_FIELDS);

#define POLICY_SHOW_ARGUMENTS_FIELDS(F)                                                      \
	F(u32, generation, VIEWER, "this generation, as it was applied (the active policy)") \
	F(boolean, staged, VIEWER, "the staged policy")                                      \
	F(boolean, to_edit, TENANT, "without any policy, return one that drops everything")  \
	F(optional_boolean, unconfirmed, TENANT,                                             \
	  "false: fail if the policy is awaiting confirmation")
RECORD_DECLARE(policy_show_arguments, POLICY_SHOW_ARGUMENTS_FIELDS);

#define POLICY_TEXT_RESULT_FIELDS(F)                                                     \
	F(optional_i64, generation, TENANT, "its number; missing for the staged policy", \
	  .omit_empty = true)                                                            \
	F(optional_i64, went_back_to, TENANT, "as in policy-history")                    \
	F(policy_bundle, bundle, TENANT, "", .embedded = true)                           \
	F(string, text, TENANT, "the only file, or the policy with all includes resolved")
RECORD_DECLARE(policy_text_result, POLICY_TEXT_RESULT_FIELDS);

OPERATION_DECLARE(policy_history, policy_history_arguments, policy_revision_list);
OPERATION_DECLARE(policy_text, policy_show_arguments, policy_text_result);

/* ---- The daemons' steps of a change ---------------------------------------------------------- */

#define POLICY_WRITE_RESULT_FIELDS(F)                                              \
	F(written_policy, written, VIEWER, "", .embedded = true)                   \
	F(boolean, stale, VIEWER,                                                  \
	  "nothing was changed, since a part has another version in `generation`", \
	  .omit_empty = true)
RECORD_DECLARE(policy_write_result, POLICY_WRITE_RESULT_FIELDS);

#define POLICY_WAIT_ARGUMENTS_FIELDS(F)                                               \
	F(u32, generation, VIEWER, "the generation that all active hosts shall have", \
	  .required = true)                                                           \
	F(u64, ms, VIEWER, "the longest wait")
RECORD_DECLARE(policy_wait_arguments, POLICY_WAIT_ARGUMENTS_FIELDS);

OPERATION_DECLARE(policy_write, policy_update, policy_write_result);
OPERATION_DECLARE(policy_publish, policy_update, policy_write_result);
OPERATION_DECLARE(policy_wait, policy_wait_arguments, policy_rollout);
OPERATION_DECLARE(policy_notes, empty, policy_summary);

#endif
