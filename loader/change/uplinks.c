// SPDX-License-Identifier: GPL-2.0
/* Keeps the list of uplinks, and attaches to their devices as these come and go. */
#include <errno.h>
#include <string.h>

#include "common/base/file.h"
#include "loader/kernel/maps.h"
#include "loader/state/events.h"
#include "loader/state/vports.h"
#include "libdfw/store/devices.h"
#include "common/base/log.h"
#include "loader/change/uplinks.h"
#include "libdfw/pins/hook_state.h"
#include "libdfw/pins/view.h"

/* ---- The database ---------------------------------------------------------------------------- */

static int save_uplinks(const struct uplinks *uplinks)
{
	struct stored_uplink items[DFW_MAX_UPLINKS];
	struct stored_uplink_list stored = {.items = items};

	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++) {
		const struct uplink *uplink = uplinks->list[i];

		if (uplink)
			items[stored.nr++] = (struct stored_uplink){
				.name = uplink->name,
				.number = uplink->number,
				.mode = uplink->mode,
				.configured = uplink->configured,
				.strips_tags = uplink->strips,
			};
	}
	return store_set_uplinks(uplinks->instance->db, &stored);
}

static int restore_uplink(struct uplinks *uplinks, const struct stored_uplink *stored)
{
	_cleanup_free_ struct uplink *uplink = must_have(calloc(1, sizeof(*uplink)));
	int r;

	if (!device_name_valid(stored->name) || stored->number >= DFW_MAX_UPLINKS)
		return -EBADMSG;
	if (uplinks->list[stored->number] || uplinks_find(uplinks->list, stored->name))
		return -EBADMSG;
	strcpy(uplink->name, stored->name);
	uplink->number = stored->number;
	uplink->mode = stored->mode;
	uplink->configured = stored->configured;
	uplink->strips = stored->strips_tags;
	r = uplink_find(uplinks->hooks, uplink);
	if (r == 0)
		uplinks->list[stored->number] = TAKE_PTR(uplink);
	return r;
}

int uplinks_restore(struct uplinks *uplinks)
{
	_cleanup_arena_ struct arena arena = {};
	struct stored_uplink_list stored;
	int r = store_get_uplinks(uplinks->instance->db, &arena, &stored);

	if (r < 0)
		return r;
	list_for_each (uplink, &stored) {
		r = restore_uplink(uplinks, uplink);
		if (r < 0)
			return fail_errno(r, STATE_DB_FILE ": uplink %s", uplink->name);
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
	return r;
}

/* Attaches an uplink. Saves whether its NIC had VLAN tag stripping on, so that a later dfwd can
 * restore that setting. */
static void attach_and_note(struct uplinks *uplinks, struct uplink *uplink, uint32_t ifindex)
{
	bool strips = uplink->strips;

	if (attach_uplink(uplinks, uplink, ifindex) == 0 && strips != uplink->strips)
		save_uplinks(uplinks);
}

bool uplinks_seen(struct uplinks *uplinks, uint32_t ifindex, const char *name)
{
	struct uplink *holder = uplinks_find_ifindex(uplinks->list, ifindex);
	struct uplink *owner = uplinks_find(uplinks->list, name);

	if (holder == owner)
		return owner != NULL;
	if (holder) { /* the uplink's device was renamed */
		uplink_leave(uplinks->hooks, holder);
		report_uplink(uplinks->events, holder, "its device has another name now");
	}
	if (owner && owner->ifindex)
		uplinks_gone(uplinks, owner->ifindex);
	if (owner)
		attach_and_note(uplinks, owner, ifindex);
	return owner != NULL;
}

void uplinks_gone(struct uplinks *uplinks, uint32_t ifindex)
{
	struct uplink *uplink = uplinks_find_ifindex(uplinks->list, ifindex);

	if (!uplink)
		return;
	uplink_forget(uplinks->hooks, uplink);
	uplink->attach_failed = false;
	report_uplink(uplinks->events, uplink, "its device has gone");
}

/* Marks an uplink for a new attachment if other software has removed its XDP program. */
static void notice_lost_xdp(struct uplinks *uplinks, struct uplink *uplink)
{
	if (!uplink->ifindex || uplink->hook == DFW_UPLINK_TC ||
	    !xdp_is_lost(uplink->ifindex, uplink->dispatcher != 0))
		return;
	log_warning("uplink %s has lost its XDP program: dfwd attaches it again", uplink->name);
	uplink_leave(uplinks->hooks, uplink);
	uplink->attach_failed = true;
}

void uplinks_retry(struct uplinks *uplinks)
{
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++) {
		struct uplink *uplink = uplinks->list[i];
		uint32_t ifindex;

		if (!uplink)
			continue;
		notice_lost_xdp(uplinks, uplink);
		uplink_renew(uplinks->object, uplink);
		ifindex = uplink->attach_failed ? links_index(uplink->name) : 0;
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

		if (r >= 0)
			r = one;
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
	const int r = map_clear_percpu(object->path_outcomes, &number,
				       sizeof(struct dfw_outcome_counters));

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
}

/* Writes the list first, so that a start after a crash finds the attached uplink. */
static int list_and_attach(struct uplinks *uplinks, struct uplink *uplink, uint32_t ifindex)
{
	int r = save_uplinks(uplinks), attached;

	if (r < 0)
		return r;
	if (ifindex)
		attached = attach_uplink(uplinks, uplink, ifindex);
	else
		attached = uplink_publish(uplinks->object, uplink);
	if (uplink->strips)
		r = save_uplinks(uplinks);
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
	uplink = must_have(calloc(1, sizeof(*uplink)));
	*uplink = (struct uplink){
		.mode = requested->mode, .configured = configured, .number = number};
	strcpy(uplink->name, requested->name);
	uplinks->list[number] = uplink;
	r = list_and_attach(uplinks, uplink, ifindex);
	if (r < 0) {
		remove_uplink(uplinks, uplink);
		save_uplinks(uplinks);
	}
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

int uplink_set(struct uplinks *uplinks, struct uplink *uplink, enum uplink_mode mode)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	const enum uplink_mode previous = uplink->mode;
	int r = db_begin(uplinks->instance->db, DB_WRITE, &transaction);

	if (r < 0)
		return r;
	r = change_mode(uplinks, uplink, mode);
	if (r == 0)
		r = uplink_publish(uplinks->object, uplink);
	if (r == 0)
		r = save_uplinks(uplinks);
	if (r == 0)
		r = db_commit(&transaction);
	if (r < 0) {
		change_mode(uplinks, uplink, previous);
		uplink_publish(uplinks->object, uplink);
	}
	return r;
}

int uplink_del(struct uplinks *uplinks, struct uplink *uplink)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(uplinks->instance->db, DB_WRITE, &transaction);

	if (r == 0 && uplink->ifindex)
		r = uplink_detach(uplinks->hooks, uplink);
	if (r < 0)
		return r;
	report_uplink(uplinks->events, uplink, "removed");
	remove_uplink(uplinks, uplink);
	save_uplinks(uplinks);
	return db_commit(&transaction);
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
		if (uplink->configured && uplink->mode == requested->mode) {
			uplink_publish(uplinks->object, uplink);
			continue;
		}
		uplink->configured = true;
		uplink_set(uplinks, uplink, requested->mode);
	}
}
