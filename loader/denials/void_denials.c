// SPDX-License-Identifier: GPL-2.0
/* Finds the allowance that decides a denial's packets before the denial is reached. */
#include "loader/denials/void_denials.h"
#include "libdfw/model/errors.h"
#include "loader/denials/samples.h"

#define STEPS_PER_RULE 4000 /* words of bitmaps, for each rule of the policy */
#define STEPS_AT_LEAST 20000000
#define STEPS_OF_VISIT 16

/* The rows at both ends of a rule, in one direction. */
struct ends {
	uint64_t *local, *remote;
};

struct search {
	struct arena arena;
	const struct realised *realised;
	const struct policy *policy;
	const struct rule_pairs *pairs;
	bool is_edit;
	bool *is_new; /* by a rule's order: it is new, or has changed places with a neighbour */
	struct samples samples;
	struct selection selection; /* set up by its first use */
	struct ends denied, other;
	uint64_t *scope;
	size_t steps;
};

static void search_free(struct search *search)
{
	arena_free(&search->arena);
}

static bool has_time_left(const struct search *search)
{
	return search->steps + search->selection.steps <
	       STEPS_AT_LEAST + STEPS_PER_RULE * search->policy->nr_rules;
}

/* ---- Services -------------------------------------------------------------------------------- */

static bool ranges_cover(const struct range_list *wide, const struct range_list *narrow)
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

static bool services_cover(const struct traffic *wide, const struct traffic *narrow)
{
	if (wide->any || narrow->any)
		return wide->any;
	return ranges_cover(&wide->values, &narrow->values) &&
	       (wide->any_source ||
		(!narrow->any_source && ranges_cover(&wide->sources, &narrow->sources)));
}

/* ---- Ends ------------------------------------------------------------------------------------ */

static bool is_for(const struct rule *rule, enum dfw_direction direction)
{
	return !rule->disabled && rule->direction != (direction == DFW_IN ? RULE_OUT : RULE_IN);
}

/* Whether the ends and the services alone say which packets the rule decides. */
static bool is_unconditional(const struct rule *rule)
{
	for (int field = 0; field < DFW_FIELDS; field++)
		if (rule->fields[field].nr)
			return false;
	return !rule->times && !rule->server_name && !rule->names && !rule_compares(rule);
}

static void set_up_selection(struct search *search)
{
	struct selection *selection = &search->selection;

	search->samples.arena = &search->arena;
	samples_add_estate(&search->samples, search->realised);
	samples_add_named(&search->samples, search->policy, &search->realised->members, NULL);
	samples_drop_repeated(&search->samples);
	*selection = (struct selection){&search->samples, search->policy,
					.members = &search->realised->members};
	selection_init(selection);
	search->denied.local = selection_new_bitmap(selection);
	search->denied.remote = selection_new_bitmap(selection);
	search->other.local = selection_new_bitmap(selection);
	search->other.remote = selection_new_bitmap(selection);
	search->scope = selection_new_bitmap(selection);
}

/* At the local end, the stranger stands for a vport that is yet to come. */
static void find_ends(struct search *search, const struct rule *rule, enum dfw_direction direction,
		      const struct ends *ends)
{
	struct selection *selection = &search->selection;
	const size_t stranger = samples_stranger(&search->samples);
	bool has_future;

	selection_of_list(selection, direction == DFW_IN ? &rule->from : &rule->to, ends->remote);
	selection_of_list(selection, direction == DFW_IN ? &rule->to : &rule->from, ends->local);
	selection_of_scope(selection, rule, search->scope);
	has_future = bitmap_test(ends->local, stranger) && bitmap_test(search->scope, stranger);
	for (size_t word = 0; word < selection->words; word++)
		ends->local[word] &= search->scope[word] & selection->local[word];
	if (has_future)
		bitmap_set(ends->local, stranger);
}

static bool rows_meet(const struct search *search, const uint64_t *a, const uint64_t *b)
{
	for (size_t word = 0; word < search->selection.words; word++)
		if (a[word] & b[word])
			return true;
	return false;
}

/* Whoever joins an empty set may be a stranger. */
static bool rows_cover(const struct search *search, const uint64_t *wide, const uint64_t *narrow)
{
	if (!rows_meet(search, narrow, narrow))
		return bitmap_test(wide, samples_stranger(&search->samples));
	for (size_t word = 0; word < search->selection.words; word++)
		if (narrow[word] & ~wide[word])
			return false;
	return true;
}

/* Sets `denied`. Returns whether the denial is for any vport in this direction. */
static bool find_denied_ends(struct search *search, const struct rule *denial,
			     enum dfw_direction direction)
{
	if (!is_for(denial, direction))
		return false;
	if (!search->selection.samples)
		set_up_selection(search);
	find_ends(search, denial, direction, &search->denied);
	if (rows_meet(search, search->denied.local, search->selection.local))
		bitmap_clear(search->denied.local, samples_stranger(&search->samples));
	return rows_meet(search, search->denied.local, search->denied.local);
}

/* ---- One denial ------------------------------------------------------------------------------ */

