/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_TRACK_H
#define DFW_BPF_TRACK_H

#include "bpf/guard/challenge.h"
#include "bpf/classify.h"
#include "flow.h"

/* Connection tracking: runs the protocol's tracker under the flow's lock, creates flows, and
 * revalidates them.
 *
 * A flow has a leg for each direction. Revalidation decides it again after the policy has changed.
 * A rule's slot is its index. A helper parses a protocol that opens related (expected) flows, such
 * as FTP. The hello is the TLS ClientHello or HTTP request from which a flow's server name is read.
 *
 * A rule's `on-change` says what a new policy does to its existing flows. */

/* An answered UDP flow that is older than this, in centiseconds, counts as a stream and gets a
 * longer timeout. */
#define UDP_STREAM_CS 200

static __always_inline __u32 flow_age_cs(const struct dfw_flow *flow, __u64 now_ns)
{
	return (__u32)(now_ns / DFW_NS_PER_CS) - flow->created_cs;
}

/* Could this datapath have missed other segments of the connection? */
static __always_inline bool packet_has_unseen(const struct packet *p)
{
	return p->flags & (PACKET_SHARED | PACKET_BEHIND);
}

static __always_inline void packet_segment(const struct packet *p, struct tcp_segment *segment)
{
	segment->seq = p->tcp_seq;
	segment->ack = p->tcp_ack;
	segment->window = p->tcp_window;
	segment->bytes = p->l4_bytes - p->tcp_header_bytes;
	segment->flags = p->tcp_flags;
	segment->scale = p->tcp_scale;
	segment->shared = packet_has_unseen(p);
}

static __always_inline bool packet_is_syn(const struct packet *p)
{
	return p->key.protocol == PROTOCOL_TCP &&
	       (p->tcp_flags & (TCP_SYN | TCP_ACK | TCP_RST)) == TCP_SYN;
}

/* Could the segment change the bytes that its receiver reads? Even without data it can: an urgent
 * pointer removes a byte from the stream. */
static __always_inline bool packet_affects_stream(const struct packet *p)
{
	return (p->l4_bytes - p->tcp_header_bytes) | (p->tcp_flags & TCP_URG) |
	       (p->flags & PACKET_FRAGMENT_FIRST);
}

/* Could the packet be the answer to a SYN? */
static __always_inline bool packet_answers_syn(const struct packet *p)
{
	return p->key.protocol == PROTOCOL_TCP && p->tcp_flags & TCP_ACK &&
	       p->tcp_flags & (TCP_SYN | TCP_RST);
}

static __always_inline void track_answered(struct dfw_flow *flow, __u32 from, __u8 new,
					   __u8 replied)
{
	if (from == DFW_REPLY && flow->state == new)
		flow->state = replied;
}

static __always_inline void udp_track(struct dfw_flow *flow, __u32 from, __u64 now_ns)
{
	track_answered(flow, from, DFW_FLOW_UDP_NEW, DFW_FLOW_UDP_REPLIED);
	if (flow->state != DFW_FLOW_UDP_REPLIED)
		return;
	barrier_var(now_ns); /* keeps the compiler from dividing for every packet */
	if (flow_age_cs(flow, now_ns) > UDP_STREAM_CS)
		flow->state = DFW_FLOW_UDP_STREAM;
}

/* Has the initiator shown that it receives the answers? The VM cannot forge its address, so one
 * answer to it is enough. A remote initiator must respond to the answer. */
static __always_inline bool flow_confirmed(const struct dfw_flow *flow, __u32 from)
{
	bool by_vm = flow->initiator == DFW_OUT;

	switch ((__u8)flow->state) {
	case DFW_FLOW_TCP_SYN_RECEIVED:
	case DFW_FLOW_SCTP_COOKIE:
		return by_vm;
	case DFW_FLOW_TCP_ESTABLISHED:
	case DFW_FLOW_TCP_FIN_WAIT:
	case DFW_FLOW_TCP_CLOSING:
	case DFW_FLOW_SCTP_ESTABLISHED:
		return true;
	case DFW_FLOW_UDP_REPLIED:
	case DFW_FLOW_UDP_STREAM:
	case DFW_FLOW_ICMP_REPLIED:
	case DFW_FLOW_OTHER_REPLIED:
		return by_vm || from == DFW_ORIG;
	}
	return false;
}

/* A flow that was picked up in mid-stream learns its TCP windows from the next packets. This ends
 * that phase after the profile's `resync` time. */
static __always_inline void bound_resync(const struct packet *p, struct dfw_flow *flow)
{
	const struct dfw_vport_config *config;

	if (likely(!((flow->leg_flags[DFW_ORIG] | flow->leg_flags[DFW_REPLY]) & DFW_LEG_RESYNC)))
		return;
	config = vport_config(p->slot, p->bank);
	if (config && flow_age_cs(flow, p->now_ns) <= config->profile.resync_seconds * 100)
		return;
	flow->leg_flags[DFW_ORIG] &= ~DFW_LEG_RESYNC;
	flow->leg_flags[DFW_REPLY] &= ~DFW_LEG_RESYNC;
}

/* Counts a packet that its locked flow passes. */
static __always_inline void track_count(struct packet *p, struct dfw_flow *flow, __u32 from)
{
	dfw_leg_count(&flow->legs[from & 1], p->segments, p->bytes);
	p->rule = flow->rule;
	p->rule_slot = flow->rule_slot;
	p->rule_direction = flow->initiator;
}

