/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_ROWS_H
#define POLICY_ROWS_H

/* Stores the rows of one rule set. A row is the bitmap of the rules that match one class of
 * addresses or ports. It is divided into spans of one or more fixed-size chunks, and empty spans
 * are omitted. The others are stored in two parts: the spans with a rule that is indexed under the
 * row's dimension (packet field), and the rest. Equal parts are stored once. */

#include "common/base/arena.h"
#include "policy/policy.h"

struct known_part {
	struct dfw_row_part part;
	uint64_t hash;
};

struct rows {
	uint32_t nr_spans; /* the length of an uncompressed row, in spans */
	uint32_t span_shift;
	struct dfw_row_chunk *chunks; /* malloc'd */
	size_t nr_chunks;
	size_t capacity;
	bool closed; /* `capacity` cannot grow any more */
	/* A hash table of parts by their bits. A slot holds an index of `known` plus 1; 0 is
	 * free. */
	uint32_t *slots;
	size_t nr_slots;
	LIST_OF(struct known_part) known;
	struct arena *arena;
};

/* Initializes the storage for bitmaps of `nr_rules` rules. */
void rows_open(struct rows *rows, size_t nr_rules, struct arena *arena);

/* Fixes the capacity, and with `has_spare` adds zeroed chunks for the rows of classes to come. */
void rows_close(struct rows *rows, bool has_spare);

static inline size_t rows_span_words(const struct rows *rows)
{
	return (size_t)DFW_CHUNK_WORDS << rows->span_shift;
}

/* Stores the bitmap `bits`. `filed` marks the rules that use its dimension as their search index.
 * Both have nr_spans whole spans, rule 0 first. Returns 0, or -ENOSPC if the capacity that
 * rows_close() fixed is used up. */
int rows_add(struct rows *rows, const uint64_t *bits, const uint64_t *filed,
	     struct dfw_row_ref *ref);

#endif
