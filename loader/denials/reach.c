// SPDX-License-Identifier: GPL-2.0
/* Turns the ends of rules into bitmaps of the vports that they select or whose addresses they
 * name. */
#include "loader/denials/reach.h"
#include "common/base/sorted.h"
#include "libdfw/model/policy/policy_members.h"

constexpr size_t MANY_OWNERS = 256; /* a prefix with more stands for all vports */

/* An address or a prefix of a vport. */
struct reach_owner {
	list_address first, last;
	size_t vport;
};

static uint64_t *new_reach_bitmap(const struct reach_finder *finder)
{
	return arena_new(finder->judged->arena, uint64_t, finder->words);
}

/* Sets the bits below `end`. */
static void set_bits_below(uint64_t *bits, size_t end)
{
	memset(bits, 0xff, end / 64 * sizeof(*bits));
	if (end % 64)
		bits[end / 64] |= (1ULL << end % 64) - 1;
}

static void allocate_reach(const struct reach_finder *finder, struct reach *reach)
{
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		reach->from[direction] = new_reach_bitmap(finder);
		reach->to[direction] = new_reach_bitmap(finder);
	}
}

/* ---- The estate ------------------------------------------------------------------------------ */

static int compare_owners(const void *left, const void *right)
{
	const struct reach_owner *a = left, *b = right;

	return COMPARE(a->first, b->first);
}

static void add_owner(struct arena *arena, struct reach_side *side, const struct dfw_addr *address,
		      uint32_t bits, size_t vport)
{
	const struct list_range span = prefix_span(address, bits);
	const struct reach_owner owner = {span.first, span.last, vport};

	if (bits == DFW_ADDR_BITS)
		*list_push(arena, &side->owners) = owner;
	else
		*list_push(arena, &side->wide_owners) = owner;
}

static void index_vports(const struct judged_change *judged, enum change_side which,
			 struct reach_side *side)
{
	const struct policy_vport *vports = judged_change_list(judged, which, judged->vports.nr);

	vport_bitmaps_init(&side->selectors, judged->arena, judged->policies[which], vports,
			   judged->vports.nr);
	for (size_t n = 0; n < judged->vports.nr; n++) {
		for (size_t i = 0; i < vports[n].nr_addresses; i++)
			add_owner(judged->arena, side, &vports[n].addresses[i], DFW_ADDR_BITS, n);
		for (size_t i = 0; i < vports[n].nr_prefixes; i++)
			add_owner(judged->arena, side, &vports[n].prefixes[i].address,
				  vports[n].prefixes[i].bits, n);
	}
	list_sort(&side->owners, compare_owners);
}

/* `first` is the list's widest member. */
static void note_members(struct reach_finder *finder, enum change_side which, const char *list,
			 struct group_prefix first)
{
	const struct group *group =
		policy_members_target(finder->judged->policies[which], list, nullptr);
	struct reach_side *side = &finder->sides[which];

	if (!group)
		return;
	if (!side->members[group->index])
		side->members[group->index] = new_reach_bitmap(finder);
	set_bits_below(side->members[group->index], finder->outside + 1);
	if (first.bits < DFW_V4_PREFIX_BITS)
		bitmap_set(side->members[group->index], finder->stranger);
}

static void index_groups(struct reach_finder *finder, enum change_side which)
{
	const struct judged_change *judged = finder->judged;
	const struct group_members *members = &judged->realised->members;
	const size_t nr = judged->policies[which]->groups.nr;
	struct reach_side *side = &finder->sides[which];

	side->selectors.groups = arena_new(judged->arena, uint64_t *, nr);
	side->groups = arena_new(judged->arena, uint64_t *, nr);
	side->members = arena_new(judged->arena, uint64_t *, nr);
	for (size_t i = 0; i < members->nr_groups; i++)
		if (members->groups[i].list.nr)
			note_members(finder, which, members->groups[i].name,
				     packed_list_item(&members->groups[i].list, 0));
	if (judged->members && judged->members->members->nr)
		note_members(finder, which, judged->members->group,
			     judged->members->members->items[0]);
}

