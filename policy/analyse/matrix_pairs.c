// SPDX-License-Identifier: GPL-2.0
/* Sorts the matrix's ends into groups and cohorts, and judges the special pairs and the pairs of
 * cohorts. */
#include "policy/analyse/matrix_pairs.h"
#include "common/base/hash.h"
#include "policy/compile/row_index.h"
#include "policy/language/traffic.h"

/* Tables with so few classes have no partitions, although many ends may share a class. */
#define FEW_CLASSES    256
#define ENDS_PER_CLASS 16

/* The packets from one group to another. A pair without a doubt is judged a second time, with any
 * members for host names and open groups. */
struct channel {
	struct channel_key {
		uint32_t groups[DFW_DIRECTIONS];
		uint32_t doubt; /* an enum cell_doubt */
	} key;
	struct cohorts cohorts[DFW_DIRECTIONS];
	struct range_list services; /* all that its receivers may allow */
};

struct zone_share {
	uint32_t zone;
	uint64_t nr_ends;
};

struct cohort {
	struct cohort_key {
		struct channel *channel;
		const struct matching_rules *rules;
		uint32_t families;
		uint32_t direction;
	} key;
	LIST_OF(struct zone_share *) zones;
	bool is_listed; /* in matrix_pairs.cohorts */
};

/* The ends that no rule of a peer can tell apart. */
struct peer_kind {
	struct u32_list ends;
	uint32_t group;
};

/* The senders, or the receivers that may allow anything. */
struct matrix_side {
	struct zone_end *ends;
	struct u32_list judged;
	LIST_OF(struct peer_kind) kinds;
	struct class_index index; /* of the kinds */
	uint32_t *kind_of;	  /* by end */
	struct cohorts *cohorts;  /* by end */
};

/* The special pairs between two cohorts, within one cell. */
struct special_count {
	struct hole_key {
		const struct cohort *cohorts[DFW_DIRECTIONS];
		uint32_t from, to;
	} key;
	uint64_t nr;
};

struct space_pairs {
	struct matrix_pairs *all;
	struct zone_ends ends;
	struct opening_search openings;
	struct matrix_side sides[DFW_DIRECTIONS];
	struct hash_table channel_by_key, cohort_by_key, shares;
	LIST_OF(struct channel *) channels;
	/* by the senders' group: its channels on which some receiver may allow */
	LIST_OF(struct channel *) * channels_from;
	LIST_OF(uint64_t) special; /* the sender's number * 2^32 + the receiver's */
	struct hash_table count_by_key;
	LIST_OF(struct special_count) counts;
};

static bool spend_steps(const struct matrix_pairs *pairs, size_t steps)
{
	pairs->prover->search.work -= (int64_t)steps;
	return pairs->prover->search.work >= 0;
}

static void add_finding(struct matrix_pairs *pairs, struct cell_finding finding)
{
	spend_steps(pairs, 2 * sizeof(finding));
	*list_push(&pairs->prover->arena, &pairs->findings) = finding;
}

/* ---- Groups ---------------------------------------------------------------------------------- */

static bool may_allow_anyone(struct space_pairs *space, struct zone_end *to)
{
	const struct zone_end anyone = {
		.address = ADDRESS_ANY_OWN, .direction = DFW_OUT, .classes = to->classes};

	return zone_ends_match(&space->ends, to, &anyone, true)->may_allow;
}

static void list_side(struct space_pairs *space, enum dfw_direction direction)
{
	struct matrix_side *side = &space->sides[direction];
	const size_t nr = space->ends.of[direction].nr;
	struct arena *arena = space->ends.arena;

	side->ends = space->ends.of[direction].items;
	side->kind_of = arena_new(arena, uint32_t, nr);
	side->cohorts = arena_new(arena, struct cohorts, nr);
	side->index =
		(struct class_index){.arena = arena, .nr_slots = space->all->prover->tables.nr};
	for (uint32_t i = 0; i < nr && spend_steps(space->all, 1); i++)
		if (direction == DFW_OUT || may_allow_anyone(space, &side->ends[i]))
			*list_push(arena, &side->judged) = i;
}

