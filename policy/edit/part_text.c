// SPDX-License-Identifier: GPL-2.0
/* Moves the content of tiers between the operator's text and the tenants' parts. */
#include "policy/edit/part_text.h"
#include "policy/language/words.h"
#include "common/base/util.h"

/* Returns the text `around` a block, with the head of `tier` in place of the block's own. */
static const char *with_head_of(struct arena *arena, const struct tier *tier,
				const struct syntax_node *block, struct text_span around)
{
	const struct text_span before = {around.begin, block->span.begin};
	const struct text_span after = {block->head.end, around.end};
	const char *head = span_text(arena, tier->node->file, tier->node->head);
	const char *quote = name_plain(tier->name) ? "" : "\"";

	return arena_printf(arena, "%stier %s%s%s%s %s%s", span_text(arena, block->file, before),
			    quote, tier->name, quote, tier->delegated ? " delegated" : "",
			    head + strspn(head, " "), span_text(arena, block->file, after));
}

static const char *whole_part_text(struct arena *arena, const struct policy_draft *draft,
				   const struct tier *tier)
{
	const char *text = bundle_part_text(&draft->bundle, tier->name);
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *model = NULL;
	const struct syntax_node *block = tier->part_node;
	const struct syntax_file *file;

	if (!block && policy_parse_fragment(tier->name, text, &model, &file, &errors) == 0 &&
	    model->tiers.nr)
		block = model->tiers.items[0]->node;
	if (!block)
		return arena_strdup(arena, text);
	return with_head_of(arena, tier, block, block->file->root.span);
}

const char *draft_tier_text(struct arena *arena, const struct policy_draft *draft,
			    const struct tier *tier)
{
	const struct syntax_node *block = tier_rules_node(tier);
	struct text_span commented = {.end = node_end_comment(block).end};

	if (tier->fault)
		return whole_part_text(arena, draft, tier);
	commented.begin = commented.end - (uint32_t)strlen(node_text(arena, block));
	return with_head_of(arena, tier, block, commented);
}

/* Deletes the groups or services of the operator's text that a part has replaced. */
static void delete_replaced(struct splices *splices, const struct policy_draft *draft,
			    enum syntax_kind kind)
{
	struct hash_table in_force = {};

	list_for_each (entry, &draft->entries[kind])
		hash_table_add(&splices->arena, &in_force, &entry->node, sizeof(void *), entry);
	list_for_each (file, &draft->syntax)
		list_for_each (node, &(*file)->root.children)
			if ((*node)->kind == kind &&
			    !hash_table_find(&in_force, node, sizeof(void *)))
				splice_replace(splices, *node, "");
}

struct policy_bundle draft_inline_parts(struct arena *arena, const struct policy_draft *draft)
{
	_cleanup_splices_ struct splices splices = {};
	struct policy_bundle spliced, copy;

	delete_replaced(&splices, draft, SYNTAX_GROUP);
	delete_replaced(&splices, draft, SYNTAX_SERVICE);
	list_for_each (tier, &draft->policy->tiers)
		if ((*tier)->has_part)
			splice_replace(&splices, (*tier)->node,
				       whole_part_text(&splices.arena, draft, *tier));
	spliced = draft_spliced(draft, &splices);
	spliced = bundle_of_operator(&splices.arena, &spliced);
	record_copy(policy_bundle, arena, &copy, &spliced);
	return copy;
}

/* Adds the tier's groups or services that the `rest` of the policy does without. */
static void add_own_definitions(struct arena *arena, const struct draft_entries *all,
				struct policy_draft *rest, const char *tier,
				struct string_list *blocks)
{
	list_for_each (entry, all) {
		const struct tier *owner = policy_tier_of_name(rest->policy, entry->name);
		const struct draft_entry *kept;

		if (!owner || !streq(owner->name, tier))
			continue;
		draft_find(rest, entry->kind, entry->name, &kept);
		if (!kept)
			*list_push(arena, blocks) = node_text(arena, entry->node);
	}
}

static int draft_split_parts(struct arena *arena, const struct policy_draft *draft,
			     const struct string_list *tiers, struct policy_bundle *bundle)
{
	_cleanup_draft_ struct policy_draft rest = {};
	int r;

	record_copy(policy_bundle, arena, bundle, &draft->bundle);
	list_for_each (name, tiers)
		bundle_set_part(arena, bundle, *name,
				arena_printf(arena, "tier \"%s\" { }", *name));
	r = draft_open(&rest, bundle);
	if (r < 0)
		return r;
	list_for_each (name, tiers) {
		const struct tier *tier =
			hash_table_find_name(&draft->policy->tiers_by_name, *name);
		struct string_list blocks = {};

		add_own_definitions(arena, &draft->entries[SYNTAX_GROUP], &rest, *name, &blocks);
		add_own_definitions(arena, &draft->entries[SYNTAX_SERVICE], &rest, *name, &blocks);
		*list_push(arena, &blocks) =
			arena_printf(arena, "%s\n", draft_tier_text(arena, draft, tier));
		bundle_set_part(arena, bundle, *name, strings_joined(arena, &blocks, "\n\n"));
	}
	return 0;
}

struct policy_bundle bundle_split_parts(struct arena *arena, const struct policy_bundle *bundle,
					const struct string_list *tiers)
{
	_cleanup_draft_ struct policy_draft draft = {};
	struct string_list wanted = {}, found = {};
	struct policy_bundle split;

	list_for_each (name, tiers)
		if (!bundle_part_text(bundle, *name))
			*list_push(arena, &wanted) = *name;
	if (!wanted.nr || draft_open(&draft, bundle) < 0)
		return *bundle;
	list_for_each (name, &wanted) {
		const struct tier *tier = hash_table_find_name(&draft.policy->tiers_by_name, *name);

		if (tier && tier->node)
			*list_push(arena, &found) = *name;
	}
	if (!found.nr || draft_split_parts(arena, &draft, &found, &split) < 0)
		return *bundle;
	return bundle_take_parts(arena, bundle, &split, &found);
}
