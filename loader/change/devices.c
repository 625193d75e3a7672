// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>

#include "devices.h"
#include "enforce.h"
#include "guard.h"
#include "json.h"
#include "loader/kernel/attach.h"
#include "loader/state/ports.h"
#include "loader/state/uplink_list.h"
#include "log.h"
#include "paths.h"
#include "remote_ports.h"
#include "uplinks.h"
#include "vports.h"

/* A pattern's vport ends with its device, unless it is arriving ahead of its device in a move. */
static void end_pattern(struct dfwd *d, struct port *port)
{
	struct policy_errors errors = {};

	if (port->spec->pattern[0] && !port->spec->arriving &&
	    remote_ports_end(d, port, &errors) < 0)
		log_warning("vport %s: cannot be removed now", port->spec->name);
	policy_errors_free(&errors);
}

static void let_go(struct dfwd *d, struct port *port, const char *why)
{
	detach_device(&d->hooks, port);
	port->ifindex = 0;
	port->attach_failed = false;
	device_tell(d, port, why);
	end_pattern(d, port);
}

/*
 * Whether a message is outdated. A command or a full scan may already have seen a newer state.
 * Acting on the message would then detach the device that has the name now.
 */
static bool device_is_over(uint32_t ifindex, const char *name)
{
	char now[IF_NAMESIZE];

	return !if_indextoname(ifindex, now) || strcmp(now, name) != 0;
}

/* A device that cannot be enforced stays unguarded. That is logged and retried. */
static void belongs_to_owner(struct dfwd *d, struct port *owner, const struct link_event *event)
{
	int r;

	device_note_name(d, owner, event->name);
	r = event->unfit ? device_refuse(owner, event->unfit)
			 : device_attach(d, owner, event->ifindex);
	owner->attach_failed = r < 0;
}

/* Adding a vport takes time. Shut the device meanwhile, or unfiltered packets would queue in it. */
static void add_by_pattern(struct dfwd *d, const struct link_event *event)
{
	guard_shut_new(d, event);
	if (vport_add_by_pattern(d, event->name) < 0)
		d->unmade.any = true;
	guard_open(d);
}

static void seen(struct dfwd *d, const struct link_event *event)
{
	struct port *holder = ports_find_ifindex(d, event->ifindex);
	struct port *owner = ports_find_owner(d, event);

	/* Mostly nothing has changed, and the kernel need not be asked. */
	if (holder && holder == owner && strcmp(holder->spec->dev, event->name) == 0 &&
	    !uplinks_find(d->uplinks, event->name) &&
	    !uplinks_find_ifindex(d->uplinks, event->ifindex))
		return;
	if (device_is_over(event->ifindex, event->name))
		return;
	if (holder && uplinks_find(d->uplinks, event->name)) {
		let_go(d, holder, "has another name now");
		holder = NULL;
	}
	if (uplinks_seen(d, event->ifindex, event->name))
		return;
	/* A tap that was found by its MAC stays its guest's, also with another MAC. */
	if (holder && !owner && holder->spec->found)
		owner = holder;
	if (holder && holder == owner) {
		device_note_name(d, owner, event->name);
		return;
	}
	if (owner && owner->ifindex)
		let_go(d, owner, "went, and came again");
	owner = ports_find_owner(d, event);
	if (owner)
		belongs_to_owner(d, owner, event);
	else if (!event->unfit)
		add_by_pattern(d, event);
	/* The device was renamed. Its new vport, if any, has already taken it over. */
	if (holder && holder->ifindex)
		let_go(d, holder, "has another name now");
	else if (holder)
		end_pattern(d, holder);
}

static void gone(struct dfwd *d, uint32_t ifindex)
{
	struct port *port = ports_find_ifindex(d, ifindex);

	if (port)
		let_go(d, port, "has gone");
	uplinks_gone(d, ifindex);
}

static void handle_link_event(const struct link_event *event, void *data)
{
	struct dfwd *d = data;

	if (event->gone)
		gone(d, event->ifindex);
	else
		seen(d, event);
}

/* ---- All of them ----------------------------------------------------------------------------- */

