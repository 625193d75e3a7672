// SPDX-License-Identifier: GPL-2.0
/* Represents rules as boxes in the space of all packets, for diff and lint.
 *
 * Both look for packets that particular rules decide. Their search fixes one packet field (level)
 * at a time, such as the service or the remote address, and keeps the rules that still match. A
 * rule's box is the set of values that it matches on each level.
 *
 * Values are merged in three steps. A class has the addresses or ports that the whole policy treats
 * alike. A row has the classes that a rule set, one vport's rules for one direction, treats alike.
 * A part has the rows that the still matching rules treat alike. A rule's column lists its rows. A
 * rule is shadowed, or hidden, if earlier rules match all that it does on the levels not yet
 * fixed. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "policy/analyse/boxes.h"
#include "common/base/hash.h"
#include "common/base/hash_table.h"
#include "policy/language/text_write.h"
#include "common/base/util.h"

/* Returns the number of the next rule, which skips the padding after a rule set. */
static uint32_t rule_after(const struct boxes *boxes, uint32_t rule)
{
	if (rule + 1 == boxes->end[0] || rule + 1 == boxes->end[1])
		return (rule / 64 + 1) * 64;
	return rule + 1;
}

/* ---- Rows ------------------------------------------------------------------------------------ */

#define MAX_NAMED_ROWS 65536

/* Identifies a row by its compiled rule bitmaps in both rule sets. Equal bitmaps are stored once,
 * so it is enough to compare references. */
struct row_key {
	/* a rule matches if any of these bitmaps has its bit */
	struct dfw_row_ref refs[2][1 + REGION_NAMES];
};

/* ORs a compiled rule bitmap into `bits`, and sets the bit of the default rule. */
static void read_row(const struct compiled_ruleset *ruleset, const struct dfw_row_ref *ref,
		     uint64_t *bits)
{
	const uint32_t nr = ruleset->header.nr_rules, shift = ruleset->header.span_shift;

	if (row_has_every_rule(ref)) {
		memset(bits, 0xff, nr / 64 * sizeof(*bits));
		bits[nr / 64] |= (1ULL << nr % 64) - 1;
	} else {
		for (uint32_t n = 0; n * DFW_CHUNK_RULES < nr; n++) {
			const uint32_t word = n * DFW_CHUNK_WORDS;
			const struct dfw_row_chunk *chunk;

			if (!(dfw_row_spans(ref) >> (n >> shift) & 1))
				continue;
			chunk = &ruleset->chunks[dfw_row_chunk_index(ref, shift, n)];
			for (uint32_t i = 0; i < DFW_CHUNK_WORDS && word + i <= nr / 64; i++)
				bits[word + i] |= chunk->words[i];
		}
	}
	bits[nr / 64] |= 1ULL << nr % 64;
}

void ruleset_add_row(const struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
		     uint32_t class, uint64_t *bits)
{
	const struct dfw_row_ref ref = ruleset_row_ref(ruleset, dimension, class);

	read_row(ruleset, &ref, bits);
}

bool ruleset_row_has(const struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
		     uint32_t class, uint32_t slot)
{
	const struct dfw_row_ref ref = ruleset_row_ref(ruleset, dimension, class);
	const uint32_t n = slot / DFW_CHUNK_RULES, shift = ruleset->header.span_shift;
	const struct dfw_row_chunk *chunk;

	if (row_has_every_rule(&ref))
		return true;
	if (!(dfw_row_spans(&ref) >> (n >> shift) & 1))
		return false;
	chunk = &ruleset->chunks[dfw_row_chunk_index(&ref, shift, n)];
	return chunk->words[slot % DFW_CHUNK_RULES / 64] >> slot % 64 & 1;
}

/* Reads the rule bitmap of an address class and those of its host names. Only a rule with `fqdn`
 * can match by name. */
static void read_rows(const struct boxes *boxes, size_t which, const struct dfw_row_ref *refs,
		      uint64_t *bits)
{
	for (size_t k = 1; k <= REGION_NAMES && boxes->names[which]; k++)
		read_row(boxes->rulesets[which], &refs[k], bits);
	for (size_t word = 0;
	     boxes->names[which] && word <= boxes->rulesets[which]->header.nr_rules / 64; word++)
		bits[word] &= boxes->names[which][word];
	read_row(boxes->rulesets[which], &refs[0], bits);
}

