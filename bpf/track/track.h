/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_TRACK_H
#define DFW_BPF_TRACK_H

#include "bpf/guard/challenge.h"
#include "bpf/classify.h"
#include "bpf/track/idle.h"

/* Connection tracking: runs the protocol's tracker under the flow's lock, and begins flows. */

/* What becomes of a packet at its flow. */
enum flow_match {
	MATCH_DECIDED, /* the flow has passed or refused it, see p->verdict */
	MATCH_NONE,    /* it has no flow, or begins a new connection on the ports of an old one */
	MATCH_AGAIN,   /* the table or the packet's key has changed: look the flow up again */
};

static __always_inline enum flow_match decided(struct packet *p, int verdict)
{
	p->verdict = verdict;
	return MATCH_DECIDED;
}

/* Returns the result for a packet whose flow could not be locked. */
static __always_inline enum flow_match lock_missed(struct packet *p, enum lock_result lock)
{
	return lock == LOCK_GONE ? MATCH_AGAIN : decided(p, DFW_REASON_FLOW_BUSY);
}

/* An answered UDP flow that is older than this, in centiseconds, counts as a stream and gets a
 * longer timeout. */
#define UDP_STREAM_CS 200

/* Could this datapath have missed other segments of the connection? */
static __always_inline bool packet_has_unseen(const struct packet *p)
{
	return p->flags & (PACKET_SHARED | PACKET_BEHIND);
}

static __always_inline void packet_segment(const struct packet *p, struct tcp_segment *segment)
{
	segment->seq = p->headers.tcp_seq;
	segment->ack = p->headers.tcp_ack;
	segment->window = p->headers.tcp_window;
	segment->bytes = p->headers.l4_bytes - p->headers.tcp_header_bytes;
	segment->flags = p->headers.tcp_flags;
	segment->scale = p->headers.tcp_scale;
	segment->shared = packet_has_unseen(p);
}

static __always_inline bool packet_is_syn(const struct packet *p)
{
	return p->key.protocol == PROTOCOL_TCP &&
	       (p->headers.tcp_flags & (TCP_SYN | TCP_ACK | TCP_RST)) == TCP_SYN;
}

/* Could the segment change the bytes that its receiver reads? Even without data it can: an urgent
 * pointer removes a byte from the stream. */
static __always_inline bool packet_affects_stream(const struct packet *p)
{
	return (p->headers.l4_bytes - p->headers.tcp_header_bytes) |
	       (p->headers.tcp_flags & TCP_URG) | (p->flags & PACKET_FRAGMENT_FIRST);
}

/* Could the packet be the answer to a SYN? */
static __always_inline bool packet_answers_syn(const struct packet *p)
{
	return p->key.protocol == PROTOCOL_TCP && p->headers.tcp_flags & TCP_ACK &&
	       p->headers.tcp_flags & (TCP_SYN | TCP_RST);
}

static __always_inline void track_answered(struct dfw_flow *flow, __u32 from, __u8 new,
					   __u8 replied)
{
	if (from == DFW_REPLY && flow->state == new)
		flow->state = replied;
}

