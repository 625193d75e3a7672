// SPDX-License-Identifier: GPL-2.0
/* Tracks the vports' devices as they appear, disappear and are renamed. A device whose name matches
 * a [vports] pattern of the configuration gets a vport automatically. */
#include <errno.h>
#include <string.h>

#include "libdfw/model/vports/link_table.h"
#include "loader/change/devices.h"
#include "loader/change/enforce.h"
#include "loader/guards/early_block.h"
#include "loader/guards/bridge_guard.h"
#include "loader/hooks/attach.h"
#include "loader/state/vports.h"
#include "common/base/log.h"
#include "loader/change/moves.h"
#include "loader/change/remote_vports.h"
#include "loader/change/uplinks.h"
#include "loader/change/vport_editor.h"

/* Whether the vport is deleted when its device disappears. That applies to one that has migrated
 * away, and to one created by a device pattern, unless its VM migrates. */
static bool ends_with_device(const struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;

	return spec->released || (spec->pattern[0] && !spec->arriving && !spec->leaving);
}

static void end_with_device(struct vport_editor *editor, struct vport *vport)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};

	if (ends_with_device(vport) && remote_vports_end(editor, vport, &errors) < 0)
		log_warning("vport %s: cannot be removed now", vport->spec->name);
}

static void let_go(struct vport_editor *editor, struct vport *vport, const char *why)
{
	detach_device(editor->vports->hooks, vport);
	vport->ifindex = 0;
	vport->attach_failed = false;
	device_tell(editor->enforcer, vport, why);
	end_with_device(editor, vport);
}

/*
 * Whether a message is outdated. A command or a full scan may already have seen a newer state.
 * Acting on the message would then detach the device that has the name now.
 */
static bool device_is_over(uint32_t ifindex, const char *name)
{
	char now[DEVICE_NAME_LEN];

	return !links_name(ifindex, now) || strcmp(now, name) != 0;
}

/* Attaches the vport to its device. After a failure, which is logged and retried, the device stays
 * blocked. */
static void belongs_to_owner(struct enforcer *enforcer, struct vport *owner,
			     const struct link_event *event)
{
	int r;

	device_note_name(enforcer->vports, owner, event->name);
	if (spec_unfit_device(owner->spec, event))
		r = device_refuse(owner, event->unfit);
	else
		r = device_attach(enforcer, owner, event->ifindex);
	owner->attach_failed = r < 0;
}

/* Creates a vport for a device that matches a pattern. If the device's vport had migrated away, it
 * is left to make_returning(), since the VMs of a whole host may come back at once. */
static int make_owner(struct devices *devices, const struct link_event *event)
{
	const char *migrated = vports_await(devices->vports, event);

	if (!migrated)
		return vport_add_by_pattern(devices->editor, event->name);
	string_set_add(&devices->returning, migrated);
	return 0;
}

static void make_returning(struct devices *devices)
{
	if (!moves_return(devices->editor, &devices->returning))
		devices->unmade.any = true;
	dict_clear(&devices->returning);
}

static void seen(struct devices *devices, const struct link_event *event)
{
	struct vport *holder = vports_find_ifindex(devices->vports, event->ifindex);
	struct vport *owner = vports_find_owner(devices->vports, event);

	if (owner)
		owner->inspected = false;
	/* In the usual case the device still has the same name and vport. Return early then, to
	 * save the query to the kernel below. */
	if (holder && holder == owner && strcmp(holder->spec->dev, event->name) == 0 &&
	    !uplinks_find(devices->uplinks->list, event->name) &&
	    !uplinks_find_ifindex(devices->uplinks->list, event->ifindex))
		return;
	if (device_is_over(event->ifindex, event->name))
		return;
	if (holder && uplinks_find(devices->uplinks->list, event->name)) {
		let_go(devices->editor, holder, "has another name now");
		holder = NULL;
	}
	if (uplinks_seen(devices->uplinks, event->ifindex, event->name))
		return;
	/* A tap that was found by its MAC stays with its vport, even if its MAC changes. */
	if (holder && !owner && holder->spec->found)
		owner = holder;
	if (holder && holder == owner) {
		device_note_name(devices->vports, owner, event->name);
		return;
	}
	if (owner && owner->ifindex)
		let_go(devices->editor, owner, "went, and came again");
	owner = vports_find_owner(devices->vports, event);
	if (owner)
		belongs_to_owner(devices->enforcer, owner, event);
	else if (!event->unfit && make_owner(devices, event) < 0)
		devices->unmade.any = true;
	if (!holder)
		return;
	/* The device was renamed. Its new vport, if any, takes it over first. */
	make_returning(devices);
	if (holder->ifindex)
		let_go(devices->editor, holder, "has another name now");
	else
		end_with_device(devices->editor, holder);
}

