/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_BOXES_H
#define POLICY_BOXES_H

/* Represents the rules of one or two rule sets as boxes in the space of all packets, so that diff
 * and lint can reason about all packets at once. A search takes one dimension (level) after the
 * other: service, source port, remote address, local address, match fields, time.
 *
 * Each level is a matrix. A row stands for values that no rule of the two sets tells apart. A
 * column lists the rows that a rule matches; equal columns are shared.
 *
 * The search carries a list of the rules that can still match (live rules). Choosing a row keeps
 * the rules that match it. A rule is left out if an earlier rule shadows it on all remaining
 * levels, so lists stay short and equal lists recur.
 *
 * A class is a numbered set of addresses or ports that the whole policies treat alike; a row merges
 * one or more classes. */

#include "common/base/arena.h"
#include "policy/policy.h"
#include "policy/analyse/regions.h"
#include "policy/compile/row_index.h"

enum box_level {
	BOX_SERVICE,
	BOX_SOURCE,
	BOX_REMOTE,
	BOX_LOCAL,
	BOX_FIELDS,
	BOX_TIME,
	BOX_LEVELS,
};

/* The rows that a rule accepts, or does not accept when `inverted`: whichever are fewer. */
struct box_column {
	const uint32_t *rows; /* sorted */
	uint32_t nr;
	bool inverted;
};

/* Which row each class of a subset has. */
struct box_classes {
	const struct class_subset *subset;
	struct class_split split;
	struct u32_list items; /* from class_split_items() */
	uint32_t *rows;	       /* for each of `items` */
};

struct box_dimension {
	uint32_t nr_rows;
	uint32_t nr_columns;
	struct box_classes classes;
	struct box_column *columns;
	uint32_t *column_of; /* the column of each rule */
	/* The matrix: for each row, a bit for each column. An extra last row stands for the rows
	 * that no live rule's column lists. */
	uint64_t *accepts;
	size_t accept_words; /* words per row */
	/* For each rule, an id of its conditions on this level and all later ones. Rules with equal
	 * conditions have the same id; 0 means that there are none. */
	uint32_t *rest;
};

struct boxes {
	const struct regions *regions;
	const struct compiled_ruleset *rulesets[2]; /* [1] may be NULL */
	uint64_t *names[2]; /* for each rule set, a bitmap of its rules with host names, or NULL */
	/* Rules are numbered across both rule sets. Set i has the numbers from first[i] to end[i] -
	 * 1, which is its default rule. */
	uint32_t first[2];
	uint32_t end[2];
	uint32_t nr_rules; /* of both rule sets, each padded to a multiple of 64 */
	/* For each rule, a number that is equal for the same action with the same `mirror` and
	 * `inspect`. Without these clauses it is the enum dfw_action. */
	uint32_t *outcomes;
	/* Each protocol has its own copy of these two levels. */
	struct box_dimension services[BOX_PROTOCOLS];
	struct box_dimension sources[BOX_PROTOCOLS];
	struct box_dimension remote;
	/* If a rule has host names, the remote level has further rows after those of addresses: for
	 * each name alone, and for each name at each row of addresses. See boxes_named_row(). */
	struct box_classes named;
	uint32_t nr_address_rows;
	struct u32_list named_rows;
	bool cut; /* these were too many, so some are missing */
	struct box_dimension local;
	struct box_dimension fields;
	struct box_dimension time; /* a row is a period in which the same timed rules are active */
	uint32_t max_rows;	   /* the largest number of rows in any dimension */
	uint32_t max_columns;
	uint32_t max_rests;
	enum box_level last; /* a walk ends here: the levels from here on tell no rules apart */
	struct arena arena;
	struct arena scratch; /* freed after each dimension */
	/* Scratch for boxes_narrow(). For each value of `rest`: up to which rule number the rules
	 * with those remaining conditions are shadowed. */
	struct box_shade *shades;
	uint32_t round;
	uint32_t passed; /* the end of the tier that a live `pass` rule skips */
};

/* Sets in `bits` the rules that accept the class, and the default. */
void ruleset_add_row(const struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
		     uint32_t class, uint64_t *bits);

/* Whether the class's row has the rule in this slot. */
bool ruleset_row_has(const struct compiled_ruleset *ruleset, enum dfw_dimension dimension,
		     uint32_t class, uint32_t slot);

/* The local addresses to consider. If `own` is set, they are treated as the vport's own. */
struct box_locals {
	const struct class_subset *classes;
	bool own;
};

/* Builds the matrices of all levels for one or two rule sets; `second` may be NULL. Call
 * boxes_free() afterwards. */
void boxes_init(struct boxes *boxes, const struct regions *regions,
		const struct compiled_ruleset *first, const struct compiled_ruleset *second,
		const struct box_locals *locals);
void boxes_free(struct boxes *boxes);

