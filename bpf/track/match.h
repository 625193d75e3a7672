/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_MATCH_H
#define DFW_BPF_MATCH_H

#include "bpf/track/association.h"
#include "bpf/track/expect.h"
#include "bpf/track/fragment.h"
#include "bpf/track/helpers.h"
#include "bpf/track/icmp.h"
#include "bpf/track/lost_flow.h"
#include "bpf/track/reopen.h"
#include "bpf/track/revalidate.h"
#include "bpf/track/sweep.h"

/* Decides a packet by its flow, and handles what a passing packet means for other flows. */

/* Returns the flow of p->key, even an expired one, or NULL. Only a program's own frame may call
 * this, see table.h. */
static __always_inline struct dfw_flow *find_flow(struct packet *p)
{
	const bool is_absent = p->flags & PACKET_NO_FLOW;

	p->flags &= ~(PACKET_NO_FLOW | PACKET_HALF_OPEN | PACKET_STALE | PACKET_QUIET);
	return is_absent ? NULL : flow_find(p->slot, &p->key);
}

/* Looks for other flows that a packet without one may belong to. `old` is a flow that has its key
 * but does not match, or NULL. */
static __always_inline enum flow_match match_related(context_t *ctx, struct packet *p,
						     const struct dfw_vport_config *config,
						     struct dfw_flow *old)
{
	bool is_found = false;

	if (old && !dfw_flow_is_half_open(old))
		p->flags |= PACKET_STALE;
	if (unlikely(config->flags & DFW_VPORT_EXPECTS) &&
	    (p->key.protocol == PROTOCOL_UDP || packet_is_syn(p)))
		is_found = expected_begin(ctx, p, config, old);
	else if (unlikely(p->key.protocol == PROTOCOL_SCTP))
		is_found = association_search(ctx, p);
	else if (unlikely(packet_answers_syn(p)))
		is_found = reopen(p, config, old);
	return is_found ? MATCH_AGAIN : MATCH_NONE;
}

/* A VM that returns from a host without dfw finds its flows as it left them. Removes such a flow
 * when it has refused a segment, so that the connection is adopted instead, in the flow's
 * direction. Returns true if so. */
static __always_inline bool remove_outdated(struct packet *p, const struct dfw_vport_config *config,
					    struct dfw_flow *flow)
{
	const struct dfw_vport_state *state;

	if (!reason_is_of_tracker(p->verdict) || p->headers.tcp_flags & (TCP_SYN | TCP_RST))
		return false;
	state = vport_state(p->slot);
	if (!state || !state->adopts_since_ns || p->now_ns >= state->adopts_until_ns ||
	    flow_hold(p, flow) != LOCK_TAKEN)
		return false;
	if ((__s64)(state->adopts_since_ns - flow->last_seen_ns) <= 0) {
		flow_unlock(flow);
		return false;
	}
	if (flow->start != DFW_START_GUESSED && !flow_is_unproven(flow, config)) {
		p->decision.port_probe = PORT_PROBE_OVER;
		p->decision.known_answer =
			flow->initiator == DFW_IN ? DFW_PORT_LISTENS : DFW_PORT_CLOSED;
	}
	flow_end(p, config, flow, DFW_REASON_PASSED);
	return true;
}

/* Handles a packet that its flow has refused, or passed without trusting it. Returns true if the
 * packet gets another try. */
static __always_inline bool has_second_chance(struct packet *p,
					      const struct dfw_vport_config *config,
					      struct dfw_flow *flow)
{
	if (p->verdict == DFW_REASON_SCTP_TAG || p->verdict == DFW_REASON_SCTP_NO_FLOW)
		return association_join(p);
	if (packet_answers_syn(p) && !(p->flags & PACKET_HALF_OPEN) &&
	    !repeats_handshake(p, flow) && reopen(p, config, flow))
		return true;
	if (p->verdict == DFW_REASON_FLOW_LIMIT)
		return sweep_for_room(p, config, false);
	return remove_outdated(p, config, flow);
}

/* Does a helper read the lines of this TCP connection? */
static __always_inline bool flow_has_lines(const struct dfw_flow *flow)
{
	return (flow->leg_flags[DFW_ORIG] | flow->leg_flags[DFW_REPLY]) & DFW_LEG_LINE &&
	       flow_helper(flow);
}

/* Decides an ICMP error by the flow that it quotes. This takes no lock, so it checks afterwards
 * that the entry has not gone to another flow meanwhile. */
