/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_EXCHANGE_H
#define DFW_BPF_EXCHANGE_H

#include <dfw/exchange.h>

#include <dfw/merge.h>

#include "bpf/track/exchange_notes.h"
#include "bpf/track/flow.h"

/* The program `exchange`, by which dfwsyncd reads, inserts, merges and removes flows; see
 * <dfw/exchange.h>. */

/* User space could change a request while it is checked, so the program works on a copy. */
struct exchange_copy {
	struct dfw_flow_entry entry;
	struct dfw_note_entry note; /* if the request is about a note */
	__u64 now_ns;
	__u8 op; /* enum dfw_exchange_op */
	__u8 half_open;
	__u8 killed;
	__u8 replaces; /* no packet decides the vport's flows: replace, do not merge */
};

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct exchange_copy);
} exchange_copies SEC(".maps");

static __always_inline struct exchange_copy *exchange_copy(void)
{
	__u32 zero = 0;

	return bpf_map_lookup_elem(&exchange_copies, &zero);
}

/* Returns the result of a request whose insert has returned `r`. */
static __always_inline enum dfw_exchange_result exchange_result(int r)
{
	switch (r) {
	case 0:
		return DFW_EXCHANGE_DONE;
	case ERRNO_FULL:
		return DFW_EXCHANGE_FULL;
	case ERRNO_EXISTS:
	case ERRNO_BUSY:
		return DFW_EXCHANGE_BUSY;
	}
	return DFW_EXCHANGE_NO_MEMORY;
}

/* Can a flow with this key belong to the vport? A multicast or broadcast flow has that address as
 * its local end. The entries for DNS names and SCTP verification tags have no local address, and
 * allow no packet by themselves. */
static __always_inline bool exchange_belongs(const struct dfw_vport_config *config,
					     const struct dfw_flow_key *key)
{
	const struct dfw_addr *local = &key->local;

	if (dfw_key_is_note(key) &&
	    (key->protocol == PROTOCOL_SCTP || key->protocol == DFW_NAME_PROTOCOL))
		return true;
	/* A BFD echo that the VM returns has the neighbour's address at both ends. */
	if (key->protocol == PROTOCOL_UDP && key->local_port == BFD_ECHO_PORT &&
	    addr_equal(local, &key->remote))
		return true;
	/* The address may be a sibling's, which has not arrived yet. The flow's next packet
	 * checks it. */
	if (config->flags & DFW_VPORT_HELD &&
	    (config->flags & DFW_VPORT_OF_VM || config->next_sibling || vport_learns(config)))
		return true;
	return !checks_addresses(config) || vport_owns(config, local) || addr_multicast(local) ||
	       addr_broadcast(local);
}

/* ---- Notes ----------------------------------------------------------------------------------- */

/* Copies the note of the request's key into `one`, or removes it. */
DFW_STEP enum dfw_exchange_result exchange_take_note(__u32 slot, struct dfw_exchange *one)
{
	struct exchange_copy *copy = exchange_copy();
	enum lock_result lock;
	struct dfw_note *note;

	if (!copy || !one)
		return DFW_EXCHANGE_NONE;
	note = note_find(slot, &copy->entry.key);
	if (!note)
		return DFW_EXCHANGE_NONE;
	lock = lock_take(&note->lock, key_fingerprint(&copy->entry.key));
	if (lock != LOCK_TAKEN)
		return lock == LOCK_BUSY ? DFW_EXCHANGE_BUSY : DFW_EXCHANGE_NONE;
	if (copy->op == DFW_EXCHANGE_REMOVE) {
		note_delete(slot, &copy->entry.key, note);
		return DFW_EXCHANGE_DONE;
	}
	dfw_note_to_flow(&copy->entry.key, note, &one->flow);
	lock_free(&note->lock);
	one->half_open = true;
	return one->flow.state == DFW_FLOW_DEAD ? DFW_EXCHANGE_NONE : DFW_EXCHANGE_DONE;
}

/* Stores the request's note, or merges it as exchange_notes.h describes. */
DFW_STEP enum dfw_exchange_result exchange_put_note(const struct dfw_vport_config *config)
{
	enum note_comparison comparison = NOTE_LATER;
	struct exchange_copy *copy = exchange_copy();
	int r;

	if (!copy || !config)
		return DFW_EXCHANGE_NONE;
	copy->note.key = copy->entry.key;
	dfw_note_from_flow(&copy->entry.key, &copy->entry.flow, &copy->note.note);
	if (!copy->replaces)
		comparison = note_locate(config, &copy->note, copy->now_ns);
	if (comparison == NOTE_SAME || comparison == NOTE_EARLIER)
		return DFW_EXCHANGE_DONE;
	r = note_put(config, &copy->note);
	if (r == 0 && comparison == NOTE_ABSENT)
		change_tell_auxiliary(config, &copy->note.key);
	/* An error would fail the migration, for a note that a flood may evict anyway. */
	if (r == ERRNO_FULL) {
		note_count_loss(config->slot, &copy->note.key);
		return DFW_EXCHANGE_NONE;
	}
	return exchange_result(r);
}

