/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_STEERING_H
#define DFW_BPF_STEERING_H

#include "bpf/track/reopen.h"
#include "bpf/track/siblings.h"
#include "bpf/fast_path.h"
#include "bpf/inspector_quota.h"
#include "bpf/reject.h"

/*
 * Mirrors and inspects the packets that have passed, see <dfw/steering.h>.
 *
 *	inspector_admits	limits the rate of a vport's new flows
 *	steering_plan		chooses what happens to a packet, and may still drop it
 *	steering_send		tags the packet, and copies or redirects it
 *	inspector_transmit	runs at the egress of an inspector's devices
 *	inspector_receive	runs at their ingress, and returns packets to their vports
 *
 * Invariants:
 *   - A packet is tracked and counted once, before it is steered. It comes back with DFW_MARK_PASS.
 *   - A frame finds its way back only from the inspector to which its vport has just sent packets.
 *     A reset must match such a packet.
 *   - Only `fail open` lets a packet skip its inspector, and only while that is silent or full. A
 *     vport that fills its window or its quota loses packets instead.
 *   - A copy is not copied again, and neither is a packet of a mirror's tunnel.
 *   - Only bytes that have come back count towards `first`, so a blocked flow stays inspected.
 *   - Sending a copy can run these programs again, so no per-CPU data is used after it.
 */

#define PROBE_BYTES	  256 /* a packet cannot be cut before its offloaded checksum */
#define PROBE_AFTER	  (DFW_INSPECTION_WINDOW / 4)
#define RETURN_TIMEOUT_NS (2 * DFW_PROBE_TIMEOUT_NS)

static __always_inline struct dfw_steered_device *steered_device(__u32 ifindex)
{
	return bpf_map_lookup_elem(&steered_devices, &ifindex);
}

/* ---- The plan -------------------------------------------------------------------------------- */

/* Returns the flow that the inspector shall see the packet in, or NULL. A new SYN on a live flow
 * belongs to the flow beside it, so that the inspector neither refuses it nor forgets the live
 * connection. */
static __always_inline const struct dfw_flow *inspected_flow(const struct packet *p)
{
	const struct dfw_flow *flow = NULL;
	struct dfw_flow_key key;

	if (packet_reopens(p))
		flow = reopening_flow(p, NULL, &key);
	key = p->key;
	return flow ? flow : flow_find(p->slot, &key);
}

/* Returns a vport's window at an inspector's device, which is made if necessary. */
static __always_inline struct dfw_window *window_at(__u32 ifindex, __u32 tag)
{
	static const struct dfw_window empty;
	const struct dfw_window_key key = {ifindex, tag};
	struct dfw_window *window = bpf_map_lookup_elem(&inspection_windows, &key);

	if (window)
		return window;
	bpf_map_update_elem(&inspection_windows, &key, &empty, BPF_NOEXIST);
	return bpf_map_lookup_elem(&inspection_windows, &key);
}

/* Whether the vport may begin another flow under this rule, as far as its inspector goes. */
DFW_STEP int inspector_admits(const struct packet *p, const struct dfw_vport_config *config,
			      const struct dfw_rule_info *info)
{
	const struct dfw_steering *rule;
	struct dfw_window *window;

	if (!p || !config || !info)
		return false;
	if (info->new_flows && !(info->flags & DFW_RULE_LIMIT_SOURCE))
		return true;
	rule = steering_of_rule(p, info->id);
	if (!rule || !rule->inspector[DFW_IN] || !config->steering_tag)
		return true;
	window = window_at(rule->inspector[DFW_IN], config->steering_tag);
	return window && bucket_take(&window->bucket_ns, p->now_ns, DFW_INSPECTED_PER_SECOND,
				     DFW_INSPECTED_BURST);
}

/* Suricata has a reserve of sessions for each device, and a flow needs both devices. */
static __always_inline bool inspector_is_full(const struct dfw_steered_device *device, __u64 now_ns)
{
	const struct dfw_steered_device *other = steered_device(device->other);

	return dfw_inspector_is_full(device, now_ns) ||
	       (other && dfw_inspector_is_full(other, now_ns));
}

static __always_inline bool is_tcp_segment(const struct packet *p)
{
	return p->key.protocol == PROTOCOL_TCP &&
	       !(p->flags & (PACKET_ERROR | PACKET_FRAGMENT_LATER));
}

