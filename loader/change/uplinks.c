// SPDX-License-Identifier: GPL-2.0
/* Keeps the list of uplinks, and attaches to their devices as these come and go. */
#include <errno.h>
#include <string.h>

#include "bridges.h"
#include "file.h"
#include "json.h"
#include "loader/kernel/maps.h"
#include "loader/state/events.h"
#include "loader/state/vports.h"
#include "api/model/state_file.h"
#include "log.h"
#include "uplinks.h"
#include "api/pins/view.h"

/* ---- uplinks.json ---------------------------------------------------------------------------- */

/* Returns the list with `changed` replaced by `as`, or omitted if `as` is NULL. */
static json_t *uplink_list_json(const struct uplinks *uplinks, const struct uplink *changed,
				const struct uplink *as)
{
	_cleanup_json_ json_t *list = json_array();

	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++) {
		const struct uplink *uplink = uplinks->list[i];

		if (uplink && uplink == changed)
			uplink = as;
		if (uplink)
			json_array_append_new(list, json_pack("{s:s, s:s, s:b, s:b, s:b, s:i}",
							      "name", uplink->name, "mode",
							      uplink_mode_name(uplink->mode),
							      "fast_path", uplink->fast,
							      "configured", uplink->configured,
							      "strips_tags", uplink->strips,
							      "number", (int)uplink->number));
	}
	return json_pack("{s:O}", "uplinks", list);
}

/* Writes a temporary file, which commit_file() renames. */
static int prepare_uplinks_file(const struct uplinks *uplinks, const struct uplink *changed,
				const struct uplink *as, struct prepared_file *file)
{
	_cleanup_json_ json_t *json = uplink_list_json(uplinks, changed, as);
	_cleanup_free_ char *text = json ? json_dumps(json, JSON_INDENT(1)) : NULL;
	char path[PATH_MAX];
	int r;

	state_dir_path(uplinks->instance, UPLINKS_FILE, path);
	r = text ? file_prepare(path, text, strlen(text), file) : -ENOMEM;
	if (r < 0)
		return fail_errno(r, "cannot write %s", path);
	return 0;
}

static int commit_file(struct prepared_file *file)
{
	int r = file_commit(file);

	if (r < 0)
		return fail_errno(r, "cannot rename %s into its place", file->temporary);
	return 0;
}

static int write_uplinks_file(const struct uplinks *uplinks)
{
	_cleanup_prepared_ struct prepared_file file = {};
	int r = prepare_uplinks_file(uplinks, NULL, NULL, &file);

	if (r < 0)
		return r;
	return commit_file(&file);
}

static int read_uplink(const json_t *json, struct uplink *uplink)
{
	const char *name = json_text(json, "name"), *mode = json_text(json, "mode");
	json_int_t number = json_number(json, "number");

	if (!device_name_valid(name) || !mode || uplink_mode_parse(mode, &uplink->mode) < 0 ||
	    number < 0 || number >= DFW_MAX_UPLINKS)
		return -EBADMSG;
	strcpy(uplink->name, name);
	uplink->number = (uint32_t)number;
	uplink->fast = json_is_true(json_object_get(json, "fast_path"));
	uplink->configured = json_is_true(json_object_get(json, "configured"));
	uplink->strips = json_is_true(json_object_get(json, "strips_tags"));
	return 0;
}

static int restore_uplink(struct uplinks *uplinks, const json_t *json)
{
	_cleanup_free_ struct uplink *uplink = calloc(1, sizeof(*uplink));
	int r = uplink ? read_uplink(json, uplink) : -ENOMEM;

	if (r == 0 && (uplinks->list[uplink->number] || uplinks_find(uplinks->list, uplink->name)))
		r = -EBADMSG;
	if (r == 0)
		r = uplink_find(uplinks->hooks, uplink);
	if (r == 0)
		uplinks->list[json_number(json, "number")] = TAKE_PTR(uplink);
	return r;
}