/* Updates the counts if the packet has ended or revived its locked, confirmed flow. */
static __always_inline void track_over(struct packet *p, struct dfw_flow_entry *entry)
{
	if (unlikely(flow_is_over(&entry->flow) != !!(entry->flow.flags & DFW_FLOW_OVER)))
		flow_turn(p, entry);
}

/* Unlocks the flow, and reports its change unless a report is pending. `before` is its previous
 * state. */
static __always_inline int track_done(struct packet *p, struct dfw_flow_entry *entry, __u32 before)
{
	__u32 kind = entry->flow.state == before ? DFW_CHANGE_TOUCHED : DFW_CHANGE_STATE;
	bool news = false;

	if (p->flags & PACKET_WATCHED &&
	    (p->flags & PACKET_SHARED || !(p->flags & PACKET_HALF_OPEN)))
		news = change_note(&entry->flow, kind);
	flow_unlock(entry);
	if (news)
		change_tell(&p->key, p->slot, kind, 0);
	return STEP_PASS;
}

/* Fills in the segment of a whole packet or a first fragment. A first fragment's FIN is ignored:
 * its position is known only with the last fragment. */
static __always_inline void track_segment(const struct packet *p, struct tcp_segment *segment)
{
	packet_segment(p, segment);
	if (p->flags & PACKET_FRAGMENT_FIRST)
		segment->flags &= ~TCP_FIN;
}

/* Records that a locked flow has no readable server name, and makes the rules decide it again. */
static __always_inline void hello_set_nameless(struct dfw_flow *flow)
{
	flow->legs[DFW_ORIG].saved = DFW_HELLO_NAMELESS;
	flow->leg_flags[DFW_ORIG] &= ~DFW_LEG_LINE;
	flow->leg_flags[DFW_REPLY] |= DFW_LEG_LINE;
}

/* May another host have read more of the flow's ClientHello or request than it has replicated so
 * far? A packet that depends on that part is dropped; the update arrives before its
 * retransmission. */
static __always_inline bool hello_may_lag(const struct packet *p, const struct dfw_flow *flow)
{
	return p->flags & PACKET_SHARED &&
	       (__s32)flow_age_cs(flow, p->now_ns) <= DFW_HELLO_SECONDS * 100;
}

/* Sets p->hello if a packet of this locked flow must go through the server name check. */
static __always_inline void track_hello(struct packet *p, const struct dfw_flow *flow)
{
	if (p->key.protocol != PROTOCOL_TCP)
		return;
	if (p->tcp_flags & (TCP_SYN | TCP_RST) || dfw_hello_undecided(dfw_flow_hello(flow)))
		p->hello = packet_affects_stream(p);
	else
		p->hello = (flow->leg_flags[DFW_ORIG] | flow->leg_flags[DFW_REPLY]) & DFW_LEG_LINE;
}

/* May more than one segment of the VM's DNS queries be unacknowledged? DNS flows keep this in the
 * initiator's DFW_LEG_LINE, which is set at first and after a migration. The same flag of the other
 * leg keeps the flow off the fast path. */
static __always_inline bool queries_pipelined(const struct dfw_flow *flow)
{
	return flow_helper(flow) == DFW_HELPER_DNS && flow->leg_flags[DFW_ORIG] & DFW_LEG_LINE;
}

/* Does this segment of DNS queries directly follow the previous one, or exactly repeat the only
 * unacknowledged one? Any other could shift the message boundaries that dns_guard.h has checked.
 * The answer is no in TCP states that do not track the end of the data. */
static __always_inline bool queries_in_place(const struct packet *p, const struct dfw_flow *flow)
{
	const bool by_vm = flow->initiator == DFW_OUT;
	const struct dfw_leg *vm = by_vm ? &flow->legs[DFW_ORIG] : &flow->legs[DFW_REPLY];
	const struct dfw_leg *resolver = by_vm ? &flow->legs[DFW_REPLY] : &flow->legs[DFW_ORIG];
	const __u8 flags = by_vm ? flow->leg_flags[DFW_ORIG] : flow->leg_flags[DFW_REPLY];
	const __u32 end = vm->end - !!(flags & DFW_LEG_FIN);

	if (flow->state == DFW_FLOW_TCP_SYN_SENT || flow->state == DFW_FLOW_TCP_CLOSED ||
	    p->tcp_flags & TCP_URG)
		return false;
	if (p->tcp_seq == end)
		return end == resolver->ack ||
		       (flow_helper(flow) == DFW_HELPER_DNS && !(p->flags & PACKET_SHARED));
	return p->tcp_seq == resolver->ack && !queries_pipelined(flow) &&
	       p->tcp_seq + p->l4_bytes - p->tcp_header_bytes == end;
}

/* Like queries_in_place, for a locked flow. Records whether the queries are pipelined. */
DFW_STEP bool track_queries(const struct packet *p, struct dfw_flow *flow)
{
	if (!p || !flow || !queries_in_place(p, flow))
		return false;
	if (flow_helper(flow) != DFW_HELPER_DNS)
		return true;
	if (p->tcp_seq == flow->legs[DFW_REPLY].ack)
		flow->leg_flags[DFW_ORIG] &= ~DFW_LEG_LINE;
	else
		flow->leg_flags[DFW_ORIG] |= DFW_LEG_LINE;
	return true;
}

/* The extra checks of a segment whose locked flow is inspected for DNS queries or a server name.
 * They run before the TCP tracker. Returns PASSED or a reason to drop. */