/* Remembers a TCP segment that goes to an inspector, for address_reset(). */
static __always_inline void note_segment(context_t *ctx, struct packet *p)
{
	struct dfw_segment_origin origin;
	struct dfw_segment_key key;

	if (!is_tcp_segment(p))
		return;
	key.source = *packet_source(p);
	key.destination = *packet_destination(p);
	key.source_port = p->headers.source_port;
	key.destination_port = p->headers.destination_port;
	key.ack = p->headers.tcp_ack;
	key.direction = p->direction;
	key.zero = 0;
	origin.window.ifindex = p->scratch.steering.inspector;
	origin.window.tag = p->scratch.steering.tag;
	origin.vlan = p->key.vlan;
	if (context_load_bytes(ctx, 0, origin.macs, sizeof(origin.macs)) == 0)
		bpf_map_update_elem(&inspected_segments, &key, &origin, BPF_ANY);
}

static __always_inline bool probe_is_due(const struct packet *p, const struct dfw_window *window)
{
	/* Each segment may become a probe, see probe_write(). */
	if (p->headers.segments > DFW_INSPECTION_WINDOW)
		return false;
	return window->sent - window->probed >= PROBE_AFTER ||
	       (__s64)(p->now_ns - window->probed_ns) >= (__s64)DFW_PROBE_INTERVAL_NS;
}

/* Whether the inspector may keep this packet, too, for its vport. `ifindex` is the device for
 * packets to the VM. */
static __always_inline bool is_within_quota(const struct packet *p, const struct dfw_flow *flow,
					    __u32 ifindex)
{
	const struct dfw_steered_device *device = steered_device(ifindex);
	struct dfw_window *window = window_at(ifindex, p->scratch.steering.tag);

	if (!device || !window)
		return false;
	if (p->flags & (PACKET_FRAGMENT_FIRST | PACKET_FRAGMENT_LATER) &&
	    !bucket_take(&window->fragments_ns, p->now_ns, DFW_INSPECTED_PER_SECOND,
			 DFW_INSPECTED_BURST))
		return false;
	return !flow || !is_tcp_segment(p) ||
	       quota_charge(p, flow, window, ifindex, device->outages);
}

/* Plans the packet's way through the inspector. Returns PASS or a reason to drop. */
static __always_inline int plan_inspection(context_t *ctx, struct packet *p,
					   const struct dfw_steering *rule)
{
	const bool fails_open = rule->flags & DFW_STEERING_FAILS_OPEN;
	const int without_inspector = fails_open ? VERDICT_PASS : DFW_REASON_INSPECTOR_DOWN;
	struct steering_plan *plan = &p->scratch.steering;
	struct dfw_steered_device *device;
	struct dfw_window *window;
	const struct dfw_flow *flow = inspected_flow(p);
	__u32 life = flow ? flow->inspection_serial : 0;

	if (flow && rule->first_bytes && flow->inspected_bytes >= rule->first_bytes)
		return VERDICT_PASS;
	/* After it has failed open, the inspector has missed packets of each flow. Both directions
	 * need the same tag, so they count the outages of the same device. */
	device = steered_device(rule->inspector[DFW_IN]);
	if (device && fails_open)
		life += device->outages;
	plan->flow_tag = 1 + life % DFW_VLAN_LAST;
	plan->inspector =
		p->direction == DFW_IN ? rule->inspector[DFW_IN] : rule->inspector[DFW_OUT];
	device = steered_device(plan->inspector);
	if (!device || !device->other || !plan->tag)
		return without_inspector;
	window = window_at(plan->inspector, plan->tag);
	if (!window)
		return DFW_REASON_INSPECTOR_BUSY;
	if (probe_is_due(p, window)) {
		window->probed = window->sent;
		window->probed_ns = p->now_ns;
		plan->probes = true;
	}
	if (dfw_inspector_is_down(device, p->now_ns))
		return without_inspector;
	/* A full inspector still serves the flows that it has. */
	if ((fails_open || p->decision.new_flows) && inspector_is_full(device, p->now_ns))
		return without_inspector;
	if (window->sent - window->answered + p->headers.segments > DFW_INSPECTION_WINDOW)
		return DFW_REASON_INSPECTOR_BUSY;
	if (!(rule->flags & DFW_STEERING_NO_QUOTA) &&
	    !is_within_quota(p, flow, rule->inspector[DFW_IN]))
		return DFW_REASON_INSPECTOR_BUSY;
	__sync_fetch_and_add(&window->sent, p->headers.segments);
	__sync_fetch_and_add(&device->sent, p->headers.segments);
	window->sent_ns = p->now_ns;
	window->slot = p->decision.own_slot ? p->decision.own_slot - 1 : p->slot;
	window->ifindex = ctx->ifindex;
	window->direction = p->direction;
	plan->inspects = true;
	note_segment(ctx, p);
	return VERDICT_PASS;
}

