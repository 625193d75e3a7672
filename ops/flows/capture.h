/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_CAPTURE_H
#define DFW_OPS_CAPTURE_H

/* The records of the operation `capture`, which streams packets, and of `host-capture`, by which it
 * polls each host's dfwd. */

#include "ops/rpc/operation.h"

#define CAPTURE_DEFAULT_SECONDS 600
#define CAPTURE_MAX_SECONDS	86400
#define CAPTURE_DEFAULT_BYTES	(100ULL << 20)
#define CAPTURE_MAX_BYTES	(16ULL << 30)
/* A host ends a capture that has not been polled for this long. */
#define CAPTURE_LEASE_MS 5000
#define FILTER_NUMBERS	 4 /* the numbers of each instruction in the argument `filter` */

#define CAPTURE_SELECTION_FIELDS(F)                                                            \
	F(optional_string, vport, TENANT, "the packets of this vport", .refers_to = REF_VPORT) \
	F(optional_string, rule, TENANT, "the packets that this rule decides: \"tier/name\"",  \
	  .refers_to = REF_RULE)                                                               \
	F(u32_list, filter, TENANT,                                                            \
	  "classic BPF: the output of `tcpdump -i lo -ddd`, without its first number")         \
	F(optional_string, tenant, OPERATOR, "capture for this tenant, and only at \"own\"")   \
	F(string_list, own, OPERATOR, "that tenant's vports")
RECORD_DECLARE(capture_selection, CAPTURE_SELECTION_FIELDS);

#define CAPTURE_ARGUMENTS_FIELDS(F)                                                              \
	F(capture_selection, selection, TENANT, "", .embedded = true)                            \
	F(u64, ms, TENANT, "end after this time: by default 10 minutes, at most a day")          \
	F(u64, max_bytes, TENANT, "end after so many bytes: by default 100 MiB, at most 16 GiB") \
	F(u64, max_packets, TENANT, "end after so many packets")
RECORD_DECLARE(capture_arguments, CAPTURE_ARGUMENTS_FIELDS);

enum packet_verdict { PACKET_PASSED, PACKET_DROPPED, PACKET_REJECTED, PACKET_WOULD_DROP };
ENUM_DECLARE(packet_verdict);

/* Returns the verdict for the name of a reason. `would_drop`: the vport is in monitor mode. */
enum packet_verdict packet_verdict_of(const char *reason, bool would_drop);

#define CAPTURED_PACKET_FIELDS(F)                                                              \
	F(i64, time_us, TENANT, "microseconds since 1970, by its host's clock")                \
	F(optional_string, host, TENANT, "the host, in a cluster", .omit_empty = true)         \
	F(string, vport, TENANT, "name of the vport", .refers_to = REF_VPORT, .subject = true) \
	F(dfw_direction, direction, TENANT, "\"in\": to the VM, \"out\": from it")             \
	F(packet_verdict, verdict, TENANT, "what became of the packet")                        \
	F(string, reason, TENANT, "the reason, see REASONS")                                   \
	F(string, rule, TENANT, "\"tier/name\" of the rule that decided, if one did",          \
	  .refers_to = REF_RULE, .omit_empty = true)                                           \
	F(u32, frame_bytes, TENANT, "length of the whole frame")                               \
	F(string, frame, TENANT, "its captured bytes, in hexadecimal")
RECORD_DECLARE(captured_packet, CAPTURED_PACKET_FIELDS);

#define CAPTURE_BATCH_FIELDS(F)                                                                   \
	F(captured_packet_list, packets, TENANT, "further packets of one host, the oldest first") \
	F(u64, lost, TENANT, "further packets that came too fast, or were lost between hosts")    \
	F(optional_string, note, TENANT, "a host that may have lost packets", .omit_empty = true) \
	F(optional_string, limit, TENANT, "what ended it: time, size or count", .omit_empty = true)
RECORD_DECLARE(capture_batch, CAPTURE_BATCH_FIELDS);

OPERATION_DECLARE(capture, capture_arguments, capture_batch_list);

#define CAPTURE_POLL_FIELDS(F)                                                                     \
	F(string, id, OPERATOR, "the capture's random id, which no user learns", .required = true) \
	F(optional_capture_selection, selection, OPERATOR, "begin or renew the capture")           \
	F(boolean, fetches, OPERATOR, "return waiting packets")                                    \
	F(boolean, stops, OPERATOR, "copy no more packets, and end when all are fetched")
RECORD_DECLARE(capture_poll, CAPTURE_POLL_FIELDS);

#define HOST_CAPTURE_FIELDS(F)                                                     \
	F(boolean, was_unknown, OPERATOR, "the host did not have this capture")    \
	F(boolean, selects, OPERATOR, "it has a vport that the capture selects")   \
	F(u64, earlier, OPERATOR, "packets that it has lost, or returned earlier") \
	F(captured_packet_list, packets, OPERATOR, "the oldest waiting packets")   \
	F(boolean, more, OPERATOR, "further packets are waiting")
RECORD_DECLARE(host_capture, HOST_CAPTURE_FIELDS);

OPERATION_DECLARE(host_capture, capture_poll, host_capture);

#endif
