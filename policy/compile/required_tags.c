// SPDX-License-Identifier: GPL-2.0
/* Finds for each rule and direction a tag without which the rule applies to no vport. */
#include "policy/compile/required_tags.h"

/* The first numbers stand for no tag. */
enum {
	TAG_UNKNOWN, /* for a group: it has not been examined */
	NO_TAG,
	NEVER, /* the rule is for the other direction */
	FIRST_TAG,
};

struct tag_finder {
	struct compiler *compiler;
	struct hash_table numbers; /* by text */
	struct set_list nr_vports; /* by number: how many vports have the tag */
	uint32_t *of_group;
};

static uint32_t number_of_leaf(struct tag_finder *finder, const struct tag_expr *leaf)
{
	struct compiler *compiler = finder->compiler;
	uint32_t number;

	if (leaf->pattern || leaf->nocase)
		return NO_TAG;
	if (hash_table_number(&compiler->scratch, &finder->numbers, leaf->text, strlen(leaf->text),
			      &number)) {
		const struct vport_indices *tagged =
			hash_table_find_name(&compiler->vport_index.by_tag, leaf->text);

		*list_push(&compiler->arena, &compiler->required_tags.texts) = leaf->text;
		*list_push(&compiler->scratch, &finder->nr_vports) =
			tagged ? (uint32_t)tagged->nr : 0;
	}
	return FIRST_TAG + number;
}

static uint32_t rarer_tag(const struct tag_finder *finder, uint32_t one, uint32_t other)
{
	const uint32_t *nr_vports = finder->nr_vports.items;

	if (one == NO_TAG)
		return other;
	if (other == NO_TAG || nr_vports[one - FIRST_TAG] <= nr_vports[other - FIRST_TAG])
		return one;
	return other;
}

static uint32_t tag_of_expression(struct tag_finder *finder, const struct tag_expr *expr)
{
	uint32_t tag = NO_TAG;

	if (expr->text)
		return number_of_leaf(finder, expr);
	if (expr->kind != TAG_AND)
		return NO_TAG;
	list_for_each (child, &expr->children)
		tag = rarer_tag(finder, tag, tag_of_expression(finder, *child));
	return tag;
}

/* An address that a list names may be local on any vport, so such a list requires no tag. */
static uint32_t tag_of_list(struct tag_finder *finder, const struct operand_list *list)
{
	const struct operand *operand = list->items;
	uint32_t *known;

	if (list->nr != 1 || operand->negated)
		return NO_TAG;
	if (operand->kind == OPERAND_TAG)
		return tag_of_expression(finder, operand->tag);
	if (operand->kind != OPERAND_GROUP || operand_has_addresses(finder->compiler, operand))
		return NO_TAG;
	known = &finder->of_group[operand->group->index];
	if (*known == TAG_UNKNOWN)
		*known = tag_of_list(finder, &operand->group->members);
	return *known;
}

/* `applied` is what the rule's tier and its `applied-to` require. */
static uint32_t tag_of_end(struct tag_finder *finder, const struct operand_list *local,
			   uint32_t applied)
{
	const uint32_t tag = tag_of_list(finder, local);

	/* The first pass over the rules must see each such end, see compiler->telling. */
	if (tag == NO_TAG && end_is_mixed(finder->compiler, local))
		return NO_TAG;
	return rarer_tag(finder, tag, applied);
}

void required_tags_build(struct compiler *compiler)
{
	uint32_t *tags = arena_new(&compiler->arena, uint32_t, compiler->nr_rules *DFW_DIRECTIONS);
	struct tag_finder finder = {
		.compiler = compiler,
		.of_group = arena_new(&compiler->scratch, uint32_t, compiler->policy->groups.nr),
	};
	uint32_t of_tier = NO_TAG;

	compiler->required_tags.of_rule = tags;
	for (size_t i = 0; i < compiler->nr_rules; i++, tags += DFW_DIRECTIONS) {
		const struct rule *rule = compiler->rules[i];

		tags[DFW_IN] = tags[DFW_OUT] = NO_TAG;
		/* A measurement applies every rule to the first vport. */
		if (!compiler->policy->options.measures) {
			uint32_t applied;

			if (i == 0 || compiler->rules[i - 1]->tier != rule->tier)
				of_tier = tag_of_list(&finder, &rule->tier->applied_to);
			applied = rarer_tag(&finder, of_tier,
					    tag_of_list(&finder, &rule->applied_to));
			tags[DFW_IN] = tag_of_end(&finder, &rule->to, applied);
			tags[DFW_OUT] = tag_of_end(&finder, &rule->from, applied);
		}
		if (rule->direction == RULE_OUT)
			tags[DFW_IN] = NEVER;
		if (rule->direction == RULE_IN)
			tags[DFW_OUT] = NEVER;
	}
}

const bool *required_tags_among(struct compiler *compiler, const uint64_t *vports)
{
	const size_t nr = compiler->required_tags.texts.nr;
	bool *among = arena_new(&compiler->scratch, bool, FIRST_TAG + nr);

	among[NO_TAG] = true;
	for (size_t i = 0; i < nr; i++) {
		const struct vport_indices *tagged = hash_table_find_name(
			&compiler->vport_index.by_tag, compiler->required_tags.texts.items[i]);

		for (size_t k = 0; tagged && k < tagged->nr && !among[FIRST_TAG + i]; k++)
			among[FIRST_TAG + i] = bitmap_test(vports, tagged->items[k]);
	}
	return among;
}