int uplinks_restore(struct uplinks *uplinks)
{
	_cleanup_json_ json_t *json = NULL;
	const json_t *list, *entry;
	char path[PATH_MAX];
	size_t i;
	int r = state_file_read(state_dir_path(uplinks->instance, UPLINKS_FILE, path), &json);

	if (r < 0) {
		if (r == -ENOENT)
			return 0;
		return r;
	}
	list = json_object_get(json, "uplinks");
	if (!json_is_array(list))
		return fail(-EBADMSG, "%s: has no list \"uplinks\"", path);
	json_array_foreach (list, i, entry) {
		r = restore_uplink(uplinks, entry);
		if (r < 0)
			return fail_errno(r, "%s: uplink %zu of the list", path, i + 1);
	}
	return 0;
}

int uplinks_upgrade(struct uplinks *uplinks)
{
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++) {
		int r = uplinks->list[i] ? uplink_upgrade(uplinks->hooks, uplinks->list[i]) : 0;

		for (size_t k = 0; r < 0 && k <= i; k++)
			if (uplinks->list[k])
				uplink_go_back(uplinks->hooks, uplinks->list[k]);
		if (r < 0)
			return r;
	}
	return 0;
}

/* ---- Devices --------------------------------------------------------------------------------- */

static void report_uplink(struct events *events, const struct uplink *uplink, const char *change)
{
	log_info("uplink %s: %s", uplink->name, change);
	events_publish(events, EVENT_KIND_UPLINK,
		       (struct event_record){.change = change, .uplink = uplink->name});
}

static int attach_uplink(struct uplinks *uplinks, struct uplink *uplink, uint32_t ifindex)
{
	static const char *const done[] = {
		[DFW_UPLINK_NONE] = "",
		[DFW_UPLINK_TC] = "attached in tc",
		[DFW_UPLINK_NATIVE] = "attached in XDP, at the driver",
		[DFW_UPLINK_GENERIC] = "attached in XDP, on skbs",
	};
	int r = uplink_attach(uplinks->hooks, uplink, ifindex);

	uplink->attach_failed = r < 0;
	if (r == 0)
		report_uplink(uplinks->events, uplink, done[uplink->hook]);
	bridges_changed(uplinks->bridges);
	return r;
}

/* Saves whether the device stripped tags, so that a later dfwd can restore that. */
static void attach_and_note(struct uplinks *uplinks, struct uplink *uplink, uint32_t ifindex)
{
	bool strips = uplink->strips;

	if (attach_uplink(uplinks, uplink, ifindex) == 0 && strips != uplink->strips)
		write_uplinks_file(uplinks);
}

bool uplinks_seen(struct uplinks *uplinks, uint32_t ifindex, const char *name)
{
	struct uplink *holder = uplinks_find_ifindex(uplinks->list, ifindex);
	struct uplink *owner = uplinks_find(uplinks->list, name);

	if (holder == owner)
		return owner != NULL;
	if (holder) { /* renamed */
		uplink_leave(uplinks->hooks, holder);
		report_uplink(uplinks->events, holder, "its device has another name now");
	}
	if (owner && owner->ifindex)
		uplinks_gone(uplinks, owner->ifindex);
	if (owner)
		attach_and_note(uplinks, owner, ifindex);
	bridges_changed(uplinks->bridges);
	return owner != NULL;
}

void uplinks_gone(struct uplinks *uplinks, uint32_t ifindex)
{
	struct uplink *uplink = uplinks_find_ifindex(uplinks->list, ifindex);

	if (!uplink)
		return;
	uplink_forget(uplinks->hooks, uplink);
	uplink->attach_failed = false;
	bridges_changed(uplinks->bridges);
	report_uplink(uplinks->events, uplink, "its device has gone");
}

void uplinks_retry(struct uplinks *uplinks)
{
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++) {
		struct uplink *uplink = uplinks->list[i];
		uint32_t ifindex = uplink && uplink->attach_failed ? links_index(uplink->name) : 0;

		if (ifindex)
			attach_and_note(uplinks, uplink, ifindex);
	}
}

