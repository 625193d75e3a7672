/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_GROWTH_H
#define DFW_BPF_GROWTH_H

#include "bpf/track/table.h"

/*
 * A hash map cannot grow, so a higher `max-flows` needs a new map `flows`. It gets the flows as in
 * an upgrade: it follows each change while the old map still decides, dfwd has the other flows
 * copied, and one store puts it in the old one's place. A packet is always decided by one map.
 *
 * Invariants, while the vport has DFW_VPORT_GROWING:
 *   - Whoever inserts, changes or deletes a flow does the same in the next map.
 *   - A copy is exact, so the vport's counts and cells are right for both maps.
 *   - A flow's lock also protects its copy.
 *   - After the store, both are one map. A flow is then copied onto itself.
 */

/* Copies a locked flow into the vport's next map, if there is one. Returns 1 if that did not have
 * it yet, 0, or a negative errno. `key` is as for table_find. */
static __always_inline int growth_copy_inline(__u32 slot, const struct dfw_flow_key *key,
					      const struct dfw_flow *flow)
{
	static const struct dfw_flow dead;
	struct dfw_flow *copy = table_find(&flows, dfw_next_flows(slot), key);
	int is_new = 0;

	if (!copy) {
		const int r = table_insert(&flows, dfw_next_flows(slot), key, &dead);

		copy = table_find(&flows, dfw_next_flows(slot), key);
		if (!copy)
			return r;
		is_new = 1;
	}
	COPY_BEHIND_LOCK(copy, flow);
	if (is_new)
		lock_store(&copy->lock, flow->lock & ~DFW_LOCK_HELD);
	return is_new;
}

/* The same for any `key`. */
DFW_STEP int growth_copy(__u32 slot, const struct dfw_flow_key *key, const struct dfw_flow *flow)
{
	struct dfw_flow_key own_key;

	if (!key || !flow)
		return 0;
	own_key = *key;
	return growth_copy_inline(slot, &own_key, flow);
}

static __always_inline bool vport_grows(const struct dfw_vport_config *config)
{
	return unlikely(config->flags & DFW_VPORT_GROWING);
}

/* Deletes the copy of a flow that the caller has locked, and is about to delete. If the copy is
 * locked, it is that flow itself. `key` is as for table_find. */
static __always_inline void growth_delete(__u32 slot, const struct dfw_flow_key *key,
					  const struct dfw_flow *flow)
{
	struct dfw_flow *copy = table_find(&flows, dfw_next_flows(slot), key);

	if (!copy || !lock_try(&copy->lock, flow->lock & ~DFW_LOCK_HELD))
		return;
	copy->kind = DFW_KIND_NONE;
	copy->state = DFW_FLOW_DEAD;
	table_delete(&flows, dfw_next_flows(slot), key, &copy->lock);
}

#endif
