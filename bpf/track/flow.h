/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_FLOW_H
#define DFW_BPF_FLOW_H

#include "bpf/track/change.h"
#include "bpf/track/tombstone.h"
#include "bpf/guard/spoof.h"
#include "bpf/track/growth.h"
#include "bpf/track/limit.h"
#include "bpf/track/queue.h"
#include "bpf/track/sctp.h"
#include "bpf/track/tcp.h"
#include "bpf/verdict.h"

/*
 * A vport's table of flows.
 *
 * A flow begins half-open, and newer flows of its kind may evict it (queue.h). It becomes live when
 * its initiator has shown that it receives the answers. So a flood of first packets evicts no live
 * flow, even if the VM answers each packet. When its connection has ended, the flow stays for late
 * packets, until it expires or newer ended flows evict it.
 *
 * Invariants, in addition to those of table.h:
 *   - Each flow is counted in its `kind`, and only live ones count towards a limit.
 *   - An expired flow never matches. A new flow with its key overwrites it, or a sweep removes it.
 *   - Whoever removes or overwrites a flow checks its reason again under the lock.
 *   - The holder of a flow's lock only tries the locks of other flows, and never waits for them.
 */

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
	const __u32 by = protocol == PROTOCOL_TCP ? DFW_HELPER_TCP : DFW_HELPER_UDP;

	if (!info || !config || dfw_rule_has_server_name(info) ||
	    (protocol != PROTOCOL_TCP && protocol != PROTOCOL_UDP))
		return DFW_HELPER_NONE;
	for (int i = 0; i < DFW_HELPER_PORTS; i++) {
		const struct dfw_helper_ports *ports = &info->helpers[i];

		if (ports->kind & by && destination_port - ports->first <= ports->more)
			return ports->kind & DFW_HELPER_MASK;
	}
	if (destination_port == DNS_PORT && requester == DFW_OUT &&
	    (config->flags & DFW_VPORT_NAMES || config->profile.flags & DFW_PROFILE_LEARN_NAMES))
		return DFW_HELPER_DNS;
	return DFW_HELPER_NONE;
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

static __always_inline bool flow_expired(const struct dfw_vport_config *config,
					 const struct dfw_flow *flow, __u64 now_ns)
{
	return timeout_passed(config, flow->state, flow->last_seen_ns, now_ns);
}

#define ANSWERED_PACKETS 2 /* a resolver asks for both families' addresses from one port */

/* Have both ends closed the connection, or has one reset it? */
static __always_inline bool flow_is_closed(const struct dfw_flow *flow)
{
	return tcp_has_ended(flow) || flow->state == DFW_FLOW_SCTP_CLOSED;
}

/* Is the connection closed, or was it a query that was answered? */
static __always_inline bool flow_is_over(const struct dfw_flow *flow)
{
	switch ((__u8)flow->state) {
	case DFW_FLOW_UDP_REPLIED:
	case DFW_FLOW_ICMP_REPLIED:
	case DFW_FLOW_OTHER_REPLIED:
		return flow->legs[DFW_REPLY].packets <= ANSWERED_PACKETS;
	}
	return flow_is_closed(flow);
}

static __always_inline enum dfw_kind confirmed_kind(const struct dfw_flow *flow)
{
	return flow_is_over(flow) ? DFW_KIND_ENDED : DFW_KIND_LIVE;
}

static __always_inline enum dfw_kind half_open_kind(const struct dfw_flow_key *key,
						    const struct dfw_flow *flow)
{
	/* Each kind for flows from outside is followed by that for the VM's own. */
	const __u32 direction = flow->initiator & 1;
	const __u16 service = direction == DFW_OUT ? key->remote_port : key->local_port;

	switch (key->protocol) {
	case PROTOCOL_TCP:
		return DFW_KIND_TCP_IN + direction;
	case PROTOCOL_UDP:
		if (direction == DFW_IN && flow->state != DFW_FLOW_UDP_NEW)
			return DFW_KIND_ANSWERED;
		return (service == DNS_PORT ? DFW_KIND_DNS_IN : DFW_KIND_UDP_IN) + direction;
	case PROTOCOL_ICMP:
	case PROTOCOL_ICMP6:
		return DFW_KIND_ICMP_IN + direction;
	case PROTOCOL_SCTP:
		return DFW_KIND_SCTP_IN + direction;
	case PROTOCOL_GRE:
		return DFW_KIND_GRE_IN + direction;
	case PROTOCOL_ESP:
	case PROTOCOL_AH:
		return DFW_KIND_IPSEC_IN + direction;
	}
	return DFW_KIND_OTHER_IN + direction;
}

