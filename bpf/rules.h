/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_RULES_H
#define DFW_BPF_RULES_H

#include "bpf/guard/challenge.h"
#include "bpf/track/icmp.h"
#include "bpf/track/lost_flow.h"
#include "bpf/track/port_probe.h"
#include "bpf/track/reopen.h"
#include "bpf/track/sweep.h"
#include "bpf/monitor.h"
#include "bpf/staged_policy.h"
#include "bpf/stateless.h"
#include "bpf/steering.h"

/* Decides a packet that has no flow by the rules, and begins its flow if they allow it. */

/* Checks the first packet under a rule with `server-name`. A connection that is picked up in
 * mid-stream has already sent its server name, unseen. */
static __always_inline int await_hello(struct packet *p)
{
	if (packet_is_syn(p)) {
		p->decision.server_name = DFW_HELLO_AWAITED;
		return packet_affects_stream(p) ? DFW_REASON_HELLO_SEGMENT : VERDICT_PASS;
	}
	p->decision.server_name = DFW_HELLO_NAMELESS;
	p->decision.hello = 1;
	return VERDICT_PASS;
}

/* Finds the rule for a packet that may begin a flow, and checks its limits. Returns UNDECIDED if
 * the flow shall begin. */
DFW_STEP int apply_rule(struct packet *p, const struct dfw_vport_config *config)
{
	struct dfw_rule_info *info;
	__u32 ruleset, max;
	int slot, reason;

	if (!p || !config)
		return DFW_REASON_INTERNAL;
	if (unlikely(p->decision.masqueraded)) {
		p->decision.on_change = DFW_ON_CHANGE_KEEP;
		return VERDICT_UNDECIDED;
	}
	ruleset = config->ruleset[p->direction & 1];
	slot = classify_new(p, config, local_is_own(p, config));
	info = slot < 0 ? NULL : rule_info(ruleset, slot);
	if (!info)
		return DFW_REASON_INTERNAL;
	p->decision.rule = info->id;
	p->decision.rule_slot = slot;
	p->decision.action = info->action;
	p->decision.log = info->flags & DFW_RULE_LOG;

	/* Unless a rule asks for such a packet, it gets no flow, and stays out of the flow log. */
	if (calls_other_machines(p, config)) {
		if (info->flags & DFW_RULE_DEFAULT)
			p->decision.log = false;
		if (info->action != DFW_ACTION_ALLOW)
			return DFW_REASON_FOR_OTHERS;
		if (info->flags & DFW_RULE_DEFAULT)
			return VERDICT_PASS;
	}
	switch (info->action) {
	case DFW_ACTION_ALLOW:
		break;
	case DFW_ACTION_REJECT:
		return DFW_REASON_REJECTED;
	default:
		return info->flags & DFW_RULE_DEFAULT ? DFW_REASON_DEFAULT : DFW_REASON_RULE;
	}
	if (unlikely(config->flags & DFW_VPORT_AWAITS_POLICY) && !(info->flags & DFW_RULE_BUILT_IN))
		return DFW_REASON_MOVING;
	if (claim_is_pending(p, config))
		return DFW_REASON_ADDRESS_PENDING;
	if (unlikely(dfw_rule_has_server_name(info))) {
		reason = await_hello(p);
		if (reason)
			return reason;
	}
	if (info->flags & DFW_RULE_STATELESS) {
		p->decision.stateless = 1;
		return VERDICT_PASS;
	}
	if (p->key.protocol == PROTOCOL_TCP && !p->decision.adopted && !p->headers.no_ethernet &&
	    challenge_due(p, config, false))
		return DFW_REASON_SYN_CHALLENGE;
	max = info->max_flows;
	if (max && p->flags & PACKET_QUIET)
		max++; /* the new flow would replace one that already counts towards the limit */
	if (unlikely(max || info->new_flows || config->profile.new_per_second)) {
		reason = flow_limits(p, rule_step_ns(info), info->burst, max,
				     info->flags & DFW_RULE_LIMIT_SOURCE);
		if (reason)
			return reason;
	}
	if (unlikely(config->flags & DFW_VPORT_INSPECTED) && !inspector_admits(p, config, info))
		return DFW_REASON_INSPECTOR_BUSY;
	p->decision.on_change = info->on_change;
	p->decision.helper = rule_helper(info, config, p->key.protocol, p->headers.destination_port,
					 p->direction);
	p->decision.asked_port = p->headers.destination_port;
	return VERDICT_UNDECIDED;
}

/* A VM may already have connections when its vport is made, and they must survive. Until a deadline
 * set by dfwd, a TCP segment without a flow begins one, if the rules allow the connection. This
 * makes the packet look like the connection's first one. Returns UNDECIDED or a reason to drop. */
