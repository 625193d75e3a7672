/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_FLOW_H
#define DFW_BPF_FLOW_H

#include "change.h"
#include "tombstone.h"
#include "bpf/guard/spoof.h"
#include "overflow.h"
#include "sctp.h"
#include "tcp.h"
#include "bpf/verdict.h"

/*
 * The flows of a vport.
 *
 * A flow begins in the table `half_open`, where newer flows may evict it. It moves to `flows` when
 * it is confirmed: when its initiator has shown that it receives the answers. So a flood of first
 * packets evicts only half-open flows, even if the VM answers each packet. A flow leaves `flows`
 * when it expires, ends or is denied; it is never evicted. Both tables grow, see overflow.h.
 *
 * A table consists of pages of entries. `half_open` also holds auxiliary entries, which are not
 * flows: expectations, resolved DNS names and parser state. A sweep is a garbage collection pass. A
 * helper parses a protocol that opens related flows, such as FTP. A tombstone records that a flow
 * has ended, so that it is not created again.
 *
 * Invariants, in addition to those of table.h:
 *   - A flow changes only under its `lock`, except for `revision` (DFW_SWEEP_STALE).
 *   - DEAD is final, and is set before the entry is freed. A caller that finds DEAD under the lock
 *     looks the key up again.
 *   - During confirmation the half-open entry stays locked from before the copy is visible in
 *     `flows` until the entry is DEAD. So no update is lost and no packet misses both.
 *   - The lock order is: half-open entry, page, confirmed entry.
 *   - An expired flow never matches. The packet that finds it removes it.
 *   - An unanswered SYN may make a half-open flow with the key of a confirmed one. Packets use the
 *     confirmed flow until it gives way (flow_give_way).
 *
 * A flow is "over" when its connection has ended, but its entry stays for late packets.
 */

enum track_result {
	TRACK_RETRY = -2,   /* the entry died meanwhile: look again */
	TRACK_RESTART = -3, /* the packet must be decided as the first of a new flow */
	TRACK_FULL = -4,    /* the flow is confirmed, but the vport's quota is full */
	TRACK_CONFIRM = -5, /* the packet confirms its flow: call flow_confirm, still locked */
};

/* Is the flow's verdict from the rules that are active now? */
static __always_inline bool flow_stamped(const struct packet *p, const struct dfw_flow *flow)
{
	return flow->generation == p->generation && flow->revision == p->revision;
}

static __always_inline void flow_stamp(const struct packet *p, struct dfw_flow *flow)
{
	flow->generation = p->generation;
	flow->revision = p->revision;
}

/* Returns the flow's enum dfw_helper. */
static __always_inline __u32 flow_helper(const struct dfw_flow *flow)
{
	return flow->flags >> DFW_FLOW_HELPER_SHIFT;
}

#define DNS_PORT 53

#define DNS_GUARD_FLAGS (DFW_VPORT_GUARDS_DNS | DFW_VPORT_STAGED_POLICY)

/* Is this a packet from the VM to port 53 that the DNS query filter must check? p->key must be
 * complete. */
static __always_inline bool dns_guarded(const struct packet *p,
					const struct dfw_vport_config *config)
{
	return unlikely(config->flags & DNS_GUARD_FLAGS) && p->direction == DFW_OUT &&
	       p->key.remote_port == DNS_PORT &&
	       (p->key.protocol == PROTOCOL_UDP || p->key.protocol == PROTOCOL_TCP);
}

/* Returns the end that connected to the helper's port, in this flow or in the control flow that
 * expected it. */
static __always_inline __u32 flow_requester(const struct dfw_flow *flow)
{
	__u32 helper = flow_helper(flow);

	return helper == DFW_HELPER_FTP_BACK || helper == DFW_HELPER_SIP_BACK ? !flow->initiator
									      : flow->initiator & 1;
}

/* Returns the helper that a rule must have to expect a flow with `helper`. */
static __always_inline __u32 control_helper(__u32 helper)
{
	if (helper == DFW_HELPER_FTP_BACK)
		return DFW_HELPER_FTP;
	if (helper == DFW_HELPER_SIP_STREAM || helper == DFW_HELPER_SIP_BACK)
		return DFW_HELPER_SIP;
	return helper;
}

