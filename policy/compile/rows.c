// SPDX-License-Identifier: GPL-2.0
/* Stores the rows of a rule set. A row is a bitmap of matching rules. It is divided into spans of
 * fixed-size chunks, and empty spans are omitted. Each row is stored in two parts: the spans with a
 * rule that is indexed ("filed") under the row's packet field, and the rest. Equal parts are
 * shared. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/hash.h"
#include "policy/compile/rows.h"

#define COARSE_CAPACITY 1024
#define SPARE_ROWS	32 /* spare capacity, in full-size bitmaps, for classes added at run time */

void rows_open(struct rows *rows, size_t nr_rules, struct arena *arena)
{
	*rows = (struct rows){.arena = arena};
	while (nr_rules > DFW_SPANS * rows_span_words(rows) * 64)
		rows->span_shift++;
	rows->nr_spans = (uint32_t)((nr_rules + rows_span_words(rows) * 64 - 1) /
				    (rows_span_words(rows) * 64));
}

/* Rounds up to one of eight sizes per power of two. Similar policies then have arrays of the same
 * size, and the next policy can reuse the memory. */
static size_t round_up(size_t capacity)
{
	size_t step = (size_t)1 << (sizeof(long) * 8 - 4 - (size_t)__builtin_clzl(capacity));

	return (capacity + step - 1) / step * step;
}

static void resize_rows(struct rows *rows, size_t capacity)
{
	rows->chunks = must_have(realloc(rows->chunks, (capacity + 1) * sizeof(*rows->chunks)));
	rows->capacity = capacity;
}

void rows_close(struct rows *rows, bool has_spare)
{
	size_t least = rows->nr_chunks + rows->nr_chunks / 8 +
		       ((size_t)SPARE_ROWS * 2 * rows->nr_spans << rows->span_shift);

	if (has_spare)
		resize_rows(rows, least < COARSE_CAPACITY ? least : round_up(least));
	else
		resize_rows(rows, rows->nr_chunks);
	memset(&rows->chunks[rows->nr_chunks], 0,
	       (rows->capacity - rows->nr_chunks) * sizeof(*rows->chunks));
	rows->closed = true;
}

/* A compressed bitmap that is being built. Its non-empty blocks (spans) are contiguous. */
struct new_part {
	uint32_t spans;
	size_t nr_words;
	uint64_t words[DFW_MAX_CHUNKS * DFW_CHUNK_WORDS];
};

/* Returns the hash slot of a stored part that equals `new`, or else a free slot. `new` may be
 * NULL. */
static uint32_t *find_part_slot(const struct rows *rows, uint64_t hash, const struct new_part *new)
{
	for (size_t i = hash & (rows->nr_slots - 1);; i = (i + 1) & (rows->nr_slots - 1)) {
		const struct known_part *known;

		if (!rows->slots[i])
			return &rows->slots[i];
		known = &rows->known.items[rows->slots[i] - 1];
		if (known->hash == hash && new && known->part.spans == new->spans &&
		    memcmp(&rows->chunks[known->part.chunk], new->words,
			   new->nr_words * sizeof(new->words[0])) == 0)
			return &rows->slots[i];
	}
}

static void grow_rows(struct rows *rows)
{
	rows->nr_slots = rows->nr_slots ? 4 * rows->nr_slots : 64;
	rows->slots = arena_new(rows->arena, uint32_t, rows->nr_slots);
	for (uint32_t i = 0; i < rows->known.nr; i++)
		*find_part_slot(rows, rows->known.items[i].hash, NULL) = i + 1;
}

/* Stores a part, unless an equal one exists. The caller has reserved the capacity. */
static struct dfw_row_part store_part(struct rows *rows, const struct new_part *new)
{
	uint64_t hash = 0, other = 0;
	uint32_t *slot;

	if (!new->spans)
		return (struct dfw_row_part){};
	/* Use two independent hashes, which the CPU can compute in parallel. */
	for (size_t word = 0; word < new->nr_words; word += 2) {
		hash = hash_word(hash, new->words[word]);
		other = hash_word(other, new->words[word + 1]);
	}
	hash = hash_mix(hash_word(hash, other) ^ new->spans);
	if (2 * (rows->known.nr + 1) > rows->nr_slots)
		grow_rows(rows);
	slot = find_part_slot(rows, hash, new);
	if (!*slot) {
		*list_push(rows->arena, &rows->known) =
			(struct known_part){{new->spans, (uint32_t)rows->nr_chunks}, hash};
		*slot = (uint32_t)rows->known.nr;
		memcpy(&rows->chunks[rows->nr_chunks], new->words,
		       new->nr_words * sizeof(new->words[0]));
		rows->nr_chunks += new->nr_words / DFW_CHUNK_WORDS;
	}
	return rows->known.items[*slot - 1].part;
}

static void split_row(const struct rows *rows, const uint64_t *bits, const uint64_t *filed,
		      struct new_part *of_filed, struct new_part *rest)
{
	const size_t words = rows_span_words(rows);

	of_filed->spans = rest->spans = 0;
	of_filed->nr_words = rest->nr_words = 0;
	for (uint32_t span = 0; span < rows->nr_spans; span++, bits += words, filed += words) {
		uint64_t any_filed = 0, any_other = 0;

		for (size_t i = 0; i < words; i++) {
			any_filed |= bits[i] & filed[i];
			any_other |= rest->words[rest->nr_words + i] = bits[i] & ~filed[i];
		}
		if (any_other) {
			rest->spans |= 1U << span;
			rest->nr_words += words;
		}
		if (any_filed) {
			memcpy(&of_filed->words[of_filed->nr_words], bits, words * sizeof(*bits));
			of_filed->spans |= 1U << span;
			of_filed->nr_words += words;
		}
	}
	/* Lookups prefer `of_filed`, so `rest` is needless if it has no further span. */
	if (!(rest->spans & ~of_filed->spans))
		rest->spans = rest->nr_words = 0;
}

int rows_add(struct rows *rows, const uint64_t *bits, const uint64_t *filed,
	     struct dfw_row_ref *ref)
{
	struct new_part of_filed, rest;
	size_t needed;

	split_row(rows, bits, filed, &of_filed, &rest);
	needed = rows->nr_chunks + (of_filed.nr_words + rest.nr_words) / DFW_CHUNK_WORDS;
	if (needed > UINT32_MAX)
		out_of_memory();
	if (needed > rows->capacity && rows->closed)
		return -ENOSPC;
	/* Growing once is enough, as a row has at most 256 chunks. rows_close() frees the
	 * excess. */
	if (needed > rows->capacity)
		resize_rows(rows, rows->capacity ? 4 * rows->capacity : 1024);
	ref->filed = store_part(rows, &of_filed);
	ref->rest = store_part(rows, &rest);
	return 0;
}