/* Whether two rule sets have rules with the same outcomes that match the same packets, one by one.
 * They then decide every packet alike. This takes far less time than boxes_init(). */
bool boxes_alike(struct arena *arena, const struct regions *regions,
		 const struct compiled_ruleset *first, const struct compiled_ruleset *second,
		 const struct box_locals *locals);

/* Returns the row of a joint class, or REGION_NONE if the packets being analysed cannot have it. */
uint32_t box_row_of(const struct box_classes *classes, uint32_t class);
/* Returns the row of a host name that resolves to an address of this row. It is REGION_NONE if the
 * boxes are cut. `name_row` is from boxes->named. */
uint32_t boxes_named_row(const struct boxes *boxes, uint32_t name_row, uint32_t address_row);

static inline const struct dfw_rule_info *boxes_rule(const struct boxes *boxes, uint32_t rule)
{
	size_t set = boxes->rulesets[1] && rule >= boxes->first[1];

	return &boxes->rulesets[set]->rules[rule - boxes->first[set]];
}

/* Returns the first rule of the next tier, for a `pass` rule. */
static inline uint32_t boxes_next_tier(const struct boxes *boxes, uint32_t rule)
{
	size_t set = boxes->rulesets[1] && rule >= boxes->first[1];

	return boxes->first[set] + boxes_rule(boxes, rule)->next_tier;
}

static inline const struct box_dimension *boxes_dimension(const struct boxes *boxes,
							  enum box_protocol protocol,
							  enum box_level level)
{
	const struct box_dimension *const dimensions[BOX_LEVELS] = {
		[BOX_SERVICE] = &boxes->services[protocol],
		[BOX_SOURCE] = &boxes->sources[protocol],
		[BOX_REMOTE] = &boxes->remote,
		[BOX_LOCAL] = &boxes->local,
		[BOX_FIELDS] = &boxes->fields,
		[BOX_TIME] = &boxes->time,
	};

	return dimensions[level];
}

/* Whether the rule accepts the row. */
static inline bool box_accepts(const struct box_dimension *dimension, uint32_t row, uint32_t rule)
{
	uint32_t column = dimension->column_of[rule];

	return dimension->accepts[row * dimension->accept_words + column / 64] >> (column % 64) & 1;
}

/* How the values that two rules match in one dimension overlap. */
struct meeting {
	bool meet;
	bool first_more;
	bool second_more;
};

/* Compares the rows that two rules accept: whether they overlap, and whether each has rows that the
 * other lacks. */
struct meeting box_columns_meet(const struct box_dimension *dimension, const struct box_column *a,
				const struct box_column *b);

/* The rules that can still match at this point of a search, in order. The list is also the key of
 * the search's cache. */
struct box_list {
	/* the search level; on the two port levels it may also encode the protocol */
	uint32_t level;
	uint32_t nr;
	uint32_t nr_first; /* how many of the rules belong to the first rule set */
	uint32_t rules[];
};

static inline size_t box_list_bytes(const struct box_list *list)
{
	return sizeof(*list) + list->nr * sizeof(*list->rules);
}

/* Hashes a list to a 128-bit cache key. Whole lists as keys would take too much memory. */
void box_list_key(const struct box_list *list, uint64_t key[2]);

/* Allocates a list that is large enough for all rules. */
struct box_list *boxes_new_list(struct boxes *boxes);

/* Lists all rules, before the first level. `keep`, here and below, is 1 or 2: a rule is left out
 * once so many earlier rules hide it. */
void boxes_all(struct boxes *boxes, enum box_protocol protocol, unsigned int keep,
	       struct box_list *to);

/* Copies to `to` the rules of `from` that accept `row` at `level`. */
void boxes_narrow(struct boxes *boxes, enum box_protocol protocol, enum box_level level,
		  const struct box_list *from, uint32_t row, unsigned int keep,
		  struct box_list *to);

/* ---- Parts ----------------------------------------------------------------------------------- */

/* A partition of a level's rows: no live rule tells the rows of one part apart. Part 0 holds the
 * rows that are not `named`. */
struct box_parts {
	uint32_t nr;		/* parts, including part 0, which may be empty */
	uint32_t rows_of_first; /* rows in part 0 */
	uint32_t *row;		/* by part: one of its rows, as boxes_narrow() takes it */
	uint32_t *part_of;	/* the part of each row */
	uint32_t *named;	/* the rows that some live rule's column lists, sorted */
	uint32_t nr_named;
	uint32_t *child;	   /* one value per part, for the caller's use */
	struct box_splits *splits; /* scratch */
};

/* Allocates `parts` large enough for any level. */
void boxes_init_parts(struct boxes *boxes, struct box_parts *parts);
/* Partitions the rows by the rules of `list`. `parts` must be as boxes_init_parts() or boxes_part()
 * left it. Returns the number of rows visited. */
size_t boxes_part(const struct box_dimension *dimension, const struct box_list *list,
		  struct box_parts *parts);

#endif
