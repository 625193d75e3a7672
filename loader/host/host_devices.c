// SPDX-License-Identifier: GPL-2.0
/* Attaches the host's own firewall to the host's devices as they come, change and go.
 *
 * A host's vport filters the traffic of the host itself, not that of a guest. It either names one
 * device, or is the "vport on all devices", which covers every device that has no host's vport of
 * its own. */
#include <errno.h>
#include <limits.h>
#include <linux/rtnetlink.h>

#include "libdfw/model/vports/link_table.h"
#include "libdfw/pins/view.h"
#include "libdfw/pins/view_pins.h"
#include "common/base/clock.h"
#include "common/base/file.h"
#include "loader/host/host_devices.h"
#include "loader/hooks/attach.h"
#include "loader/hooks/filters.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "common/system/netlink.h"

/* Most new taps and veths join a bridge at once, and attaching to them would only delay that. */
#define GUEST_DELAY_NS SECOND_NS
#define CHECK_NS       (SECOND_NS / 4)

bool host_has_vport(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++)
		if (spec_is_host(vports->list[i]->spec))
			return true;
	return false;
}

struct vport *host_vport_of_all(const struct vports *vports)
{
	struct vport *vport = vports_find_device(vports, ALL_DEVICES);

	if (vport && spec_is_host(vport->spec))
		return vport;
	return NULL;
}

/* ---- One device ------------------------------------------------------------------------------ */

static struct host_device *find_host_device(const struct host_devices *devices, uint32_t ifindex)
{
	for (size_t i = 0; i < devices->list.nr; i++)
		if (devices->list.items[i].ifindex == ifindex)
			return &devices->list.items[i];
	return NULL;
}

static struct host_device *add_host_device(struct host_devices *devices, uint32_t ifindex)
{
	struct host_device *device = list_push(NULL, &devices->list);

	device->ifindex = ifindex;
	return device;
}

static int write_host_entry(const struct host_devices *devices, struct host_device *device,
			    const struct vport *vport, const struct link_event *link)
{
	struct dfw_host_device entry = device->entry;
	int r;

	if (!entry.adopts_until_ns || entry.slot != vport->slot) {
		entry.adopts_until_ns = monotonic_ns();
		if (vport->spec->adopt_seconds)
			entry.adopts_until_ns += ADOPT_SECONDS * SECOND_NS;
	}
	entry.slot = vport->slot;
	memcpy(entry.mac, link->mac, sizeof(entry.mac));
	if (memcmp(&entry, &device->entry, sizeof(entry)) == 0)
		return 0;
	r = map_put(devices->vports->object->host_devices, &device->ifindex, &entry);
	if (r < 0)
		return fail_errno(r, "vport %s: cannot add device %s", vport->spec->name,
				  link->name);
	device->entry = entry;
	return 0;
}

static bool has_host_hooks(struct hook_probe *probe, uint32_t ifindex)
{
	const int fault = hook_check(probe, ifindex, HOOKS_HOST);

	return fault == HOOK_OK || fault == HOOK_BLOCKER;
}

/* Attaches the programs of the vport on all devices, unless they are in place. */
static void hook_host_device(const struct host_devices *devices, struct host_device *device,
			     struct hook_probe *probe)
{
	const struct hook_owner owner = attach_host_owner(device->ifindex);
	char path[PATH_MAX];
	int r;

	if (device->filtered && has_host_hooks(probe, device->ifindex))
		return;
	if (device->filtered)
		log_warning("device %s: the host's firewall was displaced, and is attached again",
			    device->name);
	device->hooked = true;
	r = directory_make(pin_path(devices->vports->instance->name, owner.folder, path), 0700);
	if (r == 0)
		r = hooks_repair(devices->vports->hooks, &owner, device->ifindex);
	if (r == 0 && !has_host_hooks(probe, device->ifindex))
		r = FIRST_TAKEN;
	if (r < 0 && r != -ENODEV && !device->failed)
		log_warning("device %s: cannot attach the host's firewall: %s", device->name,
			    hooks_strerror(r));
	device->filtered = r == 0;
	device->failed = r < 0;
	if (r < 0)
		device->attach_ns = monotonic_ns() + SECOND_NS;
}

