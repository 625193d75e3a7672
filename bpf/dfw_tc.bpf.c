// SPDX-License-Identifier: GPL-2.0
/*
 * The datapath at a vport's device. dfw_out sees packets from the VM (the device's ingress), dfw_in
 * packets to the VM (egress). They run the fast path, and hand other packets to the slow path:
 * dfw_parse (parse.h, offload.h, spoof.h) and dfw_decide (flow.h, track.h, classify.h, verdict.h).
 * A few go on to dfw_hello (server_name.h) or dfw_dns (dns.h). At an uplink, dfw_wire_in and
 * dfw_wire_out decide nothing; they help XDP to find vports (path.h). dfw_host_in and
 * dfw_host_out serve the vport that filters the host's own packets on all devices (own_host.h).
 * dfw_ips_in and dfw_ips_out run at the devices of an inline inspector (steering.h).
 *
 * A vport's profile holds its limits and checks. It is held (closed to traffic) while another host
 * may own it, as during a live migration. The fast path handles ordinary packets of established
 * flows. During an upgrade, the programs of the old and the new build are both attached.
 */
#include "bpf/parse/context.h"
#include "maps.h"

#include "bpf/track/association.h"
#include "staged_policy.h"
#include "capture.h"
#include "bpf/guard/challenge.h"
#include "deferred_drop.h"
#include "bpf/names/dns_guard.h"
#include "bpf/parse/ethertype.h"
#include "bpf/track/exchange.h"
#include "bpf/track/expect.h"
#include "bpf/track/fragment.h"
#include "bpf/guard/spoof.h"
#include "bpf/track/icmp.h"
#include "bpf/guard/igmp.h"
#include "bpf/parse/parse.h"
#include "fast_path.h"
#include "bpf/track/helpers.h"
#include "bpf/track/lost_flow.h"
#include "monitor.h"
#include "bpf/parse/offload.h"
#include "own_host.h"
#include "path.h"
#include "reject.h"
#include "bpf/track/revalidate.h"
#include "bpf/names/server_name.h"
#include "bpf/track/siblings.h"
#include "stateless.h"
#include "steering.h"
#include "bpf/track/track.h"
#include "transparent.h"
#include "verdict.h"

/* Is this one of the VM's own frames, which the host has sent back to it? A bridge port in hairpin
 * mode does so when the VM connects to an address that is forwarded to itself. Such a frame leaves
 * by the device on which it arrived. That test fails on a macvtap, where all frames for the VM
 * arrive on this device. */
static __always_inline bool is_hairpin(const context_t *ctx, const struct dfw_vport_config *config,
				       const struct ethernet *ethernet)
{
	return ctx->ingress_ifindex == ctx->ifindex && !(config->flags & DFW_VPORT_REVERSED) &&
	       !(ethernet->destination[0] & 1);
}

/* Reads the link-layer header: addresses, tag, EtherType. */
static __always_inline int parse_frame(context_t *ctx, struct packet *p,
				       const struct dfw_vport_config *config)
{
	struct ethernet ethernet;
	bool tagged;
	__u16 vlan;

	if (!context_load(ctx, 0, &ethernet, sizeof(ethernet)))
		return DFW_REASON_TRUNCATED;
	__builtin_memcpy(p->source_mac, ethernet.source, sizeof(p->source_mac));
	p->l3_offset = ETHERNET_BYTES;
	p->ethertype = bpf_ntohs(ethernet.type);
	p->bytes = context_bytes(ctx) - ETHERNET_BYTES;
	/* Clustered servers may share a multicast MAC as their own address. */
	if (ethernet.destination[0] & 1 && !vport_owns_mac(config, ethernet.destination))
		p->flags |= PACKET_LINK_CAST;
	tagged = context_tag(ctx, &vlan);
	if (p->ethertype == ETH_P_8021Q) {
		struct vlan_tag tag;

		if (tagged)
			return DFW_REASON_VLAN; /* QinQ */
		if (!context_load(ctx, ETHERNET_BYTES, &tag, sizeof(tag)))
			return DFW_REASON_TRUNCATED;
		vlan = bpf_ntohs(tag.tci) & VLAN_VID_MASK;
		p->ethertype = bpf_ntohs(tag.type);
		p->l3_offset += VLAN_BYTES;
	}
	if (p->ethertype == ETH_P_8021Q || p->ethertype == ETH_P_8021AD ||
	    p->ethertype == ETH_P_QINQ1)
		return DFW_REASON_VLAN;
	/* VLAN 0 is a priority, not a VLAN: the frame is judged as if untagged. */
	if (vlan && !vport_owns_vlan(config, vlan))
		return DFW_REASON_VLAN;
	p->key.vlan = vlan;

	if (p->direction == DFW_OUT) {
		if (ethernet.source[0] & 1 ||
		    (config->nr_macs && config->profile.flags & DFW_PROFILE_GUARD_MAC &&
		     !vport_owns_mac(config, ethernet.source)))
			return DFW_REASON_SOURCE_MAC;
	} else if (config->nr_macs && config->profile.flags & DFW_PROFILE_GUARD_MAC) {
		if (vport_owns_mac(config, ethernet.source) && !mac_shared(ethernet.source) &&
		    !is_hairpin(ctx, config, &ethernet))
			return DFW_REASON_OWN_MAC;
		if (!(ethernet.destination[0] & 1) && !vport_owns_mac(config, ethernet.destination))
			return DFW_REASON_DESTINATION_MAC;
	}
	return STEP_PASS;
}

/* Puts the transport ports into the flow's key. */
static __always_inline void key_ports(struct packet *p)
{
	/* An echo returns with its ports unswapped, and must find the same flow. */
	if (is_bfd_echo(p)) {
		p->key.local_port = BFD_ECHO_PORT;
		p->key.remote_port = BFD_ECHO_PORT;
		return;
	}
	switch (p->key.protocol) {
	case PROTOCOL_TCP:
	case PROTOCOL_UDP:
	case PROTOCOL_SCTP:
		if (p->direction == DFW_OUT) {
			p->key.local_port = p->source_port;
			p->key.remote_port = p->destination_port;
		} else {
			p->key.local_port = p->destination_port;
			p->key.remote_port = p->source_port;
		}
	}
}

/* Decides ICMP that has no flow, and builds the key of a query. STEP_GO_ON: look up the flow. */
static __always_inline int decide_icmp(context_t *ctx, struct packet *p)
{
	enum icmp_kind kind;
	__u8 request;
	int result;

	if (p->flags & PACKET_V6) {
		p->key.remote_port = p->icmp_type;
		result = spoof_nd(ctx, p);
		if (result != STEP_GO_ON)
			return result;
	}
	kind = icmp_kind(p->flags & PACKET_V6, p->icmp_type, &request);
	switch (kind) {
	case ICMP_KIND_NEVER:
		return DFW_REASON_ICMP_TYPE;
	case ICMP_KIND_ERROR:
		if (p->flags & PACKET_FRAGMENT_FIRST)
			return DFW_REASON_ICMP_ERROR;
		result = icmp_error(ctx, p);
		return result == STEP_PASS ? STEP_GO_ON : result;
	default:
		if (kind == ICMP_KIND_REPLY)
			p->flags |= PACKET_REPLY;
		icmp_key(&p->key, p->direction, kind, request, p->source_port);
		return STEP_GO_ON;
	}
}

