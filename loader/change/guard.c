// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "addr.h"
#include "enforce.h"
#include "guard.h"
#include "json.h"
#include "loader/kernel/links.h"
#include "loader/kernel/shut.h"
#include "loader/state/ports.h"
#include "loader/state/state_file.h"
#include "loader/state/uplink_list.h"
#include "log.h"
#include "notify.h"
#include "uplinks.h"
#include "vports.h"

/* ---- Before there is a datapath -------------------------------------------------------------- */

struct shutting {
	struct dfwd *d;
	json_t *devices;	       /* of the vports, by name */
	json_t *taps;		       /* their MACs, without the first byte */
	json_t *uplinks;	       /* NULL: not known, so a pattern might shut one */
	uint32_t datapath[HOOK_SIDES]; /* for hooks_enforced() */
	int program;		       /* of shut_program(), -1: not loaded yet */
};

/* The set of the values of `key` in the entries of a list. It leaves out a name that was found by a
 * MAC, since another guest may have that name now. */
static json_t *collect_names(const json_t *list, const char *key)
{
	json_t *names = json_object();
	const json_t *entry;
	size_t i;

	json_array_foreach (list, i, entry)
		if (json_text(entry, key) && !json_is_true(json_object_get(entry, "found")))
			json_object_set_new(names, json_text(entry, key), json_true());
	return names;
}

/* See spec_is_tap(). */
static json_t *collect_taps(const json_t *vports)
{
	json_t *taps = json_object();
	const json_t *entry, *mac;
	size_t i, k;

	json_array_foreach (vports, i, entry)
		json_array_foreach (json_object_get(entry, "macs"), k, mac)
			if (json_string_length(mac) > 2)
				json_object_set_new(taps, json_string_value(mac) + 2, json_true());
	return taps;
}

static bool is_tap(const struct shutting *shutting, const struct link_event *event)
{
	char text[MAC_TEXT_LEN];

	return event->tap && event->mac[0] == 0xfe &&
	       json_object_get(shutting->taps, mac_format(event->mac, text) + 2);
}

static void shutting_begin(struct dfwd *d, struct shutting *shutting)
{
	_cleanup_json_ json_t *vports = NULL, *uplinks = NULL;
	char path[PATH_MAX];
	int r;

	state_file_read(ports_file(d, path), &vports);
	*shutting = (struct shutting){
		.d = d,
		.program = -1,
		.devices = collect_names(json_object_get(vports, "vports"), "dev"),
		.taps = collect_taps(json_object_get(vports, "vports")),
	};
	r = state_file_read(uplinks_file(d, path), &uplinks);
	if (r == 0 || r == -ENOENT)
		shutting->uplinks = collect_names(json_object_get(uplinks, "uplinks"), "name");
}

static void shutting_end(struct shutting *shutting)
{
	cleanup_close(&shutting->program);
	json_decref(shutting->devices);
	json_decref(shutting->taps);
	json_decref(shutting->uplinks);
}

/* Whether vport_guard_by_pattern() would take the device. */
static bool link_matches(const struct shutting *shutting, const struct link_event *event)
{
	const struct config *config = &shutting->d->config;

	return config_match(config, event->name) && !config_uplink(config, event->name) &&
	       shutting->uplinks && !json_object_get(shutting->uplinks, event->name) &&
	       !event->host;
}

static void shut_link(const struct link_event *event, void *data)
{
	struct shutting *shutting = data;
	struct dfwd *d = shutting->d;
	int r;

	if (event->gone || event->unfit ||
	    (!json_object_get(shutting->devices, event->name) && !is_tap(shutting, event) &&
	     !link_matches(shutting, event)) ||
	    hooks_enforced(event->ifindex, shutting->datapath))
		return;
	if (shutting->program < 0)
		shutting->program = shut_program(d->instance);
	r = shutting->program < 0 ? shutting->program
				  : shut_device(&d->hooks, event->ifindex, shutting->program);
	if (r < 0)
		log_errno(r, "device %s: cannot be shut until the datapath is loaded", event->name);
	else
		d->shut = true;
}

