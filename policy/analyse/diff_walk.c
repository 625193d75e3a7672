// SPDX-License-Identifier: GPL-2.0
/* Builds the decision diagram that shows where two rule sets disagree.
 *
 * Each level of the diagram tests one packet field. A row stands for values of that field which no
 * rule tells apart. Each path to a leaf yields a box: the packets that lie in the path's set of
 * rows on every level. */
#include <stdlib.h>
#include <string.h>

#include "policy/analyse/diff_walk.h"
#include "common/base/hash.h"
#include "common/base/hash_table.h"
#include "common/base/sorted.h"
#include "common/base/util.h"

/* The memory limit of a diff. */
#define MAX_BYTES (512U << 20)

/* An edge of the decision diagram leads from rows of one level to a node of the next. The edge of a
 * leaf holds the two deciding rules instead. Equal nodes are shared; node 0 means "no
 * difference". */
struct edge {
	uint32_t rows; /* the edge's rows, as an index of diagram.sets */
	uint32_t node;
};

struct node {
	uint32_t nr;
	struct edge edges[];
};

struct diagram {
	struct boxes *boxes;
	struct diff_boxes *found;
	struct arena *arena; /* temporary memory; points to found->scratch */
	bool *changed;	     /* by rule: the other set has no equal rule in the same order */
	/* a cache: the hash of a list of rules that can still match -> its node's number + 1 */
	struct hash_table nodes_by_list;
	struct hash_table nodes_by_edges;
	LIST_OF(struct node *) nodes;
	struct hash_table sets_by_rows;
	LIST_OF(struct row_set *) sets;
	struct box_list *lists[BOX_LEVELS + 1];
	struct box_list *news[BOX_LEVELS]; /* the changed rules of each list */
	struct box_parts parts[BOX_LEVELS];
	struct row_set *set; /* scratch, with space for all rows */
	struct node *node;   /* scratch for the node being built */
	size_t *work;
	size_t bytes;
	enum box_protocol protocol;
	const struct row_set *path[BOX_LEVELS]; /* the rows that lead unfold() to its node */
	struct hash_table known_boxes;
};

/* ---- Which rules are new --------------------------------------------------------------------- */

/* The key by which rules of the two sets are compared. Two rules are equal if they match the same
 * packets and have the same outcome. Where `pass` is used, their tier must be the same, too. */
struct likeness {
	uint32_t rests[BOX_PROTOCOLS];
	uint32_t outcome;
	uint32_t tier;
};

static bool has_pass(const struct boxes *boxes)
{
	for (size_t set = 0; set < 2; set++)
		for (uint32_t rule = boxes->first[set]; rule < boxes->end[set]; rule++)
			if (boxes_rule(boxes, rule)->action == DFW_ACTION_PASS)
				return true;
	return false;
}

/* Identifies a tier by its name, the part of the rule's name before the '/'. */
static uint32_t tier_of(const struct dfw_rule_info *info)
{
	size_t length = info->flags & DFW_RULE_DEFAULT ? 0 : strcspn(info->name, "/");

	return (uint32_t)hash_bytes(1, info->name, length);
}

static struct likeness likeness(const struct boxes *boxes, uint32_t rule, bool tiers)
{
	const struct dfw_rule_info *info = boxes_rule(boxes, rule);
	struct likeness like = {.outcome = boxes->outcomes[rule],
				.tier = tiers ? tier_of(info) : 0};

	for (int i = 0; i < BOX_PROTOCOLS; i++)
		like.rests[i] = boxes->services[i].rest[rule];
	return like;
}

/* Pairs equal rules. The longest sequence of pairs that is in order in both sets counts as
 * unchanged. */