struct row_keys {
	LIST_OF(struct row_key);
	struct hash_table known;
};

/* Returns the number of the row with this key, which is added if it is new. */
static uint32_t number_row(struct boxes *boxes, struct row_keys *keys, const struct row_key *key)
{
	const struct dfw_row_ref short_key[2] = {key->refs[0][0], key->refs[1][0]};
	const bool has_names = boxes->names[0] || boxes->names[1];
	uint32_t row;
	bool is_new;

	if (has_names)
		is_new = hash_table_number(&boxes->scratch, &keys->known, key, sizeof(*key), &row);
	else
		is_new = hash_table_number(&boxes->scratch, &keys->known, short_key,
					   sizeof(short_key), &row);
	if (is_new)
		*list_push(&boxes->scratch, keys) = *key;
	return row;
}

static struct row_key key_of_class(const struct boxes *boxes, const struct joint_class *joint,
				   enum dfw_dimension dimension)
{
	struct row_key key = {};

	for (size_t i = 0; i < 2 && boxes->rulesets[i]; i++) {
		key.refs[i][0] = ruleset_row_ref(boxes->rulesets[i], dimension, joint->classes[i]);
		for (size_t k = 0; k < REGION_NAMES && joint->names[i][k] && boxes->names[i]; k++)
			key.refs[i][1 + k] =
				ruleset_row_ref(boxes->rulesets[i], dimension, joint->names[i][k]);
	}
	return key;
}

static const struct joint_class *joint_classes_of(const struct regions *regions,
						  enum dfw_dimension dimension)
{
	if (dimension < DFW_DIM_L4)
		return regions->address_classes.items;
	return regions->value_classes.items;
}

/* Merges the classes that have equal rule bitmaps into one row. `rulesets` has one for each slot of
 * the subset. */
static struct box_classes find_rows(struct boxes *boxes, const struct class_subset *subset,
				    const struct compiled_ruleset *const *rulesets,
				    enum dfw_dimension dimension, struct row_keys *keys)
{
	const struct joint_class *joint = joint_classes_of(boxes->regions, dimension);
	struct box_classes classes = {
		.subset = subset,
		.split = class_index_split(&boxes->arena, subset->index, rulesets, dimension)};

	classes.items = class_split_items(&boxes->arena, &classes.split);
	classes.rows = arena_new(&boxes->arena, uint32_t, classes.items.nr);
	for (size_t i = 0; i < classes.items.nr; i++) {
		const uint32_t class = subset->members.items[classes.items.items[i]];
		const struct row_key key = key_of_class(boxes, &joint[class], dimension);

		classes.rows[i] = number_row(boxes, keys, &key);
	}
	return classes;
}

uint32_t box_row_of(const struct box_classes *classes, uint32_t class)
{
	uint32_t item = CLASS_INDEX_NONE;

	if (classes->subset)
		item = numbers_find(&classes->subset->members, class);
	if (item == CLASS_INDEX_NONE)
		return REGION_NONE;
	item = class_split_find(&classes->split, item);
	return classes->rows[numbers_find(&classes->items, item)];
}

/* A name may resolve to any address, and a rule for that address may come before or after a rule
 * for the name. So each row of names is combined with each row of addresses. */
static void find_named_rows(struct boxes *boxes, struct row_keys *keys)
{
	const struct compiled_ruleset *rulesets[2 * REGION_NAMES];
	const uint32_t nr_addresses = (uint32_t)keys->nr;
	struct u32_list rows = {};
	size_t nr_alone;

	for (size_t slot = 0; slot < ARRAY_SIZE(rulesets); slot++)
		rulesets[slot] = boxes->rulesets[slot / REGION_NAMES];
	boxes->named = find_rows(boxes, &boxes->regions->names, rulesets, DFW_DIM_REMOTE, keys);
	boxes->nr_address_rows = nr_addresses;
	nr_alone = keys->nr;
	for (size_t name = nr_addresses; name < nr_alone; name++) {
		struct row_key key = keys->items[name];

		boxes->cut = rows.nr > MAX_NAMED_ROWS;
		if (boxes->cut)
			break;
		for (uint32_t address = 0; address < nr_addresses; address++) {
			key.refs[0][0] = keys->items[address].refs[0][0];
			key.refs[1][0] = keys->items[address].refs[1][0];
			*list_push(&boxes->arena, &rows) = number_row(boxes, keys, &key);
		}
	}
	boxes->named_rows = rows;
}