/* Frees space in a full table by removing expired flows and ended connections. Scans the whole
 * table at most once a second. Returns true if the caller should try again. */
DFW_STEP int reclaim(struct packet *p)
{
	struct dfw_vport_config *config;
	struct dfw_flow_entry *kept; /* saves the packet's key; the stack has no room for it */
	struct dfw_vport_state *state;
	int removed = 0;

	if (!p)
		return 0;
	config = vport_config(p->slot, p->bank);
	state = vport_state(p->slot);
	kept = scratch_entry();
	if (!config || !state || !kept)
		return 0;
	kept->key = p->key;
	if (p->now_ns - state->reclaimed_ns >= NS_PER_SECOND) {
		state->reclaimed_ns = p->now_ns;
		removed = flow_sweep(p, DFW_SWEEP_OVER);
		p->key = kept->key;
	}
	if (removed <= 0 && !vport_is_full(config, state, 0)) {
		removed = flow_make_space(p);
		p->key = kept->key;
	}
	p->hash = flow_hash(&p->key);
	return removed > 0;
}

/* Checks the first packet under a rule with `server-name`. A connection that is picked up in
 * mid-stream has already sent its server name, unseen. */
static __always_inline int decide_new_hello(struct packet *p)
{
	if (packet_is_syn(p)) {
		p->server_name = DFW_HELLO_AWAITED;
		return packet_affects_stream(p) ? DFW_REASON_HELLO_SEGMENT : STEP_PASS;
	}
	p->server_name = DFW_HELLO_NAMELESS;
	p->hello = 1;
	return STEP_PASS;
}

/* Asks the rules about a packet that has no flow but may begin one. STEP_GO_ON: begin it. */
DFW_STEP int decide_new(struct packet *p, const struct dfw_vport_config *config)
{
	struct dfw_rule_info *info;
	__u32 ruleset, max;
	int slot, reason;

	if (!p || !config)
		return DFW_REASON_INTERNAL;
	if (unlikely(p->masqueraded)) {
		p->on_change = DFW_ON_CHANGE_KEEP;
		if (p->flags & PACKET_STALE)
			flow_remove(p, false, DFW_REASON_PASSED);
		return STEP_GO_ON;
	}
	ruleset = config->ruleset[p->direction & 1];
	slot = classify_new(p, config, local_is_own(p, config));
	info = slot < 0 ? NULL : rule_info(ruleset, slot);
	if (!info)
		return DFW_REASON_INTERNAL;
	p->rule = info->id;
	p->rule_slot = slot;
	p->action = info->action;
	p->log = info->flags & DFW_RULE_LOG;

	switch (info->action) {
	case DFW_ACTION_ALLOW:
		break;
	case DFW_ACTION_REJECT:
		return DFW_REASON_REJECTED;
	default:
		return info->flags & DFW_RULE_DEFAULT ? DFW_REASON_DEFAULT : DFW_REASON_RULE;
	}
	if (unlikely(dfw_rule_has_server_name(info))) {
		reason = decide_new_hello(p);
		if (reason)
			return reason;
	}
	if (info->flags & DFW_RULE_STATELESS) {
		p->stateless = 1;
		return STEP_PASS;
	}
	if (p->key.protocol == PROTOCOL_TCP && !p->adopted && !p->no_ethernet &&
	    challenge_due(p, config, false))
		return DFW_REASON_SYN_CHALLENGE;
	max = info->max_flows;
	if (max && p->flags & PACKET_QUIET)
		max++; /* the new flow would replace one that already counts towards the limit */
	if (unlikely(max || info->new_flows || config->profile.new_per_second)) {
		reason = flow_limits(p, rule_step_ns(info), info->burst, max,
				     info->flags & DFW_RULE_LIMIT_SOURCE);
		if (reason)
			return reason;
	}
	p->on_change = info->on_change;
	p->helper = rule_helper(info, config, p->key.protocol, p->destination_port, p->direction);
	p->asked_port = p->destination_port;
	if (p->flags & PACKET_STALE)
		flow_remove(p, false, DFW_REASON_PASSED);
	return STEP_GO_ON;
}

/*
 * A VM may already have connections when its vport is made, and they must survive. Until a deadline
 * set by dfwd, a TCP segment without a flow begins one, if the rules allow the connection. The
 * initiator must be guessed: it is the end with an ephemeral port. If both ends or neither have
 * one, it is the sender. If the rules deny that, a segment of the other end may succeed.
 */

#define CALLER_PORTS 32768 /* Linux starts here; others start at 49152 (RFC 6335 6) */

/* Makes the packet look like the connection's first one. Returns STEP_GO_ON or a reason to
 * drop. */
DFW_STEP int adopt(struct packet *p, const struct dfw_vport_config *config)
{
	bool adopts, by_vm, by_other;

	if (!p || !config)
		return DFW_REASON_TCP_NO_FLOW;
	adopts = p->new_device || vport_adopts(p);
	if (!(adopts || dfw_vport_monitors(config, p->now_ns)) || p->flags & PACKET_STALE ||
	    p->tcp_flags & (TCP_SYN | TCP_RST) || tombstone_next_incarnation(config, &p->key))
		return DFW_REASON_TCP_NO_FLOW;
	if (!adopts)
		p->would_drop = DFW_REASON_TCP_NO_FLOW;
	by_vm = p->key.local_port >= CALLER_PORTS;
	by_other = p->key.remote_port >= CALLER_PORTS;
	packet_view_from(p, by_vm == by_other ? p->direction : by_vm ? DFW_OUT : DFW_IN);
	if (p->direction != p->view.direction)
		p->fields = DFW_FIELDS_UNKNOWN;
	p->rule_direction = p->direction;
	p->adopted = 1;
	return STEP_GO_ON;
}

/* A VM that returns from a host without dfw finds its flows as it left them. Whether the segment,
 * which its flow refuses for `reason`, should end that flow and be adopted instead. */
DFW_STEP bool flow_is_outdated(const struct packet *p, const struct dfw_flow *flow, int reason)
{
	const struct dfw_vport_state *state;

	if (!p || !flow || !reason_is_of_tracker(reason) || p->tcp_flags & (TCP_SYN | TCP_RST))
		return false;
	state = vport_state(p->slot);
	return state && state->adopts_since_ns && p->now_ns < state->adopts_until_ns &&
	       (__s64)(state->adopts_since_ns - flow->last_seen_ns) > 0;
}