static int unhook_host_device(const struct host_devices *devices, struct host_device *device)
{
	const struct instance *instance = devices->vports->instance;
	int r = 0;

	if (device->hooked)
		r = detach_host_device(instance->name, instance->run_dir, device->ifindex);
	device->hooked = r < 0;
	device->filtered = false;
	return r;
}

/* ---- Which vport a device belongs to --------------------------------------------------------- */

struct host_scan {
	struct host_devices *devices;
	const struct vport *of_all;
	struct link_table table;
	bool *has_address; /* for each device of the table */
	struct hook_probe probe;
};

static void host_scan_free(struct host_scan *scan)
{
	link_table_free(&scan->table);
	free(scan->has_address);
}

static int note_addressed_device(const struct nlmsghdr *header, void *data)
{
	const struct ifaddrmsg *message = mnl_nlmsg_get_payload(header);
	struct host_scan *scan = data;
	const struct link_event *link = link_table_find(&scan->table, message->ifa_index);

	if (link)
		scan->has_address[link - scan->table.links] = true;
	return MNL_CB_OK;
}

static int host_scan_read(struct host_scan *scan)
{
	const unsigned int groups = RTMGRP_LINK | RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR;
	int r = 0;

	if (!scan->devices->socket)
		r = netlink_watch(NETLINK_ROUTE, groups, &scan->devices->socket);
	if (r == 0)
		r = hook_probe_init(&scan->probe, scan->devices->vports->instance->name);
	if (r == 0)
		r = link_table_read(&scan->table);
	if (r < 0)
		return r;
	scan->has_address = must_have(calloc(scan->table.nr + 1, sizeof(bool)));
	return netlink_dump(NETLINK_ROUTE,
			    NETLINK_REQUEST(RTM_GETADDR, struct ifaddrmsg, .ifa_family = AF_UNSPEC),
			    note_addressed_device, scan);
}

/* Whether the host's vport on all devices should be attached to the device `link`. */
static bool carries_host_traffic(const struct host_scan *scan, const struct link_event *link)
{
	if (link->ifindex == LOOPBACK_INDEX || link->on != LINK_ALONE)
		return false;
	/* A VRF or an ifb only sees the packets of other devices a second time. A macvtap or an
	 * ipvtap carries a guest's traffic. */
	if (streq(link->kind, "vrf") || streq(link->kind, "ifb") || streq(link->kind, "macvtap") ||
	    streq(link->kind, "ipvtap"))
		return false;
	/* Without tcx, our qdisc would displace the guest's rate limit. */
	if (link->guest && redirect_veth_exists(link->ifindex))
		return false;
	/* Stay attached to a known device even while it is down. Our nftables rules accept its
	 * packets, on the assumption that the datapath has filtered them. */
	if (find_host_device(scan->devices, link->ifindex))
		return true;
	/* Skip bridges without an IP address. Proxmox VE has one for each guest, and a broadcast
	 * would be reported once for each of them. */
	if (streq(link->kind, "bridge") && !scan->has_address[link - scan->table.links])
		return false;
	return link->up;
}

/* Returns the host's vport that filters the device, or NULL. `link` may be NULL. */
static const struct vport *host_vport_of(const struct host_scan *scan,
					 const struct link_event *link)
{
	const struct vport *vport;

	if (!link)
		return NULL;
	vport = vports_find_ifindex(scan->devices->vports, link->ifindex);
	if (vport && spec_is_host(vport->spec) && streq(vport->spec->dev, link->name))
		return vport;
	if (scan->of_all && carries_host_traffic(scan, link))
		return scan->of_all;
	return NULL;
}

/* ---- All devices ----------------------------------------------------------------------------- */

static void remove_former_devices(struct host_scan *scan)
{
	struct host_devices *devices = scan->devices;

	for (size_t i = devices->list.nr; i > 0; i--) {
		struct host_device *device = &devices->list.items[i - 1];

		if (host_vport_of(scan, link_table_find(&scan->table, device->ifindex)))
			continue;
		if (map_remove(devices->vports->object->host_devices, &device->ifindex) < 0 ||
		    unhook_host_device(devices, device) < 0)
			log_warning("device %s may still have the host's firewall", device->name);
		*device = devices->list.items[--devices->list.nr];
	}
}