uint32_t boxes_named_row(const struct boxes *boxes, uint32_t name_row, uint32_t address_row)
{
	const size_t nr_addresses = boxes->nr_address_rows;
	size_t at;

	/* No rule has that name. */
	if (name_row < nr_addresses)
		return address_row;
	at = (name_row - nr_addresses) * nr_addresses + address_row;
	return at < boxes->named_rows.nr ? boxes->named_rows.items[at] : REGION_NONE;
}

/* ---- Columns --------------------------------------------------------------------------------- */

/* Transposes a matrix of 64 x 64 bits (Warren, Hacker's Delight, 7-3). */
static void transpose(uint64_t *square)
{
	uint64_t mask = 0x00000000ffffffffULL;

	for (unsigned int width = 32; width; width >>= 1, mask ^= mask << width)
		for (unsigned int i = 0; i < 64; i = (i + width + 1) & ~width) {
			uint64_t swap = (square[i] >> width ^ square[i + width]) & mask;

			square[i + width] ^= swap;
			square[i] ^= swap << width;
		}
}

/* Returns for each rule its column: the bitmap of the rows that it matches. */
static uint64_t *read_columns(struct boxes *boxes, const struct row_keys *keys)
{
	const size_t words = boxes->nr_rules / 64, column_words = keys->nr / 64 + 1;
	uint64_t *columns =
		arena_alloc(&boxes->scratch, boxes->nr_rules * column_words * sizeof(*columns));
	uint64_t *block = arena_new(&boxes->scratch, uint64_t, 64 * words);

	for (size_t first = 0; first < keys->nr; first += 64) {
		memset(block, 0, 64 * words * sizeof(*block));
		for (size_t row = 0; row < 64 && first + row < keys->nr; row++)
			for (size_t i = 0; i < 2 && boxes->rulesets[i]; i++)
				read_rows(boxes, i, keys->items[first + row].refs[i],
					  &block[row * words + boxes->first[i] / 64]);
		for (size_t word = 0; word < words; word++) {
			uint64_t square[64], any = 0;

			for (size_t row = 0; row < 64; row++)
				any |= square[row] = block[row * words + word];
			if (!any)
				continue;
			transpose(square);
			for (size_t rule = 0; rule < 64; rule++)
				columns[(word * 64 + rule) * column_words + first / 64] =
					square[rule];
		}
	}
	return columns;
}

static void list_column(struct boxes *boxes, const struct box_dimension *dimension,
			const uint64_t *bits, size_t words, struct box_column *column)
{
	uint32_t accepted = 0, *rows;

	for (size_t word = 0; word < words; word++)
		accepted += (uint32_t)__builtin_popcountll(bits[word]);
	column->inverted = accepted > dimension->nr_rows / 2;
	rows = arena_alloc(&boxes->arena,
			   (column->inverted ? dimension->nr_rows - accepted : accepted) *
				   sizeof(*rows));
	column->rows = rows;
	for (size_t word = 0; word < words; word++) {
		uint64_t left = column->inverted ? ~bits[word] : bits[word];

		for (; left; left &= left - 1) {
			uint32_t row = (uint32_t)(word * 64 + (size_t)__builtin_ctzll(left));

			if (row < dimension->nr_rows)
				rows[column->nr++] = row;
		}
	}
}

static void fill_accepts(struct boxes *boxes, struct box_dimension *dimension)
{
	size_t words = dimension->nr_columns / 64 + 1, rows = dimension->nr_rows + 1;
	uint64_t *inverted;

	dimension->accept_words = words;
	dimension->accepts = arena_alloc(&boxes->arena, rows * words * sizeof(uint64_t));
	inverted = &dimension->accepts[dimension->nr_rows * words];
	for (uint32_t i = 0; i < dimension->nr_columns; i++)
		if (dimension->columns[i].inverted)
			inverted[i / 64] |= 1ULL << i % 64;
	for (size_t row = 0; row < dimension->nr_rows; row++)
		memcpy(&dimension->accepts[row * words], inverted, words * sizeof(uint64_t));
	for (uint32_t i = 0; i < dimension->nr_columns; i++)
		for (uint32_t j = 0; j < dimension->columns[i].nr; j++)
			dimension->accepts[dimension->columns[i].rows[j] * words + i / 64] ^=
				1ULL << i % 64;
}

