/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_STATS_H
#define DFW_OPS_STATS_H

/* The records of the operation `stats`: each vport's passed and dropped packets. */

#include "ops/rpc/operation.h"

#define STATS_ARGUMENTS_FIELDS(F) \
	F(optional_string, vport, TENANT, "only this vport", .refers_to = REF_VPORT)
RECORD_DECLARE(stats_arguments, STATS_ARGUMENTS_FIELDS);

#define PACKET_COUNT_FIELDS(F)                       \
	F(u64, packets, TENANT, "number of packets") \
	F(u64, bytes, TENANT, "their IP bytes")
RECORD_DECLARE(packet_count, PACKET_COUNT_FIELDS);

#define REASON_COUNT_FIELDS(F)                                        \
	F(dfw_reason, reason, TENANT, "the drop reason, see REASONS") \
	F(packet_count, count, TENANT, "", .embedded = true)
RECORD_DECLARE(reason_count, REASON_COUNT_FIELDS);

#define DIRECTION_STATS_FIELDS(F)                                                             \
	F(packet_count, passed, TENANT, "the packets that passed")                            \
	F(packet_count, dropped, TENANT, "the packets that were dropped, except for-others")  \
	F(reason_count_list, reasons, TENANT, "the drops, for each reason that has occurred") \
	F(reason_count_list, would_drop, TENANT,                                              \
	  "the packets that passed only because of monitor mode; a denied connection counts " \
	  "once",                                                                             \
	  .omit_empty = true)
RECORD_DECLARE(direction_stats, DIRECTION_STATS_FIELDS);

#define VPORT_STATS_FIELDS(F)                                                                  \
	F(string, vport, TENANT, "name of the vport", .refers_to = REF_VPORT, .subject = true) \
	F(direction_stats, in, TENANT, "packets to the VM")                                    \
	F(direction_stats, out, TENANT, "packets from the VM")                                 \
	F(string, host, TENANT, "the vport's host, in a cluster", .omit_empty = true)
RECORD_DECLARE(vport_stats, VPORT_STATS_FIELDS);

#define DROP_TOTAL_FIELDS(F)                                                       \
	F(dfw_direction, direction, VIEWER, "\"in\": to the VM, \"out\": from it") \
	F(dfw_reason, reason, VIEWER, "the drop reason")                           \
	F(u64, packets, VIEWER, "number of packets")
RECORD_DECLARE(drop_total, DROP_TOTAL_FIELDS);

/* A vport's counters in the short form that `top` reads every few seconds. */
#define VPORT_TOTALS_FIELDS(F)                                \
	F(string, vport, VIEWER, "name of the vport")         \
	F(u64, flows, VIEWER, "its active flows")             \
	F(packet_count, passed, VIEWER, "", .embedded = true) \
	F(drop_total_list, drops, VIEWER, "its drops, for each reason that has occurred")
RECORD_DECLARE(vport_totals, VPORT_TOTALS_FIELDS);

OPERATION_DECLARE(host_counters, empty, vport_totals_list);
OPERATION_DECLARE(stats, stats_arguments, vport_stats_list);

#endif
