/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_MONITOR_H
#define DFW_BPF_MONITOR_H

#include "bpf/track/flow.h"

/*
 * In monitor mode a packet is judged as always. If it would drop, it is recorded with that reason,
 * and passes. A connection that would be denied gets a flow, so it is recorded once and not for
 * each packet.
 *
 * Invariants:
 *   - Such a flow has DFW_ON_CHANGE_MONITORED. The end of monitor mode is a new revision, so the
 *     flow's next packet is decided again, regardless of any `on-change keep`.
 *   - Such a flow of a denying rule is not parsed: it opens no related flow, and no DNS answer is
 *     learned from it.
 *   - A vport that is closed for a migration still drops, since its flows are being transferred.
 *
 * A rule's `on-change keep` normally lets its flows survive a new revision.
 */

/* Is the vport closed for a migration? */
static __always_inline bool vport_is_closed(const struct packet *p,
					    const struct dfw_vport_config *config)
{
	return config->flags & DFW_VPORT_HELD &&
	       !(config->flags & DFW_VPORT_COPIED && vport_was_seen(p->slot));
}

/* Lets a packet begin a flow although `reason` denies it. Returns UNDECIDED, or the reason. */
static __always_inline int monitor_admit(struct packet *p, const struct dfw_vport_config *config,
					 int reason)
{
	if (!dfw_vport_monitors(config, p->now_ns))
		return reason;
	switch (reason) {
	case DFW_REASON_RULE:
	case DFW_REASON_DEFAULT:
	case DFW_REASON_REJECTED:
	case DFW_REASON_SOURCE_ADDRESS:
	case DFW_REASON_ADDRESS_PENDING:
	case DFW_REASON_OWN_ADDRESS:
	case DFW_REASON_SYN_CHALLENGE:
	case DFW_REASON_RATE_LIMIT:
	case DFW_REASON_RULE_LIMIT:
	case DFW_REASON_SOURCE_LIMIT:
		break;
	default:
		return reason;
	}
	p->decision.would_drop = reason;
	return VERDICT_UNDECIDED;
}

/* In monitor mode, counts and returns the reason for which the packet would have been dropped, and
 * sets p->decision.would_drop so that it passes. Otherwise returns `reason`. */
static __always_inline __u32 monitor_spare(struct packet *p, const struct dfw_vport_config *config,
					   __u32 reason)
{
	static const struct dfw_direction_counters none;
	struct dfw_reason_counter *counter;
	__u32 key;

	if (!dfw_vport_monitors(config, p->now_ns) || reason == DFW_REASON_MOVING)
		return reason;
	/* A vport that is closed for a migration must also drop frames with a wrong MAC or VLAN,
	 * which never got as far as DFW_REASON_MOVING. */
	if (vport_is_closed(p, config))
		return reason;
	if (p->decision.would_drop)
		reason = p->decision.would_drop;
	p->decision.would_drop = reason;
	if (reason == DFW_REASON_PASSED)
		return reason;
	key = p->slot * DFW_DIRECTIONS + (p->direction & 1);
	if (!bpf_map_lookup_elem(&would_drops, &key))
		bpf_map_update_elem(&would_drops, &key, &none, BPF_NOEXIST);
	counter = bpf_map_lookup_elem(&would_drops, &key);
	barrier_var(reason); /* the verifier must see the bound on the register that is used */
	if (counter && reason < DFW_REASON_COUNT) {
		__sync_fetch_and_add(&counter[reason].packets, p->headers.segments);
		__sync_fetch_and_add(&counter[reason].bytes, p->headers.bytes);
	}
	return reason;
}

#endif