/* Begins the flow if `result`, the answer of the rules, allows it. */
DFW_STEP int end_new(context_t *ctx, struct packet *p, const struct dfw_vport_config *config,
		     int result)
{
	if (!p)
		return DFW_REASON_INTERNAL;
	if (result == STEP_GO_ON && p->key.protocol == PROTOCOL_SCTP)
		result = sctp_parse(ctx, p) ?: STEP_GO_ON;
	if (result == STEP_GO_ON) {
		result = flow_begin(p, config);
		p->new_flows = result == STEP_PASS;
		if (p->new_flows)
			count_new_flow(p);
	}
	if (unlikely(p->adopted))
		packet_restore_view(p);
	return result;
}

/* Begins a flow for a packet that has none, if the rules allow it. */
static __always_inline int begin_new(context_t *ctx, struct packet *p,
				     const struct dfw_vport_config *config)
{
	int result;

	packet_read_fields(ctx, p);
	result = flow_may_begin(ctx, p);
	if (unlikely(result == DFW_REASON_TCP_NO_FLOW))
		result = stateless_allows(p) ? STEP_PASS : adopt(p, config);
	if (result == STEP_GO_ON)
		result = decide_new(p, config);
	if (result > STEP_PASS && unlikely(config->flags & DFW_VPORT_MONITOR))
		result = monitor_admit(p, config, result);
	if (result == STEP_GO_ON || p->adopted)
		result = end_new(ctx, p, config, result);
	if (result > STEP_PASS && vport_learns(config))
		claim_called(p);
	return result;
}

/* Handles a new SYN on the ports of a live flow, whose ends may have lost their connection. Begins
 * a half-open flow beside the live one, if the rules still allow it and the SYN is not a
 * retransmission. The packet passes in either case. */
static __always_inline void begin_upgrading(context_t *ctx, struct packet *p,
					    const struct dfw_vport_config *config)
{
	struct dfw_flow_entry *entry = flow_search(p->slot, &p->key, p->hash, true);
	__u32 rule = p->rule;
	__u16 rule_slot = p->rule_slot;
	__u8 action = p->action, log = p->log;

	if (entry && flow_stamped(p, &entry->flow) &&
	    !flow_expired(config, &entry->flow, p->now_ns) && track(p, entry) == STEP_PASS)
		return;
	begin_new(ctx, p, config);
	p->would_drop = DFW_REASON_PASSED;
	if (p->new_flows)
		return;
	p->rule = rule;
	p->rule_slot = rule_slot;
	p->action = action;
	p->log = log;
}

/* Tracks a fragmented datagram. A full map evicts the oldest ones. */
static __always_inline int remember_fragments(struct packet *p)
{
	int result = fragment_begin(p);

	for (__u32 step = 0; step < FRAGMENT_AGES && result == TRACK_FULL; step++) {
		fragments_forget(p, p->now_ns - FRAGMENT_AGE(step));
		result = fragment_begin(p);
	}
	return result == TRACK_FULL ? DFW_REASON_FLOW_MEMORY : result;
}

/* Runs the checks that precede the flow lookup. Returns a result or STEP_GO_ON. */
DFW_STEP int decide_before_flow(context_t *ctx, struct packet *p,
				const struct dfw_vport_config *config)
{
	if (!p || !config)
		return DFW_REASON_INTERNAL;
	key_ports(p);
	if (p->flags & PACKET_FRAGMENT_FIRST) {
		int result = fragment_first_seen(p);

		if (result)
			return result;
	}
	if (p->key.protocol == PROTOCOL_ICMP || p->key.protocol == PROTOCOL_ICMP6)
		return decide_icmp(ctx, p);
	if (dhcp_server_speaks(p) && config->profile.flags & DFW_PROFILE_GUARD_DHCP)
		return DFW_REASON_DHCP_SERVER;
	return STEP_GO_ON;
}

/* The next step after a flow lookup. The lower 16 bits carry a result. */
enum decide_step {
	DECIDE_GO_ON = 0,
	DECIDE_AGAIN = 1 << 16, /* the table has changed: repeat the lookup */
	DECIDE_OVER = 1 << 17,	/* the result is final */
};

static __always_inline int decide_step(enum decide_step step, int result)
{
	return (int)step | (__u16)result;
}

/* Can decide_after_flow be skipped for this packet, if its flow passes it? */
static __always_inline bool needs_only_tracking(const struct packet *p)
{
	return !(p->flags & (PACKET_QUIET | PACKET_FRAGMENT_FIRST)) && !p->helper &&
	       !p->named_port && p->key.protocol != PROTOCOL_SCTP;
}

/* Decides the packet by its flow, if it has one. Returns an enum decide_step combined with a
 * result. As a global function it is verified once, and not for each retry. */
DFW_STEP int decide_by_flow(context_t *ctx, struct packet *p, const struct dfw_vport_config *config)
{
	struct dfw_flow_entry *entry;
	int result;

	if (!p || !config)
		return decide_step(DECIDE_OVER, DFW_REASON_INTERNAL);
	entry = flow_find(p, config);
	if (!entry) {
		bool changed = false;

		if (config->flags & DFW_VPORT_EXPECTS &&
		    (p->key.protocol == PROTOCOL_UDP || packet_is_syn(p)))
			changed = expected_begin(ctx, p);
		else if (unlikely(p->key.protocol == PROTOCOL_SCTP))
			changed = association_search(ctx, p);
		return decide_step(changed ? DECIDE_AGAIN : DECIDE_GO_ON, TRACK_RESTART);
	}
	if (!(p->flags & PACKET_ERROR)) {
		result = spoof_groups(p, config);
		if (result)
			return decide_step(DECIDE_OVER, result);
	}
	if (unlikely(!flow_stamped(p, &entry->flow))) {
		result = revalidate_begin(p, entry);
		if (result == STEP_GO_ON) {
			int slot;

			revalidate_learn(ctx, p);
			slot = classify_named(p, config, local_is_own(p, config));
			slot = revalidate_expected(p, config, &entry->flow, slot);
			result = revalidate_end(p, entry, slot);
		}
		if (result)
			return decide_step(result == TRACK_RETRY ? DECIDE_AGAIN : DECIDE_OVER,
					   result);
	}
	if (unlikely(p->flags & PACKET_ERROR))
		return decide_step(DECIDE_OVER, icmp_error_fits(p, &entry->flow));
	if (unlikely(p->key.protocol == PROTOCOL_SCTP)) {
		result = sctp_parse(ctx, p);
		if (result)
			return decide_step(DECIDE_OVER, result);
	}
	if (unlikely(p->key.protocol == PROTOCOL_TCP &&
		     (entry->flow.leg_flags[DFW_ORIG] | entry->flow.leg_flags[DFW_REPLY]) &
			     DFW_LEG_LINE) &&
	    flow_helper(&entry->flow))
		text_look(ctx, p, entry);
	result = track(p, entry);
	if (result == TRACK_CONFIRM)
		result = flow_confirm(p, entry);
	if (likely(result == STEP_PASS && needs_only_tracking(p)))
		return decide_step(DECIDE_OVER, STEP_PASS);
	if ((result == DFW_REASON_SCTP_TAG || result == DFW_REASON_SCTP_NO_FLOW) &&
	    association_join(p))
		return decide_step(DECIDE_AGAIN, result);
	if ((result > STEP_PASS || p->flags & PACKET_QUIET) && packet_answers_syn(p) &&
	    !(p->flags & PACKET_HALF_OPEN) && !repeats_handshake(p) && flow_give_way(p))
		return decide_step(DECIDE_AGAIN, result);
	if (result > STEP_PASS && flow_is_outdated(p, &entry->flow, result)) {
		flow_remove(p, p->flags & PACKET_HALF_OPEN, DFW_REASON_PASSED);
		return decide_step(DECIDE_AGAIN, result);
	}
	if (unlikely(result == TRACK_FULL))
		return decide_step(reclaim(p) ? DECIDE_AGAIN : DECIDE_OVER, DFW_REASON_FLOW_LIMIT);
	if (result == TRACK_RESTART && !(p->flags & PACKET_HALF_OPEN)) {
		p->flags |= PACKET_STALE;
		if (config->flags & DFW_VPORT_EXPECTS && packet_is_syn(p) &&
		    expected_begin(ctx, p)) {
			flow_remove(p, false, DFW_REASON_PASSED);
			return decide_step(DECIDE_AGAIN, result);
		}
	}
	return decide_step(result == TRACK_RETRY ? DECIDE_AGAIN : DECIDE_GO_ON, result);
}