static void find_changed(struct diagram *diagram)
{
	struct arena *arena = diagram->arena;
	const struct boxes *boxes = diagram->boxes;
	/* Chains of equal rules in the second set: the first unpaired rule of each chain, and each
	 * rule's successor. */
	uint32_t *unpaired = arena_new(arena, uint32_t, boxes->nr_rules);
	uint32_t *next = arena_new(arena, uint32_t, boxes->nr_rules);
	uint32_t *twin = arena_new(arena, uint32_t, boxes->nr_rules);
	uint32_t *ends = arena_new(arena, uint32_t, boxes->nr_rules + 1);
	uint32_t *before = arena_new(arena, uint32_t, boxes->nr_rules);
	bool tiers = has_pass(boxes);
	struct hash_table known = {0};
	uint32_t longest = 0, id;

	memset(diagram->changed, true, boxes->nr_rules);
	for (uint32_t rule = boxes->end[1]; rule-- > boxes->first[1];) {
		const struct likeness like = likeness(boxes, rule, tiers);

		if (hash_table_number(arena, &known, &like, sizeof(like), &id))
			unpaired[id] = REGION_NONE;
		next[rule] = unpaired[id];
		unpaired[id] = rule;
	}
	/* Longest increasing subsequence: of the rules that end a sequence of n + 1 pairs, ends[n]
	 * is the one whose counterpart comes first. */
	for (uint32_t rule = boxes->first[0]; rule < boxes->end[0]; rule++) {
		const struct likeness like = likeness(boxes, rule, tiers);
		uint32_t low;

		if (hash_table_number(arena, &known, &like, sizeof(like), &id))
			unpaired[id] = REGION_NONE;
		if (unpaired[id] == REGION_NONE)
			continue;
		twin[rule] = unpaired[id];
		unpaired[id] = next[twin[rule]];
		low = (uint32_t)LOWER_BOUND(i, 0, longest, twin[ends[i]] < twin[rule]);
		before[rule] = low ? ends[low - 1] : REGION_NONE;
		ends[low] = rule;
		if (low == longest)
			longest++;
	}
	for (uint32_t rule = longest ? ends[longest - 1] : REGION_NONE; rule != REGION_NONE;
	     rule = before[rule])
		diagram->changed[rule] = diagram->changed[twin[rule]] = false;
}

/* ---- The diagram ----------------------------------------------------------------------------- */

/* Finds or stores a copy of diagram->set. Returns its index. */
static uint32_t intern_set(struct diagram *diagram)
{
	const size_t bytes = sizeof(*diagram->set) + diagram->set->nr * sizeof(uint32_t);
	uint32_t id;

	if (hash_table_number(diagram->arena, &diagram->sets_by_rows, diagram->set, bytes, &id)) {
		*list_push(diagram->arena, &diagram->sets) =
			arena_copy(&diagram->found->arena, diagram->set, bytes);
		diagram->bytes += 2 * bytes;
	}
	return id;
}

/* Collects the rows that lead to `node`, as a list or as its complement, whichever is shorter. */
static void collect_rows(const struct box_parts *parts, uint32_t nr_rows, uint32_t node,
			 struct row_set *set)
{
	bool unnamed = parts->child[0] == node;
	uint32_t size = unnamed ? parts->rows_of_first : 0;

	for (uint32_t i = 0; i < parts->nr_named; i++)
		if (parts->child[parts->part_of[parts->named[i]]] == node)
			size++;
	set->inverted = size > nr_rows / 2;
	set->nr = 0;
	/* The rows that no rule mentions are either all in the set or all outside it. */
	for (uint32_t i = 0; i < (set->inverted == unnamed ? parts->nr_named : nr_rows); i++) {
		uint32_t row = set->inverted == unnamed ? parts->named[i] : i;

		if ((parts->child[parts->part_of[row]] == node) != set->inverted)
			set->rows[set->nr++] = row;
	}
}

/* Finds or stores a copy of diagram->node. Returns its number, from 1. */
static uint32_t intern_node(struct diagram *diagram)
{
	const size_t bytes = sizeof(*diagram->node) + diagram->node->nr * sizeof(struct edge);
	uint32_t id;

	if (hash_table_number(diagram->arena, &diagram->nodes_by_edges, diagram->node, bytes,
			      &id)) {
		*list_push(diagram->arena, &diagram->nodes) =
			arena_copy(diagram->arena, diagram->node, bytes);
		diagram->bytes += 2 * bytes;
	}
	return id + 1;
}

static int compare_edges(const void *a, const void *b)
{
	const struct edge *left = a, *right = b;

	return COMPARE(left->node, right->node);
}

static void diagram_spend(struct diagram *diagram, size_t work)
{
	*diagram->work -= MIN(work, *diagram->work);
}

static uint32_t make_diagram_node(struct diagram *diagram, enum box_level level)
{
	uint32_t nr_rows = boxes_dimension(diagram->boxes, diagram->protocol, level)->nr_rows,
		 nr = 0;
	const struct box_parts *parts = &diagram->parts[level];
	struct node *node = diagram->node;

	for (uint32_t part = 0; part < parts->nr; part++)
		if (parts->child[part])
			node->edges[nr++].node = parts->child[part];
	if (!nr)
		return 0;
	qsort(node->edges, nr, sizeof(*node->edges), compare_edges);
	node->nr = 0;
	for (uint32_t i = 0; i < nr; i++) {
		struct edge *edge = &node->edges[node->nr];

		if (node->nr && edge[-1].node == node->edges[i].node)
			continue;
		edge->node = node->edges[i].node;
		node->nr++;
		collect_rows(parts, nr_rows, edge->node, diagram->set);
		diagram_spend(diagram, parts->nr_named + diagram->set->nr);
		edge->rows = intern_set(diagram);
	}
	return intern_node(diagram);
}

