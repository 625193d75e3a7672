/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_TABLE_CENSUS_H
#define SELFTESTS_TABLE_CENSUS_H

/* Checks that the flows, notes, queues and counts of a vport at rest agree. The caller adds every
 * element of the three maps to a census, and then asks census_fault(). */

#include <stdint.h>
#include <string.h>

#include <dfw/note.h>
#include <dfw/vport.h>

struct table_census {
	const struct dfw_vport_state *state;
	/* Copies a page of the map `queues`. Returns false if there is none. */
	bool (*read_page)(uint32_t number, struct dfw_queue_page *page, void *data);
	void *data;
	/* A CPU that stalls for a whole round of the hand loses its cell to another. With this set,
	 * such entries are only counted. */
	bool cells_may_be_lost;
	size_t nr_lost;
	int32_t counts[DFW_KINDS];
	size_t nr_queued; /* flows and notes with a position */
	size_t nr_pooled;
	size_t nr_cells; /* used cells */
	const char *fault;
};

static inline const char *census_cell_fault(struct table_census *census,
					    const struct dfw_flow_key *key, uint32_t kind,
					    uint32_t position)
{
	struct dfw_queue_page page;
	const struct dfw_queue_cell *cell = &page.cells[position % DFW_QUEUE_PAGE_CELLS];

	if (dfw_position_is_pooled(position)) {
		census->nr_pooled++;
		kind = DFW_POOL;
		position &= ~DFW_POOLED;
	}
	if (position >= census->state->queues[kind].size)
		return "a position lies outside its queue";
	if (!census->read_page(dfw_queue_page_number(kind, position), &page, census->data))
		return "a position lies in a missing page";
	if (!cell->used || memcmp(&cell->key, key, sizeof(*key)) != 0)
		census->nr_lost++;
	return NULL;
}

static inline void census_add(struct table_census *census, const struct dfw_flow_key *key,
			      uint32_t lock, uint32_t kind, uint32_t position)
{
	if (census->fault)
		return;
	if (kind == DFW_KIND_NONE || kind >= DFW_KINDS) {
		census->fault = "an entry has no kind";
		return;
	}
	census->counts[kind]++;
	if (!lock || lock & DFW_LOCK_HELD) {
		census->fault = "an entry stays locked, or is marked as removed";
	} else if (position != DFW_NO_POSITION) {
		census->nr_queued++;
		census->fault = census_cell_fault(census, key, kind, position);
	}
}

static inline void census_add_flow(struct table_census *census, const struct dfw_flow_key *key,
				   const struct dfw_flow *flow)
{
	census_add(census, key, flow->lock, flow->kind, flow->queue_position);
	if (flow->kind >= DFW_KIND_NAME || dfw_key_is_note(key))
		census->fault = "a note lies among the flows";
	if (flow->kind == DFW_KIND_LIVE &&
	    (flow->state == DFW_FLOW_TCP_TIME_WAIT || flow->state == DFW_FLOW_TCP_CLOSED))
		census->fault = "a closed connection counts as live";
	if (flow->kind == DFW_KIND_ENDED && flow->state == DFW_FLOW_TCP_ESTABLISHED)
		census->fault = "an open connection counts as ended";
}

static inline void census_add_note(struct table_census *census, const struct dfw_flow_key *key,
				   const struct dfw_note *note)
{
	census_add(census, key, note->lock, note->kind, note->queue_position);
	if (note->kind < DFW_KIND_NAME || !dfw_key_is_note(key))
		census->fault = "a flow lies among the notes";
}

static inline void census_add_page(struct table_census *census, const struct dfw_queue_page *page)
{
	for (int i = 0; i < DFW_QUEUE_PAGE_CELLS; i++)
		census->nr_cells += page->cells[i].used != 0;
}

/* Is each cell that the pool has handed out either a flow's, or on the stack of free ones? */
static inline bool census_pool_is_whole(const struct table_census *census)
{
	const uint32_t nr_cells = census->state->queues[DFW_POOL].hand;
	uint64_t link = census->state->free_cells;
	size_t nr = census->nr_pooled;

	for (; link && nr < nr_cells; nr++) {
		const uint32_t position = (uint32_t)link - 1;
		struct dfw_queue_page page;
		const struct dfw_queue_cell *cell = &page.cells[position % DFW_QUEUE_PAGE_CELLS];

		if (!census->read_page(dfw_queue_page_number(DFW_POOL, position), &page,
				       census->data) ||
		    cell->used)
			return false;
		link = cell->next_free;
	}
	return !link && nr == nr_cells;
}

/* Returns the first disagreement, or NULL. */
static inline const char *census_fault(const struct table_census *census)
{
	if (census->fault)
		return census->fault;
	for (uint32_t kind = 0; kind < DFW_KINDS; kind++)
		if (census->state->queues[kind].count != census->counts[kind])
			return "a count differs from the contents of the maps";
	if (!census_pool_is_whole(census))
		return "the pool has lost a cell, or has one twice";
	if (census->cells_may_be_lost)
		return NULL;
	if (census->nr_lost)
		return "the cell at an entry's position does not name it";
	if (census->nr_cells != census->nr_queued)
		return "a used cell belongs to no entry";
	return NULL;
}

#endif
