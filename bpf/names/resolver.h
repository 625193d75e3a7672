/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_RESOLVER_H
#define DFW_BPF_RESOLVER_H

#include "bpf/classify.h"
#include "bpf/track/track.h"

/*
 * Decides whether a DNS server is a trusted resolver, whose answers give names their addresses.
 * The compiler marks the rules that name resolvers (dfw_rule_info.next_resolver).
 *
 * Invariants:
 *   - A server is trusted if such a rule matches the VM's query, whichever rule decides the flow.
 *     So a tenant's earlier rule can neither add a resolver nor hide one.
 *   - Trust is checked for each message and is never stored in a flow. A flow that outlives its
 *     rule, by `on-change keep` or in monitor mode, does not keep it.
 */

/* The limit on rule lookups, each of which skips at least one rule for another resolver. Beyond it,
 * the server is not trusted. */
#define RESOLVER_STEPS 64

/* Does a rule that names resolvers match the packet, which must look like a query? */
DFW_STEP bool resolver_rule_matches(struct packet *p, __u32 ruleset, __u32 own)
{
	const struct dfw_rule_info *info = rule_info(ruleset, 0);

	if (!p || !info || info->next_resolver == DFW_NO_RESOLVER ||
	    find_classes(p, ruleset, own) != VERDICT_UNDECIDED || !collect_rows(ruleset))
		return false;
	for (int i = 0; i < RESOLVER_STEPS; i++) {
		const __u32 slot = first_match(ruleset, info->next_resolver, DFW_NO_RESOLVER);

		info = rule_info(ruleset, slot);
		if (!info || info->next_resolver == DFW_NO_RESOLVER)
			return false;
		if (info->next_resolver == slot)
			return true;
	}
	return false;
}

/* Is the remote end a trusted resolver? The packet has passed on a DNS flow that the VM began. */
DFW_STEP bool resolver_trusted(struct packet *p, const struct dfw_vport_config *config)
{
	const struct dfw_staged_policy *staged = NULL;
	const struct dfw_rule_info *info;
	bool trusted;
	__u32 own;

	if (!p || !config)
		return false;
	/* Usually the flow's own rule names the resolver. */
	info = rule_info(config->ruleset[DFW_OUT], p->decision.rule_slot);
	if (info && info->id == p->decision.rule && info->next_resolver == p->decision.rule_slot)
		return true;

	packet_view_from(p, DFW_OUT);
	own = local_is_own(p, config);
	trusted = resolver_rule_matches(p, config->ruleset[DFW_OUT], own);
	/* Also trust the resolvers of a policy on trial, if no active rule depends on names. */
	if (config->flags & DFW_VPORT_STAGED_POLICY && !(config->flags & DFW_VPORT_NAMES))
		staged = bpf_map_lookup_elem(&staged_rulesets, &(__u32){p->slot});
	if (!trusted && staged)
		trusted = resolver_rule_matches(p, staged->ruleset[DFW_OUT], own);
	packet_restore_view(p);
	return trusted;
}

#endif