enum overlap {
	OVERLAP_NONE,
	OVERLAP_SOME,
	OVERLAP_ALL_PEERS, /* at some of the denial's vports, or for some of its services */
	OVERLAP_ALL,
};

/* How much of the denial, whose ends are in `denied`, the rule matches. */
static enum overlap find_overlap(struct search *search, const struct rule *rule,
				 const struct rule *denial, enum dfw_direction direction)
{
	const struct ends *denied = &search->denied, *other = &search->other;
	bool has_all_peers;

	search->steps += STEPS_OF_VISIT;
	if (!is_for(rule, direction) || !rule_pairs_share_service(rule, denial))
		return OVERLAP_NONE;
	find_ends(search, rule, direction, other);
	has_all_peers = rows_cover(search, other->remote, denied->remote);
	if (!rows_meet(search, other->local, denied->local) ||
	    (!has_all_peers && !rows_meet(search, other->remote, denied->remote)))
		return OVERLAP_NONE;
	if (!has_all_peers || !is_unconditional(rule))
		return OVERLAP_SOME;
	if (rows_cover(search, other->local, denied->local) &&
	    services_cover(rule->traffic, denial->traffic))
		return OVERLAP_ALL;
	return OVERLAP_ALL_PEERS;
}

/* The earlier rules that take a denial's packets, in one direction. */
struct obstacles {
	const struct rule *first; /* it lets all the denial's peers through, somewhere */
	const struct rule *total; /* it takes all packets */
};

static struct obstacles find_obstacles(struct search *search, const struct rule *denial,
				       enum dfw_direction direction)
{
	const struct tier *passed = NULL; /* the packets may skip the rest of this tier */
	struct obstacles found = {};

	for (size_t i = 0; i < denial->order && !found.total; i++) {
		const struct rule *rule = search->policy->rules[i];
		enum overlap overlap = OVERLAP_NONE;

		if (rule->tier != passed)
			overlap = find_overlap(search, rule, denial, direction);
		if (overlap == OVERLAP_NONE)
			continue;
		if (rule->action == DFW_ACTION_PASS && rule->tier != denial->tier) {
			passed = rule->tier;
			continue;
		}
		/* An earlier denial does the work. */
		if (rule_denies(rule) && overlap == OVERLAP_ALL)
			break;
		if (rule_denies(rule) || overlap == OVERLAP_SOME)
			continue;
		if (!found.first)
			found.first = rule;
		if (overlap == OVERLAP_ALL)
			found.total = rule;
	}
	return found;
}

/* Whether the packets that reach the denial would be denied without it, too. */
static bool is_denied_anyway(struct search *search, const struct rule *denial,
			     enum dfw_direction direction)
{
	const struct policy *policy = search->policy;

	if (policy->defaults[direction].action == DFW_ACTION_ALLOW)
		return false;
	for (size_t i = denial->order + 1; i < policy->nr_rules; i++)
		if (policy->rules[i]->action == DFW_ACTION_ALLOW &&
		    find_overlap(search, policy->rules[i], denial, direction) != OVERLAP_NONE)
			return false;
	return true;
}

/* Whether the denial is meant for whatever the rules before it leave. */
static bool is_catch_all(const struct search *search, const struct rule *denial)
{
	return rule_acts_as_default(denial) ||
	       (denial->traffic->any &&
		bitmap_test(search->denied.remote, samples_stranger(&search->samples)));
}

/* Returns the rule before which the denial would work in this direction, or NULL if it does. */
static const struct rule *find_cause(struct search *search, const struct rule *denial,
				     enum dfw_direction direction, bool is_added_by_edit)
{
	const struct obstacles obstacles = find_obstacles(search, denial, direction);

	if (obstacles.total)
		return is_added_by_edit ? obstacles.first : obstacles.total;
	/* A file may repeat a default to make a point. An edit is made to change something. */
	if (obstacles.first && is_added_by_edit && !is_catch_all(search, denial) &&
	    is_denied_anyway(search, denial, direction))
		return obstacles.first;
	return NULL;
}

/* Likewise, for both directions. */
static const struct rule *find_voiding_rule(struct search *search, const struct rule *denial,
					    bool is_added_by_edit)
{
	const struct rule *inbound = NULL, *outbound;

	if (find_denied_ends(search, denial, DFW_IN)) {
		inbound = find_cause(search, denial, DFW_IN, is_added_by_edit);
		if (!inbound)
			return NULL;
		/* No vport stops a stranger on the way out. */
		if (is_added_by_edit &&
		    bitmap_test(search->denied.remote, samples_stranger(&search->samples)))
			return inbound;
	}
	if (!find_denied_ends(search, denial, DFW_OUT))
		return inbound;
	outbound = find_cause(search, denial, DFW_OUT, is_added_by_edit);
	if (outbound && inbound && inbound->order < outbound->order)
		return inbound;
	return outbound;
}

/* ---- The change ------------------------------------------------------------------------------ */