/* ---- Lookup ---------------------------------------------------------------------------------- */

/* Returns the flow of a key, even an expired one, or NULL. `key` is as for table_find. */
static __always_inline struct dfw_flow *flow_find(__u32 slot, const struct dfw_flow_key *key)
{
	return table_find(&flows, slot, key);
}

/* Like flow_find for p->key, in a global function. */
static __always_inline struct dfw_flow *packet_flow(const struct packet *p)
{
	const struct dfw_flow_key key = p->key;

	return flow_find(p->slot, &key);
}

/* Locks a flow that was found for p->key. p->hash must be the key's. */
static __always_inline enum lock_result flow_hold(const struct packet *p, struct dfw_flow *flow)
{
	return lock_take(&flow->lock, dfw_lock_fingerprint(p->hash));
}

static __always_inline void flow_unlock(struct dfw_flow *flow)
{
	lock_free(&flow->lock);
}

/* Unlocks a flow that was changed. */
static __always_inline void flow_commit(const struct dfw_vport_config *config,
					const struct dfw_flow_key *key, struct dfw_flow *flow)
{
	if (vport_grows(config))
		growth_copy(config->slot, key, flow);
	flow_unlock(flow);
}

/* ---- Removal --------------------------------------------------------------------------------- */

/* Takes a locked flow out of all counts. */
static __always_inline void flow_uncount(__u32 slot, struct dfw_flow *flow)
{
	rule_uncount_flow(slot, flow);
	queue_leave(slot, flow->kind, flow->queue_position);
	flow->kind = DFW_KIND_NONE;
}

/* Deletes a locked flow that is no longer counted. `key` is as for table_delete. */
static __always_inline void flow_erase(const struct dfw_vport_config *config,
				       const struct dfw_flow_key *key, struct dfw_flow *flow)
{
	flow->state = DFW_FLOW_DEAD;
	if (vport_grows(config))
		growth_delete(config->slot, key, flow);
	table_delete(&flows, config->slot, key, &flow->lock);
}

/* Uncounts and deletes a locked flow. */
static __always_inline void flow_delete(const struct dfw_vport_config *config,
					const struct dfw_flow_key *key, struct dfw_flow *flow)
{
	flow_uncount(config->slot, flow);
	flow_erase(config, key, flow);
}

/* Do other hosts have a copy of the locked flow, so that its end must be reported? Those of a
 * half-open flow may be left to expire. */
static __always_inline bool flow_is_replicated(const struct dfw_vport_config *config,
					       const struct dfw_flow *flow)
{
	if (likely(!(config->flags & DFW_VPORT_WATCHED)))
		return false;
	if (dfw_flow_is_half_open(flow))
		return flow->kind == DFW_KIND_EXPECTED;
	return !(flow->flags & DFW_FLOW_UNCOLLECTED);
}

/* Reports that a locked flow ends by itself: it has expired, or gives way to a newer one. */
static __always_inline void flow_report_end(const struct dfw_vport_config *config,
					    const struct dfw_flow_key *key,
					    const struct dfw_flow *flow, bool is_evicted)
{
	if (!is_evicted)
		event_flow_lapsed(config->slot, key, flow, false);
	else if (dfw_flow_is_half_open(flow) || unlikely(event_heard(DFW_EVENT_FLOW_CLOSED)))
		event_flow_ended(config->slot, key, flow, true);
	if (flow_is_replicated(config, flow))
		change_tell(key, config->slot, DFW_CHANGE_STATE, flow->incarnation);
}

/* Does the new vport still pick up TCP connections in mid-stream? Then an ended flow needs a
 * tombstone, or its next segment would bring it back. */
static __always_inline bool vport_adopts(const struct packet *p)
{
	const struct dfw_vport_state *state = vport_state(p->slot);

	return state && p->now_ns < state->adopts_until_ns;
}

/* The end of a smaller half-open flow is reported only if the flow history may lack it. */
#define REPORTED_END_BYTES 65536

/* Ends and deletes the locked flow of p->key, for a reason that the event names. */
DFW_STEP int flow_end(struct packet *p, const struct dfw_vport_config *config,
		      struct dfw_flow *flow, __u32 reason)
{
	const bool is_killed = reason == DFW_REASON_FLOW_KILLED;
	struct dfw_flow_key key;
	bool is_reported;

