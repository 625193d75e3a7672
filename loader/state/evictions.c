// SPDX-License-Identifier: GPL-2.0
/* Notices that a vport drops answers because it has evicted their half-open flows.
 *
 * An evicted flow leaves no trace but a count. So a drop is put down to an eviction if the packet
 * looks like an answer, the queue of its request has been full, and the count has just risen. */
#include <netinet/in.h>
#include <netinet/tcp.h>

#include <dfw/midstream.h>
#include <dfw/reason.h>

#include "common/base/clock.h"
#include "loader/kernel/maps.h"
#include "loader/state/listener.h"
#include "loader/state/vports.h"

#define SAMPLE_TICKS	 10		  /* each vport's count is read once in so many seconds */
#define LATEST_ANSWER_NS (30 * SECOND_NS) /* the default timeout of an unanswered flow */
#define DNS_SERVICE_PORT 53

static struct evictions {
	bool is_sampled;
	uint64_t count;
	uint64_t evicted_ns; /* when the count was last seen to rise; 0: never */
	uint64_t answer_lost_ns;
	uint32_t max_half_open; /* the limit at that time */
} evictions[DFW_MAX_VPORTS];

/* Reads the vport's state. Returns whether it has evicted flows recently. */
static bool sample_evictions(const struct vport *vport, struct dfw_vport_state *state)
{
	struct evictions *own = &evictions[vport->slot];
	const uint64_t now_ns = monotonic_ns();

	if (map_get(vport->state, ONLY_KEY, state) < 0)
		return false;
	/* The first count of a vport that an earlier dfwd has made may be of any age. */
	if (state->flows_unreported > own->count && (own->is_sampled || vport->made_ns))
		own->evicted_ns = now_ns;
	own->count = state->flows_unreported;
	own->is_sampled = true;
	return own->evicted_ns && now_ns - own->evicted_ns < LATEST_ANSWER_NS;
}

/* Returns the kind of half-open flow that a dropped packet seems to answer, or DFW_KIND_NONE. */
static uint32_t answered_kind(const struct dfw_event *event)
{
	const bool is_to_vm = event->direction == DFW_IN;
	const uint32_t initiator = is_to_vm ? DFW_OUT : DFW_IN;
	const uint16_t source = is_to_vm ? event->key.remote_port : event->key.local_port;
	const uint16_t destination = is_to_vm ? event->key.local_port : event->key.remote_port;

	switch (event->reason) {
	case DFW_REASON_TCP_NO_FLOW:
		if ((event->tcp_flags & TH_ACK) && event->tcp_flags & (TH_SYN | TH_RST))
			return DFW_KIND_TCP_IN + initiator;
		return DFW_KIND_NONE;
	case DFW_REASON_SCTP_NO_FLOW:
		return DFW_KIND_SCTP_IN + initiator;
	case DFW_REASON_ICMP_NO_FLOW:
		return DFW_KIND_ICMP_IN + initiator;
	case DFW_REASON_DEFAULT:
	case DFW_REASON_RULE:
	case DFW_REASON_REJECTED:
		if (event->key.protocol != IPPROTO_UDP)
			return DFW_KIND_NONE;
		if (source == DNS_SERVICE_PORT)
			return DFW_KIND_DNS_IN + initiator;
		if (source < destination || dfw_port_serves(source, destination))
			return DFW_KIND_UDP_IN + initiator;
		return DFW_KIND_NONE;
	default:
		return DFW_KIND_NONE;
	}
}

static void look_for_lost_answer(void *part, const struct event_view *view)
{
	const struct vports *vports = part;
	const struct vport *vport = vports->slots[view->event->slot];
	const uint32_t kind = answered_kind(view->event);
	struct dfw_vport_state state;

	if (!vport || kind == DFW_KIND_NONE || view->event->would_drop)
		return;
	if (sample_evictions(vport, &state) &&
	    state.queues[kind].hand >= dfw_queue_limit(state.queues[kind].size)) {
		evictions[vport->slot].answer_lost_ns = monotonic_ns();
		evictions[vport->slot].max_half_open = vport->config.profile.max_half_open;
	}
}

static void sample_some_vports(void *part)
{
	const struct vports *vports = part;
	struct dfw_vport_state state;
	static size_t turn;

	for (size_t i = turn++ % SAMPLE_TICKS; i < vports->nr; i += SAMPLE_TICKS)
		sample_evictions(vports->list[i], &state);
}

static void forget_evictions(void *part, uint32_t slot)
{
	(void)part;
	evictions[slot] = (struct evictions){};
}

uint64_t evictions_answer_lost_ns(const struct vport *vport)
{
	/* A higher limit is the remedy, and so ends the error in `status`. */
	if (vport->config.profile.max_half_open > evictions[vport->slot].max_half_open)
		return 0;
	return evictions[vport->slot].answer_lost_ns;
}

const struct listener listener_evictions = {
	.types = HEARS(DFW_EVENT_DROP) | HEARS(DFW_EVENT_VERDICT),
	.take = look_for_lost_answer,
	.slot_freed = forget_evictions,
	.tick = sample_some_vports,
};