struct used_partition {
	const struct class_partition *partition;
	size_t tables;
};

struct used_partitions {
	LIST_OF(struct used_partition);
};

/* Returns the partitions by which the side's rules see their peers. */
static struct used_partitions list_partitions(struct arena *arena, const struct matrix_side *side)
{
	struct used_partitions used = {};
	struct hash_table seen = {};

	list_for_each (number, &side->judged) {
		const struct zone_end *end = &side->ends[*number];
		_cleanup_arena_ struct arena scratch = {};
		struct used_partition one = {.tables = end->tables};
		uint32_t unused;

		if (end->ruleset)
			one.partition =
				ruleset_list_rows(&scratch, end->ruleset, DFW_DIM_REMOTE).partition;
		if (one.partition && hash_table_number(arena, &seen, &one, sizeof(one), &unused))
			*list_push(arena, &used) = one;
	}
	return used;
}

/* Returns a number that is equal for the ends of a group. It covers all partitions, so that each
 * rule set finds the same groups. */
static uint64_t group_traits(const struct space_pairs *space, const struct zone_end *end,
			     const struct used_partitions *used)
{
	const struct prover *prover = space->all->prover;
	const size_t nr_ends = space->ends.of[end->direction].nr;
	uint64_t traits = zone_end_traits(end);

	list_for_each (one, used)
		traits = hash_word(traits, one->partition->part_of[end->classes[one->tables]]);
	for (size_t i = 1; i < prover->tables.nr; i++) {
		const size_t nr_classes = prover->tables.items[i]->nr_address_classes;

		if (nr_classes <= FEW_CLASSES && nr_classes * ENDS_PER_CLASS < nr_ends)
			traits = hash_word(traits, end->classes[i]);
	}
	return traits;
}

/* Returns the number of groups. */
static size_t group_side(struct space_pairs *space, enum dfw_direction direction)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct used_partitions used = list_partitions(&scratch, &space->sides[!direction]);
	struct matrix_side *side = &space->sides[direction];
	const size_t nr_slots = side->index.nr_slots;
	struct arena *arena = space->ends.arena;
	struct hash_table known = {};
	struct class_split split;

	list_for_each (number, &side->judged) {
		const struct zone_end *end = &side->ends[*number];
		const uint64_t traits = group_traits(space, end, &used);
		uint64_t key[2] = {traits, ~traits};
		uint32_t *kind = &side->kind_of[*number];

		hash_bytes_both(key, end->classes + 1, (nr_slots - 1) * sizeof(*end->classes));
		if (hash_table_number(&scratch, &known, key, sizeof(key), kind)) {
			list_push(arena, &side->kinds);
			class_index_add(&side->index, end->classes, traits);
		}
		*list_push(arena, &side->kinds.items[*kind].ends) = *number;
	}
	split = class_index_split(&scratch, &side->index,
				  arena_new(&scratch, const struct compiled_ruleset *, nr_slots),
				  DFW_DIM_REMOTE);
	for (size_t i = 0; i < side->kinds.nr; i++)
		side->kinds.items[i].group = split.grouping->group_of[i];
	return split.grouping->first.nr;
}

static uint32_t group_of_end(const struct matrix_side *side, uint32_t end)
{
	return side->kinds.items[side->kind_of[end]].group;
}

/* ---- Cohorts --------------------------------------------------------------------------------- */

static struct zone_share *find_share(const struct space_pairs *space, const struct cohort *cohort,
				     uint32_t zone)
{
	const uintptr_t key[] = {(uintptr_t)cohort, zone};

	return hash_table_find(&space->shares, key, sizeof(key));
}

