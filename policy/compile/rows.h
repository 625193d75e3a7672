/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_ROWS_H
#define POLICY_ROWS_H

/* The rows of one rule set, as stored in its row_chunks. Rows with equal bits are stored once. */

#include <stdbool.h>

#include "arena.h"
#include "policy/policy.h"

struct row {
	struct dfw_row_ref ref;
	uint64_t hash;
};

struct rows {
	struct dfw_row_chunk *chunks; /* malloc'd */
	size_t nr_chunks;
	size_t capacity;
	bool closed; /* `capacity` cannot grow any more */
	/* A hash table of rows by their bits. A slot holds an index of `known` plus 1; 0 is
	 * free. */
	uint32_t *slots;
	size_t nr_slots;
	LIST_OF(struct row) known;
	struct arena *arena;
};

/* Fixes the capacity, with at least `spare` zeroed chunks to spare. */
void rows_close(struct rows *rows, size_t spare);

/* `bits` holds nr_chunks * DFW_CHUNK_WORDS words, rule 0 first. Returns 0, or -ENOSPC when
 * there is no space in closed rows. */
int rows_add(struct rows *rows, const uint64_t *bits, size_t nr_chunks, struct dfw_row_ref *ref);

#endif
