// SPDX-License-Identifier: GPL-2.0
/* Defines the records of the operations on uplinks and guards. */
#include "ops/vports/uplink_records.h"

/* Both enums begin with NONE, whose name is empty. Map it to NULL, so that "" is not a valid value
 * in JSON. */
#define NAME_OR_NULL(symbol, name, help) sizeof(name) > 1 ? name : NULL,
ENUM_DEFINE(dfw_xdp_blocker, DFW_XDP_BLOCKERS(NAME_OR_NULL));
ENUM_DEFINE(dfw_uplink_cause, DFW_UPLINK_CAUSES(NAME_OR_NULL));
ENUM_DEFINE(dfw_uplink_hook, [DFW_UPLINK_NONE] = "none", [DFW_UPLINK_TC] = "tc",
	    [DFW_UPLINK_NATIVE] = "native", [DFW_UPLINK_GENERIC] = "generic");
RECORD_DEFINE(uplink_arguments, UPLINK_ARGUMENTS_FIELDS);
RECORD_DEFINE(xdp_refusal, XDP_REFUSAL_FIELDS);
RECORD_DEFINE(uplink_change, UPLINK_CHANGE_FIELDS);
RECORD_DEFINE(uplink_del_arguments, UPLINK_DEL_ARGUMENTS_FIELDS);
RECORD_DEFINE(uplink_deletion, UPLINK_DELETION_FIELDS);
RECORD_DEFINE(uplink_status, UPLINK_STATUS_FIELDS);
RECORD_DEFINE(uplink_stats_arguments, UPLINK_STATS_ARGUMENTS_FIELDS);
RECORD_DEFINE(path_count, PATH_COUNT_FIELDS);
RECORD_DEFINE(hook_stats, HOOK_STATS_FIELDS);
RECORD_DEFINE(guard_arguments, GUARD_ARGUMENTS_FIELDS);
RECORD_DEFINE(guard_end_arguments, GUARD_END_ARGUMENTS_FIELDS);
RECORD_DEFINE(follower_guards, FOLLOWER_GUARDS_FIELDS);
