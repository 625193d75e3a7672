// SPDX-License-Identifier: GPL-2.0
/* Keeps the recently published events, with a share for each vport. */
#include <dfw/maps.h>

#include "common/base/fair_ring.h"
#include "loader/state/kept_events.h"
#include "common/base/util.h"

struct event_pool {
	struct kept_event *events;
	uint32_t size;
	struct fair_ring *positions;
};

struct kept_events {
	struct kept_event newest[KEPT_EVENTS]; /* indexed by the sequence number */
	struct event_pool burst, older;
	uint32_t ticks;
};

static struct event_pool event_pool_new(uint32_t size)
{
	const struct event_pool pool = {.events = must_have(calloc(size, sizeof(*pool.events))),
					.size = size,
					.positions = fair_ring_new(size, DFW_MAX_VPORTS + 1)};

	for (uint32_t i = 0; i < size; i++)
		fair_ring_put(pool.positions, i, FAIR_RING_UNUSED);
	return pool;
}

static void event_pool_free(const struct event_pool *pool)
{
	for (size_t i = 0; i < pool->size; i++)
		free(pool->events[i].message);
	free(pool->events);
	fair_ring_free(pool->positions);
}

/* Takes ownership of the event's message. */
static void event_pool_add(struct event_pool *pool, const struct kept_event *event)
{
	struct kept_event *place = &pool->events[fair_ring_take(pool->positions, event->slot)];

	free(place->message);
	*place = *event;
}

struct kept_events *kept_events_new(uint32_t burst)
{
	struct kept_events *kept = must_have(calloc(1, sizeof(*kept)));

	if (burst)
		kept->burst = event_pool_new(burst);
	kept->older = event_pool_new(KEPT_EVENTS);
	return kept;
}

void kept_events_free(struct kept_events *kept)
{
	if (!kept)
		return;
	for (size_t i = 0; i < KEPT_EVENTS; i++)
		free(kept->newest[i].message);
	event_pool_free(&kept->burst);
	event_pool_free(&kept->older);
	free(kept);
}

void kept_events_add(struct kept_events *kept, uint64_t sequence, uint32_t slot,
		     const char *message)
{
	struct kept_event *event = &kept->newest[sequence % KEPT_EVENTS];

	if (event->sequence)
		event_pool_add(kept->burst.size ? &kept->burst : &kept->older, event);
	*event = (struct kept_event){sequence, slot, kept->ticks, must_have(strdup(message))};
}

void kept_events_tick(struct kept_events *kept)
{
	struct event_pool *burst = &kept->burst;
	uint32_t position;

	kept->ticks++;
	for (uint32_t slot = 0; slot <= DFW_MAX_VPORTS; slot++) {
		while (fair_ring_oldest(burst->positions, slot, &position) &&
		       kept->ticks - burst->events[position].tick > KEPT_SECONDS) {
			event_pool_add(&kept->older, &burst->events[position]);
			burst->events[position] = (struct kept_event){};
			fair_ring_release(burst->positions, slot);
		}
	}
}

static int compare_kept_events(const void *a, const void *b)
{
	const struct kept_event *left = a, *right = b;

	return COMPARE(left->sequence, right->sequence);
}

static void list_events_after(struct kept_event_list *list, struct arena *arena, uint64_t sequence,
			      const struct kept_event *events, size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		if (events[i].sequence > sequence)
			*list_push(arena, list) = events[i];
}

struct kept_event_list kept_events_list(const struct kept_events *kept, struct arena *arena,
					uint64_t sequence)
{
	struct kept_event_list events = {};

	list_events_after(&events, arena, sequence, kept->older.events, kept->older.size);
	list_events_after(&events, arena, sequence, kept->burst.events, kept->burst.size);
	list_events_after(&events, arena, sequence, kept->newest, KEPT_EVENTS);
	if (events.nr)
		qsort(events.items, events.nr, sizeof(*events.items), compare_kept_events);
	return events;
}
