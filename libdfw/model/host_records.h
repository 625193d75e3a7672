/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_HOST_RECORDS_H
#define DFW_HOST_RECORDS_H

/* The status records of a host: uplinks, devices without a vport, blocked traffic and drift. */

#include "common/encoding/record.h"

/* ---- Uplinks --------------------------------------------------------------------------------- */

enum uplink_mode {
	UPLINK_AUTO,	/* XDP if the device supports it without a penalty, else tc only */
	UPLINK_NATIVE,	/* native XDP, in the driver */
	UPLINK_GENERIC, /* generic XDP */
};
ENUM_DECLARE(uplink_mode);
OPTIONAL_DECLARE(uplink_mode);

/* ---- Guards, which block the devices that have no vport -------------------------------------- */

enum guard_kind {
	GUARD_OF_NOTHING,
	GUARD_OF_BRIDGE,
	GUARD_OF_OVS,
	GUARD_OF_ROUTED,
	GUARD_OF_HOST, /* the nftables table that keeps packets from bypassing the host's vports */
	GUARD_KINDS,
};
ENUM_DECLARE(guard_kind);

#define GUARD_STATUS_FIELDS(F)                                                                     \
	F(string, name, VIEWER, "its bridge or device, or a pattern")                              \
	F(guard_kind, kind, VIEWER,                                                                \
	  "\"bridge\", \"openvswitch\" or \"routed\"; with a fault also \"host\"")                 \
	F(boolean, exists, VIEWER, "true: a device has such a name")                               \
	F(string_list, trust, VIEWER, "the names and patterns that it trusts")                     \
	F(optional_string, follower, VIEWER, "only for a follower's guard: its platform",          \
	  .omit_empty = true)                                                                      \
	F(optional_string, ports, VIEWER,                                                          \
	  "only for a follower's guard of a bridge: the ports that it covers", .omit_empty = true) \
	F(optional_string, fault, VIEWER,                                                          \
	  "why it has no effect, or blocks the host's own device; null: it works")
RECORD_DECLARE(guard_status, GUARD_STATUS_FIELDS);

/* A guard that dfw-follow maintains. It covers only the devices that the platform makes for its
 * guests, so it never blocks an uplink, whatever that is called and whenever it appears. */
#define PORT_GUARD_FIELDS(F)                                                           \
	F(string, bridge, VIEWER,                                                      \
	  "a Linux bridge, a prefix and an asterisk, or \"*\"; empty: routed devices") \
	F(string, ports, VIEWER, "a shell pattern for the names of the devices")       \
	F(string_list, trust, VIEWER, "the names of devices that are exempt", .omit_empty = true)
RECORD_DECLARE(port_guard, PORT_GUARD_FIELDS);

/* The part of the host that takes a device's frames. */
enum device_wiring {
	WIRING_BRIDGE,
	WIRING_OPENVSWITCH,
	WIRING_SOCKET,
	WIRING_MACVTAP,
	WIRING_ROUTED,
};
ENUM_DECLARE(device_wiring);

#define UNGUARDED_DEVICE_FIELDS(F)                                                            \
	F(string, device, VIEWER, "name of the device")                                       \
	F(device_wiring, on, VIEWER,                                                          \
	  "only without a Linux bridge: openvswitch, socket (another switch in user space), " \
	  "macvtap or routed",                                                                \
	  .omit_empty = true)                                                                 \
	F(string, bridge, VIEWER, "name of its Linux bridge; empty: it has none")             \
	F(boolean, blocked, VIEWER, "true: a guard drops all frames from and to the device")
RECORD_DECLARE(unguarded_device, UNGUARDED_DEVICE_FIELDS);

/* ---- Traffic that is denied whatever the policy says ----------------------------------------- */

#define HELD_VPORT_FIELDS(F)                                                  \
	F(string, vport, VIEWER, "name of the vport")                         \
	F(optional_i64, ms, VIEWER,                                           \
	  "how long it has been held; null: it was held before dfwd started") \
	F(string, why, VIEWER, "the reason, in words")
RECORD_DECLARE(held_vport, HELD_VPORT_FIELDS);

#define BLOCKED_HOST_FIELDS(F)                                                \
	F(string, name, VIEWER, "name of the member, or of the host's vport") \
	F(string, address, VIEWER, "its address")                             \
	F(string, block, VIEWER, "the blocked address or prefix that covers it")
RECORD_DECLARE(blocked_host, BLOCKED_HOST_FIELDS);

#define COVERED_VPORT_FIELDS(F)                                                  \
	F(string, vport, VIEWER, "name of the vport")                            \
	F(string, address, VIEWER, "the first of its addresses that is blocked") \
	F(string, block, VIEWER, "the blocked address or prefix that covers it")
RECORD_DECLARE(covered_vport, COVERED_VPORT_FIELDS);

/* ---- Drift: differences between the kernel and the policy ------------------------------------ */

#define STEERING_STATUS_FIELDS(F)                                                  \
	F(string, name, VIEWER, "its name in the policy")                          \
	F(boolean, inspects, VIEWER, "true: an inline inspector; false: a mirror") \
	F(optional_string, fault, VIEWER, "why it does not work; null: it does")   \
	F(boolean, drops_midstream, VIEWER,                                        \
	  "true: the inspector drops connections whose handshake it has not seen") \
	F(u64, sent, VIEWER, "number of packets sent to it")                       \
	F(u64, returned, VIEWER, "number of those that the inspector has passed")  \
	F(u64, lost, VIEWER,                                                       \
	  "number of copies that no device took, or of returned packets that no vport took")
RECORD_DECLARE(steering_status, STEERING_STATUS_FIELDS);

#define VPORT_DRIFT_FIELDS(F)                                                         \
	F(string, vport, VIEWER,                                                      \
	  "a vport that differs from the policy; \"*\": the host has another policy") \
	F(string, what, VIEWER, "the difference")
RECORD_DECLARE(vport_drift, VPORT_DRIFT_FIELDS);

#define HOST_DRIFT_FIELDS(F)                                                      \
	F(u32, generation, VIEWER, "its active policy generation")                \
	F(string, object, VIEWER, "the hash of that policy")                      \
	F(u64, vports, VIEWER, "number of its vports")                            \
	F(string, hash, VIEWER, "the hash of the rules and tables in the kernel") \
	F(string, wanted, VIEWER, "the hash that the policy requires")            \
	F(vport_drift_list, drifted, VIEWER, "the differences")                   \
	F(optional_string, host, VIEWER, "the host, in a cluster", .omit_empty = true)
RECORD_DECLARE(host_drift, HOST_DRIFT_FIELDS);

#endif
