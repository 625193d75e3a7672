/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_STAGE_H
#define DFW_OPS_STAGE_H

/* The records of the operations on the staged policy: a candidate that is evaluated beside the
 * active policy to report differences, but is not enforced. */

#include "libdfw/pins/event_records.h"
#include "ops/policy/policy_records.h"

#define POLICY_STAGE_RESULT_FIELDS(F)      \
	F(boolean, staged, VIEWER, "true") \
	F(optional_policy_message_list, notes, VIEWER, "as of `policy check`", .omit_empty = true)
RECORD_DECLARE(policy_stage_result, POLICY_STAGE_RESULT_FIELDS);

#define STAGE_PROPOSAL_FIELDS(F)                                                            \
	F(i64, sender, VIEWER, "a random number that names this attempt", .required = true) \
	F(policy_update, update, VIEWER, "", .embedded = true)
RECORD_DECLARE(stage_proposal, STAGE_PROPOSAL_FIELDS);

#define STAGE_DECISION_FIELDS(F)                                                            \
	F(i64, sender, VIEWER, "a random number that names this attempt", .required = true) \
	F(boolean, stage, VIEWER, "true stages the prepared policy, false forgets it",      \
	  .required = true)
RECORD_DECLARE(stage_decision, STAGE_DECISION_FIELDS);

#define DISCARDED_STAGE_FIELDS(F)                                                      \
	F(optional_string, host, VIEWER, "the host, in a cluster", .omit_empty = true) \
	F(boolean, discarded, VIEWER, "false: it had no staged policy")
RECORD_DECLARE(discarded_stage, DISCARDED_STAGE_FIELDS);

#define STAGED_VERDICT_FIELDS(F)                                      \
	F(string, rule, VIEWER, "name of the rule, or another cause") \
	F(boolean, allowed, VIEWER, "true: the packets pass")
RECORD_DECLARE(staged_verdict, STAGED_VERDICT_FIELDS);

#define STAGED_DIFFERENCE_FIELDS(F)                                                             \
	F(string, vport, VIEWER, "name of the vport")                                           \
	F(dfw_direction, direction, VIEWER, "\"in\": to the VM, \"out\": from it")              \
	F(staged_verdict, before, VIEWER, "the active policy's verdict")                        \
	F(staged_verdict, after, VIEWER, "the staged policy's verdict")                         \
	F(u64, packets, VIEWER, "number of packets")                                            \
	F(u64, flows, VIEWER, "active flows that would end")                                    \
	F(event_record_list, samples, VIEWER, "the last three reported packets, as in `watch`") \
	F(optional_string, peer, VIEWER,                                                        \
	  "address of the other end; missing in the row for all further peers and services",    \
	  .omit_empty = true)                                                                   \
	F(optional_string, query, VIEWER,                                                       \
	  "in place of peer: a name that `guard-dns` refuses in one policy; \"?\": not "        \
	  "reported yet",                                                                       \
	  .omit_empty = true)                                                                   \
	F(optional_string, proto, VIEWER, "protocol", .omit_empty = true)                       \
	F(optional_i64, dport, VIEWER, "destination port", .omit_empty = true)                  \
	F(optional_i64, icmp_type, VIEWER, "for ICMP, in place of dport", .omit_empty = true)   \
	F(optional_string, peer_name, VIEWER, "the vport that has the peer's address",          \
	  .omit_empty = true)                                                                   \
	F(optional_string, service, VIEWER, "the service that has this port", .omit_empty = true)
RECORD_DECLARE(staged_difference, STAGED_DIFFERENCE_FIELDS);

#define STAGE_REPORT_FIELDS(F)                                                               \
	F(string, staged_at, VIEWER, "time when it was staged")                              \
	F(u64, decided, VIEWER, "packets without a flow that were decided by both policies") \
	F(u64, missed, VIEWER, "packets that are in no row, because a host has 8192 rows")   \
	F(string_list, profiles, VIEWER,                                                     \
	  "names of the vports whose profile would have other settings")                     \
	F(staged_difference_list, differences, VIEWER,                                       \
	  "a row for each peer and service, those with most packets first")                  \
	F(ending_flows, ending, VIEWER, "", .embedded = true)
RECORD_DECLARE(stage_report, STAGE_REPORT_FIELDS);

OPERATION_DECLARE(policy_stage, policy_check_arguments, policy_stage_result);
OPERATION_DECLARE(stage_prepare, stage_proposal, empty);
OPERATION_DECLARE(stage_finish, stage_decision, empty);
OPERATION_DECLARE(stage_promote, write_options, policy_apply_result);
OPERATION_DECLARE(stage_discard, empty, discarded_stage_list);
OPERATION_DECLARE(stage_report, empty, stage_report);

#endif
