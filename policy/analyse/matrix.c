// SPDX-License-Identifier: GPL-2.0
/* Fills the reachability matrix. Each pair of a sender and a receiver comes down to two lists of
 * rules, in which the search for counterexamples to `assert drop` finds the open services. A large
 * fleet has millions of pairs but few distinct lists, so all results are shared. */
#include "common/base/addr.h"
#include "policy/analyse/matrix_ends.h"
#include "policy/language/traffic.h"

#define MATRIX_WORK 1000000000 /* steps: some ten seconds */
#define MAX_LISTED  200000     /* cells and their openings in the result */

ENUM_DEFINE(cell_state, [CELL_UNPROVEN] = "unproven", [CELL_OPEN] = "open",
	    [CELL_CLOSED] = "closed", [CELL_EMPTY] = "empty");
ENUM_DEFINE(cell_doubt, [DOUBT_NONE] = "none", [DOUBT_MEMBERS] = "members",
	    [DOUBT_UNLISTED] = "unlisted-address", [DOUBT_LEARNING] = "learning",
	    [DOUBT_FORGERY] = "forgery", [DOUBT_SPACES] = "address-spaces",
	    [DOUBT_KEPT_FLOW] = "kept-flow", [DOUBT_MACHINE] = "machine-outside",
	    [DOUBT_SILENT_HOST] = "silent-host", [DOUBT_MONITOR] = "monitor",
	    [DOUBT_NOT_ENFORCED] = "not-enforced", [DOUBT_UNCHECKED] = "unchecked");
RECORD_DEFINE(zone_prefix, ZONE_PREFIX_FIELDS);
RECORD_DEFINE(outside_zone, OUTSIDE_ZONE_FIELDS);
RECORD_DEFINE(matrix_question, MATRIX_QUESTION_FIELDS);
RECORD_DEFINE(opening, OPENING_FIELDS);
RECORD_DEFINE(matrix_cell, MATRIX_CELL_FIELDS);

/* What was found for a cell, as a chain that cells with the same findings share. */
struct cell_finding {
	struct finding_key {
		struct cell_finding *earlier;
		const struct opening_list *openings;
		uintptr_t doubt; /* an enum cell_doubt, under which they pass */
	} key;
	struct matrix_cell *summary; /* made when first needed */
};

struct zone_facts {
	size_t nr_vports;
	size_t nr_machines; /* those of them that are machines outside */
	bool has_senders;
	enum cell_doubt doubt; /* holds for all its cells */
	/* a vport for each combination of address spaces */
	LIST_OF(const struct policy_vport *) samples;
};

struct matrix {
	struct prover prover;
	struct compile_inputs variants;
	const struct matrix_question *question;
	struct matrix_cell_list *result;
	size_t nr_listed;
	struct zone_facts *zones;
	struct cell_finding **cells; /* column by column */
	struct hash_table findings, rule_names;
	struct cell_finding *last_finding;
	/* These are for the current address space. */
	struct zone_ends ends;
	struct hash_table openings_by_rules;
	struct rules_pair {
		const struct matching_rules *out, *in;
		uintptr_t families;
	} last_pair;
	const struct opening_list *last_openings;
};

static struct cell_finding **cell_at(const struct matrix *matrix, size_t from, size_t to)
{
	return &matrix->cells[to * matrix->question->nr_zones + from];
}

static size_t first_zone_inside(const struct matrix *matrix)
{
	return ZONE_FIRST_NAMED + matrix->question->outside.nr;
}

static void add_cell_finding(struct matrix *matrix, struct cell_finding **cell,
			     const struct opening_list *openings, enum cell_doubt doubt)
{
	const struct finding_key key = {*cell, openings, doubt};
	struct cell_finding *finding = matrix->last_finding;
	struct arena *arena = &matrix->prover.arena;

	for (const struct cell_finding *known = *cell; known; known = known->key.earlier) {
		matrix->prover.search.work--;
		if (known->key.openings == openings && known->key.doubt <= doubt)
			return;
	}
	if (!finding || memcmp(&finding->key, &key, sizeof(key)) != 0)
		finding = hash_table_find(&matrix->findings, &key, sizeof(key));
	if (!finding) {
		matrix->prover.search.work -= 8 * (int64_t)sizeof(*finding);
		finding = arena_new(arena, struct cell_finding, 1);
		finding->key = key;
		hash_table_add(arena, &matrix->findings, &finding->key, sizeof(key), finding);
	}
	*cell = matrix->last_finding = finding;
}