/* ---- Flows ----------------------------------------------------------------------------------- */

/* The functions from here on get the locked flow of the request's key, and unlock it. */

static __always_inline enum dfw_exchange_result exchange_collect(
	const struct dfw_vport_config *config, const struct exchange_copy *copy,
	struct dfw_exchange *one, struct dfw_flow *flow)
{
	const bool is_wanted = flow->state != DFW_FLOW_DEAD &&
			       !(one->known_only && flow->flags & DFW_FLOW_UNCOLLECTED);

	if (is_wanted) {
		flow->flags &= ~DFW_FLOW_DIRTY;
		one->flow = *flow;
		one->half_open = dfw_flow_is_half_open(flow);
	}
	if (config)
		flow_commit(config, &copy->entry.key, flow);
	else
		flow_unlock(flow);
	return is_wanted ? DFW_EXCHANGE_DONE : DFW_EXCHANGE_NONE;
}

static __always_inline bool exchange_closed(const struct dfw_flow *flow)
{
	return flow->state == DFW_FLOW_TCP_TIME_WAIT || flow->state == DFW_FLOW_TCP_CLOSED;
}

/* Ends a flow that another host reports as ended, unless it is a newer connection with that key. */
static __always_inline enum dfw_exchange_result exchange_remove(
	const struct dfw_vport_config *config, const struct exchange_copy *copy,
	struct dfw_flow *flow)
{
	bool stays = dfw_flow_is_half_open(flow) != copy->half_open;

	if (!copy->replaces && flow->incarnation > copy->entry.flow.incarnation)
		stays = true;
	/* After a migration, the old host removes a closed connection whose ports the VM has
	 * already reused here. */
	if (!copy->replaces && !(config->flags & DFW_VPORT_SHARED) &&
	    exchange_closed(&copy->entry.flow) && !exchange_closed(flow))
		stays = true;
	if (stays) {
		flow_unlock(flow);
		return DFW_EXCHANGE_NONE;
	}
	/* It may have counted packets here that are not exported yet. */
	if (flows_are_exported())
		event_flow_ended(config->slot, &copy->entry.key, flow, false);
	flow_delete(config, &copy->entry.key, flow);
	return DFW_EXCHANGE_DONE;
}

/* Stores the request's flow in place of `old`, which may be NULL. */
DFW_STEP enum dfw_exchange_result exchange_put(const struct dfw_vport_config *config,
					       struct dfw_flow *old)
{
	struct exchange_copy *copy = exchange_copy();
	struct dfw_flow *flow;

	if (!config || !copy)
		return DFW_EXCHANGE_NONE;
	flow = &copy->entry.flow;
	if (dfw_key_is_auxiliary(&copy->entry.key))
		flow->kind = DFW_KIND_EXPECTED;
	else if (copy->half_open)
		flow->kind = half_open_kind(&copy->entry.key, flow);
	else
		flow->kind = confirmed_kind(flow);
	if (flow->kind == DFW_KIND_LIVE && (!old || dfw_flow_is_half_open(old)) &&
	    vport_is_full(config)) {
		if (old)
			flow_unlock(old);
		return DFW_EXCHANGE_FULL;
	}
	flow->lock = key_fingerprint(&copy->entry.key);
	return exchange_result(flow_put(config, &copy->entry, old));
}

/* Merges the request's flow, which another host has, with one that packets use here. */
DFW_STEP enum dfw_exchange_result exchange_merge(const struct dfw_vport_config *config,
						 struct dfw_flow *here)
{
	struct exchange_copy *copy = exchange_copy();
	struct dfw_flow *theirs;

