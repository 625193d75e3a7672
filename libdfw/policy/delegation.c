// SPDX-License-Identifier: GPL-2.0
/* Compares what the operator's text says of the delegated tiers with their parts. */
#include "libdfw/policy/delegation.h"
#include "common/base/hash.h"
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
			model_text(arena, &(struct policy){.groups = {.items = group, .nr = 1}});
	list_for_each (service, &part->services)
		*list_push(arena, &content.definitions) = model_text(
			arena, &(struct policy){.services = {.items = service, .nr = 1}});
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

/* Whether both bundles, from parts_by_text(), have the tier, but with different content. */
static bool tier_differs(struct arena *arena, const struct policy_bundle *a,
			 const struct policy_bundle *b, const char *tier)
{
	struct content left, right;

	if (!bundle_part_text(a, tier) || !bundle_part_text(b, tier) ||
	    streq(bundle_part_text(a, tier), bundle_part_text(b, tier)))
		return false;
	left = content_of(arena, a, tier);
	right = content_of(arena, b, tier);
	return !have_same_rules(&left, &right) || left.definitions.nr != right.definitions.nr ||
	       first_missing(&left.definitions, &right.definitions, NULL);
}

/* Returns those of the tiers to which the operator's texts give different content. */
static struct string_list differing_tiers(struct arena *arena, const struct policy_bundle *a,
					  const struct policy_bundle *b,
					  const struct string_list *tiers)
{
	struct string_list differing = {};
	struct policy_bundle of_a, of_b;

	if (bundle_part_version(a, OPERATOR_PART) == bundle_part_version(b, OPERATOR_PART))
		return differing;
	of_a = parts_by_text(arena, a, tiers);
	of_b = parts_by_text(arena, b, tiers);
	list_for_each (tier, tiers)
		if (tier_differs(arena, &of_a, &of_b, *tier))
			*list_push(arena, &differing) = *tier;
	return differing;
}

static void hash_text(uint64_t *hash, const char *text)
{
	*hash = hash_bytes(*hash, text, strlen(text) + 1);
}

/* Returns a hash of the rules, groups and services that the operator's text gives each tier. */
static struct u64_map hash_tiers(struct arena *arena, const struct policy_bundle *bundle)
{
	static const enum syntax_kind kinds[] = {SYNTAX_GROUP, SYNTAX_SERVICE};
	const struct policy_bundle own = bundle_of_operator(arena, bundle);
	_cleanup_draft_ struct policy_draft draft = {};
	struct u64_map hashes = {};

	if (draft_open(&draft, &own) < 0)
		return hashes;
	list_for_each (tier, &draft.policy->tiers) {
		struct u64_entry entry = {arena_strdup(arena, (*tier)->name), 0};

		list_for_each (rule, &(*tier)->rules)
			hash_text(&entry.value, model_rule_text(&draft.arena, *rule));
		*list_push(arena, &hashes) = entry;
	}
	for (size_t k = 0; k < ARRAY_SIZE(kinds); k++) {
		list_for_each (entry, &draft.entries[kinds[k]]) {
			const struct tier *tier = policy_tier_of_name(draft.policy, entry->name);

			if (tier && entry->node)
				hash_text(&hashes.items[tier->index].value,
					  node_text(&draft.arena, entry->node));
		}
	}
	return hashes;
}

/* ---- An operator's change -------------------------------------------------------------------- */

static int refuse_text(struct arena *arena, const char *tier, const char *statement)
{
	const char *difference = "other rules";

	if (statement)
		difference = arena_printf(arena, "no `%.*s`",
					  (int)MIN(strcspn(statement, "\n"), 120), statement);
	return fail_invalid(
		"tier %s is delegated, and its part has %s: leave the tier empty in this "
		"text and change it with `policy edit %s`, or replace the part with "
		"`policy apply --reclaim %s`",
		tier, difference, tier, tier);
}

/* The operator's text may keep what it said before the tier had a part, so that a tenant's change
 * does not stop the operator's next one. But it must not have a denial that is not in force. */
static int check_tier(struct arena *arena, const char *tier, const struct content *written,
		      const struct content *before, const struct content *part)
{
	const bool changes_rules = written->rules.nr && !have_same_rules(written, before);
	const char *missing =
		first_missing(&written->definitions, &part->definitions, &before->definitions);

	if (!missing)
		missing = first_missing(changes_rules ? &written->rules : &written->denials,
					&part->rules, NULL);
	if (missing || (changes_rules && before->exists && !have_same_rules(written, part)))
		return refuse_text(arena, tier, missing);
	return 0;
}

int delegation_check_text(struct arena *arena, const struct policy_change *change)
{
	const struct string_list tiers = bundle_tenants(arena, &change->whole);
	const struct policy_bundle written = parts_by_text(arena, &change->whole, &tiers);
	struct policy_bundle before = {};

	list_for_each (tier, &tiers) {
		const struct content now = content_of(arena, &written, *tier);
		struct content earlier, part;
		int r;

		if (!now.rules.nr && !now.definitions.nr)
			continue;
		/* Under dfw 0.4 the tenants wrote into the operator's text. */
		if (!before.main && generation_in_force(&change->base)->parts.nr)
			before = parts_by_text(arena, texts_before(change), &tiers);
		earlier = content_of(arena, &before, *tier);
		part = content_of(arena, &change->whole, *tier);
		r = check_tier(arena, *tier, &now, &earlier, &part);
		if (r < 0)
			return r;
	}
	return 0;
}

