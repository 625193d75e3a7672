// SPDX-License-Identifier: GPL-2.0
/* Makes the parts of delegated tiers, and carries changes of the operator's file over to them. */
#include "ops/policy/delegation.h"
#include "policy/edit/part_text.h"
#include "policy/language/text_write.h"

/* ---- The content of a tier ------------------------------------------------------------------- */

/* The statements of a part, in their canonical form. */
struct content {
	bool exists;
	struct string_list rules;
	struct string_list denials;	/* those of the rules that drop or reject */
	struct string_list definitions; /* groups and services */
};

static void add_rules(struct arena *arena, const struct tier *tier, struct content *content)
{
	list_for_each (rule, &tier->rules) {
		const char *text = model_rule_text(arena, *rule);

		*list_push(arena, &content->rules) = text;
		if ((*rule)->action == DFW_ACTION_DROP || (*rule)->action == DFW_ACTION_REJECT)
			*list_push(arena, &content->denials) = text;
	}
}

static struct content content_of(struct arena *arena, const struct policy_bundle *parts,
				 const char *name)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	const char *text = bundle_part_text(parts, name);
	_cleanup_policy_ struct policy *part = NULL;
	struct content content = {.exists = text != NULL};

	if (!text || policy_parse_fragment(name, text, &part, NULL, &errors) < 0)
		return content;
	list_for_each (tier, &part->tiers)
		add_rules(arena, *tier, &content);
	list_for_each (group, &part->groups)
		*list_push(arena, &content.definitions) =
			model_text(arena, &(struct policy){.groups = {LIST_ITEMS(group, 1)}});
	list_for_each (service, &part->services)
		*list_push(arena, &content.definitions) =
			model_text(arena, &(struct policy){.services = {LIST_ITEMS(service, 1)}});
	return content;
}

/* Returns the first of the statements that neither list has, or NULL. `second` may be NULL. */
static const char *first_missing(const struct string_list *statements,
				 const struct string_list *first, const struct string_list *second)
{
	_cleanup_arena_ struct arena arena = {};
	struct hash_table known = {};

	list_for_each (text, first)
		hash_table_add_name(&arena, &known, *text, text);
	for (size_t i = 0; second && i < second->nr; i++)
		hash_table_add_name(&arena, &known, second->items[i], &second->items[i]);
	list_for_each (text, statements)
		if (!hash_table_find_name(&known, *text))
			return *text;
	return NULL;
}

static bool have_same_rules(const struct content *a, const struct content *b)
{
	return record_equal(string_list, &a->rules, &b->rules);
}

/* Returns the parts that these tiers would have by the operator's text in the bundle. */
static struct policy_bundle parts_by_text(struct arena *arena, const struct policy_bundle *bundle,
					  const struct string_list *tiers)
{
	const struct policy_bundle own = bundle_of_operator(arena, bundle);

	return bundle_split_parts(arena, &own, tiers);
}

static bool is_same_content(const struct content *a, const struct content *b)
{
	return have_same_rules(a, b) && a->definitions.nr == b->definitions.nr &&
	       !first_missing(&a->definitions, &b->definitions, NULL);
}

/* ---- The operator's file --------------------------------------------------------------------- */

/* Lets the change write a part, unless somebody else does so first. */
static void claim_part(struct arena *arena, struct policy_change *change, const char *tier)
{
	string_list_add(arena, &change->update.parts, tier);
	policy_change_expect(arena, change, tier);
}

/* A delegated tier in the operator's new text, in the text before it, and in its part. */
struct tier_texts {
	const char *name;
	struct content written, before, part;
};

/* Whether the part holds nothing but what the operator's text has put there. */
static bool follows_text(const char *instance, const struct tier_texts *tier)
{
	return tier->before.exists && is_same_content(&tier->before, &tier->part) &&
	       revisions_is_by_operator(instance, tier->name);
}

/* Says how the new text contradicts the part, or returns NULL. It may keep what it said before, so
 * that a tenant's change does not stop the operator's. */
