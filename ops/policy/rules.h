/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_RULES_H
#define DFW_OPS_RULES_H

/* The records of the operation `rules`: the rules in the kernel, with their hits. */

#include "libdfw/store/rule_hits.h"
#include "ops/rpc/operation.h"

ENUM_DECLARE(dfw_on_change);
OPTIONAL_DECLARE(dfw_on_change);
/* A limit in new flows per second. JSON has an integer if the number is whole. */
TYPE_DECLARE(flow_rate_limit, double);
OPTIONAL_DECLARE(flow_rate_limit);

#define RULES_ARGUMENTS_FIELDS(F)                                                               \
	F(optional_string, vport, TENANT,                                                       \
	  "the rules of this vport; else each rule of the policy once", .refers_to = REF_VPORT) \
	F(boolean, hits, TENANT, "with vport: add the hits on all hosts that have the vport")   \
	F(optional_i64, unused_ms, TENANT,                                                      \
	  "only rules that are at least this old, and had no hit since")                        \
	F(boolean, only_hits, TENANT, "leave out the field vports, which takes long to count")  \
	F(optional_string_list, at, VIEWER,                                                     \
	  "an editor's vports, whose rules from other tiers are listed as inherited")
RECORD_DECLARE(rules_arguments, RULES_ARGUMENTS_FIELDS);

/* The settings of a rule on one vport. They are omitted when hits are summed over vports. */
#define VPORT_RULE_DETAILS_FIELDS(F)                                                           \
	F(optional_i64, slot, TENANT,                                                          \
	  "index in the order of rules of that direction, from 0; the default is the last",    \
	  .omit_empty = true)                                                                  \
	F(optional_dfw_on_change, on_change, TENANT,                                           \
	  "the fate of its flows when the policy changes", .omit_empty = true)                 \
	F(optional_boolean, log, TENANT, "true: verdicts are logged", .omit_empty = true)      \
	F(optional_boolean, stateless, TENANT, "true: it makes no flows", .omit_empty = true)  \
	F(optional_i64, max_flows, TENANT, "limit on its active flows, 0: none",               \
	  .omit_empty = true)                                                                  \
	F(optional_flow_rate_limit, new_per_second, TENANT, "limit on its new flows, 0: none", \
	  .omit_empty = true)
RECORD_DECLARE(vport_rule_details, VPORT_RULE_DETAILS_FIELDS);

#define ACTIVE_RULE_FIELDS(F)                                                                     \
	F(dfw_direction, direction, TENANT, "\"in\": to the VM, \"out\": from it")                \
	F(u32, id, TENANT, "stable id: it stays when rules around it come and go")                \
	F(string, name, TENANT, "\"tier/name\", or \"default in\", \"default out\"",              \
	  .subject = true)                                                                        \
	F(dfw_action, action, TENANT, "its action")                                               \
	F(optional_string, text, TENANT,                                                          \
	  "the rule in the language; null when dfwd's copy of the policy is not there")           \
	F(optional_i64, left_s, TENANT,                                                           \
	  "seconds until it ends by `for` or `until`; 0: it has ended; null: it stays")           \
	F(boolean, is_default, TENANT, "true: it applies when no rule matches", .key = "default") \
	F(boolean, inherited, TENANT,                                                             \
	  "only for an editor: it is not in its tiers; the hits are those at its vports",         \
	  .omit_empty = true)                                                                     \
	F(u64, packets, TENANT, "packets that it decided, including all packets of its flows")    \
	F(u64, bytes, TENANT, "their IP bytes")                                                   \
	F(u64, flows, TENANT, "flows it allowed")                                                 \
	F(optional_i64, last_hit_ms, TENANT, "time since the last of these packets; null: never") \
	F(vport_rule_details, details, TENANT, "", .embedded = true)                              \
	F(optional_i64, vports, TENANT, "with --hits: how many vports have it",                   \
	  .omit_empty = true)                                                                     \
	F(i64, since_ms, TENANT, "upper bound of the rule's age; without VPORT only",             \
	  .omit_empty = true)
RECORD_DECLARE(active_rule, ACTIVE_RULE_FIELDS);

#define HOST_RULES_ARGUMENTS_FIELDS(F)                                       \
	F(optional_string, vport, VIEWER, "only this vport")                 \
	F(boolean, sum, VIEWER, "add up the hits of the vports")             \
	F(boolean, brief, VIEWER, "leave out the texts and the stored hits") \
	F(boolean, only_hits, VIEWER, "with sum: the counts of vports are not needed")
RECORD_DECLARE(host_rules_arguments, HOST_RULES_ARGUMENTS_FIELDS);

/* Its JSON leaves out the empty fields, since a host may have 100,000 rules to report. */
TYPE_DECLARE(sparse_rules, struct active_rule_list);

/* A host's answer has such a section for each vport, or one for their sum. */
#define RULE_SECTION_FIELDS(F)                                                     \
	F(optional_string, vport, VIEWER, "name of the vport", .omit_empty = true) \
	F(sparse_rules, rules, VIEWER, "the rules, in the order of evaluation")    \
	F(stored_hits_list, stored, VIEWER,                                        \
	  "in a last section: the hits that the kernel no longer has", .omit_empty = true)
RECORD_DECLARE(rule_section, RULE_SECTION_FIELDS);

OPERATION_DECLARE(rules, rules_arguments, active_rule_list);
OPERATION_DECLARE(host_rules, host_rules_arguments, rule_section_list);
OPERATION_DECLARE(vport_rules, host_rules_arguments, rule_section_list);

#endif
