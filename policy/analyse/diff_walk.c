// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "diff_walk.h"
#include "hash.h"
#include "hash_table.h"
#include "util.h"

/* The memory limit of a diff. */
#define MAX_BYTES (512U << 20)

/* An edge of the decision diagram leads from rows of one level to a node of the next. The edge of a
 * leaf holds the two deciding rules instead. Equal nodes are shared; node 0 means "no
 * difference". */
struct edge {
	uint32_t rows; /* index of a row set */
	uint32_t node;
};

struct node {
	uint32_t nr;
	struct edge edges[];
};

struct diagram {
	struct boxes *boxes;
	struct diff_boxes *found;
	struct arena arena; /* holds the diagram */
	bool *changed;	    /* by rule: the other set has no equal rule in the same order */
	struct hash_table nodes_by_list;
	struct hash_table nodes_by_edges;
	struct {
		struct node **items;
		size_t nr;
		size_t capacity;
	} nodes;
	struct hash_table sets_by_rows;
	struct {
		struct row_set **items;
		size_t nr;
		size_t capacity;
	} sets;
	struct box_list *lists[BOX_LEVELS + 1];
	struct box_list *news[BOX_LEVELS]; /* the changed rules of each list */
	struct box_parts parts[BOX_LEVELS];
	struct row_set *set; /* scratch, with space for all rows */
	struct node *node;   /* scratch, likewise */
	size_t *work;
	size_t bytes;
	enum box_protocol protocol;
};

/* ---- Which rules are new --------------------------------------------------------------------- */

/* Two rules are equal if their packets, their actions and the reach of a `pass` are equal. */
struct likeness {
	uint32_t rests[BOX_PROTOCOLS];
	uint32_t action;
	uint32_t tier;
};

struct twins {
	uint32_t first; /* the second set's first unpaired rule; REGION_NONE: none */
	uint32_t last;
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

static struct likeness *likeness(struct diagram *diagram, struct arena *arena, uint32_t rule,
				 bool tiers)
{
	struct likeness *like = arena_alloc(arena, sizeof(*like));

	if (!like)
		return NULL;
	for (int i = 0; i < BOX_PROTOCOLS; i++)
		like->rests[i] = diagram->boxes->services[i].rest[rule];
	like->action = boxes_rule(diagram->boxes, rule)->action;
	like->tier = tiers ? tier_of(boxes_rule(diagram->boxes, rule)) : 0;
	return like;
}

/* Pairs equal rules. The longest sequence of pairs that is in order in both sets counts as
 * unchanged. */
static int find_changed(struct diagram *diagram)
{
	_cleanup_(arena_free) struct arena arena = {0};
	const struct boxes *boxes = diagram->boxes;
	uint32_t *next = arena_alloc(&arena, boxes->nr_rules * sizeof(*next));
	uint32_t *twin = arena_alloc(&arena, boxes->nr_rules * sizeof(*twin));
	uint32_t *ends = arena_alloc(&arena, (boxes->nr_rules + 1) * sizeof(*ends));
	uint32_t *before = arena_alloc(&arena, boxes->nr_rules * sizeof(*before));
	bool tiers = has_pass(boxes);
	struct hash_table known = {0};
	uint32_t longest = 0;

	if (!next || !twin || !ends || !before)
		return -ENOMEM;
	memset(diagram->changed, true, boxes->nr_rules);
	for (uint32_t rule = boxes->first[1]; rule < boxes->end[1]; rule++) {
		struct likeness *like = likeness(diagram, &arena, rule, tiers);
		struct twins *new = arena_alloc(&arena, sizeof(*new)), *twins;

		twins = like && new ? table_add(&arena, &known, like, sizeof(*like), new) : NULL;
		if (!twins)
			return -ENOMEM;
		next[rule] = REGION_NONE;
		if (twins == new)
			twins->first = rule;
		else
			next[twins->last] = rule;
		twins->last = rule;
	}
	/* ends[n]: among the rules that end a sequence of n + 1 pairs, the one with the earliest
	 * twin. */
	for (uint32_t rule = boxes->first[0]; rule < boxes->end[0]; rule++) {
		struct likeness *like = likeness(diagram, &arena, rule, tiers);
		struct twins *twins;
		uint32_t low = 0, high = longest;

		if (!like)
			return -ENOMEM;
		twins = table_find(&known, like, sizeof(*like));
		if (!twins || twins->first == REGION_NONE)
			continue;
		twin[rule] = twins->first;
		twins->first = next[twins->first];
		while (low < high) {
			uint32_t middle = low + (high - low) / 2;

			if (twin[ends[middle]] < twin[rule])
				low = middle + 1;
			else
				high = middle;
		}
		before[rule] = low ? ends[low - 1] : REGION_NONE;
		ends[low] = rule;
		longest += low == longest;
	}
	for (uint32_t rule = longest ? ends[longest - 1] : REGION_NONE; rule != REGION_NONE;
	     rule = before[rule])
		diagram->changed[rule] = diagram->changed[twin[rule]] = false;
	return 0;
}

/* ---- The diagram ----------------------------------------------------------------------------- */

/* Finds or stores a copy of `set`, which is the caller's scratch. *id receives its index. */
static int intern_set(struct diagram *diagram, const struct row_set *set, uint32_t *id)
{
	size_t bytes = sizeof(*set) + set->nr * sizeof(*set->rows);
	void *found = table_find(&diagram->sets_by_rows, set, bytes);
	struct row_set **slot, *kept;

	if (!found) {
		kept = arena_alloc(&diagram->found->arena, bytes);
		slot = list_push(&diagram->arena, &diagram->sets);
		if (!kept || !slot)
			return -ENOMEM;
		memcpy(kept, set, bytes);
		*slot = kept;
		diagram->bytes += bytes;
		found = table_add(&diagram->arena, &diagram->sets_by_rows, kept, bytes,
				  (void *)diagram->sets.nr);
		if (!found)
			return -ENOMEM;
	}
	*id = (uint32_t)((size_t)found - 1);
	return 0;
}

/* The rows whose parts lead to `node`, in whichever form is shorter. */
static void collect_rows(const struct box_parts *parts, uint32_t nr_rows, uint32_t node,
			 struct row_set *set)
{
	bool unnamed = parts->child[0] == node;
	uint32_t size = unnamed ? parts->rows_of_first : 0;

