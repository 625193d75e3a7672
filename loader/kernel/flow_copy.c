// SPDX-License-Identifier: GPL-2.0
/* Copies a vport's flows, notes and eviction queues, to resize its maps or for a trace. */
#include <errno.h>

#include <dfw/note.h>

#include "loader/kernel/flow_copy.h"
#include "libdfw/pins/view_pins.h"
#include "loader/kernel/maps.h"

struct copying {
	const struct flow_maps *to;
	struct dfw_vport_state *state;
	struct dfw_queue_page page; /* the last one of the new pool */
};

/* Unlocks and counts the copy of a flow or a note. Returns false if the original was removed. */
static bool prepare_copy(struct dfw_vport_state *state, enum dfw_kind kind, __u32 *lock,
			 __u32 *position)
{
	if (!*lock || kind == DFW_KIND_NONE || kind >= DFW_KINDS)
		return false;
	*lock &= ~DFW_LOCK_HELD;
	if (*position >= state->queues[kind].size)
		*position = DFW_NO_POSITION;
	state->queues[kind].count++;
	return true;
}

static int write_pool_page(struct copying *copying)
{
	const uint32_t number =
		dfw_queue_page_number(DFW_POOL, copying->state->queues[DFW_POOL].hand - 1);
	const int r = map_put(copying->to->queues, &number, &copying->page);

	copying->page = (struct dfw_queue_page){};
	return r;
}

/* Gives the flow the next cell of the new pool, if there is one. */
static int add_to_pool(struct copying *copying, const struct dfw_flow_key *key,
		       struct dfw_flow *flow)
{
	struct dfw_queue *pool = &copying->state->queues[DFW_POOL];

	if (pool->hand == pool->size)
		return 0;
	copying->page.cells[pool->hand % DFW_QUEUE_PAGE_CELLS] =
		(struct dfw_queue_cell){.key = *key, .used = true};
	flow->queue_position = pool->hand | DFW_POOLED;
	pool->hand++;
	if (pool->hand % DFW_QUEUE_PAGE_CELLS)
		return 0;
	return write_pool_page(copying);
}

static int copy_flow(const void *key, const void *value, void *data)
{
	struct copying *copying = data;
	struct dfw_flow flow = *(const struct dfw_flow *)value;

	if (!prepare_copy(copying->state, flow.kind, &flow.lock, &flow.queue_position))
		return 0;
	if (flow.queue_position == DFW_NO_POSITION) {
		const int r = add_to_pool(copying, key, &flow);

		if (r < 0)
			return r;
	}
	return map_put(copying->to->flows, key, &flow);
}

static int copy_note(const void *key, const void *value, void *data)
{
	const struct copying *copying = data;
	struct dfw_note note = *(const struct dfw_note *)value;

	if (!prepare_copy(copying->state, note.kind, &note.lock, &note.queue_position))
		return 0;
	return map_put(copying->to->notes, key, &note);
}

/* Copies the pages of a kind's queue, as far as the new ring reaches. */
static int copy_queue(int from, int to, uint32_t kind, uint32_t size)
{
	for (uint32_t first = 0; first < size; first += DFW_QUEUE_PAGE_CELLS) {
		const uint32_t number = dfw_queue_page_number(kind, first);
		struct dfw_queue_page page;
		int r = map_get(from, &number, &page);

		if (r == -ENOENT)
			continue;
		if (r < 0)
			return r;
		for (uint32_t i = size - first; i < DFW_QUEUE_PAGE_CELLS; i++)
			page.cells[i] = (struct dfw_queue_cell){};
		r = map_put(to, &number, &page);
		if (r < 0)
			return r;
	}
	return 0;
}

int flow_maps_copy(const struct flow_maps *from, const struct flow_maps *to,
		   struct dfw_vport_state *state)
{
	struct copying copying = {.to = to, .state = state};
	int r;

	for (uint32_t kind = 0; kind < DFW_KINDS; kind++)
		state->queues[kind].count = 0;
	state->queues[DFW_POOL].hand = 0;
	state->free_cells = 0;
	r = map_each(from->flows, copy_flow, &copying);
	if (r == 0 && state->queues[DFW_POOL].hand % DFW_QUEUE_PAGE_CELLS)
		r = write_pool_page(&copying);
	if (r == 0)
		r = map_each(from->notes, copy_note, &copying);
	for (uint32_t kind = DFW_KIND_ENDED; kind < DFW_KINDS && r == 0; kind++)
		if (state->queues[kind].count)
			r = copy_queue(from->queues, to->queues, kind, state->queues[kind].size);
	return r;
}