/* Finishes the decision, given the result of decide_by_flow. */
DFW_STEP int decide_after_flow(context_t *ctx, struct packet *p,
			       const struct dfw_vport_config *config, int result)
{
	if (!p || !config)
		return DFW_REASON_INTERNAL;
	if (result == TRACK_RESTART) {
		/* A host that routes sends ICMP errors about forwarded packets, which have no
		 * flow. */
		if (unlikely(p->flags & PACKET_ERROR))
			return config->flags & DFW_VPORT_HOST && p->direction == DFW_OUT
				       ? STEP_PASS
				       : icmp_error_without_flow(ctx, p);
		if (unlikely(p->flags & PACKET_REPLY))
			return icmp_reply_without_flow(ctx, p);
		if (p->tcp_flags & TCP_RST && challenge_answered(p, config))
			return DFW_REASON_SYN_PROVEN;
		result = begin_new(ctx, p, config);
	} else if (p->flags & PACKET_QUIET && packet_is_syn(p) && !(p->flags & PACKET_HALF_OPEN)) {
		begin_upgrading(ctx, p, config);
	}
	if (result < 0)
		return DFW_REASON_FLOW_BUSY;
	if (result != STEP_PASS) {
		reset_lost_flow(p, config, result);
		return result;
	}
	if (likely(needs_only_tracking(p)))
		return STEP_PASS;
	if (p->key.protocol == PROTOCOL_SCTP && association_reported(p)) {
		association_note(p, p->sctp.tag, p->direction);
		association_note(p, p->sctp.init_tag, !p->direction);
	}
	if (p->helper == DFW_HELPER_DNS)
		p->has_dns = true;
	else if (p->helper == DFW_HELPER_SIP)
		sip_expect(ctx, p);
	else if (p->named_port && !(p->flags & PACKET_QUIET))
		ftp_expect(p);
	else if (p->helper == DFW_HELPER_TFTP && p->destination_port == p->asked_port)
		expect_answer(p);
	return p->flags & PACKET_FRAGMENT_FIRST ? remember_fragments(p) : STEP_PASS;
}

/* Decides a parsed IP packet. The steps run in turn, not nested: Linux 6.1 allows a call depth of
 * 8 and 512 bytes of stack in all. */
static __always_inline int decide_packet(context_t *ctx, struct packet *p,
					 const struct dfw_vport_config *config)
{
	int step = DECIDE_GO_ON;

	for (int tries = 0; tries < 3; tries++) {
		step = decide_by_flow(ctx, p, config);
		if (likely(!(step & DECIDE_AGAIN)))
			break;
	}
	return step & DECIDE_OVER ? (__s16)step : decide_after_flow(ctx, p, config, (__s16)step);
}

/* A vport without a policy passes only address configuration, if its profile allows that. */
static __always_inline int decide_unready(context_t *ctx, struct packet *p)
{
	int result = STEP_GO_ON;

	if (p->key.protocol == PROTOCOL_ICMP6)
		result = spoof_nd(ctx, p);
	else if (p->key.protocol == PROTOCOL_UDP && !dhcp_server_speaks(p))
		result = flow_may_begin(ctx, p);
	return result == STEP_GO_ON ? DFW_REASON_NOT_READY : result;
}

/* May a vport that is held for a migration pass packets? Its VM may arrive before the old host's
 * last flow updates do. */
static __always_inline bool vm_has_come(struct packet *p, const struct dfw_vport_config *config)
{
	if (p->direction == DFW_OUT)
		event_seen(p);
	return config->flags & DFW_VPORT_COPIED && vport_was_seen(p->slot);
}

static __always_inline int decide_non_ip(context_t *ctx, struct packet *p,
					 const struct dfw_vport_config *config)
{
	if (!offload_ok(ctx, p, config))
		return DFW_REASON_OFFLOAD;
	if (p->ethertype == ETH_P_ARP || p->ethertype == ETH_P_RARP)
		return spoof_arp(ctx, p);
	return decide_ethertype(ctx, p);
}

/* Parses the packet's headers, of which the link layer's has `link_bytes`. Returns STEP_GO_ON or a
 * final result. */
DFW_STEP int parse_packet(context_t *ctx, struct packet *p, int link_bytes)
{
	struct dfw_vport_config *config;
	bool held;
	int result;

	if (!p)
		return DFW_REASON_INTERNAL;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return DFW_REASON_INTERNAL;
	if (likely(link_bytes == ETHERNET_BYTES))
		result = parse_frame(ctx, p, config);
	else
		result = parse_without_ethernet(ctx, p, link_bytes);
	if (result)
		return result;
	held = config->flags & DFW_VPORT_HELD && !vm_has_come(p, config);
	switch (p->ethertype) {
	case ETH_P_IP:
		result = parse_ip4(ctx, p, config->profile.flags);
		break;
	case ETH_P_IPV6:
		result = parse_ip6(ctx, p);
		break;
	default:
		return held ? DFW_REASON_MOVING : decide_non_ip(ctx, p, config);
	}
	/* A held vport drops only after parsing, so that the drop's report has the addresses. */
	if (held)
		return DFW_REASON_MOVING;
	if (result)
		return result;
	if (p->flags & PACKET_FRAGMENT_HEADER) {
		result = fragment_sane(p);
		if (result)
			return result;
	}
	if (!(p->flags & PACKET_FRAGMENT_LATER)) {
		result = parse_transport(ctx, p, config->profile.flags);
		if (result)
			return result;
	}
	if (!offload_ok(ctx, p, config))
		return DFW_REASON_OFFLOAD;
	if (p->flags & PACKET_FRAGMENT_LATER)
		return config->flags & DFW_VPORT_READY ? fragment_follow(p) : DFW_REASON_NOT_READY;
	return p->key.protocol == PROTOCOL_IGMP ? spoof_igmp(ctx, p) : STEP_GO_ON;
}

