// SPDX-License-Identifier: GPL-2.0
/* Chooses which record of a full, fixed-size log a new record replaces. Several owners share the
 * log, and each has a queue of the array positions that its records occupy. The longest queue gives
 * up its oldest position. */
#include "common/base/fair_ring.h"
#include "common/base/arena.h"
#include "common/base/util.h"

#define SEARCH_EVERY 64 /* records between two searches for the longest queue */

/* The positions of one owner, the oldest first. */
struct position_queue {
	uint32_t first, last, nr;
};

struct fair_ring {
	uint32_t *next; /* for each position, the following one in the same queue */
	uint32_t nr_owners;
	uint32_t nr_taken;
	struct position_queue *longest;
	struct position_queue unused;
	struct position_queue of_owner[];
};

struct fair_ring *fair_ring_new(uint32_t nr_positions, uint32_t nr_owners)
{
	struct fair_ring *ring =
		must_have(calloc(1, sizeof(*ring) + nr_owners * sizeof(*ring->of_owner)));

	ring->next = must_have(calloc(nr_positions, sizeof(*ring->next)));
	ring->nr_owners = nr_owners;
	ring->longest = ring->of_owner;
	return ring;
}

void fair_ring_free(struct fair_ring *ring)
{
	if (ring)
		free(ring->next);
	free(ring);
}

void fair_ring_put(struct fair_ring *ring, uint32_t position, uint32_t owner)
{
	const bool is_used = owner != FAIR_RING_UNUSED;
	struct position_queue *queue = is_used ? &ring->of_owner[owner] : &ring->unused;

	if (queue->nr == 0)
		queue->first = position;
	else
		ring->next[queue->last] = position;
	queue->nr++;
	queue->last = position;
	if (is_used && queue->nr > ring->longest->nr)
		ring->longest = queue;
}

static struct position_queue *longest_queue(struct fair_ring *ring)
{
	if (ring->longest->nr == 0 || ++ring->nr_taken % SEARCH_EVERY == 0)
		for (uint32_t i = 0; i < ring->nr_owners; i++)
			if (ring->of_owner[i].nr > ring->longest->nr)
				ring->longest = &ring->of_owner[i];
	return ring->longest;
}

static uint32_t move_oldest(struct fair_ring *ring, struct position_queue *queue, uint32_t owner)
{
	const uint32_t position = queue->first;

	queue->first = ring->next[position];
	queue->nr--;
	fair_ring_put(ring, position, owner);
	return position;
}

uint32_t fair_ring_take(struct fair_ring *ring, uint32_t owner)
{
	return move_oldest(ring, ring->unused.nr ? &ring->unused : longest_queue(ring), owner);
}

bool fair_ring_oldest(const struct fair_ring *ring, uint32_t owner, uint32_t *position)
{
	*position = ring->of_owner[owner].first;
	return ring->of_owner[owner].nr > 0;
}

void fair_ring_release(struct fair_ring *ring, uint32_t owner)
{
	move_oldest(ring, &ring->of_owner[owner], FAIR_RING_UNUSED);
}
