// SPDX-License-Identifier: GPL-2.0
/* Concludes the cells of the reachability matrix from the findings of matrix_pairs.c. Zones of one
 * type have the same usual row, which is made once, for each type of column. */
#include "common/base/hash.h"
#include "common/base/sorted.h"
#include "policy/analyse/matrix_pairs.h"
#include "policy/language/traffic.h"

#define MATRIX_WORK 1000000000 /* steps: some ten seconds */
/* The limit on the cells and their openings in the result. */
#define MAX_LISTED	200000
#define LISTED_PER_ZONE 64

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
RECORD_DEFINE(matrix_result, MATRIX_RESULT_FIELDS);

struct zone_facts {
	size_t nr_vports;
	size_t nr_machines;    /* those of them that are machines outside */
	enum cell_doubt doubt; /* holds for all its cells */
	/* a vport for each combination of address spaces */
	LIST_OF(const struct policy_vport *) samples;
	uint32_t types[DFW_DIRECTIONS]; /* of its row, and of its column */
};

/* Zones whose rows, or columns, differ only in the findings for single cells. */
struct zone_type {
	uint32_t example;
	size_t nr_zones;
	/* For rows: the cell for each type of column, and the number of its usual row. */
	struct matrix_cell *cells;
	uint32_t usual_row;
	bool is_listed;
};

struct matrix {
	struct prover prover;
	struct compile_inputs variants;
	const struct matrix_question *question;
	struct matrix_result *result;
	size_t nr_listed;
	struct zone_facts *zones;
	struct matrix_pairs pairs;
	LIST_OF(struct zone_type) types[DFW_DIRECTIONS];
	struct hash_table summaries;
	struct cell_findings next; /* those of the cell that is being made */
};

static size_t first_zone_inside(const struct matrix *matrix)
{
	return ZONE_FIRST_NAMED + matrix->question->outside.nr;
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
				 const struct zone_facts *to, bool is_one_zone)
{
	const struct zone_facts *first_inside = &matrix->zones[first_zone_inside(matrix)];

	if (is_one_zone)
		return to->nr_machines > 1;
	return (from->nr_machines || from < first_inside) && (to->nr_machines || to < first_inside);
}

static enum cell_doubt doubt_of_zones(const struct matrix *matrix, const struct zone_facts *from,
				      const struct zone_facts *to, bool is_one_zone)
{
	if (matrix->prover.search.work < 0 || matrix->prover.timeline.cut)
		return DOUBT_UNCHECKED;
	if (from->doubt || to->doubt)
		return MAX(from->doubt, to->doubt);
	if (have_unfiltered_pair(matrix, from, to, is_one_zone))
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
	const size_t at = LOWER_BOUND(i, 0, open->nr, open->items[i].high < opening->high);

	if (at < open->nr && open->items[at].low <= opening->low)
		return true;
	if (opening->low < DFW_L4_ICMP || opening->low >= DFW_L4_OTHER)
		return false;
	list_for_each (known, &cell->open)
		if (known->out == opening->out && known->in == opening->in &&
		    known->low >= DFW_L4_ICMP && known->low < DFW_L4_OTHER)
			return true;
	return false;
}

