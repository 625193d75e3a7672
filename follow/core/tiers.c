// SPDX-License-Identifier: GPL-2.0
/* Merges the policies of the platform's objects (guests, namespaces and the like) into two files of
 * the active policy: one before the operator's tiers, and one after them.
 *
 * All hosts of a cluster generate the same files, but not at the same moment. So the first line
 * names the host that wrote them, and that host writes each change at once. Another host writes
 * only if its own result has changed, and the active files have not caught up within
 * WRITER_TIMEOUT_NS. Hosts that disagree therefore warn, instead of overwriting each other
 * forever. */
#include <inttypes.h>

#include <dfw/ruleset.h>

#include "api/model/followed_files.h"
#include "api/ops/policy_follow.h"
#include "clock.h"
#include "hash_table.h"
#include "loop.h"
#include "policy/language/syntax.h"

#define WRITER_TIMEOUT_NS (5 * SECOND_NS)
#define HEAD		  "# dfw-follow has written this file, on host "
#define RULE_STEM_BYTES	  54 /* bytes kept of a rule's name when a suffix is added */

void tier_files_free(struct tier_files *files)
{
	free(TAKE_PTR(files->first));
	free(TAKE_PTR(files->last));
}

static bool same_files(const struct tier_files *a, const struct tier_files *b)
{
	return streq(a->first, b->first) && streq(a->last, b->last);
}

static bool are_empty(const struct tier_files *files)
{
	return !*files->first && !*files->last;
}

static struct tier_files copy_files(const char *first, const char *last)
{
	return (struct tier_files){must_have(strdup(first)), must_have(strdup(last))};
}

/* ---- The wanted files ------------------------------------------------------------------------ */

/* A tier with the rules of all objects. Its applied-to and order come from the first object that
 * defines it. */
struct joined_tier {
	struct tier tier;
	int64_t order;
};

struct joined_policy {
	struct arena arena;
	struct string_set definitions; /* "KIND NAME" of each group, service and profile */
	struct policy first, last;     /* the two files, in parsed form */
	LIST_OF(struct joined_tier) tiers;
	struct hash_table tier_numbers;
	struct hash_table rule_names;
};

static const char *definition_key(struct arena *arena, const char *kind, const char *name)
{
	return arena_printf(arena, "%s %s", kind, name);
}

/* Returns false if another object has this definition already. */
static bool claim_definition(struct joined_policy *joined, const char *kind, const char *name)
{
	return string_set_add(&joined->definitions, definition_key(&joined->arena, kind, name));
}

static void join_fragment(struct joined_policy *joined, const struct policy_fragment *fragment)
{
	const struct policy *model = fragment->model;
	struct arena *arena = &joined->arena;

	list_for_each (group, &model->groups)
		if (claim_definition(joined, "group", (*group)->name))
			*list_push(arena, &joined->first.groups) = *group;
	list_for_each (service, &model->services)
		if (claim_definition(joined, "service", (*service)->name))
			*list_push(arena, &joined->first.services) = *service;
	list_for_each (profile, &model->profiles)
		if (claim_definition(joined, "profile", (*profile)->name))
			*list_push(arena, &joined->first.profiles) = *profile;
	for (size_t i = 0; i < model->tiers.nr; i++) {
		const struct tier *tier = model->tiers.items[i];
		uint32_t number;

		if (table_number(arena, &joined->tier_numbers, tier->name, strlen(tier->name),
				 &number))
			*list_push(arena, &joined->tiers) = (struct joined_tier){
				.tier = {.name = tier->name, .applied_to = tier->applied_to},
				.order = fragment->orders[i],
			};
		list_for_each (rule, &tier->rules)
			*list_push(arena, &joined->tiers.items[number].tier.rules) = *rule;
	}
}

static int by_order_and_name(const void *left, const void *right)
{
	const struct joined_tier *a = left, *b = right;

	if (a->order != b->order)
		return COMPARE(a->order, b->order);
	return strcmp(a->tier.name, b->tier.name);
}

/* Returns false if the tier has a rule of this name already. */
static bool claim_rule_name(struct joined_policy *joined, const char *tier, const char *name)
{
	const char *key = arena_printf(&joined->arena, "%s/%s", tier, name);
	uint32_t number;

	return table_number(&joined->arena, &joined->rule_names, key, strlen(key), &number);
}

