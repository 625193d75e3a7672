/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_KEPT_EVENTS_H
#define DFW_LOADER_KEPT_EVENTS_H

/* Published events, for subscribers that have missed some and for other hosts that poll. The newest
 * KEPT_EVENTS all stay. Then they may pass through a pool for bursts, in which they stay until they
 * are KEPT_SECONDS old. A last pool of KEPT_EVENTS keeps older ones. When a pool is full, the vport
 * with the most events there loses its oldest, so a flood at one vport displaces no others. */

#include "common/encoding/record.h"

#define KEPT_EVENTS  4096
#define KEPT_SECONDS 30

struct kept_events;

struct kept_event {
	uint64_t sequence; /* 0: unused */
	uint32_t slot;
	uint32_t tick; /* the number of ticks before it was added */
	char *message;
};

struct kept_event_list {
	LIST_OF(struct kept_event);
};

/* `burst` is the size of the pool for bursts; 0: there is none. */
struct kept_events *kept_events_new(uint32_t burst);
/* Accepts NULL. */
void kept_events_free(struct kept_events *kept);
/* Keeps a copy of the message. Sequence numbers rise, and begin above 0. `slot` is that of the
 * event's vport, or DFW_MAX_VPORTS if it has none. */
void kept_events_add(struct kept_events *kept, uint64_t sequence, uint32_t slot,
		     const char *message);
/* Must be called each second if there is a pool for bursts. */
void kept_events_tick(struct kept_events *kept);
/* Returns the events with higher sequence numbers, the oldest first. Their messages are valid until
 * the next change. */
struct kept_event_list kept_events_list(const struct kept_events *kept, struct arena *arena,
					uint64_t sequence);

#endif