static void begin_finding(struct reach_finder *finder)
{
	struct judged_change *judged = finder->judged;

	judged_change_add_estate(judged);
	finder->outside = judged->vports.nr;
	finder->stranger = finder->outside + 1;
	finder->words = finder->stranger / 64 + 1;
	finder->filtering = new_reach_bitmap(finder);
	finder->scope = new_reach_bitmap(finder);
	finder->scratch = new_reach_bitmap(finder);
	allocate_reach(finder, &finder->latest);
	for (size_t i = 0; i < judged->vports.nr; i++)
		if (judged->vports.items[i].sides[AFTER_CHANGE].here)
			bitmap_set(finder->filtering, i);
	index_vports(judged, BEFORE_CHANGE, &finder->sides[BEFORE_CHANGE]);
	if (judged->nr_changed)
		index_vports(judged, AFTER_CHANGE, &finder->sides[AFTER_CHANGE]);
	else
		finder->sides[AFTER_CHANGE] = finder->sides[BEFORE_CHANGE];
	index_groups(finder, BEFORE_CHANGE);
	index_groups(finder, AFTER_CHANGE);
}

/* ---- Operands -------------------------------------------------------------------------------- */

static void add_bits(uint64_t *bits, const uint64_t *more, size_t words)
{
	for (size_t word = 0; word < words; word++)
		bits[word] |= more[word];
}

static void add_prefix(const struct reach_finder *finder, const struct reach_side *side,
		       const struct model_prefix *prefix, uint64_t *bits)
{
	const struct list_range span = prefix_span(&prefix->address, prefix->bits);
	const struct reach_owner *owners = side->owners.items;
	const size_t first = LOWER_BOUND(i, 0, side->owners.nr, owners[i].first < span.first);
	const size_t end = LOWER_BOUND(i, first, side->owners.nr, owners[i].first <= span.last);

	bitmap_set(bits, finder->outside);
	if (span.first == 0)
		bitmap_set(bits, finder->stranger);
	if (end - first > MANY_OWNERS) {
		set_bits_below(bits, finder->outside);
		return;
	}
	for (size_t i = first; i < end; i++)
		bitmap_set(bits, owners[i].vport);
	list_for_each (owner, &side->wide_owners)
		if (owner->first <= span.last && span.first <= owner->last)
			bitmap_set(bits, owner->vport);
}

static void add_operand(const struct reach_finder *finder, struct reach_side *side,
			const struct operand *operand, uint64_t *bits, size_t words);

static const uint64_t *reach_of_group(const struct reach_finder *finder, struct reach_side *side,
				      const struct group *group)
{
	uint64_t **bits = &side->groups[group->index];

	if (*bits)
		return *bits;
	*bits = side->members[group->index];
	if (!*bits)
		*bits = new_reach_bitmap(finder);
	list_for_each (member, &group->members)
		add_operand(finder, side, member, *bits, finder->words);
	return *bits;
}

/* `bits` has its full size, but only its first `words` become valid. */
static void add_operand(const struct reach_finder *finder, struct reach_side *side,
			const struct operand *operand, uint64_t *bits, size_t words)
{
	struct model_prefix prefix;

	if (operand->kind == OPERAND_ANY)
		set_bits_below(bits, finder->stranger + 1);
	else if (operand->kind == OPERAND_ANY_VPORT)
		set_bits_below(bits, finder->outside);
	else if (operand->kind == OPERAND_GROUP)
		add_bits(bits, reach_of_group(finder, side, operand->group), words);
	else if (operand->kind != OPERAND_PREFIX && finder->outside)
		add_bits(bits, vport_bitmap_of(&side->selectors, operand),
			 MIN(words, side->selectors.words));
	if (finder->judged->forgets_revoked && operand_is_selector(operand))
		set_bits_below(bits, finder->judged->nr_changed);
	for (size_t n = 0; operand_prefix(operand, n, &prefix); n++)
		add_prefix(finder, side, &prefix, bits);
}