static __always_inline void udp_track(struct dfw_flow *flow, __u32 from, __u64 now_ns)
{
	udp_follow_conntrack(flow, now_ns);
	track_answered(flow, from, DFW_FLOW_UDP_NEW, DFW_FLOW_UDP_REPLIED);
	if (flow->state != DFW_FLOW_UDP_REPLIED)
		return;
	barrier_var(now_ns); /* keeps the compiler from dividing for every packet */
	if (dfw_flow_age_cs(flow, now_ns) > UDP_STREAM_CS)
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

/* Has no packet of the flow passed since this time, in centiseconds? */
static __always_inline bool flow_is_silent_since(const struct dfw_flow *flow, __s64 since_cs)
{
	return (__s64)(flow->last_seen_ns - (since_cs - 1ULL) * DFW_NS_PER_CS) < 0;
}

/* A flow that was picked up in mid-stream, or restored from an older copy, learns its TCP windows
 * from the next packets. This ends that phase the profile's `resync` time after the first of them.
 * A restored flow was last seen before its creation here, so its age restarts until then. */
static __always_inline void bound_resync(const struct packet *p,
					 const struct dfw_vport_config *config,
					 struct dfw_flow *flow)
{
	if (likely(!flow_resyncs(flow)))
		return;
	if (flow_is_silent_since(flow, flow->created_cs))
		flow->created_cs = p->now_ns / DFW_NS_PER_CS;
	if (dfw_flow_age_cs(flow, p->now_ns) <= config->profile.resync_seconds * 100)
		return;
	flow->leg_flags[DFW_ORIG] &= ~DFW_LEG_RESYNC;
	flow->leg_flags[DFW_REPLY] &= ~DFW_LEG_RESYNC;
}

/* Counts a packet that its locked flow passes. */
static __always_inline void track_count(struct packet *p, struct dfw_flow *flow, __u32 from)
{
	dfw_leg_count(&flow->legs[from & 1], p->headers.segments, p->headers.bytes);
	p->decision.rule = flow->rule;
	p->decision.rule_slot = flow->rule_slot;
	p->decision.rule_direction = flow->initiator;
}

/* Unlocks the flow, and reports its change unless a report is pending. `before` is its previous
 * state. */
static __always_inline void track_done(struct packet *p, const struct dfw_vport_config *config,
				       struct dfw_flow *flow, __u32 before)
{
	__u32 kind = flow->state == before ? DFW_CHANGE_TOUCHED : DFW_CHANGE_STATE;
	bool news = false;

	if (p->flags & PACKET_WATCHED && (p->flags & PACKET_SHARED || !dfw_flow_is_half_open(flow)))
		news = change_note(flow, kind);
	flow_commit(config, &p->key, flow);
	if (news)
		change_tell(&p->key, p->slot, kind, 0);
}

/* Reports a locked flow that the packet has confirmed, and unlocks it. */
static __always_inline void track_confirmed(struct packet *p, const struct dfw_vport_config *config,
					    struct dfw_flow *flow)
{
	if (p->flags & PACKET_WATCHED) {
		change_note_confirmed(p, flow);
		change_tell_confirmed(p, flow);
	}
	event_flow(p, DFW_EVENT_FLOW_CONFIRMED, DFW_REASON_PASSED, flow);
	if (p->key.protocol == PROTOCOL_TCP && flow->initiator == DFW_IN)
		challenge_finished(p, config);
	flow_commit(config, &p->key, flow);
}

/* Is this a flow of the host's guests that has no place among its live flows yet? */
static __always_inline bool flow_is_forwarded(const struct packet *p, const struct dfw_flow *flow)
{
	return flow->kind == DFW_KIND_FORWARDED ||
	       (p->decision.masqueraded && flow->kind != DFW_KIND_LIVE);
}

/* Ends the work on a locked flow that has passed and counted a packet of its end `from`. Gives the
 * flow the kind that its state now calls for, reports the change, and unlocks it. `before` is its
 * previous state. Returns false if the packet must be dropped, since the vport is full. */
DFW_STEP bool track_finish(struct packet *p, const struct dfw_vport_config *config,
			   struct dfw_flow *flow, __u32 from, __u32 before)
{
	enum dfw_kind kind;
	bool confirms;

	if (!p || !config || !flow)
		return false;
	confirms = dfw_flow_is_half_open(flow) && flow_confirmed(flow, from);
	if (dfw_flow_is_half_open(flow) && !confirms)
		kind = half_open_kind(&p->key, flow);
	else
		kind = confirmed_kind(flow);
	/* Half of the host's quota is reserved for its own flows. A forwarded connection outlives
	 * the eviction of its flow, see deferred_drop.h. */
	if (unlikely(flow_is_forwarded(p, flow)) &&
	    (kind != DFW_KIND_LIVE || vport_has_flows(config, config->profile.max_flows / 2))) {
		kind = DFW_KIND_FORWARDED;
		confirms = false;
	}
	if (kind == flow->kind) {
		track_done(p, config, flow, before);
		return true;
	}
	/* The peers must not believe in a connection that may be evicted. The tracker has seen the
	 * packet, and will accept its retransmission. */
	if (kind == DFW_KIND_LIVE && unlikely(vport_is_full(config))) {
		dfw_leg_count(&flow->legs[from & 1], -(__s64)p->headers.segments,
			      -(__s64)p->headers.bytes);
		flow_commit(config, &p->key, flow);
		return false;
	}
	flow_uncount(p->slot, flow);
	flow_enqueue(config, &p->key, flow, kind);
	if (unlikely(config->limited_rules) && flow->kind == DFW_KIND_LIVE)
		rule_count_flow(p->slot, flow);
	if (confirms) {
		track_confirmed(p, config, flow);
		return true;
	}
	/* Report while the flow is locked, so that its CLOSED and OPENED reports stay in order. */
	if (flow->flags & DFW_FLOW_UNCOLLECTED && p->flags & PACKET_WATCHED)
		change_tell(&p->key, p->slot,
			    flow->kind == DFW_KIND_ENDED ? DFW_CHANGE_CLOSED : DFW_CHANGE_OPENED,
			    0);
	track_done(p, config, flow, before);
	return true;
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
	       dfw_flow_age_cs(flow, p->now_ns) <= DFW_HELLO_SECONDS * 100;
}

/* Sets p->decision.hello if a packet of this locked flow must go through the server name check. */
static __always_inline void track_hello(struct packet *p, const struct dfw_flow *flow)
{
	if (p->key.protocol != PROTOCOL_TCP)
		return;
	if (p->headers.tcp_flags & (TCP_SYN | TCP_RST) || dfw_hello_undecided(dfw_flow_hello(flow)))
		p->decision.hello = packet_affects_stream(p);
	else
		p->decision.hello =
			(flow->leg_flags[DFW_ORIG] | flow->leg_flags[DFW_REPLY]) & DFW_LEG_LINE;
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
	const __u32 end = flags & DFW_LEG_FIN ? vm->end - 1 : vm->end;

	if (flow->state == DFW_FLOW_TCP_SYN_SENT || flow->state == DFW_FLOW_TCP_CLOSED ||
	    p->headers.tcp_flags & TCP_URG)
		return false;
	if (p->headers.tcp_seq == end)
		return end == resolver->ack ||
		       (flow_helper(flow) == DFW_HELPER_DNS && !(p->flags & PACKET_SHARED));
	return p->headers.tcp_seq == resolver->ack && !queries_pipelined(flow) &&
	       p->headers.tcp_seq + p->headers.l4_bytes - p->headers.tcp_header_bytes == end;
}

/* Like queries_in_place, for a locked flow. Records whether the queries are pipelined. */
static __always_inline bool track_queries(const struct packet *p, struct dfw_flow *flow)
{
	if (!queries_in_place(p, flow))
		return false;
	if (flow_helper(flow) != DFW_HELPER_DNS)
		return true;
	if (p->headers.tcp_seq == flow->legs[DFW_REPLY].ack)
		flow->leg_flags[DFW_ORIG] &= ~DFW_LEG_LINE;
	else
		flow->leg_flags[DFW_ORIG] |= DFW_LEG_LINE;
	return true;
}

/* The extra checks of a segment whose locked flow is inspected for DNS queries or a server name.
 * They run before the TCP tracker. Returns PASS or a reason to drop. */
DFW_STEP int track_stream(const struct packet *p, struct dfw_flow *flow)
{
	struct tcp_segment segment = {};

	if (!p || !flow)
		return DFW_REASON_INTERNAL;
	/* The DNS guard has checked this without the flow's lock, so check again. */
	if (p->decision.has_queries && !track_queries(p, flow))
		return DFW_REASON_FLOW_BUSY;
	if (!dfw_flow_hello(flow) || !(flow->leg_flags[DFW_ORIG] & DFW_LEG_SYN_ACKED) ||
	    p->direction == flow->initiator || !(p->headers.tcp_flags & TCP_ACK))
		return VERDICT_PASS;
	/* The server may be accepting a new connection, which must not inherit this one's name. */
	if (p->headers.tcp_flags & TCP_SYN && flow->state != DFW_FLOW_TCP_SYN_RECEIVED)
		return DFW_REASON_TCP_STATE;
	if (dfw_flow_hello(flow) != DFW_HELLO_AWAITED)
		return VERDICT_PASS;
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
	return VERDICT_PASS;
}

/* A closed flow counts towards no limit, so the limits must have room before a segment revives it.
 * Returns PASS or a reason to drop. */
static __always_inline int track_revival(struct packet *p, const struct dfw_vport_config *config,
					 const struct dfw_flow *flow)
{
	const struct dfw_rule_info *info;
	struct tcp_segment segment = {};
	const __s64 *rule_count;

	packet_segment(p, &segment);
	if (!tcp_disproves_reset(flow, &segment,
				 p->direction == flow->initiator ? DFW_ORIG : DFW_REPLY))
		return VERDICT_PASS;
	if (vport_is_full(config))
		return DFW_REASON_FLOW_LIMIT;
	if (flow->rule_slot == NO_RULE_SLOT) /* the flow has outlived its rule */
		return VERDICT_PASS;
	info = rule_info(config->ruleset[flow->initiator & 1], flow->rule_slot);
	if (!info || !info->max_flows)
		return VERDICT_PASS;
	rule_count = rule_flows_of(p->slot, flow->rule, false);
	if (rule_count && *rule_count >= (__s64)info->max_flows)
		return DFW_REASON_RULE_LIMIT;
	return VERDICT_PASS;
}

/* Is the packet a new SYN on the ports of a handshake that has made no progress for half a second?
 * The server may have no state of that handshake, and would accept the SYN. A confirmed flow needs
 * more proof, see reopen.h. */
static __always_inline bool replaces_stalled_handshake(const struct packet *p,
						       const struct dfw_flow *flow)
{
	return packet_is_syn(p) && dfw_flow_is_half_open(flow) &&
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

/* Lets the tracker of the flow's protocol see the packet. */
DFW_STEP enum flow_match track(struct packet *p, const struct dfw_vport_config *config,
			       struct dfw_flow *flow)
{
	enum lock_result lock;
	int verdict = TCP_PASS;
	__u32 from, before;

	if (!p || !config || !flow)
		return MATCH_AGAIN;
	/* A client reuses its ports. The tracker would change nothing, so this needs no lock. */
	if (packet_is_syn(p) && tcp_has_ended(flow) && !p->decision.has_queries)
		return MATCH_NONE;
	lock = flow_hold(p, flow);
	if (unlikely(lock != LOCK_TAKEN))
		return lock_missed(p, lock);
	from = p->direction == flow->initiator ? DFW_ORIG : DFW_REPLY;
	before = flow->state;

	switch (p->key.protocol) {
	case PROTOCOL_TCP:
		bound_resync(p, config, flow);
		if (unlikely(config->led_since_cs) &&
		    flow_is_silent_since(flow, config->led_since_cs))
			p->flags |= PACKET_BEHIND;
		if (unlikely(p->decision.has_queries | flow->legs[DFW_ORIG].saved))
			verdict = track_stream(p, flow);
		if (!verdict && unlikely(flow->state == DFW_FLOW_TCP_CLOSED))
			verdict = track_revival(p, config, flow);
		if (!verdict)
			verdict = track_tcp(p, flow, from);
		if (verdict == TCP_PASS_QUIET && replaces_stalled_handshake(p, flow))
			verdict = TCP_RESTART;
		break;
	case PROTOCOL_SCTP:
		verdict =
			sctp_track(flow, &p->headers.sctp, from,
				   (__s64)(p->now_ns - flow->last_seen_ns) >= (__s64)SCTP_AGAIN_NS,
				   config->next_sibling);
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
		flow_commit(config, &p->key, flow);
		return verdict > 0 ? decided(p, verdict) : MATCH_NONE;
	}
	if (verdict == TCP_PASS)
		flow->last_seen_ns = p->now_ns;
	else
		p->flags |= PACKET_QUIET;
	track_count(p, flow, from);
	p->decision.helper = flow_helper(flow);
	if (unlikely(p->decision.helper)) {
		p->decision.asked_port = dfw_asked_port(flow);
		p->headers.fields = dfw_flow_fields(flow);
	} else if (unlikely(flow->legs[DFW_ORIG].saved)) {
		track_hello(p, flow);
	}
	if (unlikely(!track_finish(p, config, flow, from, before)))
		return decided(p, DFW_REASON_FLOW_LIMIT);
	return decided(p, VERDICT_PASS);
}

/* Sets the state of the server name check for a flow without a helper. `asked`: its rule has
 * `server-name`. `on-change keep` does not apply to such a flow until its name is checked. */
DFW_STEP int flow_set_hello(struct dfw_flow *flow, __u32 hello, bool asked)
{
	if (!flow)
		return 0;
	if (!asked && hello <= DFW_HELLO_TAG)
		hello = DFW_HELLO_UNREAD;
	else if (hello == DFW_HELLO_UNREAD)
		hello = DFW_HELLO_NAMELESS;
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

/* Begins a flow for a packet that its rule allows. `old` is the flow that has its key, or NULL.
 * Returns PASS or a reason to drop. */
DFW_STEP int flow_begin(struct packet *p, const struct dfw_vport_config *config,
			struct dfw_flow *old)
{
	struct dfw_flow_entry *scratch = scratch_space();
	struct tcp_segment segment = {};
	__u32 from = DFW_ORIG;
	int reason = VERDICT_PASS;
	struct dfw_flow *flow;
	bool reported;

	if (!p || !config || !scratch)
		return DFW_REASON_INTERNAL;
	if (p->decision.adopted && p->scratch.view.direction != p->direction)
		from = DFW_REPLY;
	if (p->key.protocol == PROTOCOL_TCP)
		track_segment(p, &segment);

	flow = &scratch->flow;
	__builtin_memset(flow, 0, sizeof(*flow));
	switch (p->key.protocol) {
	case PROTOCOL_TCP:
		if (unlikely(p->decision.adopted)) {
			reason = tcp_pick_up(flow, &segment, from);
			flow->start = p->decision.adopted;
		} else {
			reason = tcp_begin(flow, &segment,
					   config->profile.flags & DFW_PROFILE_STRICT_TCP);
		}
		break;
	case PROTOCOL_SCTP:
		reason = sctp_begin(flow, &p->headers.sctp, config->next_sibling);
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
	flow->rule = p->decision.rule;
	flow->rule_slot = p->decision.rule_slot;
	flow->on_change = p->decision.would_drop ? DFW_ON_CHANGE_MONITORED : p->decision.on_change;
	flow->initiator = p->direction;
	flow->flags = p->decision.helper << DFW_FLOW_HELPER_SHIFT;
	if (unlikely(p->decision.port_probe == PORT_PROBE_OVER))
		flow->flags |= DFW_FLOW_PROBED;
	flow->legs[from & 1].packets = p->headers.segments;
	flow->legs[DFW_REPLY].saved = p->headers.fields;
	if (unlikely(p->decision.helper)) {
		flow_read_text(flow, p->decision.helper);
		flow->legs[DFW_ORIG].saved = p->decision.asked_port;
	} else if (unlikely(p->decision.server_name)) {
		flow_set_hello(flow, p->decision.server_name, true);
	}
	flow->legs[from & 1].bytes = p->headers.bytes;
	if (unlikely(p->flags & PACKET_SHARED))
		flow->incarnation = tombstone_next_incarnation(config, &p->key);
	/* The answer may come through another member of the share group. */
	reported =
		(p->flags & (PACKET_WATCHED | PACKET_SHARED)) == (PACKET_WATCHED | PACKET_SHARED);
	if (unlikely(reported))
		flow->flags |= DFW_FLOW_TOUCHED | DFW_FLOW_CHANGED;
	if (unlikely(p->decision.masqueraded || packet_is_tunnelled(p, config)))
		flow->kind = DFW_KIND_FORWARDED;
	else
		flow->kind = half_open_kind(&p->key, flow);
	flow_take_key(scratch, p);
	if (unlikely(p->flags & PACKET_QUIET)) { /* a SYN on a live flow, see reopen.h */
		struct dfw_flow *live = old;

		scratch->key.vlan |= DFW_KEY_REOPENING;
		flow->lock = key_fingerprint(&scratch->key);
		old = flow_find(p->slot, &scratch->key);
		flow->inspection_serial = flow_next_serial(p, old ? old : live);
	} else {
		flow->inspection_serial = flow_next_serial(p, old);
	}
	reason = flow_store(p, config, old, false);
	if (reason)
		return reason;
	if (unlikely(reported))
		change_tell(&p->key, p->slot, DFW_CHANGE_STATE, 0);
	event_flow(p, DFW_EVENT_FLOW_NEW, DFW_REASON_PASSED, flow);
	return VERDICT_PASS;
}

/* Checks whether a packet may open a flow at all. UNDECIDED: ask the rules. */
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
		return VERDICT_PASS;
	reason = spoof_new_addresses(p, config);
	if (reason == DFW_REASON_MARTIAN && addr_unspecified(&p->key.remote) &&
	    calls_other_machines(p, config))
		return DFW_REASON_FOR_OTHERS;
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
	return VERDICT_UNDECIDED;
}

/* Makes the packet look like the initiator's first packet. packet_restore_view undoes that. */
static __always_inline void packet_view_from(struct packet *p, __u8 initiator)
{
	p->scratch.view.overruled = false;
	p->scratch.view.direction = p->direction;
	p->scratch.view.icmp_type = p->headers.icmp_type;
	p->scratch.view.protocol = p->key.protocol;
	p->scratch.view.source_port = p->headers.source_port;
	p->scratch.view.destination_port = p->headers.destination_port;
	p->direction = initiator;
	p->headers.icmp_type = p->key.remote_port & 0xff;
	if (initiator == DFW_OUT) {
		p->headers.source_port = p->key.local_port;
		p->headers.destination_port = p->key.remote_port;
	} else {
		p->headers.source_port = p->key.remote_port;
		p->headers.destination_port = p->key.local_port;
	}
}

/* Like packet_view_from, with the values that the flow has saved. */
static __always_inline void packet_view_flow(struct packet *p, const struct dfw_flow *flow)
{
	packet_view_from(p, flow_requester(flow));
	p->headers.fields = dfw_flow_fields(flow);
	/* An expected flow stays as long as the rules allow its control flow. */
	if (flow_helper(flow)) {
		p->headers.destination_port = dfw_asked_port(flow);
		p->key.protocol = dfw_asked_protocol(&p->key, flow);
	}
}

#endif