static void join_cohort(struct space_pairs *space, uint32_t end, struct cohort_key key)
{
	struct matrix_side *side = &space->sides[key.direction];
	struct cohort *cohort = hash_table_find(&space->cohort_by_key, &key, sizeof(key));
	const uint32_t zone = side->ends[end].zone;
	struct arena *arena = space->ends.arena;
	struct zone_share *share;

	if (!cohort) {
		spend_steps(space->all, 4 * sizeof(*cohort));
		cohort = arena_new(&space->all->prover->arena, struct cohort, 1);
		cohort->key = key;
		hash_table_add(arena, &space->cohort_by_key, &cohort->key, sizeof(key), cohort);
		*list_push(arena, &key.channel->cohorts[key.direction]) = cohort;
	}
	share = find_share(space, cohort, zone);
	if (!share) {
		const uintptr_t share_key[] = {(uintptr_t)cohort, zone};

		spend_steps(space->all, 16 * sizeof(*share));
		share = arena_new(arena, struct zone_share, 1);
		share->zone = zone;
		hash_table_add(arena, &space->shares,
			       arena_copy(arena, share_key, sizeof(share_key)), sizeof(share_key),
			       share);
		*list_push(arena, &cohort->zones) = share;
	}
	share->nr_ends++;
	spend_steps(space->all, 4 * sizeof(cohort));
	*list_push(arena, &side->cohorts[end]) = cohort;
}

static struct channel *find_channel(struct space_pairs *space, struct channel_key key)
{
	struct channel *channel = hash_table_find(&space->channel_by_key, &key, sizeof(key));
	struct arena *arena = space->ends.arena;

	if (channel)
		return channel;
	channel = arena_new(&space->all->prover->arena, struct channel, 1);
	channel->key = key;
	*list_push(arena, &space->channels) = channel;
	*list_push(arena, &space->channels_from[key.groups[DFW_OUT]]) = channel;
	return hash_table_add(arena, &space->channel_by_key, &channel->key, sizeof(key), channel);
}

static enum cell_doubt doubt_of_pair(const struct zone_end *from, const struct zone_end *to)
{
	if (from->address == ADDRESS_ANY_OWN)
		return DOUBT_FORGERY;
	if (from->address == ADDRESS_LEARNED || to->address == ADDRESS_LEARNED)
		return DOUBT_LEARNING;
	return to->address == ADDRESS_PRESENT ? DOUBT_NONE : DOUBT_UNLISTED;
}

static void add_special(struct space_pairs *space, enum dfw_direction direction, uint32_t end,
			uint32_t peer)
{
	const uint64_t from = direction == DFW_OUT ? end : peer;
	const uint64_t to = direction == DFW_OUT ? peer : end;

	if (spend_steps(space->all, 4 * sizeof(from)))
		*list_push(space->ends.arena, &space->special) = from << 32 | to;
}

/* Splits the peers by the end's rules, and lists its special pairs. */
static struct class_split split_peers(struct space_pairs *space, struct arena *arena,
				      enum dfw_direction direction, uint32_t number)
{
	const struct zone_end *end = &space->sides[direction].ends[number];
	struct matrix_side *peers = &space->sides[!direction];
	const struct compiled_ruleset **rulesets =
		arena_new(arena, const struct compiled_ruleset *, peers->index.nr_slots);
	struct class_split split;

	rulesets[end->tables] = end->ruleset;
	split = class_index_split(arena, &peers->index, rulesets, DFW_DIM_REMOTE);
	spend_steps(space->all, split.grouping->first.nr);
	list_for_each (kind, &split.exceptions)
		list_for_each (peer, &peers->kinds.items[*kind].ends)
			add_special(space, direction, number, *peer);
	return split;
}

static const struct zone_end *usual_peer(const struct matrix_side *peers,
					 const struct class_split *split, uint32_t group)
{
	return &peers->ends[peers->kinds.items[split->representatives[group]].ends.items[0]];
}