/* Stores the dimension's distinct columns, and which one each rule has. `columns` holds, for each
 * rule, a bitmap of the rows that it matches. */
static void index_columns(struct boxes *boxes, const uint64_t *columns,
			  struct box_dimension *dimension)
{
	const size_t words = dimension->nr_rows / 64 + 1;
	struct hash_table known = {0};

	dimension->column_of = arena_new(&boxes->arena, uint32_t, boxes->nr_rules);
	dimension->columns = arena_new(&boxes->arena, struct box_column, boxes->nr_rules);
	for (uint32_t rule = 0; rule < boxes->nr_rules; rule = rule_after(boxes, rule)) {
		const uint64_t *bits = &columns[rule * words];

		if (hash_table_number(&boxes->scratch, &known, bits, words * sizeof(*bits),
				      &dimension->column_of[rule]))
			list_column(boxes, dimension, bits, words,
				    &dimension->columns[dimension->nr_columns++]);
	}
	fill_accepts(boxes, dimension);
	boxes->max_rows = MAX(boxes->max_rows, dimension->nr_rows);
	boxes->max_columns = MAX(boxes->max_columns, dimension->nr_columns);
}

static void build_box_dimension(struct boxes *boxes, const struct class_subset *subset,
				enum dfw_dimension source, struct box_dimension *dimension)
{
	struct row_keys keys = {};

	dimension->classes = find_rows(boxes, subset, boxes->rulesets, source, &keys);
	if (source == DFW_DIM_REMOTE && (boxes->names[0] || boxes->names[1]))
		find_named_rows(boxes, &keys);
	dimension->nr_rows = (uint32_t)keys.nr;
	index_columns(boxes, read_columns(boxes, &keys), dimension);
	arena_free(&boxes->scratch);
}

static void build_box_time(struct boxes *boxes)
{
	const struct timeline *timeline = &boxes->regions->timeline;
	const size_t words = timeline_words(timeline);
	uint64_t *columns =
		arena_alloc(&boxes->scratch, boxes->nr_rules * words * sizeof(*columns));

	for (size_t set = 0; set < 2; set++)
		for (uint32_t rule = boxes->first[set]; rule < boxes->end[set]; rule++)
			timeline_rows(timeline, set, boxes_rule(boxes, rule)->id, true,
				      &columns[rule * words]);
	boxes->time.nr_rows = timeline->nr_rows;
	index_columns(boxes, columns, &boxes->time);
}

/* Gives the same number to rules that have the same conditions on this level and below. */
static void build_rests(struct boxes *boxes, struct box_dimension *dimension,
			const struct box_dimension *below)
{
	struct hash_table known = {0};

	dimension->rest = arena_new(&boxes->arena, uint32_t, boxes->nr_rules);
	for (uint32_t rule = 0; rule < boxes->nr_rules; rule = rule_after(boxes, rule)) {
		const uint32_t key[2] = {dimension->column_of[rule], below ? below->rest[rule] : 0};
		const struct box_column *column = &dimension->columns[key[0]];

		if (column->inverted && column->nr == 0 && key[1] == 0)
			continue;
		hash_table_number(&boxes->scratch, &known, key, sizeof(key),
				  &dimension->rest[rule]);
		dimension->rest[rule]++;
	}
	boxes->max_rests = MAX(boxes->max_rests, (uint32_t)known.nr);
	arena_free(&boxes->scratch);
}

static void build_box_protocol(struct boxes *boxes, enum box_protocol protocol)
{
	struct box_dimension *services = &boxes->services[protocol];
	struct box_dimension *sources = &boxes->sources[protocol];

	build_box_dimension(boxes, &boxes->regions->services[protocol], DFW_DIM_L4, services);
	build_box_dimension(boxes, &boxes->regions->sources[protocol], DFW_DIM_SOURCE_PORT,
			    sources);
	build_rests(boxes, sources, &boxes->remote);
	build_rests(boxes, services, sources);
}

