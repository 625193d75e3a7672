/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_UPLINK_RECORDS_H
#define DFW_UPLINK_RECORDS_H

/* The records of the operations on uplinks and guards. */

#include <dfw/path.h>

#include "libdfw/model/host_records.h"
#include "ops/rpc/operation.h"

ENUM_DECLARE(dfw_xdp_blocker);
ENUM_DECLARE(dfw_uplink_cause);
ENUM_DECLARE(dfw_uplink_hook);

/* ---- Changing uplinks ------------------------------------------------------------------------ */

#define UPLINK_ARGUMENTS_FIELDS(F)                                        \
	F(string, name, OPERATOR, "its network device", .required = true) \
	F(optional_uplink_mode, mode, OPERATOR, "where XDP runs: auto, native or generic")
RECORD_DECLARE(uplink_arguments, UPLINK_ARGUMENTS_FIELDS);

#define XDP_REFUSAL_FIELDS(F)                                                    \
	F(dfw_xdp_blocker, blocker, VIEWER, "why XDP is suspended, see UPLINKS", \
	  .omit_empty = true)                                                    \
	F(optional_string, why, VIEWER, "that reason in words", .omit_empty = true)
RECORD_DECLARE(xdp_refusal, XDP_REFUSAL_FIELDS);

#define UPLINK_CHANGE_FIELDS(F)                                                     \
	F(string, name, VIEWER, "its network device")                               \
	F(uplink_mode, mode, VIEWER, "the requested mode: auto, native or generic") \
	F(xdp_refusal, refusal, VIEWER, "", .embedded = true)                       \
	F(boolean, configured, VIEWER, "true: dfwd's configuration made it")        \
	F(u32, ifindex, VIEWER, "index of the device; 0: it is not there")
RECORD_DECLARE(uplink_change, UPLINK_CHANGE_FIELDS);

#define UPLINK_DEL_ARGUMENTS_FIELDS(F)                                    \
	F(string, name, OPERATOR, "its network device", .required = true) \
	F(force, force, OPERATOR, FORCE_HELP)
RECORD_DECLARE(uplink_del_arguments, UPLINK_DEL_ARGUMENTS_FIELDS);

#define UPLINK_DELETION_FIELDS(F) F(string, deleted, VIEWER, "name of the uplink")
RECORD_DECLARE(uplink_deletion, UPLINK_DELETION_FIELDS);

OPERATION_DECLARE(uplink_add, uplink_arguments, uplink_change);
OPERATION_DECLARE(uplink_set, uplink_arguments, uplink_change);
OPERATION_DECLARE(uplink_del, uplink_del_arguments, uplink_deletion);

/* ---- Reading uplinks ------------------------------------------------------------------------- */

#define UPLINK_STATUS_FIELDS(F)                                                                \
	F(string, name, VIEWER, "its network device")                                          \
	F(boolean, attached, VIEWER, "true: the device is there, and has dfw's programs")      \
	F(optional_string, fault, VIEWER, "why a device that is there is not attached",        \
	  .omit_empty = true)                                                                  \
	F(dfw_uplink_hook, hook, VIEWER,                                                       \
	  "native (XDP at the driver, and tc), generic (XDP on skbs, and tc), tc (alone), or " \
	  "none: not attached")                                                                \
	F(dfw_uplink_cause, cause, VIEWER,                                                     \
	  "why auto does not use XDP, see UPLINKS; with hook tc only", .omit_empty = true)     \
	F(optional_string, cause_text, VIEWER, "that cause in words", .omit_empty = true)      \
	F(boolean, shared, VIEWER, "true: other XDP programs can share the device")            \
	F(xdp_refusal, refusal, VIEWER, "", .embedded = true)                                  \
	F(u64, dropped, VIEWER, "frames that XDP dropped for their vport")                     \
	F(u64, normal, VIEWER, "frames that XDP left to the bridge")                           \
	F(optional_string, host, VIEWER, "the host, in a cluster", .omit_empty = true)
RECORD_DECLARE(uplink_status, UPLINK_STATUS_FIELDS);

#define UPLINK_STATS_ARGUMENTS_FIELDS(F) F(optional_string, name, VIEWER, "only this uplink")
RECORD_DECLARE(uplink_stats_arguments, UPLINK_STATS_ARGUMENTS_FIELDS);

#define PATH_COUNT_FIELDS(F)                                           \
	F(string, outcome, VIEWER, "name of the outcome, see UPLINKS") \
	F(u64, frames, VIEWER, "number of frames")                     \
	F(string, meaning, VIEWER, "the outcome in words")
RECORD_DECLARE(path_count, PATH_COUNT_FIELDS);

#define HOOK_STATS_FIELDS(F)                                                     \
	F(string, uplink, VIEWER, "name of the uplink where the frames came in") \
	F(string, hook, VIEWER, "the hook that counted: xdp")                    \
	F(path_count_list, outcomes, VIEWER, "what happened to the frames")      \
	F(optional_string, host, VIEWER, "the host, in a cluster", .omit_empty = true)
RECORD_DECLARE(hook_stats, HOOK_STATS_FIELDS);

OPERATION_DECLARE(uplink_list, empty, uplink_status_list);
OPERATION_DECLARE(uplink_stats, uplink_stats_arguments, hook_stats_list);

/* Returns the code and text of a blocker. The record is empty for DFW_XDP_BLOCKER_NONE. */
struct xdp_refusal xdp_refusal_of(enum dfw_xdp_blocker blocker);

/* ---- Guards ---------------------------------------------------------------------------------- */

#define GUARD_ARGUMENTS_FIELDS(F)                                                      \
	F(string, name, OPERATOR, "the bridge or device, or a prefix and an asterisk", \
	  .required = true)                                                            \
	F(string_list, trust, OPERATOR, "devices that need no vport, or shell patterns")
RECORD_DECLARE(guard_arguments, GUARD_ARGUMENTS_FIELDS);

#define GUARD_END_ARGUMENTS_FIELDS(F)                                                  \
	F(string, name, OPERATOR, "the bridge or device, or a prefix and an asterisk", \
	  .required = true)
RECORD_DECLARE(guard_end_arguments, GUARD_END_ARGUMENTS_FIELDS);

#define FOLLOWER_GUARDS_FIELDS(F)                                              \
	F(string, name, OPERATOR, "the follower's platform", .required = true) \
	F(port_guard_list, guards, OPERATOR, "guards-follow: all guards that it shall have")
RECORD_DECLARE(follower_guards, FOLLOWER_GUARDS_FIELDS);

OPERATION_DECLARE(followed_guards, follower_guards, port_guard_list);
OPERATION_DECLARE(guards_follow, follower_guards, empty);
OPERATION_DECLARE(bridge_guard, guard_arguments, guard_status);
OPERATION_DECLARE(routed_guard, guard_arguments, guard_status);
OPERATION_DECLARE(bridge_open, guard_end_arguments, empty);
OPERATION_DECLARE(routed_open, guard_end_arguments, empty);

#endif