/* Replaces each rule whose name is taken by a copy whose name has a suffix. */
static void make_names_unique(struct joined_policy *joined, struct tier *tier)
{
	list_for_each (rule, &tier->rules) {
		char name[DFW_RULE_NAME_LEN + 16];
		unsigned int suffix = 2;

		if (claim_rule_name(joined, tier->name, (*rule)->name))
			continue;
		do
			snprintf(name, sizeof(name), "%.*s_%u", RULE_STEM_BYTES, (*rule)->name,
				 suffix++);
		while (!claim_rule_name(joined, tier->name, name));
		*rule = arena_copy(&joined->arena, *rule, sizeof(**rule));
		(*rule)->name = arena_strdup(&joined->arena, name);
	}
}

/* Sorts the tiers, and assigns each to the first or the last file. */
static void place_tiers(struct joined_policy *joined)
{
	list_sort(&joined->tiers, by_order_and_name);
	list_for_each (one, &joined->tiers) {
		make_names_unique(joined, &one->tier);
		if (one->order < FOLLOW_LAST)
			*list_push(&joined->arena, &joined->first.tiers) = &one->tier;
		else
			*list_push(&joined->arena, &joined->last.tiers) = &one->tier;
	}
}

static void make_wanted_files(struct follow *follow)
{
	struct tiers_state *state = &follow->tiers;
	struct joined_policy joined = {};
	const struct string_list names = dict_sorted_keys(&joined.arena, &follow->objects);
	struct tier_files files;

	follow_share_limits(follow);
	list_for_each (name, &names) {
		const struct tracked_object *object = dict_get(&follow->objects, *name);

		if (has_text(object->denial))
			join_fragment(&joined, object->fallback);
		else if (object->policy)
			join_fragment(&joined, object->policy);
	}
	place_tiers(&joined);
	if (policy_to_text(&joined.first, &files.first) < 0 ||
	    policy_to_text(&joined.last, &files.last) < 0)
		out_of_memory();
	arena_free(&joined.arena);

	if (!dict_same_keys(&state->definitions, &joined.definitions))
		state->redefined = true;
	dict_clear(&state->definitions);
	state->definitions = joined.definitions;
	if (!same_files(&state->wanted, &files))
		state->pending = true;
	tier_files_free(&state->wanted);
	state->wanted = files;
	state->stale = false;
}

/* ---- The active files ------------------------------------------------------------------------ */

struct active_tiers {
	struct tier_files files; /* without the line that names the writer */
	bool present;
	char writer[128];
	int64_t generation;
};

static void active_tiers_free(struct active_tiers *active)
{
	tier_files_free(&active->files);
}

static int read_active_tiers(const struct follow *follow, struct active_tiers *active)
{
	const struct follower_name follower = {follow->reader->name};
	_cleanup_arena_ struct arena arena = {};
	struct policy_follow_arguments files;
	const int r = follow_query(follow, follower_files, &arena, &follower, &files);
	const char *first;

	if (r < 0)
		return r;
	first = files.text;
	active->present = has_text(first);
	active->generation = files.base;
	if (strncmp(first, HEAD, strlen(HEAD)) == 0 && strchr(first, '\n')) {
		sscanf(first + strlen(HEAD), "%127[^\n]", active->writer);
		first = strchr(first, '\n') + 1;
	}
	active->files = copy_files(first, files.last_text);
	return 0;
}

bool follow_tiers_present(const struct follow *follow)
{
	_cleanup_(active_tiers_free) struct active_tiers active = {};

	return read_active_tiers(follow, &active) == 0 && active.present;
}

/* Whether this host shall replace the active files now. */
static bool is_our_turn(struct follow *follow, const struct active_tiers *active)
{
	struct tiers_state *state = &follow->tiers;

	if (!same_files(&state->seen, &active->files)) {
		tier_files_free(&state->seen);
		state->seen = copy_files(active->files.first, active->files.last);
		state->seen_since_ns = monotonic_ns();
	}
	if (follow->once || !follow->host || !*active->writer ||
	    streq(active->writer, follow->host))
		return true;
	return state->pending && monotonic_ns() - state->seen_since_ns >= WRITER_TIMEOUT_NS;
}