static void build_remote(struct boxes *boxes)
{
	for (size_t i = 0; i < 2 && boxes->rulesets[i]; i++)
		for (uint32_t k = 0, nr = boxes->rulesets[i]->header.nr_rules; k < nr; k++) {
			if (!(boxes->rulesets[i]->rules[k].flags & DFW_RULE_NAMES))
				continue;
			if (!boxes->names[i])
				boxes->names[i] = arena_alloc(&boxes->arena,
							      (nr / 64 + 1) * sizeof(uint64_t));
			boxes->names[i][k / 64] |= 1ULL << k % 64;
		}
	build_box_dimension(boxes, &boxes->regions->every_address, DFW_DIM_REMOTE, &boxes->remote);
}

struct meeting box_columns_meet(const struct box_dimension *dimension, const struct box_column *a,
				const struct box_column *b)
{
	uint32_t i = 0, j = 0, both = 0, only_a, only_b, neither;

	while (i < a->nr && j < b->nr) {
		uint32_t row = a->rows[i], other = b->rows[j];

		if (row == other)
			both++;
		if (row <= other)
			i++;
		if (other <= row)
			j++;
	}
	only_a = a->nr - both;
	only_b = b->nr - both;
	neither = dimension->nr_rows - both - only_a - only_b;
	if (a->inverted && b->inverted)
		return (struct meeting){neither, only_b, only_a};
	if (a->inverted)
		return (struct meeting){only_b, neither, both};
	if (b->inverted)
		return (struct meeting){only_a, both, neither};
	return (struct meeting){both, only_a, only_b};
}

/* ---- Active rules ---------------------------------------------------------------------------- */

struct box_shade {
	uint32_t round;
	/* A rule with a number below until[0] is shadowed by at least one earlier rule, and below
	 * until[1] by at least two. */
	uint32_t until[2];
};

void box_list_key(const struct box_list *list, uint64_t key[2])
{
	key[0] = 0x6466772d64696666ULL;
	key[1] = 0x6f6620726f777321ULL;
	hash_bytes_both(key, list, box_list_bytes(list));
}

struct box_list *boxes_new_list(struct boxes *boxes)
{
	return arena_alloc(&boxes->arena,
			   sizeof(struct box_list) + boxes->nr_rules * sizeof(uint32_t));
}

static void shade_add(struct box_shade *shade, uint32_t until)
{
	if (until > shade->until[0]) {
		shade->until[1] = shade->until[0];
		shade->until[0] = until;
	} else if (until > shade->until[1]) {
		shade->until[1] = until;
	}
}

static struct box_shade *shade_of(struct boxes *boxes, uint32_t rest)
{
	struct box_shade *shade = &boxes->shades[rest];

	if (shade->round != boxes->round)
		*shade = (struct box_shade){.round = boxes->round};
	return shade;
}

/* Appends the rule to `to` unless earlier rules hide it. Returns the rule to continue with; the
 * rules before that one are hidden. */
static uint32_t take_rule(struct boxes *boxes, const uint32_t *rests, uint32_t rule,
			  unsigned int keep, struct box_list *to)
{
	const struct dfw_rule_info *info = boxes_rule(boxes, rule);
	struct box_shade *shade = shade_of(boxes, rests ? rests[rule] : 0);
	uint32_t until = UINT32_MAX;

	if (shade->until[keep - 1] > rule)
		return rule;
	to->rules[to->nr++] = rule;
	/* An earlier `pass` rule lets packets reach later tiers, so those are not hidden. */
	if (info->action == DFW_ACTION_PASS)
		boxes->passed = boxes_next_tier(boxes, rule);
	if (boxes->passed > rule)
		until = boxes->passed;
	shade_add(shade, until);
	return shade_of(boxes, 0)->until[keep - 1];
}

static const uint32_t *rests_below(const struct boxes *boxes, enum box_protocol protocol,
				   enum box_level level)
{
	if (level + 1 < BOX_LEVELS)
		return boxes_dimension(boxes, protocol, level + 1)->rest;
	return NULL;
}

/* Appends the rules of one rule set that earlier rules do not shadow. */
static void take_ruleset(struct boxes *boxes, const uint32_t *rests, size_t set, unsigned int keep,
			 struct box_list *to)
{
	uint32_t next = 0;