int uplinks_detach(struct uplinks *uplinks)
{
	int r = 0;

	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++) {
		struct uplink *uplink = uplinks->list[i];
		int one = uplink && uplink->ifindex ? uplink_detach(uplinks->hooks, uplink) : 0;

		r = r < 0 ? r : one;
	}
	return r;
}

/* ---- Add, set, del --------------------------------------------------------------------------- */

int uplink_must_be_ours(const struct uplinks *uplinks, const struct uplink *uplink)
{
	if (!uplink->configured)
		return 0;
	return fail(-EINVAL, "uplink %s is made by %s: change it there, and reload dfwd",
		    uplink->name, uplinks->instance->config_path);
}

static int free_number(const struct uplinks *uplinks, uint32_t *number)
{
	for (*number = 0; *number < DFW_MAX_UPLINKS; (*number)++)
		if (!uplinks->list[*number])
			return 0;
	return fail(-ENOSPC, "there are %d uplinks already, which is the limit for a host",
		    DFW_MAX_UPLINKS);
}

static int check_uplink_spec(const struct uplinks *uplinks, const struct uplink_spec *requested)
{
	const struct vport *vport = vports_find_device(uplinks->vports, requested->name);

	if (uplinks_find(uplinks->list, requested->name))
		return fail(-EEXIST, "there is an uplink %s already", requested->name);
	if (vport)
		return fail(-EEXIST, "device %s belongs to vport %s", requested->name,
			    vport->spec->name);
	return links_check_name(requested->name);
}

/* Clears the counts of an earlier uplink with this number. */
static int clear_counters(const struct object *object, uint32_t number)
{
	const uint32_t indices[] = {DFW_WAY_INDEX_UPLINK(number), DFW_WAY_INDEX_XDP(number)};
	int r = 0;

	for (size_t i = 0; i < ARRAY_SIZE(indices) && r == 0; i++)
		r = map_clear_percpu(object->path_ways, &indices[i],
				     sizeof(struct dfw_way_counters));
	if (r < 0)
		return fail_errno(r, "cannot clear the counters of the uplink");
	return 0;
}

static void remove_uplink(struct uplinks *uplinks, struct uplink *uplink)
{
	char folder[UPLINK_FOLDER_LEN], path[PATH_MAX];

	if (uplink->ifindex)
		uplink_leave(uplinks->hooks, uplink);
	uplink_publish(uplinks->object, &(struct uplink){.number = uplink->number});
	directory_remove(
		pin_path(uplinks->instance->name, uplink_folder(uplink->name, folder), path));
	uplinks->list[uplink->number] = NULL;
	free(uplink);
	bridges_changed(uplinks->bridges);
}

/* Updates the bridge bypass now, since a change must be active when its command returns. */
static void refresh_bridges(struct bridges *bridges)
{
	bridges_changed(bridges);
	bridges_tick(bridges);
}

/* Writes the list first, so that a start after a crash finds the attached uplink. */
static int list_and_attach(struct uplinks *uplinks, struct uplink *uplink, uint32_t ifindex)
{
	int r = write_uplinks_file(uplinks), attached;

	if (r < 0)
		return r;
	if (ifindex)
		attached = attach_uplink(uplinks, uplink, ifindex);
	else
		attached = uplink_publish(uplinks->object, uplink);
	if (uplink->strips)
		r = write_uplinks_file(uplinks);
	/* A configured uplink stays in the list even if it cannot be attached yet. */
	if (attached < 0 && !uplink->configured)
		return attached;
	return r;
}

int uplink_add(struct uplinks *uplinks, const struct uplink_spec *requested, bool configured)
{
	struct uplink *uplink;
	uint32_t number = 0, ifindex = links_index(requested->name);
	int r = check_uplink_spec(uplinks, requested);

	if (r == 0)
		r = free_number(uplinks, &number);
	if (r == 0)
		r = clear_counters(uplinks->object, number);
	if (r < 0)
		return r;
	uplink = calloc(1, sizeof(*uplink));
	if (!uplink)
		return fail_errno(-ENOMEM, "uplink %s", requested->name);
	*uplink = (struct uplink){.mode = requested->mode,
				  .fast = requested->fast,
				  .configured = configured,
				  .number = number};
	strcpy(uplink->name, requested->name);
	uplinks->list[number] = uplink;
	r = list_and_attach(uplinks, uplink, ifindex);
	if (r < 0) {
		remove_uplink(uplinks, uplink);
		write_uplinks_file(uplinks);
	}
	refresh_bridges(uplinks->bridges);
	return r;
}