/* Whether it is already certain that both sets decide every packet alike. */
static bool no_difference(const struct diagram *diagram, const struct box_list *list)
{
	uint32_t only = DFW_ACTION_PASS;
	bool changed = false, several = false;

	for (uint32_t i = 0; i < list->nr; i++) {
		const uint32_t outcome = diagram->boxes->outcomes[list->rules[i]];

		changed |= diagram->changed[list->rules[i]];
		if (outcome == DFW_ACTION_PASS)
			continue;
		several |= only != DFW_ACTION_PASS && only != outcome;
		only = outcome;
	}
	return !changed || !several;
}

/* Returns the leaf with the two deciding rules, or 0 if their outcomes are equal. By now the list
 * has, for each rule set, only `pass` rules followed by the deciding rule. */
static uint32_t make_leaf(struct diagram *diagram, const struct box_list *list)
{
	uint32_t rules[2] = {list->rules[list->nr_first - 1], list->rules[list->nr - 1]};

	if (diagram->boxes->outcomes[rules[0]] == diagram->boxes->outcomes[rules[1]])
		return 0;
	diagram->node->nr = 1;
	diagram->node->edges[0] = (struct edge){rules[0], rules[1]};
	return intern_node(diagram);
}

static bool accepts_any(const struct box_dimension *dimension, const struct box_list *list,
			uint32_t row)
{
	for (uint32_t i = 0; i < list->nr; i++)
		if (box_accepts(dimension, row, list->rules[i]))
			return true;
	return false;
}

static uint32_t visit_level(struct diagram *diagram, enum box_level level, struct box_list *list);

static void visit_parts(struct diagram *diagram, enum box_level level, const struct box_list *list)
{
	const struct box_dimension *dimension =
		boxes_dimension(diagram->boxes, diagram->protocol, level);
	struct box_list *news = diagram->news[level], *next = diagram->lists[level + 1];
	struct box_parts *parts = &diagram->parts[level];
	size_t work = boxes_part(dimension, list, parts);

	news->nr = 0;
	for (uint32_t i = 0; i < list->nr; i++)
		if (diagram->changed[list->rules[i]])
			news->rules[news->nr++] = list->rules[i];
	for (uint32_t part = 0; part < parts->nr; part++) {
		parts->child[part] = 0;
		work += 1 + news->nr / 4;
		if ((part == 0 && !parts->rows_of_first) ||
		    !accepts_any(dimension, news, parts->row[part]))
			continue;
		work += list->nr;
		boxes_narrow(diagram->boxes, diagram->protocol, level, list, parts->row[part], 1,
			     next);
		parts->child[part] = visit_level(diagram, level + 1, next);
	}
	diagram_spend(diagram, work);
}

/* Builds the part of the decision diagram for the rules that can still match, and returns its
 * node. */
static uint32_t visit_level(struct diagram *diagram, enum box_level level, struct box_list *list)
{
	uint64_t key[2];
	size_t known;

	if (no_difference(diagram, list))
		return 0;
	if (level == diagram->boxes->last)
		return make_leaf(diagram, list);
	if (!*diagram->work || diagram->bytes > MAX_BYTES) {
		diagram->found->cut = true;
		return 0;
	}
	list->level = level;
	if (level < BOX_REMOTE)
		list->level += (uint32_t)diagram->protocol * BOX_LEVELS;
	box_list_key(list, key);
	diagram->bytes += 2 * sizeof(key);
	known = (size_t)hash_table_find(&diagram->nodes_by_list, key, sizeof(key));
	if (!known) {
		visit_parts(diagram, level, list);
		known = (size_t)make_diagram_node(diagram, level) + 1;
		hash_table_add(diagram->arena, &diagram->nodes_by_list,
			       arena_copy(diagram->arena, key, sizeof(key)), sizeof(key),
			       (void *)known);
	}
	return (uint32_t)(known - 1);
}

/* ---- Boxes ----------------------------------------------------------------------------------- */

