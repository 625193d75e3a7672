// SPDX-License-Identifier: GPL-2.0
/* Compares a denial with the rules before it, on samples of the vports and addresses. */
#include "loader/denials/obstacles.h"

#define STEPS_PER_RULE 4000 /* words of bitmaps, for each rule of the policy */
#define STEPS_AT_LEAST 20000000
#define STEPS_OF_VISIT 16

bool obstacles_within_budget(const struct obstacle_search *search)
{
	return search->steps + search->selection.steps <
	       STEPS_AT_LEAST + STEPS_PER_RULE * search->policy->nr_rules;
}

void obstacles_count_visit(struct obstacle_search *search)
{
	search->steps += STEPS_OF_VISIT;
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

static void set_up_selection(struct obstacle_search *search)
{
	struct selection *selection = &search->selection;

	search->samples.arena = search->arena;
	samples_add_estate(&search->samples, search->realised, NULL);
	samples_add_named(&search->samples, search->policy, &search->realised->members, NULL);
	samples_drop_repeated(&search->samples);
	*selection =
		(struct selection){&search->samples, search->policy, &search->realised->members,
				   search->change, .unknown = NULL};
	selection_init(selection);
	search->denied.local = selection_new_bitmap(selection);
	search->denied.remote = selection_new_bitmap(selection);
	search->other.local = selection_new_bitmap(selection);
	search->other.remote = selection_new_bitmap(selection);
	search->scope = selection_new_bitmap(selection);
}

/* At the local end, the stranger stands for a vport that is yet to come. */
static void find_ends(struct obstacle_search *search, const struct rule *rule,
		      enum dfw_direction direction, const struct rule_ends *ends)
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

static bool rows_meet(const struct obstacle_search *search, const uint64_t *a, const uint64_t *b)
{
	for (size_t word = 0; word < search->selection.words; word++)
		if (a[word] & b[word])
			return true;
	return false;
}

/* Whoever joins an empty set may be a stranger. */
static bool rows_cover(const struct obstacle_search *search, const uint64_t *wide,
		       const uint64_t *narrow)
{
	if (!rows_meet(search, narrow, narrow))
		return bitmap_test(wide, samples_stranger(&search->samples));
	for (size_t word = 0; word < search->selection.words; word++)
		if (narrow[word] & ~wide[word])
			return false;
	return true;
}

/* Sets `denied`. Returns whether the denial is for any vport in this direction. */
static bool find_denied_ends(struct obstacle_search *search, const struct rule *denial,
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
static enum overlap find_overlap(struct obstacle_search *search, const struct rule *rule,
				 const struct rule *denial, enum dfw_direction direction)
{
	const struct rule_ends *denied = &search->denied, *other = &search->other;
	bool has_all_peers;

	obstacles_count_visit(search);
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
	    rule_pairs_covers_traffic(rule->traffic, denial->traffic))
		return OVERLAP_ALL;
	return OVERLAP_ALL_PEERS;
}

/* The earlier rules that take a denial's packets, in one direction. */
struct obstacles {
	const struct rule *first; /* it lets all the denial's peers through, somewhere */
	const struct rule *total; /* it takes all packets */
};

static struct obstacles find_obstacles(struct obstacle_search *search, const struct rule *denial,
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
static bool is_denied_anyway(struct obstacle_search *search, const struct rule *denial,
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
static bool is_catch_all(const struct obstacle_search *search, const struct rule *denial)
{
	return rule_acts_as_default(denial) ||
	       (denial->traffic->any &&
		bitmap_test(search->denied.remote, samples_stranger(&search->samples)));
}

/* Returns the rule before which the denial would work in this direction, or NULL if it does. */
static const struct rule *find_cause(struct obstacle_search *search, const struct rule *denial,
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

const struct rule *obstacles_find(struct obstacle_search *search, const struct rule *denial,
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

bool obstacles_among(struct obstacle_search *search, const struct rule_list *allowances,
		     const struct rule *denial)
{
	list_for_each (allowance, allowances) {
		obstacles_count_visit(search);
		/* This spares most changes the evaluation of any operand. */
		if (!rule_pairs_covers_traffic((*allowance)->traffic, denial->traffic))
			continue;
		for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
			if (find_denied_ends(search, denial, direction) &&
			    find_overlap(search, *allowance, denial, direction) == OVERLAP_ALL)
				return true;
	}
	return false;
}