/* Switches payload parsing on or off for a flow that gets `helper`. Not for expected flows. */
static __always_inline void flow_read_text(struct dfw_flow *flow, __u32 helper)
{
	for (int leg = 0; leg < DFW_LEGS; leg++)
		if (helper == DFW_HELPER_FTP || helper == DFW_HELPER_SIP ||
		    helper == DFW_HELPER_DNS)
			flow->leg_flags[leg] |= DFW_LEG_LINE;
		else
			flow->leg_flags[leg] &= ~DFW_LEG_LINE;
}

/* The slow part of rule_helper, for a rule with helpers or for DNS. */
DFW_STEP int rule_find_helper(const struct dfw_rule_info *info,
			      const struct dfw_vport_config *config, __u32 protocol,
			      __u32 destination_port, __u32 requester)
{
	const __u32 by = protocol == PROTOCOL_TCP   ? DFW_HELPER_TCP
			 : protocol == PROTOCOL_UDP ? DFW_HELPER_UDP
						    : 0;

	if (!info || !config || dfw_rule_has_server_name(info))
		return DFW_HELPER_NONE;
	for (int i = 0; i < DFW_HELPER_PORTS; i++) {
		const struct dfw_helper_ports *ports = &info->helpers[i];

		if (ports->kind & by && destination_port - ports->first <= ports->more)
			return ports->kind & DFW_HELPER_MASK;
	}
	return by && destination_port == DNS_PORT && requester == DFW_OUT &&
			       (config->flags & DFW_VPORT_NAMES ||
				config->profile.flags & DFW_PROFILE_LEARN_NAMES)
		       ? DFW_HELPER_DNS
		       : DFW_HELPER_NONE;
}

/* Returns the rule's helper for connections that the end `requester` opens to this port. */
static __always_inline __u8 rule_helper(const struct dfw_rule_info *info,
					const struct dfw_vport_config *config, __u8 protocol,
					__u16 destination_port, __u32 requester)
{
	if (likely(!(info->flags & DFW_RULE_HELPERS) && destination_port != DNS_PORT))
		return DFW_HELPER_NONE;
	return rule_find_helper(info, config, protocol, destination_port, requester);
}

/* Locks an entry that was found for `key`. Returns PASSED if the entry is alive and still has that
 * key. Otherwise returns TRACK_RETRY or a reason to drop, with the entry unlocked. */
static __always_inline int flow_hold(struct dfw_flow_entry *entry, const struct dfw_flow_key *key)
{
	if (!lock_take(&entry->flow.lock))
		return DFW_REASON_FLOW_BUSY;
	if (likely(entry->flow.state != DFW_FLOW_DEAD && flow_key_equal(&entry->key, key)))
		return STEP_PASS;
	lock_free(&entry->flow.lock);
	return TRACK_RETRY;
}

static __always_inline void flow_unlock(struct dfw_flow_entry *entry)
{
	lock_free(&entry->flow.lock);
}

static __always_inline bool flow_expired(const struct dfw_vport_config *config,
					 const struct dfw_flow *flow, __u64 now_ns)
{
	__u32 state = flow->state;

	if (state == DFW_FLOW_DEAD || state >= DFW_FLOW_STATES)
		return true;
	barrier_var(state); /* the verifier must see a bound on the register that is used */
	state %= DFW_FLOW_STATE_CAPACITY;
	/* The clock is coarse: another CPU's timestamp may be ahead of now_ns. */
	return (__s64)(now_ns - flow->last_seen_ns) > (__s64)config->profile.timeouts_ns[state];
}

/*
 * A flow is over when both ends have closed it, one end has reset it, or a query was answered and
 * nothing followed. The flow stays for late packets. It counts towards no limit, and new flows
 * evict it when the table is full.
 */
#define ANSWERED_PACKETS 2 /* a resolver asks for both families' addresses from one port */