DFW_STEP int track_stream(const struct packet *p, struct dfw_flow *flow)
{
	struct tcp_segment segment = {};

	if (!p || !flow)
		return DFW_REASON_INTERNAL;
	/* The DNS guard has checked this without the flow's lock, so check again. */
	if (p->has_queries && !track_queries(p, flow))
		return DFW_REASON_FLOW_BUSY;
	if (!dfw_flow_hello(flow) || !(flow->leg_flags[DFW_ORIG] & DFW_LEG_SYN_ACKED) ||
	    p->direction == flow->initiator || !(p->tcp_flags & TCP_ACK))
		return STEP_PASS;
	/* The server may be accepting a new connection, which must not inherit this one's name. */
	if (p->tcp_flags & TCP_SYN && flow->state != DFW_FLOW_TCP_SYN_RECEIVED)
		return DFW_REASON_TCP_STATE;
	if (dfw_flow_hello(flow) != DFW_HELLO_AWAITED)
		return STEP_PASS;
	/* No data of the client have passed here. If the server acknowledges some (more than a
	 * FIN), the hello has gone through another host. */
	packet_segment(p, &segment);
	if ((__s32)(segment.ack - flow->legs[DFW_REPLY].ack) >
		    (flow->leg_flags[DFW_ORIG] & DFW_LEG_FIN &&
		     segment.ack == flow->legs[DFW_ORIG].end) &&
	    tcp_in_window(flow, &segment, DFW_REPLY, segment.seq + segment.bytes) == TCP_PASS) {
		if (hello_may_lag(p, flow))
			return DFW_REASON_HELLO_SEGMENT;
		hello_set_nameless(flow);
	}
	return STEP_PASS;
}

/* A closed flow counts towards no limit, so the limits must have room before a segment revives it.
 * Returns PASSED or a reason to drop. */
DFW_STEP int track_revival(struct packet *p, const struct dfw_flow *flow)
{
	const struct dfw_vport_config *config;
	const struct dfw_vport_state *state;
	const struct dfw_rule_info *info;
	struct tcp_segment segment = {};
	const __s64 *rule_count;

	if (!p || !flow)
		return DFW_REASON_INTERNAL;
	packet_segment(p, &segment);
	if (!tcp_disproves_reset(flow, &segment,
				 p->direction == flow->initiator ? DFW_ORIG : DFW_REPLY))
		return STEP_PASS;
	config = vport_config(p->slot, p->bank);
	state = vport_state(p->slot);
	if (!config || !state)
		return DFW_REASON_INTERNAL;
	if (vport_is_full(config, state, 0))
		return DFW_REASON_FLOW_LIMIT;
	if (flow->rule_slot == NO_RULE_SLOT) /* the flow has outlived its rule */
		return STEP_PASS;
	info = rule_info(config->ruleset[flow->initiator & 1], flow->rule_slot);
	if (!info || !info->max_flows)
		return STEP_PASS;
	rule_count = rule_flows_of(p, flow->rule, false);
	if (rule_count && *rule_count >= (__s64)info->max_flows)
		return DFW_REASON_RULE_LIMIT;
	return STEP_PASS;
}

/* Is the packet a new SYN on the ports of a handshake that has made no progress for half a second?
 * The server may have no state of that handshake, and would accept the SYN. A confirmed flow needs
 * more proof, see flow_give_way. */
static __always_inline bool replaces_stalled_handshake(const struct packet *p,
						       const struct dfw_flow *flow)
{
	return packet_is_syn(p) && p->flags & PACKET_HALF_OPEN &&
	       flow->state == DFW_FLOW_TCP_SYN_RECEIVED &&
	       (__s64)(p->now_ns - flow->last_seen_ns) > (__s64)NS_PER_SECOND / 2;
}

/* Runs the TCP tracker on a locked flow. Returns enum tcp_verdict. */
DFW_STEP int track_tcp(const struct packet *p, struct dfw_flow *flow, __u32 from)
{
	struct tcp_segment segment;

	if (!p || !flow)
		return DFW_REASON_INTERNAL;
	track_segment(p, &segment);
	return tcp_track(flow, &segment, from & 1);
}

/* Lets the flow's tracker see the packet. Returns PASSED, a reason to drop, or enum
 * track_result. */
