// SPDX-License-Identifier: GPL-2.0
/* Finds and checks the device of a vport, and has the datapath attached to it. */
#include <errno.h>
#include <string.h>

#include <bpf/bpf.h>

#include "common/base/addr.h"
#include "libdfw/pins/view_device.h"
#include "common/base/clock.h"
#include "loader/guards/bridge_guard.h"
#include "loader/change/enforce.h"
#include "loader/hooks/filters.h"
#include "loader/kernel/maps.h"
#include "loader/state/events.h"
#include "loader/state/vports.h"
#include "common/base/log.h"
#include "loader/change/upgrade.h"

void device_tell(struct enforcer *enforcer, struct vport *vport, const char *change)
{
	log_info("vport %s: device %s %s", vport->spec->name, vport->spec->dev, change);
	vport->inspected = false;
	enforcer->bridge_guard->dirty = true;
	vports_touch(enforcer->vports, vport, false);
	events_publish(enforcer->events, EVENT_KIND_DEVICE,
		       (struct event_record){.head.vport = vport->spec->name,
					     .change = change,
					     .dev = vport->spec->dev});
}

int device_orient(const struct vports *vports, struct vport *vport, uint32_t ifindex)
{
	const uint32_t flag = attach_is_reversed(vport, ifindex) ? DFW_VPORT_REVERSED : 0;

	return switches_set(vports->object, vport, flag, flag ^ DFW_VPORT_REVERSED);
}

/* If the VM has used its new device unfiltered, its TCP flows have missed segments. This lets them
 * catch up. An error is logged. */
static void resync_flows(const struct vports *vports, struct vport *vport)
{
	struct dfw_vport_config next = vport->config;
	struct dfw_vport_state state;

	if (!vport->late || next.flags & DFW_VPORT_HELD)
		return;
	if (map_get(vport->state, ONLY_KEY, &state) == 0 && !state.queues[DFW_KIND_LIVE].count)
		return;
	next.led_since_cs = dfw_centiseconds(monotonic_ns());
	switches_write(vports->object, vport, &next);
}

void device_note_link(struct vport *vport, const struct link_event *link)
{
	const bool was_present = vport->carrier.state == CARRIER_PRESENT;

	if (link->running)
		vport->carrier = (struct vport_carrier){.state = CARRIER_PRESENT};
	else if (vport->carrier.state != CARRIER_LOST && (was_present || link->received))
		vport->carrier =
			(struct vport_carrier){.state = CARRIER_LOST,
					       .predates_dfwd = !was_present && !vport->made_ns,
					       .lost_ns = monotonic_ns()};
}

/* A renamed device may still be attached to another vport. Its hooks are then transferred. */
int device_attach(struct enforcer *enforcer, struct vport *vport, uint32_t ifindex)
{
	struct vport *holder = vports_find_ifindex(enforcer->vports, ifindex);
	struct link_event link;
	int r;

	if (holder == vport)
		return 0;
	r = upgrade_meet(enforcer->vports, vport, ifindex);
	if (r == 0)
		r = device_orient(enforcer->vports, vport, ifindex);
	if (r == 0) {
		if (holder)
			r = attach_pass(enforcer->hooks, holder, vport);
		else
			r = attach_device(enforcer->hooks, vport, ifindex);
	}
	if (r < 0)
		return r;
	vport->attach_failed = false;
	/* A device that has just gone has no carrier. */
	if (links_get(ifindex, &link) < 0)
		link = (struct link_event){};
	device_note_link(vport, &link);
	if (!spec_is_host(vport->spec))
		bridge_guard_attached(enforcer->bridge_guard, &link);
	resync_flows(enforcer->vports, vport);
	vports_reindex(enforcer->vports, vport);
	if (holder)
		device_tell(enforcer, holder, "has another name now");
	device_tell(enforcer, vport, "is enforced");
	return 0;
}

int device_refuse(const struct vport *vport, const char *unfit)
{
	if (!vport->attach_failed)
		fail(-EINVAL, "vport %s: device %s %s: it cannot be a vport's", vport->spec->name,
		     vport->spec->dev, unfit);
	return -EINVAL;
}

int device_enforce(struct enforcer *enforcer, struct vport *vport)
{
	struct link_event link;
	int r = links_find(vport->spec->dev, &link);

	if (r == -ENODEV)
		return 0;
	if (r < 0)
		return fail_errno(r, "cannot ask for device %s", vport->spec->dev);
	if (vports_find_owner(enforcer->vports, &link) != vport)
		return 0;
	if (spec_unfit_device(vport->spec, &link))
		return device_refuse(vport, link.unfit);
	return device_attach(enforcer, vport, link.ifindex);
}