static __always_inline bool flow_is_over(const struct dfw_flow *flow)
{
	switch ((__u8)flow->state) {
	case DFW_FLOW_TCP_TIME_WAIT:
	case DFW_FLOW_TCP_CLOSED:
	case DFW_FLOW_SCTP_CLOSED:
		return true;
	case DFW_FLOW_UDP_REPLIED:
	case DFW_FLOW_ICMP_REPLIED:
	case DFW_FLOW_OTHER_REPLIED:
		return flow->legs[DFW_REPLY].packets <= ANSWERED_PACKETS;
	}
	return false;
}

/* ---- Lookup and insert ----------------------------------------------------------------------- */

/* Looks up the key without a lock. flow_hold verifies the result. */
static __always_inline struct dfw_flow_entry *flow_search(__u32 slot,
							  const struct dfw_flow_key *key,
							  __u64 hash, bool half_opened)
{
	struct dfw_flow_entry *entry;
	struct bucket bucket;
	__u32 index;

	if (!half_opened) {
		entry = recent_entry(slot, key, hash);
		if (!entry)
			entry = chain_search(slot, flow_bucket(slot, hash, false), key, hash);
		return entry && !entry_is_vacant(entry) ? entry : NULL;
	}
	bucket = flow_bucket(slot, hash, true);
	if (unlikely(!bucket.page))
		return NULL;
	index = bucket_index(bucket, key, hash);
	if (likely(index < NO_INDEX || !page_overflows(bucket.page)))
		return page_entry(bucket.page, index);
	return place_entry(slot, bucket.page, second_index(slot, bucket.page, key, hash));
}

/* The fast lookup of a confirmed flow. The result may only have a similar key: the caller must lock
 * the entry, compare the key, and search again on a mismatch. */
static __always_inline struct dfw_flow_entry *flow_guess(const struct packet *p)
{
	struct dfw_flow_entry *entry = recent_entry(p->slot, &p->key, p->hash);
	struct bucket bucket;
	void *table;
	__u64 tops;

	if (entry)
		return entry_is_vacant(entry) ? NULL : entry;
	table = vport_map(&flows, p);
	if (unlikely(!table))
		return NULL;
	bucket = table_bucket(table, p->hash);
	if (unlikely(!bucket.page))
		return NULL;
	tops = bucket_approach(table, bucket, p->hash);
	entry = bucket_guess(bucket, tops, &p->key);
	if (likely(entry) || (!tops && !bucket_has_strays(bucket)))
		return entry;
	entry = chain_guess_likely(p->slot, table, bucket, &p->key, p->hash);
	return likely(entry) ? entry
			     : chain_guess(p->slot, bucket.page, bucket.number, &p->key, p->hash);
}

/* Inserts a confirmed flow. `flags`: 0 or PUT_REPLACE. Returns 0; ERRNO_EXISTS if the key was
 * there, or WAS_OVER if an ended connection was replaced; or another negative errno. */
static __always_inline int flow_put(__u32 slot, const struct dfw_flow_entry *entry, __u64 hash,
				    const __u32 flags)
{
	int r = entry_replace(recent_entry(slot, &entry->key, hash), entry, flags);
	struct bucket bucket;

	if (r != ERRNO_FULL)
		return r;
	bucket = flow_bucket(slot, hash, false);
	if (!bucket.page)
		return ERRNO_FULL;
	if (!lock_take(&bucket.page->lock))
		return ERRNO_BUSY;
	r = entry_replace(chain_search(slot, bucket, &entry->key, hash), entry, flags);
	if (r == ERRNO_FULL && page_put(bucket.page, entry, hash, bucket.number) >= 0)
		r = 0;
	if (r == ERRNO_FULL)
		r = chain_put(slot, bucket.page, bucket.number, entry, hash);
	lock_free(&bucket.page->lock);
	return r;
}

