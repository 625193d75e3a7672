/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_REPORT_H
#define DFW_OPS_REPORT_H

/* The operation `report`: evidence of the segmentation, for an auditor. */

#include "common/base/dict.h"
#include "ops/audit/audit.h"
#include "ops/policy/assertions.h"
#include "policy/analyse/matrix.h"

/* With more zones, the page draws no matrix, and each row lists its most common cell once. */
#define REPORT_WHOLE_ZONES 100

#define REPORT_ARGUMENTS_FIELDS(F)                                                              \
	F(policy_choice, policy, TENANT, "the texts of a draft, in place of the active policy", \
	  .omit_empty = true)                                                                   \
	GIVEN_VPORTS_FIELD(F)                                                                   \
	F(optional_string, sum_by, TENANT,                                                      \
	  "the tags whose values are the zones, \"KEY,KEY...\"; or \"vport\"")                  \
	F(string_list, only, TENANT, "only these zones; all other vports are one zone")         \
	F(u64, ago_ms, TENANT, "the period of the traffic and the changes (30 days)")           \
	F(boolean, brief, TENANT, "leave out the rules, assertions and changes",                \
	  .omit_empty = true)                                                                   \
	F(boolean, page, TENANT, "add the field html")
RECORD_DECLARE(report_arguments, REPORT_ARGUMENTS_FIELDS);

#define REPORT_ZONE_FIELDS(F)                                                                \
	F(string, name, TENANT,                                                              \
	  "the tag's value or the group; or (internet), (outside), (untagged), (others)")    \
	F(traffic_end_kind, kind, TENANT, "outside, group, tag or vport")                    \
	F(string_list, addresses, VIEWER, "a group's prefixes; vports in them do not count", \
	  .omit_empty = true)                                                                \
	F(string_list, vports, TENANT, "its vports", .refers_to = REF_VPORT)                 \
	F(u32, machines, VIEWER, "the number of its machines outside", .omit_empty = true)   \
	F(u32, vms, TENANT, "number of VMs that have them")
RECORD_DECLARE(report_zone, REPORT_ZONE_FIELDS);

#define REPORT_SERVICE_FIELDS(F)                                                               \
	F(string, ports, TENANT, "such as \"tcp 80\", \"any\" or \"any except tcp 22\"")       \
	F(optional_string, name, TENANT, "the service that has this port", .omit_empty = true, \
	  .refers_to = REF_SERVICE)                                                            \
	F(string_list, rules, TENANT, "the rules that allow it, at both ends",                 \
	  .refers_to = REF_RULE)                                                               \
	F(optional_i64, flows, TENANT, "its logged flows in the period; missing: not known",   \
	  .omit_empty = true)                                                                  \
	F(string_list, used, TENANT, "of several ports: up to 8 that were used", .omit_empty = true)
RECORD_DECLARE(report_service, REPORT_SERVICE_FIELDS);

#define CELL_CHANGE_FIELDS(F)                                                         \
	F(cell_state, was, TENANT, "the state under the active policy")               \
	F(optional_string, opens, TENANT, "the services that only the draft opens",   \
	  .omit_empty = true)                                                         \
	F(optional_string, closes, TENANT, "those that only the active policy opens", \
	  .omit_empty = true)
RECORD_DECLARE(cell_change, CELL_CHANGE_FIELDS);

#define REPORT_CELL_FIELDS(F)                                                                    \
	F(string, from, TENANT, "the zone that begins the flows, or a row that zones share")     \
	F(optional_string, to, TENANT, "the other zone; null: each that this row does not list") \
	F(optional_string, like, TENANT,                                                         \
	  "only without `to`: these cells are those of this shared row", .omit_empty = true)     \
	F(cell_state, state, TENANT,                                                             \
	  "open, closed or unproven; empty: no vport lies between them")                         \
	F(report_service_list, services, TENANT, "what the rules open for at least one pair")    \
	F(cell_doubt, doubt, TENANT, "only if more may pass: why", .omit_empty = true)           \
	F(report_service_list, possible, TENANT, "what that is; missing: anything",              \
	  .omit_empty = true)                                                                    \
	F(optional_cell_change, draft, TENANT, "only if the draft changes the cell",             \
	  .omit_empty = true)
RECORD_DECLARE(report_cell, REPORT_CELL_FIELDS);

#define REPORT_DENIAL_FIELDS(F)                                                                \
	F(string, from, TENANT, "the zone that has tried")                                     \
	F(string, to, TENANT, "the other zone")                                                \
	F(string_list, services, TENANT, "up to 8 of the ports")                               \
	F(u64, attempts, TENANT, "the first packets of flows")                                 \
	F(boolean, monitored, TENANT, "only if monitor mode has let all of them pass",         \
	  .omit_empty = true)                                                                  \
	F(optional_flow_log_time, newest, TENANT,                                              \
	  "when the newest kind began; null: assertions or particular rules deny all of them") \
	F(flow_log_time, last, TENANT, "the time of the last attempt")
RECORD_DECLARE(report_denial, REPORT_DENIAL_FIELDS);