static __always_inline int adopt(struct packet *p, const struct dfw_vport_config *config)
{
	const bool adopts = p->decision.new_device || vport_adopts(p);
	enum dfw_port_answer answer;

	if (p->headers.tcp_flags & (TCP_SYN | TCP_RST))
		return port_probe_hear(p) ? DFW_REASON_ADOPTING : DFW_REASON_TCP_NO_FLOW;
	if (!(adopts || dfw_vport_monitors(config, p->now_ns)) || p->flags & PACKET_STALE)
		return DFW_REASON_TCP_NO_FLOW;
	if (tombstone_next_incarnation(config, &p->key))
		return DFW_REASON_TCP_NO_FLOW;
	answer = p->decision.known_answer;
	if (!answer)
		answer = ask_for_server(p, config);
	if (answer == DFW_PORT_AWAITED)
		return DFW_REASON_ADOPTING;
	if (!adopts)
		p->decision.would_drop = DFW_REASON_TCP_NO_FLOW;
	packet_view_from(p, p->direction);
	if (answer == DFW_PORT_UNKNOWN) {
		p->decision.adopted = view_from_client(p, config);
	} else {
		if ((answer == DFW_PORT_LISTENS) != (p->direction == DFW_IN))
			view_reverse(p, DFW_FIELDS_UNKNOWN);
		p->decision.adopted = DFW_START_MISSED;
	}
	p->decision.rule_direction = p->direction;
	return VERDICT_UNDECIDED;
}

/* Asks the rules, and begins the flow. `old` is the flow that has the packet's key, or NULL. */
static __always_inline int begin_if_allowed(context_t *ctx, struct packet *p,
					    const struct dfw_vport_config *config,
					    struct dfw_flow *old)
{
	int verdict;

	packet_read_fields(ctx, p);
	verdict = flow_may_begin(ctx, p);
	if (unlikely(verdict == DFW_REASON_TCP_NO_FLOW))
		verdict = stateless_allows(p) ? VERDICT_PASS : adopt(p, config);
	if (verdict == VERDICT_UNDECIDED)
		verdict = apply_rule(p, config);
	if (verdict > VERDICT_PASS && unlikely(config->flags & DFW_VPORT_MONITOR))
		verdict = monitor_admit(p, config, verdict);
	if (verdict == VERDICT_UNDECIDED && unlikely(p->key.protocol == PROTOCOL_SCTP)) {
		const int reason = sctp_parse(ctx, p);

		if (reason)
			verdict = reason;
	}
	if (verdict == VERDICT_UNDECIDED) {
		verdict = flow_begin(p, config, old);
		if (unlikely(verdict == DFW_REASON_FLOW_LIMIT) && sweep_for_room(p, config, true))
			verdict = flow_begin(p, config, old);
		p->decision.new_flows = verdict == VERDICT_PASS;
	}
	/* A flow beside a live one counts only when it takes that one's place, see reopen.h. */
	if (p->decision.new_flows && !(p->flags & PACKET_QUIET))
		count_new_flow(p, p->direction);
	if (unlikely(p->decision.adopted))
		packet_restore_view(p);
	/* Not for a DHCP reply: its client would take the question for a conflict. */
	if (vport_learns(config) && (verdict > VERDICT_PASS || p->decision.new_flows))
		claim_called(p);
	return verdict;
}

/* Returns the verdict on a packet that no flow has matched. `old` is as for begin_if_allowed. */
DFW_STEP int ask_rules(context_t *ctx, struct packet *p, const struct dfw_vport_config *config,
		       struct dfw_flow *old)
{
	int verdict;

	if (!p || !config)
		return DFW_REASON_INTERNAL;
	/* A host that routes sends ICMP errors about forwarded packets, which have no flow. */
	if (unlikely(p->flags & PACKET_ERROR))
		return config->flags & DFW_VPORT_HOST && p->direction == DFW_OUT
			       ? VERDICT_PASS
			       : icmp_error_without_flow(ctx, p);
	if (unlikely(p->flags & PACKET_REPLY))
		return icmp_reply_without_flow(ctx, p);
	if (unlikely(p->headers.tcp_flags & TCP_RST) && challenge_answered(p, config))
		return DFW_REASON_SYN_PROVEN;
	verdict = begin_if_allowed(ctx, p, config, old);
	if (verdict == DFW_REASON_TCP_NO_FLOW)
		reset_lost_flow(p, config, NULL, verdict);
	return verdict;
}

/* Handles a new SYN that the flow `live` has passed, see reopen.h. Begins a half-open flow beside
 * it, if the rules still allow that. The packet passes in either case. */
static __always_inline void ask_rules_again(context_t *ctx, struct packet *p,
					    const struct dfw_vport_config *config,
					    struct dfw_flow *live)
{
	const __u32 rule = p->decision.rule;
	const __u16 rule_slot = p->decision.rule_slot;
	const __u8 action = p->decision.action, log = p->decision.log;

	if (reopening_is_known(p, config, live))
		return;
	ask_rules(ctx, p, config, live);
	p->decision.would_drop = DFW_REASON_PASSED;
	if (p->decision.new_flows)
		return;
	p->decision.rule = rule;
	p->decision.rule_slot = rule_slot;
	p->decision.action = action;
	p->decision.log = log;
}

#endif