/* ---- The services between two ends ----------------------------------------------------------- */

/* Equal names have equal pointers. */
static const char *name_of_deciding(struct matrix *matrix, enum dfw_direction direction)
{
	const struct path_rule *deciding = matrix->prover.search.deciding[direction];
	char *name;

	if (!deciding)
		return NULL;
	name = hash_table_find_name(&matrix->rule_names, deciding->info->name);
	if (name)
		return name;
	name = arena_strdup(matrix->prover.out, deciding->info->name);
	return hash_table_add_name(&matrix->prover.arena, &matrix->rule_names, name, name);
}

/* Whether the rule matches only some of the packets to its ports. */
static bool is_conditional(const struct path_rule *one)
{
	if (!one || !one->rule)
		return false;
	for (int i = 0; i < DFW_FIELDS; i++)
		if (one->rule->fields[i].nr)
			return true;
	return one->by_name || one->rule->times || !one->rule->traffic->any_source;
}

/* Removes a conditional rule that has decided, since a later one may allow the other packets.
 * Returns false if there is none. */
static bool remove_conditional(struct counterexample *search)
{
	const struct path_rule *removed = search->deciding[DFW_IN];
	struct path_rules *rules = &search->rules[0];
	size_t nr_kept = 0;

	if (!is_conditional(removed))
		removed = search->deciding[DFW_OUT];
	if (!is_conditional(removed))
		return false;
	list_for_each (one, rules)
		if (one->rule != removed->rule || one->direction != removed->direction)
			rules->items[nr_kept++] = *one;
	rules->nr = nr_kept;
	return true;
}

static void load_rules(struct counterexample *search, const struct rules_pair *pair)
{
	search->rules[0].nr = 0;
	list_for_each (one, &pair->out->list)
		*list_push(&search->arena, &search->rules[0]) = *one;
	list_for_each (one, &pair->in->list)
		*list_push(&search->arena, &search->rules[0]) = *one;
}

/* Adds the openings for a range of values that no rule tells apart. */
static void search_range(struct matrix *matrix, const struct rules_pair *pair, struct range values,
			 struct opening_list *found)
{
	struct counterexample *search = &matrix->prover.search;

	if (pair->families == BOTH_FAMILIES)
		search->is_v4 = values.low < DFW_L4_ICMP6;
	else
		search->is_v4 = pair->families == FAMILY_V4;
	load_rules(search, pair);
	while (counterexample_find_in(search, values)) {
		search->work -= 8 * (int64_t)sizeof(struct opening);
		*list_push(&matrix->prover.arena, found) =
			(struct opening){values.low, values.high, name_of_deciding(matrix, DFW_OUT),
					 name_of_deciding(matrix, DFW_IN)};
		if (!remove_conditional(search))
			break;
	}
}

static int compare_borders(const void *a, const void *b)
{
	return COMPARE(*(const uint32_t *)a, *(const uint32_t *)b);
}

static struct opening_list *search_openings(struct matrix *matrix, const struct rules_pair *pair)
{
	struct opening_list *found = arena_new(&matrix->prover.arena, struct opening_list, 1);
	struct counterexample *search = &matrix->prover.search;
	struct u32_list borders = {};