static __always_inline bool is_tunnel_end(const struct dfw_addr *address, __u16 port, __u8 protocol)
{
	const struct dfw_tunnel_end end = {*address, protocol == PROTOCOL_UDP ? port : 0, protocol};

	return bpf_map_lookup_elem(&mirror_tunnels, &end);
}

/* Whether the packet is or carries a mirror's copy. The mark ends at the first wire. The flow's key
 * also identifies a tunnel's later fragments, and the ICMP errors that quote its packets. */
static __always_inline bool is_copy(context_t *ctx, const struct packet *p)
{
	if (ctx->mark == DFW_MARK_COPY)
		return true;
	if (p->key.protocol == PROTOCOL_TCP)
		return false;
	return is_tunnel_end(&p->key.local, p->key.local_port, p->key.protocol) ||
	       is_tunnel_end(&p->key.remote, p->key.remote_port, p->key.protocol);
}

/* Fills in p->scratch.steering for a decided packet. Returns its final result. */
DFW_STEP int steering_plan(context_t *ctx, struct packet *p, const struct dfw_vport_config *config)
{
	const struct dfw_steering *rule;

	if (!p || !config)
		return DFW_REASON_INTERNAL;
	p->scratch.steering = (struct steering_plan){};
	rule = steering_of_rule(p, p->decision.rule);
	if (!rule || p->verdict != VERDICT_PASS || config->flags & DFW_VPORT_JOINING)
		return p->verdict;
	if (rule->flags & DFW_STEERING_MIRRORS && !is_copy(ctx, p)) {
		p->scratch.steering.mirrors = true;
		p->scratch.steering.mirror = config->steering_tag ? rule->mirror : 0;
		p->scratch.steering.mirror_tag = config->steering_tag;
		p->scratch.steering.segments = p->headers.segments;
	}
	if (!(rule->flags & DFW_STEERING_INSPECTS) || dfw_vport_monitors(config, p->now_ns))
		return VERDICT_PASS;
	/* A packet that a sibling has decided must come back to its own device. */
	if (p->decision.own_slot)
		config = vport_config(p->decision.own_slot - 1, p->bank);
	p->scratch.steering.tag = config ? config->steering_tag : 0;
	return plan_inspection(ctx, p, rule);
}

/* ---- To the devices -------------------------------------------------------------------------- */

static __always_inline bool tag_push(context_t *ctx, __u16 tag)
{
	return bpf_skb_vlan_push(ctx, bpf_htons(ETH_P_8021Q), tag) == 0;
}

/* Removes the frame's outer tag, and returns its VLAN; 0 if there is none, or on an error. */
static __always_inline __u32 tag_pop(context_t *ctx)
{
	__u16 vlan;

	if (!context_tag(ctx, &vlan) || bpf_skb_vlan_pop(ctx) != 0)
		return 0;
	return vlan;
}

/* Sends a copy of the frame, with this skb->mark. Returns whether the device has taken it. */
static __always_inline bool send_marked(context_t *ctx, __u32 ifindex, __u32 mark)
{
	const __u32 own_mark = ctx->mark;
	long r;

	ctx->mark = mark;
	r = bpf_clone_redirect(ctx, ifindex, 0);
	ctx->mark = own_mark;
	return r == 0;
}

/* These two return false if the frame is no longer as it was, for lack of memory. */

static __always_inline bool send_copy(context_t *ctx, const struct steering_plan *plan)
{
	struct dfw_steered_device *device = steered_device(plan->mirror);
	const bool tagged = plan->mirror && tag_push(ctx, plan->mirror_tag);
	const bool sent = tagged && send_marked(ctx, plan->mirror, DFW_MARK_COPY);

	if (device)
		__sync_fetch_and_add(sent ? &device->sent : &device->lost, plan->segments);
	return !tagged || tag_pop(ctx);
}

/* A program cannot make a frame, so a probe begins as a copy of the packet. */
static __always_inline bool send_probe(context_t *ctx, const struct steering_plan *plan)
{
	if (!tag_push(ctx, plan->tag))
		return true;
	send_marked(ctx, plan->inspector, DFW_MARK_PROBE);
	return tag_pop(ctx);
}