DFW_STEP int track(struct packet *p, struct dfw_flow_entry *entry)
{
	struct dfw_flow *flow;
	__u32 from, before;
	int verdict;

	if (!p || !entry)
		return DFW_REASON_INTERNAL;
	flow = &entry->flow;
	/* A client reuses its ports. The tracker would change nothing, so this needs no lock. */
	if (packet_is_syn(p) && tcp_has_ended(flow) && !p->has_queries)
		return TRACK_RESTART;
	verdict = flow_hold(entry, &p->key);
	if (verdict)
		return verdict;
	from = p->direction == flow->initiator ? DFW_ORIG : DFW_REPLY;
	before = flow->state;

	switch (p->key.protocol) {
	case PROTOCOL_TCP:
		bound_resync(p, flow);
		if (unlikely(p->has_queries | flow->legs[DFW_ORIG].saved))
			verdict = track_stream(p, flow);
		if (!verdict && unlikely(flow->state == DFW_FLOW_TCP_CLOSED))
			verdict = track_revival(p, flow);
		if (!verdict)
			verdict = track_tcp(p, flow, from);
		if (verdict == TCP_PASS_QUIET && replaces_stalled_handshake(p, flow))
			verdict = TCP_RESTART;
		break;
	case PROTOCOL_SCTP:
		verdict =
			sctp_track(flow, &p->sctp, from,
				   (__s64)(p->now_ns - flow->last_seen_ns) >= (__s64)SCTP_AGAIN_NS);
		break;
	case PROTOCOL_UDP:
		udp_track(flow, from, p->now_ns);
		break;
	case PROTOCOL_ICMP:
	case PROTOCOL_ICMP6:
		track_answered(flow, from, DFW_FLOW_ICMP_NEW, DFW_FLOW_ICMP_REPLIED);
		break;
	default:
		track_answered(flow, from, DFW_FLOW_OTHER_NEW, DFW_FLOW_OTHER_REPLIED);
	}

	/* The later fragments of an untrusted segment must not update the flow either. */
	if (verdict == TCP_PASS_QUIET && p->flags & PACKET_FRAGMENT_FIRST)
		verdict = DFW_REASON_FRAGMENT;
	if (verdict > 0 || verdict == TCP_RESTART) {
		flow_unlock(entry);
		return verdict > 0 ? verdict : TRACK_RESTART;
	}
	if (verdict == TCP_PASS)
		flow->last_seen_ns = p->now_ns;
	else
		p->flags |= PACKET_QUIET;
	track_count(p, flow, from);
	p->helper = flow_helper(flow);
	if (unlikely(p->helper)) {
		p->asked_port = dfw_asked_port(flow);
		p->fields = dfw_flow_fields(flow);
	} else if (unlikely(flow->legs[DFW_ORIG].saved)) {
		track_hello(p, flow);
	}
	if (!(p->flags & PACKET_HALF_OPEN))
		track_over(p, entry);
	else if (flow_confirmed(flow, from))
		return TRACK_CONFIRM;
	return track_done(p, entry, before);
}

/* Returns per-CPU space in which to build a flow before its insert. */
static __always_inline struct dfw_flow_entry *scratch_entry(void)
{
	__u32 zero = 0;
	struct scratch *scratch = bpf_map_lookup_elem(&scratches, &zero);

	return scratch ? (struct dfw_flow_entry *)scratch->bytes : NULL;
}

/* Copies a locked half-open flow into the confirmed flows. Returns 0 or a negative errno. */
static __always_inline int flow_copy(struct packet *p, struct dfw_flow_entry *entry)
{
	const struct dfw_vport_config *config = vport_config(p->slot, p->bank);
	const struct dfw_vport_state *state = vport_state(p->slot);
	const __u8 flags = entry->flow.flags;
	bool over = flow_is_over(&entry->flow);
	int r;

	if (!config || !state)
		return -1;
	if (!over && vport_is_full(config, state, 0))
		return ERRNO_FULL;
	if (over)
		entry->flow.flags |= DFW_FLOW_OVER;
	if (unlikely(config->limited_rules))
		count_flow(p, &entry->flow);
	if (p->flags & PACKET_WATCHED)
		change_note_confirmed(p, &entry->flow);
	r = flow_put(p->slot, entry, p->hash, 0);
	if (r == 0) {
		vport_flows_add(p, 1, over);
		if (p->flags & PACKET_WATCHED)
			change_tell_confirmed(p, &entry->flow);
		event_flow(p, DFW_EVENT_FLOW_CONFIRMED, DFW_REASON_PASSED, &entry->flow);
	} else {
		uncount_flow(p, &entry->flow);
		entry->flow.flags = flags;
	}
	return r;
}

/* Moves a locked half-open flow to the confirmed flows and unlocks it. Returns PASSED, a reason to
 * drop, or enum track_result. It runs after `track`, not inside it, to save stack. */
DFW_STEP int flow_confirm(struct packet *p, struct dfw_flow_entry *entry)
{
	struct dfw_flow *flow;
	struct dfw_leg *leg;
	int r;

	if (!p || !entry)
		return DFW_REASON_INTERNAL;
	flow = &entry->flow;
	r = flow_copy(p, entry);
	if (r == 0 && p->key.protocol == PROTOCOL_TCP && flow->initiator == DFW_IN)
		challenge_finished(p);
	if (r == 0 || r == ERRNO_EXISTS) {
		flow->state = DFW_FLOW_DEAD;
		flow_vanish(p->slot, entry, p->hash, true);
		return r == 0 ? STEP_PASS : TRACK_RETRY;
	}
	/* Drop the packet, so that the peers do not believe in a connection that has no entry. The
	 * tracker has seen the packet and will accept its retransmission. */
	leg = &flow->legs[p->direction == flow->initiator ? DFW_ORIG : DFW_REPLY];
	dfw_leg_count(leg, -(__s64)p->segments, -(__s64)p->bytes);
	flow_unlock(entry);
	return r == ERRNO_FULL	 ? TRACK_FULL
	       : r == ERRNO_BUSY ? DFW_REASON_FLOW_BUSY
				 : DFW_REASON_FLOW_MEMORY;
}

/* Puts the flow in `scratch` among the half-open flows, under the packet's key. */
static __always_inline bool half_open_put(struct packet *p, struct dfw_flow_entry *scratch)
{
	scratch->key = p->key;
	return half_open_insert(p->slot, scratch, p->hash, PUT_REPLACE) != ERRNO_BUSY;
}

/* Sets the state of the server name check for a flow without a helper. `asked`: its rule has
 * `server-name`. `on-change keep` does not apply to such a flow until its name is checked. */