	*list_push(&search->arena, &borders) = value_protocols[0].low;
	for (size_t i = 0; i < VALUE_PROTOCOLS; i++)
		*list_push(&search->arena, &borders) = value_protocols[i].high + 1;
	load_rules(search, pair);
	list_for_each (one, &search->rules[0]) {
		if (!one->rule || one->rule->traffic->any)
			continue;
		list_for_each (range, &one->rule->traffic->values) {
			*list_push(&search->arena, &borders) = range->low;
			*list_push(&search->arena, &borders) = range->high + 1;
		}
	}
	search->work -= 32 * (int64_t)borders.nr;
	list_sort(&borders, compare_borders);
	for (size_t i = 1; i < borders.nr && search->work >= 0; i++)
		if (borders.items[i - 1] != borders.items[i])
			search_range(matrix, pair,
				     (struct range){borders.items[i - 1], borders.items[i] - 1},
				     found);
	return found;
}

static const struct opening_list *openings_of(struct matrix *matrix, const struct rules_pair *pair)
{
	struct arena *arena = matrix->ends.arena;
	struct opening_list *openings;

	if (memcmp(pair, &matrix->last_pair, sizeof(*pair)) == 0)
		return matrix->last_openings;
	openings = hash_table_find(&matrix->openings_by_rules, pair, sizeof(*pair));
	if (!openings)
		openings = hash_table_add(arena, &matrix->openings_by_rules,
					  arena_copy(arena, pair, sizeof(*pair)), sizeof(*pair),
					  search_openings(matrix, pair));
	matrix->last_pair = *pair;
	matrix->last_openings = openings;
	return openings;
}

/* ---- Pairs of ends --------------------------------------------------------------------------- */

static void judge_pair(struct matrix *matrix, struct zone_end *from, struct zone_end *to,
		       enum cell_doubt doubt)
{
	struct rules_pair pair = {.families = from->families & to->families};
	const struct opening_list *openings;

	pair.in = zone_ends_match(&matrix->ends, to, from, doubt != DOUBT_NONE);
	if (!pair.in->may_allow)
		return;
	pair.out = zone_ends_match(&matrix->ends, from, to, doubt != DOUBT_NONE);
	if (!pair.out->may_allow)
		return;
	openings = openings_of(matrix, &pair);
	if (openings->nr)
		add_cell_finding(matrix, cell_at(matrix, from->zone, to->zone), openings, doubt);
}

static enum cell_doubt doubt_of_pair(const struct zone_end *from, const struct zone_end *to)
{
	if (from->address == ADDRESS_ANY_OWN)
		return DOUBT_FORGERY;
	if (from->address == ADDRESS_LEARNED || to->address == ADDRESS_LEARNED)
		return DOUBT_LEARNING;
	return to->address == ADDRESS_PRESENT ? DOUBT_NONE : DOUBT_UNLISTED;
}

static void judge_receiver(struct matrix *matrix, struct zone_end *to)
{
	const struct zone_end anyone = {
		.address = ADDRESS_ANY_OWN, .direction = DFW_OUT, .classes = to->classes};

	if (!zone_ends_match(&matrix->ends, to, &anyone, true)->may_allow)
		return;
	list_for_each (from, &matrix->ends.of[DFW_OUT]) {
		const enum cell_doubt doubt = doubt_of_pair(from, to);

		if (matrix->prover.search.work-- < 0)
			return;
		if (!(from->families & to->families) || (!from->ruleset && !to->ruleset) ||
		    (from->vport == to->vport && from->has_one_vport && to->has_one_vport))
			continue;
		judge_pair(matrix, from, to, doubt);
		if (!doubt && matrix->ends.has_uncertain_members)
			judge_pair(matrix, from, to, DOUBT_MEMBERS);
	}
}