/* Adds the findings' openings under this doubt to the cell, each once. */
static void collect_openings(struct arena *out, const struct cell_findings *findings,
			     enum cell_doubt doubt, struct matrix_cell *cell)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct range_list open = openings_values(&scratch, &cell->open);
	const struct range_list possible = openings_values(&scratch, &cell->possible);
	struct hash_table seen = {};

	list_for_each (finding, findings) {
		if (finding->doubt != doubt)
			continue;
		list_for_each (one, finding->openings) {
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

static int compare_by_doubt(const void *a, const void *b)
{
	const struct cell_finding *left = a, *right = b;

	if (left->doubt != right->doubt)
		return COMPARE(left->doubt, right->doubt);
	return COMPARE((uintptr_t)left->openings, (uintptr_t)right->openings);
}

static int compare_openings(const void *a, const void *b)
{
	const struct opening *left = a, *right = b;

	if (left->in != right->in)
		return strcmp(string_or(left->in, ""), string_or(right->in, ""));
	if (left->out != right->out)
		return strcmp(string_or(left->out, ""), string_or(right->out, ""));
	return COMPARE(left->low, right->low);
}

static bool continues_opening(const struct opening *first, const struct opening *next)
{
	if (first->in != next->in || first->out != next->out || next->low > first->high + 1)
		return false;
	for (size_t i = 0; i < VALUE_PROTOCOLS; i++)
		if (first->high == value_protocols[i].high && next->low > first->high)
			return false;
	return true;
}

/* Sorts the openings, and joins the neighbours that have the same rules and protocol. */
static void normalise_openings(struct opening_list *openings)
{
	struct opening *last = NULL;

	list_sort(openings, compare_openings);
	list_for_each (next, openings) {
		if (last && continues_opening(last, next)) {
			last->high = MAX(last->high, next->high);
			continue;
		}
		last = last ? last + 1 : openings->items;
		*last = *next;
	}
	if (last)
		openings->nr = (size_t)(last - openings->items) + 1;
}

/* Returns the openings and the doubt of the findings in matrix->next. */
static const struct matrix_cell *summarise_findings(struct matrix *matrix)
{
	static const struct matrix_cell nothing;
	struct cell_findings *findings = &matrix->next;
	struct arena *arena = &matrix->prover.arena;
	struct matrix_cell *summary;
	uint64_t key[2] = {0, 1};

	if (!findings->nr)
		return &nothing;
	list_sort(findings, compare_by_doubt);
	list_for_each (finding, findings) {
		const uintptr_t identity[] = {finding->doubt, (uintptr_t)finding->openings};

		if (finding == findings->items || compare_by_doubt(finding - 1, finding) != 0)
			hash_bytes_both(key, identity, sizeof(identity));
	}
	summary = hash_table_find(&matrix->summaries, key, sizeof(key));
	if (summary)
		return summary;
	matrix->prover.search.work -= 8 * (int64_t)sizeof(*summary);
	summary = arena_new(arena, struct matrix_cell, 1);
	list_for_each (finding, findings)
		if (finding == findings->items || finding[-1].doubt != finding->doubt)
			collect_openings(matrix->prover.out, findings, finding->doubt, summary);
	normalise_openings(&summary->open);
	normalise_openings(&summary->possible);
	return hash_table_add(arena, &matrix->summaries, arena_copy(arena, key, sizeof(key)),
			      sizeof(key), summary);
}

/* Whether the zone is one of addresses, all of which belong to vports. */
static bool is_taken_by_vports(const struct matrix *matrix, uint32_t zone)
{
	return zone >= ZONE_FIRST_NAMED && zone < first_zone_inside(matrix) &&
	       !matrix->pairs.has_senders[zone] && matrix->prover.search.work >= 0;
}

static bool has_path(const struct matrix *matrix, uint32_t from, uint32_t to, bool is_one_zone)
{
	if (MAX(from, to) < first_zone_inside(matrix))
		return false;
	if (is_one_zone)
		return matrix->zones[to].nr_vports > 1;
	return !is_taken_by_vports(matrix, from) && !is_taken_by_vports(matrix, to);
}

/* Concludes a cell from the findings in matrix->next and those of the zones' cohorts. With
 * `is_usual`, the zones stand for any two different ones of their types. */
static struct matrix_cell conclude_cell(struct matrix *matrix, uint32_t from, uint32_t to,
					bool is_usual)
{
	const bool is_one_zone = from == to && !is_usual;
	struct matrix_cell cell;
	enum cell_doubt of_zones;

	matrix_pairs_of_cohorts(&matrix->pairs, from, to, is_usual, &matrix->prover.arena,
				&matrix->next);
	cell = *summarise_findings(matrix);
	matrix->next.nr = 0;
	if (!has_path(matrix, from, to, is_one_zone))
		return (struct matrix_cell){from, to, .state = CELL_EMPTY};
	of_zones = doubt_of_zones(matrix, &matrix->zones[from], &matrix->zones[to], is_one_zone);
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

/* ---- Rows ------------------------------------------------------------------------------------ */

/* Gives each zone the type of its row, for DFW_OUT, or of its column. */
static void find_zone_types(struct matrix *matrix, enum dfw_direction direction)
{
	_cleanup_arena_ struct arena scratch = {};
	struct hash_table known = {};

	for (uint32_t zone = 0; zone < matrix->question->nr_zones; zone++) {
		const struct cohorts *cohorts = &matrix->pairs.cohorts[direction][zone];
		struct zone_facts *facts = &matrix->zones[zone];
		const uint32_t traits[] = {facts->doubt, facts->nr_machines > 0,
					   zone < first_zone_inside(matrix),
					   is_taken_by_vports(matrix, zone), (uint32_t)cohorts->nr};
		uint32_t *type = &facts->types[direction];
		uint64_t key[2] = {0, 1};

		hash_bytes_both(key, traits, sizeof(traits));
		hash_bytes_both(key, cohorts->items, cohorts->nr * sizeof(*cohorts->items));
		list_for_each (sample, &facts->samples)
			hash_bytes_both(key, (*sample)->spaces,
					(*sample)->nr_spaces * sizeof(*(*sample)->spaces));
		if (hash_table_number(&scratch, &known, key, sizeof(key), type))
			list_push(&matrix->prover.arena, &matrix->types[direction])->example = zone;
		matrix->types[direction].items[*type].nr_zones++;
	}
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

static void list_cell(struct matrix *matrix, struct matrix_cell_list *list, struct matrix_cell cell)
{
	*list_push(matrix->prover.out, list) = cell;
	matrix->nr_listed += 1 + cell.open.nr + cell.possible.nr;
}

static bool is_result_full(const struct matrix *matrix)
{
	return matrix->nr_listed >=
	       MAX_LISTED + LISTED_PER_ZONE * (size_t)matrix->question->nr_zones;
}

/* Adds a usual row with these cells, which are `nr` of the zones. Returns its number. */
static uint32_t list_usual_row(struct matrix *matrix, const struct matrix_cell *row, size_t nr)
{
	struct matrix_cell usual = usual_cell(row, nr);
	const uint32_t number = matrix->result->nr_usual_rows++;

	for (uint32_t to = 0; to < nr; to++) {
		struct matrix_cell cell = row[to];

		cell.from = number;
		cell.to = to;
		if (!same_cells(&cell, &usual))
			list_cell(matrix, &matrix->result->usual, cell);
	}
	usual.from = number;
	usual.to = MATRIX_OTHER_ZONES;
	list_cell(matrix, &matrix->result->usual, usual);
	return number;
}

/* Spreads the type's cells to `row`, which has one for each zone. */
static void spread_type(struct matrix *matrix, const struct zone_type *type,
			struct matrix_cell *row)
{
	matrix->prover.search.work -= 4 * (int64_t)matrix->question->nr_zones;
	for (uint32_t to = 0; to < matrix->question->nr_zones; to++)
		row[to] = type->cells[matrix->zones[to].types[DFW_IN]];
}

static void conclude_type(struct matrix *matrix, struct zone_type *type)
{
	const size_t nr = matrix->types[DFW_IN].nr;

	matrix->prover.search.work -= (int64_t)(8 * nr * sizeof(*type->cells));
	type->cells = arena_new(&matrix->prover.arena, struct matrix_cell, nr);
	for (size_t i = 0; i < nr; i++)
		type->cells[i] = conclude_cell(matrix, type->example,
					       matrix->types[DFW_IN].items[i].example, true);
}

static uint32_t usual_row_of_type(struct matrix *matrix, struct zone_type *type,
				  struct matrix_cell *row)
{
	if (!type->is_listed) {
		spread_type(matrix, type, row);
		type->usual_row = list_usual_row(matrix, row, matrix->question->nr_zones);
	}
	type->is_listed = true;
	return type->usual_row;
}

/* Returns the cells of a zone that differ from those of its type. Its own cell always may. */
static struct matrix_cell_list conclude_exceptions(struct matrix *matrix, struct arena *arena,
						   uint32_t from, const struct zone_type *type)
{
	const struct cell_findings *all = &matrix->pairs.findings;
	size_t at = LOWER_BOUND(i, 0, all->nr, all->items[i].from < from);
	const size_t end = LOWER_BOUND(i, at, all->nr, all->items[i].from <= from);
	struct matrix_cell_list cells = {};
	uint32_t own = from; /* until that cell is done */

	while (at < end || own == from) {
		const uint32_t to = at < end ? MIN(all->items[at].to, own) : own;
		struct matrix_cell cell;

		for (; at < end && all->items[at].to == to; at++)
			if (all->items[at].openings)
				*list_push(&matrix->prover.arena, &matrix->next) = all->items[at];
		if (to == from)
			own = MATRIX_OTHER_ZONES;
		cell = conclude_cell(matrix, from, to, false);
		if (!same_cells(&cell, &type->cells[matrix->zones[to].types[DFW_IN]]))
			*list_push(arena, &cells) = cell;
	}
	return cells;
}

/* Returns the number of the zone's usual row. `row` is scratch memory. */
static uint32_t list_row(struct matrix *matrix, uint32_t from, struct matrix_cell *row)
{
	static const struct matrix_cell unchecked = {.doubt = DOUBT_UNCHECKED};
	struct zone_type *type = &matrix->types[DFW_OUT].items[matrix->zones[from].types[DFW_OUT]];
	_cleanup_arena_ struct arena scratch = {};
	struct matrix_cell_list exceptions;

	if (is_result_full(matrix) || (!type->cells && matrix->prover.search.work < -MATRIX_WORK))
		return list_usual_row(matrix, &unchecked, 1);
	if (!type->cells)
		conclude_type(matrix, type);
	exceptions = conclude_exceptions(matrix, &scratch, from, type);
	if (type->nr_zones > 1 && exceptions.nr <= matrix->question->nr_zones / 2) {
		list_for_each (cell, &exceptions)
			list_cell(matrix, &matrix->result->cells, *cell);
		return usual_row_of_type(matrix, type, row);
	}
	spread_type(matrix, type, row);
	list_for_each (cell, &exceptions)
		row[cell->to] = *cell;
	return list_usual_row(matrix, row, matrix->question->nr_zones);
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
	matrix_pairs_init(&matrix->pairs, prover, matrix->question);
	describe_zones(matrix);
	while ((space = regions_space_after(prover->tables.items[0], prover->vports, space)))
		matrix_pairs_judge(&matrix->pairs, space);
	matrix_pairs_finish(&matrix->pairs);
	find_zone_types(matrix, DFW_OUT);
	find_zone_types(matrix, DFW_IN);
	for (uint32_t from = 0; from < nr; from++) {
		const uint32_t usual_row = list_row(matrix, from, row);

		*list_push(prover->out, &matrix->result->usual_rows) = usual_row;
	}
	return 0;
}

int policy_matrix(const struct compile_inputs *variants, const struct proof_facts *facts,
		  const struct matrix_question *question, struct arena *arena,
		  struct matrix_result *result, struct policy_errors *errors)
{
	struct matrix matrix = {
		.prover = {.variants = variants, .facts = facts, .out = arena, .errors = errors},
		.question = question,
		.result = result};
	const int r = arena_try(fill_matrix, &matrix);

	prover_free(&matrix.prover);
	return r;
}

/* ---- Reading the result ---------------------------------------------------------------------- */

static bool comes_before(const struct matrix_cell *cell, uint32_t from, uint32_t to)
{
	return cell->from < from || (cell->from == from && cell->to < to);
}

struct matrix_cell_list matrix_row(const struct matrix_cell_list *cells, uint32_t from)
{
	const size_t first = LOWER_BOUND(i, 0, cells->nr, cells->items[i].from < from);
	const size_t end = LOWER_BOUND(i, first, cells->nr, cells->items[i].from <= from);

	if (first == end)
		return (struct matrix_cell_list){};
	return (struct matrix_cell_list){&cells->items[first], .nr = end - first};
}

static const struct matrix_cell *find_cell(const struct matrix_cell_list *cells, uint32_t from,
					   uint32_t to)
{
	const size_t at = LOWER_BOUND(i, 0, cells->nr, comes_before(&cells->items[i], from, to));

	if (at < cells->nr && cells->items[at].from == from && cells->items[at].to == to)
		return &cells->items[at];
	return NULL;
}

struct matrix_cell matrix_usual_cell(const struct matrix_result *result, uint32_t from, uint32_t to)
{
	const uint32_t row = result->usual_rows.items[from];
	const struct matrix_cell *listed = find_cell(&result->usual, row, to);

	if (listed)
		return *listed;
	return *find_cell(&result->usual, row, MATRIX_OTHER_ZONES);
}

struct matrix_cell matrix_cell_at(const struct matrix_result *result, uint32_t from, uint32_t to)
{
	const struct matrix_cell *own = find_cell(&result->cells, from, to);

	return own ? *own : matrix_usual_cell(result, from, to);
}

/* Whether the cells are in their order, and have zones as columns. */
static bool are_cells_valid(const struct matrix_cell_list *cells, uint32_t nr_rows,
			    uint32_t nr_zones, bool are_usual)
{
	list_for_each (cell, cells) {
		const bool is_rest = are_usual && cell->to == MATRIX_OTHER_ZONES;

		if (cell->from >= nr_rows || (cell->to >= nr_zones && !is_rest) ||
		    (cell != cells->items && !comes_before(cell - 1, cell->from, cell->to)))
			return false;
	}
	return true;
}

bool matrix_result_is_valid(const struct matrix_result *result, uint32_t nr_zones)
{
	if (result->usual_rows.nr != nr_zones ||
	    !are_cells_valid(&result->cells, nr_zones, nr_zones, false) ||
	    !are_cells_valid(&result->usual, result->nr_usual_rows, nr_zones, true))
		return false;
	list_for_each (row, &result->usual_rows)
		if (!find_cell(&result->usual, *row, MATRIX_OTHER_ZONES))
			return false;
	return true;
}