enum exposure {
	EXPOSURE_UNPROTECTED,
	EXPOSURE_UNCONFIRMED,
	EXPOSURE_MONITORED,
	EXPOSURE_NO_ADDRESS,
	EXPOSURE_OUTSIDE,
};
ENUM_DECLARE(exposure);

#define EXPOSED_VM_FIELDS(F)                                                                    \
	F(string, name, TENANT, "its vport, or a device that has none", .refers_to = REF_VPORT, \
	  .subject = true)                                                                      \
	F(optional_string, vm_id, TENANT, "the id of the vport's VM", .omit_empty = true)       \
	F(optional_string, host, TENANT, "its host, in a cluster", .omit_empty = true)          \
	F(exposure, kind, TENANT, "unprotected, unconfirmed, monitored, no-address or outside") \
	F(string, text, TENANT, "the details")
RECORD_DECLARE(exposed_vm, EXPOSED_VM_FIELDS);

#define UNUSED_RULE_FIELDS(F)                                                                \
	F(string, name, TENANT, "\"tier/name\"", .refers_to = REF_OWN_RULE, .subject = true) \
	F(string, text, TENANT, "the rule in the language")                                  \
	F(optional_i64, last_hit_ms, TENANT, "time since its last packet; null: never")      \
	F(boolean, is_new, TENANT, "true: it is younger than the period", .key = "new")
RECORD_DECLARE(unused_rule, UNUSED_RULE_FIELDS);

#define QUOTED_RULE_FIELDS(F)                                                                \
	F(string, name, TENANT, "\"tier/name\"", .refers_to = REF_OWN_RULE, .subject = true) \
	F(string, text, TENANT, "the rule in the language")
RECORD_DECLARE(quoted_rule, QUOTED_RULE_FIELDS);

#define SEGMENTATION_REPORT_FIELDS(F)                                                              \
	F(flow_log_time, time, TENANT, "when it was made, RFC 3339, UTC")                          \
	F(optional_flow_log_time, since, TENANT, "the start of the period; null: made from files") \
	F(optional_flow_log_time, traffic_since, TENANT, "the start of the flow log")              \
	F(boolean, traffic_complete, TENANT, "false: the flow log lacks a part of the period")     \
	F(u32, generation, TENANT, "the active policy's generation; 0: there is none")             \
	F(optional_string, file, VIEWER, "the policy's file, if it is not the active one",         \
	  .omit_empty = true)                                                                      \
	F(boolean, of_tenant, TENANT, "only for a tenant, to whom other vports are outside",       \
	  .omit_empty = true)                                                                      \
	F(string_list, missing_hosts, TENANT, "the hosts that have not answered in full")          \
	F(string_list, notes, VIEWER, "the cluster's errors, and the gaps of the flow log")        \
	F(string, sum_by, TENANT, "the tags of the zones, or \"vport\"")                           \
	F(u32, nr_vms, TENANT, "number of VMs in all zones")                                       \
	F(string_list, keys, TENANT, "up to 64 tags that could be chosen")                         \
	F(report_zone_list, zones, TENANT, "the rows and columns of the matrix")                   \
	F(report_cell_list, cells, TENANT,                                                         \
	  "its cells by rows; each one, unless brief or beyond 100 zones")                         \
	F(report_denial_list, denials, TENANT, "the logged attempts that the policy still denies") \
	F(string_list, without_rules, VIEWER,                                                      \
	  "a vport of each VM that no allowing rule selects in particular")                        \
	F(quoted_rule_list, rules, TENANT, "the rules that the cells name")                        \
	F(assertion_result_list, assertions, VIEWER, "as from policy-test")                        \
	F(exposed_vm_list, vms, TENANT, "the VMs that the policy does not fully protect")          \
	F(unused_rule_list, unused_rules, TENANT,                                                  \
	  "the allowing rules without a hit in the period")                                        \
	F(audit_action_list, changes, TENANT, "the changes in the period, as from audit")          \
	F(boolean, more_changes, TENANT, "true: older changes of the period are left out")         \
	F(optional_string, html, TENANT, "only with page: all this as a page", .omit_empty = true)
RECORD_DECLARE(segmentation_report, SEGMENTATION_REPORT_FIELDS);

OPERATION_DECLARE(report, report_arguments, segmentation_report);

/* A report by the tag of a quarantine proves what the present ones leave open. Any other report
 * leaves them out. */
static inline bool report_is_of_incident(const char *sum_by)
{
	return sum_by && strstr(sum_by, POLICY_QUARANTINE);
}

/* ---- report_cells.c -------------------------------------------------------------------------- */

/* Adds the names of the rules that open the cell, or may do so, to the set. */
void report_cell_rules(const struct report_cell *cell, struct string_set *names);
/* Returns the texts of the policy's rules that have these names, in the arena. */
struct quoted_rule_list report_quote_rules(struct arena *arena, const struct policy *policy,
					   const struct string_set *names);

/* ---- report_page.c --------------------------------------------------------------------------- */

/* Returns the sentences that explain a doubt, or NULL for DOUBT_NONE. */
const char *report_doubt_text(enum cell_doubt doubt);
/* Returns the report as an HTML page that has no scripts and loads nothing. */
const char *report_page(struct arena *arena, const struct segmentation_report *report);

#endif
