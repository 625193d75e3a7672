/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_TRANSPARENT_H
#define DFW_BPF_TRANSPARENT_H

#include "bpf/monitor.h"
#include "bpf/track/track.h"

/* Under a profile with `transparent on`, only the rules drop frames. A frame that fails a check is
 * given to the rules with the fields that could be read; the others count as zero. So everything
 * passes if the rules allow everything, while a quarantine still stops every such frame. */

/* Whether the reason comes from a check of the frame or of its flow, rather than from a rule, an
 * operator or the vport's state. */
static __always_inline bool reason_is_of_check(__u32 reason)
{
	switch (reason) {
	case DFW_REASON_FLOW_LIMIT:
	case DFW_REASON_FLOW_MEMORY:
	case DFW_REASON_FLOW_BUSY:
	case DFW_REASON_SYN_CHALLENGE:
	case DFW_REASON_SYN_PROVEN:
	case DFW_REASON_OFFLOAD:
	case DFW_REASON_FOR_OTHERS:
		return true;
	default:
		return reason >= DFW_REASON_TRUNCATED && reason <= DFW_REASON_ICMP_ERROR;
	}
}

/* Whether a transparent vport passes a frame that would be dropped for `reason`. */
DFW_STEP bool transparent_passes(struct packet *p, const struct dfw_vport_config *config,
				 __u32 reason)
{
	const struct dfw_rule_info *info;
	int slot;

	if (!p || !config || !(config->flags & DFW_VPORT_READY) || !reason_is_of_check(reason))
		return false;
	/* An inspected flow's frame could match another rule, and so avoid its inspector. */
	if (config->flags & DFW_VPORT_INSPECTED || vport_is_closed(p, config))
		return false;
	if (local_is_isolated(p, config))
		return false;
	slot = classify_named(p, config, true);
	if (slot < 0)
		return false;
	info = rule_info(config->ruleset[p->direction & 1], slot);
	if (!info || info->action != DFW_ACTION_ALLOW || dfw_rule_has_server_name(info))
		return false;
	p->decision.rule = info->id;
	p->decision.resets = false;
	return true;
}

#endif
