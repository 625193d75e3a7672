// SPDX-License-Identifier: GPL-2.0
/* Keeps a history of dropped packets for `dfwctl drops`. */
#include <limits.h>
#include <stdio.h>

#include "drop_log.h"
#include "instance.h"
#include "listener.h"
#include "log.h"

static struct drop_log *drops;

/* A failure is not fatal: enforcement does not depend on this log. */
static int open_drops(void *part)
{
	const struct instance *instance = part;
	char path[PATH_MAX];
	int r;

	snprintf(path, sizeof(path), "%s/" DROP_LOG_FILE, instance->run_dir);
	r = drop_log_create(path, &drops);
	if (r < 0)
		log_errno(r, "%s: dropped packets are not kept for `dfwctl drops`", path);
	return 0;
}

static void take_drop(void *instance, const struct event_view *view)
{
	(void)instance;
	if (drops && view->packet && view->event->reason != DFW_REASON_PASSED)
		drop_log_add(drops, view->time_us, view->vport, view->rule, view->packet);
}

static void close_drops(void *instance)
{
	(void)instance;
	drop_log_close(drops);
	drops = NULL;
}

const struct listener listener_drop_log = {
	.name = "drops",
	.types = HEARS(DFW_EVENT_DROP) | HEARS(DFW_EVENT_VERDICT),
	.open = open_drops,
	.take = take_drop,
	.close = close_drops,
};