static void find_list(const struct reach_finder *finder, struct reach_side *side,
		      const struct operand_list *list, uint64_t *bits, size_t words)
{
	bool only_negated = true;

	memset(bits, 0, words * sizeof(*bits));
	list_for_each (operand, list) {
		if (operand->negated)
			continue;
		add_operand(finder, side, operand, bits, words);
		only_negated = false;
	}
	if (only_negated)
		set_bits_below(bits, finder->stranger + 1);
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static const struct reach *find_reach(struct reach_finder *finder, enum change_side which,
				      const struct rule *rule, size_t words)
{
	const uint64_t inbound = rule->direction == RULE_OUT ? 0 : UINT64_MAX;
	const uint64_t outbound = rule->direction == RULE_IN ? 0 : UINT64_MAX;
	struct reach_side *side = &finder->sides[which];
	struct reach *reach = &finder->latest;

	find_list(finder, side, &rule->from, reach->from[DFW_IN], words);
	find_list(finder, side, &rule->to, reach->to[DFW_OUT], words);
	find_list(finder, side, &rule->applied_to, finder->scope, words);
	find_list(finder, side, &rule->tier->applied_to, finder->scratch, words);
	for (size_t word = 0; word < words; word++) {
		const uint64_t scope =
			finder->scope[word] & finder->scratch[word] & finder->filtering[word];

		reach->from[DFW_OUT][word] = reach->from[DFW_IN][word] & scope & outbound;
		reach->to[DFW_IN][word] = reach->to[DFW_OUT][word] & scope & inbound;
	}
	return reach;
}

const struct reach *reach_of_rule(struct reach_finder *finder, enum change_side side,
				  const struct rule *rule)
{
	if (!finder->words)
		begin_finding(finder);
	return find_reach(finder, side, rule, finder->words);
}

bool rule_reaches_changed(struct reach_finder *finder, enum change_side side,
			  const struct rule *rule)
{
	const size_t nr_changed = finder->judged->nr_changed;
	const struct reach *reach = find_reach(finder, side, rule, nr_changed / 64 + 1);
	const enum dfw_direction first = rule->direction == RULE_OUT ? DFW_OUT : DFW_IN;
	const enum dfw_direction last = rule->direction == RULE_IN ? DFW_IN : DFW_OUT;

	for (size_t word = 0; word <= nr_changed / 64; word++) {
		const uint64_t changed =
			word < nr_changed / 64 ? UINT64_MAX : (1ULL << nr_changed % 64) - 1;

		if (changed & (reach->from[first][word] | reach->from[last][word] |
			       reach->to[first][word] | reach->to[last][word]))
			return true;
	}
	return false;
}

static bool bits_meet(const struct reach_finder *finder, const uint64_t *a, const uint64_t *b)
{
	for (size_t word = 0; word < finder->words; word++)
		if (a[word] & b[word])
			return true;
	return false;
}

bool reaches_meet(const struct reach_finder *finder, const struct reach *a, enum dfw_direction of_a,
		  const struct reach *b, enum dfw_direction of_b)
{
	return a->from[of_a] && b->from[of_b] && bits_meet(finder, a->from[of_a], b->from[of_b]) &&
	       bits_meet(finder, a->to[of_a], b->to[of_b]);
}

void reach_add(const struct reach_finder *finder, struct reach *sum, const struct reach *more)
{
	if (!sum->from[DFW_IN])
		allocate_reach(finder, sum);
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		if (!reaches_meet(finder, more, direction, more, direction))
			continue;
		add_bits(sum->from[direction], more->from[direction], finder->words);
		add_bits(sum->to[direction], more->to[direction], finder->words);
	}
}

void reach_add_services(struct arena *arena, struct ranges *services, const struct rule *rule)
{
	if (rule->traffic->any)
		ranges_add(arena, services, 0, UINT32_MAX);
	list_for_each (range, &rule->traffic->values)
		ranges_add(arena, services, range->low, range->high);
}

bool reach_has_service(const struct ranges *services, const struct rule *rule)
{
	if (rule->traffic->any)
		return services->nr > 0;
	list_for_each (range, &rule->traffic->values) {
		struct number_range one = {range->low, range->high};

		if (ranges_meet(&(struct ranges){LIST_ITEMS(&one, 1)}, services))
			return true;
	}
	return false;
}
