// SPDX-License-Identifier: GPL-2.0
/* Merges the policies of the platform's objects (guests, namespaces and the like) into the
 * follower's part of the policy, and gives that to this host's dfwd. */
#include <inttypes.h>

#include <dfw/ruleset.h>

#include "libdfw/model/policy/followed_files.h"
#include "ops/policy/policy_follow.h"
#include "common/base/hash_table.h"
#include "follow/core/loop.h"
#include "policy/language/syntax.h"

#define RULE_STEM_BYTES 54 /* bytes kept of a rule's name when a suffix is added */

/* ---- The wanted part ------------------------------------------------------------------------- */

struct joined_policy {
	struct arena arena;
	struct string_set keys; /* "KIND NAME" of each group, service and profile */
	struct string_list definitions[DEFINES_PROFILE + 1]; /* their texts, by kind */
	/* Each has the rules of all objects. Its applied-to and order come from the first object
	 * that defines it. */
	LIST_OF(struct fragment_tier) tiers;
	struct hash_table tier_numbers;
	struct hash_table rule_names;
};

static void join_fragment(struct joined_policy *joined, const struct policy_fragment *fragment)
{
	struct arena *arena = &joined->arena;

	list_for_each (definition, &fragment->definitions)
		if (string_set_add(&joined->keys, definition->key))
			*list_push(arena, &joined->definitions[definition->kind]) =
				definition->text;
	list_for_each (tier, &fragment->tiers) {
		uint32_t number;

		if (hash_table_number(arena, &joined->tier_numbers, tier->name, strlen(tier->name),
				      &number))
			*list_push(arena, &joined->tiers) = (struct fragment_tier){
				.name = tier->name, .head = tier->head, .order = tier->order};
		list_for_each (rule, &tier->rules)
			*list_push(arena, &joined->tiers.items[number].rules) = *rule;
	}
}

static int by_order_and_name(const void *left, const void *right)
{
	const struct fragment_tier *a = left, *b = right;

	if (a->order != b->order)
		return COMPARE(a->order, b->order);
	return strcmp(a->name, b->name);
}

/* Returns false if the tier has a rule of this name already. */
static bool claim_rule_name(struct joined_policy *joined, const char *tier, const char *name)
{
	const char *key = arena_printf(&joined->arena, "%s/%s", tier, name);
	uint32_t number;

	return hash_table_number(&joined->arena, &joined->rule_names, key, strlen(key), &number);
}

/* A rule whose name is taken gets a suffix. */
static void print_tier(struct joined_policy *joined, const struct fragment_tier *tier, FILE *out)
{
	fputs(tier->head, out);
	list_for_each (rule, &tier->rules) {
		const char *name = rule->name;
		char renamed[DFW_RULE_NAME_LEN + 16];

		for (unsigned int suffix = 2; !claim_rule_name(joined, tier->name, name);
		     suffix++) {
			snprintf(renamed, sizeof(renamed), "%.*s_%u", RULE_STEM_BYTES, rule->name,
				 suffix);
			name = renamed;
		}
		fprintf(out, "\t%s: %s\n", name, rule->text);
	}
	fputs("}\n\n", out);
}

static void print_files(struct joined_policy *joined, struct arena *arena,
			struct followed_part *part)
{
	struct memory_stream first_stream, last_stream;
	FILE *first = memory_stream_open(&first_stream);
	FILE *last = memory_stream_open(&last_stream);

	for (size_t kind = 0; kind < ARRAY_SIZE(joined->definitions); kind++)
		list_for_each (text, &joined->definitions[kind])
			fputs(*text, first);
	list_sort(&joined->tiers, by_order_and_name);
	list_for_each (tier, &joined->tiers)
		print_tier(joined, tier, tier->order < FOLLOW_LAST ? first : last);
	part->text = memory_stream_close(&first_stream, arena);
	part->last_text = memory_stream_close(&last_stream, arena);
}

static void make_wanted_part(struct follow *follow)
{
	struct tiers_state *state = &follow->tiers;
	struct joined_policy joined = {};
	const struct string_list names = dict_sorted_keys(&joined.arena, &follow->objects);
	struct arena *arena = &state->arena;
	const uint64_t previous = state->hash;

	arena_free(arena);
	state->wanted = (struct followed_part){.name = follow->reader->name};
	follow_share_limits(follow);
	list_for_each (name, &names) {
		const struct tracked_object *object = dict_get(&follow->objects, *name);
		const struct policy_fragment *fragment =
			has_text(object->denial) ? object->fallback : object->policy;

		if (!fragment)
			continue;
		join_fragment(&joined, fragment);
		if (object->given.guest && fragment->tiers.nr)
			*list_push(arena, &state->wanted.guests) = (struct string_entry){
				arena_strdup(arena, object->given.guest),
				arena_printf(arena, "%016" PRIx64, fragment->hash)};
	}
	print_files(&joined, arena, &state->wanted);
	arena_free(&joined.arena);
	state->hash = followed_part_hash(0, &state->wanted);
	if (state->hash != previous)
		state->hash_since = time(NULL);

	if (!dict_same_keys(&state->definitions, &joined.keys))
		state->redefined = true;
	dict_clear(&state->definitions);
	state->definitions = joined.keys;
	state->stale = false;
}

/* ---- The active part ------------------------------------------------------------------------- */