	if (!p || !config || !flow)
		return 0;
	key = p->key;
	/* No scan will find the flow any more, so the flow history needs its last count. One that
	 * is refused for its server name is logged by its drop. */
	if (reason != DFW_REASON_PASSED &&
	    (event_heard(DFW_EVENT_FLOW_CLOSED) || is_killed || !dfw_flow_is_half_open(flow) ||
	     flow->legs[DFW_ORIG].bytes + flow->legs[DFW_REPLY].bytes >= REPORTED_END_BYTES))
		event_packet(p, DFW_EVENT_FLOW_CLOSED, reason, flow);
	else if (reason != DFW_REASON_NO_SERVER_NAME && reason != DFW_REASON_OTHER_SERVER_NAME)
		event_flow_lapsed(config->slot, &key, flow, true);
	/* Write the tombstone before other CPUs can see that the flow is gone. */
	if ((is_killed && p->flags & PACKET_SHARED) ||
	    (reason != DFW_REASON_PASSED && vport_adopts(p)))
		tombstone_set(config, &p->key, flow->incarnation, p->now_ns, tombstone_user_of(p));
	if (dfw_flow_is_half_open(flow))
		is_reported = p->flags & PACKET_SHARED;
	else
		is_reported = is_killed || !(flow->flags & DFW_FLOW_UNCOLLECTED);
	if (is_reported && p->flags & PACKET_WATCHED)
		change_tell(&p->key, p->slot, is_killed ? DFW_CHANGE_KILLED : DFW_CHANGE_STATE,
			    flow->incarnation);
	flow_delete(config, &key, flow);
	return 0;
}

/* ---- Insertion ------------------------------------------------------------------------------- */

static __always_inline bool flow_has_cell(const struct dfw_flow *flow, __u32 kind, __u32 position)
{
	return flow->kind == kind && flow->queue_position == position;
}

/* May a locked flow that has lost its cell move to the pool? An answered query may, while the vport
 * has room: unlike a closed connection, it could still get further answers. */
static __always_inline bool flow_outlives_cell(const struct dfw_vport_config *config,
					       const struct dfw_flow *flow)
{
	const struct dfw_vport_state *state;

	if (flow->kind != DFW_KIND_ENDED || flow_is_closed(flow))
		return false;
	state = vport_state(config->slot);
	return state &&
	       dfw_vport_count(state, DFW_KIND_LIVE, DFW_KIND_ENDED) < config->profile.max_flows;
}

static __always_inline bool flow_to_pool(const struct dfw_vport_config *config,
					 const struct dfw_flow_key *key, struct dfw_flow *flow)
{
	flow->queue_position = pool_take_cell(config->slot, key);
	return flow->queue_position != DFW_NO_POSITION;
}

/* Tries the next cell of a kind's queue for the flow with this key, and evicts its occupant if that
 * is due. Counts the flow and returns the cell's position, or returns DFW_NO_POSITION. */
DFW_STEP __u32 flow_take_cell(const struct dfw_vport_config *config, __u32 kind,
			      const struct dfw_flow_key *key)
{
	struct dfw_queue_cell *cell;
	struct dfw_flow_key old_key;
	struct dfw_flow *old = NULL;
	struct dfw_queue *queue;
	bool has_evicted = false;
	__u32 position = 0;

	if (!config || !key)
		return DFW_NO_POSITION;
	queue = queue_of(config->slot, kind);
	cell = queue_advance(queue, config->slot, kind, &position);
	if (!cell)
		return DFW_NO_POSITION;
	if (cell->used) {
		old_key = cell->key;
		old = flow_find(config->slot, &old_key);
	}
	/* Ask before locking, too: the CPU then fetches the old flow's cache lines side by side. */
	if (old && !flow_has_cell(old, kind, position))
		old = NULL;
	if (old && !lock_try(&old->lock, key_fingerprint(&old_key)))
		return DFW_NO_POSITION;
	if (old && !flow_has_cell(old, kind, position)) {
		flow_unlock(old);
	} else if (old && flow_outlives_cell(config, old) && flow_to_pool(config, &old_key, old)) {
		if (vport_grows(config))
			growth_copy_inline(config->slot, &old_key, old);
		flow_unlock(old);
	} else if (old) {
		flow_report_end(config, &old_key, old, true);
		old->kind = DFW_KIND_NONE;
		flow_erase(config, &old_key, old);
		has_evicted = true;
	}
	cell->key = *key;
	cell->used = true;
	if (!has_evicted)
		__sync_fetch_and_add(&queue->count, 1);
	return position;
}

