/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_VERDICT_H
#define DFW_BPF_VERDICT_H

#include "bpf/classify.h"
#include "bpf/parse/packet.h"

/* Counters and events. Every verdict ends here.
 *
 * Both are per vport, the firewall's port of one NIC. */

#define NS_PER_SECOND 1000000000ULL

/*
 * A token bucket by virtual scheduling (GCRA, ITU-T I.371 annex A). *bucket is the time at which
 * the next packet is due; up to `burst` packets may come early. A race may pass an extra packet,
 * never one fewer.
 *
 *	bucket_next	returns the bucket after one more packet, at one per `step` ns; 0: no token
 *	bucket_due	does the same for a rate of `per_second`
 *	bucket_take	takes a token if there is one
 */
static __always_inline __u64 bucket_next(__u64 bucket, __u64 now, __u64 step, __u64 burst)
{
	/* The bucket was idle, or was written at another rate. */
	if (bucket < now || bucket > now + (burst + 1) * step)
		bucket = now;
	return bucket > now + burst * step ? 0 : bucket + step;
}

static __always_inline __u64 bucket_due(__u64 bucket, __u64 now, __u64 per_second, __u64 burst)
{
	return bucket_next(bucket, now, NS_PER_SECOND / per_second, burst);
}

static __always_inline bool bucket_take(__u64 *bucket, __u64 now, __u64 per_second, __u64 burst)
{
	__u64 due = bucket_due(*bucket, now, per_second, burst);

	if (!due)
		return false;
	*bucket = due;
	return true;
}

/* Returns the vport's counters by reason for one direction. */
static __always_inline struct dfw_direction_counters *vport_counters(__u32 slot, __u32 direction)
{
	void *inner = bpf_map_lookup_elem(&counters, &slot);

	direction &= 1;
	return likely(inner) ? bpf_map_lookup_elem(inner, &direction) : NULL;
}

static __always_inline void count_packets(struct dfw_direction_counters *of_direction, __u32 reason,
					  __u32 segments, __u32 bytes)
{
	struct dfw_reason_counter *counter;

	barrier_var(reason); /* the verifier must see the bound on the register that is used */
	if (!of_direction || reason >= DFW_REASON_COUNT)
		return;
	counter = (struct dfw_reason_counter *)of_direction + reason;
	counter->packets += segments;
	counter->bytes += bytes;
}

static __always_inline void count_reason(struct packet *p, __u32 reason)
{
	count_packets(vport_counters(p->slot, p->direction), reason, p->headers.segments,
		      p->headers.bytes);
}

/* Counts a new flow, so that dfwd knows how many its flow log has missed: see
 * loader/flowlog/scan.h. */
static __always_inline void count_new_flow(const struct packet *p, __u8 initiator)
{
	struct dfw_direction_counters *of_direction = vport_counters(p->slot, initiator);

	if (of_direction)
		of_direction->begun.flows++;
}

/* Returns the vport's map of hits by rule. */
static __always_inline void *vport_hits(const struct packet *p)
{
	__u32 index = p->slot * DFW_BANKS + (p->bank & 1);

	return bpf_map_lookup_elem(&hits, &index);
}

/* The number of shards of the rule counters, if CPUs must share them. dfwd sets it to 0 if each CPU
 * has its own, which then needs no atomic operations, see preemption.h. */
const volatile __u32 shared_parts = DFW_HITS_PARTS;

static __always_inline void hits_add(__u64 *counter, __u64 amount)
{
	if (shared_parts)
		__sync_fetch_and_add(counter, amount);
	else
		*counter += amount;
}

/* Counts a hit of the rule at `rule_slot`. `new_flows`: how many flows the packet has begun. */
static __always_inline void count_hit(void *hits_of_vport, const struct packet *p,
				      const struct dfw_vport_config *config, __u32 direction,
				      __u32 rule_slot, __u32 new_flows)
{
	struct dfw_rule_hits *of_rule;
	__u32 index;

	if (!hits_of_vport || rule_slot == NO_RULE_SLOT)
		return;
	index = bpf_get_smp_processor_id() & (shared_parts - 1);
	index = index * config->hits_count + config->hits_base[direction & 1] + rule_slot;
	of_rule = bpf_map_lookup_elem(hits_of_vport, &index);
	if (!of_rule)
		return;
	hits_add(&of_rule->packets, p->headers.segments);
	hits_add(&of_rule->bytes, p->headers.bytes);
	if (new_flows)
		hits_add(&of_rule->flows, new_flows);
	of_rule->last_hit_ns = p->now_ns;
}

