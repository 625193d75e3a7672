// SPDX-License-Identifier: GPL-2.0
/* Serves the requests to end flows, and other hosts' polls for events. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "ops/flows/rule_names.h"
#include "ops/flows/watch.h"
#include "loader/serve/dfwd.h"
#include "loader/serve/request.h"
#include "loader/serve/flows.h"
#include "loader/state/events.h"
#include "loader/state/vports.h"
#include "common/base/log.h"
#include "common/base/util.h"

struct kill_list {
	const struct filter *filter;
	struct rule_names *names;
	const char *vport;
	struct dfw_flow_key *keys;
	size_t nr;
	size_t capacity;
};

static int list_one(const struct view_flow *flow, void *data)
{
	struct kill_list *list = data;

	if (list->filter->rule &&
	    !filter_has_rule(list->filter, rule_name(list->names, list->vport, flow->flow.rule,
						     flow->flow.generation)))
		return 0;
	if (ARRAY_GROW(&list->keys, list->nr, &list->capacity, 64) < 0)
		return -ENOMEM;
	list->keys[list->nr++] = flow->key;
	return 0;
}

#define KILL_TRIES	  5
#define KILL_TRY_AGAIN_US 200 /* doubled each time; a flow is locked only for one packet */
/* Each end causes an event, and their ring holds only about 10,000. */
#define KILLS_BETWEEN_READS 2048

/* Forcibly ends the listed flows. Flows that another CPU has locked stay in the list, for a
 * retry. */
static int kill_listed(struct events *events, const struct vport *vport, struct kill_list *list,
		       uint64_t *killed)
{
	size_t kept = 0;

	for (size_t i = 0; i < list->nr; i++) {
		/* The datapath removes the flow, since it counts its flows and reports their
		 * end. */
		int r = object_change_flow(events->object, vport->slot, DFW_SWEEP_KILL,
					   &list->keys[i]);

		if (r < 0 && r != -EBUSY)
			return r;
		if (r > 0)
			(*killed)++;
		if (r == -EBUSY)
			list->keys[kept++] = list->keys[i];
		if ((i + 1) % KILLS_BETWEEN_READS == 0 || i + 1 == list->nr)
			events_consume_waiting(events);
	}
	list->nr = kept;
	return 0;
}

static int flows_kill(struct events *events, const struct vport *vport, const struct filter *filter,
		      struct rule_names *names, struct killed_flows *kills)
{
	const char *name = vport->spec->name;
	struct kill_list list = {.filter = filter, .names = names, .vport = name};
	int r = view_flows(events->object->instance, name, &filter->flow, list_one, &list);

	for (int try = 0; r >= 0 && list.nr && try < KILL_TRIES; try++) {
		if (try)
			usleep(KILL_TRY_AGAIN_US << try);
		r = kill_listed(events, vport, &list, &kills->killed);
	}
	if (r >= 0 && list.nr) {
		kills->busy += list.nr;
		log_warning("vport %s: %zu flows that were to be killed are held by other CPUs",
			    name, list.nr);
	}
	free(list.keys);
	if (r < 0)
		return fail_errno(r, "vport %s: cannot kill its flows", name);
	return 0;
}

int dfwd_kill_flows(struct events *events, const struct filter_arguments *arguments,
		    struct killed_flows *kills)
{
	const struct vports *vports = events->vports;
	const char *vport = arguments->vport;
	_cleanup_(rule_names_close) struct rule_names names = {.instance =
								       vports->object->instance};
	_cleanup_filter_ struct filter filter = {};
	int r = filter_read(vports->object->instance, arguments, &filter);

	if (r == 0 && vport && !vports_find(vports, vport))
		r = fail_with(CODED(NO_VPORT, .vport = vport));
	for (size_t i = 0; i < vports->nr && r == 0; i++)
		if (!vport || strcmp(vports->list[i]->spec->name, vport) == 0)
			r = flows_kill(events, vports->list[i], &filter, &names, kills);
	return r;
}

static int kill_flows(const struct dfwd_request *request, struct arena *arena,
		      const struct filter_arguments *filter, struct killed_flows *result)
{
	(void)arena;
	return dfwd_kill_flows(&request->d->events, filter, result);
}
DFWD_SERVES(flow_kill, kill_flows);

static int poll_events(const struct dfwd_request *request, struct arena *arena,
		       const struct event_poll *poll, struct event_backlog *result)
{
	(void)request;
	*result = subscribers_backlog(arena, poll);
	return 0;
}
DFWD_SERVES(events, poll_events);
