// SPDX-License-Identifier: GPL-2.0
#include <limits.h>
#include <stdarg.h>

#include "guard_survey.h"
#include "json.h"
#include "loader/kernel/nft.h"

/* ---- Names ----------------------------------------------------------------------------------- */

const char *guard_subject(const char *key, bool routed)
{
	const size_t length = strlen(CONFIG_ROUTED);

	if (strncmp(key, CONFIG_ROUTED, length) == 0)
		return routed ? key + length : NULL;
	return routed ? NULL : key;
}

bool guard_covers(const char *key, bool routed, const char *name)
{
	const char *subject = guard_subject(key, routed);
	const size_t length = subject ? strlen(subject) : 0;

	return length && (subject[length - 1] == '*' ? strncmp(subject, name, length - 1)
						     : strcmp(subject, name)) == 0;
}

const char *guard_covering(const json_t *guards, bool routed, const char *name)
{
	const char *key;
	json_t *trusted;

	json_object_foreach ((json_t *)guards, key, trusted)
		if (guard_covers(key, routed, name))
			return key;
	return NULL;
}

/* A name is trusted under all guards, a pattern only under its own. `under` may be NULL. */
static bool is_trusted(const struct guard_survey *survey, const char *name, const char *under,
		       bool routed)
{
	const char *key;
	json_t *list, *entry;
	size_t i;

	json_object_foreach (survey->guards, key, list) {
		const bool own =
			under && (guard_covers(key, routed, under) ||
				  (survey->all_bridges && !routed && guard_subject(key, false)));

		json_array_foreach (list, i, entry) {
			const char *text = json_string_value(entry);

			if (text &&
			    (strcmp(text, name) == 0 || (own && device_name_matches(text, name))))
				return true;
		}
	}
	return uplinks_find(survey->vports->uplinks, name);
}

void guard_note_fault(struct guard_survey *survey, const char *key, const char *format, ...)
{
	char text[512];
	va_list arguments;

	if (!key || json_object_get(survey->faults, key))
		return;
	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	/* A path need not be UTF-8. */
	for (char *at = text;
	     json_object_set_new(survey->faults, key, json_string(text)) < 0 && *at; at++)
		*at = *at & 0x80 ? '?' : *at;
}

/* ---- Devices --------------------------------------------------------------------------------- */

static struct surveyed_device *surveyed(const struct guard_survey *survey,
					const struct link_event *link)
{
	return link && survey->devices ? &survey->devices[link - survey->table.links] : NULL;
}

const struct surveyed_device *guard_survey_find(const struct guard_survey *survey, uint32_t ifindex)
{
	return surveyed(survey, link_table_find(&survey->table, ifindex));
}

static bool link_is(const struct link_event *link, const char *kind)
{
	return strcmp(link->kind, kind) == 0;
}

static const char *ovs_of_port(const struct guard_survey *survey, struct ovs *const *switches,
			       size_t nr, const struct link_event *link)
{
	if (link->on != LINK_ON_OVS && !link_is(link, "openvswitch"))
		return NULL;
	for (size_t i = 0; i < nr; i++)
		for (size_t k = 0; k < switches[i]->ports.nr; k++)
			if (strcmp(switches[i]->ports.list[k].name, link->name) == 0 &&
			    guard_covering(survey->guards, false, switches[i]->name))
				return switches[i]->name;
	return NULL;
}

/* The host's own stack takes the frames of such a device. */
static bool is_routed(const struct link_event *link)
{
	return link->on != LINK_ON_BRIDGE && link->on != LINK_ON_OVS && !link->reversed;
}

static void place_device(const struct guard_survey *survey, const struct link_event *link)
{
	const struct surveyed_device *bridge = guard_survey_find(survey, link->bridge);
	struct surveyed_device *device = surveyed(survey, link);

	if (bridge && bridge->behind) {
		device->kind = GUARD_OF_BRIDGE;
		device->under = bridge->behind;
	} else if (device->ovs) {
		device->kind = GUARD_OF_OVS;
		device->under = device->ovs;
	} else if (is_routed(link) && guard_covering(survey->guards, true, link->name)) {
		device->kind = GUARD_OF_ROUTED;
		device->under = link->name;
	}
	device->trusted =
		is_trusted(survey, link->name, device->under, device->kind == GUARD_OF_ROUTED);
	device->open = device->filtered || device->trusted;
}

/* ---- Bridges behind a guarded switch --------------------------------------------------------- */

/* The port by which the frames of a guarded switch's port enter another switch of this host: the
 * peer of a veth, or an internal port of Open vSwitch itself. */
static const struct link_event *far_end(const struct guard_survey *survey,
					const struct link_event *link)
{
	const struct link_event *peer =
		link_is(link, "veth") ? link_table_find(&survey->table, link->lower) : NULL;

	if (peer && !is_routed(link) && !is_routed(peer))
		return peer;
	return link_is(link, "openvswitch") && link->bridge && surveyed(survey, link)->ovs ? link
											   : NULL;
}

static bool has_own_port(const struct guard_survey *survey, const struct link_event *far)
{
	for (size_t i = 0; i < survey->table.nr; i++) {
		const struct link_event *link = &survey->table.links[i];

		if (link->bridge == far->bridge && link != far && link->host &&
		    !survey->devices[i].open)
			return true;
	}
	return false;
}

