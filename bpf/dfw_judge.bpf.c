// SPDX-License-Identifier: GPL-2.0
/*
 * Tells whether a flow would end under a policy that is loaded beside the active one. dfwd runs it
 * for each flow, for a dry run and for the report on a staged policy. It takes the datapath's own
 * steps of revalidation (track.h), and changes no flow. It ignores monitor mode.
 *
 * A packet may interrupt the program, and both classify. So it is a separate object with its own
 * `packets`, `queries` and `decisions`. It shares all other maps.
 */
#include "bpf/parse/context.h"
#include "bpf/maps.h"

#include "bpf/track/revalidate.h"
#include "bpf/names/server_name.h"
#include "bpf/staged_policy.h"
#include "bpf/track/track.h"

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct dfw_judge_request);
} living SEC(".maps");

/* Would the flow's replies pass? This is asked if a stateless rule would pass the initiator's
 * packets, because the replies then need a rule of their own. */
static __always_inline bool answers_pass(struct packet *p, const struct dfw_vport_config *config,
					 __u16 fields, union dfw_judge_verdict *verdict)
{
	const bool strict =
		p->key.protocol == PROTOCOL_SCTP ||
		(p->key.protocol == PROTOCOL_TCP && config->profile.flags & DFW_PROFILE_STRICT_TCP);
	const bool icmp = p->key.protocol == PROTOCOL_ICMP || p->key.protocol == PROTOCOL_ICMP6;
	const struct dfw_rule_info *info;

	packet_view_from(p, !p->direction);
	p->headers.fields = fields;
	/* The type of a reply follows that of its request, except for echo in ICMP (RFC 792). */
	p->headers.icmp_type = p->headers.icmp_type == 8 ? 0 : p->headers.icmp_type + 1;
	verdict->of_answers = 1;
	verdict->direction = p->direction;
	verdict->slot = classify_named(p, config, local_is_own(p, config));
	info = rule_info(config->ruleset[p->direction & 1], verdict->slot);
	return info && info->action == DFW_ACTION_ALLOW &&
	       (info->flags & DFW_RULE_STATELESS || !(strict || icmp));
}

/* Run through BPF_PROG_RUN. The packet is a struct dfw_judge_query, and the return value a union
 * dfw_judge_verdict. */
SEC("tc")
int dfw_judge(struct __sk_buff *skb)
{
	const __u32 zero = 0;
	struct dfw_judge_request *request = bpf_map_lookup_elem(&living, &zero);
	union dfw_judge_verdict verdict = {.reason = DFW_REASON_INTERNAL};
	const struct dfw_vport_config *config;
	const struct dfw_rule_info *info;
	const struct dfw_flow *flow;
	struct packet *p;
	__u8 helper;
	__u16 port;
	int reason;

	if (!request || context_load_bytes(skb, 0, &request->query, sizeof(request->query)) < 0)
		return verdict.word;
	config = &request->config;
	flow = &request->query.entry.flow;
	p = packet_enter(PACKET_INDEX_SWEEP, DFW_IN, config->slot);
	if (!p)
		return verdict.word;
	if (flow_is_over(flow))
		return 0;
	packet_clear(p);
	p->key = request->query.entry.key;
	if (!addr_v4(&p->key.local))
		p->flags |= PACKET_V6;
	reason = revalidate_view(p, config, flow);
	review_flow(p, config, flow);
	verdict.slot = revalidate_expected(p, config, flow,
					   classify_named(p, config, local_is_own(p, config)));
	verdict.direction = p->direction;
	info = rule_info(config->ruleset[p->direction & 1], verdict.slot);
	if (!info)
		return verdict.word;
	if (flow_expired(config, flow, p->now_ns))
		reason = DFW_REASON_TCP_NO_FLOW; /* the policy being tested has a shorter timeout */
	else if (flow_is_kept(flow, config, info))
		reason = VERDICT_PASS;
	else if (flow_is_killed(flow, config))
		reason = DFW_REASON_FLOW_KILLED;
	else if (reason == VERDICT_PASS)
		reason = revalidate_verdict(p, &request->query.entry.key, config, flow, info,
					    &helper, &port);
	if (reason == VERDICT_PASS && !flow_is_kept(flow, config, info) &&
	    dfw_rule_has_server_name(info) && !dfw_hello_undecided(dfw_flow_hello(flow))) {
		const __u32 ruleset = config->ruleset[DFW_OUT];
		int slot;

		server_name_recall(p, dfw_flow_hello(flow));
		slot = hello_rule(p, ruleset, local_is_own(p, config), verdict.slot);
		info = slot < 0 ? NULL : rule_info(ruleset, slot);
		if (info)
			verdict.slot = slot;
		if (!info || info->action != DFW_ACTION_ALLOW)
			reason = server_name_reason();
		else if (info->flags & DFW_RULE_STATELESS)
			reason = VERDICT_UNDECIDED;
	}
	if (reason == VERDICT_UNDECIDED)
		reason = !flow->legs[DFW_REPLY].packets ||
					 answers_pass(p, config, request->query.answer_fields,
						      &verdict)
				 ? VERDICT_PASS
				 : DFW_REASON_RULE;
	verdict.reason = reason;
	return verdict.word;
}

char LICENSE[] SEC("license") = "GPL";