/* Frees and unlocks the entry of a DEAD flow. */
DFW_STEP int flow_vanish(__u32 slot, struct dfw_flow_entry *entry, __u64 hash, bool half_opened)
{
	struct bucket bucket = flow_bucket(slot, hash, half_opened);

	if (!entry)
		return 0;
	entry->flow.orig_scale = 0; /* a free entry is never vacant */
	if (bucket.page && !bucket_forget(bucket, entry)) {
		if (half_opened) {
			bucket = second_bucket(slot, bucket.page, hash);
			if (bucket.page)
				bucket_forget(bucket, entry);
		} else {
			chain_forget(slot, bucket.page, bucket.number, entry, hash);
		}
	}
	flow_unlock(entry);
	return 0;
}

/* ---- Auxiliary entries ----------------------------------------------------------------------- */

/* Stores and reports an auxiliary entry. Returns false if the table has no space for it. */
static __always_inline bool auxiliary_put(__u32 slot, const struct dfw_flow_entry *entry)
{
	if (half_open_insert(slot, entry, flow_hash(&entry->key), PUT_REPLACE) == ERRNO_BUSY)
		return false;
	change_tell_auxiliary(&entry->key, slot);
	return true;
}

/* An auxiliary entry that stays in use is replicated this many times per timeout. So its copy on
 * another host expires at most an eighth of the timeout too early. */
#define NOTE_REPORTS_PER_TIMEOUT 8

/* Extends the life of an auxiliary entry: its timeout begins no sooner than `until_ns`. No lock is
 * needed, since a race only makes it expire a little sooner or later. */
DFW_STEP int note_prolong(const struct dfw_vport_config *config, struct dfw_flow_entry *note,
			  __u64 until_ns)
{
	__u64 before_ns, period_ns;
	__u32 state;

	if (!config || !note)
		return 0;
	before_ns = note->flow.last_seen_ns;
	if ((__s64)(until_ns - before_ns) <= 0)
		return 0;
	note->flow.last_seen_ns = until_ns;
	if (!(config->flags & DFW_VPORT_WATCHED))
		return 0;
	state = note->flow.state % DFW_FLOW_STATE_CAPACITY;
	period_ns = config->profile.timeouts_ns[state] / NOTE_REPORTS_PER_TIMEOUT + 1;
	if (until_ns / period_ns != before_ns / period_ns)
		change_submit(&note->key, config->slot, DFW_CHANGE_STATE, 0);
	return 0;
}

/* ---- Counts and removal ---------------------------------------------------------------------- */

/* Finds an entry of the vport's map `limits`. `make` creates a missing one. */
static __always_inline struct dfw_limit *limit_entry(__u32 slot, __u32 rule, __u32 cell, bool make)
{
	static const struct dfw_limit unused;
	struct dfw_limit_key key = {.rule = rule, .cell = slot};
	/* The key is used for both lookups, to save stack. */
	void *inner = bpf_map_lookup_elem(&limits, &key.cell);
	struct dfw_limit *limit;

	if (!inner)
		return NULL;
	key.cell = cell;
	limit = bpf_map_lookup_elem(inner, &key);
	if (limit || !make)
		return limit;
	bpf_map_update_elem(inner, &key, &unused, BPF_NOEXIST);
	return bpf_map_lookup_elem(inner, &key);
}

/* Returns the token bucket of the packet's source address under p->rule. A keyed hash gives each
 * source two candidate cells. A new source takes over the cell whose bucket will be full sooner. So
 * a flood of new sources is least likely to reset the bucket of a source that is being limited. */
static __always_inline struct dfw_limit *source_limit(struct packet *p)
{
	const struct dfw_flow_key key = {
		.remote = *packet_source(p), .local_port = p->rule >> 16, .remote_port = p->rule};
	const __u64 hash = flow_hash(&key);
	struct dfw_limit *cell, *other;

	cell = limit_entry(p->slot, 0, (__u32)hash % DFW_LIMIT_SOURCES, true);
	if (!cell || cell->source == hash)
		return cell;
	other = limit_entry(p->slot, 0, (hash >> 32) % DFW_LIMIT_SOURCES, true);
	if (!other || other->source == hash)
		return other;
	if (other->bucket_ns < cell->bucket_ns)
		cell = other;
	cell->source = hash;
	cell->bucket_ns = 0;
	return cell;
}