/* Extends the guard to each bridge that has only guests and hangs on a guarded switch, as Proxmox
 * VE's fwbr does. Returns whether it has found one. */
static bool guard_inner_bridges(const struct guard_survey *survey)
{
	bool found = false;

	for (size_t i = 0; i < survey->table.nr; i++) {
		const struct surveyed_device *near = &survey->devices[i];
		const struct link_event *far =
			near->kind && !near->open ? far_end(survey, &survey->table.links[i]) : NULL;
		const struct link_event *bridge =
			far ? link_table_find(&survey->table, far->bridge) : NULL;

		if (!bridge || surveyed(survey, bridge)->behind || has_own_port(survey, far) ||
		    !(survey->all_bridges || nft_can_quote(bridge->name)))
			continue;
		surveyed(survey, bridge)->behind = near->under;
		found = true;
	}
	return found;
}

/* ---- Verdicts and faults --------------------------------------------------------------------- */

/* Opens a device that needs no vport. If the guard blocks more than a guest, that is a fault. */
static void judge_device(struct guard_survey *survey, const struct link_event *link)
{
	struct surveyed_device *device = surveyed(survey, link);
	const struct link_event *far = far_end(survey, link);
	const bool routed = device->kind == GUARD_OF_ROUTED;
	const char *key =
		device->kind ? guard_covering(survey->guards, routed, device->under) : NULL;

	if (link->bridge && survey->all_bridges && !device->kind) {
		device->open = true;
	} else if (!device->kind || device->open) {
		return;
	} else if (far) {
		device->open = far == link ? device->kind == GUARD_OF_BRIDGE
					   : surveyed(survey, far)->kind != GUARD_OF_NOTHING;
		if (!device->open)
			guard_note_fault(survey, key,
					 "%s, a port of %s, leads to a switch that is not guarded, "
					 "whose frames would be dropped: add --trust %s",
					 link->name, device->under, link->name);
	} else if (device->kind == GUARD_OF_OVS && link_is(link, "openvswitch")) {
		device->open = true;
	} else if (link->host || !link->ethernet) {
		guard_note_fault(survey, key,
				 "%s%s%s%s carries the host's own frames, which would be dropped: "
				 "add --trust %s",
				 link->name, routed ? "" : ", a port of ",
				 routed ? "" : device->under, routed ? "" : ",", link->name);
	}
}

/* Notes the fault of a guard that names this device, and has no effect on it. */
static void check_subject(struct guard_survey *survey, const struct link_event *link)
{
	const char *key = guard_covering(survey->guards, false, link->name);
	char text[PATH_MAX];

	if (key && link->tap && access(ovs_socket_path(link->name, text, sizeof(text)), F_OK) == 0)
		guard_note_fault(survey, key,
				 "%s uses the user-space datapath of Open vSwitch, which dfw can "
				 "neither guard nor filter: set its datapath_type to system",
				 link->name);
	if (json_object_get(survey->guards, link->name) && !link_is(link, "bridge") &&
	    !link_is(link, "openvswitch"))
		guard_note_fault(
			survey, link->name,
			"%s is neither a Linux bridge nor a bridge of Open vSwitch's kernel "
			"datapath; `routed guard` is for devices without a switch",
			link->name);
	snprintf(text, sizeof(text), CONFIG_ROUTED "%s", link->name);
	if (json_object_get(survey->guards, text) && !is_routed(link))
		guard_note_fault(survey, text,
				 "the host does not route the frames of %s; `bridge guard` is for "
				 "the ports of a switch",
				 link->name);
}

static void note_filtered(const struct guard_survey *survey)
{
	for (size_t i = 0; i < survey->vports->nr; i++) {
		const struct vport *vport = survey->vports->list[i];
		struct surveyed_device *device =
			surveyed(survey, link_table_find(&survey->table, vport->ifindex));

		if (device && !vport->open && !spec_is_host(vport->spec) &&
		    vport->ifindex != survey->leaving)
			device->filtered = true;
	}
}

int guard_survey_run(struct guard_survey *survey, struct ovs *const *switches, size_t nr)
{
	const struct link_event *links = survey->table.links;

	free(survey->devices);
	json_decref(survey->faults);
	survey->devices = calloc(survey->table.nr + 1, sizeof(*survey->devices));
	survey->faults = json_object();
	if (!survey->devices || !survey->faults)
		return -ENOMEM;
	note_filtered(survey);
	for (size_t i = 0; i < survey->table.nr; i++) {
		check_subject(survey, &links[i]);
		survey->devices[i].ovs = ovs_of_port(survey, switches, nr, &links[i]);
		if (link_is(&links[i], "bridge") &&
		    guard_covering(survey->guards, false, links[i].name))
			survey->devices[i].behind = links[i].name;
	}
	do {
		for (size_t i = 0; i < survey->table.nr; i++)
			place_device(survey, &links[i]);
	} while (guard_inner_bridges(survey));
	for (size_t i = 0; i < survey->table.nr; i++)
		judge_device(survey, &links[i]);
	return 0;
}

void guard_survey_free(struct guard_survey *survey)
{
	link_table_free(&survey->table);
	json_decref(survey->guards);
	json_decref(survey->faults);
	free(survey->devices);
	*survey = (struct guard_survey){};
}
