// SPDX-License-Identifier: GPL-2.0
/* The table of listeners, in the order in which they get events. */
#include "listeners.h"
#include "loader/change/candidate.h"
#include "loader/change/learn.h"
#include "loader/change/moves.h"
#include "loader/state/dfwd.h"
#include "loader/state/listener.h"

static void learn_from_event(struct dfwd *d, const struct event_view *view)
{
	learn_note(d, view->event);
}

static void see(struct dfwd *d, const struct event_view *view)
{
	struct port *port = d->slots[view->event->slot];

	if (port)
		moves_seen(d, port);
}

static const struct listener learning = {
	.name = "learning",
	.types = HEARS(DFW_EVENT_ADDRESS),
	.take = learn_from_event,
};
static const struct listener moves = {
	.name = "moves",
	.types = HEARS(DFW_EVENT_SEEN),
	.take = see,
};

const struct listener *const listeners[] = {
	&listener_verdict_log, &listener_drop_log,    &learning,	   &moves,
	&listener_candidate,   &listener_subscribers, &listener_exporters, NULL,
};
