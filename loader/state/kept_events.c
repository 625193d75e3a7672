// SPDX-License-Identifier: GPL-2.0
/* Keeps the recently published events, with a share for each vport. */
#include <dfw/maps.h>

#include "common/base/fair_ring.h"
#include "loader/state/kept_events.h"
#include "common/base/util.h"

struct kept_events {
	struct kept_event newest[KEPT_EVENTS]; /* indexed by the sequence number */
	struct kept_event older[KEPT_EVENTS];
	struct fair_ring *older_positions;
};

struct kept_events *kept_events_new(void)
{
	struct kept_events *kept = must_have(calloc(1, sizeof(*kept)));

	kept->older_positions = fair_ring_new(KEPT_EVENTS, DFW_MAX_VPORTS + 1);
	for (uint16_t i = 0; i < KEPT_EVENTS; i++)
		fair_ring_put(kept->older_positions, i, FAIR_RING_UNUSED);
	return kept;
}

void kept_events_free(struct kept_events *kept)
{
	if (!kept)
		return;
	for (size_t i = 0; i < KEPT_EVENTS; i++) {
		free(kept->newest[i].message);
		free(kept->older[i].message);
	}
	fair_ring_free(kept->older_positions);
	free(kept);
}

void kept_events_add(struct kept_events *kept, uint64_t sequence, uint32_t slot,
		     const char *message)
{
	struct kept_event *event = &kept->newest[sequence % KEPT_EVENTS];

	if (event->sequence) {
		const uint16_t position = fair_ring_take(kept->older_positions, event->slot);

		free(kept->older[position].message);
		kept->older[position] = *event;
	}
	*event = (struct kept_event){sequence, slot, must_have(strdup(message))};
}

static int compare_kept_events(const void *a, const void *b)
{
	const struct kept_event *left = a, *right = b;

	return COMPARE(left->sequence, right->sequence);
}

struct kept_event_list kept_events_list(const struct kept_events *kept, struct arena *arena,
					uint64_t sequence)
{
	struct kept_event_list events = {};

	for (size_t i = 0; i < KEPT_EVENTS; i++) {
		if (kept->newest[i].sequence > sequence)
			*list_push(arena, &events) = kept->newest[i];
		if (kept->older[i].sequence > sequence)
			*list_push(arena, &events) = kept->older[i];
	}
	if (events.nr)
		qsort(events.items, events.nr, sizeof(*events.items), compare_kept_events);
	return events;
}

struct string_list kept_events_after(const struct kept_events *kept, struct arena *arena,
				     uint64_t sequence)
{
	const struct kept_event_list events = kept_events_list(kept, arena, sequence);
	struct string_list messages = {};

	list_for_each (event, &events)
		*list_push(arena, &messages) = arena_strdup(arena, event->message);
	return messages;
}