/* Returns the slot of the device's vport, or DFW_MAX_VPORTS. */
static __always_inline __u32 vport_slot(__u32 ifindex)
{
	__u32 *slot = bpf_map_lookup_elem(&near_slots, &ifindex);

	if (likely(slot && *slot))
		return *slot - 1;
	ifindex &= ~DFW_REDIRECT_VETH_INDEX;
	slot = bpf_map_lookup_elem(&port_slots, &ifindex);
	return slot ? *slot : DFW_MAX_VPORTS;
}

/* Is an upgrade in progress, or did one just end? The old programs may have passed a packet that
 * these missed because the flow's lock was busy. The TCP tracker must allow for that, or the
 * connection would stall forever. */
static __always_inline bool vport_is_behind(const struct dfw_vport_config *config, __u64 now_ns)
{
	if (config->flags & DFW_VPORT_UPGRADING)
		return true;
	if (likely(!config->led_since_cs))
		return false;
	barrier_var(now_ns); /* keeps the compiler from dividing for every packet */
	return (__u32)(now_ns / DFW_NS_PER_CS) - config->led_since_cs <=
	       config->profile.resync_seconds * 100;
}

static __always_inline void packet_take_switches(struct packet *p,
						 const struct dfw_vport_config *config)
{
	if (config->flags & DFW_VPORT_WATCHED)
		p->flags |= PACKET_WATCHED;
	/* During a migration the old host has passed packets of these flows, and may still receive
	 * some. */
	if (config->flags & (DFW_VPORT_SHARED | DFW_VPORT_COPIED))
		p->flags |= PACKET_SHARED;
	if (unlikely(vport_is_behind(config, p->now_ns)))
		p->flags |= PACKET_BEHIND;
}

/* Parses the packet into a cleared `p`, and decides it if that needs no flow lookup. Otherwise
 * returns STEP_GO_ON. */
static __always_inline int parse_fully(context_t *ctx, struct packet *p,
				       const struct dfw_vport_config *config, int link_bytes)
{
	int result;

	p->segments = context_segments(ctx, context_gso_size(ctx), 0);
	packet_take_switches(p, config);
	result = parse_packet(ctx, p, link_bytes);
	if (result != STEP_GO_ON)
		return result;
	if (!(config->flags & DFW_VPORT_READY))
		return decide_unready(ctx, p);
	result = decide_before_flow(ctx, p, config);
	if (result != STEP_GO_ON || p->flags & PACKET_ERROR)
		return result;
	/* A real-time kernel must not allocate later, while a DNS message is being rewritten. */
	if (packets_nest() && dns_masks(p, config) &&
	    frame_make_writable(ctx, p, LENGTH_UNCHANGED) != 0)
		return DFW_REASON_INTERNAL;
	if (dns_guarded(p, config))
		return dns_guard(ctx, p, config);
	return STEP_GO_ON;
}

/* Parses the frame into p->parsed. Returns false if the frame only crosses the device and does not
 * belong to the vport. */
static __always_inline bool parse_own(context_t *ctx, struct packet *p,
				      const struct dfw_vport_config *config)
{
	int owner = FRAME_OF_HOST, link_bytes = ETHERNET_BYTES;
	const struct dfw_host_device *device = NULL;

	if (unlikely(config->flags & DFW_VPORT_HOST)) {
		link_bytes = link_header_bytes(ctx);
		owner = frame_owner(ctx, p, config, link_bytes);
		device = host_device(ctx);
	}
	if (owner == FRAME_OF_OTHERS)
		return false;
	packet_clear(p);
	/* If these came last, the verifier would check parse_fully for each of their cases. */
	p->new_device = device && p->now_ns < device->adopts_until_ns;
	p->masqueraded = owner == FRAME_MASQUERADED;
	p->parsed = parse_fully(ctx, p, config, link_bytes);
	p->hash = flow_hash(&p->key);
	return true;
}

/* Returns the config of the vport that decides the parsed packet, or NULL. */
static __always_inline const struct dfw_vport_config *deciding_vport(
	struct packet *p, const struct dfw_vport_config *config)
{
	if (likely(!config || !config->next_sibling) || p->parsed != STEP_GO_ON)
		return config;
	p->parsed = enter_sibling(p, config);
	config = vport_config(p->slot, p->bank);
	if (config)
		packet_take_switches(p, config);
	return config;
}

/* Decides a parsed packet into p->parsed. Returns true if the server name check (hello_decide) must
 * follow. */
static __always_inline bool decide_parsed(context_t *ctx, struct packet *p,
					  const struct dfw_vport_config *config)
{
	if (p->parsed != STEP_GO_ON)
		return false;
	p->parsed = decide_packet(ctx, p, config);
	return unlikely(p->hello) && p->parsed == STEP_PASS;
}

/* Reads the DNS messages of a packet that passes, and restores the answers to masked queries. */
static __always_inline void inspect_dns(context_t *ctx, struct packet *p,
					const struct dfw_vport_config *config)
{
	dns_look_all(ctx, p, config);
	dns_restore_answers(ctx, p, config);
	p->has_dns = false;
}

/* Should the RST for this rejected segment be withheld? When a running VM gets its vport, dfwd
 * needs a moment to resolve the DNS names that the VM may have cached. Until then, rules with host
 * names may fail to match an allowed connection, so only a retransmission gets a RST. */
static __always_inline bool reject_awaits_names(const struct packet *p,
						const struct dfw_vport_config *config)
{
	const struct dfw_vport_state *state;

	if (!(config->flags & DFW_VPORT_NAMES) || p->key.protocol != PROTOCOL_TCP)
		return false;
	state = vport_state(p->slot);
	return state && p->now_ns < state->awaits_names_until_ns &&
	       count_retransmission(p, config) == 0;
}

