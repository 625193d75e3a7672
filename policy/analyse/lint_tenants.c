// SPDX-License-Identifier: GPL-2.0
/* Finds rules that rest on something that a tenant controls. */
#include "common/base/util.h"
#include "policy/analyse/linter.h"
#include "policy/analyse/tenant_values.h"
#include "policy/followed.h"

/* Whether a tier that tenants write, directly or through a platform, comes after this one. */
static bool precedes_tenant(const struct policy *policy, const struct tier *tier)
{
	for (size_t i = tier->index + 1; i < policy->tiers.nr; i++)
		if (tier_is_confined(policy->tiers.items[i]))
			return true;
	return false;
}

static const char *tenant_value_of_rule(const struct policy *policy, struct tenant_values *values,
					const struct rule *rule)
{
	const bool restricts = rule->limit || rule->max_flows || rule->server_name;
	const struct operand_list *const lists[] = {&rule->from, &rule->to, &rule->applied_to};
	const bool denies = rule->action == DFW_ACTION_DROP || rule->action == DFW_ACTION_REJECT;

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
		const char *text = tenant_value_in(values, lists[i]);

		if (text)
			return text;
	}
	for (size_t i = 0; i < rule_nr_compared(rule); i++) {
		const char *text = tenant_value_of_key(values, rule, i);

		if (text)
			return text;
	}
	if (rule->names && denies)
		return "DNS answers, which a guest need not ask for: allow names, and deny the "
		       "rest";
	if (rule->names && restricts && !rule->tier->delegated &&
	    precedes_tenant(policy, rule->tier))
		return "DNS answers, which a guest need not ask for: a later tier can then allow "
		       "the flow without this rule's limits or server-name";
	if (rule->names && rule_steers(rule))
		return "DNS answers, which a guest need not ask for: a later rule can then allow "
		       "the flow without this rule's mirror or inspect";
	return NULL;
}

/* Reports a rule that identifies peers by addresses which a tenant could forge. Only the first is
 * reported, since the same setting fixes all such rules. */
static void lint_forged_peers(struct linter *linter, const struct tenant_values *values)
{
	list_for_each (tier, &linter->policy->tiers) {
		if (file_is_followed((*tier)->place.file) ||
		    strncmp((*tier)->name, OWN_PREFIX, strlen(OWN_PREFIX)) == 0)
			continue;
		list_for_each (rule, &(*tier)->rules) {
			if (!tenant_can_forge_peer(values, *rule))
				continue;
			linter_add_finding(
				linter, LINT_TENANT, &(*rule)->place,
				arena_printf(&linter->out->arena, "%s/%s", (*tier)->name,
					     (*rule)->name),
				"like every rule that selects peers, it rests on addresses, "
				"which a guest's owner can claim and forge: follow Proxmox VE "
				"with addresses=ipam");
			return;
		}
	}
}

/* A tenant can set a tag, for example. Of the tiers that dfw-follow generates, only k8s-admin is
 * meant to bind tenants. */
void linter_check_tenants(struct linter *linter)
{
	struct tenant_values *values = tenant_values_new(&linter->arena, linter->policy,
							 linter->vports, linter->nr_vports);

	if (values)
		lint_forged_peers(linter, values);
	for (size_t i = 0; values && i < linter->policy->tiers.nr; i++) {
		const struct tier *tier = linter->policy->tiers.items[i];
		const char *text = tenant_value_in(values, &tier->applied_to);

		if (file_is_followed(tier->place.file) && !streq(tier->name, "k8s-admin"))
			continue;
		if (text)
			linter_add_finding(linter, LINT_TENANT, &tier->place, tier->name,
					   "its applied-to rests on %s", text);
		list_for_each (rule, &tier->rules) {
			text = tenant_value_of_rule(linter->policy, values, *rule);
			if (text)
				linter_add_finding(linter, LINT_TENANT, &(*rule)->place,
						   arena_printf(&linter->out->arena, "%s/%s",
								tier->name, (*rule)->name),
						   "it rests on %s", text);
		}
	}
}