/* Returns the delegated tiers that have no part, and that the change does not reclaim. */
static struct string_list tiers_without_part(const char *instance, struct arena *arena,
					     const struct policy_change *change)
{
	const struct policy_bundle own = bundle_of_operator(arena, &change->whole);
	const struct string_list delegated = revisions_delegated_tiers(instance, arena, &own);
	struct string_list tiers = {};

	list_for_each (tier, &delegated)
		if (!bundle_part_text(&change->whole, *tier) &&
		    !string_list_has(&change->update.parts, *tier))
			*list_push(arena, &tiers) = *tier;
	return tiers;
}

static void add_first_parts(const char *instance, struct arena *arena, struct policy_change *change)
{
	const struct string_list tiers = tiers_without_part(instance, arena, change);
	const struct string_list changed =
		differing_tiers(arena, texts_before(change), &change->whole, &tiers);
	const struct policy_bundle parts = parts_by_text(arena, &change->whole, &changed);

	/* The edit of a single rule then concerns only the part. */
	if (changed.nr && change->is_edit && !change->has_new_files)
		change->whole = *texts_before(change);
	change->whole = bundle_take_parts(arena, &change->whole, &parts, &changed);
	list_for_each (tier, &changed) {
		*list_push(arena, &change->update.parts) = *tier;
		policy_change_expect(arena, change, *tier);
	}
}

/* Another host may have delegated any tier, and given it a part, without this one's knowledge. So a
 * change of a tier in the operator's text expects that there is none. The writer then refuses it as
 * stale, or reports the two as a fork. */
static void expect_no_parts(struct arena *arena, struct policy_change *change)
{
	const struct u64_map before = hash_tiers(arena, texts_before(change));
	const struct u64_map after = hash_tiers(arena, &change->whole);
	struct hash_table earlier = {};

	list_for_each (tier, &before)
		hash_table_add_name(arena, &earlier, tier->key, &tier->value);
	list_for_each (tier, &after) {
		const uint64_t *hash = hash_table_find_name(&earlier, tier->key);

		if (hash && *hash != tier->value &&
		    !bundle_part_text(texts_before(change), tier->key))
			policy_change_expect(arena, change, tier->key);
	}
}

int delegation_take_text(const char *instance, struct arena *arena, struct policy_change *change)
{
	const bool changes_text = bundle_part_version(texts_before(change), OPERATOR_PART) !=
				  bundle_part_version(&change->whole, OPERATOR_PART);

	/* An edit of a single rule is always put where it counts. */
	if (!change->is_edit || (change->has_new_files && changes_text)) {
		const int r = delegation_check_text(arena, change);

		if (r < 0)
			return r;
	}
	if (changes_text)
		add_first_parts(instance, arena, change);
	if (changes_text && change->base.object)
		expect_no_parts(arena, change);
	return 0;
}

/* ---- Changes from before a tier had its part ------------------------------------------------- */

int delegation_check_rollback(struct arena *arena, const struct policy_change *change)
{
	const struct string_list tenants = bundle_tenants(arena, &change->whole);
	const struct policy_bundle *target = &change->restored.bundle;
	struct policy_bundle present, restored;
	struct string_list tiers = {};

	list_for_each (tier, &tenants)
		if (!bundle_part_text(target, *tier))
			*list_push(arena, &tiers) = *tier;
	tiers = differing_tiers(arena, texts_before(change), target, &tiers);
	present = parts_by_text(arena, texts_before(change), &tiers);
	restored = parts_by_text(arena, target, &tiers);
	list_for_each (tier, &tiers) {
		/* To empty the tier in the operator's text has changed nothing. */
		if (!content_of(arena, &present, *tier).rules.nr ||
		    !tier_differs(arena, &restored, &change->whole, *tier))
			continue;
		return fail_invalid(
			"generation %u has other rules for tier %s, which has become a tenant's "
			"part since: run `policy rollback --part %s %u` first, or give "
			"--force=tenant-part to leave that part as it is",
			change->restored.generation, *tier, *tier, change->restored.generation);
	}
	return 0;
}

int delegation_check_confirmed(struct arena *arena, const struct policy_change *change)
{
	const struct policy_generation *base = &change->base;
	struct string_list used = {}, without_part = {};

	if (!generation_unconfirmed(base))
		return 0;
	list_for_each (tier, &change->update.parts) {
		*list_push(arena, &used) = *tier;
		if (!bundle_part_text(texts_before(change), *tier))
			*list_push(arena, &without_part) = *tier;
	}
	if (differing_tiers(arena, &base->confirm->previous.bundle, texts_before(change),
			    &without_part)
		    .nr)
		*list_push(arena, &used) = OPERATOR_PART;
	return policy_check_confirmed(base, &used);
}