	for (uint32_t i = 0; i < parts->nr_named; i++)
		size += parts->child[parts->part_of[parts->named[i]]] == node;
	set->inverted = size > nr_rows / 2;
	set->nr = 0;
	/* The unnamed rows are either all in the set or all outside it. */
	for (uint32_t i = 0; i < (set->inverted == unnamed ? parts->nr_named : nr_rows); i++) {
		uint32_t row = set->inverted == unnamed ? parts->named[i] : i;

		if ((parts->child[parts->part_of[row]] == node) != set->inverted)
			set->rows[set->nr++] = row;
	}
}

static int intern_node(struct diagram *diagram, const struct node *node, uint32_t *id)
{
	size_t bytes = sizeof(*node) + node->nr * sizeof(*node->edges);
	void *found = table_find(&diagram->nodes_by_edges, node, bytes);
	struct node **slot, *kept;

	if (!found) {
		kept = arena_alloc(&diagram->arena, bytes);
		slot = list_push(&diagram->arena, &diagram->nodes);
		if (!kept || !slot)
			return -ENOMEM;
		memcpy(kept, node, bytes);
		*slot = kept;
		diagram->bytes += bytes;
		found = table_add(&diagram->arena, &diagram->nodes_by_edges, kept, bytes,
				  (void *)diagram->nodes.nr);
		if (!found)
			return -ENOMEM;
	}
	*id = (uint32_t)(size_t)found;
	return 0;
}

static int compare_numbers(const void *a, const void *b)
{
	uint32_t left = *(const uint32_t *)a, right = *(const uint32_t *)b;

	return (left > right) - (left < right);
}

static int compare_edges(const void *a, const void *b)
{
	return compare_numbers(&((const struct edge *)a)->node, &((const struct edge *)b)->node);
}

static void diagram_spend(struct diagram *diagram, size_t work)
{
	*diagram->work -= work < *diagram->work ? work : *diagram->work;
}

static int make_diagram_node(struct diagram *diagram, enum box_level level, uint32_t *id)
{
	uint32_t nr_rows = boxes_dimension(diagram->boxes, diagram->protocol, level)->nr_rows,
		 nr = 0;
	const struct box_parts *parts = &diagram->parts[level];
	struct node *node = diagram->node;
	int r = 0;

	*id = 0;
	for (uint32_t part = 0; part < parts->nr; part++)
		if (parts->child[part])
			node->edges[nr++].node = parts->child[part];
	if (!nr)
		return 0;
	qsort(node->edges, nr, sizeof(*node->edges), compare_edges);
	node->nr = 0;
	for (uint32_t i = 0; i < nr && r == 0; i++) {
		struct edge *edge = &node->edges[node->nr];

		if (node->nr && edge[-1].node == node->edges[i].node)
			continue;
		edge->node = node->edges[i].node;
		node->nr++;
		collect_rows(parts, nr_rows, edge->node, diagram->set);
		diagram_spend(diagram, parts->nr_named + diagram->set->nr);
		r = intern_set(diagram, diagram->set, &edge->rows);
	}
	return r < 0 ? r : intern_node(diagram, node, id);
}

/* Whether it is already certain that both sets decide every packet alike. */
static bool no_difference(const struct diagram *diagram, const struct box_list *list)
{
	enum dfw_action only = DFW_ACTION_PASS;
	bool changed = false, several = false;

	for (uint32_t i = 0; i < list->nr; i++) {
		enum dfw_action action = boxes_rule(diagram->boxes, list->rules[i])->action;

		changed |= diagram->changed[list->rules[i]];
		if (action == DFW_ACTION_PASS)
			continue;
		several |= only != DFW_ACTION_PASS && only != action;
		only = action;
	}
	return !changed || !several;
}

/* After the last level, each set's last rule is its only rule that is not a `pass`. */
static int make_leaf(struct diagram *diagram, const struct box_list *list, uint32_t *id)
{
	uint32_t rules[2] = {list->rules[list->nr_first - 1], list->rules[list->nr - 1]};
	*id = 0;
	if (boxes_rule(diagram->boxes, rules[0])->action ==
	    boxes_rule(diagram->boxes, rules[1])->action)
		return 0;
	diagram->node->nr = 1;
	diagram->node->edges[0] = (struct edge){rules[0], rules[1]};
	return intern_node(diagram, diagram->node, id);
}

static bool accepts_any(const struct box_dimension *dimension, const struct box_list *list,
			uint32_t row)
{
	for (uint32_t i = 0; i < list->nr; i++)
		if (box_accepts(dimension, row, list->rules[i]))
			return true;
	return false;
}

static int visit_level(struct diagram *diagram, enum box_level level, struct box_list *list,
		       uint32_t *id);

static int visit_parts(struct diagram *diagram, enum box_level level, const struct box_list *list)
{
	const struct box_dimension *dimension =
		boxes_dimension(diagram->boxes, diagram->protocol, level);
	struct box_list *news = diagram->news[level], *next = diagram->lists[level + 1];
	struct box_parts *parts = &diagram->parts[level];
	size_t work = boxes_part(dimension, list, parts);
	int r = 0;

	news->nr = 0;
	for (uint32_t i = 0; i < list->nr; i++)
		if (diagram->changed[list->rules[i]])
			news->rules[news->nr++] = list->rules[i];
	for (uint32_t part = 0; part < parts->nr && r == 0; part++) {
		parts->child[part] = 0;
		work += 1 + news->nr / 4;
		if ((part == 0 && !parts->rows_of_first) ||
		    !accepts_any(dimension, news, parts->row[part]))
			continue;
		work += list->nr;
		boxes_narrow(diagram->boxes, diagram->protocol, level, list, parts->row[part], 1,
			     next);
		r = visit_level(diagram, level + 1, next, &parts->child[part]);
	}
	diagram_spend(diagram, work);
	return r;
}

/* The cache key of a list: two 64-bit hashes, since the lists themselves would fill the memory. */
static uint64_t *list_key(struct diagram *diagram, enum box_level level, struct box_list *list)
{
	uint64_t *key = arena_alloc(&diagram->arena, 2 * sizeof(*key));

	list->level = level < BOX_REMOTE ? level + (uint32_t)diagram->protocol * BOX_LEVELS : level;
	if (!key)
		return NULL;
	key[0] = hash_bytes(0x6466772d64696666ULL, list, box_list_bytes(list));
	key[1] = hash_bytes(0x6f6620726f777321ULL, list, box_list_bytes(list));
	diagram->bytes += 4 * sizeof(*key);
	return key;
}

static int visit_level(struct diagram *diagram, enum box_level level, struct box_list *list,
		       uint32_t *id)
{
	uint64_t *key;
	void *found;
	int r;

	*id = 0;
	if (no_difference(diagram, list))
		return 0;
	if (level == diagram->boxes->last)
		return make_leaf(diagram, list, id);
	if (!*diagram->work || diagram->bytes > MAX_BYTES) {
		diagram->found->cut = true;
		return 0;
	}
	key = list_key(diagram, level, list);
	if (!key)
		return -ENOMEM;
	found = table_find(&diagram->nodes_by_list, key, 2 * sizeof(*key));
	if (!found) {
		r = visit_parts(diagram, level, list);
		if (r == 0)
			r = make_diagram_node(diagram, level, id);
		if (r < 0)
			return r;
		found = table_add(&diagram->arena, &diagram->nodes_by_list, key, 2 * sizeof(*key),
				  (void *)(size_t)(*id + 1));
	}
	*id = (uint32_t)((size_t)found - 1);
	return found ? 0 : -ENOMEM;
}

/* ---- Boxes ----------------------------------------------------------------------------------- */

/* Boxes with the same key differ only in their services, and are merged. */
struct box_key {
	const struct row_set *sources;
	const struct row_set *remote;
	const struct row_set *local;
	const struct row_set *fields;
	const struct row_set *time;
	uint32_t protocol; /* only if source ports are restricted */
	uint32_t rules[2];
	uint32_t zero;
};

struct unfolding {
	struct diagram *diagram;
	struct hash_table by_key;
	const struct row_set *path[BOX_LEVELS];
};

/* Adds the services `more` to *place. Both are disjoint, because they come from one node. */
static int join_services(struct unfolding *unfolding, const struct row_set **place,
			 const struct row_set *more)
{
	struct diagram *diagram = unfolding->diagram;
	uint32_t nr_rows = diagram->boxes->services[diagram->protocol].nr_rows, nr = 0, id;
	_cleanup_free_ bool *in = calloc(nr_rows + 1, sizeof(*in));
	_cleanup_free_ bool *also = calloc(nr_rows + 1, sizeof(*also));
	_cleanup_free_ struct row_set *joint =
		calloc(1, sizeof(*joint) + (nr_rows + 1) * sizeof(*joint->rows));
	int r;

	if (!*place) {
		*place = more;
		return 0;
	}
	if (!in || !also || !joint)
		return -ENOMEM;
	row_set_spread(*place, nr_rows, in);
	row_set_spread(more, nr_rows, also);
	for (uint32_t row = 0; row < nr_rows; row++)
		nr += in[row] |= also[row];
	joint->inverted = nr > nr_rows / 2;
	for (uint32_t row = 0; row < nr_rows; row++)
		if (in[row] != joint->inverted)
			joint->rows[joint->nr++] = row;
	r = intern_set(diagram, joint, &id);
	if (r == 0)
		*place = diagram->sets.items[id];
	return r;
}

static int add_box(struct unfolding *unfolding, const uint32_t *rules)
{
	struct diagram *diagram = unfolding->diagram;
	struct diff_boxes *found = diagram->found;
	const struct row_set *const *path = unfolding->path;
	struct box_key *key = arena_alloc(&diagram->arena, sizeof(*key));
	struct diff_box *box, **slot;

	if (!key)
		return -ENOMEM;
	*key = (struct box_key){
		.sources = path[BOX_SOURCE],
		.remote = path[BOX_REMOTE],
		.local = path[BOX_LOCAL],
		.fields = path[BOX_FIELDS],
		.time = path[BOX_TIME],
		.protocol = row_set_all(path[BOX_SOURCE]) ? 0 : (uint32_t)diagram->protocol,
		.rules = {rules[0], rules[1]},
	};
	box = table_find(&unfolding->by_key, key, sizeof(*key));
	if (!box) {
		if (found->boxes.nr == DIFF_MAX_BOXES) {
			found->cut = true;
			return 0;
		}
		box = arena_alloc(&found->arena, sizeof(*box));
		slot = list_push(&found->arena, &found->boxes);
		if (!box || !slot ||
		    !table_add(&diagram->arena, &unfolding->by_key, key, sizeof(*key), box))
			return -ENOMEM;
		*slot = box;
		*box = (struct diff_box){
			.protocol = diagram->protocol,
			.sources = key->sources,
			.remote = key->remote,
			.local = key->local,
			.fields = key->fields,
			.time = key->time,
			.rules = {rules[0], rules[1]},
		};
	}
	return join_services(unfolding, &box->services[diagram->protocol], path[BOX_SERVICE]);
}

static int unfold(struct unfolding *unfolding, enum box_level level, uint32_t id)
{
	struct diagram *diagram = unfolding->diagram;
	const struct node *node = diagram->nodes.items[id - 1];
	int r = 0;

	if (level == diagram->boxes->last)
		return add_box(unfolding,
			       (const uint32_t[]){node->edges[0].rows, node->edges[0].node});
	for (uint32_t i = 0; i < node->nr && r == 0; i++) {
		if (diagram->found->cut && diagram->found->boxes.nr == DIFF_MAX_BOXES)
			return 0;
		unfolding->path[level] = diagram->sets.items[node->edges[i].rows];
		r = unfold(unfolding, level + 1, node->edges[i].node);
	}
	return r;
}

void row_set_spread(const struct row_set *set, uint32_t nr_rows, bool *rows)
{
	memset(rows, set->inverted, nr_rows * sizeof(*rows));
	for (uint32_t i = 0; i < set->nr; i++)
		rows[set->rows[i]] = !set->inverted;
}

/* ---- All ------------------------------------------------------------------------------------- */

static int init_walk(struct diagram *diagram)
{
	struct boxes *boxes = diagram->boxes;
	size_t rows = boxes_max_rows(boxes);
	int r = 0;

	diagram->changed =
		arena_alloc(&diagram->arena, boxes->nr_rules * sizeof(*diagram->changed));
	if (!diagram->changed)
		return -ENOMEM;
	diagram->set =
		arena_alloc(&diagram->arena, sizeof(*diagram->set) + (rows + 1) * sizeof(uint32_t));
	diagram->node = arena_alloc(&diagram->arena,
				    sizeof(*diagram->node) + (rows + 2) * sizeof(struct edge));
	diagram->lists[BOX_LEVELS] = boxes_new_list(boxes);
	if (!diagram->set || !diagram->node || !diagram->lists[BOX_LEVELS])
		return -ENOMEM;
	for (size_t level = 0; level < BOX_LEVELS && r == 0; level++) {
		diagram->lists[level] = boxes_new_list(boxes);
		diagram->news[level] = boxes_new_list(boxes);
		r = diagram->lists[level] && diagram->news[level]
			    ? boxes_init_parts(boxes, &diagram->parts[level])
			    : -ENOMEM;
	}
	return r < 0 ? r : find_changed(diagram);
}

int diff_walk(struct boxes *boxes, size_t *work, struct diff_boxes *found)
{
	struct diagram diagram = {.boxes = boxes, .found = found, .work = work};
	struct unfolding unfolding = {.diagram = &diagram};
	int r;

	*found = (struct diff_boxes){};
	r = init_walk(&diagram);
	for (int protocol = 0; protocol < BOX_PROTOCOLS && r == 0; protocol++) {
		uint32_t id;

		diagram.protocol = (enum box_protocol)protocol;
		boxes_all(boxes, diagram.protocol, 1, diagram.lists[0]);
		r = visit_level(&diagram, BOX_SERVICE, diagram.lists[0], &id);
		if (r == 0 && id)
			r = unfold(&unfolding, BOX_SERVICE, id);
	}
	arena_free(&diagram.arena);
	return r;
}

void diff_boxes_free(struct diff_boxes *found)
{
	arena_free(&found->arena);
}