	if (!config || !here || !copy)
		return DFW_EXCHANGE_NONE;
	theirs = &copy->entry.flow;
	/* The local flow began after the reported one ended. */
	if (here->incarnation > theirs->incarnation) {
		flow_unlock(here);
		return DFW_EXCHANGE_NONE;
	}
	event_flow_copied(config, &copy->entry.key, theirs, here);
	/* The other host has confirmed the flow. */
	if (dfw_flow_is_half_open(here) && !copy->half_open) {
		dfw_flow_merge(theirs, here, copy->entry.key.protocol);
		theirs->created_cs = here->created_cs;
		theirs->inspection_serial = here->inspection_serial;
		return exchange_put(config, here);
	}
	here->incarnation = theirs->incarnation;
	dfw_flow_merge(here, theirs, copy->entry.key.protocol);
	if ((__s64)(theirs->last_seen_ns - here->last_seen_ns) > 0)
		here->last_seen_ns = theirs->last_seen_ns;
	/* If an ended flow has become active again instead, its next packet makes it live. */
	if (here->kind == DFW_KIND_LIVE && flow_is_over(here)) {
		flow_uncount(config->slot, here);
		flow_enqueue(config, &copy->entry.key, here, DFW_KIND_ENDED);
	}
	flow_commit(config, &copy->entry.key, here);
	return DFW_EXCHANGE_DONE;
}

/* Handles a request about a flow. `config` may be NULL for a collect. */
DFW_STEP enum dfw_exchange_result exchange_flow(__u32 slot, const struct dfw_vport_config *config,
						struct dfw_exchange *one)
{
	struct exchange_copy *copy = exchange_copy();
	enum lock_result lock = LOCK_GONE;
	struct dfw_flow *flow;

	if (!copy || !one)
		return DFW_EXCHANGE_NONE;
	flow = flow_find(slot, &copy->entry.key);
	if (flow)
		lock = lock_take(&flow->lock, key_fingerprint(&copy->entry.key));
	if (lock == LOCK_BUSY)
		return DFW_EXCHANGE_BUSY;
	if (!flow || lock == LOCK_GONE) {
		if (copy->op == DFW_EXCHANGE_PUT ||
		    (copy->op == DFW_EXCHANGE_JOIN && copy->replaces)) {
			event_flow_copied(config, &copy->entry.key, &copy->entry.flow, NULL);
			return exchange_put(config, NULL);
		}
		return DFW_EXCHANGE_NONE;
	}
	if (copy->op == DFW_EXCHANGE_COLLECT || !config)
		return exchange_collect(config, copy, one, flow);
	if (copy->op == DFW_EXCHANGE_REMOVE)
		return exchange_remove(config, copy, flow);
	/* A SYN does not prove that a live connection is gone (reopen.h). In an upgrade, its copy
	 * may be older than the flow here. */
	if (copy->replaces && flow->kind == DFW_KIND_LIVE && copy->half_open &&
	    copy->entry.flow.state == DFW_FLOW_TCP_SYN_SENT) {
		flow_unlock(flow);
		return DFW_EXCHANGE_DONE;
	}
	if (copy->replaces || flow->state == DFW_FLOW_DEAD) {
		event_flow_copied(config, &copy->entry.key, &copy->entry.flow, NULL);
		return exchange_put(config, flow);
	}
	return exchange_merge(config, flow);
}

/* ---- One request ----------------------------------------------------------------------------- */

/* Copies the request. Its flow loses the host-local parts: the verdict and the accounting. */
static __always_inline void exchange_read(struct exchange_copy *copy,
					  const struct dfw_exchange *one, bool keeps_on_change)
{
	struct dfw_flow *flow = &copy->entry.flow;

	copy->op = one->op;
	copy->half_open = !!one->half_open;
	copy->killed = one->killed;
	copy->entry.key = one->key;
	*flow = one->flow;
	barrier(); /* from here on, read only the copy */
	flow->generation = 0;
	flow->revision = 0;
	flow->rule_slot = NO_RULE_SLOT;
	flow->flags &= DFW_FLOW_HELPER | DFW_FLOW_PROBED;
	flow->initiator &= 1;
	flow->inspected_bytes = 0;
	if (!keeps_on_change || (flow->on_change != DFW_ON_CHANGE_KEEP &&
				 flow->on_change != DFW_ON_CHANGE_KEEP_UNMATCHED))
		flow->on_change = DFW_ON_CHANGE_REVALIDATE;
}

/* Checks whether a request may change the vport, and sets copy->replaces. Returns DONE if so, or
 * else the request's result. */
