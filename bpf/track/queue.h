/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_QUEUE_H
#define DFW_BPF_QUEUE_H

#include "bpf/track/table.h"

/*
 * The eviction queues keep a vport's tables from filling up, without any daemon. Each kind of flow
 * or note has a ring of cells, and a hand that goes round it. A newcomer writes its key into the
 * cell at the hand, and frees the cell when it leaves or changes its kind. If the cell is still in
 * use after a whole round, its occupant is among the oldest, and is evicted.
 *
 * Invariants:
 *   - A newcomer evicts only its own kind, of its own vport.
 *   - Nothing is evicted while the kind is below its limit; the hand skips used cells instead. Only
 *     ended flows always give up their cell.
 *   - A newcomer that finds no cell in QUEUE_TRIES stays outside the ring, until it expires.
 *   - A cell is only a hint. Before an eviction, the occupant is locked and must name the cell.
 */

#define QUEUE_TRIES 16

static __always_inline struct dfw_queue *queue_of(__u32 slot, __u32 kind)
{
	struct dfw_vport_state *state = vport_state(slot);

	barrier_var(kind); /* the verifier must see the bound on the register that is used */
	return likely(state && kind < DFW_KINDS) ? &state->queues[kind] : NULL;
}

/* Returns a cell of a ring, or NULL. `makes`: allocate its page if that is missing. */
static __always_inline struct dfw_queue_cell *queue_cell(__u32 slot, __u32 kind, __u32 position,
							 const bool makes)
{
	static const struct dfw_queue_page empty;
	const __u32 number = dfw_queue_page_number(kind, position);
	struct dfw_queue_page *page = table_find(&queues, slot, &number);

	if (makes && unlikely(!page)) {
		table_insert(&queues, slot, &number, &empty);
		page = table_find(&queues, slot, &number);
	}
	if (unlikely(!page))
		return NULL;
	barrier_var(position);
	/* The hand's page was written a round ago, and is no longer cached. Load it in one go. */
	if (makes && unlikely(position % DFW_QUEUE_PAGE_CELLS == 0))
		for (int i = 0; i < DFW_QUEUE_PAGE_CELLS; i++)
			(void)*(volatile __u32 *)&page->cells[i].used;
	return &page->cells[position % DFW_QUEUE_PAGE_CELLS];
}

/* Advances the hand of `queue`, the result of queue_of. Returns its cell if that is free or its
 * occupant must give way, or else NULL. */
static __always_inline struct dfw_queue_cell *queue_advance(struct dfw_queue *queue, __u32 slot,
							    __u32 kind, __u32 *position)
{
	struct dfw_queue_cell *cell;

	if (unlikely(!queue || !queue->size))
		return NULL;
	*position = __sync_fetch_and_add(&queue->hand, 1) % queue->size;
	cell = queue_cell(slot, kind, *position, true);
	if (unlikely(!cell) || !cell->used || kind == DFW_KIND_ENDED)
		return cell;
	return queue->count >= (__s32)dfw_queue_limit(queue->size) ? cell : NULL;
}

static __always_inline void queue_count(__u32 slot, __u32 kind, __s32 change)
{
	struct dfw_queue *queue = queue_of(slot, kind);

	if (likely(queue))
		__sync_fetch_and_add(&queue->count, change);
}

/* ---- The pool -------------------------------------------------------------------------------- */

/*
 * A program can walk a hash map only from its beginning, which takes milliseconds. So each flow
 * that no eviction queue has, such as a live one, keeps its key in a cell of the vport's pool. A
 * packet can then look at a few flows, and the next packet at others (sweep.h).
 *
 * Invariants:
 *   - The cells below the hand are used, or lie on a lock-free stack. The hand advances only if
 *     that is empty, so the pool is as large as the most flows that it has had at once.
 *   - A link to a free cell contains the cell's count of uses. So a stale link never equals the
 *     stack's top (the ABA problem).
 *   - A flow that gets no cell works all the same, but only dfwd's sweep finds it.
 */

#define POOL_TRIES   16
#define LINK_PENDING (~0ULL) /* the cell is on the stack, but its link is not written yet */

/* Tries once to give the key a cell. Returns a `queue_position`, or DFW_NO_POSITION. */
DFW_STEP __u32 pool_try_cell(__u32 slot, const struct dfw_flow_key *key)
{
	struct dfw_vport_state *state = vport_state(slot);
	struct dfw_queue_cell *cell;
	__u32 position;
	__u64 top;

	if (!state || !key)
		return DFW_NO_POSITION;
	top = *(volatile __u64 *)&state->free_cells;
	if (top) {
		__u64 next;

		position = (__u32)top - 1;
		cell = queue_cell(slot, DFW_POOL, position, false);
		if (!cell)
			return DFW_NO_POSITION;
		next = *(volatile __u64 *)&cell->next_free;
		if (next == LINK_PENDING ||
		    __sync_val_compare_and_swap(&state->free_cells, top, next) != top)
			return DFW_NO_POSITION;
	} else {
		struct dfw_queue *pool = &state->queues[DFW_POOL];

		position = *(volatile __u32 *)&pool->hand;
		if (position >= pool->size)
			return DFW_NO_POSITION;
		cell = queue_cell(slot, DFW_POOL, position, true);
		if (!cell ||
		    __sync_val_compare_and_swap(&pool->hand, position, position + 1) != position)
			return DFW_NO_POSITION;
	}
	cell->key = *key;
	cell->used = true;
	return position | DFW_POOLED;
}

/* Like pool_try_cell, but tries again if another CPU has come between. */
static __always_inline __u32 pool_take_cell(__u32 slot, const struct dfw_flow_key *key)
{
	__u32 position = DFW_NO_POSITION;

	for (int i = 0; i < POOL_TRIES && position == DFW_NO_POSITION; i++)
		position = pool_try_cell(slot, key);
	return position;
}

/* Puts a cell on the stack of free ones. */
static __always_inline void pool_free_cell(__u32 slot, __u32 position)
{
	struct dfw_vport_state *state = vport_state(slot);
	struct dfw_queue_cell *cell = queue_cell(slot, DFW_POOL, position, false);
	__u64 link;

	if (!state || !cell || !cell->used)
		return;
	cell->used = false;
	cell->uses++;
	link = (__u64)cell->uses << 32 | (position + 1);
	*(volatile __u64 *)&cell->next_free = LINK_PENDING;
	cell->next_free = __sync_lock_test_and_set(&state->free_cells, link);
}

/* Frees the cell of a flow or note, in its ring or in the pool, and uncounts it. */
DFW_STEP int queue_leave(__u32 slot, __u32 kind, __u32 position)
{
	struct dfw_queue_cell *cell = NULL;

	if (unlikely(kind == DFW_KIND_NONE))
		return 0;
	if (dfw_position_is_pooled(position))
		pool_free_cell(slot, position & ~DFW_POOLED);
	else if (position != DFW_NO_POSITION)
		cell = queue_cell(slot, kind, position, false);
	if (cell)
		cell->used = false;
	queue_count(slot, kind, -1);
	return 0;
}

#endif