/* The end of the slow path: counts, reports and answers the decided packet. */
static __always_inline int handle_fully(context_t *ctx, struct packet *p,
					const struct dfw_vport_config *config)
{
	__u32 reason;
	int action;

	if (unlikely(config->profile.flags & DFW_PROFILE_TRANSPARENT) &&
	    transparent_passes(p, config, p->parsed))
		p->parsed = STEP_PASS;
	if (unlikely(config->flags & DFW_VPORT_STEERED))
		p->parsed = steering_plan(ctx, p, config);
	reason = p->parsed < 0 ? DFW_REASON_INTERNAL : p->parsed;
	if (unlikely(config->flags & (DFW_VPORT_JOINING | DFW_VPORT_MONITOR | DFW_VPORT_HOST))) {
		if (config->flags & DFW_VPORT_JOINING)
			return TC_ACT_UNSPEC;
		if (config->flags & DFW_VPORT_HOST && host_lets_go(ctx, p, config))
			return TC_ACT_UNSPEC;
		reason = monitor_spare(p, config, reason) ?: reason;
	}
	if (unlikely(config->flags & DFW_VPORT_CAPTURED || p->own_slot))
		capture_packet(ctx, p, reason);
	count_rule(p, config);
	if (unlikely(p->wanted))
		event_wanted(ctx, p, reason);
	else if (unlikely(reason_is_of_dns(reason)))
		event_query(ctx, p, reason);
	else if (reason != DFW_REASON_PASSED)
		event_decision(ctx, p, DFW_EVENT_DROP, reason);
	if (unlikely(p->would_drop))
		reason = DFW_REASON_PASSED;
	action = reason == DFW_REASON_PASSED ? TC_ACT_UNSPEC : TC_ACT_SHOT;
	if (unlikely(p->deferred)) {
		action = TC_ACT_UNSPEC;
		if (reason == DFW_REASON_REJECTED && ctx->priority != DFW_PRIORITY_REJECTED)
			reason = DFW_REASON_REJECT_LIMIT;
	} else if (unlikely(reason == DFW_REASON_REJECTED) && reject_awaits_names(p, config)) {
		reason = DFW_REASON_REJECT_SILENT;
	} else if (unlikely(reason == DFW_REASON_REJECTED || p->resets)) {
		action = reject(ctx, p, config, &reason);
		if (p->resets)
			reason = p->parsed;
	} else if (unlikely(reason == DFW_REASON_SYN_CHALLENGE ||
			    (reason_is_of_dns(reason) && p->named_port))) {
		action = answer_always(ctx, p, config);
	}
	count_reason(p, reason);
	return action;
}

/* Ends the use of the per-CPU struct packet, and returns the tc action. */
static __always_inline int packet_leave(int action)
{
	preemption_enable();
	return action;
}

/* Ends the slow path, and releases the per-CPU struct packet. If these programs decide during an
 * upgrade, an allowed packet gets an skb->mark that makes the old ones pass it. */
static __always_inline int handle_upgrading(context_t *ctx, struct packet *p,
					    const struct dfw_vport_config *config)
{
	int action = handle_fully(ctx, p, config);

	if (unlikely(config->flags & DFW_VPORT_STEERED))
		action = steering_send(ctx, p, action);
	if (config->flags & DFW_VPORT_LEADING && action == TC_ACT_UNSPEC)
		ctx->mark = REJECT_MARK;
	return packet_leave(action);
}

/* Returns the flags of the device's vport, or 0. */
static __always_inline __u32 device_flags(context_t *ctx)
{
	__u32 slot = vport_slot(ctx->ifindex);
	const struct dfw_vport_config *config = NULL;
	struct dfw_revision current;

	if (slot < DFW_MAX_VPORTS && read_active(&current))
		config = vport_config(slot, current.bank & 1);
	return config ? config->flags : 0;
}

/* Handles a frame that dfw itself has made: a reply such as a RST, or a probe from dfwd. */
static __always_inline int handle_own(context_t *ctx, const __u32 direction)
{
	const __u32 flags = device_flags(ctx);

	if (ctx->mark == DFW_MARK_PASS) {
		/* During an upgrade, the old programs must see skb->mark, too. */
		if (!(flags & DFW_VPORT_UPGRADING))
			ctx->mark = 0;
		return TC_ACT_UNSPEC;
	}
	/* Redirect dfwd's probe to the ingress of the macvtap, which leads to the VM. The mark lets
	 * it pass there without a rule. */
	if (direction == DFW_OUT && flags & DFW_VPORT_REVERSED) {
		ctx->mark = DFW_MARK_PASS;
		return bpf_redirect(ctx->ifindex, BPF_F_INGRESS);
	}
	ctx->mark = 0;
	return direction == DFW_IN ? bpf_redirect(ctx->ifindex, BPF_F_INGRESS) : TC_ACT_UNSPEC;
}

/* The slow path is four tail-called programs that both hooks share, so it is verified only once,
 * and on two CPUs in parallel. Each loaded build has its own copy of this map, so a tail call never
 * crosses into another build. */
struct {
	__uint(type, BPF_MAP_TYPE_PROG_ARRAY);
	__uint(max_entries, DFW_SLOW_PATH_PROGRAMS);
	__type(key, __u32);
	__type(value, __u32);
} slow_path SEC(".maps");

/* On kernels that preempt BPF programs, per-CPU data do not survive a tail call. Only these words
 * of skb->cb do. */
enum handed_word { HANDED_SLOT, HANDED_DIRECTION };

/* Releases the per-CPU struct packet, and tail-calls another program. The packet is dropped if
 * somebody has removed the pin of the tail call map. */
static __always_inline int hand_over(context_t *ctx, struct packet *p, const __u32 program)
{
	if (packets_nest()) {
		ctx->cb[HANDED_SLOT] = p->slot;
		ctx->cb[HANDED_DIRECTION] = p->direction;
		bpf_preempt_enable();
	}
	context_tail_call(ctx, &slow_path, program);
	if (packets_nest()) {
		bpf_preempt_disable();
		p->slot = ctx->cb[HANDED_SLOT];
		p->direction = ctx->cb[HANDED_DIRECTION];
	}
	count_packets(vport_counters(p->slot, p->direction), DFW_REASON_INTERNAL, 1,
		      context_bytes(ctx));
	return packet_leave(TC_ACT_SHOT);
}

/* Drops a packet of a vport that has no configuration, and releases the per-CPU struct packet. */
static __always_inline int drop_unready(context_t *ctx, struct packet *p)
{
	packet_clear(p);
	p->segments = context_segments(ctx, context_gso_size(ctx), 0);
	count_reason(p, DFW_REASON_NOT_READY);
	return packet_leave(TC_ACT_SHOT);
}

static __always_inline struct packet *packet_handed_over(void)
{
	__u32 index = PACKET_INDEX_TRAFFIC;

	return bpf_map_lookup_elem(&packets, &index);
}

SEC("tc")
int dfw_decide(struct __sk_buff *skb)
{
	struct packet *p = packet_handed_over();
	const struct dfw_vport_config *config = p ? vport_config(p->slot, p->bank) : NULL;

	config = deciding_vport(p, config);
	if (!config)
		return TC_ACT_SHOT;
	if (decide_parsed(skb, p, config))
		return hand_over(skb, p, DFW_SLOW_PATH_HELLO);
	if (unlikely(p->has_dns))
		return hand_over(skb, p, DFW_SLOW_PATH_DNS);
	return handle_upgrading(skb, p, config);
}

/* Checks a connection's TLS or HTTP server name. Then dfw_decide runs again, and finds the packet
 * decided. */
SEC("tc")
int dfw_hello(struct __sk_buff *skb)
{
	struct packet *p = packet_handed_over();
	const struct dfw_vport_config *config = p ? vport_config(p->slot, p->bank) : NULL;

	if (!config)
		return TC_ACT_SHOT;
	p->parsed = hello_decide(skb, p, config);
	return hand_over(skb, p, DFW_SLOW_PATH_DECIDE);
}

/* Reads the DNS messages of a packet that passes. Then it tail-calls dfw_decide, which finds the
 * packet already decided and carries out the verdict. */