/* Returns the rule's counter of live flows. `make` creates a missing counter. */
static __always_inline __s64 *rule_flows_of(struct packet *p, __u32 rule, bool make)
{
	struct dfw_limit *limit = limit_entry(p->slot, rule, 0, make);

	return limit ? &limit->flows : NULL;
}

/* These two add a confirmed flow to its rule's count, and subtract it. */
static __always_inline void count_flow(struct packet *p, struct dfw_flow *flow)
{
	__s64 *number = flow->flags & DFW_FLOW_OVER ? NULL : rule_flows_of(p, flow->rule, false);

	if (!number)
		return;
	flow->flags |= DFW_FLOW_COUNTED;
	__sync_fetch_and_add(number, 1);
}

static __always_inline void uncount_flow(struct packet *p, struct dfw_flow *flow)
{
	bool counted = flow->flags & DFW_FLOW_COUNTED;
	__s64 *number = unlikely(counted) ? rule_flows_of(p, flow->rule, false) : NULL;

	flow->flags &= ~DFW_FLOW_COUNTED;
	if (number)
		__sync_fetch_and_add(number, -1);
}

/* Updates the vport's counts of confirmed flows and of flows that are over. */
static __always_inline void vport_flows_add(struct packet *p, __s64 change, __s64 change_over)
{
	struct dfw_vport_state *state = vport_state(p->slot);

	if (!state)
		return;
	if (change)
		__sync_fetch_and_add(&state->flows, change);
	if (change_over)
		__sync_fetch_and_add(&state->over, change_over);
}

/* Has the vport reached its quota of confirmed flows? */
static __always_inline bool vport_is_full(const struct dfw_vport_config *config,
					  const struct dfw_vport_state *state, __s64 more)
{
	return state->flows - state->over + more >= (__s64)config->profile.max_flows;
}

/* Toggles DFW_FLOW_OVER of a locked, confirmed flow and updates the counts. */
DFW_STEP int flow_turn(struct packet *p, struct dfw_flow_entry *entry)
{
	struct dfw_flow *flow;
	bool over;

	if (!p || !entry)
		return 0;
	flow = &entry->flow;
	over = !(flow->flags & DFW_FLOW_OVER);
	vport_flows_add(p, 0, over ? 1 : -1);
	if (over)
		uncount_flow(p, flow);
	flow->flags ^= DFW_FLOW_OVER;
	if (!over)
		count_flow(p, flow);
	/* Report while the flow is locked, so that its CLOSED and OPENED reports stay in order. */
	if (flow->flags & DFW_FLOW_UNCOLLECTED && p->flags & PACKET_WATCHED)
		change_tell(&p->key, p->slot, over ? DFW_CHANGE_CLOSED : DFW_CHANGE_OPENED, 0);
	return 0;
}

/* Uncounts a confirmed flow and reports its end. The flow is DEAD and locked. */
static __always_inline void flow_leaves(struct packet *p, struct dfw_flow *flow, __u32 kind)
{
	vport_flows_add(p, -1, flow->flags & DFW_FLOW_OVER ? -1 : 0);
	uncount_flow(p, flow);
	if (p->flags & PACKET_WATCHED &&
	    (kind == DFW_CHANGE_KILLED || !(flow->flags & DFW_FLOW_UNCOLLECTED)))
		change_tell(&p->key, p->slot, kind, flow->incarnation);
}

/* Does the new vport still pick up TCP connections in mid-stream? Then an ended flow needs a
 * tombstone, or its next segment would bring it back. */
static __always_inline bool vport_adopts(const struct packet *p)
{
	const struct dfw_vport_state *state = vport_state(p->slot);

	return state && p->now_ns < state->adopts_until_ns;
}

/* Should the flow's entry be kept vacant for the flow that the packet begins? A busy client soon
 * reuses its ports, and to free and allocate an entry takes several walks along the overflow pages.
 * If the new flow is never confirmed, the next sweep frees the entry. */
static __always_inline bool entry_is_wanted_again(const struct packet *p)
{
	const struct dfw_vport_state *state = vport_state(p->slot);

	return p->flags & PACKET_STALE && state && state->overflows;
}