DFW_STEP int flow_set_hello(struct dfw_flow *flow, __u32 hello, bool asked)
{
	if (!flow)
		return 0;
	if (hello <= DFW_HELLO_TAG)
		hello = asked ? hello ?: DFW_HELLO_NAMELESS : DFW_HELLO_UNREAD;
	flow->legs[DFW_ORIG].saved = hello;
	flow_read_text(flow, DFW_HELPER_NONE);
	if (dfw_hello_undecided(hello) || hello & DFW_HELLO_UNACKED)
		flow->leg_flags[DFW_ORIG] |= DFW_LEG_LINE;
	if (asked) {
		flow->leg_flags[DFW_REPLY] |= DFW_LEG_LINE;
		flow->on_change = DFW_ON_CHANGE_REVALIDATE;
	}
	return 0;
}

/* Begins a flow for a packet that its rule allows. PASSED or a reason to drop. */
DFW_STEP int flow_begin(struct packet *p, const struct dfw_vport_config *config)
{
	struct dfw_flow_entry *scratch = scratch_entry();
	struct tcp_segment segment = {};
	__u32 from = DFW_ORIG;
	int reason = STEP_PASS;
	struct dfw_flow *flow;
	bool reported;

	if (!p || !config || !scratch)
		return DFW_REASON_INTERNAL;
	if (p->adopted && p->view.direction != p->direction)
		from = DFW_REPLY;
	if (p->key.protocol == PROTOCOL_TCP)
		track_segment(p, &segment);

	flow = &scratch->flow;
	__builtin_memset(flow, 0, sizeof(*flow));
	switch (p->key.protocol) {
	case PROTOCOL_TCP:
		reason = p->adopted ? tcp_pick_up(flow, &segment, from)
				    : tcp_begin(flow, &segment,
						config->profile.flags & DFW_PROFILE_STRICT_TCP);
		break;
	case PROTOCOL_SCTP:
		reason = sctp_begin(flow, &p->sctp);
		break;
	case PROTOCOL_UDP:
		flow->state = DFW_FLOW_UDP_NEW;
		break;
	case PROTOCOL_ICMP:
	case PROTOCOL_ICMP6:
		flow->state = DFW_FLOW_ICMP_NEW;
		break;
	default:
		flow->state = DFW_FLOW_OTHER_NEW;
	}
	if (reason)
		return reason;

	flow_stamp(p, flow);
	flow->last_seen_ns = p->now_ns;
	flow->created_cs = p->now_ns / DFW_NS_PER_CS;
	flow->rule = p->rule;
	flow->rule_slot = p->rule_slot;
	flow->on_change = p->would_drop ? DFW_ON_CHANGE_MONITORED : p->on_change;
	flow->initiator = p->direction;
	flow->flags = p->helper << DFW_FLOW_HELPER_SHIFT;
	flow->legs[from & 1].packets = p->segments;
	flow->legs[DFW_REPLY].saved = p->fields;
	if (unlikely(p->helper)) {
		flow_read_text(flow, p->helper);
		flow->legs[DFW_ORIG].saved = p->asked_port;
	} else if (unlikely(p->server_name)) {
		flow_set_hello(flow, p->server_name, true);
	}
	flow->legs[from & 1].bytes = p->bytes;
	if (unlikely(p->flags & PACKET_SHARED))
		flow->incarnation = tombstone_next_incarnation(config, &p->key);
	/* The answer may come through another member of the share group. */
	reported =
		(p->flags & (PACKET_WATCHED | PACKET_SHARED)) == (PACKET_WATCHED | PACKET_SHARED);
	if (unlikely(reported))
		flow->flags |= DFW_FLOW_TOUCHED | DFW_FLOW_CHANGED;
	if (!half_open_put(p, scratch))
		return DFW_REASON_FLOW_BUSY;
	if (unlikely(reported))
		change_tell(&p->key, p->slot, DFW_CHANGE_STATE, 0);
	event_flow(p, DFW_EVENT_FLOW_NEW, DFW_REASON_PASSED, flow);
	return STEP_PASS;
}

/*
 * Both ends may lose a connection while its flow is live. A new SYN is then answered by SYN,ACK or
 * refused by RST,ACK (RFC 9293 3.5.1). The live flow passes the SYN without trusting it, and the
 * SYN begins a half-open flow with the same key. An end that still has the connection answers with
 * an ACK of the live flow's numbers (RFC 5961 4.2). So an answer that acknowledges the SYN and does
 * not fit the live flow proves that the connection is gone, and ends the live flow. The answer must
 * come from the SYN's receiver and repeat the SYN's number, so blind SYNs cannot end a flow.
 */

#define TCP_MSL_CS 12000 /* the maximum segment lifetime, RFC 9293 3.4.2 */

/* Is the packet a delayed copy of the live flow's own SYN,ACK? Together with a copy of the SYN it
 * would look like a new handshake. A flow does not keep its initial sequence numbers, so they are
 * estimated: each lies behind the current number by at most the bytes counted in that direction,
 * plus one window for data that were lost before they reached the firewall. */
DFW_STEP bool repeats_handshake(struct packet *p)
{
	const struct dfw_flow_entry *entry;
	const struct dfw_leg *orig, *reply;

	if (!p || !(p->tcp_flags & TCP_SYN))
		return false;
	entry = flow_search(p->slot, &p->key, p->hash, false);
	if (!entry || (__s32)flow_age_cs(&entry->flow, p->now_ns) > TCP_MSL_CS)
		return false;
	orig = &entry->flow.legs[DFW_ORIG];
	reply = &entry->flow.legs[DFW_REPLY];
	return reply->end - p->tcp_seq <= reply->bytes + orig->max_window &&
	       orig->end - p->tcp_ack <= orig->bytes + reply->max_window;
}

