// SPDX-License-Identifier: GPL-2.0
/*
 * Joins the objects' policies into two files, and keeps these in the active policy.
 *
 * All hosts of a cluster make the same files, but not at the same moment. So the first line names
 * the host that has written them, and that host writes each change at once. Another host writes
 * only if its own files have changed, and the active ones have not followed within
 * WRITER_TIMEOUT_NS. Hosts that disagree thus write once for each change of their own, then warn.
 */
#include <inttypes.h>

#include <dfw/ruleset.h>

#include "api/model/followed_files.h"
#include "api/ops/policy_records.h"
#include "api/ops/revisions.h"
#include "clock.h"
#include "hash_table.h"
#include "loop.h"

#define WRITER_TIMEOUT_NS (5 * SECOND_NS)
#define HEAD		  "# dfw-follow has written this file, on host "
#define RULE_STEM_BYTES	  54 /* of a rule's name that gets a suffix */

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

struct joined_tier {
	const struct tier_text *first; /* the first object decides the head and the order */
	struct string_list rules;      /* a text for each object */
};

struct joined_policy {
	struct arena arena;
	struct string_set definition_heads;
	struct string_list definitions;
	LIST_OF(struct joined_tier) tiers;
	struct hash_table tier_numbers;
	struct hash_table rule_ids;
};

static void join_fragment(struct joined_policy *joined, const struct policy_fragment *fragment)
{
	struct arena *arena = &joined->arena;

	list_for_each (definition, &fragment->definitions)
		if (string_set_add(&joined->definition_heads, definition->key))
			strings_add(arena, &joined->definitions, definition->value);
	list_for_each (tier, &fragment->tiers) {
		uint32_t number;

		if (table_number(arena, &joined->tier_numbers, tier->name, strlen(tier->name),
				 &number))
			list_push(arena, &joined->tiers)->first = tier;
		strings_add(arena, &joined->tiers.items[number].rules, tier->rules);
	}
}

static int by_order_and_name(const void *left, const void *right)
{
	const struct joined_tier *a = left, *b = right;

	if (a->first->order != b->first->order)
		return COMPARE(a->first->order, b->first->order);
	return strcmp(a->first->name, b->first->name);
}

/* The datapath knows a rule by a hash of its name. Returns false if that hash is taken. */
static bool claim_rule_id(struct joined_policy *joined, const char *tier, const char *name)
{
	const uint32_t id = policy_rule_id(tier, name);
	uint32_t number;

	return table_number(&joined->arena, &joined->rule_ids, &id, sizeof(id), &number);
}

/* Each of the lines is "\tNAME: rule". A rule whose id is taken gets a suffix. */
static void print_rules(FILE *out, struct joined_policy *joined, const char *tier,
			const char *lines)
{
	while (*lines) {
		const char *start = lines + 1, *colon = strchr(start, ':');
		const char *end = strchr(colon, '\n') + 1;
		const int bytes = (int)(colon - start);
		char name[DFW_RULE_NAME_LEN + 16];

		snprintf(name, sizeof(name), "%.*s", bytes, start);
		for (unsigned int n = 2; !claim_rule_id(joined, tier, name); n++)
			snprintf(name, sizeof(name), "%.*s_%u", MIN(bytes, RULE_STEM_BYTES), start,
				 n);
		fprintf(out, "\t%s%.*s", name, (int)(end - colon), colon);
		lines = end;
	}
}

/* Returns the definitions, and the tiers whose order is in this range, as a malloc'd text. */
static char *print_file(struct joined_policy *joined, const struct string_list *definitions,
			int64_t min_order, int64_t max_order)
{
	char *text = NULL;
	size_t bytes;
	FILE *out = must_have(open_memstream(&text, &bytes));

	list_for_each (definition, definitions)
		fputs(*definition, out);
	list_for_each (tier, &joined->tiers) {
		if (tier->first->order < min_order || tier->first->order > max_order)
			continue;
		fputs(tier->first->head, out);
		list_for_each (rules, &tier->rules)
			print_rules(out, joined, tier->first->name, *rules);
		fputs("}\n\n", out);
	}
	if (ferror(out) || fclose(out) != 0)
		out_of_memory();
	return must_have(text);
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
	list_sort(&joined.tiers, by_order_and_name);
	files.first = print_file(&joined, &joined.definitions, INT64_MIN, FOLLOW_LAST - 1);
	files.last = print_file(&joined, &(struct string_list){}, FOLLOW_LAST, INT64_MAX);
	arena_free(&joined.arena);

	if (!dict_same_keys(&state->definitions, &joined.definition_heads))
		state->redefined = true;
	dict_clear(&state->definitions);
	state->definitions = joined.definition_heads;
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

static const char *active_text(const struct follow *follow, const json_t *base, const char *suffix)
{
	const json_t *files = json_object_get(bundle_meant(base), "files");
	char name[128];

	snprintf(name, sizeof(name), FOLLOWED_FOLDER "%s%s", follow->reader->name, suffix);
	return string_or(json_string_value(bundle_text(files, name)), "");
}

static int read_active_tiers(const struct follow *follow, struct active_tiers *active)
{
	_cleanup_json_ json_t *base = NULL;
	const int r = revisions_base(follow->instance, &base);
	const char *first;

	if (r < 0)
		return r;
	first = active_text(follow, base, "");
	active->present = has_text(first);
	active->generation = json_number(base, "generation");
	if (strncmp(first, HEAD, strlen(HEAD)) == 0 && strchr(first, '\n')) {
		sscanf(first + strlen(HEAD), "%127[^\n]", active->writer);
		first = strchr(first, '\n') + 1;
	}
	active->files = copy_files(first, active_text(follow, base, FOLLOWED_LAST));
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

/* Writes a policy on top of tiers.generation, and advances that. `groups` precede the first
 * file. */
static int write_files(struct follow *follow, const char *groups, const struct tier_files *files)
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
		arguments.text = arena_printf(&arena, HEAD "%s\n%s%s", string_or(follow->host, "-"),
					      groups, files->first);
	r = follow_query(follow, policy_follow, &arena, &arguments, &written);
	if (r < 0)
		return r;
	follow->tiers.generation = written.generation;
	log_notice("generation %" PRId64 " has the tiers", follow->tiers.generation);
	if (written.rollout.realised.set && !written.rollout.realised.value)
		return fail(-EAGAIN, "this host has not activated the tiers");
	return 0;
}

/* A rule whose group is still empty would end flows, or miss a denial. So new groups are defined
 * and filled under the active rules first. */
static int fill_new_groups(struct follow *follow, const struct tier_files *active)
{
	_cleanup_free_ char *groups =
		follow_new_groups(follow, active->first, follow->tiers.wanted.first);
	int r;

	if (!*active->first || !*groups)
		return 0;
	r = write_files(follow, groups, active);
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
	/* Somebody else has changed the policy, so it may have space again. */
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
	return write_files(follow, "", &state->wanted);
}

int follow_tiers(struct follow *follow)
{
	struct tiers_state *state = &follow->tiers;
	int r;

	state->equal = false;
	state->redefined = false;
	if (state->stale)
		readmit_suspects(state);
	/* The operator's files may leave less space than the budget assumes. Deny more and more of
	 * the largest objects until dfwd accepts. If it never does, the last try is without such
	 * denials. */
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