/* Ends the flow of p->key in `flows`, or in `half_open` if `half_opened`. The flow becomes DEAD
 * first, so that packets that have found it stop using it. Returns 1, 0 if there is no such flow,
 * or ERRNO_BUSY if another CPU keeps it locked. p->hash must be the key's. */
DFW_STEP int flow_remove(struct packet *p, bool half_opened, __u32 reason)
{
	struct dfw_flow_entry *entry;
	__u32 kind;
	int r;

	if (!p)
		return 0;
	entry = flow_search(p->slot, &p->key, p->hash, half_opened);
	if (!entry)
		return 0;
	r = flow_hold(entry, &p->key);
	if (r != STEP_PASS)
		return r == TRACK_RETRY ? 0 : ERRNO_BUSY;
	event_flow(p, DFW_EVENT_FLOW_CLOSED, reason, &entry->flow);
	barrier_var(reason); /* avoids a second copy on the scarce stack */
	kind = reason == DFW_REASON_FLOW_KILLED ? DFW_CHANGE_KILLED : DFW_CHANGE_STATE;
	/* Write the tombstone before other CPUs can see that the flow is gone. */
	if ((kind == DFW_CHANGE_KILLED && p->flags & PACKET_SHARED) ||
	    (reason != DFW_REASON_PASSED && vport_adopts(p)))
		tombstone_set(vport_config(p->slot, p->bank), &p->key, entry->flow.incarnation,
			      p->now_ns, tombstone_user_of(p));
	if (!half_opened && entry_is_wanted_again(p)) {
		/* A reader without the lock may pair this time with the next flow's state. */
		entry->flow.last_seen_ns = p->now_ns;
		*entry_state_word(entry) = STATE_WORD_VACANT;
	} else {
		entry->flow.state = DFW_FLOW_DEAD;
	}
	if (!half_opened)
		flow_leaves(p, &entry->flow, kind);
	else if (p->flags & PACKET_WATCHED && p->flags & PACKET_SHARED)
		change_tell(&p->key, p->slot, kind, entry->flow.incarnation);
	if (!half_opened && entry_is_vacant(entry))
		flow_unlock(entry);
	else
		flow_vanish(p->slot, entry, p->hash, half_opened);
	return 1;
}

/* Removes a half-open flow if it has expired. */
DFW_STEP int half_open_expire(const struct packet *p, const struct dfw_vport_config *config,
			      struct dfw_flow_entry *entry)
{
	if (!p || !config || !entry || !flow_expired(config, &entry->flow, p->now_ns) ||
	    !lock_try(&entry->flow.lock))
		return 0;
	if (entry->flow.state == DFW_FLOW_DEAD || !flow_expired(config, &entry->flow, p->now_ns)) {
		flow_unlock(entry);
		return 0;
	}
	if (event_heard(DFW_EVENT_FLOW_CLOSED))
		event_half_open(p->slot, entry, false);
	entry->flow.state = DFW_FLOW_DEAD;
	if (dfw_key_is_auxiliary(&entry->key))
		change_tell_auxiliary(&entry->key, p->slot);
	return flow_vanish(p->slot, entry, flow_hash(&entry->key), true);
}

/* Returns the live flow of p->key, or NULL. p->flags says whether the flow is half-open, or whether
 * an expired entry remains. It is done with `half_open` before it reads `flows`, so it cannot miss
 * a flow that is being confirmed. p->hash must be the key's. */