static void gone(struct devices *devices, uint32_t ifindex)
{
	struct vport *vport = vports_find_ifindex(devices->vports, ifindex);

	if (vport)
		let_go(devices->editor, vport, "has gone");
	uplinks_gone(devices->uplinks, ifindex);
}

static void handle_link_event(const struct link_event *event, void *data)
{
	struct devices *devices = data;
	struct bridge_guard *guard = devices->editor->bridge_guard;
	struct vport *vport;

	guard->dirty = true;
	if (event->moved && event->group == guard->group)
		guard->group_escaped = true;
	if (event->gone)
		gone(devices, event->ifindex);
	else
		seen(devices, event);
	vport = vports_find_ifindex(devices->vports, event->ifindex);
	if (vport)
		device_note_link(vport, event);
}

/* ---- All of them ----------------------------------------------------------------------------- */

static bool has_lost(const struct hooks *hooks, const struct vport *vport,
		     const struct link_table *table)
{
	return vport->ifindex &&
	       (!link_table_find(table, vport->ifindex) || !attach_lives(hooks, vport));
}

/* Takes a snapshot first, since handling a device may change the list of vports. */
int devices_scan(struct devices *devices)
{
	const struct vports *vports = devices->vports;
	struct uplink *const *uplinks = devices->uplinks->list;
	_cleanup_link_table_ struct link_table table = {};
	int r = link_table_read(&table);

	early_block_catch_up(devices->early_block);
	if (r < 0)
		return fail_errno(r, "cannot list the devices");
	bridge_guard_check_members(devices->editor->bridge_guard, &table);
	for (size_t i = vports->nr; i > 0; i--)
		if (i <= vports->nr && has_lost(vports->hooks, vports->list[i - 1], &table))
			let_go(devices->editor, vports->list[i - 1], "has gone");
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++)
		if (uplinks[i] && uplinks[i]->ifindex &&
		    !link_table_find(&table, uplinks[i]->ifindex))
			gone(devices, uplinks[i]->ifindex);
	for (size_t i = 0; i < table.nr; i++)
		handle_link_event(&table.links[i], devices);
	make_returning(devices);
	return 0;
}

void devices_read(struct devices *devices)
{
	int r;

	early_block_catch_up(devices->early_block);
	r = links_read(&devices->links, handle_link_event, devices);
	if (r == -ENOBUFS) {
		log_info("the kernel dropped messages about devices: looking at all of them");
		r = devices_scan(devices);
	}
	make_returning(devices);
	if (r < 0)
		log_errno(r, "cannot read the kernel's messages about devices");
}

void devices_forget_previous(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++) {
		const struct hook_owner owner = attach_owner(vports->list[i]);

		if (!vports->list[i]->ifindex)
			hooks_unpin(vports->hooks, &owner);
	}
}

/* Whether the vport should have been deleted with its device: the device disappeared while dfwd was
 * down, or belongs to another vport now. */
static bool is_left_over(const struct vports *vports, const struct vport *vport)
{
	uint32_t ifindex;

	if (vport->ifindex || !ends_with_device(vport))
		return false;
	ifindex = links_index(vport->spec->dev);
	return !ifindex || vports_find_ifindex(vports, ifindex);
}

/* Retries the devices whose vport could not be created. Backs off, since the cause may persist and
 * each failure is logged. */
static void retry_patterns(struct devices *devices)
{
	if (!devices->unmade.any || devices->unmade.wait-- > 0)
		return;
	devices->unmade.any = false;
	devices_scan(devices);
	devices->unmade.pause = devices->unmade.any ? 2 * devices->unmade.pause % 64 + 1 : 0;
	devices->unmade.wait = devices->unmade.pause;
}

void devices_retry(struct devices *devices)
{
	for (size_t i = devices->vports->nr; i > 0; i--) {
		struct vport *vport = devices->vports->list[i - 1];

		if (vport->attach_failed)
			vport->attach_failed = device_enforce(devices->enforcer, vport) < 0;
		else if (is_left_over(devices->vports, vport))
			let_go(devices->editor, vport, "has gone");
	}
	retry_patterns(devices);
}
