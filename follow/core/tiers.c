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

		if (table_number(arena, &joined->tier_numbers, tier->name, strlen(tier->name),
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

	return table_number(&joined->arena, &joined->rule_names, key, strlen(key), &number);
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

static struct tier_files print_files(struct joined_policy *joined)
{
	struct tier_files files;
	size_t first_bytes, last_bytes;
	FILE *first = must_have(open_memstream(&files.first, &first_bytes));
	FILE *last = must_have(open_memstream(&files.last, &last_bytes));

	for (size_t kind = 0; kind < ARRAY_SIZE(joined->definitions); kind++)
		list_for_each (text, &joined->definitions[kind])
			fputs(*text, first);
	list_sort(&joined->tiers, by_order_and_name);
	list_for_each (tier, &joined->tiers)
		print_tier(joined, tier, tier->order < FOLLOW_LAST ? first : last);
	if (ferror(first) || ferror(last) || fclose(first) != 0 || fclose(last) != 0)
		out_of_memory();
	return (struct tier_files){must_have(files.first), must_have(files.last)};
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
	files = print_files(&joined);
	arena_free(&joined.arena);

	if (!dict_same_keys(&state->definitions, &joined.keys))
		state->redefined = true;
	dict_clear(&state->definitions);
	state->definitions = joined.keys;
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
		const char *key = arena_printf(arena, "group %s", empty.name);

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
	bool was_current;

	if (r < 0)
		return fail_errno(r, "cannot make the tiers");
	/* Somebody else has changed the policy, so objects that were too large may now fit. */
	if (active.generation != state->generation)
		readmit_suspects(state);
	state->generation = active.generation;
	was_current = same_files(&active.files, &state->wanted);
	if (state->stale || !state->wanted.first)
		make_wanted_files(follow);
	state->present = active.present || are_empty(&state->wanted);
	if (same_files(&active.files, &state->wanted))
		return 0;
	if (!is_our_turn(follow, &active))
		return fail(-EAGAIN, "host %s has written other tiers than this host would",
			    active.writer);
	/* Most changes define no new group, and then the active files need not be parsed. */
	if (!was_current || state->redefined)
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