static __always_inline struct dfw_flow_entry *flow_find(struct packet *p,
							const struct dfw_vport_config *config)
{
	struct dfw_flow_entry *half_opened = flow_search(p->slot, &p->key, p->hash, true);
	const bool is_half_open =
		half_opened && !flow_expired(config, &half_opened->flow, p->now_ns);
	struct dfw_flow_entry *entry;

	barrier();
	entry = flow_search(p->slot, &p->key, p->hash, false);
	p->flags &= ~(PACKET_HALF_OPEN | PACKET_STALE | PACKET_QUIET);
	if (entry && !flow_expired(config, &entry->flow, p->now_ns))
		return entry;
	if (is_half_open) {
		/* The expired flow would block the confirmation of the half-open one. */
		if (entry)
			flow_remove(p, false, DFW_REASON_PASSED);
		p->flags |= PACKET_HALF_OPEN;
		return half_opened;
	}
	/* A new flow of this key would overwrite the expired one before its end is reported. */
	if (unlikely(half_opened) && event_heard(DFW_EVENT_FLOW_CLOSED))
		half_open_expire(p, config, half_opened);
	if (entry)
		p->flags |= PACKET_STALE;
	return NULL;
}

/* Returns how long the sweep `op` keeps a flow that is over and idle. */
static __always_inline __s64 sweep_leaves_ns(__u32 op)
{
	switch (op) {
	case DFW_SWEEP_CROWDED: /* RFC 7857 2.2 */
		return 240 * (__s64)NS_PER_SECOND;
	case DFW_SWEEP_OVER: /* most late packets have arrived by then */
		return NS_PER_SECOND;
	case DFW_SWEEP_ALL_OVER:
		return -1;
	}
	return 1LL << 62;
}

/* Does the sweep `op` end the flow? */
static __always_inline bool sweep_ends(const struct dfw_vport_config *config,
				       const struct dfw_flow *flow, __u64 now_ns, __u32 op)
{
	return flow_expired(config, flow, now_ns) ||
	       (flow->flags & DFW_FLOW_OVER &&
		(__s64)(now_ns - flow->last_seen_ns) > sweep_leaves_ns(op));
}

/* Ends the flow if the sweep `op` applies to it. On true the entry is still locked, and the caller
 * frees it. */
DFW_STEP bool sweep_entry(struct packet *p, const struct dfw_vport_config *config,
			  struct dfw_flow_entry *entry, __u32 op)
{
	struct dfw_flow *flow;

	if (!p || !config || !entry)
		return false;
	flow = &entry->flow;
	if (op == DFW_SWEEP_STALE) {
		flow->revision = 0; /* no active policy has this one */
		return false;
	}
	if (!sweep_ends(config, flow, p->now_ns, op))
		return false;
	/* Not lock_take: a locked flow is handling a packet, so it is alive. */
	if (!lock_try(&flow->lock))
		return false;
	if ((flow->state == DFW_FLOW_DEAD && !entry_is_vacant(entry)) ||
	    !sweep_ends(config, flow, p->now_ns, op)) {
		flow_unlock(entry);
		return false;
	}
	p->key = entry->key;
	p->hash = flow_hash(&p->key);
	p->swept++;
	if (entry_is_vacant(entry))
		return true;
	event_flow(p, DFW_EVENT_FLOW_CLOSED, DFW_REASON_PASSED, flow);
	if (vport_adopts(p))
		tombstone_set_first(config, &p->key, p->now_ns, tombstone_user_of(p));
	flow->state = DFW_FLOW_DEAD;
	flow_leaves(p, flow, DFW_CHANGE_STATE);
	return true;
}

/* Sweeps a page of confirmed flows. */
DFW_STEP int sweep_page(struct packet *p, const struct dfw_vport_config *config,
			struct dfw_flow_page *page, __u32 op)
{
	if (!p || !page)
		return 0;
	for (__u32 i = 0; i < TABLE_PAGE_ENTRIES; i++)
		if (page_shows(page, i) && sweep_entry(p, config, page_entry(page, i), op))
			flow_vanish(p->slot, page_entry(page, i), p->hash, false);
	return 0;
}

struct sweep_walk {
	struct packet *packet;
	const struct dfw_vport_config *config;
	__u32 op; /* enum dfw_sweep_op */
};

static long sweep_each_page(void *map __attribute__((unused)), const void *key, void *value,
			    void *data)
{
	struct sweep_walk *sweep = data;

	preemption_disable();
	if (page_of_confirmed(key))
		sweep_page(sweep->packet, sweep->config, value, sweep->op);
	preemption_enable();
	return 0;
}

/* Runs the sweep `op` on the vport's confirmed flows. Returns how many it removed. Changes
 * p->key. */