static void follow_host_device(struct host_scan *scan, const struct link_event *link,
			       const struct vport *vport)
{
	struct host_devices *devices = scan->devices;
	struct host_device *device = find_host_device(devices, link->ifindex);

	if (!device) {
		device = add_host_device(devices, link->ifindex);
		if (link->guest && link->ethernet && devices->covers_all)
			device->attach_ns = monotonic_ns() + GUEST_DELAY_NS;
	}
	strcpy(device->name, link->name);
	device->named = vport != scan->of_all;
	if (device->named)
		unhook_host_device(devices, device);
	else if (monotonic_ns() < device->attach_ns)
		return;
	if (write_host_entry(devices, device, vport, link) == 0 && !device->named)
		hook_host_device(devices, device, &scan->probe);
}

void host_devices_update(struct host_devices *devices)
{
	const struct vports *vports = devices->vports;
	_cleanup_(host_scan_free) struct host_scan scan = {.devices = devices,
							   .of_all = host_vport_of_all(vports)};
	/* After an upgrade that has replaced the BPF maps, the previous version's tc filters may
	 * remain on a device that has since become a bridge port. */
	const bool may_have_leftovers =
		scan.of_all && !devices->covers_all && vports->object->took_over;
	int r = 0;

	if (host_has_vport(vports))
		r = host_scan_read(&scan);
	else
		netlink_close(&devices->socket);
	devices->stale = r < 0;
	if (r < 0) {
		log_errno(r, "cannot list the host's devices");
		return;
	}
	remove_former_devices(&scan);
	devices->vrfs.nr = 0;
	for (size_t i = 0; i < scan.table.nr; i++) {
		const struct link_event *link = &scan.table.links[i];
		const struct vport *vport = host_vport_of(&scan, link);

		if (vport)
			follow_host_device(&scan, link, vport);
		if (vport != scan.of_all && may_have_leftovers)
			hooks_end_host(vports->instance->run_dir, link->ifindex);
		if (streq(link->kind, "vrf"))
			*list_push(NULL, &devices->vrfs) = link->ifindex;
	}
	devices->covers_all = scan.of_all != NULL;
}

/* Whether a device has lost its hooks, or is due to get them. The kernel announces no changes of
 * tcx. */
static bool any_lacks_hooks(const struct host_devices *devices)
{
	struct hook_probe probe;

	if (hook_probe_init(&probe, devices->vports->instance->name) < 0)
		return false;
	list_for_each (device, &devices->list) {
		if (device->named || monotonic_ns() < device->attach_ns)
			continue;
		if (!device->filtered || !has_host_hooks(&probe, device->ifindex))
			return true;
	}
	return false;
}

bool host_devices_tick(struct host_devices *devices, bool vports_changed)
{
	if (devices->socket &&
	    (netlink_read(devices->socket, netlink_mark_stale, &devices->stale) < 0 ||
	     vports_changed))
		devices->stale = true;
	if (devices->covers_all && !devices->stale && monotonic_ns() >= devices->check_ns) {
		devices->check_ns = monotonic_ns() + CHECK_NS;
		devices->stale = any_lacks_hooks(devices);
	}
	if (!devices->stale)
		return false;
	host_devices_update(devices);
	return true;
}

static int restore_host_device(const void *key, const void *value, void *data)
{
	struct host_devices *devices = data;
	struct host_device *device = add_host_device(devices, *(const uint32_t *)key);
	const struct hook_owner owner = attach_host_owner(device->ifindex);

	memcpy(&device->entry, value, sizeof(device->entry));
	device->hooked = true;
	return hooks_update(devices->vports->hooks, &owner, device->ifindex,
			    &devices->vports->object->programs);
}

int host_devices_restore(struct host_devices *devices)
{
	const int r = map_each(devices->vports->object->host_devices, restore_host_device, devices);

	if (r < 0)
		return fail_errno(r, "cannot update the programs on the host's devices");
	return 0;
}

void host_devices_close(struct host_devices *devices)
{
	netlink_close(&devices->socket);
	free(devices->list.items);
	free(devices->vrfs.items);
}