static void offer_channel(struct space_pairs *space, uint32_t receiver, const struct zone_end *from,
			  struct channel_key key)
{
	struct zone_end *to = &space->sides[DFW_IN].ends[receiver];
	const struct matching_rules *rules =
		zone_ends_match(&space->ends, to, from, key.doubt != DOUBT_NONE);

	if (rules->may_allow)
		join_cohort(
			space, receiver,
			(struct cohort_key){find_channel(space, key), rules, to->families, DFW_IN});
}

static void sort_receiver(struct space_pairs *space, uint32_t number)
{
	_cleanup_arena_ struct arena arena = {};
	const struct class_split split = split_peers(space, &arena, DFW_IN, number);
	const struct matrix_side *receivers = &space->sides[DFW_IN];

	for (uint32_t group = 0; group < split.grouping->first.nr; group++) {
		const struct zone_end *from = usual_peer(&space->sides[DFW_OUT], &split, group);
		struct channel_key key = {
			.groups = {[DFW_OUT] = group, [DFW_IN] = group_of_end(receivers, number)},
			.doubt = doubt_of_pair(from, &receivers->ends[number])};

		offer_channel(space, number, from, key);
		if (key.doubt != DOUBT_NONE || !space->ends.has_uncertain_members)
			continue;
		key.doubt = DOUBT_MEMBERS;
		offer_channel(space, number, from, key);
	}
}

static void add_allowed_services(struct arena *arena, const struct matching_rules *rules,
				 struct range_list *services)
{
	static const struct range all = {0, DFW_L4_VALUES - 1};

	if (!rules->list.nr)
		*list_push(arena, services) = all;
	list_for_each (one, &rules->list) {
		if (one->info->action != DFW_ACTION_ALLOW)
			continue;
		if (!one->rule || one->rule->traffic->any) {
			*list_push(arena, services) = all;
			continue;
		}
		list_for_each (range, &one->rule->traffic->values)
			*list_push(arena, services) = *range;
	}
}

/* A sender's rules for other services would only make a cohort of each application. */
static void find_channel_services(struct space_pairs *space, struct channel *channel)
{
	list_for_each (in, &channel->cohorts[DFW_IN])
		add_allowed_services(space->ends.arena, (*in)->key.rules, &channel->services);
	range_list_normalise(&channel->services);
}

static void sort_sender(struct space_pairs *space, uint32_t number)
{
	_cleanup_arena_ struct arena arena = {};
	const struct class_split split = split_peers(space, &arena, DFW_OUT, number);
	struct matrix_side *senders = &space->sides[DFW_OUT];
	struct zone_end *from = &senders->ends[number];

	list_for_each (channel, &space->channels_from[group_of_end(senders, number)]) {
		const struct channel_key *key = &(*channel)->key;
		const struct zone_end *to =
			usual_peer(&space->sides[DFW_IN], &split, key->groups[DFW_IN]);
		const struct matching_rules *rules =
			zone_ends_match(&space->ends, from, to, key->doubt != DOUBT_NONE);

		if (rules->may_allow)
			rules = zone_ends_restrict(&space->ends, rules, &(*channel)->services);
		if (rules->may_allow)
			join_cohort(space, number,
				    (struct cohort_key){*channel, rules, from->families, DFW_OUT});
	}
}

/* ---- Special pairs --------------------------------------------------------------------------- */

/* A packet needs two vports, so a vport's ends are special to each other. */
static void pair_own_ends(struct space_pairs *space)
{
	_cleanup_arena_ struct arena arena = {};
	const struct matrix_side *senders = &space->sides[DFW_OUT];
	const struct matrix_side *receivers = &space->sides[DFW_IN];
	const struct policy_vport *vports = space->all->prover->vports;
	struct u32_list *of_vport =
		arena_new(&arena, struct u32_list, space->all->question->zones.nr);

	list_for_each (from, &senders->judged)
		if (senders->ends[*from].has_one_vport)
			*list_push(&arena, &of_vport[senders->ends[*from].vport - vports]) = *from;
	list_for_each (to, &receivers->judged) {
		if (!receivers->ends[*to].has_one_vport)
			continue;
		list_for_each (from, &of_vport[receivers->ends[*to].vport - vports])
			add_special(space, DFW_OUT, *from, *to);
	}
}