/* Carries out p->scratch.steering, after which `p` is undefined. `action` is the tc action of the
 * verdict. Returns the final one. It is static, because a global function cannot enable
 * preemption. */
static __noinline int steering_send(context_t *ctx, const struct packet *p, int action)
{
	const struct steering_plan plan = p->scratch.steering;
	const __u32 slot = p->slot, direction = p->direction;
	bool intact = true;

	preemption_enable();
	if (plan.mirrors && action == TC_ACT_UNSPEC)
		intact = send_copy(ctx, &plan);
	if (intact && plan.probes)
		intact = send_probe(ctx, &plan);
	if (intact && plan.inspects)
		intact = tag_push(ctx, plan.flow_tag) && tag_push(ctx, plan.tag);
	preemption_disable();
	if (!intact) {
		count_packets(vport_counters(slot, direction), DFW_REASON_INTERNAL, 1, 0);
		return TC_ACT_SHOT;
	}
	return plan.inspects ? bpf_redirect(plan.inspector, 0) : action;
}

/* Turns the copy that send_probe() has made into a probe. */
static __always_inline bool probe_write(context_t *ctx)
{
	const struct dfw_window_key key = {ctx->ifindex, tag_pop(ctx)};
	const struct dfw_window *window = bpf_map_lookup_elem(&inspection_windows, &key);
	struct dfw_inspector_probe probe = {
		.destination_prefix = bpf_htons(DFW_PROBE_PREFIX),
		.source_prefix = bpf_htons(DFW_PROBE_PREFIX),
		.tag = key.tag,
		.ethertype = bpf_htons(DFW_PROBE_ETHERTYPE),
	};

	if (!window)
		return false;
	probe.sent = window->probed;
	tag_pop(ctx); /* the guest's own, on a trunk */
	/* This fails for a tunnel's GSO frame, whose segments then are a probe each. */
	bpf_skb_change_tail(ctx, PROBE_BYTES, 0);
	return bpf_skb_store_bytes(ctx, 0, &probe, sizeof(probe), 0) == 0;
}

/* Reads the header of a probe, or of dfwd's TCP segment. Returns false for any other frame. */
static __always_inline bool probe_read(context_t *ctx, struct dfw_inspector_probe *probe)
{
	return !ctx->vlan_present && context_load_bytes(ctx, 0, probe, sizeof(*probe)) == 0 &&
	       probe->source_prefix == bpf_htons(DFW_PROBE_PREFIX);
}

static __always_inline int inspector_transmit(context_t *ctx)
{
	struct dfw_steered_device *device = steered_device(ctx->ifindex);
	struct dfw_steered_device *all = steered_device(0);
	struct dfw_inspector_probe probe;

	/* A vport without any quota left still sends probes, so this needs no dfwd. */
	if (all)
		quota_sweep(&all->swept_s);
	if (ctx->mark == DFW_MARK_PROBE && !probe_write(ctx))
		return TC_ACT_SHOT;
	if (device && !device->unanswered_since_ns && probe_read(ctx, &probe))
		device->unanswered_since_ns = context_now_ns();
	return TC_ACT_UNSPEC;
}

/* ---- The way back ---------------------------------------------------------------------------- */

static __always_inline void count_outage(struct dfw_steered_device *from,
					 struct dfw_steered_device *to)
{
	from->outages++;
	to->outages++;
}

/* Ends the wait for a frame that has left by the device `from`, and come back on `to`. Any frame
 * counts: behind a long queue, a probe may take longer than its timeout. */
static __always_inline void inspector_heard(struct dfw_steered_device *from,
					    struct dfw_steered_device *to)
{
	if (dfw_inspector_is_down(from, context_now_ns()))
		count_outage(from, to);
	from->unanswered_since_ns = 0;
}

/* Takes note of a frame of dfwd that has left by `from`, and come back on `to`. */
static __always_inline void daemon_answered(enum dfw_probe_kind kind,
					    struct dfw_steered_device *from,
					    struct dfw_steered_device *to)
{
	switch (kind) {
	case DFW_PROBE_PLAIN:
		from->answered_ns = context_now_ns();
		break;
	case DFW_PROBE_BEFORE_SYN:
		from->refused_syns++;
		break;
	case DFW_PROBE_SYN:
		if (from->refused_syns > DFW_MAX_REFUSED_SYNS)
			count_outage(from, to);
		from->refused_syns = 0;
		break;
	case DFW_PROBE_MIDSTREAM:
		from->midstream_ns = context_now_ns();
	}
}