DFW_STEP enum dfw_exchange_result exchange_admit(const struct dfw_vport_config *config)
{
	struct exchange_copy *copy = exchange_copy();
	const struct dfw_flow_key *key;
	const struct dfw_flow *flow;
	bool has_come;

	if (!config || !copy || copy->op > DFW_EXCHANGE_JOIN)
		return DFW_EXCHANGE_REFUSED;
	key = &copy->entry.key;
	flow = &copy->entry.flow;
	/* A migrating VM may run here already. */
	has_come = config->flags & DFW_VPORT_COPIED && vport_was_seen(config->slot);
	copy->replaces = config->flags & (DFW_VPORT_HELD | DFW_VPORT_JOINING) && !has_come;
	if ((!copy->replaces && !has_come && !(config->flags & DFW_VPORT_SHARED)) ||
	    dfw_key_is_reopening(key))
		return DFW_EXCHANGE_REFUSED;
	if (copy->op == DFW_EXCHANGE_JOIN && config->flags & DFW_VPORT_JOINING)
		copy->replaces = false;

	/* An existing flow can be removed even after the vport has lost its address. */
	if (copy->op == DFW_EXCHANGE_REMOVE) {
		if (dfw_key_is_note(key))
			return copy->replaces ? DFW_EXCHANGE_DONE : DFW_EXCHANGE_NONE;
		if (!copy->killed)
			return DFW_EXCHANGE_DONE;
		if (!flow_find(config->slot, key) && !exchange_belongs(config, key))
			return DFW_EXCHANGE_FOREIGN;
		/* The tombstone comes first, so that it exists even if the flow is locked. */
		if (!copy->replaces)
			tombstone_set(config, key, flow->incarnation, copy->now_ns,
				      TOMBSTONE_EXCHANGE);
		return DFW_EXCHANGE_DONE;
	}
	if (!exchange_belongs(config, key))
		return DFW_EXCHANGE_FOREIGN;
	if (flow->state == DFW_FLOW_DEAD || flow->state >= DFW_FLOW_STATES)
		return DFW_EXCHANGE_REFUSED;
	if (!copy->replaces && !dfw_key_is_note(key) &&
	    tombstone_holds(config, key, flow->incarnation, copy->now_ns))
		return DFW_EXCHANGE_NONE;
	return DFW_EXCHANGE_DONE;
}

struct exchanging {
	__u32 slot;
	__u32 bank;
	__u32 done;
	__u64 now_ns;
};

/* Handles one request. It is a global function apart from the loop's callback, so that it is
 * verified only once. */
DFW_STEP int exchange_one(struct exchanging *exchanging, __u32 index)
{
	__u32 position = index;
	struct dfw_exchange *one = bpf_map_lookup_elem(&exchange, &position);
	enum dfw_exchange_result result = DFW_EXCHANGE_DONE;
	struct exchange_copy *copy = exchange_copy();
	const struct dfw_vport_config *config;

	if (!exchanging || !one || !copy)
		return 0;
	config = vport_config(exchanging->slot, exchanging->bank);
	/* A flow with `on-change keep` survives an upgrade of the datapath, as it does a new
	 * policy. */
	exchange_read(copy, one, config && config->flags & DFW_VPORT_JOINING);
	copy->now_ns = exchanging->now_ns;
	if (copy->op != DFW_EXCHANGE_COLLECT)
		result = exchange_admit(config);
	if (result == DFW_EXCHANGE_DONE) {
		if (!dfw_key_is_note(&copy->entry.key))
			result = exchange_flow(exchanging->slot, config, one);
		else if (copy->op == DFW_EXCHANGE_COLLECT || copy->op == DFW_EXCHANGE_REMOVE)
			result = exchange_take_note(exchanging->slot, one);
		else
			result = exchange_put_note(config);
	}
	one->result = result;
	if (result == DFW_EXCHANGE_DONE)
		exchanging->done++;
	return 0;
}

static long exchange_each(__u64 index, void *data)
{
	preemption_disable();
	exchange_one(data, index);
	preemption_enable();
	return 0;
}

/* Each copy causes an event, and a large migration has more of them than the ring holds. */
static __always_inline bool exchange_has_backlog(const struct dfw_vport_config *config)
{
	return config && config->flags & DFW_VPORT_HELD && event_heard(DFW_EVENT_FLOW_COPIED) &&
	       bpf_ringbuf_query(&events, BPF_RB_AVAIL_DATA) > DFW_EVENTS_BYTES / 2;
}

static __always_inline int exchange_all(const struct dfw_exchange_request *request, __u32 bank)
{
	struct exchanging exchanging = {
		.slot = request->slot, .bank = bank, .now_ns = context_now_ns()};
	__u32 nr = request->nr < DFW_EXCHANGE_MAX ? request->nr : DFW_EXCHANGE_MAX;

	bpf_loop(nr, exchange_each, &exchanging, 0);
	if (exchange_has_backlog(vport_config(request->slot, bank)))
		return exchanging.done | DFW_EXCHANGE_BACKLOG;
	return exchanging.done;
}

#endif
