/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PINS_FLOW_RECORDS_H
#define DFW_PINS_FLOW_RECORDS_H

/* Active flows as records, and the parts that they share with dropped packets and events. */

#include "libdfw/model/field_types.h"
#include "libdfw/pins/view.h"

ENUM_DECLARE(dfw_flow_state);
OPTIONAL_DECLARE(dfw_flow_state);
ENUM_DECLARE(dfw_helper);

/* The addresses and ports of a packet, or of a flow's first packet. Empty for a frame without
 * IP. */
#define FLOW_TUPLE_FIELDS(F)                                                                     \
	F(optional_string, proto, TENANT,                                                        \
	  "tcp, udp, icmp, icmp6, sctp, ... or the number of the protocol", .omit_empty = true)  \
	F(optional_string, src, TENANT, "source address; of a flow, the end that began it",      \
	  .omit_empty = true)                                                                    \
	F(optional_i64, sport, TENANT, "source port; 0 or missing for a protocol without ports", \
	  .omit_empty = true)                                                                    \
	F(optional_string, dst, TENANT, "destination address", .omit_empty = true)               \
	F(optional_i64, dport, TENANT, "destination port, likewise", .omit_empty = true)         \
	F(optional_i64, icmp_type, TENANT, "ICMP or ICMPv6 type; of a flow, its request's",      \
	  .omit_empty = true)                                                                    \
	F(optional_i64, icmp_id, TENANT, "identifier of the query; only for ICMP and ICMPv6",    \
	  .omit_empty = true)
RECORD_DECLARE(flow_tuple, FLOW_TUPLE_FIELDS);

/* The names of a flow's network, addresses and port, which naming_tuple() looks up. */
#define FLOW_NAMES_FIELDS(F)                                                                  \
	F(optional_string, network, TENANT, "the vport's network, if it has one",             \
	  .omit_empty = true)                                                                 \
	F(optional_string, src_name, TENANT, "the vport that has the address src, see NAMES", \
	  .omit_empty = true, .refers_to = REF_VPORT)                                         \
	F(optional_string, dst_name, TENANT, "the vport that has the address dst",            \
	  .omit_empty = true, .refers_to = REF_VPORT)                                         \
	F(optional_string, service, TENANT, "the service that has the port dport",            \
	  .omit_empty = true, .refers_to = REF_SERVICE)
RECORD_DECLARE(flow_names, FLOW_NAMES_FIELDS);

#define LEG_COUNTS_FIELDS(F)                                     \
	F(u64, orig, TENANT, "from the end that began the flow") \
	F(u64, reply, TENANT, "from the other end")
RECORD_DECLARE(leg_counts, LEG_COUNTS_FIELDS);

/* A flow in the kernel's table. A tenant sees the name of any rule that has decided at its own
 * vport, even that of an operator's rule. */
#define ACTIVE_FLOW_FIELDS(F)                                                                    \
	F(string, vport, TENANT, "name of the vport", .refers_to = REF_VPORT, .subject = true)   \
	F(optional_string, host, TENANT, "its host, in a cluster", .omit_empty = true)           \
	F(dfw_direction, initiator, TENANT,                                                      \
	  "\"out\": the VM began the flow, \"in\": the other end began it")                      \
	F(flow_tuple, tuple, TENANT, "", .embedded = true)                                       \
	F(flow_names, names, TENANT, "", .embedded = true)                                       \
	F(dfw_flow_state, state, TENANT, "state of the connection")                              \
	F(string, rule, TENANT,                                                                  \
	  "\"tier/name\" of the rule that allowed it; \"#\" and its id in hex if no stored "     \
	  "policy has the rule any more")                                                        \
	F(u32, generation, TENANT, "the policy generation that decided it")                      \
	F(leg_counts, packets, TENANT, "number of packets")                                      \
	F(leg_counts, bytes, TENANT, "their IP bytes")                                           \
	F(i64, age_ms, TENANT, "time since its first packet")                                    \
	F(i64, idle_ms, TENANT, "time since its last packet")                                    \
	F(i64, expires_ms, TENANT, "time until it ends without further packets")                 \
	F(optional_i64, rate_bps, TENANT,                                                        \
	  "in `flow list`: average bits a second, both directions together", .omit_empty = true) \
	F(u16, vlan, TENANT, "VLAN id; only for tagged frames", .omit_empty = true)              \
	F(u64_map, fields, TENANT,                                                               \
	  "the match fields of its first packet, such as dscp; missing if unknown",              \
	  .omit_empty = true)                                                                    \
	F(boolean, would_drop, TENANT,                                                           \
	  "only in a flow that would be dropped, but for monitor mode", .omit_empty = true)      \
	F(optional_string, name, TENANT,                                                         \
	  "the server name; only if a rule with `server-name` has read it", .omit_empty = true)  \
	F(boolean, undecided, TENANT, "true, only while such a rule waits for the name",         \
	  .omit_empty = true)                                                                    \
	F(dfw_helper, helper, TENANT,                                                            \
	  "the flow's helper, only for a protocol that sends its data on another port",          \
	  .omit_empty = true)                                                                    \
	F(optional_string, asked_proto, TENANT,                                                  \
	  "for a flow with a helper: the protocol of the request", .omit_empty = true)           \
	F(optional_i64, asked_port, TENANT,                                                      \
	  "the port of the request: the flow's own, or that of the flow that announced it",      \
	  .omit_empty = true)
RECORD_DECLARE(active_flow, ACTIVE_FLOW_FIELDS);

/* Describes an entry of a vport's flow table, without `host`, `names` and `rate_bps`. `rule` is the
 * name of its rule. All strings are copied into the arena. */
struct active_flow active_flow_of(struct arena *arena, const struct view_flow *entry,
				  const char *vport, const char *rule);

/* Returns a + b, or INT64_MAX if that is less. Counters of other hosts may have any value. */
uint64_t add_saturating(uint64_t a, uint64_t b);

/* Returns the sum of both directions. */
uint64_t both_legs(const struct leg_counts *counts);

#endif