static const char *text_conflict(struct arena *arena, const struct tier_texts *tier)
{
	const struct content *written = &tier->written, *part = &tier->part;
	const bool changes_rules = written->rules.nr && !have_same_rules(written, &tier->before);
	const char *missing =
		first_missing(&written->definitions, &part->definitions, &tier->before.definitions);
	const char *difference = "other rules";

	if (!missing && changes_rules)
		missing = first_missing(&written->rules, &part->rules, NULL);
	if (missing)
		difference = arena_printf(arena, "no `%.*s`", (int)MIN(strcspn(missing, "\n"), 120),
					  missing);
	else if (!changes_rules || !tier->before.exists || have_same_rules(written, part))
		return NULL;
	return arena_printf(
		arena,
		"tier %s is delegated, and its part has %s: leave the tier empty in this "
		"text and change it with `policy edit %s`, or replace the part with "
		"`policy apply --reclaim %s`",
		tier->name, difference, tier->name, tier->name);
}

/* The operator may think that the denials of its text are in force. */
static void warn_of_lifted(struct arena *arena, const struct tier_texts *tier,
			   struct policy_change *change)
{
	const char *lifted = first_missing(&tier->written.denials, &tier->part.rules, NULL);

	if (lifted)
		*list_push(arena, &change->warnings) =
			arena_printf(arena,
				     "tier %s is delegated, and its part no longer has `%.120s`; "
				     "`policy apply --reclaim %s` restores it",
				     tier->name, lifted, tier->name);
}

/* Says why a rollback would leave a change of the tier in force, or returns NULL. */
static const char *rollback_conflict(struct arena *arena, const struct tier_texts *tier,
				     uint32_t generation)
{
	if (is_same_content(&tier->written, &tier->before))
		return NULL;
	return arena_printf(
		arena,
		"generation %u has other rules for tier %s, whose part has been changed "
		"since: run `policy rollback --part %s %u` first, or give "
		"--force=tenant-part to leave that part as it is",
		generation, tier->name, tier->name, generation);
}

/* Whether the text says what the tier shall have. Empty braces do not. A restored text does only if
 * the tier then had this content. */
static bool states_content(struct arena *arena, const struct policy_change *change,
			   const struct tier_texts *tier)
{
	struct content restored;

	if (!change->restored.generation)
		return tier->written.rules.nr || tier->written.definitions.nr;
	if (!tier->written.exists || !tier->before.rules.nr)
		return false;
	restored = content_of(arena, &change->restored.bundle, tier->name);
	return !restored.exists || is_same_content(&restored, &tier->written);
}

void delegation_merge_text(const char *instance, struct arena *arena, struct policy_change *change)
{
	const struct string_list tiers = bundle_tenants(arena, &change->whole);
	const struct policy_bundle written = parts_by_text(arena, &change->whole, &tiers);
	const struct policy_bundle before = parts_by_text(arena, texts_before(change), &tiers);
	const uint32_t restored = change->restored.generation;
	struct string_list reclaimed = {};

	list_for_each (name, &tiers) {
		struct tier_texts tier = {*name,
					  content_of(arena, &written, *name),
					  content_of(arena, &before, *name),
					  {}};
		bool has_rules;

		if (!states_content(arena, change, &tier))
			continue;
		tier.part = content_of(arena, &change->whole, *name);
		if (is_same_content(&tier.written, &tier.part))
			continue;
		/* Empty braces beside the tier's groups must not delete its rules. */
		has_rules = restored || tier.written.rules.nr || !tier.part.rules.nr;
		if (has_rules && follows_text(instance, &tier))
			*list_push(arena, &reclaimed) = *name;
		else if (!change->conflict && restored)
			change->conflict = rollback_conflict(arena, &tier, restored);
		else if (!change->conflict)
			change->conflict = text_conflict(arena, &tier);
		if (!restored && !string_list_has(&reclaimed, *name))
			warn_of_lifted(arena, &tier, change);
	}
	change->whole =
		bundle_take_parts(arena, &change->whole, &(struct policy_bundle){}, &reclaimed);
	list_for_each (name, &reclaimed)
		claim_part(arena, change, *name);
}

/* ---- New parts ------------------------------------------------------------------------------- */

size_t delegation_add_parts(const char *instance, struct arena *arena,
			    const struct stored_token *new_token, struct policy_change *change)
{
	const struct policy_bundle own = bundle_of_operator(arena, &change->whole);
	const struct string_list tiers =
		revisions_delegated_tiers(instance, arena, &change->parsed, &own, new_token);
	const struct policy_bundle split = bundle_split_parts(arena, &change->whole, &tiers);
	const struct string_list added = bundle_changed_parts(arena, &change->whole, &split);

	change->whole = split;
	list_for_each (tier, &added)
		claim_part(arena, change, *tier);
	return added.nr;
}