/* ---- Finding the device ---------------------------------------------------------------------- */

void device_note_name(struct vports *vports, struct vport *vport, const char *name)
{
	if (strcmp(vport->spec->dev, name) == 0)
		return;
	strcpy(vport->spec->dev, name);
	vport->spec->found = true;
	vports_reindex(vports, vport);
	vports_touch(vports, vport, true);
}

/* Calls `handler` for each device that may have one of the vport's MACs, or be its guest's tap. */
static int list_by_macs(struct enforcer *enforcer, const struct vport_spec *spec,
			link_handler handler, void *data)
{
	int r = 0;

	for (size_t i = 0; i < spec->nr_macs && r == 0; i++)
		r = link_macs_find(&enforcer->link_macs, spec->macs[i].bytes, handler, data);
	return r;
}

struct tap_search {
	const struct vports *vports;
	struct vport_spec *spec;
};

/* The tap of a copy shows the MAC of its original. */
static void find_tap(const struct link_event *link, void *data)
{
	const struct tap_search *search = data;
	const struct vport *holder = vports_find_ifindex(search->vports, link->ifindex);

	if (!spec_is_tap(search->spec, link) || (holder && spec_is_rehearsed(holder->spec)))
		return;
	strcpy(search->spec->dev, link->name);
	search->spec->found = true;
}

int device_find(struct enforcer *enforcer, struct vport_spec *spec)
{
	int r;

	if (!spec->dev[0] && spec_is_host(spec))
		strcpy(spec->dev, ALL_DEVICES);
	if (!spec->dev[0] && !spec->nr_macs)
		return fail(-EINVAL, "a vport needs the MAC of its VM, or the name of its device");
	if (!spec->nr_macs || (spec_names_device(spec) && links_index(spec->dev)))
		return 0;
	r = list_by_macs(enforcer, spec, find_tap, &(struct tap_search){enforcer->vports, spec});
	if (r < 0)
		return fail_errno(r, "cannot list the devices");
	return 0;
}

struct mac_check {
	const struct vport_spec *spec;
	struct link_event own; /* the vport's device, or zeros */
	int r;
};

static void check_link_mac(const struct link_event *link, void *data)
{
	struct mac_check *check = data;
	const struct vport_spec *spec = check->spec;
	char text[MAC_TEXT_LEN];

	/* A macvtap has its guest's MAC. In the mode passthru its lower device has it, too. */
	if (check->own.reversed && spec_is_tap(spec, &check->own) &&
	    (link->ifindex == check->own.ifindex || link->ifindex == check->own.lower))
		return;
	for (size_t i = 0; i < spec->nr_macs && check->r == 0; i++)
		if (memcmp(spec->macs[i].bytes, link->mac, sizeof(link->mac)) == 0) {
			check->r = fail(
				-EINVAL,
				"mac %s: device %s of this host has it. Give the MAC of "
				"the VM's network card, as the VM sees it, or --force=wrong-device",
				mac_format(link->mac, text), link->name);
		}
	if (check->r == 0 && !spec->found && !spec_names_device(spec) && link_shows_guest(link) &&
	    strcmp(link->name, spec->dev) == 0) {
		check->r = fail(-EINVAL,
				"dev: %s is the tap of a VM whose MAC ends as %s does, which is "
				"not a MAC of this vport. Correct --mac, or leave --dev out: the "
				"tap is found by the MAC. --force=wrong-device accepts it",
				spec->dev, mac_format(link->mac, text));
	}
}

int device_check_macs(struct enforcer *enforcer, const struct vport_spec *spec)
{
	struct mac_check check = {.spec = spec};
	const bool exists = spec->nr_macs && links_find(spec->dev, &check.own) == 0;
	int r = list_by_macs(enforcer, spec, check_link_mac, &check);

	if (exists && !spec_names_device(spec))
		check_link_mac(&check.own, &check);
	if (r < 0)
		return fail_errno(r, "cannot list the devices");
	return check.r;
}

/* ---- Checking the device --------------------------------------------------------------------- */

int device_check(const struct vport_spec *spec)
{
	const char *name = spec->dev;
	struct link_event link;

	if (links_find(name, &link) < 0)
		return links_check_name(name);
	if (!spec_unfit_device(spec, &link))
		return 0;
	return fail(-EINVAL, "dev: %s %s: it cannot be a vport's", name, link.unfit);
}