static __always_inline void count_rule(const struct packet *p,
				       const struct dfw_vport_config *config)
{
	count_hit(vport_hits(p), p, config, p->decision.rule_direction, p->decision.rule_slot,
		  p->decision.new_flows);
}

/* Counts an event that was lost to a full ring. */
static __always_inline void event_lost(void)
{
	__u32 zero = 0;
	__u64 *losses = bpf_map_lookup_elem(&event_losses, &zero);

	if (losses)
		/* atomic, since a packet may interrupt the garbage collector */
		__sync_fetch_and_add(losses, 1);
}

#define RESERVED_EVENTS_PER_SECOND 50
#define RESERVED_EVENTS_BURST	   50

/* Reserves a record in the event ring buffer, or returns NULL. Once the ring is three quarters
 * full, each vport is rate-limited, so that a flood at one vport leaves space for the others. */
static __always_inline void *event_reserve(__u32 slot, __u64 bytes)
{
	if (unlikely(bpf_ringbuf_query(&events, BPF_RB_AVAIL_DATA) > DFW_EVENTS_BYTES / 4 * 3)) {
		struct dfw_vport_state *state = vport_state(slot);

		if (!state || !bucket_take(&state->bucket_events_ns, context_now_ns(),
					   RESERVED_EVENTS_PER_SECOND, RESERVED_EVENTS_BURST))
			return NULL;
	}
	return bpf_ringbuf_reserve(&events, bytes, 0);
}

/* Waking the reader costs more than writing the record, so it happens only when the ring begins to
 * fill. Otherwise dfwd polls, often enough for a human reader. */
static __always_inline void event_submit(struct dfw_event *event)
{
	__u64 waiting = bpf_ringbuf_query(&events, BPF_RB_AVAIL_DATA);
	bool filling = waiting > DFW_EVENTS_BYTES / 4 && waiting < DFW_EVENTS_BYTES / 4 + 4096;
	bool urgent = event->type == DFW_EVENT_SEEN; /* a migrating VM is waiting for it */

	bpf_ringbuf_submit(event, filling || urgent ? BPF_RB_FORCE_WAKEUP : BPF_RB_NO_WAKEUP);
}

#define LIMITED_EVENTS_PER_SECOND 250
#define LIMITED_EVENTS_BURST	  200

/* Limits the rate of per-packet events. Each vport has its own limit on each CPU. Returns how many
 * events were suppressed before this one, or -1 to suppress it. */
static __always_inline __s64 event_limit(const struct packet *p)
{
	struct dfw_direction_counters *own = vport_counters(p->slot, DFW_IN);
	__u32 suppressed;

	if (!own)
		return -1;
	if (!bucket_take(&own->events.bucket_ns, p->now_ns, LIMITED_EVENTS_PER_SECOND,
			 LIMITED_EVENTS_BURST)) {
		own->events.suppressed++;
		return -1;
	}
	suppressed = own->events.suppressed;
	own->events.suppressed = 0;
	return suppressed;
}

static __always_inline void event_describe(struct dfw_event *event, const struct packet *p,
					   __u32 type, __u32 reason)
{
	event->time_ns = p->now_ns;
	event->slot = p->slot;
	event->rule = p->decision.rule;
	event->generation = p->generation;
	event->ethertype = p->headers.ethertype;
	event->type = type;
	event->direction = p->direction;
	event->action = p->decision.action;
	event->reason = reason;
	event->tcp_flags = p->headers.tcp_flags;
	event->initiator = p->direction;
	/* means nothing in any event but DIFFERS */
	event->staged_policy_rule = p->scratch.staged_policy_rule;
	event->server_name = p->decision.server_name;
	event->key = p->key;
}

