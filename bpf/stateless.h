/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_STATELESS_H
#define DFW_BPF_STATELESS_H

#include "bpf/track/icmp.h"
#include "bpf/names/names.h"
#include "bpf/track/track.h"

/*
 * Stateless rules decide each packet alone, in its own direction. A TCP segment from the middle of
 * a connection or an echo reply passes like any other packet. So a VM may see only one direction of
 * a connection, like a load balancer with direct server return.
 */

/* Returns the rule that decides the packet, or NULL if the rule set is missing. Host names count,
 * or a stateless rule would outrank an earlier rule that denies a name. */
static __always_inline struct dfw_rule_info *rule_of_packet(struct packet *p,
							    const struct dfw_vport_config *config,
							    int *slot)
{
	*slot = classify_named(p, config, local_is_own(p, config));
	return *slot < 0 ? NULL : rule_info(config->ruleset[p->direction & 1], *slot);
}

static __always_inline void pass_without_flow(struct packet *p, const struct dfw_rule_info *info,
					      int slot)
{
	p->decision.rule = info->id;
	p->decision.rule_slot = slot;
	p->decision.rule_direction = p->direction;
	p->decision.action = info->action;
	p->decision.log = info->flags & DFW_RULE_LOG;
	p->decision.stateless = 1;
}

/* Does a stateless rule allow this packet, which cannot open a flow? If not, nothing changes. */
DFW_STEP bool stateless_allows(struct packet *p)
{
	const struct dfw_vport_config *config;
	const struct dfw_rule_info *info;
	int slot;

	if (!p)
		return false;
	config = vport_config(p->slot, p->bank);
	if (!config || claim_is_pending(p, config))
		return false;
	info = rule_of_packet(p, config, &slot);
	if (!info || info->action != DFW_ACTION_ALLOW || !(info->flags & DFW_RULE_STATELESS))
		return false;
	pass_without_flow(p, info, slot);
	return true;
}

/* Would a stateless rule let a packet of p->key pass that goes in p->direction? */
static __always_inline bool stateless_carries(struct packet *p,
					      const struct dfw_vport_config *config)
{
	const __u32 ruleset = config->ruleset[p->direction & 1];
	const struct dfw_rule_info *info;
	int slot;

	p->headers.source_port = p->direction == DFW_OUT ? p->key.local_port : p->key.remote_port;
	p->headers.destination_port =
		p->direction == DFW_OUT ? p->key.remote_port : p->key.local_port;
	/* This lookup ignores rules with host names. They apply in error_allowed, which asks the
	 * rules about the ICMP error itself. */
	slot = classify(p, ruleset, local_is_own(p, config));
	info = slot < 0 ? NULL : rule_info(ruleset, slot);
	return info && info->action == DFW_ACTION_ALLOW && info->flags & DFW_RULE_STATELESS;
}

/* Does a stateless rule allow the quoted packet (p->key) in at least one direction? For ICMP, the
 * key has the request's type. */
DFW_STEP bool stateless_carries_quoted(struct packet *p)
{
	const struct dfw_vport_config *config;
	__u8 type, code;
	bool carries;

	if (!p)
		return false;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return false;
	type = p->headers.icmp_type;
	code = p->headers.icmp_code;
	p->headers.icmp_type = p->key.remote_port;
	p->headers.icmp_code = 0;
	p->direction = !p->direction;
	carries = stateless_carries(p, config);
	p->direction = !p->direction;
	carries = carries || stateless_carries(p, config);
	p->headers.icmp_type = type;
	p->headers.icmp_code = code;
	return carries;
}

/* Does a rule allow the error itself? It runs after stateless_carries_quoted, not inside it,
 * because the call depth is limited to 8. */
DFW_STEP bool error_allowed(struct packet *p)
{
	const struct dfw_vport_config *config;
	const struct dfw_rule_info *info;
	struct dfw_addr quoted;
	__u8 protocol;
	int slot;

	if (!p)
		return false;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return false;
	/* The key has the ICMP error's destination already. Make the error's sender its source. */
	protocol = p->key.protocol;
	p->key.protocol = p->flags & PACKET_V6 ? PROTOCOL_ICMP6 : PROTOCOL_ICMP;
	quoted = *packet_source(p);
	*packet_source(p) = p->scratch.reporter;
	info = rule_of_packet(p, config, &slot);
	*packet_source(p) = quoted;
	p->key.protocol = protocol;
	if (!info || info->action != DFW_ACTION_ALLOW)
		return false;
	pass_without_flow(p, info, slot);
	return true;
}

/* Decides an ICMP error that quotes no live flow. It must quote stateless traffic and, like any
 * stateless reply, have a rule of its own. Returns PASS or a reason to drop. */
static __always_inline int icmp_error_without_flow(context_t *ctx, struct packet *p)
{
	p->headers.fields = header_fields(ctx, p->headers.l4_offset + sizeof(struct icmp),
					  p->flags & PACKET_V6);
	if (!stateless_carries_quoted(p))
		return DFW_REASON_ICMP_ERROR;
	packet_read_fields(ctx, p);
	return error_allowed(p) ? VERDICT_PASS : DFW_REASON_ICMP_ERROR;
}

/* Decides an ICMP reply that answers no live request. Returns PASS or a reason to drop. */
static __always_inline int icmp_reply_without_flow(context_t *ctx, struct packet *p)
{
	packet_read_fields(ctx, p);
	return flow_may_begin(ctx, p) == VERDICT_UNDECIDED && stateless_allows(p)
		       ? VERDICT_PASS
		       : DFW_REASON_ICMP_NO_FLOW;
}

#endif
