// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>

#include <bpf/bpf.h>

#include <dfw/flow_hash.h>

#include "flow_table.h"
#include "flow_walk.h"

#define WALK_PAGES (FLOW_WALK_PART / FLOW_PAGE_ENTRIES)

static int walk_grow(void *array, uint32_t capacity, size_t bytes)
{
	void **memory = array, *grown = realloc(*memory, capacity * bytes);

	if (!grown)
		return -ENOMEM;
	*memory = grown;
	return 0;
}

/* Makes space for this many pages. */
static int walk_capacity(struct flow_walk *walk, uint32_t capacity)
{
	if (walk_grow(&walk->keys, capacity, sizeof(*walk->keys)) < 0 ||
	    walk_grow(&walk->values, capacity, sizeof(*walk->values)) < 0 ||
	    walk_grow(&walk->entries, capacity * FLOW_PAGE_ENTRIES, sizeof(*walk->entries)) < 0)
		return -ENOMEM;
	walk->capacity = capacity;
	return 0;
}

int flow_walk_begin(struct flow_walk *walk, int table, int more)
{
	struct flow_table_size size = {};
	int r = flow_table_read_size(table, &size);

	*walk = (struct flow_walk){.maps = {table, more}, .overflow = size.overflow};
	if (r == 0)
		r = walk_capacity(walk, WALK_PAGES);
	if (r < 0)
		flow_walk_end(walk);
	return r;
}

void flow_walk_end(struct flow_walk *walk)
{
	free(walk->keys);
	free(walk->values);
	free(walk->entries);
	*walk = (struct flow_walk){.maps = {-1, -1}};
}

/* Lists the entries of the batch just read. */
static void walk_list(struct flow_walk *walk, uint32_t nr)
{
	for (uint32_t i = 0; i < nr; i++) {
		const struct dfw_flow_page *page = &walk->values[i];

		walk->overflows |= page->elsewhere != 0;
		if (walk->at == 0 || dfw_overflow_has(&walk->overflow, walk->keys[i]))
			walk->nr += flow_page_entries(page, walk->entries + walk->nr);
	}
}

/* Moves to the next map. Returns 1 if there is one. */
static int walk_on(struct flow_walk *walk)
{
	if (walk->at == 1 || !walk->overflows)
		return 0;
	walk->at = 1;
	walk->begun = false;
	return 1;
}

int flow_walk_next(struct flow_walk *walk)
{
	uint32_t nr;
	int r;

	walk->nr = 0;
	do {
		nr = walk->capacity;
		r = bpf_map_lookup_batch(walk->maps[walk->at], walk->begun ? &walk->index : NULL,
					 &walk->index, walk->keys, walk->values, &nr, NULL);
		/* One bucket of the hash map is larger than the buffer. */
		if (r == -ENOSPC && walk_capacity(walk, 2 * walk->capacity) < 0)
			return -ENOMEM;
	} while (r == -ENOSPC || r == -EINTR);
	if (r < 0 && r != -ENOENT)
		return r;
	walk->begun = true;
	walk_list(walk, nr);
	return r == 0 ? 1 : walk_on(walk);
}