SEC("tc")
int dfw_dns(struct __sk_buff *skb)
{
	struct packet *p = packet_handed_over();
	const struct dfw_vport_config *config = p ? vport_config(p->slot, p->bank) : NULL;

	if (!config)
		return TC_ACT_SHOT;
	inspect_dns(skb, p, config);
	return hand_over(skb, p, DFW_SLOW_PATH_DECIDE);
}

SEC("tc")
int dfw_parse(struct __sk_buff *skb)
{
	struct packet *p = packet_handed_over();
	const struct dfw_vport_config *config = p ? vport_config(p->slot, p->bank) : NULL;

	if (!config)
		return TC_ACT_SHOT;
	if (!parse_own(skb, p, config))
		return packet_leave(TC_ACT_UNSPEC);
	return hand_over(skb, p, DFW_SLOW_PATH_DECIDE);
}

/* The whole slow path in one program, for kernels that preempt BPF programs. Tail calls are not
 * allowed while preemption is disabled, so this program parses the packet again and decides it to
 * the end. It is close to the kernel's limit of 256 functions, which the test bpf_verifier_stats
 * checks. */
SEC("?tc")
int dfw_full(struct __sk_buff *skb)
{
	const struct dfw_vport_config *config;
	struct packet *p;

	preemption_disable();
	p = packet_enter(PACKET_INDEX_TRAFFIC, skb->cb[HANDED_DIRECTION] & 1, skb->cb[HANDED_SLOT]);
	if (!p)
		return packet_leave(TC_ACT_SHOT);
	config = vport_config(p->slot, p->bank);
	if (!config)
		return drop_unready(skb, p);
	if (!parse_own(skb, p, config))
		return packet_leave(TC_ACT_UNSPEC);
	config = deciding_vport(p, config);
	if (!config)
		return drop_unready(skb, p);
	if (decide_parsed(skb, p, config))
		p->parsed = hello_decide(skb, p, config);
	if (p->has_dns)
		inspect_dns(skb, p, config);
	return handle_upgrading(skb, p, config);
}

/* Checks the checksum and the offload metadata. Both share one read of ip_summed, which costs a
 * helper call on Linux 6.1. */
static __always_inline bool sum_and_offload_ok(context_t *ctx, const struct fast_path *fast,
					       const struct packet *p,
					       const struct dfw_vport_config *config)
{
	const enum ip_summed summed = context_ip_summed(ctx);

	return fast_sum_ok(ctx, fast, p, config, summed) &&
	       offload_fast_ok(ctx, p, summed == CHECKSUM_PARTIAL);
}

/* Whether the vport's state allows the fast path. That path parses only Ethernet, which a device of
 * the host may lack. */
static __always_inline bool fast_path_applies(context_t *ctx, const struct dfw_vport_config *config)
{
	const __u32 flags =
		config->flags & (DFW_VPORT_READY | DFW_VPORT_HELD | DFW_VPORT_UPGRADING |
				 DFW_VPORT_HOST | DFW_VPORT_CAPTURED);

	if (likely(flags == DFW_VPORT_READY))
		return true;
	return flags == (DFW_VPORT_READY | DFW_VPORT_HOST) && has_ethernet_header(ctx);
}

/* Decides a packet for the vport in `slot`. */
static __always_inline int handle_at(context_t *ctx, const __u32 direction, __u32 slot)
{
	const struct dfw_vport_config *config;
	struct packet *p;
	struct fast_path fast;

	context_begin(ctx);
	preemption_disable();
	p = packet_enter(PACKET_INDEX_TRAFFIC, direction, slot);
	if (unlikely(!p))
		return packet_leave(TC_ACT_SHOT);
	config = vport_config(slot, p->bank);
	if (unlikely(!config))
		return drop_unready(ctx, p);
	if (likely(fast_path_applies(ctx, config) && fast_parse(ctx, &fast, p, config, direction) &&
		   sum_and_offload_ok(ctx, &fast, p, config))) {
		struct dfw_flow_entry *entry = fast_find(&fast, p, direction);

		if (likely(entry && fast_pass(p, entry, config, direction)))
			return packet_leave(TC_ACT_UNSPEC);
		if (direction == DFW_IN && unlikely(path_marked(ctx)))
			path_learn(ctx, p, config);
		/* The headers are parsed already, and the packet is neither a fragment nor ICMP. So
		 * skip dfw_parse, unless one of its checks applies. */
		if (!dhcp_server_speaks(p) && !(config->flags & DFW_VPORT_HOST) &&
		    !dns_guarded(p, config)) {
			fast_leave(ctx, p);
			packet_take_switches(p, config);
			p->parsed = STEP_GO_ON;
			return hand_over(ctx, p, DFW_SLOW_PATH_DECIDE);
		}
	}
	return hand_over(ctx, p, DFW_SLOW_PATH_PARSE);
}

static __always_inline int handle(context_t *ctx, const __u32 direction)
{
	__u32 slot;

	if (unlikely((ctx->mark | 1) == DFW_MARK_PASS))
		return handle_own(ctx, direction);
	slot = vport_slot(ctx->ifindex);
	if (unlikely(slot >= DFW_MAX_VPORTS))
		return TC_ACT_SHOT;
	return handle_at(ctx, direction, slot);
}

SEC("tc")
int dfw_out(struct __sk_buff *skb)
{
	return handle(skb, DFW_OUT);
}

SEC("tc")
int dfw_in(struct __sk_buff *skb)
{
	return handle(skb, DFW_IN);
}

/* Decides a packet for the vport that filters the host's own traffic on all devices. Frames that
 * dfw itself has made carry an skb->mark, and pass. If the device also has a guest's vport, the
 * mark is left for that vport's programs to clear. */
static __always_inline int handle_for_host(context_t *ctx, const __u32 direction)
{
	const struct dfw_host_device *device = host_device(ctx);

	/* The device was moved to another network namespace, with the programs attached. */
	if (!device)
		return TC_ACT_UNSPEC;
	if (likely((ctx->mark | 1) != DFW_MARK_PASS))
		return handle_at(ctx, direction, device->slot);
	if (vport_slot(ctx->ifindex) >= DFW_MAX_VPORTS)
		ctx->mark = 0;
	return TC_ACT_UNSPEC;
}

SEC("tc")
int dfw_host_out(struct __sk_buff *skb)
{
	return handle_for_host(skb, DFW_OUT);
}

SEC("tc")
int dfw_host_in(struct __sk_buff *skb)
{
	return handle_for_host(skb, DFW_IN);
}

/* Runs after a vport's hooks during an upgrade. Clears the skb->mark by which the new programs
 * signal their verdict to the old ones, so that other software never sees it. */
SEC("tc")
int dfw_unmark(struct __sk_buff *skb)
{
	if (skb->mark == REJECT_MARK)
		skb->mark = 0;
	return TC_ACT_UNSPEC;
}

/* Every verifier refuses this program. Only the tests of a refused datapath load it. */
SEC("?tc")
int dfw_refused(struct __sk_buff *skb)
{
	__u32 zero = 0;
	__u64 *losses = bpf_map_lookup_elem(&event_losses, &zero);

	return losses[skb->len];
}