/* Handles an answer to a SYN that does not fit the live flow of p->key. If it fits the half-open
 * flow, the live flow ends. Returns true if the caller must look the key up again. */
DFW_STEP bool flow_give_way(struct packet *p)
{
	struct dfw_vport_config *config;
	struct tcp_segment segment = {};
	struct dfw_flow_entry *entry;
	bool gone = false;

	if (!p)
		return false;
	config = vport_config(p->slot, p->bank);
	entry = flow_search(p->slot, &p->key, p->hash, true);
	if (!config || !entry || flow_expired(config, &entry->flow, p->now_ns))
		return false;
	track_segment(p, &segment);
	if (flow_hold(entry, &p->key) != STEP_PASS)
		return false;
	/* A locked half-open flow cannot be confirmed, so flow_remove finds the old flow. */
	if (tcp_answers_syn(&entry->flow, &segment,
			    p->direction == entry->flow.initiator ? DFW_ORIG : DFW_REPLY))
		gone = flow_remove(p, false, DFW_REASON_PASSED) >= 0;
	flow_unlock(entry);
	return gone;
}

/* Returns the interval between new flows that the rule's limit allows; 0: no limit. */
static __always_inline __u64 rule_step_ns(const struct dfw_rule_info *info)
{
	__u64 seconds = info->limit_seconds;

	return info->new_flows ? seconds * NS_PER_SECOND / info->new_flows : 0;
}

/* Checks the limits on new flows: per vport, per rule, and per rule and source. `step_ns` comes
 * from rule_step_ns. */
DFW_STEP int flow_limits(struct packet *p, __u64 step_ns, __u32 burst, __u32 max_flows,
			 bool per_source)
{
	struct dfw_vport_config *config;
	struct dfw_vport_state *state;

	if (!p)
		return DFW_REASON_INTERNAL;
	config = vport_config(p->slot, p->bank);
	state = vport_state(p->slot);
	if (!config || !state)
		return DFW_REASON_INTERNAL;
	if (max_flows) {
		__s64 *number = rule_flows_of(p, p->rule, true);

		if (!number || *number >= (__s64)max_flows)
			return DFW_REASON_RULE_LIMIT;
	}
	if (step_ns) {
		struct dfw_limit *limit =
			per_source ? source_limit(p) : limit_entry(p->slot, p->rule, 0, true);
		__u64 due = limit ? bucket_next(limit->bucket_ns, p->now_ns, step_ns, burst) : 0;

		if (!due)
			return per_source ? DFW_REASON_SOURCE_LIMIT : DFW_REASON_RULE_LIMIT;
		limit->bucket_ns = due;
	}
	if (config->profile.new_per_second &&
	    !bucket_take(&state->bucket_new_ns, p->now_ns, config->profile.new_per_second,
			 config->profile.new_per_second))
		return DFW_REASON_RATE_LIMIT;
	return STEP_PASS;
}

/* Checks whether a packet may open a flow at all. STEP_GO_ON: ask the rules. */
DFW_STEP int flow_may_begin(context_t *ctx, struct packet *p)
{
	struct dfw_vport_config *config;
	int reason;

	if (!p)
		return DFW_REASON_INTERNAL;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return DFW_REASON_INTERNAL;
	if (unlikely(p->key.protocol == PROTOCOL_UDP) && dhcp_client_speaks(ctx, p, config))
		return STEP_PASS;
	reason = spoof_new_addresses(p, config);
	if (reason)
		return reason;
	if (p->key.protocol == PROTOCOL_TCP || p->key.protocol == PROTOCOL_SCTP) {
		const struct dfw_addr *destination = packet_destination(p);

		/* RFC 9293 3.9.2.3, RFC 9260 8.4: no connection to multicast or broadcast. */
		if (addr_multicast(destination) || addr_broadcast(destination) ||
		    p->flags & PACKET_LINK_CAST)
			return DFW_REASON_MARTIAN;
	}
	if (p->key.protocol == PROTOCOL_TCP && !packet_is_syn(p) &&
	    config->profile.flags & DFW_PROFILE_STRICT_TCP)
		return DFW_REASON_TCP_NO_FLOW;
	return STEP_GO_ON;
}

/* After a policy change, a flow is decided again as its first packet would be now. The caller runs
 * revalidate_begin, classify and revalidate_end in turn, so that their stack frames do not add
 * up. */

/* Makes the packet look like the initiator's first packet. packet_restore_view undoes that. */
static __always_inline void packet_view_from(struct packet *p, __u8 initiator)
{
	p->view.overruled = false;
	p->view.direction = p->direction;
	p->view.icmp_type = p->icmp_type;
	p->view.protocol = p->key.protocol;
	p->view.source_port = p->source_port;
	p->view.destination_port = p->destination_port;
	p->direction = initiator;
	p->icmp_type = p->key.remote_port & 0xff;
	if (initiator == DFW_OUT) {
		p->source_port = p->key.local_port;
		p->destination_port = p->key.remote_port;
	} else {
		p->source_port = p->key.remote_port;
		p->destination_port = p->key.local_port;
	}
}

/* Like packet_view_from, with the values that the flow has saved. */
static __always_inline void packet_view_flow(struct packet *p, const struct dfw_flow *flow)
{
	packet_view_from(p, flow_requester(flow));
	p->fields = dfw_flow_fields(flow);
	/* An expected flow stays as long as the rules allow its control flow. */
	if (flow_helper(flow)) {
		p->destination_port = dfw_asked_port(flow);
		p->key.protocol = dfw_asked_protocol(&p->key, flow);
	}
}