/* Charges the flow to each zone that has an address of its peer's kind. */
static void judge_kept_flow(struct matrix *matrix, const struct kept_flow *flow)
{
	struct prover *prover = &matrix->prover;
	const struct vport_rules *rules = hash_table_find_name(&prover->rules_by_name, flow->vport);
	const struct address_kind kind = prover_address_kind(prover, &flow->remote);
	struct opening_list *openings = arena_new(&prover->arena, struct opening_list, 1);
	const struct range values = kept_flow_values(flow);
	uint32_t zone;

	if (!rules || !vport_in_space(&prover->vports[rules - prover->rules], prover->space.id))
		return;
	zone = matrix->question->zones.items[rules - prover->rules];
	if (zone == ZONE_OUTSIDE)
		return;
	*list_push(&prover->arena, openings) = (struct opening){values.low, .high = values.high};
	prover->search.work -= (int64_t)matrix->ends.of[DFW_OUT].nr;
	list_for_each (peer, &matrix->ends.of[DFW_OUT]) {
		if (memcmp(peer->classes, kind.classes, prover->tables.nr * sizeof(uint32_t)) != 0)
			continue;
		add_cell_finding(matrix,
				 flow->inbound ? cell_at(matrix, peer->zone, zone)
					       : cell_at(matrix, zone, peer->zone),
				 openings, DOUBT_KEPT_FLOW);
	}
}

static void judge_space(struct matrix *matrix, uint64_t space)
{
	struct prover *prover = &matrix->prover;

	prover_sample_space(prover, space);
	matrix->ends = (struct zone_ends){prover, matrix->question, .arena = &prover->space.arena};
	matrix->openings_by_rules = (struct hash_table){};
	matrix->last_pair = (struct rules_pair){};
	zone_ends_list(&matrix->ends);
	list_for_each (from, &matrix->ends.of[DFW_OUT])
		matrix->zones[from->zone].has_senders = true;
	list_for_each (to, &matrix->ends.of[DFW_IN])
		if (prover->search.work >= 0)
			judge_receiver(matrix, to);
	list_for_each (flow, &prover->facts->kept)
		if (prover->search.work >= 0)
			judge_kept_flow(matrix, flow);
}

/* ---- Zones ----------------------------------------------------------------------------------- */

static void sample_zone(struct arena *arena, struct zone_facts *zone,
			const struct policy_vport *vport)
{
	const size_t bytes = vport->nr_spaces * sizeof(*vport->spaces);

	list_for_each (known, &zone->samples)
		if ((*known)->nr_spaces == vport->nr_spaces &&
		    (!bytes || memcmp((*known)->spaces, vport->spaces, bytes) == 0))
			return;
	*list_push(arena, &zone->samples) = vport;
}

static void describe_zones(struct matrix *matrix)
{
	const struct u32_list *zones = &matrix->question->zones;
	struct prover *prover = &matrix->prover;

	for (size_t i = 0; i < zones->nr; i++) {
		struct zone_facts *zone = &matrix->zones[zones->items[i]];

		if (zones->items[i] == ZONE_OUTSIDE)
			continue;
		zone->nr_vports++;
		sample_zone(&prover->arena, zone, &prover->vports[i]);
		if (vport_is_machine(&prover->vports[i])) {
			zone->nr_machines++;
			continue;
		}
		if (!prover->rules[i].compiled || prover->rules[i].hides_flows)
			zone->doubt = MAX(zone->doubt, DOUBT_SILENT_HOST);
		if (prover->rules[i].is_monitored)
			zone->doubt = DOUBT_MONITOR;
	}
	list_for_each (name, &matrix->question->unenforced) {
		const struct vport_rules *rules =
			hash_table_find_name(&prover->rules_by_name, *name);

		if (rules)
			matrix->zones[zones->items[rules - prover->rules]].doubt =
				DOUBT_NOT_ENFORCED;
	}
}

/* Whether a packet between the zones may pass no vport at all. */
static bool have_unfiltered_pair(const struct matrix *matrix, const struct zone_facts *from,
				 const struct zone_facts *to)
{
	const struct zone_facts *first_inside = &matrix->zones[first_zone_inside(matrix)];

	if (from == to)
		return to->nr_machines > 1;
	return (from->nr_machines || from < first_inside) && (to->nr_machines || to < first_inside);
}

static enum cell_doubt doubt_of_zones(const struct matrix *matrix, const struct zone_facts *from,
				      const struct zone_facts *to)
{
	if (matrix->prover.search.work < 0 || matrix->prover.timeline.cut)
		return DOUBT_UNCHECKED;
	if (from->doubt || to->doubt)
		return MAX(from->doubt, to->doubt);
	if (have_unfiltered_pair(matrix, from, to))
		return DOUBT_MACHINE;
	list_for_each (sender, &from->samples)
		list_for_each (receiver, &to->samples)
			if (!vports_meet(*sender, *receiver))
				return DOUBT_SPACES;
	return DOUBT_NONE;
}