const char *device_of_host(const struct vports *vports, const char *name)
{
	struct link_event link;

	if (uplinks_find(vports->uplinks, name))
		return "is an uplink, which leads to the other hosts";
	if (links_find(name, &link) != 0)
		return NULL;
	return link.host;
}

int device_check_guest(const struct vports *vports, const char *name)
{
	const char *why = device_of_host(vports, name);

	if (!why)
		return 0;
	return fail(-EINVAL,
		    "dev: %s %s: as a vport it would lock out the host. If a VM really is behind "
		    "the device, add --force=wrong-device",
		    name, why);
}

int device_begin(const struct vports *vports, const struct vport *vport, const char *name,
		 struct attaching *attaching)
{
	uint32_t ifindex = links_index(name);
	int r;

	if (ifindex && vports_find_ifindex(vports, ifindex))
		return fail(-EBUSY, "dev: %s belonged to another vport a moment ago: try again",
			    name);
	r = attach_begin(vports->hooks, vport, ifindex, attaching);
	if (r < 0)
		return fail(r, "vport %s: cannot attach to device %s: %s", vport->spec->name, name,
			    hooks_strerror(r));
	return 0;
}

/* ---- Inspection ------------------------------------------------------------------------------ */

/* vports inspected round-robin, besides those whose devices changed */
#define IN_TURN	    64
#define TURN_GAP_NS 200000000 /* minimum time between two round-robin inspections */

static void tell_open(struct enforcer *enforcer, const struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;

	if (vport->open)
		log_warning("vport %s on %s is open: %s", spec->name, spec->dev,
			    open_reason_text(vport->open));
	else
		log_notice("vport %s is no longer open", spec->name);
	enforcer->bridge_guard->dirty = true;
	vports_touch(enforcer->vports, vport, false);
	events_publish(enforcer->events, EVENT_KIND_DEVICE,
		       (struct event_record){
			       .head.vport = spec->name,
			       .change = vport->open ? "is open" : "is no longer open",
			       .dev = spec->dev,
			       .packet.reason = open_reason_name(vport->open),
		       });
}

static void inspect_vport(struct enforcer *enforcer, struct device_probe *probe,
			  struct vport *vport)
{
	const enum open_reason before = vport->open;

	vport->open = vport_examine(enforcer->vports, probe, vport).open;
	/* Inspect an unfiltered vport in every round, so that its recovery is noticed at once:
	 * nftables may block its device until then. */
	vport->inspected = !vport->open && !vport->attach_failed;
	if (vport->open != before)
		tell_open(enforcer, vport);
}

static void inspect_in_turn(struct enforcer *enforcer, size_t turn)
{
	const struct vports *vports = enforcer->vports;
	_cleanup_probe_ struct device_probe probe = {};

	enforcer->owed -= turn < enforcer->owed ? turn : enforcer->owed;
	for (size_t i = 0; i < turn && i < vports->nr; i++)
		vports->list[enforcer->next++ % vports->nr]->inspected = false;
	for (size_t i = 0; i < vports->nr; i++)
		if (!vports->list[i]->inspected)
			inspect_vport(enforcer, &probe, vports->list[i]);
}

void inspect_vports(struct enforcer *enforcer)
{
	const uint64_t now_ns = monotonic_ns();
	const bool due = now_ns - enforcer->turn_ns >= TURN_GAP_NS;

	if (due)
		enforcer->turn_ns = now_ns;
	inspect_in_turn(enforcer, due ? IN_TURN : 0);
}

/* Looks for signs that traffic may bypass a vport: a new BPF link on the machine, or a packet
 * socket on a vport's device. The kernel assigns link ids in ascending order. */
static bool finds_sign(struct enforcer *enforcer)
{
	_cleanup_link_table_ struct link_table table = {};
	const struct ifindex_set *set = devices_with_sockets(&table);
	bool found = table.error;

	for (size_t i = 0; i < set->nr && !found; i++)
		found = vports_find_ifindex(enforcer->vports, set->list[i]);
	for (uint32_t id; bpf_link_get_next_id(enforcer->newest_link, &id) == 0; found = true)
		enforcer->newest_link = id;
	return found;
}

void inspect_tick(struct enforcer *enforcer)
{
	if (finds_sign(enforcer))
		enforcer->owed = enforcer->vports->nr;
	inspect_in_turn(enforcer, enforcer->owed ? IN_TURN : 1);
}
