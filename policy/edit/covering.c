// SPDX-License-Identifier: GPL-2.0
/* Compares the ends, the services and the options of two rules. */
#include "policy/edit/covering.h"
#include "common/base/addr.h"
#include "common/base/util.h"
#include "policy/language/text_write.h"

static bool has_prefix(const struct operand *wide, const struct model_prefix *narrow)
{
	struct model_prefix prefix;

	for (size_t n = 0; !wide->fqdn && operand_prefix(wide, n, &prefix); n++)
		if (prefix.bits <= narrow->bits &&
		    addr_is_v4(&prefix.address) == addr_is_v4(&narrow->address) &&
		    prefix_has(&prefix.address, prefix.bits, &narrow->address))
			return true;
	return false;
}

/* Only the groups directly in a rule are opened, so the work stays proportional to the text. */
static bool operand_covers(struct arena *arena, const struct operand *wide,
			   const struct operand *narrow, bool opens_groups)
{
	struct model_prefix prefix;
	bool has_all = narrow->kind == OPERAND_PREFIX && !narrow->fqdn;

	for (size_t n = 0; has_all && operand_prefix(narrow, n, &prefix); n++)
		has_all = has_prefix(wide, &prefix);
	if (has_all || wide->kind == OPERAND_ANY)
		return true;
	if (wide->kind == narrow->kind &&
	    streq(model_operand_text(arena, wide), model_operand_text(arena, narrow)))
		return true;
	if (!opens_groups || wide->kind != OPERAND_GROUP || !wide->group ||
	    wide->group->exceptions.nr)
		return false;
	list_for_each (member, &wide->group->members)
		if (operand_covers(arena, member, narrow, false))
			return true;
	return false;
}

bool covering_has_operand(struct arena *arena, const struct operand_list *wide,
			  const struct operand *narrow)
{
	list_for_each (operand, wide)
		if (operand->negated == narrow->negated &&
		    operand_covers(arena, operand, narrow, true))
			return true;
	return false;
}

static bool means_any(const struct operand_list *list)
{
	list_for_each (operand, list)
		if (!operand->negated)
			return false;
	return true;
}

static bool covers_end(struct arena *arena, const struct operand_list *wide,
		       const struct operand_list *narrow)
{
	list_for_each (operand, wide)
		if (operand->negated && !covering_has_operand(arena, narrow, operand))
			return false;
	if (means_any(wide))
		return true;
	if (means_any(narrow))
		return covering_has_operand(arena, wide, &(struct operand){.kind = OPERAND_ANY});
	list_for_each (operand, narrow)
		if (!operand->negated && !covering_has_operand(arena, wide, operand))
			return false;
	return true;
}

static bool covers_ranges(const struct range_list *wide, const struct range_list *narrow)
{
	size_t i = 0;

	list_for_each (range, narrow) {
		while (i < wide->nr && wide->items[i].high < range->high)
			i++;
		if (i == wide->nr || wide->items[i].low > range->low)
			return false;
	}
	return true;
}

static bool has_item(struct arena *arena, const struct item_list *items,
		     const struct service_item *wanted)
{
	list_for_each (item, items)
		if (streq(model_item_text(arena, item), model_item_text(arena, wanted)))
			return true;
	return false;
}

static bool covers_services(struct arena *arena, const struct rule *wide, const struct rule *narrow)
{
	const struct traffic *more = wide->traffic, *less = narrow->traffic;

	if (!wide->services.nr || !narrow->services.nr)
		return !wide->services.nr;
	if (more && less && !more->any && !less->any && more->any_source)
		return covers_ranges(&more->values, &less->values);
	list_for_each (item, &narrow->services)
		if (!has_item(arena, &wide->services, item))
			return false;
	return true;
}

/* Returns the text of the rule's other conditions and options, as far as they decide verdicts. */
static const char *options_text(struct arena *arena, struct rule rule, bool with_times)
{
	rule.from = rule.to = rule.applied_to = (struct operand_list){};
	rule.services = (struct item_list){};
	rule.direction = RULE_BOTH;
	rule.comment = nullptr;
	rule.log = false;
	if (rule_denies(&rule))
		rule.action = DFW_ACTION_DROP;
	if (!with_times)
		rule.times = nullptr;
	return model_rule_text(arena, &rule);
}

bool covering_has_rule(struct arena *arena, const struct rule *wide, const struct rule *narrow)
{
	if (rule_denies(wide) != rule_denies(narrow) ||
	    (wide->direction != RULE_BOTH && wide->direction != narrow->direction))
		return false;
	return covers_services(arena, wide, narrow) &&
	       covers_end(arena, &wide->from, &narrow->from) &&
	       covers_end(arena, &wide->to, &narrow->to) &&
	       covers_end(arena, &wide->applied_to, &narrow->applied_to) &&
	       covers_end(arena, &wide->tier->applied_to, &narrow->tier->applied_to) &&
	       streq(options_text(arena, *wide, true), options_text(arena, *narrow, wide->times));
}
