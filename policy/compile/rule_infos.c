// SPDX-License-Identifier: GPL-2.0
/* Describes the rules of a rule set for the datapath: their actions, flags and limits. */
#include <stdlib.h>
#include <string.h>

#include <dfw/midstream.h>

#include "common/base/addr.h"
#include "policy/compile/ruleset.h"
#include "policy/language/traffic.h"
#include "common/base/util.h"
#include "policy/followed.h"

static uint8_t rule_flags(const struct policy *policy, const struct rule *rule)
{
	uint8_t flags = 0;

	if (rule->log)
		flags |= DFW_RULE_LOG;
	if (rule->stateless)
		flags |= DFW_RULE_STATELESS;
	if (rule->limit_per_source)
		flags |= DFW_RULE_LIMIT_SOURCE;
	/* The datapath exempts a built-in allowance from the overrides. */
	if (rule->tier == policy->first && !rule_is_built_in_as(rule, RULE_FORENSICS))
		flags |= DFW_RULE_BUILT_IN;
	if (rule->names)
		flags |= DFW_RULE_NAMES;
	if (rule->traffic->helpers[0].kind)
		flags |= DFW_RULE_HELPERS;
	if (rule_asks_header(rule))
		flags |= DFW_RULE_FIELDS;
	return flags;
}

/* Whether the rule lets the VM query its remote host names through the DNS filter (`guard-dns`). A
 * tenant's rule does not: the filter is the operator's defence against DNS tunnels, and a tenant
 * could allow a domain of its own. */
static bool allows_queries(const struct rule *rule, enum dfw_direction direction)
{
	const struct operand_list *remote = direction == DFW_IN ? &rule->from : &rule->to;

	if (!rule->names || rule->action != DFW_ACTION_ALLOW || tier_is_tenant(rule->tier))
		return false;
	list_for_each (operand, remote)
		if (operand->fqdn || (operand->kind == OPERAND_GROUP && operand->group->has_names))
			return true;
	return false;
}

static bool has_all_addresses(const struct operand_list *side)
{
	list_for_each (operand, side) {
		const uint32_t no_bits = addr_is_v4(&operand->address) ? DFW_V4_PREFIX_BITS : 0;
		const bool is_family = operand->kind == OPERAND_PREFIX && !operand->range &&
				       operand->prefix_bits == no_bits;

		if (operand->kind != OPERAND_ANY && !is_family)
			return false;
	}
	return true;
}

/* A rule names ports if it has fewer of them than a client chooses from. */
static enum dfw_rule_scope scope_of_rule(const struct rule *rule)
{
	uint32_t nr_ports = 0;

	if (rule->traffic->any) {
		const bool has_all = has_all_addresses(&rule->from) && has_all_addresses(&rule->to);

		return has_all ? DFW_SCOPE_ALL : DFW_SCOPE_WIDE;
	}
	/* These rules cannot keep a flow whose beginning they have not seen. */
	if (rule->stateless || rule->server_name)
		return DFW_SCOPE_WIDE;
	list_for_each (range, &rule->traffic->values)
		if (range->low < DFW_L4_UDP)
			nr_ports += MIN(range->high, DFW_L4_UDP - 1U) - range->low + 1;
	if (nr_ports > DFW_LAST_EPHEMERAL - DFW_FIRST_EPHEMERAL)
		return DFW_SCOPE_WIDE;
	return DFW_SCOPE_PORTS;
}

/* dfwd revalidates the flows that these tiers keep, see loader/services/service_flows.c. */
static bool is_of_kubernetes(const struct tier *tier)
{
	return streq(tier->place.file, FOLLOWED_FOLDER KUBE_FOLLOWER) ||
	       streq(tier->place.file, FOLLOWED_FOLDER KUBE_FOLLOWER FOLLOWED_LAST);
}

void rule_infos_build(const struct compiler *compiler, const struct rule_list *list,
		      struct compiled_ruleset *out)
{
	const struct policy *policy = compiler->policy;
	const struct default_rule *fallback = &policy->defaults[list->direction];
	const char *in_or_out = list->direction == DFW_IN ? "in" : "out";
	size_t nr = list->nr, next = nr;
	struct dfw_rule_info *infos = must_have(calloc(nr + 1, sizeof(*infos)));

	out->rules = infos;
	infos[nr].next_resolver = DFW_NO_RESOLVER;
	for (size_t i = nr; i-- > 0;) {
		const struct rule *rule = compiler->rules[list->entries[i] >> ENTRY_SHIFT];
		struct dfw_rule_info *info = &infos[i];

		/* `next` is the first rule of the following tier. */
		if (i + 1 < nr &&
		    compiler->rules[list->entries[i + 1] >> ENTRY_SHIFT]->tier != rule->tier)
			next = i + 1;
		info->id = rule->id;
		info->action = rule->action;
		info->on_change = rule->on_change;
		info->confined = tier_is_confined(rule->tier);
		if (info->confined && rule->on_change == DFW_ON_CHANGE_KEEP &&
		    !is_of_kubernetes(rule->tier))
			info->on_change = DFW_ON_CHANGE_KEEP_UNMATCHED;
		/* A label may arrive before the policy that allows it. */
		if (rule->action == DFW_ACTION_DROP && is_of_kubernetes(rule->tier))
			info->on_change = DFW_ON_CHANGE_SUSPEND;
		info->text_hash = rule->text_hash;
		info->flags = rule_flags(policy, rule);
		memcpy(info->helpers, rule->traffic->helpers, sizeof(info->helpers));
		if (rule->server_name)
			info->helpers[0].kind = DFW_HELPER_HELLO;
		info->public_only = rule->public_only;
		info->allows_queries = allows_queries(rule, list->direction);
		info->scope = scope_of_rule(rule);
		info->dormant = rule->dormant;
		out->header.has_dormant |= rule->dormant;
		info->tier = (uint16_t)rule->tier->index;
		info->next_tier = rule->action == DFW_ACTION_PASS ? (uint16_t)next : 0;
		info->next_resolver = infos[i + 1].next_resolver;
		if (rule->resolver && list->direction == DFW_OUT)
			info->next_resolver = (uint16_t)i;
		if (rule->action == DFW_ACTION_PASS)
			out->header.nr_passes++;
		info->max_flows = rule->max_flows;
		info->new_flows = rule->limit;
		info->limit_seconds = rule->limit_seconds;
		info->burst = rule->burst ? rule->burst : rule->limit;
		snprintf(info->name, sizeof(info->name), "%s/%s", rule->tier->name, rule->name);
	}
	infos[nr].id = policy_rule_id("default", in_or_out);
	infos[nr].action = fallback->given ? fallback->action : DFW_ACTION_DROP;
	infos[nr].flags = DFW_RULE_DEFAULT;
	infos[nr].scope = DFW_SCOPE_ALL;
	if (fallback->log)
		infos[nr].flags |= DFW_RULE_LOG;
	infos[nr].tier = (uint16_t)policy->tiers.nr;
	snprintf(infos[nr].name, sizeof(infos[nr].name), "default %s", in_or_out);
}