static void shut_all(struct shutting *shutting)
{
	int r = links_list(shut_link, shutting);

	if (r < 0)
		log_errno(r, "cannot list the devices, to shut those of vports");
}

void guard_shut(struct dfwd *d)
{
	struct shutting shutting;

	shutting_begin(d, &shutting);
	shut_all(&shutting);
	shutting_end(&shutting);
}

static bool asked_to_end(int signals)
{
	struct signalfd_siginfo info;
	bool end = false;

	while (read(signals, &info, sizeof(info)) == sizeof(info))
		end |= info.ssi_signo != SIGHUP;
	return end;
}

int guard_stay(struct dfwd *d)
{
	struct shutting shutting;
	int r = links_open(&d->links);

	if (r < 0)
		return r;
	shutting_begin(d, &shutting);
	shut_all(&shutting);
	/* Units that wait for dfwd may start now. */
	notify("READY=1\nSTATUS=The kernel refuses the datapath; vports without one are kept shut");
	while (!asked_to_end(d->signals)) {
		struct pollfd ready[] = {{.fd = d->signals, .events = POLLIN},
					 {.fd = d->links.fd, .events = POLLIN}};

		poll(ready, ARRAY_SIZE(ready), -1);
		if (links_read(&d->links, shut_link, &shutting) < 0)
			shut_all(&shutting);
	}
	shutting_end(&shutting);
	notify("STOPPING=1");
	return 0;
}

/* ---- With a datapath ------------------------------------------------------------------------- */

static bool waits(uint32_t ifindex, void *data)
{
	const struct dfwd *d = data;

	for (size_t i = 0; i < d->nr_ports; i++)
		if (d->ports[i]->attach_failed && links_index(d->ports[i]->spec->dev) == ifindex)
			return true;
	return false;
}

void guard_open(struct dfwd *d)
{
	if (d->shut)
		d->shut = shut_end(d->instance, d->run_dir, waits, d) != 0;
}

void guard_shut_new(struct dfwd *d, const struct link_event *event)
{
	_cleanup_close_ int program = -1;
	int r;

	if (!config_match(&d->config, event->name) || device_of_host(d, event->name))
		return;
	program = shut_program(d->instance);
	r = program < 0 ? program : shut_device(&d->hooks, event->ifindex, program);
	if (r < 0)
		log_errno(r, "device %s: cannot be shut until it has its vport", event->name);
	d->shut = true;
}

static void guard_owned(const struct link_event *link, void *data)
{
	struct dfwd *d = data;
	struct port *port = ports_find_owner(d, link);

	/* A renamed device is still guarded by its former vport. */
	if (!port || port->ifindex || ports_find_ifindex(d, link->ifindex))
		return;
	device_note_name(d, port, link->name);
	port->attach_failed = device_enforce(d, port) < 0;
}

static bool any_lacks_device(const struct dfwd *d)
{
	for (size_t i = 0; i < d->nr_ports; i++)
		if (!d->ports[i]->ifindex)
			return true;
	return false;
}

void guard_ports(struct dfwd *d)
{
	int r = any_lacks_device(d) ? links_list(guard_owned, d) : 0;

	if (r < 0)
		log_errno(r, "cannot list the devices");
}

static void guard(const struct link_event *event, void *data)
{
	struct dfwd *d = data;

	if (!event->unfit && !ports_find_owner(d, event) &&
	    !ports_find_ifindex(d, event->ifindex) &&
	    !uplinks_wanted(d->uplinks, &d->config, event->name))
		vport_guard_by_pattern(d, event->name);
}

void guard_matching(struct dfwd *d)
{
	const size_t before = d->nr_ports;
	int r = d->config.nr_patterns ? links_list(guard, d) : 0;

	if (r < 0)
		log_errno(r, "cannot list the devices");
	/* Save the vports, or a restart would remove them as leftovers of a crash. */
	if (d->nr_ports != before)
		ports_save(d);
}
