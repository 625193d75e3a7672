/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_READINESS_H
#define DFW_OPS_READINESS_H

/* The records of the operations that tell what the end of monitor mode would do. */

#include "ops/policy/policy_diff.h"
#include "ops/suggest/suggest.h"

#define MONITORED_QUERY_FIELDS(F) F(boolean, unconfirmed, VIEWER, "only those in a commit-confirm")
RECORD_DECLARE(monitored_query, MONITORED_QUERY_FIELDS);

/* Packets that a guard or a limit would drop, whatever the rules say. */
#define GUARD_DROP_FIELDS(F)                                                                   \
	F(string, vport, VIEWER, "name of the vport")                                          \
	F(dfw_reason, reason, VIEWER, "the drop reason")                                       \
	F(string, subject, VIEWER, "the address, MAC, VLAN or EtherType that the vport lacks", \
	  .omit_empty = true)                                                                  \
	F(boolean, certain, VIEWER, "true: the present settings would drop them, too")         \
	F(optional_string, advice, VIEWER, "the remedy, if it is not that of the reason",      \
	  .omit_empty = true)                                                                  \
	F(u64, ago_s, VIEWER, "seconds since the last one")
RECORD_DECLARE(guard_drop, GUARD_DROP_FIELDS);

#define MONITORED_VPORT_FIELDS(F)                                                             \
	F(string, vport, VIEWER, "name of the vport")                                         \
	F(string, vm, VIEWER, "name of its VM", .omit_empty = true)                           \
	F(string, vm_id, VIEWER, "id of its VM", .omit_empty = true)                          \
	F(u32, version, VIEWER, "that of its VM's record", .omit_empty = true)                \
	F(string, host, VIEWER, "its host, in a cluster", .omit_empty = true)                 \
	F(guard_drop_list, drops, VIEWER, "what its guards would drop", .omit_empty = true)   \
	F(boolean, knows_drops, VIEWER, "only if its host has read them", .omit_empty = true) \
	F(boolean, booted, VIEWER, "only if it has seen its VM start", .omit_empty = true)    \
	F(u32, confirm_left_s, VIEWER, "seconds until it returns to monitor mode; 0: it monitors")
RECORD_DECLARE(monitored_vport, MONITORED_VPORT_FIELDS);
OPERATION_DECLARE(monitored_vports, monitored_query, monitored_vport_list);

#define READINESS_QUERY_FIELDS(F)                                                               \
	F(optional_string_list, vports, VIEWER, "only the vports with these names")             \
	F(optional_string_list, vms, VIEWER, "and the NICs of the VMs with these names or ids", \
	  .omit_empty = true)                                                                   \
	F(optional_string, sum_by, VIEWER, "how vports are grouped, as for policy-suggest")     \
	F(u64, ago_ms, VIEWER, "only past traffic that is not older than this")
RECORD_DECLARE(readiness_query, READINESS_QUERY_FIELDS);

enum readiness {
	READINESS_READY,
	READINESS_CHECK,
	READINESS_NOT_READY,
	READINESS_UNKNOWN,
	READINESS_START_UNSEEN
};
ENUM_DECLARE(readiness);

#define APPLICATION_NIC_FIELDS(F)                     \
	F(string, vport, VIEWER, "name of the vport") \
	F(string, vm, VIEWER, "name of its VM")       \
	F(string, vm_id, VIEWER, "id of its VM")      \
	F(u32, version, VIEWER, "that of its VM's record")
RECORD_DECLARE(application_nic, APPLICATION_NIC_FIELDS);

#define APPLICATION_FIELDS(F)                                                                  \
	F(string, name, VIEWER, "name of the group, as `policy suggest` forms it")             \
	F(readiness, state, VIEWER, "whether it can enforce without a loss")                   \
	F(string_list, vports, VIEWER, "its vports in monitor mode or in a commit-confirm")    \
	F(application_nic_list, nics, VIEWER, "the same vports, each with its VM")             \
	F(u32, vms, VIEWER, "number of these VMs")                                             \
	F(u64, flows, VIEWER, "their answered flows that would end")                           \
	F(u64, past, VIEWER, "rows of past traffic that they would have blocked")              \
	F(u64, denied, VIEWER,                                                                 \
	  "rows of their traffic that the other end denies, and that nobody has dismissed")    \
	F(u64, multicast, VIEWER, "further rows: incoming multicast that no vport accepts")    \
	F(boolean, start_seen, VIEWER, "false: it has never been seen to start")               \
	F(boolean, start_matters, VIEWER,                                                      \
	  "it is a cluster, or has connections whose opening was missed, so a start may need " \
	  "other ports")                                                                       \
	F(string_list, reasons, VIEWER, "their reasons to drop other than rules")
RECORD_DECLARE(application, APPLICATION_FIELDS);

#define READINESS_REPORT_FIELDS(F)                                                                 \
	F(application_list, applications, VIEWER, "those with such vports, sorted by name")        \
	F(guard_drop_list, drops, VIEWER, "what guards and limits would drop", .omit_empty = true) \
	F(blocked_flow_list, denied, VIEWER, "what the other end denies, as from policy-suggest",  \
	  .omit_empty = true)                                                                      \
	F(ending_flows, ending, VIEWER, "", .embedded = true)                                      \
	F(boolean, flows_complete, VIEWER, "false: more flows may end, or a host is missing")      \
	F(past_traffic, past, VIEWER, "", .embedded = true)
RECORD_DECLARE(readiness_report, READINESS_REPORT_FIELDS);
OPERATION_DECLARE(vport_readiness, readiness_query, readiness_report);

#endif