/* A device that does not take the new mode goes back to the old one. */
static int change_mode(struct uplinks *uplinks, struct uplink *uplink, enum uplink_mode mode)
{
	enum uplink_mode previous = uplink->mode;
	uint32_t ifindex = uplink->ifindex;
	int r = 0;

	if (mode == previous)
		return 0;
	if (ifindex)
		r = uplink_detach(uplinks->hooks, uplink);
	if (r < 0)
		return r;
	uplink->mode = mode;
	r = ifindex ? attach_uplink(uplinks, uplink, ifindex) : 0;
	if (r < 0) {
		uplink->mode = previous;
		attach_uplink(uplinks, uplink, ifindex);
	}
	return r;
}

/* Applies the change and commits the prepared file, which only a broken disk prevents. */
static int enforce_uplink(struct uplinks *uplinks, struct uplink *uplink,
			  const struct uplink_spec *requested, struct prepared_file *file)
{
	bool strips = uplink->strips;
	int r = change_mode(uplinks, uplink, requested->mode);

	if (r < 0)
		return r;
	uplink->fast = requested->fast;
	r = uplink_publish(uplinks->object, uplink);
	/* Only now do we know whether the device strips tags. */
	if (r == 0 && strips != uplink->strips)
		r = prepare_uplinks_file(uplinks, NULL, NULL, file);
	if (r < 0)
		return r;
	return commit_file(file);
}

int uplink_set(struct uplinks *uplinks, struct uplink *uplink, const struct uplink_spec *requested)
{
	_cleanup_prepared_ struct prepared_file file = {};
	const struct uplink previous = *uplink;
	struct uplink next = previous;
	int r;

	next.mode = requested->mode;
	next.fast = requested->fast;
	r = prepare_uplinks_file(uplinks, uplink, &next, &file);
	if (r < 0)
		return r;
	r = enforce_uplink(uplinks, uplink, requested, &file);
	if (r < 0) {
		change_mode(uplinks, uplink, previous.mode);
		uplink->fast = previous.fast;
		uplink_publish(uplinks->object, uplink);
	}
	refresh_bridges(uplinks->bridges);
	return r;
}

int uplink_del(struct uplinks *uplinks, struct uplink *uplink)
{
	_cleanup_prepared_ struct prepared_file file = {};
	int r = prepare_uplinks_file(uplinks, uplink, NULL, &file);

	if (r == 0 && uplink->ifindex)
		r = uplink_detach(uplinks->hooks, uplink);
	if (r < 0)
		return r;
	report_uplink(uplinks->events, uplink, "removed");
	remove_uplink(uplinks, uplink);
	refresh_bridges(uplinks->bridges);
	return commit_file(&file);
}

/* ---- The configuration ----------------------------------------------------------------------- */

void uplinks_configure(struct uplinks *uplinks)
{
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++) {
		struct uplink *uplink = uplinks->list[i];

		if (uplink && uplink->configured &&
		    !config_uplink(&uplinks->instance->config, uplink->name))
			uplink_del(uplinks, uplink);
	}
	for (size_t i = 0; i < uplinks->instance->config.nr_uplinks; i++) {
		const struct uplink_spec *requested = &uplinks->instance->config.uplinks[i];
		struct uplink *uplink = uplinks_find(uplinks->list, requested->name);

		if (!uplink) {
			uplink_add(uplinks, requested, true);
			continue;
		}
		if (uplink->configured && uplink->mode == requested->mode &&
		    uplink->fast == requested->fast) {
			uplink_publish(uplinks->object, uplink);
			continue;
		}
		uplink->configured = true;
		uplink_set(uplinks, uplink, requested);
	}
}