static __always_inline enum flow_match match_error(struct packet *p, const struct dfw_flow *flow)
{
	const int verdict = icmp_error_fits(p, flow);

	barrier();
	if ((flow->lock & ~DFW_LOCK_HELD) != dfw_lock_fingerprint(p->hash))
		return MATCH_AGAIN;
	return decided(p, verdict);
}

/* Decides the packet by `flow`, the result of find_flow. */
DFW_STEP enum flow_match match_flow(context_t *ctx, struct packet *p,
				    const struct dfw_vport_config *config, struct dfw_flow *flow)
{
	int verdict = VERDICT_PASS;
	enum flow_match match;

	if (!p || !config)
		return MATCH_AGAIN;
	if (!flow || flow_expired(config, flow, p->now_ns))
		return match_related(ctx, p, config, flow);
	if (dfw_flow_is_half_open(flow))
		p->flags |= PACKET_HALF_OPEN;
	if (!(p->flags & PACKET_ERROR))
		verdict = spoof_groups(p, config);
	if (verdict == VERDICT_PASS && unlikely(!flow_stamped(p, flow)))
		verdict = revalidate(ctx, p, config, flow);
	if (verdict == VERDICT_UNDECIDED)
		return MATCH_AGAIN;
	if (verdict == VERDICT_PASS && unlikely(p->flags & PACKET_ERROR))
		return match_error(p, flow);
	if (verdict == VERDICT_PASS && unlikely(p->key.protocol == PROTOCOL_SCTP))
		verdict = sctp_parse(ctx, p);
	if (verdict != VERDICT_PASS)
		return decided(p, verdict);
	if (unlikely(p->key.protocol == PROTOCOL_TCP && flow_has_lines(flow)))
		text_look(ctx, p, flow);
	match = track(p, config, flow);
	if (match == MATCH_NONE)
		return match_related(ctx, p, config, flow);
	if (match == MATCH_AGAIN ||
	    likely(p->verdict == VERDICT_PASS && !(p->flags & PACKET_QUIET)))
		return match;
	if (has_second_chance(p, config, flow))
		return MATCH_AGAIN;
	if (p->verdict != VERDICT_PASS)
		reset_lost_flow(p, config, flow, p->verdict);
	return MATCH_DECIDED;
}

/* Tracks a fragmented datagram. A full map evicts the oldest ones. */
static __always_inline int remember_fragments(struct packet *p)
{
	int r = fragment_begin(p);

	for (__u32 step = 0; step < FRAGMENT_AGES && r == ERRNO_FULL; step++) {
		fragments_forget(p, p->now_ns - FRAGMENT_AGE(step));
		r = fragment_begin(p);
	}
	return r == 0 ? VERDICT_PASS : DFW_REASON_FLOW_MEMORY;
}

/* May more packets pass because this one has? */
static __always_inline bool packet_announces(const struct packet *p)
{
	return p->flags & PACKET_FRAGMENT_FIRST || p->decision.helper || p->decision.named_port ||
	       p->key.protocol == PROTOCOL_SCTP;
}

/* Prepares for what a passing packet announces: later fragments, the other addresses of an SCTP
 * association, or a helper's related flows. Returns PASS or a reason to drop. */
DFW_STEP int expect_related(context_t *ctx, struct packet *p)
{
	if (!p)
		return DFW_REASON_INTERNAL;
	if (p->flags & (PACKET_ERROR | PACKET_REPLY) && !(p->flags & PACKET_FRAGMENT_FIRST))
		return VERDICT_PASS;
	if (p->key.protocol == PROTOCOL_SCTP && association_reported(p)) {
		association_note(p, p->headers.sctp.tag, p->direction);
		association_note(p, p->headers.sctp.init_tag, !p->direction);
	}
	if (p->decision.helper == DFW_HELPER_DNS)
		p->decision.has_dns = true;
	else if (p->decision.helper == DFW_HELPER_SIP)
		sip_expect(ctx, p);
	else if (p->decision.named_port && !(p->flags & PACKET_QUIET))
		ftp_expect(p);
	else if (p->decision.helper == DFW_HELPER_TFTP &&
		 p->headers.destination_port == p->decision.asked_port)
		expect_answer(p);
	return p->flags & PACKET_FRAGMENT_FIRST ? remember_fragments(p) : VERDICT_PASS;
}

#endif
