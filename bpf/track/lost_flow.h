/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_LOST_FLOW_H
#define DFW_BPF_LOST_FLOW_H

#include "bpf/names/names.h"
#include "bpf/track/track.h"

/*
 * A TCP connection can outlive its flow: the flow times out or is killed, a delayed SYN replaces
 * it, or the address fails over to another VM. Its segments then drop, and their sender would
 * retransmit for many minutes. A RST ends that wait (RFC 9293 3.10.7.1).
 *
 * A client that waits for a late response sends nothing, so it would never learn of the loss. The
 * server's first retransmission therefore becomes a RST to the client, and the next is answered.
 *
 * Invariants:
 *   - The segment itself never passes, and creates no flow.
 *   - Only a retransmission is answered. A single probe of an ACK scan or a stray late segment gets
 *     no answer, and a flow that is on its way from another host has time to arrive.
 *   - A segment on the ports of an open connection gets no answer, whatever its numbers.
 *   - A connection that the rules would drop gets no answer.
 *   - A RST travels onward only if the rules would allow a SYN with the same addresses and ports.
 *     That is also when conntrack would pick the connection up.
 *   - A vport records at most `reject-per-second` segments a second, and its state has copies of
 *     its latest records, which no flood at other vports displaces. The RSTs count towards that
 *     limit of `reject`.
 */

#define LOST_SEGMENTS 16384
/* A repeat after this many centiseconds counts as a retransmission. The shortest usual
 * retransmission timeout is 200 ms. */
#define LOST_DELAY_CS 15
/* The longer delay where the flow may still arrive: from another host, or from the old programs in
 * an upgrade. */
#define LOST_SHARED_DELAY_CS 1000

/* Recently dropped segments, indexed by their hash. A collision or a race between CPUs only moves
 * the RST to another retransmission, so there is no lock. */
static struct dfw_lost_segment lost_segments[LOST_SEGMENTS];

/* Returns the enum dfw_action for a SYN of this connection in the direction `initiator`. */
DFW_STEP int action_for_syn(struct packet *p, const struct dfw_vport_config *config,
			    __u32 initiator)
{
	const struct dfw_rule_info *info = NULL;
	int slot;

	if (!p || !config)
		return DFW_ACTION_DROP;
	packet_view_from(p, initiator & 1);
	slot = classify_named(p, config, local_is_own(p, config));
	if (slot >= 0)
		info = rule_info(config->ruleset[p->direction & 1], slot);
	packet_restore_view(p);
	/* A stateless rule has no flows to lose. */
	if (!info || info->flags & DFW_RULE_STATELESS)
		return DFW_ACTION_DROP;
	return info->action;
}

/* Records the segment. Returns which retransmission it is, or 0 if it is too early for one. */
DFW_STEP __u32 count_retransmission(const struct packet *p, const struct dfw_vport_config *config)
{
	const __u64 golden_ratio = 0x9e3779b97f4a7c15ULL;
	struct dfw_vport_state *state;
	struct dfw_lost_segment *record, *own;
	__u32 now_cs, delay_cs, per_second;
	__u64 hash;

	if (!p || !config)
		return 0;
	state = vport_state(p->slot);
	if (!state)
		return 0;
	hash = (p->hash * golden_ratio + p->headers.tcp_seq) * golden_ratio;
	/* Probes that share only their sequence number are not retransmissions. */
	hash = (hash + p->headers.tcp_ack) * golden_ratio;
	hash = (hash + (p->headers.l4_bytes << 8 | p->headers.tcp_flags)) * golden_ratio;
	record = &lost_segments[((hash >> 32) + p->slot) % LOST_SEGMENTS];
	own = &state->lost_segments[(hash >> 32) % DFW_OWN_LOST_SEGMENTS];
	if (record->fingerprint != (__u32)hash && own->fingerprint == (__u32)hash)
		record = own;
	now_cs = p->now_ns / DFW_NS_PER_CS;
	delay_cs = packet_has_unseen(p) ? LOST_SHARED_DELAY_CS : LOST_DELAY_CS;
	if (record->fingerprint == (__u32)hash) {
		if ((__s32)(now_cs - record->first_seen_cs) < (__s32)delay_cs)
			return 0;
		record->retransmissions++;
		if (own->fingerprint == (__u32)hash)
			own->retransmissions = record->retransmissions;
		return record->retransmissions;
	}
	per_second = config->profile.reject_per_second;
	if (per_second && bucket_take(&state->bucket_lost_ns, p->now_ns, per_second, per_second)) {
		*own = (struct dfw_lost_segment){.fingerprint = hash, .first_seen_cs = now_cs};
		*record = *own;
	}
	return 0;
}

static __always_inline bool reason_is_of_tracker(int reason)
{
	return reason == DFW_REASON_TCP_WINDOW || reason == DFW_REASON_TCP_ACK ||
	       reason == DFW_REASON_TCP_STATE;
}

/* Was the segment dropped (for `reason`) because its connection has lost its flow? This includes a
 * segment that does not fit a half-open or ended flow on the same ports, which then belongs to
 * another connection. */
static __always_inline bool flow_is_lost(const struct dfw_flow *flow, int reason)
{
	if (reason == DFW_REASON_TCP_NO_FLOW)
		return true;
	if (!flow || !reason_is_of_tracker(reason))
		return false;
	return flow->state == DFW_FLOW_TCP_SYN_SENT || flow->state == DFW_FLOW_TCP_SYN_RECEIVED ||
	       flow_is_over(flow);
}

/* Sets p->decision.resets if the segment is a retransmission, and chooses the end that gets the
 * RST. `may_go_onward`: its ports have no flow, and the rules would let its sender open one. */
static __always_inline void choose_reset(struct packet *p, const struct dfw_vport_config *config,
					 bool may_go_onward)
{
	const __u32 retransmission = count_retransmission(p, config);
	bool is_awaited, is_for_client;

	if (retransmission == 0)
		return;
	is_awaited =
		p->headers.l4_bytes > p->headers.tcp_header_bytes || p->headers.tcp_flags & TCP_FIN;
	is_for_client = p->headers.destination_port > p->headers.source_port;
	p->decision.resets = true;
	if (may_go_onward && retransmission == 1 && is_awaited && is_for_client) {
		p->decision.resets_receiver = true;
		p->headers.tcp_ack =
			p->headers.tcp_seq; /* becomes the sequence number of the RST */
	}
}

/* Decides whether a segment that drops for `reason` causes a RST. The initiator is unknown. It may
 * be the sender, or else the receiver if that has the higher port, as clients do. */
static __always_inline void reset_lost_flow(struct packet *p, const struct dfw_vport_config *config,
					    const struct dfw_flow *flow, int reason)
{
	int action;

	if (p->key.protocol != PROTOCOL_TCP || p->headers.tcp_flags & (TCP_SYN | TCP_RST))
		return;
	if (!flow_is_lost(flow, reason) || dfw_vport_monitors(config, p->now_ns))
		return;
	action = action_for_syn(p, config, p->direction);
	if (action != DFW_ACTION_DROP)
		choose_reset(p, config,
			     action == DFW_ACTION_ALLOW && reason == DFW_REASON_TCP_NO_FLOW);
	else if (p->headers.destination_port > p->headers.source_port &&
		 action_for_syn(p, config, !p->direction) != DFW_ACTION_DROP)
		choose_reset(p, config, false);
}

#endif
