// SPDX-License-Identifier: GPL-2.0
/* Tells how near a vport is to its limit of flows, for status and readiness. */
#include "loader/serve/flow_usage.h"

#include "common/base/clock.h"
#include "libdfw/pins/flow_table.h"
#include "loader/state/listener.h"

static struct optional_i64 seconds_ago(uint64_t then_ns, int64_t recent_s)
{
	const uint64_t now_ns = monotonic_ns();
	const int64_t ago_s = (int64_t)((now_ns - MIN(then_ns, now_ns)) / SECOND_NS);

	if (!then_ns || ago_s > recent_s)
		return (struct optional_i64){};
	return SOME_I64(ago_s);
}

struct flow_usage flow_usage_of(const struct vport *vport, const struct dfw_vport_state *state,
				int64_t recent_s)
{
	struct flow_usage usage = {
		.vport = vport->spec->name,
		.live_flows = live_count(state),
		.max_flows = vport->config.profile.max_flows,
		.answers_lost_ago_s = seconds_ago(evictions_answer_lost_ns(vport), recent_s),
		.inspector_busy_ago_s = seconds_ago(busy_drops_last_ns(vport->slot), recent_s),
		.no_memory_ago_s = seconds_ago(state->no_memory_ns, recent_s),
	};

	if (usage.max_flows <= state->no_room_limit)
		usage.no_room_ago_s = seconds_ago(state->no_room_ns, recent_s);
	return usage;
}