static void find_new_rules(struct search *search)
{
	const struct rule **predecessors = search->pairs->predecessors;
	size_t previous = SIZE_MAX;

	search->is_new = arena_new(&search->arena, bool, search->policy->nr_rules);
	for (size_t i = 0; i < search->policy->nr_rules; i++) {
		search->is_new[i] = !predecessors[i];
		if (!predecessors[i])
			continue;
		if (previous != SIZE_MAX && predecessors[previous]->order > predecessors[i]->order)
			search->is_new[previous] = search->is_new[i] = true;
		previous = i;
	}
}

/* Whether the change has put the allowance before the denial, and has brought at most one of
 * them. */
static bool has_overtaken(const struct search *search, const struct rule *allowance,
			  const struct rule *denial)
{
	const struct rule *old_allowance = search->pairs->predecessors[allowance->order];
	const struct rule *old_denial = search->pairs->predecessors[denial->order];

	if (old_allowance && old_denial)
		return old_allowance->order > old_denial->order;
	return old_allowance || old_denial;
}

/* A quick test, which spares most changes the evaluation of any operand. */
static bool may_be_overtaken(struct search *search, const struct rule_list *allowances,
			     const struct rule *denial)
{
	list_for_each (allowance, allowances) {
		search->steps += STEPS_OF_VISIT;
		if (has_overtaken(search, *allowance, denial) &&
		    rule_pairs_share_service(*allowance, denial))
			return true;
	}
	return false;
}

/* An editor may know only the rules of its own tier. */
static int refuse(enum error_code code, const struct rule *denial, const struct rule *cause,
		  const char *text)
{
	struct coded_error error = {.code = code, .about.detail = text};

	if (denial->tier != cause->tier)
		error.about.detail = "a rule of an earlier tier would leave a denial without "
				     "effect; nothing was changed";
	return with_code(&error, fail(-EINVAL, "%s", text));
}

static int refuse_new_denial(struct arena *arena, const struct rule *denial,
			     const struct rule *cause)
{
	const char *name = arena_printf(arena, "%s/%s", cause->tier->name, cause->name);

	return refuse(
		ERROR_VOID_DENIAL, denial, cause,
		arena_printf(arena,
			     "rule %s/%s would have no effect, since rule %s lets the traffic "
			     "pass first; nothing was changed; it works before that rule "
			     "(--before %s), or give --force=void-denial",
			     denial->tier->name, denial->name, name, name));
}

static int refuse_new_allowance(struct arena *arena, const struct rule *denial,
				const struct rule *cause)
{
	return refuse(ERROR_LOST_DENIAL, denial, cause,
		      arena_printf(arena,
				   "rule %s/%s would let all traffic pass that rule %s/%s denies; "
				   "nothing was changed; put it after that rule, or give "
				   "--force=lost-denial",
				   cause->tier->name, cause->name, denial->tier->name,
				   denial->name));
}

static int check_denial(struct search *search, const struct rule *denial,
			const struct policy_update *update)
{
	const bool is_added = !search->pairs->predecessors[denial->order];
	const struct rule *cause;

	if (is_added ? update->allow_void_denial : update->allow_lost_denial)
		return 0;
	cause = find_voiding_rule(search, denial, is_added && search->is_edit);
	if (!cause || !has_overtaken(search, cause, denial))
		return 0;
	if (is_added)
		return refuse_new_denial(&search->arena, denial, cause);
	return refuse_new_allowance(&search->arena, denial, cause);
}

/* Whether one of the allowances takes all packets of the denial, in some direction. */
static bool is_covered_by_one(struct search *search, const struct rule_list *allowances,
			      const struct rule *denial)
{
	for (enum dfw_direction direction = 0; direction < DFW_DIRECTIONS; direction++) {
		if (!find_denied_ends(search, denial, direction))
			continue;
		list_for_each (allowance, allowances)
			if (find_overlap(search, *allowance, denial, direction) == OVERLAP_ALL)
				return true;
	}
	return false;
}

int void_denials_check(const struct realised *realised, const struct policy *policy,
		       const struct rule_pairs *pairs, const struct policy_update *update)
{
	_cleanup_(search_free) struct search search = {
		.realised = realised,
		.policy = policy,
		.pairs = pairs,
		.is_edit = !change_is_of_file(update->author.cause.kind),
	};
	struct rule_list allowances = {}, new_allowances = {}; /* before the present rule */
	int r = 0;

	find_new_rules(&search);
	for (size_t i = 0; i < policy->nr_rules && r == 0 && has_time_left(&search); i++) {
		const struct rule *rule = policy->rules[i];
		bool is_suspect;

		if (!rule_denies(rule)) {
			*list_push(&search.arena, &allowances) = rule;
			if (search.is_new[i])
				*list_push(&search.arena, &new_allowances) = rule;
			continue;
		}
		if (search.is_new[i])
			is_suspect = may_be_overtaken(&search, &allowances, rule);
		else
			is_suspect = may_be_overtaken(&search, &new_allowances, rule) &&
				     is_covered_by_one(&search, &new_allowances, rule);
		if (is_suspect && rule_end(rule) > policy->now)
			r = check_denial(&search, rule, update);
	}
	return r;
}