	boxes->round++;
	boxes->passed = 0;
	for (uint32_t rule = boxes->first[set]; rule < boxes->end[set]; rule++)
		if (rule >= next)
			next = take_rule(boxes, rests, rule, keep, to);
}

void boxes_all(struct boxes *boxes, enum box_protocol protocol, unsigned int keep,
	       struct box_list *to)
{
	const uint32_t *rests = boxes->services[protocol].rest;

	to->nr = 0;
	take_ruleset(boxes, rests, 0, keep, to);
	to->nr_first = to->nr;
	if (boxes->rulesets[1])
		take_ruleset(boxes, rests, 1, keep, to);
}

/* One row of a level, by which a list of rules is filtered. */
struct row_filter {
	const struct box_dimension *dimension;
	const uint32_t *rests;
	uint32_t row;
	unsigned int keep;
};

/* Appends those of one rule set's `nr` rules that match the row and are not shadowed. */
static void take_matching(struct boxes *boxes, struct row_filter filter, const uint32_t *rules,
			  uint32_t nr, struct box_list *to)
{
	uint32_t next = 0;

	boxes->round++;
	boxes->passed = 0;
	for (uint32_t i = 0; i < nr && next < UINT32_MAX; i++)
		if (rules[i] >= next && box_accepts(filter.dimension, filter.row, rules[i]))
			next = take_rule(boxes, filter.rests, rules[i], filter.keep, to);
}

void boxes_narrow(struct boxes *boxes, enum box_protocol protocol, enum box_level level,
		  const struct box_list *from, uint32_t row, unsigned int keep, struct box_list *to)
{
	const struct row_filter filter = {
		.dimension = boxes_dimension(boxes, protocol, level),
		.rests = rests_below(boxes, protocol, level),
		.row = row,
		.keep = keep,
	};

	to->nr = 0;
	take_matching(boxes, filter, from->rules, from->nr_first, to);
	to->nr_first = to->nr;
	if (boxes->rulesets[1])
		take_matching(boxes, filter, from->rules + from->nr_first,
			      from->nr - from->nr_first, to);
}

/* ---- Parts ----------------------------------------------------------------------------------- */

struct box_splits {
	uint32_t *size;	     /* the number of rows in each part of the partition */
	uint32_t *column_by; /* by part: the column that split it last, plus 1 */
	uint32_t *new_part;  /* by part: the part that this split created */
	uint32_t *free;	     /* numbers of parts that are empty again */
	uint32_t *number;    /* by part: its final number */
	uint64_t *named;     /* a bitmap of the rows that the processed columns list */
	uint32_t *seen;	     /* for each column, the last round that has processed it */
	uint32_t round;
};

void boxes_init_parts(struct boxes *boxes, struct box_parts *parts)
{
	size_t rows = boxes->max_rows, capacity = 2 * rows + 2;
	struct box_splits *splits = arena_alloc(&boxes->arena, sizeof(*splits));
	uint32_t **arrays[] = {&splits->size,	&splits->column_by, &splits->new_part,
			       &splits->free,	&splits->number,    &parts->row,
			       &parts->part_of, &parts->named,	    &parts->child};

	*parts = (struct box_parts){.splits = splits};
	for (size_t i = 0; i < ARRAY_SIZE(arrays); i++)
		*arrays[i] = arena_new(&boxes->arena, uint32_t, capacity);
	splits->named = arena_alloc(&boxes->arena, (rows / 64 + 1) * sizeof(uint64_t));
	splits->seen = arena_alloc(&boxes->arena, (boxes->max_columns + 1) * sizeof(uint32_t));
}

size_t boxes_part(const struct box_dimension *dimension, const struct box_list *list,
		  struct box_parts *parts)
{
	struct box_splits *splits = parts->splits;
	uint32_t nr = 1, nr_free = 0;
	size_t work = dimension->nr_rows / 64 + 1;

