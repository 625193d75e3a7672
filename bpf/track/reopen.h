/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_REOPEN_H
#define DFW_BPF_REOPEN_H

#include "bpf/track/track.h"

/*
 * Both ends may lose a connection while its flow is live. A new SYN is then answered by SYN,ACK or
 * refused by RST,ACK (RFC 9293 3.5.1). The live flow passes the SYN without trusting it, and the
 * SYN begins a half-open flow beside it, whose key has DFW_KEY_REOPENING. An end that still has the
 * connection answers with an ACK of the live flow's numbers (RFC 5961 4.2). So an answer that
 * acknowledges the SYN and does not fit the live flow proves that the connection is gone, and the
 * half-open flow takes its place. The answer must come from the SYN's receiver and repeat the SYN's
 * number, so blind SYNs cannot end a flow.
 */

#define TCP_MSL_CS 12000 /* the maximum segment lifetime, RFC 9293 3.4.2 */

/* Has a confirmed flow passed this SYN without trusting it? */
static __always_inline bool packet_reopens(const struct packet *p)
{
	return p->flags & PACKET_QUIET && packet_is_syn(p) && !(p->flags & PACKET_HALF_OPEN);
}

/* Returns the half-open flow beside `live`, the packet's own, or NULL. *key becomes its key. One
 * that is older than `live` was begun beside an earlier connection, and proves nothing. */
static __always_inline struct dfw_flow *reopening_flow(const struct packet *p,
						       const struct dfw_flow *live,
						       struct dfw_flow_key *key)
{
	struct dfw_flow *flow;

	*key = p->key;
	key->vlan |= DFW_KEY_REOPENING;
	flow = flow_find(p->slot, key);
	/* The age of a restored flow restarts until it speaks, see bound_resync(). */
	if (!flow || !live || flow_resyncs(live))
		return flow;
	return flow->created_cs < live->created_cs ? NULL : flow;
}

/* Is this SYN a retransmission of the one that has begun such a flow? */
DFW_STEP bool reopening_is_known(const struct packet *p, const struct dfw_vport_config *config,
				 const struct dfw_flow *live)
{
	const struct dfw_flow *flow;
	struct dfw_flow_key key;

	if (!p || !config)
		return false;
	flow = reopening_flow(p, live, &key);
	return flow && flow_stamped(p, flow) && !flow_expired(config, flow, p->now_ns) &&
	       flow->legs[DFW_REPLY].ack == p->headers.tcp_seq;
}

/* Is the packet a delayed copy of the live flow's own SYN,ACK? Together with a copy of the SYN it
 * would look like a new handshake. A flow does not keep its initial sequence numbers, so they are
 * estimated: each lies behind the current number by at most the bytes counted in that direction,
 * plus one window for data that were lost before they reached the firewall. */
static __always_inline bool repeats_handshake(const struct packet *p, const struct dfw_flow *flow)
{
	const struct dfw_leg *orig = &flow->legs[DFW_ORIG], *reply = &flow->legs[DFW_REPLY];

	if (!(p->headers.tcp_flags & TCP_SYN) || dfw_flow_age_cs(flow, p->now_ns) > TCP_MSL_CS)
		return false;
	return reply->end - p->headers.tcp_seq <= reply->bytes + orig->max_window &&
	       orig->end - p->headers.tcp_ack <= orig->bytes + reply->max_window;
}

/* Removes the half-open flow whose SYN the packet answers, and leaves it in the scratch space with
 * the packet's key. Returns false if there is none. */
DFW_STEP bool reopening_take(const struct packet *p, const struct dfw_vport_config *config,
			     const struct dfw_flow *old)
{
	struct dfw_flow_entry *scratch = scratch_space();
	struct tcp_segment segment = {};
	struct dfw_flow *flow;

	if (!p || !config || !scratch)
		return false;
	flow = reopening_flow(p, old, &scratch->key);
	if (!flow || lock_take(&flow->lock, key_fingerprint(&scratch->key)) != LOCK_TAKEN)
		return false;
	track_segment(p, &segment);
	if (flow_expired(config, flow, p->now_ns) ||
	    !tcp_answers_syn(flow, &segment,
			     p->direction == flow->initiator ? DFW_ORIG : DFW_REPLY)) {
		flow_unlock(flow);
		return false;
	}
	scratch->flow = *flow;
	flow_delete(config, &scratch->key, flow);
	flow_take_key(scratch, p);
	/* Scans have skipped it so far, so for the flow history it begins now. */
	scratch->flow.created_cs = p->now_ns / DFW_NS_PER_CS;
	count_new_flow(p, scratch->flow.initiator & 1);
	return true;
}

/* Handles an answer to a SYN that fits no flow of p->key. `old` is the flow with that key, or NULL.
 * Returns true if a half-open flow has taken its place. */
static __always_inline bool reopen(const struct packet *p, const struct dfw_vport_config *config,
				   struct dfw_flow *old)
{
	return reopening_take(p, config, old) && flow_store(p, config, old, true) == VERDICT_PASS;
}

#endif
