/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_IDLE_H
#define DFW_BPF_IDLE_H

#include "bpf/track/flow.h"

/* dfw's timeouts are longer than conntrack's, as the RFCs ask. A vport that is short of room falls
 * back to conntrack's defaults, so that it holds what conntrack would hold with the same limit. */

#define CONNTRACK_DATAGRAM_NS	(30 * NS_PER_SECOND)
#define CONNTRACK_STREAM_NS	(120 * NS_PER_SECOND)
#define CONNTRACK_STALLED_NS	(300 * NS_PER_SECOND)
#define CONNTRACK_FIN_WAIT_NS	(120 * NS_PER_SECOND)
#define CONNTRACK_CLOSE_WAIT_NS (60 * NS_PER_SECOND)
#define CONNTRACK_LAST_ACK_NS	(30 * NS_PER_SECOND)
#define CONNTRACK_ASSURES_NS	(2 * NS_PER_SECOND)

static __always_inline bool flow_idle_for(const struct dfw_flow *flow, __u64 now_ns, __s64 time_ns)
{
	return (__s64)(now_ns - flow->last_seen_ns) > time_ns;
}

static __always_inline bool flow_resyncs(const struct dfw_flow *flow)
{
	return (flow->leg_flags[DFW_ORIG] | flow->leg_flags[DFW_REPLY]) & DFW_LEG_RESYNC;
}

static __always_inline bool udp_is_assured(const struct dfw_flow *flow)
{
	return flow->state == DFW_FLOW_UDP_STREAM && !flow->assured_in_ns;
}

/* Updates flow->assured_in_ns for a datagram. One that comes after conntrack's timeout begins a new
 * exchange, on ports that are used again. */
static __always_inline void udp_follow_conntrack(struct dfw_flow *flow, __u64 now_ns)
{
	const __s64 idle_ns = now_ns - flow->last_seen_ns;

	if (likely(idle_ns <= 0))
		return;
	if (idle_ns > (__s64)(udp_is_assured(flow) ? CONNTRACK_STREAM_NS : CONNTRACK_DATAGRAM_NS))
		flow->assured_in_ns = CONNTRACK_ASSURES_NS;
	else if (idle_ns < flow->assured_in_ns)
		flow->assured_in_ns -= idle_ns;
	else
		flow->assured_in_ns = 0;
}

/* Is this a brief exchange, which a full conntrack would drop early for a new connection? Answered
 * DNS queries count as one, however often their port is used. */
static __always_inline bool flow_is_unassured(const struct dfw_flow_key *key,
					      const struct dfw_flow *flow)
{
	const __u16 service = flow->initiator == DFW_OUT ? key->remote_port : key->local_port;

	if (flow->state == DFW_FLOW_ICMP_REPLIED)
		return true;
	if (key->protocol != PROTOCOL_UDP)
		return false;
	if (!udp_is_assured(flow))
		return true;
	return service == DNS_PORT && flow->legs[DFW_REPLY].packets >= flow->legs[DFW_ORIG].packets;
}

/* Has the sender unacknowledged data, or is its receiver's window closed? */
static __always_inline bool leg_is_stalled(const struct dfw_leg *sender,
					   const struct dfw_leg *receiver)
{
	return seq_after(sender->end, receiver->ack) || sender->max_end - sender->end <= 1;
}

/* Would conntrack have forgotten the live flow by now? */
static __always_inline bool flow_is_abandoned(const struct dfw_flow_key *key,
					      const struct dfw_flow *flow, __u64 now_ns)
{
	const struct dfw_leg *orig = &flow->legs[DFW_ORIG], *reply = &flow->legs[DFW_REPLY];

	if (flow_is_unassured(key, flow))
		return flow_idle_for(flow, now_ns, CONNTRACK_DATAGRAM_NS);
	switch ((__u8)flow->state) {
	case DFW_FLOW_UDP_STREAM:
		return flow_idle_for(flow, now_ns, CONNTRACK_STREAM_NS);
	case DFW_FLOW_TCP_ESTABLISHED:
		/* An outdated copy may have missed the acknowledgement. */
		return flow_idle_for(flow, now_ns, CONNTRACK_STALLED_NS) && !flow_resyncs(flow) &&
		       (leg_is_stalled(orig, reply) || leg_is_stalled(reply, orig));
	case DFW_FLOW_TCP_FIN_WAIT:
		if ((flow->leg_flags[DFW_ORIG] | flow->leg_flags[DFW_REPLY]) & DFW_LEG_FIN_ACKED)
			return flow_idle_for(flow, now_ns, CONNTRACK_CLOSE_WAIT_NS);
		return flow_idle_for(flow, now_ns, CONNTRACK_FIN_WAIT_NS);
	case DFW_FLOW_TCP_CLOSING:
		return flow_idle_for(flow, now_ns, CONNTRACK_LAST_ACK_NS);
	}
	return false;
}

#endif