static __always_inline void event_describe_flow(struct dfw_event *event,
						const struct dfw_flow *flow)
{
	event->state = flow->state;
	event->half_open = dfw_flow_is_half_open(flow);
	event->initiator = flow->initiator;
	event->rule = flow->rule;
	event->would_drop = flow->on_change == DFW_ON_CHANGE_MONITORED;
	event->server_name = dfw_flow_hello(flow);
	dfw_event_set_times(event, flow);
	for (int leg = 0; leg < DFW_LEGS; leg++) {
		event->packets[leg] = flow->legs[leg].packets;
		event->bytes[leg] = flow->legs[leg].bytes;
	}
}

/* Writes an event about the packet and, when given, its flow. Returns 1, or 0 if it is lost. */
DFW_STEP int event_packet(struct packet *p, __u32 type, __u32 reason, struct dfw_flow *flow)
{
	struct dfw_event *event;

	if (!p)
		return 0;
	event = event_reserve(p->slot, sizeof(*event));
	if (!event) {
		event_lost();
		return 0;
	}
	__builtin_memset(event, 0, sizeof(*event));
	event_describe(event, p, type, reason);
	__builtin_memcpy(event->mac, p->headers.source_mac, sizeof(event->mac));
	if (flow)
		event_describe_flow(event, flow);
	event_submit(event);
	return 1;
}

/* Like event_capture, on a device without Ethernet headers. Readers expect one, so the IP packet is
 * put behind a header without addresses. */
static __always_inline void event_capture_ip(struct dfw_packet_event *record, context_t *ctx,
					     const struct packet *p)
{
	const __u32 bytes = context_bytes(ctx) - p->headers.l3_offset;
	const __u32 max = DFW_EVENT_FRAME_BYTES - ETHERNET_BYTES;
	__u64 last = (bytes < max ? bytes : max) - 1;

	record->frame_bytes = ETHERNET_BYTES + bytes;
	record->frame[ETHERNET_BYTES - 2] = p->headers.ethertype >> 8;
	record->frame[ETHERNET_BYTES - 1] = p->headers.ethertype;
	barrier_var(last);
	if (last < max && context_load_bytes(ctx, p->headers.l3_offset,
					     record->frame + ETHERNET_BYTES, last + 1) == 0)
		record->captured = ETHERNET_BYTES + last + 1;
}

/* Copies as much of the frame's start as fits. */
static __always_inline void event_capture(struct dfw_packet_event *record, context_t *ctx)
{
	__u32 bytes = context_bytes(ctx), captured = bytes;

	record->frame_bytes = bytes;
	if (captured > DFW_EVENT_FRAME_BYTES)
		captured = DFW_EVENT_FRAME_BYTES;
	/* Linux 6.1 must see each bound separately, on the register that is passed. */
	barrier_var(captured);
	if (captured < ETHERNET_BYTES)
		return;
	barrier_var(captured);
	if (captured <= DFW_EVENT_FRAME_BYTES &&
	    context_load_bytes(ctx, 0, record->frame, captured) == 0)
		record->captured = captured;
}

static __always_inline bool reason_is_of_dns(__u32 reason)
{
	return reason == DFW_REASON_DNS_NAME || reason == DFW_REASON_DNS_UNREADABLE;
}

/* Writes an event with the start of the packet's frame, and with the name `asked` unless that is
 * NULL. */
static __always_inline int event_frame(context_t *ctx, struct packet *p, __u32 type, __u32 reason,
				       __u32 suppressed, const struct dfw_asked_name *asked)
{
	struct dfw_packet_event *record =
		event_reserve(p->slot, asked ? sizeof(struct dfw_query_event) : sizeof(*record));

	if (!record) {
		event_lost();
		return 0;
	}
	__builtin_memset(record, 0, sizeof(*record));
	event_describe(&record->event, p, type, reason);
	record->event.initiator = p->decision.rule_direction;
	record->event.suppressed = suppressed;
	record->event.would_drop = !!p->decision.would_drop;
	if (asked)
		((struct dfw_query_event *)record)->name = *asked;
	if (unlikely(p->headers.no_ethernet))
		event_capture_ip(record, ctx, p);
	else
		event_capture(record, ctx);
	/* Take the source MAC from the frame, since the fast path does not set
	 * p->headers.source_mac. */
	__builtin_memcpy(record->event.mac, record->frame + sizeof(record->event.mac),
			 sizeof(record->event.mac));
	event_submit(&record->event);
	return 0;
}

