// SPDX-License-Identifier: GPL-2.0
/* Notes when a vport has last dropped a packet because its share of an inspector was used up. */
#include <dfw/maps.h>
#include <dfw/reason.h>

#include "loader/state/listener.h"

static uint64_t busy_ns[DFW_MAX_VPORTS];

static void note_busy_drop(void *part, const struct event_view *view)
{
	(void)part;
	if (view->event->reason == DFW_REASON_INSPECTOR_BUSY)
		busy_ns[view->event->slot] = view->event->time_ns;
}

static void forget_busy_drop(void *part, uint32_t slot)
{
	(void)part;
	busy_ns[slot] = 0;
}

uint64_t busy_drops_last_ns(uint32_t slot)
{
	return busy_ns[slot];
}

const struct listener listener_busy_drops = {
	.types = HEARS(DFW_EVENT_DROP) | HEARS(DFW_EVENT_VERDICT),
	.take = note_busy_drop,
	.slot_freed = forget_busy_drop,
};
