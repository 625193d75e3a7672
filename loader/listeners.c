// SPDX-License-Identifier: GPL-2.0
/* The table of listeners, in the order in which they get events. */
#include <string.h>

#include "listeners.h"
#include "loader/change/staged_policy.h"
#include "loader/change/learn.h"
#include "loader/change/moves.h"
#include "loader/serve/dfwd.h"
#include "loader/state/listener.h"

static void learn_from_event(void *learn, const struct event_view *view)
{
	learn_note(learn, view->event);
}

static void see(void *part, const struct event_view *view)
{
	struct vports *vports = part;
	struct vport *vport = vports->slots[view->event->slot];

	if (vport)
		moves_seen(vports, vport);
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

const struct listening *listeners_of(struct dfwd *d)
{
	static struct drop_history drop_history;
	const struct listening table[] = {
		{&listener_verdict_log, &d->instance},
		{&listener_drop_log, &drop_history},
		{&learning, &d->learn},
		{&moves, &d->vports},
		{&listener_staged_policy, &d->realised},
		{&listener_subscribers, &d->instance},
		{&listener_exporters, &d->instance},
		{}, /* the end */
	};
	static struct listening kept[ARRAY_SIZE(table)];

	drop_history = (struct drop_history){&d->vports, &d->realised.remote};
	return memcpy(kept, table, sizeof(table));
}
