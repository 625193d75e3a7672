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
#include "links.h"
#include "loader/kernel/shut.h"
#include "loader/state/vports.h"
#include "loader/state/state_file.h"
#include "loader/state/uplink_list.h"
#include "log.h"
#include "notify.h"
#include "uplinks.h"
#include "vport_editor.h"

/* ---- Before there is a datapath -------------------------------------------------------------- */

struct shutting {
	struct guard *guard;
	json_t *devices;	       /* the vports' devices, by name */
	json_t *taps;		       /* their MACs, without the first byte */
	json_t *uplinks;	       /* NULL: not known, so a pattern might shut one */
	uint32_t datapath[HOOK_SIDES]; /* for hooks_enforced() */
	int program;		       /* the result of shut_program(), -1: not loaded yet */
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

static void shutting_begin(struct guard *guard, struct shutting *shutting)
{
	_cleanup_json_ json_t *vports = NULL, *uplinks = NULL;
	char path[PATH_MAX];
	int r;

	state_file_read(vports_file(guard->instance, path), &vports);
	*shutting = (struct shutting){
		.guard = guard,
		.program = -1,
		.devices = collect_names(json_object_get(vports, "vports"), "dev"),
		.taps = collect_taps(json_object_get(vports, "vports")),
	};
	r = state_file_read(uplinks_file(guard->instance, path), &uplinks);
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
	const struct config *config = &shutting->guard->instance->config;

	return config_match(config, event->name) && !config_uplink(config, event->name) &&
	       shutting->uplinks && !json_object_get(shutting->uplinks, event->name) &&
	       !event->host;
}

static void shut_link(const struct link_event *event, void *data)
{
	struct shutting *shutting = data;
	struct guard *guard = shutting->guard;
	int r;

	if (event->gone || event->unfit ||
	    (!json_object_get(shutting->devices, event->name) && !is_tap(shutting, event) &&
	     !link_matches(shutting, event)) ||
	    hooks_enforced(event->ifindex, shutting->datapath))
		return;
	if (shutting->program < 0)
		shutting->program = shut_program(guard->instance->name);
	r = shutting->program < 0 ? shutting->program
				  : shut_device(guard->hooks, event->ifindex, shutting->program);
	if (r < 0)
		log_errno(r, "device %s: cannot be shut until the datapath is loaded", event->name);
}

static void shut_all(struct shutting *shutting)
{
	int r = links_list(shut_link, shutting);

	if (r < 0)
		log_errno(r, "cannot list the devices, to shut those of vports");
}

void guard_shut(struct guard *guard)
{
	struct shutting shutting;

	/* The previous dfwd may have died before it opened the devices that it enforced. */
	guard->shut = true;
	shutting_begin(guard, &shutting);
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

int guard_stay(struct guard *guard, struct links *links, int signals)
{
	struct shutting shutting;
	int r = links_open(links);

	if (r < 0)
		return r;
	shutting_begin(guard, &shutting);
	shut_all(&shutting);
	/* Units that wait for dfwd may start now. */
	notify("READY=1\nSTATUS=The kernel refuses the datapath; vports without one are kept shut");
	while (!asked_to_end(signals)) {
		struct pollfd ready[] = {{.fd = signals, .events = POLLIN},
					 {.fd = links->fd, .events = POLLIN}};

		poll(ready, ARRAY_SIZE(ready), -1);
		if (links_read(links, shut_link, &shutting) < 0)
			shut_all(&shutting);
	}
	shutting_end(&shutting);
	notify("STOPPING=1");
	return 0;
}

/* ---- With a datapath ------------------------------------------------------------------------- */

static bool waits(uint32_t ifindex, void *data)
{
	const struct guard *guard = data;

	for (size_t i = 0; i < guard->vports->nr; i++)
		if (guard->vports->list[i]->attach_failed &&
		    links_index(guard->vports->list[i]->spec->dev) == ifindex)
			return true;
	return false;
}

void guard_open(struct guard *guard)
{
	if (guard->shut)
		guard->shut = shut_end(guard->instance->name, guard->instance->run_dir, waits,
				       guard) != 0;
}

void guard_shut_new(struct guard *guard, const struct link_event *event)
{
	_cleanup_close_ int program = -1;
	int r;

	if (!config_match(&guard->instance->config, event->name) ||
	    device_of_host(guard->vports, event->name))
		return;
	program = shut_program(guard->instance->name);
	r = program < 0 ? program : shut_device(guard->hooks, event->ifindex, program);
	if (r < 0)
		log_errno(r, "device %s: cannot be shut until it has its vport", event->name);
	guard->shut = true;
}

static void guard_owned(const struct link_event *link, void *data)
{
	struct guard *guard = data;
	struct vport *vport = vports_find_owner(guard->vports, link);

	/* A renamed device is still guarded by its former vport. */
	if (!vport || vport->ifindex || vports_find_ifindex(guard->vports, link->ifindex))
		return;
	device_note_name(guard->vports, vport, link->name);
	vport->attach_failed = device_enforce(guard->editor->enforcer, vport) < 0;
}

static bool any_lacks_device(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++)
		if (!vports->list[i]->ifindex)
			return true;
	return false;
}

void guard_vports(struct guard *guard)
{
	int r = any_lacks_device(guard->vports) ? links_list(guard_owned, guard) : 0;

	if (r < 0)
		log_errno(r, "cannot list the devices");
}

static void guard_unowned(const struct link_event *event, void *data)
{
	struct guard *guard = data;

	if (!event->unfit && !vports_find_owner(guard->vports, event) &&
	    !vports_find_ifindex(guard->vports, event->ifindex) &&
	    !uplinks_wanted(guard->vports->uplinks, &guard->instance->config, event->name))
		vport_guard_by_pattern(guard->editor, event->name);
}

void guard_matching(struct guard *guard)
{
	const size_t before = guard->vports->nr;
	int r = guard->instance->config.nr_patterns ? links_list(guard_unowned, guard) : 0;

	if (r < 0)
		log_errno(r, "cannot list the devices");
	/* Save the vports, or a restart would remove them as leftovers of a crash. */
	if (guard->vports->nr != before)
		vports_save(guard->vports);
}