static void judge_ends(struct space_pairs *space, struct zone_end *from, struct zone_end *to,
		       enum cell_doubt doubt)
{
	struct rules_pair pair = {.families = from->families & to->families};
	const struct opening_list *openings;

	pair.in = zone_ends_match(&space->ends, to, from, doubt != DOUBT_NONE);
	if (!pair.in->may_allow)
		return;
	pair.out = zone_ends_match(&space->ends, from, to, doubt != DOUBT_NONE);
	if (!pair.out->may_allow)
		return;
	openings = openings_between(&space->openings, &pair);
	if (openings->nr)
		add_finding(space->all,
			    (struct cell_finding){from->zone, to->zone, openings, doubt});
}

static void judge_special(struct space_pairs *space, struct zone_end *from, struct zone_end *to)
{
	const enum cell_doubt doubt = doubt_of_pair(from, to);

	if (!(from->families & to->families) || (!from->ruleset && !to->ruleset) ||
	    (from->vport == to->vport && from->has_one_vport && to->has_one_vport))
		return;
	judge_ends(space, from, to, doubt);
	if (!doubt && space->ends.has_uncertain_members)
		judge_ends(space, from, to, DOUBT_MEMBERS);
}

static void count_special(struct space_pairs *space, struct hole_key key)
{
	struct arena *arena = space->ends.arena;
	uint32_t id;

	if (hash_table_number(arena, &space->count_by_key, &key, sizeof(key), &id)) {
		spend_steps(space->all, 8 * sizeof(key));
		list_push(arena, &space->counts)->key = key;
	}
	space->counts.items[id].nr++;
}

/* Takes the pair out of the pairs of cohorts that have it. */
static void exclude_special(struct space_pairs *space, uint32_t from, uint32_t to)
{
	const struct matrix_side *senders = &space->sides[DFW_OUT];
	const struct matrix_side *receivers = &space->sides[DFW_IN];
	const uint32_t group = group_of_end(receivers, to);

	spend_steps(space->all, senders->cohorts[from].nr + receivers->cohorts[to].nr);
	list_for_each (out, &senders->cohorts[from]) {
		if ((*out)->key.channel->key.groups[DFW_IN] != group)
			continue;
		list_for_each (in, &receivers->cohorts[to])
			if ((*in)->key.channel == (*out)->key.channel)
				count_special(space,
					      (struct hole_key){{[DFW_OUT] = *out, [DFW_IN] = *in},
								senders->ends[from].zone,
								receivers->ends[to].zone});
	}
}

static int compare_special(const void *a, const void *b)
{
	return COMPARE(*(const uint64_t *)a, *(const uint64_t *)b);
}

static void judge_all_special(struct space_pairs *space)
{
	list_sort(&space->special, compare_special);
	for (size_t i = 0; i < space->special.nr && spend_steps(space->all, 1); i++) {
		const uint64_t pair = space->special.items[i];
		const uint32_t from = (uint32_t)(pair >> 32), to = (uint32_t)pair;

		if (i && pair == space->special.items[i - 1])
			continue;
		judge_special(space, &space->sides[DFW_OUT].ends[from],
			      &space->sides[DFW_IN].ends[to]);
		exclude_special(space, from, to);
	}
}

/* Records the cells in which two cohorts have no pair but special ones. */
static void find_holes(struct space_pairs *space)
{
	struct matrix_pairs *all = space->all;
	struct arena *arena = &all->prover->arena;

	list_for_each (count, &space->counts) {
		const struct hole_key *key = &count->key;
		const uint64_t nr_pairs =
			find_share(space, key->cohorts[DFW_OUT], key->from)->nr_ends *
			find_share(space, key->cohorts[DFW_IN], key->to)->nr_ends;

		if (count->nr < nr_pairs)
			continue;
		hash_table_add(arena, &all->holes, arena_copy(arena, key, sizeof(*key)),
			       sizeof(*key), all);
		add_finding(all, (struct cell_finding){key->from, .to = key->to});
	}
}

