// SPDX-License-Identifier: GPL-2.0
/* Shows an editor the provider's rules at its vports. Such a rule may also name other tenants'
 * vports, networks, groups and services, or the tags that select their tiers. These are hidden. */
#include "server/access/inherited.h"
#include "policy/language/text_write.h"

#define HIDDEN "another-owner" /* stands for them, in the place of a group or a service */

static bool is_of_other_owner(const struct scope *scope, const struct tier *tier)
{
	return tier && (tier->has_part || tier->delegated) &&
	       !scope_owns(scope, SCOPE_TIER, tier->name);
}

bool inherited_is_providers(const struct scope *scope, const struct active_rule *rule)
{
	const struct rule *parsed = policy_rule_by_id(scope->draft.policy, rule->id);

	return rule->is_default || (parsed && !is_of_other_owner(scope, parsed->tier));
}

/* ---- What names another tenant --------------------------------------------------------------- */

static bool has_tag(const struct tag_expr *expression, const char *text)
{
	list_for_each (child, &expression->children)
		if (has_tag(*child, text))
			return true;
	return streq(expression->text, text);
}

static bool operands_have_tag(const struct operand_list *operands, const char *text)
{
	list_for_each (operand, operands) {
		if (operand->kind == OPERAND_TAG && has_tag(operand->tag, text))
			return true;
		if (operand->kind == OPERAND_GROUP && operand->group &&
		    operands_have_tag(&operand->group->members, text))
			return true;
	}
	return false;
}

/* Whether this "key=value" selects the vports of a tier that is, or is not, the editor's. */
static bool selects_tier(const struct scope *scope, const char *text, bool is_own)
{
	list_for_each (tier, &scope->draft.policy->tiers)
		if (scope_owns(scope, SCOPE_TIER, (*tier)->name) == is_own &&
		    operands_have_tag(&(*tier)->applied_to, text))
			return true;
	return false;
}

/* A tier may be handed to a tenant at any time, so any tier with applied-to counts. */
static bool is_named_for_other(const struct scope *scope, const char *name)
{
	const struct tier *tier = policy_tier_of_name(scope->draft.policy, name);

	return tier && (tier_is_confined(tier) || tier->has_part) &&
	       !scope_owns(scope, SCOPE_TIER, tier->name);
}

static bool has_tag_of_other(const struct scope *scope, const struct tag_expr *expression)
{
	list_for_each (child, &expression->children)
		if (has_tag_of_other(scope, *child))
			return true;
	if (!expression->text || selects_tier(scope, expression->text, true))
		return false;
	return selects_tier(scope, expression->text, false) ||
	       is_named_for_other(scope, expression->key);
}

static bool is_hidden(const struct scope *scope, const struct operand *operand)
{
	switch (operand->kind) {
	case OPERAND_VPORT:
	case OPERAND_VM:
		return !scope_has_vport(scope, operand->pattern);
	case OPERAND_NETWORK:
		return !string_list_has(&scope->user->networks, operand->pattern);
	case OPERAND_TAG:
		return has_tag_of_other(scope, operand->tag);
	case OPERAND_GROUP:
		return is_named_for_other(scope, operand->name);
	default:
		return false;
	}
}

/* ---- The text -------------------------------------------------------------------------------- */

/* One operand stands for all that are hidden, so that their number stays unknown. */
static struct operand_list shown_operands(const struct scope *scope, struct arena *arena,
					  const struct operand_list *operands)
{
	struct operand_list shown = {};
	bool hides[2] = {}; /* by `negated` */

	list_for_each (operand, operands) {
		if (is_hidden(scope, operand))
			hides[operand->negated] = true;
		else
			*list_push(arena, &shown) = *operand;
	}
	for (size_t negated = 0; negated < ARRAY_SIZE(hides); negated++)
		if (hides[negated])
			*list_push(arena, &shown) = (struct operand){
				.kind = OPERAND_GROUP, .negated = negated, .name = HIDDEN};
	return shown;
}

static struct item_list shown_services(const struct scope *scope, struct arena *arena,
				       const struct item_list *items)
{
	struct item_list shown = {};

	list_for_each (item, items) {
		*list_push(arena, &shown) = *item;
		if (item->kind == ITEM_SERVICE && is_named_for_other(scope, item->name))
			shown.items[shown.nr - 1].name = HIDDEN;
	}
	return shown;
}

void inherited_rewrite(const struct scope *scope, struct arena *arena, struct active_rule *rule)
{
	const struct rule *parsed = policy_rule_by_id(scope->draft.policy, rule->id);
	struct rule shown;

	if (!rule->inherited || !parsed)
		return;
	shown = *parsed;
	shown.from = shown_operands(scope, arena, &parsed->from);
	shown.to = shown_operands(scope, arena, &parsed->to);
	shown.services = shown_services(scope, arena, &parsed->services);
	/* The rule is at the editor's vports, and where else it is does not concern the editor. */
	shown.applied_to = (struct operand_list){};
	shown.mirror = shown.inspector = shown.comment = NULL;
	shown.first_bytes = shown.fail_open = 0;
	rule->text = model_rule_text(arena, &shown);
}