/* Reports a decision as DFW_EVENT_VERDICT or DFW_EVENT_DROP. */
DFW_STEP int event_decision(context_t *ctx, struct packet *p, __u32 type, __u32 reason)
{
	__s64 suppressed = p ? event_limit(p) : -1;

	return !p || suppressed < 0 ? 0 : event_frame(ctx, p, type, reason, suppressed, NULL);
}

/* Reports a sample of the packets that a staged policy decides differently. */
static __always_inline int event_differs(context_t *ctx, struct packet *p, __u32 reason)
{
	return event_frame(ctx, p, DFW_EVENT_DIFFERS, reason, 0, NULL);
}

/* Reports a packet that a rule logs or that a staged policy samples, regardless of its verdict. */
static __always_inline void event_wanted(context_t *ctx, struct packet *p, __u32 reason)
{
	if (p->decision.differs)
		event_differs(ctx, p, reason);
	if (p->decision.log)
		event_decision(ctx, p, DFW_EVENT_VERDICT, reason);
	else if (reason != DFW_REASON_PASSED)
		event_decision(ctx, p, DFW_EVENT_DROP, reason);
}

/* Has anybody subscribed to flow events of this type? */
static __always_inline bool event_heard(__u32 type)
{
	__u32 zero = 0, *heard = bpf_map_lookup_elem(&listeners, &zero);

	return heard && *heard & 1U << type;
}

static __always_inline bool flows_are_exported(void)
{
	return event_heard(DFW_EVENT_FLOW_READ);
}

/* Like event_packet, for a flow that begins, is confirmed or ends. The event costs more than
 * creating the flow, so it is written only if somebody has subscribed to its type. */
static __always_inline void event_flow(struct packet *p, __u32 type, __u32 reason,
				       struct dfw_flow *flow)
{
	if (unlikely(event_heard(type)))
		event_packet(p, type, reason, flow);
}

/* Reserves and fills the event of a flow that no packet has caused. Returns NULL if it is lost. */
static __always_inline struct dfw_event *event_of_flow(__u32 slot, __u32 type,
						       const struct dfw_flow_key *key,
						       const struct dfw_flow *flow)
{
	struct dfw_event *event = event_reserve(slot, sizeof(*event));

	if (!event) {
		event_lost();
		return NULL;
	}
	__builtin_memset(event, 0, sizeof(*event));
	event->time_ns = context_now_ns();
	event->slot = slot;
	event->generation = flow->generation;
	event->type = type;
	event->direction = flow->initiator;
	event->action = DFW_ACTION_ALLOW;
	event->key = *key;
	event_describe_flow(event, flow);
	return event;
}

/* Reports the end of a locked flow that is evicted, or that another host removes. A single request
 * with its reply ends half-open, since the client sends nothing that would confirm the flow. Other
 * half-open flows are only counted when they are evicted: a flood would fill the ring with them. */
DFW_STEP int event_flow_ended(__u32 slot, const struct dfw_flow_key *key,
			      const struct dfw_flow *flow, bool is_evicted)
{
	struct dfw_vport_state *state;
	struct dfw_event *event;

	if (!key || !flow || dfw_key_is_auxiliary(key) || dfw_key_is_reopening(key))
		return 0;
	if (is_evicted && dfw_flow_is_half_open(flow) &&
	    (key->protocol == PROTOCOL_TCP || key->protocol == PROTOCOL_SCTP ||
	     !flow->legs[DFW_REPLY].packets)) {
		state = vport_state(slot);
		if (state)
			__sync_fetch_and_add(&state->flows_unreported, 1);
		return 0;
	}
	if (!event_heard(DFW_EVENT_FLOW_CLOSED))
		return 0;
	event = event_of_flow(slot, DFW_EVENT_FLOW_CLOSED, key, flow);
	if (!event)
		return 0;
	event->evicted = is_evicted;
	event_submit(event);
	return 0;
}

/* An event does not name the service of an adopted or a related flow, and a copy has begun on
 * another host. */
static __always_inline bool flow_can_be_logged_by_event(const struct dfw_flow *flow)
{
	return flow->start == DFW_START_SEEN && !(flow->flags >> DFW_FLOW_HELPER_SHIFT) &&
	       !(flow->leg_flags[DFW_ORIG] & DFW_LEG_RESYNC) && dfw_flow_has_verdict(flow);
}