/* Replaces the follower's files in the policy version tiers.generation, and stores the number of
 * the new version there. */
static int write_files(struct follow *follow, const struct tier_files *files)
{
	_cleanup_arena_ struct arena arena = {};
	struct policy_follow_arguments arguments = {
		.name = follow->reader->name,
		.last_text = files->last,
		.base = follow->tiers.generation,
	};
	struct written_policy written;
	int r;

	if (!are_empty(files))
		arguments.text = arena_printf(&arena, HEAD "%s\n%s", string_or(follow->host, "-"),
					      files->first);
	r = follow_query(follow, policy_follow, &arena, &arguments, &written);
	if (r < 0)
		return r;
	follow->tiers.generation = written.generation;
	log_notice("generation %" PRId64 " has the tiers", follow->tiers.generation);
	if (written.rollout.realised.set && !written.rollout.realised.value)
		return fail(-EAGAIN, "this host has not activated the tiers");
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
		table_add_name(arena, &defined, (*group)->name, *group);
	dict_for_each (list, members) {
		const struct group empty = {.name = dict_key(list)};
		const char *key = definition_key(arena, "group", empty.name);

		if (list->nr > 0 && dict_has(&follow->tiers.definitions, key) &&
		    !table_find_name(&defined, empty.name))
			*list_push(arena, &active->groups) =
				arena_copy(arena, &empty, sizeof(empty));
	}
	return active->groups.nr > nr_before;
}

/* Defines and fills new groups before the rules that use them are installed. With a group that is
 * still empty, an allow rule would cut connections, and a deny rule would let traffic through. */
static int fill_new_groups(struct follow *follow, const struct tier_files *active)
{
	_cleanup_dict_ struct member_lists members = follow_all_members(follow);
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *model = NULL;
	_cleanup_free_ char *first = NULL;
	int r;

	if (!*active->first || dict_size(&members) == 0)
		return 0;
	r = policy_parse_fragment(follow->reader->name, active->first, &model, NULL, &errors);
	if (r < 0)
		return fail_errno(r, "cannot read the active tiers");
	if (!define_new_groups(follow, &members, model))
		return 0;
	if (policy_to_text(model, &first) < 0)
		out_of_memory();
	r = write_files(follow, &(struct tier_files){first, active->last});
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

/* Returns 0 once the active policy has the wanted files, or fail(); -E2BIG: dfwd refuses them. */
static int offer_files(struct follow *follow)
{
	_cleanup_(active_tiers_free) struct active_tiers active = {};
	struct tiers_state *state = &follow->tiers;
	int r = read_active_tiers(follow, &active);

	if (r < 0)
		return fail_errno(r, "cannot make the tiers");
	/* Somebody else has changed the policy, so objects that were too large may now fit. */
	if (active.generation != state->generation)
		readmit_suspects(state);
	state->generation = active.generation;
	if (state->stale || !state->wanted.first)
		make_wanted_files(follow);
	state->present = active.present || are_empty(&state->wanted);
	if (same_files(&active.files, &state->wanted))
		return 0;
	if (!is_our_turn(follow, &active))
		return fail(-EAGAIN, "host %s has written other tiers than this host would",
			    active.writer);
	r = fill_new_groups(follow, &active.files);
	if (r < 0)
		return r;
	return write_files(follow, &state->wanted);
}

int follow_tiers(struct follow *follow)
{
	struct tiers_state *state = &follow->tiers;
	int r;

	state->equal = false;
	state->redefined = false;
	if (state->stale)
		readmit_suspects(state);
	/* The operator's files may leave less capacity than expected. Replace the rules of more and
	 * more of the largest objects by a denial, until dfwd accepts the policy. If it never does,
	 * size was not the cause, so restore their rules for the last attempt. */
	while ((r = offer_files(follow)) == -E2BIG && !state->denials_are_futile) {
		state->denials_are_futile = state->nr_denied_suspects >= state->nr_suspects;
		if (state->denials_are_futile)
			state->nr_denied_suspects = 0;
		else
			state->nr_denied_suspects += 1 + state->nr_denied_suspects / 4;
		state->stale = true;
	}
	if (r < 0)
		return r;
	tier_files_free(&state->seen);
	state->present = true;
	state->equal = true;
	state->pending = false;
	return 0;
}
