/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DFWD_H
#define DFW_LOADER_DFWD_H

#include "ops/rpc/server.h"
#include "loader/bypass/bypass.h"
#include "loader/serve/time_budget.h"
#include "loader/serve/captures.h"
#include "loader/serve/cluster_link.h"
#include "loader/guards/bridge_guard.h"
#include "loader/change/devices.h"
#include "loader/change/enforce.h"
#include "loader/guards/early_block.h"
#include "loader/learn/learn.h"
#include "loader/learn/name_lookups.h"
#include "loader/host/own_host.h"
#include "loader/change/policies.h"
#include "loader/change/repair.h"
#include "loader/change/sweep.h"
#include "loader/change/upgrade.h"
#include "loader/change/uplinks.h"
#include "loader/change/vport_editor.h"
#include "loader/flowlog/flow_log.h"
#include "common/system/loop.h"
#include "loader/serve/self_check.h"
#include "loader/serve/policy_queue.h"

/* All of dfwd's components, lowest layer first, and its event loop. One thread runs everything but
 * the blocking of new devices (early_block) and the flow log's disk I/O. Lower layers get only the
 * components that they need; see docs/dev/ARCHITECTURE.md. */
struct dfwd {
	struct object object;
	struct hooks hooks;
	struct instance instance;
	struct vports vports;
	struct events events;
	struct realised realised;
	struct sweep sweep;
	struct upgrade upgrade;
	struct bridge_guard bridge_guard;
	struct uplinks uplinks;
	struct bypass bypass;
	struct enforcer enforcer;
	struct time_budget budget;
	struct policies policies;
	struct learn learn;
	struct name_lookups name_lookups;
	struct vport_editor editor;
	struct early_block early_block;
	struct devices devices;
	struct repair repair;
	struct own_host own_host;
	struct host_devices host_devices;
	struct flow_log flow_log;
	struct self_check self_check;
	struct captures captures;

	struct policy_queue policy_queue;
	struct rpc_socket control;
	struct rpc_socket followers;
	LIST_OF(struct pending_reply) replies; /* see control_send_replies() */
	struct cluster_link cluster;
	uint64_t started_ns;
	bool stop;
	struct loop loop;
	int64_t stop_ms; /* when to exit; leaves time for the last reply */
	int64_t tick_ms; /* when the next tick is due */
	int64_t slow_ms; /* when the once-a-second tasks are due */
	int signals;
};

#endif