struct scan {
	struct link_event *found;
	size_t nr;
	size_t room;
	bool failed;
};

static void remember(const struct link_event *event, void *data)
{
	struct scan *scan = data;

	if (scan->nr == scan->room) {
		size_t room = scan->room ? 2 * scan->room : 64;
		struct link_event *found = realloc(scan->found, room * sizeof(*found));

		if (!found) {
			scan->failed = true;
			return;
		}
		scan->found = found;
		scan->room = room;
	}
	scan->found[scan->nr++] = *event;
}

static bool is_in_scan(const struct scan *scan, uint32_t ifindex)
{
	return scan->nr &&
	       bsearch(&ifindex, scan->found, scan->nr, sizeof(*scan->found), compare_ifindex);
}

static bool has_lost(const struct dfwd *d, const struct port *port, const struct scan *scan)
{
	return port->ifindex &&
	       (!is_in_scan(scan, port->ifindex) || !attach_lives(&d->hooks, port));
}

/* Takes a snapshot first, since handling a device may change the list of vports. */
int devices_scan(struct dfwd *d)
{
	struct scan scan = {};
	int r = links_list(remember, &scan);

	if (r == 0 && scan.failed)
		r = -ENOMEM;
	if (scan.nr)
		qsort(scan.found, scan.nr, sizeof(*scan.found), compare_ifindex);
	if (r == 0) {
		for (size_t i = d->nr_ports; i > 0; i--)
			if (i <= d->nr_ports && has_lost(d, d->ports[i - 1], &scan))
				let_go(d, d->ports[i - 1], "has gone");
		for (size_t i = 0; i < DFW_MAX_UPLINKS; i++)
			if (d->uplinks[i] && d->uplinks[i]->ifindex &&
			    !is_in_scan(&scan, d->uplinks[i]->ifindex))
				gone(d, d->uplinks[i]->ifindex);
		for (size_t i = 0; i < scan.nr; i++)
			handle_link_event(&scan.found[i], d);
	}
	free(scan.found);
	return r < 0 ? fail_errno(r, "cannot list the devices") : 0;
}

void devices_read(struct dfwd *d)
{
	int r = links_read(&d->links, handle_link_event, d);

	if (r == -ENOBUFS) {
		log_info("the kernel dropped messages about devices: looking at all of them");
		r = devices_scan(d);
	}
	if (r < 0)
		log_errno(r, "cannot read the kernel's messages about devices");
}

void devices_forget_former(const struct dfwd *d)
{
	for (size_t i = 0; i < d->nr_ports; i++)
		if (!d->ports[i]->ifindex)
			attach_forget(&d->hooks, d->ports[i]);
}

/* Whether a pattern vport's device went while no daemon ran, or now belongs to another vport. */
static bool is_left_over(const struct dfwd *d, const struct port *port)
{
	uint32_t ifindex;

	if (port->ifindex || !port->spec->pattern[0] || port->spec->arriving)
		return false;
	ifindex = links_index(port->spec->dev);
	return !ifindex || ports_find_ifindex(d, ifindex);
}

/* Retries devices whose pattern vport failed. Backs off, since the cause may last and is logged. */
static void retry_patterns(struct dfwd *d)
{
	if (!d->unmade.any || d->unmade.wait-- > 0)
		return;
	d->unmade.any = false;
	devices_scan(d);
	d->unmade.pause = d->unmade.any ? 2 * d->unmade.pause % 64 + 1 : 0;
	d->unmade.wait = d->unmade.pause;
}

void devices_retry(struct dfwd *d)
{
	for (size_t i = d->nr_ports; i > 0; i--) {
		struct port *port = d->ports[i - 1];

		if (port->attach_failed)
			port->attach_failed = device_enforce(d, port) < 0;
		else if (is_left_over(d, port))
			let_go(d, port, "has gone");
	}
	retry_patterns(d);
}

bool devices_enforced(const struct dfwd *d)
{
	for (size_t i = 0; i < d->nr_ports; i++)
		if (d->ports[i]->attach_failed)
			return false;
	return !d->unmade.any;
}