/* ---- Pairs of cohorts ------------------------------------------------------------------------ */

static bool is_hole(const struct matrix_pairs *pairs, const struct hole_key *key)
{
	return hash_table_find(&pairs->holes, key, sizeof(*key));
}

static void add_small_block(struct matrix_pairs *pairs, const struct cohort *out,
			    const struct cohort *in, struct cell_finding finding)
{
	list_for_each (from, &out->zones)
		list_for_each (to, &in->zones) {
			const struct hole_key key = {
				{[DFW_OUT] = out, [DFW_IN] = in}, (*from)->zone, (*to)->zone};

			finding.from = key.from;
			finding.to = key.to;
			if (!is_hole(pairs, &key))
				add_finding(pairs, finding);
		}
}

static void list_cohort(struct matrix_pairs *pairs, struct cohort *cohort)
{
	if (cohort->is_listed)
		return;
	cohort->is_listed = true;
	list_for_each (share, &cohort->zones)
		*list_push(&pairs->prover->arena,
			   &pairs->cohorts[cohort->key.direction][(*share)->zone]) = cohort;
}

static void judge_cohorts(struct space_pairs *space, struct cohort *out, struct cohort *in)
{
	const struct cohort *const key[] = {[DFW_OUT] = out, [DFW_IN] = in};
	const struct rules_pair pair = {out->key.rules, in->key.rules,
					out->key.families & in->key.families};
	struct cell_finding finding = {.doubt = out->key.channel->key.doubt};
	struct matrix_pairs *all = space->all;
	struct arena *arena = &all->prover->arena;

	/* A list has its default, unless no rules are asked at that end. */
	if (!pair.families || (!pair.out->list.nr && !pair.in->list.nr))
		return;
	finding.openings = openings_between(&space->openings, &pair);
	if (!finding.openings->nr)
		return;
	/* Many small blocks would make each zone's row a case of its own. */
	if (out->zones.nr * in->zones.nr <= all->question->nr_zones / 4) {
		add_small_block(all, out, in, finding);
		return;
	}
	spend_steps(all, 8 * sizeof(finding));
	hash_table_add(arena, &all->blocks, arena_copy(arena, key, sizeof(key)), sizeof(key),
		       arena_copy(arena, &finding, sizeof(finding)));
	list_cohort(all, out);
	list_cohort(all, in);
}

static void judge_channel(struct space_pairs *space, const struct channel *channel)
{
	const struct cohorts *receivers = &channel->cohorts[DFW_IN];

	list_for_each (out, &channel->cohorts[DFW_OUT])
		for (size_t i = 0; i < receivers->nr && spend_steps(space->all, 8); i++)
			judge_cohorts(space, *out, receivers->items[i]);
}

void matrix_pairs_of_cohorts(const struct matrix_pairs *pairs, uint32_t from, uint32_t to,
			     bool is_usual, struct arena *arena, struct cell_findings *found)
{
	const struct cohorts *senders = &pairs->cohorts[DFW_OUT][from];
	const struct cohorts *receivers = &pairs->cohorts[DFW_IN][to];

	if (!spend_steps(pairs, senders->nr * receivers->nr))
		return;
	list_for_each (out, senders)
		list_for_each (in, receivers) {
			const struct hole_key key = {{[DFW_OUT] = *out, [DFW_IN] = *in}, from, to};
			const struct cell_finding *block;

			if ((*out)->key.channel != (*in)->key.channel)
				continue;
			block = hash_table_find(&pairs->blocks, key.cohorts, sizeof(key.cohorts));
			if (block && (is_usual || !is_hole(pairs, &key)))
				*list_push(arena, found) = *block;
		}
}

