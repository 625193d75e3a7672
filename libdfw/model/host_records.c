// SPDX-License-Identifier: GPL-2.0
/* Defines the JSON form of a host's status records: uplinks, guards, blocked traffic and drift. */
#include "libdfw/model/host_records.h"

ENUM_DEFINE(uplink_mode, [UPLINK_AUTO] = "auto", [UPLINK_NATIVE] = "native",
	    [UPLINK_GENERIC] = "generic");
OPTIONAL_DEFINE(uplink_mode);
ENUM_DEFINE(guard_kind, [GUARD_OF_BRIDGE] = "bridge", [GUARD_OF_OVS] = "openvswitch",
	    [GUARD_OF_ROUTED] = "routed", [GUARD_OF_HOST] = "host");
RECORD_DEFINE(port_guard, PORT_GUARD_FIELDS);
RECORD_DEFINE(guard_status, GUARD_STATUS_FIELDS);
ENUM_DEFINE(device_wiring, [WIRING_OPENVSWITCH] = "openvswitch", [WIRING_SOCKET] = "socket",
	    [WIRING_MACVTAP] = "macvtap", [WIRING_ROUTED] = "routed");
RECORD_DEFINE(unguarded_device, UNGUARDED_DEVICE_FIELDS);
RECORD_DEFINE(held_vport, HELD_VPORT_FIELDS);
RECORD_DEFINE(blocked_host, BLOCKED_HOST_FIELDS);
RECORD_DEFINE(covered_vport, COVERED_VPORT_FIELDS);
RECORD_DEFINE(steering_status, STEERING_STATUS_FIELDS);
RECORD_DEFINE(vport_drift, VPORT_DRIFT_FIELDS);
RECORD_DEFINE(host_drift, HOST_DRIFT_FIELDS);