/* ---- Cells ----------------------------------------------------------------------------------- */

struct range_list openings_values(struct arena *arena, const struct opening_list *openings)
{
	struct range_list values = {};

	list_for_each (opening, openings)
		*list_push(arena, &values) = (struct range){opening->low, opening->high};
	range_list_normalise(&values);
	return values;
}

/* Whether the opening adds nothing to the open cell. An uncertain address has both families, so
 * the ICMP of a rule that is listed already does not count. */
static bool is_covered(const struct matrix_cell *cell, const struct range_list *open,
		       const struct opening *opening)
{
	list_for_each (range, open)
		if (range->low <= opening->low && opening->high <= range->high)
			return true;
	if (opening->low < DFW_L4_ICMP || opening->low >= DFW_L4_OTHER)
		return false;
	list_for_each (known, &cell->open)
		if (known->out == opening->out && known->in == opening->in &&
		    known->low >= DFW_L4_ICMP && known->low < DFW_L4_OTHER)
			return true;
	return false;
}

/* Adds the chain's openings under this doubt to the cell, each once. */
static void collect_openings(struct arena *out, const struct cell_finding *finding,
			     enum cell_doubt doubt, struct matrix_cell *cell)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct range_list open = openings_values(&scratch, &cell->open);
	const struct range_list possible = openings_values(&scratch, &cell->possible);
	struct hash_table seen = {};

	for (; finding; finding = finding->key.earlier) {
		if (finding->key.doubt != doubt)
			continue;
		list_for_each (one, finding->key.openings) {
			if (hash_table_add(&scratch, &seen, one, sizeof(*one), one) != one)
				continue;
			if (doubt &&
			    (is_covered(cell, &open, one) || is_covered(cell, &possible, one)))
				continue;
			*list_push(out, doubt ? &cell->possible : &cell->open) = *one;
			cell->doubt = doubt;
		}
	}
}

static const struct matrix_cell *summary_of(struct matrix *matrix, struct cell_finding *finding)
{
	static const struct matrix_cell nothing;

	if (!finding)
		return &nothing;
	if (finding->summary)
		return finding->summary;
	finding->summary = arena_new(&matrix->prover.arena, struct matrix_cell, 1);
	for (enum cell_doubt doubt = DOUBT_NONE; doubt <= DOUBT_KEPT_FLOW; doubt++)
		collect_openings(matrix->prover.out, finding, doubt, finding->summary);
	return finding->summary;
}

/* Whether the zone is one of addresses, all of which belong to vports. */
static bool is_taken_by_vports(const struct matrix *matrix, uint32_t zone)
{
	return zone >= ZONE_FIRST_NAMED && zone < first_zone_inside(matrix) &&
	       !matrix->zones[zone].has_senders && matrix->prover.search.work >= 0;
}

static bool has_path(const struct matrix *matrix, uint32_t from, uint32_t to)
{
	if (MAX(from, to) < first_zone_inside(matrix))
		return false;
	if (from == to)
		return matrix->zones[to].nr_vports > 1;
	return !is_taken_by_vports(matrix, from) && !is_taken_by_vports(matrix, to);
}

static struct matrix_cell conclude_cell(struct matrix *matrix, uint32_t from, uint32_t to)
{
	struct matrix_cell cell = *summary_of(matrix, *cell_at(matrix, from, to));
	const enum cell_doubt of_zones =
		doubt_of_zones(matrix, &matrix->zones[from], &matrix->zones[to]);

	if (!has_path(matrix, from, to))
		return (struct matrix_cell){from, to, .state = CELL_EMPTY};
	cell.from = from;
	cell.to = to;
	if (of_zones) {
		cell.doubt = of_zones;
		cell.possible = (struct opening_list){};
	}
	if (cell.open.nr)
		cell.state = CELL_OPEN;
	else if (!cell.doubt)
		cell.state = CELL_CLOSED;
	return cell;
}