/* Takes note of a vport's probe that has left by the device `ifindex`, and has come back. */
static __always_inline void probe_answered(const struct dfw_inspector_probe *probe, __u32 ifindex)
{
	const struct dfw_window_key key = {ifindex, probe->tag};
	struct dfw_window *window = bpf_map_lookup_elem(&inspection_windows, &key);

	/* A late probe, or one of an evicted window, names none of the waiting packets. */
	if (window && probe->sent - window->answered <= window->sent - window->answered)
		window->answered = probe->sent;
}

/* Adds the payload of a TCP or UDP packet to its flow. */
static __always_inline void count_inspected(struct packet *p, const struct dfw_vport_config *config)
{
	const bool is_tcp = p->key.protocol == PROTOCOL_TCP;
	const __u32 header_bytes = is_tcp ? p->headers.tcp_header_bytes : sizeof(struct udp);
	struct dfw_flow *flow;

	if (p->headers.l4_bytes <= header_bytes)
		return;
	/* A SYN may have had the tag of another flow, which the inspector has not blocked. */
	if (is_tcp && p->headers.tcp_flags & TCP_SYN)
		return;
	flow = flow_find(config->next_sibling ? slot_with_flow(p, config) : p->slot, &p->key);
	if (!flow || flow_hold(p, flow) != LOCK_TAKEN)
		return;
	flow->inspected_bytes += p->headers.l4_bytes - header_bytes;
	flow_unlock(flow);
}

/* Returns the window if its vport has just sent a packet, or else NULL. An inspector that has hung
 * must not deliver packets of an earlier policy. */
static __always_inline const struct dfw_window *recent_window(const struct dfw_window_key *key)
{
	const struct dfw_window *window = bpf_map_lookup_elem(&inspection_windows, key);

	if (!window || (__s64)(context_now_ns() - window->sent_ns) > (__s64)RETURN_TIMEOUT_NS)
		return NULL;
	return window;
}

/* Returns a frame to the vport of a window: in the direction of the window's packets, or with
 * `to_sender` against it. `flow_tag` is 0 for a frame that the inspector has made. */
static __always_inline bool return_to_vport(context_t *ctx, const struct dfw_window_key key,
					    __u32 flow_tag, bool to_sender)
{
	const struct dfw_window *window = recent_window(&key);
	const struct dfw_vport_config *config = NULL;
	const __u32 came_back_on = ctx->ifindex;
	struct fast_path fast;
	struct packet *p;
	__u32 direction;

	if (!window)
		return false;
	/* A packet socket leaves the headers of a jumbo frame outside the linear part. */
	if (context_bytes(ctx) > PROBE_BYTES)
		bpf_skb_pull_data(ctx, PROBE_BYTES);
	direction = to_sender ? !window->direction : window->direction & 1;
	preemption_disable();
	p = packet_enter(PACKET_INDEX_TRAFFIC, direction, window->slot);
	if (p)
		config = vport_config(p->slot, p->bank);
	if (config && config->steering_tag == key.tag &&
	    fast_parse(ctx, &fast, p, config, direction)) {
		const __u32 to_vm = direction == DFW_IN ? key.ifindex : came_back_on;

		if (fast.protocol == PROTOCOL_TCP)
			quota_refund(ctx, p, to_vm, key.tag, flow_tag);
		count_inspected(p, config);
	}
	preemption_enable();
	if (!config || config->steering_tag != key.tag)
		return false;
	/* A copy does not belong to the inspector's socket. The frame itself would fill that
	 * socket's buffer while it waits behind one vport's rate limit, and so stop all others. */
	ctx->mark = DFW_MARK_PASS;
	return bpf_clone_redirect(ctx, window->ifindex,
				  is_at_egress(config, direction) ? 0 : BPF_F_INGRESS) == 0;
}

/* Reads the addresses of a plain TCP packet. Returns the offset of its TCP header, or 0. */
static __always_inline __u32 read_segment_addresses(context_t *ctx, struct dfw_segment_key *key)
{
	union {
		struct ip4 v4;
		struct ip6 v6;
	} ip;
	__be16 type;

	if (context_load_bytes(ctx, offsetof(struct ethernet, type), &type, sizeof(type)) < 0 ||
	    context_load_bytes(ctx, ETHERNET_BYTES, &ip, sizeof(ip)) < 0)
		return 0;
	if (type == bpf_htons(ETH_P_IPV6) && ip.v6.next_header == PROTOCOL_TCP) {
		key->source = ip.v6.source;
		key->destination = ip.v6.destination;
		return ETHERNET_BYTES + sizeof(ip.v6);
	}
	if (type != bpf_htons(ETH_P_IP) || ip.v4.protocol != PROTOCOL_TCP)
		return 0;
	addr_from_v4(&key->source, ip.v4.source);
	addr_from_v4(&key->destination, ip.v4.destination);
	return ETHERNET_BYTES + (ip.v4.version_ihl & 0xf) * 4;
}

