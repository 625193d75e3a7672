/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_KEPT_EVENTS_H
#define DFW_LOADER_KEPT_EVENTS_H

/* Published events, for subscribers that have missed some and for other hosts that poll. The newest
 * KEPT_EVENTS all stay. A second pool of that size keeps older ones. When it is full, the vport
 * with the most events there loses its oldest, so a flood at one vport displaces no others. */

#include "common/encoding/record.h"

#define KEPT_EVENTS 4096

struct kept_events;

struct kept_event {
	uint64_t sequence; /* 0: unused */
	uint32_t slot;
	char *message;
};

struct kept_event_list {
	LIST_OF(struct kept_event);
};

struct kept_events *kept_events_new(void);
/* Accepts NULL. */
void kept_events_free(struct kept_events *kept);
/* Keeps a copy of the message. Sequence numbers rise, and begin above 0. `slot` is that of the
 * event's vport, or DFW_MAX_VPORTS if it has none. */
void kept_events_add(struct kept_events *kept, uint64_t sequence, uint32_t slot,
		     const char *message);
/* Returns the events with higher sequence numbers, the oldest first. Their messages are valid until
 * the next change. */
struct kept_event_list kept_events_list(const struct kept_events *kept, struct arena *arena,
					uint64_t sequence);
/* Returns copies of the messages with higher sequence numbers, the oldest first. */
struct string_list kept_events_after(const struct kept_events *kept, struct arena *arena,
				     uint64_t sequence);

#endif
