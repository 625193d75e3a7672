// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>

#include "sync/core.h"
#include "util.h"

/* The vports that this host knows, and the core's clock. */

#define STEP_MAX_MS 1000 /* own time advances by at most this in one call */

/* The core's clock never runs backwards and never leaps (see "Time" in the design). */
void advance(struct sync *sync, int64_t wall)
{
	int64_t step = wall - sync->wall;

	sync->wall = wall;
	if (step < 0)
		sync->ticked = earlier(sync->ticked, wall); /* the clock was set back */
	if (step > 0)
		sync->now += step < STEP_MAX_MS ? step : STEP_MAX_MS;
}

static size_t port_lower(const struct sync *sync, const struct uuid *id)
{
	size_t low = 0, high = sync->nr_ports;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (memcmp(&sync->ports[middle]->id, id, sizeof(*id)) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct sync_port *port_find(const struct sync *sync, struct uuid id)
{
	size_t at = port_lower(sync, &id);

	if (at < sync->nr_ports && !memcmp(&sync->ports[at]->id, &id, sizeof(id)))
		return sync->ports[at];
	return NULL;
}

struct sync_port *port_get(struct sync *sync, struct uuid id)
{
	size_t at = port_lower(sync, &id);
	struct sync_port *port;

	if (at < sync->nr_ports && !memcmp(&sync->ports[at]->id, &id, sizeof(id)))
		return sync->ports[at];
	if (ARRAY_GROW(&sync->ports, sync->nr_ports, &sync->ports_room, 8) < 0)
		return NULL;
	port = calloc(1, sizeof(*port));
	if (!port)
		return NULL;
	port->id = id;
	port->expires_ms = sync->now + RELEASED_MS;
	port->next_ms = sync->now;
	memmove(sync->ports + at + 1, sync->ports + at,
		(sync->nr_ports - at) * sizeof(*sync->ports));
	sync->ports[at] = port;
	sync->nr_ports++;
	wake(sync, sync->now);
	return port;
}

void port_clear_flows(struct sync *sync, struct sync_port *port)
{
	if (port->role == PORT_REPLICA)
		sync->replica_flows -= port->flows.count;
	flows_free(&port->flows);
	flows_free(&port->graves);
	port->reading = (struct stream_reading){.source = port->reading.source,
						.starts = port->reading.starts,
						.stream = port->reading.stream,
						.pass = port->reading.pass,
						.closed = true};
}

void port_forget(struct sync *sync, struct sync_port *port)
{
	size_t at = port_lower(sync, &port->id);

	memmove(sync->ports + at, sync->ports + at + 1,
		(sync->nr_ports - at - 1) * sizeof(*sync->ports));
	sync->nr_ports--;
	port_clear_flows(sync, port);
	free(port->description);
	free(port);
}

int port_describe(struct sync_port *port, struct slice description)
{
	uint8_t *copy = malloc(description.nr + 1U);

	if (!copy)
		return -ENOMEM;
	if (description.nr)
		memcpy(copy, description.bytes, description.nr);
	free(port->description);
	port->description = copy;
	port->description_nr = description.nr;
	/* A description that cannot be decoded means no share group. */
	vport_text(description, VPORT_SHARE, port->share);
	return 0;
}

void port_move_end(struct sync_port *port)
{
	for (size_t i = 0; i < port->nr_peers; i++)
		port->peers[i].pinned = false;
	port->move = (struct move){.state = MOVE_IDLE};
}

void port_leave(struct sync *sync, struct sync_port *port)
{
	if (port->attached)
		sync->env->port_release(sync->env->data, port->id);
	port->attached = false;
	port_clear_flows(sync, port);
	port->role = PORT_NONE;
	port->expires_ms = sync->now + RELEASED_MS;
	port_move_end(port);
	port_wake(sync, port, port->expires_ms);
}