static __always_inline const struct dfw_segment_origin *recent_segment(struct dfw_segment_key *key,
								       __u32 direction)
{
	const struct dfw_segment_origin *origin;

	key->direction = direction;
	origin = bpf_map_lookup_elem(&inspected_segments, key);
	return origin && recent_window(&origin->window) ? origin : NULL;
}

enum reset_target { RESETS_NOBODY, RESETS_SENDER, RESETS_RECEIVER };

/* Gives an inspector's reset the MACs and the VLAN of the segment that has caused it, and finds
 * that segment's window, at a vport that the reset would pass in `direction`. Returns an enum
 * reset_target. */
DFW_STEP int address_reset(context_t *ctx, __u32 direction, struct dfw_window_key *window)
{
	const struct dfw_segment_origin *origin;
	enum reset_target target = RESETS_SENDER;
	struct dfw_segment_key same = {}, opposite = {};
	const __u32 offset = read_segment_addresses(ctx, &same);
	struct tcp tcp;

	if (!window || !offset || context_load_bytes(ctx, offset, &tcp, sizeof(tcp)) < 0 ||
	    !(tcp.flags & TCP_RST))
		return RESETS_NOBODY;
	same.source_port = bpf_ntohs(tcp.source);
	same.destination_port = bpf_ntohs(tcp.destination);
	same.ack = bpf_ntohl(tcp.ack);
	opposite.source = same.destination;
	opposite.destination = same.source;
	opposite.source_port = same.destination_port;
	opposite.destination_port = same.source_port;
	opposite.ack = bpf_ntohl(tcp.seq);
	origin = recent_segment(&opposite, !direction);
	if (!origin) {
		origin = recent_segment(&same, direction);
		target = RESETS_RECEIVER;
	}
	if (!origin || bpf_skb_store_bytes(ctx, 0, origin->macs, sizeof(origin->macs), 0) < 0)
		return RESETS_NOBODY;
	if (target == RESETS_SENDER && !frame_swap(ctx, 0, sizeof(origin->macs) / 2))
		return RESETS_NOBODY;
	if (origin->vlan && !tag_push(ctx, origin->vlan))
		return RESETS_NOBODY;
	*window = origin->window;
	return target;
}

/* Delivers a frame of the inspector: a guest's that has left by the device `ifindex`, or an
 * untagged reset that the inspector has made for a signature with `reject`. */
static __always_inline bool return_frame(context_t *ctx, __u32 ifindex)
{
	struct dfw_window_key key = {ifindex, tag_pop(ctx)};
	const __u32 flow_tag = key.tag ? tag_pop(ctx) : 0;
	bool to_sender = false;

	if (!key.tag) {
		enum reset_target target = address_reset(ctx, DFW_IN, &key);

		/* The receiver's own vport comes first, since its inspector would drop the
		 * reset. */
		if (target == RESETS_NOBODY)
			target = address_reset(ctx, DFW_OUT, &key);
		if (target == RESETS_NOBODY)
			return false;
		to_sender = target == RESETS_SENDER;
	} else if (!flow_tag) {
		return false;
	}
	return return_to_vport(ctx, key, flow_tag, to_sender);
}

static __always_inline int inspector_receive(context_t *ctx)
{
	struct dfw_steered_device *to = steered_device(ctx->ifindex);
	struct dfw_steered_device *from = to ? steered_device(to->other) : NULL;
	const bool is_tagged = ctx->vlan_present;
	struct dfw_inspector_probe probe;

	if (!to || !from)
		return TC_ACT_SHOT;
	if (probe_read(ctx, &probe)) {
		if (probe.tag)
			probe_answered(&probe, to->other);
		else
			daemon_answered(probe.sent, from, to);
	} else if (return_frame(ctx, to->other)) {
		if (is_tagged)
			__sync_fetch_and_add(&from->returned, 1);
	} else {
		__sync_fetch_and_add(&from->lost, 1);
		return TC_ACT_SHOT;
	}
	inspector_heard(from, to);
	return TC_ACT_SHOT;
}

#endif
