// SPDX-License-Identifier: GPL-2.0
/* Chooses the cells that the report lists. A small matrix has all. In a large one, each row lists
 * those that have traffic or differ from its most common cell, under the draft or without it. If
 * these are too many, the zones with the same usual row share it. */
#include "common/base/sorted.h"
#include "ops/report/reporting.h"
#include "policy/analyse/class_index.h"

#define MIN_SHARED_CELLS 8

/* The zones that have the same usual row in both matrices. */
struct row_type {
	uint32_t example;
	size_t nr_zones;
	struct u32_list columns; /* those that it lists */
	uint32_t shared;	 /* the number of its row, after those of the zones; or 0 */
};

struct row_types {
	LIST_OF(struct row_type);
	uint32_t *of_zone;
};

static int compare_zone_traffic(const void *a, const void *b)
{
	const struct zone_traffic *left = a, *right = b;

	if (left->from != right->from)
		return COMPARE(left->from, right->from);
	if (left->to != right->to)
		return COMPARE(left->to, right->to);
	return COMPARE((uintptr_t)left->row, (uintptr_t)right->row);
}

struct report_traffic reporting_traffic_between(const struct reporting *work, uint32_t from,
						uint32_t to)
{
	const struct report_traffic *all = &work->traffic;
	const bool is_row = to == MATRIX_OTHER_ZONES;
	const struct zone_traffic first = {from, .to = is_row ? 0 : to};
	const size_t at =
		LOWER_BOUND(i, 0, all->nr, compare_zone_traffic(&all->items[i], &first) < 0);
	struct report_traffic part = {.is_whole = all->is_whole};

	for (size_t i = at; i < all->nr && all->items[i].from == from && all->items[i].to <= to;
	     i++) {
		list_set_storage(&part, &all->items[at], all->nr - at);
		part.nr++;
	}
	return part;
}

static bool has_draft(const struct reporting *work)
{
	return work->active_matrix.usual_rows.nr > 0;
}

static void add_placed(struct arena *arena, struct matrix_cell_list *list, struct matrix_cell cell,
		       uint32_t row, uint32_t to)
{
	cell.from = row;
	cell.to = to;
	*list_push(arena, list) = cell;
}

/* Lists a cell of the zone `from` under the number `row`, as `find` gives it. */
static void add_cell(struct reporting *work, uint32_t row, uint32_t from, uint32_t to,
		     struct matrix_cell (*find)(const struct matrix_result *, uint32_t, uint32_t))
{
	add_placed(work->arena, &work->cells, find(&work->matrix, from, to), row, to);
	if (has_draft(work))
		add_placed(work->arena, &work->active_cells, find(&work->active_matrix, from, to),
			   row, to);
}

static void add_columns(struct arena *arena, const struct matrix_cell_list *cells, uint32_t row,
			struct u32_list *columns)
{
	const struct matrix_cell_list listed = matrix_row(cells, row);

	list_for_each (cell, &listed)
		if (cell->to != MATRIX_OTHER_ZONES)
			*list_push(arena, columns) = cell->to;
}

static struct row_types find_row_types(const struct reporting *work, struct arena *arena)
{
	const size_t nr_zones = work->report->zones.nr;
	struct row_types types = {.of_zone = arena_new(arena, uint32_t, nr_zones)};
	struct hash_table known = {};

	for (uint32_t zone = 0; zone < nr_zones; zone++) {
		uint32_t rows[2] = {work->matrix.usual_rows.items[zone], 0};

		if (has_draft(work))
			rows[1] = work->active_matrix.usual_rows.items[zone];
		if (hash_table_number(arena, &known, rows, sizeof(rows), &types.of_zone[zone])) {
			struct row_type *type = list_push(arena, &types);

			type->example = zone;
			add_columns(arena, &work->matrix.usual, rows[0], &type->columns);
			add_columns(arena, &work->active_matrix.usual, rows[1], &type->columns);
			numbers_normalise(&type->columns);
		}
		types.items[types.of_zone[zone]].nr_zones++;
	}
	return types;
}

static void choose_shared_rows(const struct reporting *work, const struct row_types *types)
{
	uint32_t next = (uint32_t)work->report->zones.nr;
	size_t nr_repeated = 0;

	list_for_each (type, types)
		nr_repeated += (type->nr_zones - 1) * type->columns.nr;
	if (!work->max_repeated || nr_repeated <= work->max_repeated)
		return;
	list_for_each (type, types)
		if (type->nr_zones > 1 && type->columns.nr >= MIN_SHARED_CELLS)
			type->shared = next++;
}

/* A reader that knows no shared rows must not take the rest of this one for closed. */
static struct matrix_cell unproven_cell(const struct matrix_result *result, uint32_t from,
					uint32_t to)
{
	(void)result;
	return (struct matrix_cell){from, to, .state = CELL_UNPROVEN};
}

static void list_zone_row(struct reporting *work, uint32_t zone, const struct row_type *type)
{
	const struct report_traffic traffic =
		reporting_traffic_between(work, zone, MATRIX_OTHER_ZONES);
	_cleanup_arena_ struct arena arena = {};
	struct u32_list columns = {};

	add_columns(&arena, &work->matrix.cells, zone, &columns);
	add_columns(&arena, &work->active_matrix.cells, zone, &columns);
	list_for_each (one, &traffic)
		*list_push(&arena, &columns) = one->to;
	for (size_t i = 0; !type->shared && i < type->columns.nr; i++)
		*list_push(&arena, &columns) = type->columns.items[i];
	numbers_normalise(&columns);
	list_for_each (to, &columns)
		add_cell(work, zone, zone, *to, matrix_cell_at);
	add_cell(work, zone, zone, MATRIX_OTHER_ZONES,
		 type->shared ? unproven_cell : matrix_usual_cell);
	*list_push(work->arena, &work->like) = type->shared ? type->shared : zone;
}

static void list_sparsely(struct reporting *work)
{
	_cleanup_arena_ struct arena arena = {};
	const struct row_types types = find_row_types(work, &arena);

	choose_shared_rows(work, &types);
	for (uint32_t zone = 0; zone < work->report->zones.nr; zone++)
		list_zone_row(work, zone, &types.items[types.of_zone[zone]]);
	list_for_each (type, &types) {
		if (!type->shared)
			continue;
		list_for_each (to, &type->columns)
			add_cell(work, type->shared, type->example, *to, matrix_usual_cell);
		add_cell(work, type->shared, type->example, MATRIX_OTHER_ZONES, matrix_usual_cell);
	}
}

void reporting_list_cells(struct reporting *work)
{
	const size_t nr_zones = work->report->zones.nr;

	list_sort(&work->traffic, compare_zone_traffic);
	if (work->arguments->brief || nr_zones > REPORT_WHOLE_ZONES) {
		list_sparsely(work);
		return;
	}
	for (uint32_t from = 0; from < nr_zones; from++)
		for (uint32_t to = 0; to < nr_zones; to++)
			add_cell(work, from, from, to, matrix_cell_at);
}
