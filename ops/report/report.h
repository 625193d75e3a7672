/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_REPORT_H
#define DFW_OPS_REPORT_H

/* The operation `report`: evidence of the segmentation, for an auditor. */

#include "ops/audit/audit.h"
#include "ops/policy/assertions.h"
#include "policy/analyse/matrix.h"

#define REPORT_ARGUMENTS_FIELDS(F)                                                                \
	F(policy_choice, policy, OPERATOR, "with vports: the policy's texts", .omit_empty = true) \
	GIVEN_VPORTS_FIELD(F)                                                                     \
	F(optional_string, sum_by, TENANT,                                                        \
	  "the tags whose values are the zones, \"KEY,KEY...\"; or \"vport\"")                    \
	F(string_list, only, TENANT, "only these zones; all other vports are one zone")           \
	F(u64, ago_ms, TENANT, "the period of the traffic and the changes (30 days)")             \
	F(boolean, page, TENANT, "add the field html")
RECORD_DECLARE(report_arguments, REPORT_ARGUMENTS_FIELDS);

#define REPORT_ZONE_FIELDS(F)                                                                      \
	F(string, name, TENANT, "the tag's value, or (internet), (outside), (untagged), (others)") \
	F(string_list, vports, TENANT, "its vports", .refers_to = REF_VPORT)                       \
	F(u32, machines, VIEWER, "the number of its machines outside", .omit_empty = true)         \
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

#define REPORT_CELL_FIELDS(F)                                                                    \
	F(string, from, TENANT, "the zone that begins the flows")                                \
	F(optional_string, to, TENANT, "the other zone; null: each that this row does not list") \
	F(cell_state, state, TENANT,                                                             \
	  "open, closed or unproven; empty: no vport lies between them")                         \
	F(report_service_list, services, TENANT, "what the rules open for at least one pair")    \
	F(cell_doubt, doubt, TENANT, "only if more may pass: why", .omit_empty = true)           \
	F(report_service_list, possible, TENANT, "what that is; missing: anything",              \
	  .omit_empty = true)
RECORD_DECLARE(report_cell, REPORT_CELL_FIELDS);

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
	F(u32, generation, TENANT, "the policy's generation; 0: there is none")                    \
	F(optional_string, file, VIEWER, "the policy's file, if made from files",                  \
	  .omit_empty = true)                                                                      \
	F(boolean, of_tenant, TENANT, "only for a tenant, to whom other vports are outside",       \
	  .omit_empty = true)                                                                      \
	F(string_list, missing_hosts, TENANT, "the hosts that have not answered in full")          \
	F(string_list, notes, VIEWER, "the cluster's errors, and the gaps of the flow log")        \
	F(string, sum_by, TENANT, "the tags of the zones, or \"vport\"")                           \
	F(u32, nr_vms, TENANT, "number of VMs in all zones")                                       \
	F(report_zone_list, zones, TENANT, "the rows and columns of the matrix")                   \
	F(report_cell_list, cells, TENANT, "its cells, row by row; with up to 64 zones, each one") \
	F(quoted_rule_list, rules, TENANT, "the rules that the cells name")                        \
	F(assertion_result_list, assertions, VIEWER, "as from policy-test")                        \
	F(exposed_vm_list, vms, TENANT, "the VMs that the policy does not fully protect")          \
	F(unused_rule_list, unused_rules, TENANT, "the rules without a hit in the period")         \
	F(audit_action_list, changes, TENANT, "the changes in the period, as from audit")          \
	F(boolean, more_changes, TENANT, "true: older changes of the period are left out")         \
	F(optional_string, html, TENANT, "only with page: all this as a page", .omit_empty = true)
RECORD_DECLARE(segmentation_report, SEGMENTATION_REPORT_FIELDS);

OPERATION_DECLARE(report, report_arguments, segmentation_report);

/* ---- report_cells.c -------------------------------------------------------------------------- */

/* Logged flows that have passed between two zones. */
struct zone_traffic {
	uint32_t from, to;
	const struct flow_log_row *row;
};

struct report_traffic {
	LIST_OF(struct zone_traffic);
	bool is_whole; /* no row is left out, so a service without one was not used */
};

struct naming;

/* Describes the prover's cells, with the use of each service. Sorts `traffic`. */
struct report_cell_list report_describe_cells(struct arena *arena, struct naming *naming,
					      const struct report_zone_list *zones,
					      const struct matrix_cell_list *cells,
					      struct report_traffic *traffic);

/* ---- report_page.c --------------------------------------------------------------------------- */

/* Returns the report as an HTML page that has no scripts and loads nothing. */
const char *report_page(struct arena *arena, const struct segmentation_report *report);

#endif