#define SCANNED_WITHIN_NS   (30 * NS_PER_SECOND)
#define LAPSED_EVENTS_BURST 20

/* Whether the flow history gets an event for a flow that its scans may not have read in full.
 *
 * A change ends only the flows that exist, each once, so those events need no limit. Traffic can
 * end flows without bound. Its events share the limit of drops, and leave most of that burst to
 * them. Beyond the limit, `untold_ns` lets the next scan find out whether it has missed any. */
static __always_inline bool lapsed_flow_is_told(__u32 slot, const struct dfw_flow *flow,
						bool is_by_change)
{
	const __u64 now_ns = context_now_ns(), step_ns = NS_PER_SECOND / LIMITED_EVENTS_PER_SECOND;
	struct dfw_direction_counters *own;
	struct dfw_vport_state *state;

	if (flow->last_seen_ns + SCANNED_WITHIN_NS < now_ns)
		return false;
	if (is_by_change)
		return true;
	own = vport_counters(slot, DFW_IN);
	if (own && own->events.bucket_ns <= now_ns + LAPSED_EVENTS_BURST * step_ns &&
	    bucket_take(&own->events.bucket_ns, now_ns, LIMITED_EVENTS_PER_SECOND,
			LIMITED_EVENTS_BURST))
		return true;
	state = vport_state(slot);
	if (state && state->untold_ns < flow->last_seen_ns)
		state->untold_ns = flow->last_seen_ns;
	return false;
}

/* Reports the end of a locked flow that has expired, that a change ends, or whose key a new flow
 * takes. */
DFW_STEP int event_flow_lapsed(__u32 slot, const struct dfw_flow_key *key,
			       const struct dfw_flow *flow, bool is_by_change)
{
	struct dfw_event *event;
	bool is_logged;

	if (!key || !flow || dfw_key_is_auxiliary(key) || dfw_key_is_reopening(key))
		return 0;
	is_logged = flow_can_be_logged_by_event(flow);
	if (!event_heard(DFW_EVENT_FLOW_CLOSED) &&
	    !(is_logged && lapsed_flow_is_told(slot, flow, is_by_change)))
		return 0;
	event = event_of_flow(slot, DFW_EVENT_FLOW_CLOSED, key, flow);
	if (!event)
		return 0;
	event->lapsed = is_logged;
	event_submit(event);
	return 0;
}

static __always_inline __u64 excess_over(__u64 count, __u64 other)
{
	return count > other ? count - other : 0;
}

/* Reports the counts that another host's copy of a flow is about to bring, so that this host does
 * not export or log them again. `here` is the locked flow that it is merged into, or NULL. */
DFW_STEP int event_flow_copied(const struct dfw_vport_config *config,
			       const struct dfw_flow_key *key, const struct dfw_flow *theirs,
			       const struct dfw_flow *here)
{
	struct dfw_event *event;

	/* In an upgrade the flows come from this host. */
	if (!config || !key || !theirs || config->flags & DFW_VPORT_JOINING ||
	    dfw_key_is_auxiliary(key) || !event_heard(DFW_EVENT_FLOW_COPIED))
		return 0;
	event = event_of_flow(config->slot, DFW_EVENT_FLOW_COPIED, key, theirs);
	if (!event)
		return 0;
	if (here) {
		event->type = DFW_EVENT_FLOW_MERGED;
		for (int leg = 0; leg < DFW_LEGS; leg++) {
			event->packets[leg] =
				excess_over(event->packets[leg], here->legs[leg].packets);
			event->bytes[leg] = excess_over(event->bytes[leg], here->legs[leg].bytes);
		}
	}
	event_submit(event);
	return 0;
}

#define SEEN_EVENT_NS (NS_PER_SECOND / 10)

/* Reports that a VM sends while its vport is still closed for a migration. The migration waits for
 * this sign that the VM runs here. */
static __always_inline void event_seen(struct packet *p)
{
	struct dfw_vport_state *state = vport_state(p->slot);

	if (!state || p->now_ns - state->seen_ns < SEEN_EVENT_NS)
		return;
	state->seen_ns = p->now_ns;
	event_packet(p, DFW_EVENT_SEEN, DFW_REASON_MOVING, NULL);
}

#endif