/* An instance knows its programs by the maps that they refer to. */
static __always_inline void refer_to_instance(void)
{
	__asm__ volatile("" : : "r"(&path_state));
}

SEC("tc")
int dfw_wire_in(struct __sk_buff *skb)
{
	refer_to_instance();
	path_mark(skb);
	return TC_ACT_UNSPEC;
}

/* Hides another uplink's mark from this one's queueing discipline. */
SEC("tc")
int dfw_wire_out(struct __sk_buff *skb)
{
	refer_to_instance();
	if (path_marked(skb))
		skb->tc_index = 0;
	return TC_ACT_UNSPEC;
}

SEC("tc")
int dfw_ips_in(struct __sk_buff *skb)
{
	return inspector_receive(skb);
}

SEC("tc")
int dfw_ips_out(struct __sk_buff *skb)
{
	return inspector_transmit(skb);
}

/* Ends the flow of p->key. Returns 1, 0 if there is none, or ERRNO_BUSY. */
static __always_inline int sweep_kill(struct packet *p)
{
	int ended;

	preemption_disable();
	/* Try the half-open table first, or a flow that is moving to the confirmed table could be
	 * missed. */
	ended = flow_remove(p, true, DFW_REASON_FLOW_KILLED);
	if (ended >= 0)
		ended |= flow_remove(p, false, DFW_REASON_FLOW_KILLED);
	preemption_enable();
	return ended;
}

/* Suspends or resumes the flow of p->key. Returns as sweep_kill(). */
DFW_STEP int sweep_suspend(struct packet *p, bool suspends)
{
	struct dfw_flow_entry *entry;
	int r;

	if (!p)
		return 0;
	entry = flow_search(p->slot, &p->key, p->hash, false);
	if (!entry)
		return 0;
	preemption_disable();
	r = flow_hold(entry, &p->key);
	if (r == STEP_PASS) {
		entry->flow.generation = entry->flow.revision = 0;
		entry->flow.rule_slot = suspends ? DFW_SUSPENDED_SLOT : NO_RULE_SLOT;
		flow_unlock(entry);
	}
	preemption_enable();
	return r == STEP_PASS ? 1 : ERRNO_BUSY;
}

static long stop_at_used_page(void *map __attribute__((unused)),
			      const void *key __attribute__((unused)), void *page, void *is_used)
{
	if (page_is_empty(page))
		return 0;
	*(__u64 *)is_used = true;
	return 1;
}

/* Does either flow table of the vport have an entry? */
DFW_STEP int vport_has_flows(__u32 slot)
{
	void *table = bpf_map_lookup_elem(&half_open, &slot);
	const struct dfw_vport_state *state;
	__u64 is_used = false;

	if (!table)
		return false;
	/* Half-open flows come first, or one that is being confirmed could be missed. */
	bpf_for_each_map_elem(table, stop_at_used_page, &is_used, 0);
	state = vport_state(slot);
	return is_used || !state || state->flows || state->overflows;
}

static long stop_at_flows(__u64 index, void *first_slot)
{
	const __u32 slot = *(__u32 *)first_slot + (__u32)index;

	if (slot >= DFW_MAX_VPORTS || vport_has_flows(slot))
		return 1;
	return 0;
}

/* Returns the first slot from `slot` on whose vport has flows, or DFW_MAX_VPORTS. */
static __always_inline int find_flows(__u32 slot)
{
	const int nr_visited = bpf_loop(DFW_MAX_VPORTS + 1, stop_at_flows, &slot, 0);

	return slot + nr_visited - 1;
}

static __always_inline int begin_adoption(const struct packet *p, __u32 seconds)
{
	struct dfw_vport_state *state = vport_state(p->slot);

	if (!state)
		return ERRNO_BUSY;
	state->adopts_since_ns = p->now_ns;
	state->adopts_until_ns = p->now_ns + seconds * NS_PER_SECOND;
	state->awaits_names_until_ns = p->now_ns + DFW_AWAIT_NAMES_NS;
	return 0;
}

/* Run through BPF_PROG_RUN; the packet's bytes are a struct dfw_sweep_request. Returns the number
 * of flows removed, or ERRNO_BUSY if the flow to kill was locked. Only dfwd runs it, except for
 * DFW_SWEEP_FIND, which returns a slot and writes nothing. */
SEC("tc")
int dfw_sweep(struct __sk_buff *skb)
{
	struct dfw_sweep_request request;
	struct dfw_vport_config *config;
	struct packet *p;
	int ended;

	if (!context_load(skb, 0, &request, sizeof(request)))
		return 0;
	if (request.op == DFW_SWEEP_FIND)
		return find_flows(request.slot);
	p = packet_enter(PACKET_INDEX_SWEEP, DFW_IN, request.slot);
	if (!p)
		return 0;
	if (request.op == DFW_SWEEP_ADOPT)
		return begin_adoption(p, request.seconds);
	packet_clear(p);
	config = vport_config(p->slot, p->bank);
	if (config)
		packet_take_switches(p, config);
	p->key = request.key;
	p->hash = flow_hash(&p->key);
	p->process_runs = true;
	if (request.op == DFW_SWEEP_EXPIRED) {
		names_sweep(p, config);
		flow_shrink(p);
	}
	if (request.op == DFW_SWEEP_SUSPEND || request.op == DFW_SWEEP_RESUME)
		ended = sweep_suspend(p, request.op == DFW_SWEEP_SUSPEND);
	else
		ended = request.op == DFW_SWEEP_KILL ? sweep_kill(p) : flow_sweep(p, request.op);
	p->process_runs = false;
	return ended;
}

/* Run by dfwsyncd through BPF_PROG_RUN; the packet's bytes are a struct dfw_exchange_request. */
SEC("tc")
int dfw_exchange(struct __sk_buff *skb)
{
	struct dfw_exchange_request request;
	__u8 *process_runs = process_mark();
	struct dfw_revision current;
	int done;

	if (!process_runs || !read_active(&current) ||
	    !context_load(skb, 0, &request, sizeof(request)))
		return 0;
	*process_runs = true;
	done = exchange_all(&request, current.bank);
	*process_runs = false;
	return done;
}

/* Run by dfwd through BPF_PROG_RUN; the packet's bytes are a struct dfw_reclass_request. Returns
 * how many addresses have their new class. */
SEC("tc")
int dfw_reclass(struct __sk_buff *skb)
{
	struct dfw_reclass_entry entry;
	__u32 head[2], done = 0;

	if (!context_load(skb, 0, head, sizeof(head)))
		return 0;
	for (__u32 i = 0; i < DFW_RECLASS_MAX; i++) {
		if (i >= head[1] ||
		    !context_load(skb, sizeof(head) + i * sizeof(entry), &entry, sizeof(entry)) ||
		    !reclass(head[0], &entry))
			break;
		done++;
	}
	return done;
}

char LICENSE[] SEC("license") = "GPL";