/* Makes the packet look like the one that the rules decide the flow by, and checks its addresses.
 * Returns PASSED, or the reason why the flow ends. */
static __always_inline int revalidate_view(struct packet *p, const struct dfw_vport_config *config,
					   const struct dfw_flow *flow)
{
	packet_view_flow(p, flow);
	return flow->on_change == DFW_ON_CHANGE_KEEP ? STEP_PASS : spoof_flow_addresses(p, config);
}

/* Does the confined tier of the rule with this id still apply to the vport? The id's upper bits
 * identify the tier, even if the rule has been deleted. */
static __always_inline bool tier_of_rule_applies(const struct dfw_vport_config *config, __u32 rule)
{
	for (int i = 0; i < DFW_VPORT_TIER_BLOCKS; i++)
		if (config->tier_blocks[i] == rule >> DFW_RULE_BLOCK_SHIFT)
			return true;
	return false;
}

/* Does the flow survive because it has `on-change keep`, although the rule `info` now matches it?
 * Normally only a built-in drop rule, for a blocked address or a quarantined VM, ends such a flow.
 * If the `keep` comes from a confined tier, the flow survives only the default action, and only
 * while that tier applies to the vport. */
static __always_inline bool flow_is_kept(const struct dfw_flow *flow,
					 const struct dfw_vport_config *config,
					 const struct dfw_rule_info *info)
{
	if (flow->on_change == DFW_ON_CHANGE_KEEP_UNMATCHED)
		return info->flags & DFW_RULE_DEFAULT && tier_of_rule_applies(config, flow->rule);
	return flow->on_change == DFW_ON_CHANGE_KEEP &&
	       !(info->flags & DFW_RULE_BUILT_IN && info->action == DFW_ACTION_DROP);
}

/* Does the flow end because it has `on-change kill`? It ends only if a new policy has changed the
 * rules of its own vport. Otherwise any tenant's edit would end the flows of all other tenants. */
static __always_inline bool flow_is_killed(const struct dfw_flow *flow,
					   const struct dfw_vport_config *config)
{
	return flow->on_change == DFW_ON_CHANGE_KILL && flow->generation < config->rules_generation;
}

/* Returns PASSED if the rule keeps the flow, which then gets *helper for the service *port;
 * TRACK_RETRY if the rule passes the packets without a flow; or else the reason why the flow
 * ends. */
static __always_inline int revalidate_verdict(const struct packet *p,
					      const struct dfw_flow_key *key,
					      const struct dfw_vport_config *config,
					      const struct dfw_flow *flow,
					      const struct dfw_rule_info *info, __u8 *helper,
					      __u16 *port)
{
	__u32 requester = flow_requester(flow);
	bool expected;

	*port = requester == DFW_OUT ? key->remote_port : key->local_port;
	expected = flow_helper(flow) &&
		   (requester != flow->initiator || *port != dfw_asked_port(flow) ||
		    key->protocol != dfw_asked_protocol(key, flow));
	if (expected)
		*port = dfw_asked_port(flow);
	*helper = rule_helper(info, config, dfw_asked_protocol(key, flow), *port, requester);
	if (info->action == DFW_ACTION_REJECT)
		return DFW_REASON_REJECTED;
	if (info->action != DFW_ACTION_ALLOW)
		return info->flags & DFW_RULE_DEFAULT ? DFW_REASON_DEFAULT : DFW_REASON_RULE;
	if (info->flags & DFW_RULE_STATELESS)
		return expected ? DFW_REASON_DEFAULT : TRACK_RETRY;
	if (!expected)
		return STEP_PASS;
	if (p->view.overruled || *helper != control_helper(flow_helper(flow)))
		return DFW_REASON_DEFAULT;
	*helper = flow_helper(flow);
	return STEP_PASS;
}

/* Returns STEP_GO_ON if the rules must be asked; the packet then looks like the flow's first one.
 * Otherwise returns the reason to drop it. */
DFW_STEP int revalidate_begin(struct packet *p, struct dfw_flow_entry *entry)
{
	struct dfw_flow *flow;
	struct dfw_vport_config *config;
	int reason;

	if (!p || !entry)
		return DFW_REASON_INTERNAL;
	flow = &entry->flow;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return DFW_REASON_INTERNAL;
	if (flow_is_killed(flow, config) || dfw_flow_is_suspended(flow)) {
		p->rule = flow->rule;
		/* A suspended flow must not keep its ports from a new connection. */
		if (flow_is_killed(flow, config) || packet_is_syn(p))
			flow_remove(p, p->flags & PACKET_HALF_OPEN, DFW_REASON_FLOW_KILLED);
		return DFW_REASON_FLOW_KILLED;
	}

	reason = revalidate_view(p, config, flow);
	if (reason == STEP_PASS)
		return STEP_GO_ON;
	packet_restore_view(p);
	flow_remove(p, p->flags & PACKET_HALF_OPEN, reason);
	return reason;
}

/* If the IP header fields (DSCP) of the flow's first packet are unknown, takes them from this
 * packet, provided that the initiator sent it. */
static __always_inline void revalidate_learn(context_t *ctx, struct packet *p)
{
	if (!dfw_fields_known(p->fields) && p->view.direction == p->direction &&
	    !(p->flags & PACKET_ERROR))
		packet_read_fields(ctx, p);
}