/* Counts an uncounted flow as `kind`, and gives it a cell. */
static __always_inline void flow_enqueue(const struct dfw_vport_config *config,
					 const struct dfw_flow_key *key, struct dfw_flow *flow,
					 enum dfw_kind kind)
{
	__u32 position = DFW_NO_POSITION;

	flow->kind = kind;
	if (kind != DFW_KIND_LIVE)
		for (int i = 0; i < QUEUE_TRIES && position == DFW_NO_POSITION; i++)
			position = flow_take_cell(config, flow->kind, key);
	flow->queue_position = position;
	if (position != DFW_NO_POSITION)
		return;
	queue_count(config->slot, flow->kind, 1);
	flow_to_pool(config, key, flow);
}

/* Stores a flow as entry->flow.kind. If `old` is not NULL, it is the locked flow with that key, and
 * is overwritten and unlocked. `entry` is as for table_insert, with the key's fingerprint in its
 * lock. Returns 0 or a negative errno. */
static __always_inline int flow_put(const struct dfw_vport_config *config,
				    struct dfw_flow_entry *entry, struct dfw_flow *old)
{
	struct dfw_flow *flow = &entry->flow;
	int r;

	if (old)
		flow_uncount(config->slot, old);
	flow_enqueue(config, &entry->key, flow, flow->kind);
	barrier_var(old); /* Linux 6.1 must see the test of the pointer, not that of a saved flag */
	if (old) {
		COPY_BEHIND_LOCK(old, flow);
		flow_commit(config, &entry->key, old);
		return 0;
	}
	r = table_insert(&flows, config->slot, &entry->key, flow);
	if (unlikely(r < 0))
		queue_leave(config->slot, flow->kind, flow->queue_position);
	else if (vport_grows(config))
		table_insert(&flows, dfw_next_flows(config->slot), &entry->key, flow);
	return r;
}

/* May a new flow take the place of this locked one? */
static __always_inline bool flow_gives_way(const struct packet *p,
					   const struct dfw_vport_config *config,
					   const struct dfw_flow *flow)
{
	if (flow_expired(config, flow, p->now_ns) || flow->state == DFW_FLOW_SCTP_CLOSED)
		return true;
	return p->key.protocol == PROTOCOL_TCP &&
	       (dfw_flow_is_half_open(flow) || tcp_has_ended(flow));
}

/* Gives a flow in the scratch space the packet's key. */
static __always_inline void flow_take_key(struct dfw_flow_entry *entry, const struct packet *p)
{
	entry->key = p->key;
	entry->flow.lock = dfw_lock_fingerprint(p->hash);
}

/* Stores the flow that a packet has built in the scratch space, with its key's fingerprint in the
 * lock. `old` is the flow that was found for that key, or NULL. It stays if another packet has just
 * renewed it, unless `forces` is set. Returns PASS or a reason to drop. */
DFW_STEP int flow_store(const struct packet *p, const struct dfw_vport_config *config,
			struct dfw_flow *old, bool forces)
{
	struct dfw_flow_entry *entry = scratch_space();
	enum lock_result lock = LOCK_GONE;
	int r;

	if (!p || !config || !entry)
		return DFW_REASON_INTERNAL;
	if (old)
		lock = lock_take(&old->lock, entry->flow.lock);
	if (unlikely(lock == LOCK_BUSY))
		return DFW_REASON_FLOW_BUSY;
	if (lock != LOCK_TAKEN)
		old = NULL;
	if (old && !forces && !flow_gives_way(p, config, old)) {
		flow_unlock(old);
		return VERDICT_PASS;
	}
	/* An expectation that is renewed in time does not end. */
	if (old && (old->kind != DFW_KIND_EXPECTED || flow_expired(config, old, p->now_ns)))
		flow_report_end(config, &entry->key, old, false);
	r = flow_put(config, entry, old);
	if (likely(r == 0) || r == ERRNO_EXISTS)
		return VERDICT_PASS;
	return r == ERRNO_FULL ? DFW_REASON_FLOW_LIMIT : DFW_REASON_FLOW_MEMORY;
}

/* Returns the inspection_serial for a flow that follows `old`, which may be NULL. */
static __always_inline __u16 flow_next_serial(const struct packet *p, const struct dfw_flow *old)
{
	if (old)
		return old->inspection_serial + 1;
	return p->now_ns >> 20;
}

#endif