static int read_active_part(const struct follow *follow, struct arena *arena,
			    struct followed_part *active)
{
	const struct followed_part *found;
	struct host_parts host;
	const int r = follow_query(follow, follower_parts, arena, NULL, &host);

	if (r < 0)
		return r;
	*active = (struct followed_part){.name = follow->reader->name, .text = "", .last_text = ""};
	found = followed_part_find(&host.parts, active->name);
	if (found)
		*active = *found;
	return 0;
}

bool follow_tiers_present(const struct follow *follow)
{
	_cleanup_arena_ struct arena arena = {};
	struct followed_part active;

	return read_active_part(follow, &arena, &active) == 0 && !followed_part_is_empty(&active);
}

bool follow_guest_lags(const struct follow *follow, const char *guest)
{
	_cleanup_arena_ struct arena arena = {};
	const char *wanted = string_map_get(&follow->tiers.wanted.guests, guest);
	struct followed_part active;

	if (follow->tiers.equal || !wanted)
		return false;
	return read_active_part(follow, &arena, &active) < 0 ||
	       !streq(wanted, string_map_get(&active.guests, guest));
}

static int write_part(struct follow *follow, const struct followed_part *part)
{
	_cleanup_arena_ struct arena arena = {};
	struct change_counters counters;
	const int r = follow_query(follow, follower_write, &arena, part, &counters);

	if (r < 0)
		return r;
	follow->round.policy_serial = counters.policy;
	log_notice("the new tiers are active");
	return 0;
}

/* Adds an empty definition to `active` for each new group that is about to get members. Returns
 * whether any was added. */
static bool define_new_groups(const struct follow *follow, const struct member_lists *members,
			      struct policy *active)
{
	const size_t nr_before = active->groups.nr;
	struct arena *arena = &active->arena;
	struct hash_table defined = {};

	list_for_each (group, &active->groups)
		hash_table_add_name(arena, &defined, (*group)->name, *group);
	dict_for_each (list, members) {
		const struct group empty = {.name = dict_key(list)};
		const char *key = arena_printf(arena, "group %s", empty.name);

		if (list->nr > 0 && dict_has(&follow->tiers.definitions, key) &&
		    !hash_table_find_name(&defined, empty.name))
			*list_push(arena, &active->groups) =
				arena_copy(arena, &empty, sizeof(empty));
	}
	return active->groups.nr > nr_before;
}

/* Defines and fills new groups before the rules that use them are installed. With a group that is
 * still empty, an allow rule would cut connections, and a deny rule would let traffic through. */
static int fill_new_groups(struct follow *follow, struct followed_part active)
{
	_cleanup_dict_ struct member_lists members = follow_all_members(follow);
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *model = NULL;
	_cleanup_free_ char *first = NULL;
	int r;

	if (!*active.text || dict_size(&members) == 0)
		return 0;
	r = policy_parse_fragment(follow->reader->name, active.text, &model, NULL, &errors);
	if (r < 0)
		return fail_errno(r, "cannot read the active tiers");
	if (!define_new_groups(follow, &members, model))
		return 0;
	if (policy_to_text(model, &first) < 0)
		out_of_memory();
	active.text = first;
	r = write_part(follow, &active);
	if (r < 0)
		return r;
	return follow_members(follow, true);
}

static void readmit_suspects(struct tiers_state *state)
{
	if (state->nr_denied_suspects > 0)
		state->stale = true;
	state->nr_denied_suspects = 0;
	state->denials_are_futile = false;
}

/* Returns 0 once the wanted part is active, or fail(); -E2BIG: dfwd refuses it. */
static int offer_part(struct follow *follow)
{
	_cleanup_arena_ struct arena arena = {};
	struct tiers_state *state = &follow->tiers;
	struct followed_part active;
	int r = read_active_part(follow, &arena, &active);
	bool was_current;

	if (r < 0)
		return fail_errno(r, "cannot make the tiers");
	was_current = streq(active.text, state->wanted.text);
	if (state->stale || !state->wanted.name)
		make_wanted_part(follow);
	state->present = !followed_part_is_empty(&active) || followed_part_is_empty(&state->wanted);
	if (record_equal(followed_part, &active, &state->wanted))
		return 0;
	/* Most changes define no new group, and then the active files need not be parsed. */
	if (!was_current || state->redefined)
		r = fill_new_groups(follow, active);
	if (r < 0)
		return r;
	return write_part(follow, &state->wanted);
}

int follow_tiers(struct follow *follow, bool policy_changed)
{
	struct tiers_state *state = &follow->tiers;
	int r;

	state->equal = false;
	state->redefined = false;
	if (state->stale || policy_changed)
		readmit_suspects(state);
	/* The operator's files may leave less capacity than expected. Replace the rules of more and
	 * more of the largest objects by a denial, until dfwd accepts the policy. If it never does,
	 * size was not the cause, so restore their rules for the last attempt. */
	while ((r = offer_part(follow)) == -E2BIG && !state->denials_are_futile) {
		state->denials_are_futile = state->nr_denied_suspects >= state->nr_suspects;
		if (state->denials_are_futile)
			state->nr_denied_suspects = 0;
		else
			state->nr_denied_suspects += 1 + state->nr_denied_suspects / 4;
		state->stale = true;
	}
	if (r < 0)
		return r;
	state->present = true;
	state->equal = true;
	return 0;
}