DFW_STEP int flow_sweep(struct packet *p, __u32 op)
{
	struct sweep_walk sweep = {.packet = p, .op = op};
	const struct dfw_vport_state *state;
	void *table;

	if (!p)
		return 0;
	sweep.config = vport_config(p->slot, p->bank);
	state = vport_state(p->slot);
	if (!sweep.config || !state)
		return 0;
	/* Flows that are over may stay long, but fill at most half of the preallocated table. */
	if (op == DFW_SWEEP_EXPIRED && state->over > sweep.config->profile.flow_table / 2)
		sweep.op = DFW_SWEEP_CROWDED;
	p->swept = 0;
	table = vport_map(&flows, p);
	if (table)
		bpf_for_each_map_elem(table, sweep_each_page, &sweep, 0);
	table = vport_map(&more_flows, p);
	if (table)
		bpf_for_each_map_elem(table, sweep_each_page, &sweep, 0);
	return p->swept;
}

/* Frees space for p->key by sweeping only its chain of pages, which is fast enough for a waiting
 * packet. Finished flows are evicted, all of a page if necessary. Returns their number. */
DFW_STEP int flow_make_space(struct packet *p)
{
	struct dfw_flow_page *head, *page;
	struct dfw_vport_config *config;
	__u64 hash;

	if (!p)
		return 0;
	config = vport_config(p->slot, p->bank);
	hash = flow_hash(&p->key);
	page = head = flow_bucket(p->slot, hash, false).page;
	p->swept = 0;
	for (__u32 depth = 0; config && page; depth++) {
		sweep_page(p, config, page, DFW_SWEEP_OVER);
		if (!p->swept)
			sweep_page(p, config, page, DFW_SWEEP_ALL_OVER);
		if (p->swept || depth == DFW_OVERFLOW_DEPTH)
			break;
		page = overflow_page(p->slot,
				     dfw_overflow_page(&head->overflow, &p->key, hash, depth));
	}
	return p->swept;
}

/* ---- Giving memory back ---------------------------------------------------------------------- */

DFW_STEP int half_open_sweep_page(const struct packet *p, const struct dfw_vport_config *config,
				  struct dfw_flow_page *page)
{
	for (__u32 i = 0; page && i < TABLE_PAGE_ENTRIES; i++)
		if (page_shows(page, i))
			half_open_expire(p, config, page_entry(page, i));
	return 0;
}

static long shrink_each_half_open(void *map __attribute__((unused)),
				  const void *key __attribute__((unused)), void *value, void *data)
{
	const struct sweep_walk *sweep = data;

	preemption_disable();
	half_open_sweep_page(sweep->packet, sweep->config, value);
	preemption_enable();
	return 0;
}

static long shrink_each_overflow(void *map, const void *key, void *value, void *data)
{
	const struct sweep_walk *sweep = data;

	if (!page_of_confirmed(key))
		shrink_each_half_open(map, key, value, data);
	preemption_disable();
	overflow_release(sweep->packet->slot, value, sweep->packet->now_ns);
	preemption_enable();
	return 0;
}

/* Removes the vport's expired half-open flows, and frees its idle overflow pages. Only dfwd runs
 * this: without dfwd the pages stay, and are used again. */
DFW_STEP int flow_shrink(struct packet *p)
{
	struct sweep_walk sweep = {.packet = p};
	struct dfw_vport_state *state;
	void *table;

	if (!p)
		return 0;
	sweep.config = vport_config(p->slot, p->bank);
	state = vport_state(p->slot);
	table = vport_map(&half_open, p);
	if (!sweep.config || !state || !table)
		return 0;
	bpf_for_each_map_elem(table, shrink_each_half_open, &sweep, 0);
	/* A page that is made during the walk sets the flag again. */
	__sync_lock_test_and_set(&state->overflows, 0);
	table = vport_map(&more_flows, p);
	if (table && bpf_for_each_map_elem(table, shrink_each_overflow, &sweep, 0) > 0)
		state->overflows = 1;
	return 0;
}

#endif
