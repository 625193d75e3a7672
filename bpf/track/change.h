/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_CHANGE_H
#define DFW_BPF_CHANGE_H

#include "bpf/parse/packet.h"
#include "bpf/verdict.h"

/* Reports flow changes to dfwsyncd for replication, see <dfw/change.h>. A vport whose flows are not
 * replicated pays only for one flag test.
 *
 * A report is a record with the flow's key in a ring buffer. Dirty flags in the flow suppress
 * further reports until dfwsyncd has read ("collected") the flow. */

#define RESERVED_CHANGES_PER_SECOND 2000
#define RESERVED_CHANGES_BURST	    200

/* Reserves a record in the ring buffer, or counts a lost report for the vport and returns NULL.
 * Once the ring is three quarters full, each vport is rate-limited, so that a flood at one vport
 * leaves space for the others. */
static __always_inline struct dfw_change *change_reserve(__u32 slot)
{
	struct dfw_change *change = NULL;
	struct dfw_vport_state *state;

	if (likely(bpf_ringbuf_query(&changes, BPF_RB_AVAIL_DATA) <= DFW_CHANGES_BYTES / 4 * 3))
		change = bpf_ringbuf_reserve(&changes, sizeof(*change), 0);
	if (likely(change))
		return change;
	state = vport_state(slot);
	if (!state)
		return NULL;
	if (bucket_take(&state->bucket_changes_ns, context_now_ns(), RESERVED_CHANGES_PER_SECOND,
			RESERVED_CHANGES_BURST))
		change = bpf_ringbuf_reserve(&changes, sizeof(*change), 0);
	if (!change)
		__sync_fetch_and_add(&state->changes_lost, 1);
	return change;
}

static __always_inline int change_submit(const struct dfw_flow_key *key, __u32 slot, __u32 kind,
					 __u32 incarnation)
{
	struct dfw_change *change = change_reserve(slot);
	__u32 zero = 0;
	__u64 *losses;

	if (!change) {
		losses = bpf_map_lookup_elem(&change_losses, &zero);
		if (losses)
			__sync_fetch_and_add(losses, 1);
		return 0;
	}
	change->slot = slot;
	change->kind = kind;
	change->incarnation = incarnation;
	change->zero = 0;
	__builtin_memcpy(&change->key, key, sizeof(change->key));
	bpf_ringbuf_submit(change, 0);
	return 0;
}

/* Reports a change of the flow with this key. Call it after unlocking the flow, where possible. A
 * reader that collects the flow in between gets a needless report, but never misses one. */
DFW_STEP int change_tell(const struct dfw_flow_key *key, __u32 slot, __u32 kind, __u32 incarnation)
{
	if (!key)
		return 0;
	return change_submit(key, slot, kind, incarnation);
}

/* Reports that a note or an expectation was written or removed, if its vport's flows are
 * replicated. */
static __always_inline void change_tell_auxiliary(const struct dfw_vport_config *config,
						  const struct dfw_flow_key *key)
{
	if (config->flags & DFW_VPORT_WATCHED)
		change_tell(key, config->slot, DFW_CHANGE_STATE, 0);
}

/* Sets a locked flow's dirty flags. Returns true if one was clear, so that the change must be
 * reported. */
static __always_inline bool change_note(struct dfw_flow *flow, __u32 kind)
{
	__u8 news = DFW_FLOW_TOUCHED | (kind == DFW_CHANGE_STATE ? DFW_FLOW_CHANGED : 0);

	if ((flow->flags & news) == news)
		return false;
	flow->flags |= news;
	return true;
}

/* Sets the dirty flags of the flow that the packet has confirmed. A SIP or TFTP exchange is no
 * finished query, however short it is. */
static __always_inline void change_note_confirmed(const struct packet *p, struct dfw_flow *flow)
{
	const __u8 helper = flow->flags >> DFW_FLOW_HELPER_SHIFT;
	const bool may_be_query = p->key.protocol == PROTOCOL_UDP &&
				  (helper == DFW_HELPER_NONE || helper == DFW_HELPER_DNS);

	flow->flags |= DFW_FLOW_TOUCHED | DFW_FLOW_CHANGED;
	if ((p->key.protocol == PROTOCOL_TCP || may_be_query) && !(p->flags & PACKET_SHARED))
		flow->flags |= DFW_FLOW_UNCOLLECTED;
}

/* Reports the flow that the packet has confirmed. */
static __always_inline void change_tell_confirmed(const struct packet *p,
						  const struct dfw_flow *flow)
{
	__u32 kind = DFW_CHANGE_STATE;

	if (flow->flags & DFW_FLOW_UNCOLLECTED)
		kind = flow->kind == DFW_KIND_ENDED ? DFW_CHANGE_CLOSED : DFW_CHANGE_OPENED;
	change_tell(&p->key, p->slot, kind, 0);
}

#endif