/* ---- All ------------------------------------------------------------------------------------- */

/* Charges the flow to each zone that has an address of its peer's kind. */
static void judge_kept_flow(struct space_pairs *space, const struct kept_flow *flow)
{
	struct prover *prover = space->all->prover;
	const struct vport_rules *rules = hash_table_find_name(&prover->rules_by_name, flow->vport);
	const struct address_kind kind = prover_address_kind(prover, &flow->remote);
	struct opening_list *openings = arena_new(&prover->arena, struct opening_list, 1);
	const struct range values = kept_flow_values(flow);
	uint32_t zone;

	if (!rules || !vport_in_space(&prover->vports[rules - prover->rules], prover->space.id))
		return;
	zone = space->all->question->zones.items[rules - prover->rules];
	if (zone == ZONE_OUTSIDE)
		return;
	*list_push(&prover->arena, openings) = (struct opening){values.low, .high = values.high};
	spend_steps(space->all, space->ends.of[DFW_OUT].nr);
	list_for_each (peer, &space->ends.of[DFW_OUT]) {
		struct cell_finding finding = {zone, peer->zone, openings, DOUBT_KEPT_FLOW};

		if (memcmp(peer->classes, kind.classes, prover->tables.nr * sizeof(uint32_t)) != 0)
			continue;
		if (flow->inbound) {
			finding.from = peer->zone;
			finding.to = zone;
		}
		add_finding(space->all, finding);
	}
}

static void sort_ends(struct space_pairs *space)
{
	size_t nr_groups;

	list_side(space, DFW_OUT);
	list_side(space, DFW_IN);
	nr_groups = group_side(space, DFW_OUT);
	group_side(space, DFW_IN);
	space->channels_from =
		arena_alloc(space->ends.arena, nr_groups * sizeof(*space->channels_from));
	list_for_each (to, &space->sides[DFW_IN].judged)
		if (spend_steps(space->all, 1))
			sort_receiver(space, *to);
	list_for_each (channel, &space->channels)
		find_channel_services(space, *channel);
	list_for_each (from, &space->sides[DFW_OUT].judged)
		if (spend_steps(space->all, 1))
			sort_sender(space, *from);
}

void matrix_pairs_judge(struct matrix_pairs *pairs, uint64_t id)
{
	struct prover *prover = pairs->prover;
	struct space_pairs space = {
		.all = pairs,
		.ends = {prover, pairs->question, .arena = &prover->space.arena},
		.openings = {prover, .rule_names = &pairs->rule_names},
	};

	prover_sample_space(prover, id);
	zone_ends_list(&space.ends);
	list_for_each (from, &space.ends.of[DFW_OUT])
		pairs->has_senders[from->zone] = true;
	sort_ends(&space);
	pair_own_ends(&space);
	judge_all_special(&space);
	find_holes(&space);
	list_for_each (channel, &space.channels)
		judge_channel(&space, *channel);
	list_for_each (flow, &prover->facts->kept)
		if (spend_steps(pairs, 1))
			judge_kept_flow(&space, flow);
}

void matrix_pairs_init(struct matrix_pairs *pairs, struct prover *prover,
		       const struct matrix_question *question)
{
	*pairs = (struct matrix_pairs){prover, .question = question};
	pairs->has_senders = arena_new(&prover->arena, bool, question->nr_zones);
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
		pairs->cohorts[direction] =
			arena_new(&prover->arena, struct cohorts, question->nr_zones);
}

static int compare_findings(const void *a, const void *b)
{
	const struct cell_finding *left = a, *right = b;

	if (left->from != right->from)
		return COMPARE(left->from, right->from);
	return COMPARE(left->to, right->to);
}

void matrix_pairs_finish(struct matrix_pairs *pairs)
{
	list_sort(&pairs->findings, compare_findings);
}