/* Returns the union of two sets of services. They are disjoint, because they come from one node. */
static const struct row_set *join_services(struct diagram *diagram, const struct row_set *some,
					   const struct row_set *more)
{
	const uint32_t nr_rows = diagram->boxes->services[diagram->protocol].nr_rows;
	struct arena *scratch = &diagram->boxes->scratch;
	bool *in = row_set_spread(some, nr_rows, scratch);
	const bool *also = row_set_spread(more, nr_rows, scratch);
	struct row_set *joint = diagram->set;
	uint32_t nr = 0, id;

	for (uint32_t row = 0; row < nr_rows; row++)
		nr += in[row] |= also[row];
	joint->inverted = nr > nr_rows / 2;
	joint->nr = 0;
	for (uint32_t row = 0; row < nr_rows; row++)
		if (in[row] != joint->inverted)
			joint->rows[joint->nr++] = row;
	arena_free(scratch);
	id = intern_set(diagram);
	return diagram->sets.items[id];
}

static void add_box(struct diagram *diagram, const struct edge *leaf)
{
	struct diff_boxes *found = diagram->found;
	const struct row_set *const *path = diagram->path, **services;
	/* Boxes that differ only in their services are merged. */
	struct diff_box box = {
		.sources = path[BOX_SOURCE],
		.remote = path[BOX_REMOTE],
		.local = path[BOX_LOCAL],
		.fields = path[BOX_FIELDS],
		.time = path[BOX_TIME],
		.rules = {leaf->rows, leaf->node},
		.protocol = row_set_all(path[BOX_SOURCE]) ? BOX_TCP : diagram->protocol,
	};
	uint32_t id;

	hash_table_number(diagram->arena, &diagram->known_boxes, &box,
			  offsetof(struct diff_box, protocol) + sizeof(box.protocol), &id);
	if (id >= DIFF_MAX_BOXES) {
		found->cut = true;
		return;
	}
	if (id == found->boxes.nr)
		*list_push(&found->arena, &found->boxes) = box;
	services = &found->boxes.items[id].services[diagram->protocol];
	if (*services)
		*services = join_services(diagram, *services, path[BOX_SERVICE]);
	else
		*services = path[BOX_SERVICE];
}

static void unfold(struct diagram *diagram, enum box_level level, uint32_t id)
{
	const struct node *node = diagram->nodes.items[id - 1];

	if (level == diagram->boxes->last) {
		add_box(diagram, &node->edges[0]);
		return;
	}
	for (uint32_t i = 0; i < node->nr; i++) {
		if (diagram->found->cut && diagram->found->boxes.nr == DIFF_MAX_BOXES)
			return;
		diagram->path[level] = diagram->sets.items[node->edges[i].rows];
		unfold(diagram, level + 1, node->edges[i].node);
	}
}

bool *row_set_spread(const struct row_set *set, uint32_t nr_rows, struct arena *arena)
{
	bool *rows = arena_new(arena, bool, nr_rows + 1);

	memset(rows, set->inverted, nr_rows * sizeof(*rows));
	for (uint32_t i = 0; i < set->nr; i++)
		rows[set->rows[i]] = !set->inverted;
	return rows;
}

/* ---- All ------------------------------------------------------------------------------------- */

static void init_walk(struct diagram *diagram)
{
	struct boxes *boxes = diagram->boxes;
	const size_t rows = boxes->max_rows;

	diagram->changed = arena_new(diagram->arena, bool, boxes->nr_rules);
	diagram->set =
		arena_alloc(diagram->arena, sizeof(*diagram->set) + (rows + 1) * sizeof(uint32_t));
	diagram->node = arena_alloc(diagram->arena,
				    sizeof(*diagram->node) + (rows + 2) * sizeof(struct edge));
	diagram->lists[BOX_LEVELS] = boxes_new_list(boxes);
	for (size_t level = 0; level < BOX_LEVELS; level++) {
		diagram->lists[level] = boxes_new_list(boxes);
		diagram->news[level] = boxes_new_list(boxes);
		boxes_init_parts(boxes, &diagram->parts[level]);
	}
	find_changed(diagram);
}

void diff_walk(struct boxes *boxes, size_t *work, struct diff_boxes *found)
{
	struct diagram diagram = {
		.boxes = boxes, .found = found, .arena = &found->scratch, .work = work};

	*found = (struct diff_boxes){};
	init_walk(&diagram);
	for (diagram.protocol = 0; diagram.protocol < BOX_PROTOCOLS; diagram.protocol++) {
		uint32_t id;

		boxes_all(boxes, diagram.protocol, 1, diagram.lists[0]);
		id = visit_level(&diagram, BOX_SERVICE, diagram.lists[0]);
		if (id)
			unfold(&diagram, BOX_SERVICE, id);
	}
	arena_free(&found->scratch);
}

void diff_boxes_free(struct diff_boxes *found)
{
	arena_free(&found->scratch);
	arena_free(&found->arena);
}
