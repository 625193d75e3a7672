/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_SIBLINGS_H
#define DFW_BPF_SIBLINGS_H

#include "bpf/monitor.h"
#include "bpf/track/track.h"

/*
 * A guest with several NICs may answer on one what it has received on another. If a packet has no
 * flow in its own vport but in a sibling, that sibling decides and counts it. So each flow stays in
 * one table, is tracked in both directions, and migrates with its vport.
 *
 * Invariants:
 *   - A packet that could open a connection is decided by its own vport's rules.
 *   - A quarantine of either vport stops the packet.
 *   - Monitor mode opens no other vport.
 *   - If the packet's own vport checks addresses, one of the two must own the VM's address.
 */

/* Whether the vport in `slot` has a flow that the packet continues. `own` is the config of the
 * packet's vport. */
static __always_inline bool sibling_has_flow(struct packet *p, const struct dfw_vport_config *own,
					     const struct dfw_vport_config *config, __u32 slot)
{
	const struct dfw_flow_key key = p->key;
	const struct dfw_flow *flow;

	if ((config->flags ^ own->flags) & (DFW_VPORT_READY | DFW_VPORT_UPGRADING))
		return false;
	flow = flow_find(slot, &key);
	if (!flow || flow_expired(config, flow, p->now_ns))
		return false;
	if (slot == p->slot)
		return true;
	if (flow->on_change == DFW_ON_CHANGE_MONITORED && !dfw_vport_monitors(own, p->now_ns))
		return false;
	if (checks_addresses(own) && !vm_owns(p, own, &p->key.local) &&
	    !vport_owns(config, &p->key.local))
		return false;
	return p->direction != flow->initiator || p->key.protocol == PROTOCOL_TCP ||
	       p->flags & PACKET_ERROR;
}

#define SEARCH_OVER 0x80000000U

/* Returns the next slot to search, or the result of slot_with_flow together with SEARCH_OVER. The
 * verifier walks each turn of a loop, but this function only once. */
DFW_STEP __u32 search_sibling(struct packet *p, const struct dfw_vport_config *own, __u32 slot)
{
	const struct dfw_vport_config *config;

	if (!p || !own)
		return slot;
	config = vport_config(slot, p->bank);
	if (!config || !config->next_sibling)
		return p->slot | SEARCH_OVER;
	if (sibling_has_flow(p, own, config, slot))
		return slot | SEARCH_OVER;
	slot = config->next_sibling - 1;
	return slot == p->slot ? slot | SEARCH_OVER : slot;
}

/* Returns the slot of the vport that has the packet's flow, or else the packet's own. */
DFW_STEP __u32 slot_with_flow(struct packet *p, const struct dfw_vport_config *own)
{
	__u32 slot;

	if (!p)
		return 0;
	slot = p->slot;
	for (int i = 0; i < DFW_MAX_SIBLINGS; i++) {
		slot = search_sibling(p, own, slot);
		if (slot & SEARCH_OVER)
			return slot & ~SEARCH_OVER;
	}
	return p->slot;
}

/* Hands a parsed packet to the sibling that has its flow, if any, by changing p->slot. Returns
 * UNDECIDED or a reason to drop. */
DFW_STEP int enter_sibling(struct packet *p, const struct dfw_vport_config *config)
{
	const struct dfw_rule_info *info;
	__u32 slot;
	int rule;

	if (!p || !config || packet_is_syn(p))
		return VERDICT_UNDECIDED;
	slot = slot_with_flow(p, config);
	if (slot == p->slot)
		return VERDICT_UNDECIDED;
	rule = classify(p, config->ruleset[p->direction & 1], true);
	info = rule < 0 ? NULL : rule_info(config->ruleset[p->direction & 1], rule);
	if (!info || (info->flags & DFW_RULE_BUILT_IN && info->action == DFW_ACTION_DROP))
		return VERDICT_UNDECIDED;
	config = vport_config(slot, p->bank);
	if (!config)
		return DFW_REASON_INTERNAL;
	p->decision.own_slot = p->slot + 1;
	p->slot = slot;
	p->flags &= ~(PACKET_WATCHED | PACKET_SHARED | PACKET_BEHIND | PACKET_NO_FLOW);
	packet_take_switches(p, config);
	/* The VM runs here, although it may never send on the sibling's own device. */
	if (config->flags & DFW_VPORT_COPIED && p->direction == DFW_OUT)
		event_seen(p);
	return vport_is_closed(p, config) ? DFW_REASON_MOVING : VERDICT_UNDECIDED;
}

/* Runs enter_sibling, and returns the config of the vport that then has the packet. */
static __always_inline const struct dfw_vport_config *sibling_with_flow(
	struct packet *p, const struct dfw_vport_config *own)
{
	const struct dfw_vport_config *config;

	p->verdict = enter_sibling(p, own);
	config = vport_config(p->slot, p->bank);
	if (config)
		return config;
	p->verdict = DFW_REASON_INTERNAL;
	return own;
}

#endif