	for (uint32_t i = 0; i < parts->nr_named; i++)
		parts->part_of[parts->named[i]] = 0;
	splits->round++;
	splits->size[0] = dimension->nr_rows;
	splits->column_by[0] = 0;
	for (uint32_t i = 0; i < list->nr; i++) {
		uint32_t number = dimension->column_of[list->rules[i]];
		const struct box_column *column = &dimension->columns[number];

		if (splits->seen[number] == splits->round)
			continue;
		splits->seen[number] = splits->round;
		work += column->nr;
		for (uint32_t j = 0; j < column->nr; j++) {
			uint32_t row = column->rows[j], part = parts->part_of[row], new;

			splits->named[row / 64] |= 1ULL << row % 64;
			if (splits->column_by[part] != number + 1) {
				if (nr_free)
					new = splits->free[--nr_free];
				else
					new = nr++;
				splits->size[new] = 0;
				splits->column_by[new] = 0;
				splits->column_by[part] = number + 1;
				splits->new_part[part] = new;
			}
			new = splits->new_part[part];
			parts->part_of[row] = new;
			splits->size[new]++;
			if (--splits->size[part] == 0 && part)
				splits->free[nr_free++] = part;
		}
	}

	parts->nr = 1;
	parts->row[0] = dimension->nr_rows;
	parts->rows_of_first = splits->size[0];
	parts->nr_named = 0;
	memset(splits->number, 0, nr * sizeof(*splits->number));
	for (uint32_t word = 0; word * 64 < dimension->nr_rows; word++) {
		for (uint64_t left = splits->named[word]; left; left &= left - 1) {
			uint32_t row = word * 64 + (uint32_t)__builtin_ctzll(left);
			uint32_t *number = &splits->number[parts->part_of[row]];

			if (!*number) {
				parts->row[parts->nr] = row;
				*number = parts->nr++;
			}
			parts->part_of[row] = *number;
			parts->named[parts->nr_named++] = row;
		}
		splits->named[word] = 0;
	}
	return work;
}

/* ---- All ------------------------------------------------------------------------------------- */

#define FIRST_STEERED_OUTCOME 256 /* above every action */

static void build_outcomes(struct boxes *boxes, size_t set, struct hash_table *clauses)
{
	const struct policy *policy = boxes->regions->timeline.policies[set];

	for (uint32_t rule = boxes->first[set]; rule < boxes->end[set]; rule++) {
		const struct dfw_rule_info *info = boxes_rule(boxes, rule);
		const char *text;
		uint32_t number;

		boxes->outcomes[rule] = info->action;
		if (info->action != DFW_ACTION_ALLOW)
			continue;
		text = model_steering_text(&boxes->arena, policy_rule_by_id(policy, info->id));
		if (!text)
			continue;
		hash_table_number(&boxes->arena, clauses, text, strlen(text), &number);
		boxes->outcomes[rule] = FIRST_STEERED_OUTCOME + number;
	}
}

static enum dfw_dimension local_dimension(const struct box_locals *locals)
{
	return locals->own ? DFW_DIM_LOCAL_OWN : DFW_DIM_LOCAL_FOREIGN;
}

void boxes_init(struct boxes *boxes, const struct regions *regions,
		const struct compiled_ruleset *first, const struct compiled_ruleset *second,
		const struct box_locals *locals)
{
	struct hash_table clauses = {};

	*boxes = (struct boxes){.regions = regions, .rulesets = {first, second}};
	for (size_t i = 0; i < 2 && boxes->rulesets[i]; i++) {
		boxes->first[i] = boxes->nr_rules;
		boxes->end[i] = boxes->nr_rules + boxes->rulesets[i]->header.nr_rules + 1;
		boxes->nr_rules = (boxes->end[i] + 63) / 64 * 64;
	}
	boxes->outcomes = arena_new(&boxes->arena, uint32_t, boxes->nr_rules);
	for (size_t i = 0; i < 2 && boxes->rulesets[i]; i++)
		build_outcomes(boxes, i, &clauses);
	build_box_dimension(boxes, &regions->fields, DFW_DIM_FIELDS, &boxes->fields);
	if (regions->timeline.conditions.nr)
		boxes->last = BOX_LEVELS;
	else if (boxes->fields.nr_rows > 1)
		boxes->last = BOX_TIME;
	else
		boxes->last = BOX_FIELDS;
	build_box_time(boxes);
	build_rests(boxes, &boxes->time, NULL);
	build_rests(boxes, &boxes->fields, &boxes->time);
	build_box_dimension(boxes, locals->classes, local_dimension(locals), &boxes->local);
	build_rests(boxes, &boxes->local, &boxes->fields);
	build_remote(boxes);
	build_rests(boxes, &boxes->remote, &boxes->local);
	for (int protocol = 0; protocol < BOX_PROTOCOLS; protocol++)
		build_box_protocol(boxes, (enum box_protocol)protocol);
	boxes->shades = arena_new(&boxes->arena, struct box_shade, boxes->max_rests + 1);
}