static bool same_openings(const struct opening_list *a, const struct opening_list *b)
{
	return a->nr == b->nr &&
	       (a->items == b->items || memcmp(a->items, b->items, a->nr * sizeof(*a->items)) == 0);
}

static bool same_cells(const struct matrix_cell *a, const struct matrix_cell *b)
{
	return a->state == b->state && a->doubt == b->doubt && same_openings(&a->open, &b->open) &&
	       same_openings(&a->possible, &b->possible);
}

/* Returns the cell of the majority if there is one (Boyer and Moore's vote), or else any. */
static struct matrix_cell usual_cell(const struct matrix_cell *row, size_t nr)
{
	const struct matrix_cell *leader = row;
	size_t lead = 0;

	for (size_t i = 0; i < nr; i++) {
		if (!lead)
			leader = &row[i];
		if (same_cells(leader, &row[i]))
			lead++;
		else
			lead--;
	}
	return *leader;
}

static void list_cell(struct matrix *matrix, struct matrix_cell cell)
{
	*list_push(matrix->prover.out, matrix->result) = cell;
	matrix->nr_listed += 1 + cell.open.nr + cell.possible.nr;
}

/* `row` is scratch memory. */
static void list_row(struct matrix *matrix, uint32_t from, struct matrix_cell *row)
{
	const uint32_t nr = matrix->question->nr_zones;
	const bool is_whole = !matrix->question->is_sparse;
	struct matrix_cell usual;

	for (uint32_t to = 0; to < nr; to++) {
		if (matrix->nr_listed < MAX_LISTED)
			row[to] = conclude_cell(matrix, from, to);
		else
			row[to] = (struct matrix_cell){from, to, .doubt = DOUBT_UNCHECKED};
	}
	usual = usual_cell(row, nr);
	usual.to = MATRIX_OTHER_ZONES;
	for (uint32_t to = 0; to < nr; to++)
		if (is_whole || !same_cells(&row[to], &usual))
			list_cell(matrix, row[to]);
	if (!is_whole)
		list_cell(matrix, usual);
}

static int fill_matrix(void *data)
{
	static const struct traffic any = {.any = true, .any_source = true, .portless = true};
	static const struct rule drop_all = {.action = DFW_ACTION_DROP, .traffic = &any};
	struct matrix *matrix = data;
	struct prover *prover = &matrix->prover;
	const size_t nr = matrix->question->nr_zones;
	struct matrix_cell *row = arena_new(&prover->arena, struct matrix_cell, nr);
	uint64_t space = DFW_SPACE_ALL;
	int r;

	list_for_each (variant, prover->variants)
		*list_push(&prover->arena, &matrix->variants) =
			zone_ends_prepare(&prover->arena, matrix->question, *variant);
	prover->variants = &matrix->variants;
	r = prover_compile(prover);
	if (r < 0)
		return r;
	prover->search = (struct counterexample){
		.timeline = &prover->timeline, .assertion = &drop_all, .work = MATRIX_WORK};
	matrix->zones = arena_new(&prover->arena, struct zone_facts, nr);
	matrix->cells = arena_new(&prover->arena, struct cell_finding *, nr * nr);
	describe_zones(matrix);
	while ((space = regions_space_after(prover->tables.items[0], prover->vports, space)))
		judge_space(matrix, space);
	for (uint32_t from = 0; from < nr; from++)
		list_row(matrix, from, row);
	return 0;
}

int policy_matrix(const struct compile_inputs *variants, const struct proof_facts *facts,
		  const struct matrix_question *question, struct arena *arena,
		  struct matrix_cell_list *cells, struct policy_errors *errors)
{
	struct matrix matrix = {
		.prover = {.variants = variants, .facts = facts, .out = arena, .errors = errors},
		.question = question,
		.result = cells};
	const int r = arena_try(fill_matrix, &matrix);

	prover_free(&matrix.prover);
	return r;
}