/* Updates the counts when a confirmed flow gets another rule, or its rule gets a limit. */
static __always_inline void flow_changes_rule(struct packet *p, struct dfw_flow *flow, __u32 rule,
					      __u32 max_flows)
{
	if (flow->flags & DFW_FLOW_COUNTED && flow->rule == rule)
		return;
	uncount_flow(p, flow);
	if (!max_flows || !rule_flows_of(p, rule, true))
		return;
	flow->rule = rule;
	count_flow(p, flow);
}

/* Assigns a locked flow to the rule at `slot`. */
static __always_inline void flow_set_rule(struct packet *p, struct dfw_flow *flow,
					  const struct dfw_rule_info *info, __u32 slot, __u8 helper,
					  __u16 asked_port)
{
	if (!(p->flags & PACKET_HALF_OPEN))
		flow_changes_rule(p, flow, info->id, info->max_flows);
	flow->rule = info->id;
	flow->rule_slot = slot;
	flow->on_change = p->on_change;
	if (helper != flow_helper(flow))
		flow_read_text(flow, helper);
	if (helper)
		flow->legs[DFW_ORIG].saved = asked_port;
	else
		flow_set_hello(flow, dfw_flow_hello(flow), dfw_rule_has_server_name(info));
	flow->flags = (flow->flags & ~DFW_FLOW_HELPER) | helper << DFW_FLOW_HELPER_SHIFT;
	flow->legs[DFW_REPLY].saved = p->fields;
}

/* Like flow_set_rule, and marks the flow as decided by the active policy. Packets of both
 * directions may race here. Only the first to get the lock acts, or the flow would be counted
 * twice. */
static __always_inline int flow_take_rule(struct packet *p, struct dfw_flow_entry *entry,
					  const struct dfw_rule_info *info, __u32 slot, __u8 helper,
					  __u16 asked_port)
{
	struct dfw_flow *flow = &entry->flow;
	int r = flow_hold(entry, &p->key);

	if (r)
		return r;
	if (!flow_stamped(p, flow)) {
		flow_set_rule(p, flow, info, slot, helper, asked_port);
		flow_stamp(p, flow);
	}
	flow_unlock(entry);
	return STEP_PASS;
}

/* Monitor mode drops nothing, so it keeps a flow that a rule now denies. The denial is recorded
 * once for each such rule. */
static __always_inline void revalidate_spare(struct packet *p, const struct dfw_flow *flow,
					     int reason)
{
	if (flow->on_change == DFW_ON_CHANGE_MONITORED && flow->rule == p->rule)
		p->log = 0;
	else
		p->would_drop = reason;
	p->on_change = DFW_ON_CHANGE_MONITORED;
}

/* Does a flow that the rule `info` denies stay, although its packets are dropped? A VM may arrive
 * before the rules, group members or DNS names that allow its flows. */
static __always_inline bool flow_awaits_rules(const struct packet *p, const struct dfw_flow *flow,
					      const struct dfw_vport_config *config,
					      const struct dfw_rule_info *info)
{
	const bool was_decided_here = flow->generation || flow->revision;

	if (info->flags & DFW_RULE_BUILT_IN)
		return false;
	if (config->flags & DFW_VPORT_COPIED)
		return true;
	return !was_decided_here && p->now_ns < config->rules_due_s * NS_PER_SECOND;
}

/* Applies the rule at `slot` of the direction p->direction. Returns PASSED if the flow stays;
 * TRACK_RETRY if it is removed but a stateless rule passes its packets; or else the reason to
 * drop the packet. */
DFW_STEP int revalidate_end(struct packet *p, struct dfw_flow_entry *entry, int slot)
{
	struct dfw_flow *flow;
	struct dfw_vport_config *config;
	struct dfw_rule_info *info;
	__u32 requester;
	__u8 helper;
	__u16 port;
	int reason;

	if (!p || !entry)
		return DFW_REASON_INTERNAL;
	flow = &entry->flow;
	requester = p->direction;
	packet_restore_view(p);
	config = vport_config(p->slot, p->bank);
	if (!config || slot < 0)
		return DFW_REASON_INTERNAL;
	info = rule_info(config->ruleset[requester & 1], slot);
	if (!info)
		return DFW_REASON_INTERNAL;
	if (flow_is_kept(flow, config, info)) {
		reason = flow_hold(entry, &p->key);
		if (reason)
			return reason;
		flow->rule_slot = NO_RULE_SLOT;
		flow_stamp(p, flow);
		flow_unlock(entry);
		return STEP_PASS;
	}
	p->rule = info->id;
	p->action = info->action;
	p->log = info->flags & DFW_RULE_LOG;
	reason = revalidate_verdict(p, &p->key, config, flow, info, &helper, &port);
	p->on_change = info->on_change;
	if (reason > STEP_PASS && dfw_vport_monitors(config, p->now_ns)) {
		revalidate_spare(p, flow, reason);
		helper = DFW_HELPER_NONE;
		reason = STEP_PASS;
	}
	if (reason == STEP_PASS)
		return flow_take_rule(p, entry, info,
				      requester == flow->initiator ? slot : NO_RULE_SLOT, helper,
				      port);
	if (reason > STEP_PASS && flow_awaits_rules(p, flow, config, info))
		return DFW_REASON_MOVING;
	p->rule_slot = slot;
	p->rule_direction = requester;
	if (info->on_change == DFW_ON_CHANGE_SUSPEND && !packet_is_syn(p))
		return reason;
	flow_remove(p, p->flags & PACKET_HALF_OPEN, reason == TRACK_RETRY ? STEP_PASS : reason);
	return reason;
}

#endif
