// SPDX-License-Identifier: GPL-2.0
/* Keeps a history of dropped packets for `dfwctl drops`. */
#include <limits.h>
#include <stdio.h>

#include "api/pins/drop_log.h"
#include "instance.h"
#include "listener.h"
#include "log.h"
#include "api/model/remote_list.h"
#include "start_up.h"
#include "vports.h"

static struct drop_log *drops;

/* A failure is not fatal: enforcement does not depend on this log. */
static int open_drops(void *part)
{
	const struct instance *instance = ((const struct drop_history *)part)->vports->instance;
	char path[PATH_MAX];
	int r;

	snprintf(path, sizeof(path), "%s/" DROP_LOG_FILE, instance->run_dir);
	r = drop_log_create(path, &drops);
	if (r < 0)
		log_errno(r, "%s: dropped packets are not kept for `dfwctl drops`", path);
	return 0;
}

static bool is_harmless(const struct drop_history *watchdog, const struct dfw_packet_event *packet)
{
	const struct vport *vport = watchdog->vports->slots[packet->event.slot];
	struct vport_search search = {};
	struct dfw_addr used;

	if (!vport || !is_ipv6_start_up(packet, vport->spec, &used))
		return false;
	if (packet->event.direction == DFW_IN)
		return true;
	search.key = key_of_address(&used);
	while (vport_index_next(&watchdog->vports->index, &search)) {
		const struct vport *other = watchdog->vports->slots[search.number];

		if (other && other != vport && spec_has(other->spec, &used))
			return false;
	}
	return !remote_vports_owner(watchdog->remote, &used, vport->spec->uuid);
}

static void take_drop(void *watchdog, const struct event_view *view)
{
	if (drops && view->packet && view->event->reason != DFW_REASON_PASSED)
		drop_log_add(drops, view->time_us, view->vport, view->rule, view->packet,
			     is_harmless(watchdog, view->packet));
}

static void close_drops(void *watchdog)
{
	(void)watchdog;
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
