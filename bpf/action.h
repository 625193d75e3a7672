/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_ACTION_H
#define DFW_BPF_ACTION_H

#include "bpf/names/dns_guard.h"
#include "bpf/track/lost_flow.h"
#include "bpf/bypass.h"
#include "bpf/capture.h"
#include "bpf/deferred_drop.h"
#include "bpf/monitor.h"
#include "bpf/reject.h"
#include "bpf/steering.h"
#include "bpf/transparent.h"
#include "bpf/verdict.h"

/* The end of the slow path: turns p->verdict into a tc action. */

/* Should the RST for this rejected segment be withheld? When a running VM gets its vport, dfwd
 * needs a moment to resolve the DNS names that the VM may have cached. Until then, rules with host
 * names may fail to match an allowed connection, so only a retransmission gets a RST. */
static __always_inline bool reject_awaits_names(const struct packet *p,
						const struct dfw_vport_config *config)
{
	const struct dfw_vport_state *state;

	if (!(config->flags & DFW_VPORT_NAMES) || p->key.protocol != PROTOCOL_TCP)
		return false;
	state = vport_state(p->slot);
	return state && p->now_ns < state->awaits_names_until_ns &&
	       count_retransmission(p, config) == 0;
}

/* Counts, reports and answers the decided packet. Returns its tc action. It is static, because a
 * global function cannot enable preemption, and not inlined, to keep the stack of its callers
 * small. */
static __noinline int carry_out(context_t *ctx, struct packet *p,
				const struct dfw_vport_config *config)
{
	__u32 reason;
	int action;

	if (unlikely(config->profile.flags & DFW_PROFILE_TRANSPARENT) &&
	    transparent_passes(p, config, p->verdict))
		p->verdict = VERDICT_PASS;
	if (unlikely(config->flags & DFW_VPORT_STEERED))
		p->verdict = steering_plan(ctx, p, config);
	reason = p->verdict < 0 ? DFW_REASON_INTERNAL : p->verdict;
	if (unlikely(config->flags & (DFW_VPORT_JOINING | DFW_VPORT_MONITOR | DFW_VPORT_HOST))) {
		if (config->flags & DFW_VPORT_JOINING)
			return TC_ACT_UNSPEC;
		if (config->flags & DFW_VPORT_HOST && host_lets_go(ctx, p, config))
			return TC_ACT_UNSPEC;
		reason = monitor_spare(p, config, reason);
	}
	if (unlikely(config->flags & DFW_VPORT_CAPTURED || p->decision.own_slot))
		capture_packet(ctx, p, reason);
	count_rule(p, config);
	if (unlikely(p->decision.log || p->decision.differs))
		event_wanted(ctx, p, reason);
	else if (unlikely(reason_is_of_dns(reason)))
		event_query(ctx, p, reason);
	else if (reason != DFW_REASON_PASSED)
		event_decision(ctx, p, DFW_EVENT_DROP, reason);
	if (unlikely(p->decision.would_drop))
		reason = DFW_REASON_PASSED;
	action = reason == DFW_REASON_PASSED ? TC_ACT_UNSPEC : TC_ACT_SHOT;
	if (unlikely(p->decision.deferred)) {
		action = TC_ACT_UNSPEC;
		if (reason == DFW_REASON_REJECTED && ctx->priority != DFW_PRIORITY_REJECTED)
			reason = DFW_REASON_REJECT_LIMIT;
	} else if (unlikely(reason == DFW_REASON_REJECTED) && reject_awaits_names(p, config)) {
		reason = DFW_REASON_REJECT_SILENT;
	} else if (unlikely(reason == DFW_REASON_REJECTED || p->decision.resets)) {
		action = reject(ctx, p, config, &reason);
		if (p->decision.resets)
			reason = p->verdict;
	} else if (unlikely(reason == DFW_REASON_SYN_CHALLENGE ||
			    p->decision.port_probe == PORT_PROBE_DUE ||
			    (reason_is_of_dns(reason) && p->decision.named_port))) {
		action = answer_always(ctx, p, config);
	}
	count_reason(p, reason);
	return action;
}

/* Carries p->verdict out, releases the per-CPU struct packet, and returns the tc action. If these
 * programs decide during an upgrade, an allowed packet gets an skb->mark that makes the old ones
 * pass it. */
static __always_inline int give_verdict(context_t *ctx, struct packet *p,
					const struct dfw_vport_config *config)
{
	int action = carry_out(ctx, p, config);

	if (unlikely(config->flags & DFW_VPORT_STEERED))
		action = steering_send(ctx, p, action);
	if (config->flags & DFW_VPORT_LEADING && action == TC_ACT_UNSPEC)
		ctx->mark = REJECT_MARK;
	return leave_vport(ctx, p, config, action);
}

#endif
