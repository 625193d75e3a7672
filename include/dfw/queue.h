/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_QUEUE_H
#define DFW_QUEUE_H

#include <dfw/flow.h>
#include <dfw/types.h>

/* The eviction queues of a vport. Each kind of flow or note has one, which is a ring of keys
 * (bpf/track/queue.h). Live flows have the pool instead, which evicts nothing. It also takes the
 * flows of other kinds that their ring has no cell for. */
#define DFW_POOL DFW_KIND_LIVE

/* A queue's head, in the vport's `state`. */
struct dfw_queue {
	__s32 count; /* the flows or notes of this kind in the vport's maps */
	__u32 hand;  /* modulo `size`, the next position to try; in the pool: the first new cell */
	__u32 size;  /* dfwd sets it when it makes the maps, see dfw_queue_size() */
};
DFW_ASSERT_SIZE(struct dfw_queue, 12);

struct dfw_queue_cell {
	union {
		struct dfw_flow_key key;
		__u64 next_free; /* in a free cell of the pool: as the vport's `free_cells` */
	};
	__u32 used;
	__u32 uses; /* in the pool: how often it has been freed */
};

#define DFW_QUEUE_PAGE_CELLS 64

/* The key of the vport's map `queues` is this function's result. */
DFW_INLINE __u32 dfw_queue_page_number(__u32 kind, __u32 position)
{
	return kind << 24 | position / DFW_QUEUE_PAGE_CELLS;
}

/* The value of that map. The datapath makes a page when a queue first reaches it. */
struct dfw_queue_page {
	struct dfw_queue_cell cells[DFW_QUEUE_PAGE_CELLS];
};
DFW_ASSERT_SIZE(struct dfw_queue_page, 48 * DFW_QUEUE_PAGE_CELLS);

/* ---- Sizes, from a profile's `max-flows` and `max-half-open` --------------------------------- */

/* However small `max-flows` is, a vport has room for so many ended flows, and for so many half-open
 * flows of a kind if `max-half-open` allows them. */
#define DFW_QUEUE_MIN 1024
/* However small `max-half-open` is, the notes of a long DNS message must fit. */
#define DFW_NOTES_MIN 640
/* The kinds of half-open flows that remote senders can begin. */
#define DFW_REMOTE_KINDS 9

/* Returns how many of a queue's entries are safe from eviction. The rest of the ring is slack, so
 * that a free cell is never far. */
DFW_INLINE __u32 dfw_queue_limit(__u32 size)
{
	return size - size / 5;
}

/* Returns the number of cells in a kind's ring, or in the pool. */
DFW_INLINE __u32 dfw_queue_size(__u32 kind, __u32 max_flows, __u32 max_half_open)
{
	const __u32 most = max_flows > DFW_QUEUE_MIN ? max_flows : DFW_QUEUE_MIN;
	const __u32 limit = max_half_open < most ? max_half_open : most;
	const __u32 ended = max_flows / 4 + DFW_QUEUE_MIN;
	__u32 size = limit + limit / 4;

	if (kind == DFW_KIND_NONE)
		return 0;
	if (kind == DFW_POOL)
		return max_flows + ended + DFW_REMOTE_KINDS * size;
	if (kind == DFW_KIND_ENDED)
		return ended;
	if (kind >= DFW_KIND_NAME && size < DFW_NOTES_MIN)
		size = DFW_NOTES_MIN;
	/* The three kinds of notes that are not names share the size of one queue. */
	if (kind > DFW_KIND_WANTED_NAME)
		return (size + 2) / 3;
	return size;
}

/* Returns the capacity of the map `flows`. No flood from outside can fill it, unless it holds
 * answered queries that then give way. */
DFW_INLINE __u32 dfw_flows_capacity(__u32 max_flows, __u32 max_half_open)
{
	return dfw_queue_size(DFW_POOL, max_flows, max_half_open);
}

/* Returns the capacity of the map `notes`. */
DFW_INLINE __u32 dfw_notes_capacity(__u32 max_flows, __u32 max_half_open)
{
	__u32 capacity = 0;

	for (__u32 kind = DFW_KIND_NAME; kind < DFW_KINDS; kind++)
		capacity += dfw_queue_size(kind, max_flows, max_half_open);
	return capacity;
}

/* Returns the capacity of the map `queues`. */
DFW_INLINE __u32 dfw_queues_capacity(__u32 max_flows, __u32 max_half_open)
{
	__u32 pages = 0;

	for (__u32 kind = 0; kind < DFW_KINDS; kind++)
		pages += dfw_queue_size(kind, max_flows, max_half_open) / DFW_QUEUE_PAGE_CELLS + 1;
	return pages;
}

#endif