void boxes_free(struct boxes *boxes)
{
	arena_free(&boxes->scratch);
	arena_free(&boxes->arena);
}

/* ---- Equal rule sets ------------------------------------------------------------------------- */

/* Whether two rules have the same outcome, at the same times. */
static bool rules_alike(struct arena *arena, const struct timeline *timeline,
			const struct dfw_rule_info *first, const struct dfw_rule_info *second)
{
	const struct rule *before = policy_rule_by_id(timeline->policies[0], first->id);
	const struct rule *after = policy_rule_by_id(timeline->policies[1], second->id);
	uint64_t times[2][TIMELINE_MAX_WORDS];

	if (first->action != second->action || first->next_tier != second->next_tier ||
	    (first->flags ^ second->flags) & DFW_RULE_NAMES)
		return false;
	if (!streq(string_or(model_steering_text(arena, before), ""),
		   string_or(model_steering_text(arena, after), "")))
		return false;
	timeline_rows(timeline, 0, first->id, true, times[0]);
	timeline_rows(timeline, 1, second->id, true, times[1]);
	return memcmp(times[0], times[1], timeline_words(timeline) * sizeof(uint64_t)) == 0;
}

/* Whether each class of the subset has the same rules in both rule sets. */
static bool rows_alike(struct arena *arena, const struct compiled_ruleset *const *pair,
		       const struct class_subset *subset, enum dfw_dimension dimension)
{
	const struct class_index *index = subset->index;
	const size_t bytes = (pair[0]->header.nr_rules / 64 + 1) * sizeof(uint64_t);
	const size_t slots_of_side = index->nr_slots / 2;
	const struct compiled_ruleset *rulesets[2 * REGION_NAMES];
	uint64_t *rows[2] = {arena_alloc(arena, bytes), arena_alloc(arena, bytes)};
	struct class_split split;
	struct u32_list items;

	for (size_t slot = 0; slot < index->nr_slots; slot++)
		rulesets[slot] = pair[slot / slots_of_side];
	split = class_index_split(arena, subset->index, rulesets, dimension);
	items = class_split_items(arena, &split);
	list_for_each (item, &items) {
		const uint32_t *classes = &index->classes.items[*item * index->nr_slots];

		memset(rows[0], 0, bytes);
		memset(rows[1], 0, bytes);
		for (size_t slot = 0; slot < index->nr_slots; slot++) {
			const bool is_unused_name = slots_of_side > 1 && !classes[slot];

			if (!is_unused_name)
				ruleset_add_row(rulesets[slot], dimension, classes[slot],
						rows[slot / slots_of_side]);
		}
		if (memcmp(rows[0], rows[1], bytes) != 0)
			return false;
	}
	return true;
}

bool boxes_alike(struct arena *arena, const struct regions *regions,
		 const struct compiled_ruleset *first, const struct compiled_ruleset *second,
		 const struct box_locals *locals)
{
	const struct compiled_ruleset *const pair[2] = {first, second};
	bool has_names = false;

	if (first->header.nr_rules != second->header.nr_rules)
		return false;
	for (uint32_t i = 0; i <= first->header.nr_rules; i++) {
		if (!rules_alike(arena, &regions->timeline, &first->rules[i], &second->rules[i]))
			return false;
		has_names |= first->rules[i].flags & DFW_RULE_NAMES;
	}
	for (int i = 0; i < BOX_PROTOCOLS; i++)
		if (!rows_alike(arena, pair, &regions->services[i], DFW_DIM_L4) ||
		    !rows_alike(arena, pair, &regions->sources[i], DFW_DIM_SOURCE_PORT))
			return false;
	if (has_names && !rows_alike(arena, pair, &regions->names, DFW_DIM_REMOTE))
		return false;
	return rows_alike(arena, pair, &regions->every_address, DFW_DIM_REMOTE) &&
	       rows_alike(arena, pair, locals->classes, local_dimension(locals)) &&
	       rows_alike(arena, pair, &regions->fields, DFW_DIM_FIELDS);
}
