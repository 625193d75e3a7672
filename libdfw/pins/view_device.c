// SPDX-License-Identifier: GPL-2.0
/* Determines from the kernel whether a device is filtered, blocked, or open (frames pass without a
 * verdict). */
#include <fcntl.h>
#include <glob.h>
#include <sched.h>
#include <sys/socket.h>

#include <bpf/bpf.h>

#include <dfw/own_host.h>

#include "common/base/arena.h"
#include "libdfw/pins/view_device.h"
#include "libdfw/pins/view_pins.h"
#include "libdfw/model/vports/vport.h"

/* ---- The instance's namespace ---------------------------------------------------------------- */

/* Whether this thread's network namespace has that cookie. */
static bool is_in_namespace(uint64_t wanted)
{
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	uint64_t cookie;
	socklen_t bytes = sizeof(cookie);

	return fd >= 0 && getsockopt(fd, SOL_SOCKET, SO_NETNS_COOKIE, &cookie, &bytes) == 0 &&
	       cookie == wanted;
}

/* Enters the network namespace with this cookie. The kernel cannot look one up by its cookie, so
 * this tries each namespace file that matches `pattern`. */
static bool enter_one_of(const char *pattern, uint64_t cookie)
{
	glob_t files = {};
	bool entered = false;

	glob(pattern, GLOB_NOSORT, NULL, &files);
	for (size_t i = 0; i < files.gl_pathc && !entered; i++) {
		_cleanup_close_ int fd = open(files.gl_pathv[i], O_RDONLY | O_CLOEXEC);

		entered = fd >= 0 && setns(fd, CLONE_NEWNET) == 0 && is_in_namespace(cookie);
	}
	globfree(&files);
	return entered;
}

/* Enters the network namespace that the pinned maps record. If they record none, stays in this
 * one. */
static int enter_namespace(struct device_probe *probe)
{
	struct dfw_layout layout = {};

	if (instance_map_read(probe->instance, "layout", 0, &layout, sizeof(layout)) < 0 ||
	    !layout.netns || is_in_namespace(layout.netns))
		return 0;
	probe->home = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
	if (probe->home < 0)
		return -errno;
	return enter_one_of("/run/netns/*", layout.netns) ||
			       enter_one_of("/proc/[0-9]*/ns/net", layout.netns)
		       ? 0
		       : -ENXIO;
}

void device_probe_open(struct device_probe *probe, const char *instance)
{
	int r;

	*probe = (struct device_probe){.instance = instance, .home = -1};
	probe->port_slots = instance_map_open(instance, "port_slots", sizeof(uint32_t));
	r = hook_probe_init(&probe->hooks, instance);
	if (r < 0 && r != -ENOENT)
		probe->error = r;
	else
		probe->error = enter_namespace(probe);
}

void device_probe_close(struct device_probe *probe)
{
	if (!probe->instance)
		return;
	if (probe->home >= 0)
		setns(probe->home, CLONE_NEWNET);
	cleanup_close(&probe->home);
	cleanup_close(&probe->port_slots);
	link_table_free(&probe->table);
	dict_clear(&probe->by_name);
	free(probe->devices);
	*probe = (struct device_probe){};
}

/* ---- One device ------------------------------------------------------------------------------ */

/* Returns the answer for an open device. */
static struct view_device open_because(enum open_reason reason)
{
	return (struct view_device){DEVICE_OPEN, reason};
}

/* Returns the slot of the vport that the datapath has for the device, or DFW_MAX_VPORTS. */
static uint32_t device_probe_slot(const struct device_probe *probe, uint32_t ifindex)
{
	uint32_t slot;

	if (probe->port_slots >= 0 && bpf_map_lookup_elem(probe->port_slots, &ifindex, &slot) == 0)
		return slot;
	return DFW_MAX_VPORTS;
}

/* Looks for features that take a frame before it reaches the tc hooks. */
static enum open_reason find_bypass(struct device_probe *probe, const struct link_event *link)
{
	if (link->xdp)
		return OPEN_XDP;
	if (link->switchdev && link->on != LINK_ALONE)
		return OPEN_OFFLOAD;
	if (link_on_socket(&probe->table, link))
		return OPEN_SOCKET;
	if (probe->table.error)
		return OPEN_UNKNOWN;
	return OPEN_NOT;
}

/* Converts a result of hook_check() to the enum open_reason of the same name. */
static enum open_reason reason_of_fault(int fault)
{
	if (fault < 0)
		return OPEN_UNKNOWN;
	return open_reason_parse(hook_fault_name(fault));
}

struct view_device device_probe_link(struct device_probe *probe, const struct link_event *link)
{
	const enum hook_layout layout = link->reversed ? HOOKS_REVERSED : HOOKS_VPORT;
	int fault = probe->error;
	enum open_reason bypass;
	struct link_event now;

	if (fault == 0)
		fault = hook_check(&probe->hooks, link->ifindex, layout);
	/* Without tcx, a device that has just been deleted looks like one without filters, so check
	 * whether it still exists. */
	if (fault == -ENODEV ||
	    (fault == HOOK_MISSING && links_get(link->ifindex, &now) == -ENODEV))
		return (struct view_device){DEVICE_ABSENT, OPEN_NOT};
	if (fault != HOOK_OK && fault != HOOK_BLOCKER)
		return open_because(link->unfit ? OPEN_UNFIT : reason_of_fault(fault));
	bypass = find_bypass(probe, link);
	if (bypass)
		return open_because(bypass);
	return (struct view_device){fault == HOOK_BLOCKER ? DEVICE_BLOCKED : DEVICE_FILTERED,
				    OPEN_NOT};
}

/* ---- A vport's device ------------------------------------------------------------------------ */

/* Reads all devices, unless that is done. */
static void read_all_devices(struct device_probe *probe)
{
	if (probe->has_table)
		return;
	link_table_read(&probe->table);
	probe->has_table = true;
	for (size_t i = 0; i < probe->table.nr; i++)
		dict_put(&probe->by_name, probe->table.links[i].name, &probe->table.links[i]);
}

/* Like links_find(). Once all devices are read, it costs no request. */
static int find_named(const struct device_probe *probe, const char *name, struct link_event *link)
{
	const struct link_event *known = dict_get(&probe->by_name, name);

	if (!probe->has_table || probe->table.error)
		return links_find(name, link);
	if (!known)
		return -ENODEV;
	*link = *known;
	return 0;
}

int device_probe_get(const struct device_probe *probe, uint32_t ifindex, struct link_event *link)
{
	const struct link_event *known = link_table_find(&probe->table, ifindex);

	if (!known)
		return links_get(ifindex, link);
	*link = *known;
	return 0;
}

void device_probe_read_all(struct device_probe *probe)
{
	/* If devices change too often for a dump, they can still be examined one by one. */
	if (probe->error || probe->table.error)
		return;
	read_all_devices(probe);
	if (!probe->table.error)
		return;
	link_table_free(&probe->table);
	dict_clear(&probe->by_name);
	probe->has_table = false;
}

/* Enters an element of `port_slots` into the array of devices by slot. */
static int note_slot_device(const void *key, const void *value, void *data)
{
	const uint32_t ifindex = *(const uint32_t *)key, slot = *(const uint32_t *)value;
	uint32_t *devices = data;

	if (slot < DFW_MAX_VPORTS && !(ifindex & DFW_REDIRECT_VETH_INDEX))
		devices[slot] = ifindex;
	return 0;
}

const uint32_t *device_probe_slots(struct device_probe *probe)
{
	if (!probe->devices && !probe->error && probe->port_slots >= 0) {
		probe->devices = must_have(calloc(DFW_MAX_VPORTS, sizeof(*probe->devices)));
		probe->error = map_each(probe->port_slots, note_slot_device, probe->devices);
	}
	if (probe->error)
		return NULL;
	return probe->devices;
}

/* Finds the device that the datapath has for the slot. Trying its name first usually avoids a walk
 * of the map. */
static int find_attached(struct device_probe *probe, uint32_t slot, const char *name,
			 struct link_event *link)
{
	if (slot >= DFW_MAX_VPORTS || probe->port_slots < 0)
		return -ENODEV;
	if (name && find_named(probe, name, link) == 0 &&
	    device_probe_slot(probe, link->ifindex) == slot)
		return 0;
	if (!device_probe_slots(probe))
		return probe->error;
	if (!probe->devices[slot])
		return -ENODEV;
	return device_probe_get(probe, probe->devices[slot], link);
}

/* Whether no vport but that of `slot` has the device. */
static bool is_unclaimed(const struct device_probe *probe, uint32_t slot,
			 const struct link_event *link)
{
	const uint32_t claimed = device_probe_slot(probe, link->ifindex);

	return claimed == slot || claimed == DFW_MAX_VPORTS;
}

/* Finds the device that dfwd would give to the vport. */
static int find_wanted_device(struct device_probe *probe, uint32_t slot,
			      const struct vport_spec *spec, struct link_event *link)
{
	int r;

	if (!spec)
		return -ENODEV;
	r = find_named(probe, spec->dev, link);
	if (r == 0 && spec_is_named(spec, link) && is_unclaimed(probe, slot, link))
		return 0;
	if (r < 0 && r != -ENODEV)
		return r;
	if (!spec->nr_macs)
		return -ENODEV;
	read_all_devices(probe);
	for (size_t i = 0; i < probe->table.nr; i++) {
		if (spec_is_tap(spec, &probe->table.links[i]) &&
		    is_unclaimed(probe, slot, &probe->table.links[i])) {
			*link = probe->table.links[i];
			return 0;
		}
	}
	if (probe->table.error)
		return probe->table.error;
	return -ENODEV;
}

struct view_device device_probe_host(struct device_probe *probe, const struct link_event *link)
{
	struct link_event reversed = *link;

	/* The device is now enslaved, so the host's packets use the bridge or bond and bypass this
	 * vport. */
	if (link->on != LINK_ALONE)
		return open_because(OPEN_UNFIT);
	reversed.reversed = true;
	reversed.unfit = NULL;
	return device_probe_link(probe, &reversed);
}

struct all_devices {
	struct device_probe *probe;
	uint32_t slot;
	struct view_device result;
};

/* Examines an element of the map `host_devices`, and updates the struct all_devices. */
static int examine_host_device(const void *key, const void *value, void *data)
{
	const struct dfw_host_device *device = value;
	const uint32_t ifindex = *(const uint32_t *)key;
	struct all_devices *all = data;
	char name[DEVICE_NAME_LEN];
	int fault;

	if (device->slot != all->slot || all->result.open)
		return 0;
	fault = hook_check(&all->probe->hooks, ifindex, HOOKS_HOST);
	if (fault == HOOK_OK || fault == HOOK_BLOCKER)
		all->result.state = DEVICE_FILTERED;
	else if (links_name(ifindex, name))
		all->result = open_because(reason_of_fault(fault));
	return 0;
}

/* Examines a host's vport on all devices. It is open if one of its devices has lost its hooks. */
static struct view_device probe_all_devices(struct device_probe *probe, uint32_t slot)
{
	_cleanup_close_ int map =
		instance_map_open(probe->instance, "host_devices", sizeof(struct dfw_host_device));
	struct all_devices all = {probe, slot, {DEVICE_ABSENT, OPEN_NOT}};

	if (slot == DFW_MAX_VPORTS)
		return open_because(reason_of_fault(HOOK_MISSING));
	if (map < 0 || map_each(map, examine_host_device, &all) < 0)
		return open_because(OPEN_UNKNOWN);
	return all.result;
}

struct view_device device_probe_vport(struct device_probe *probe, uint32_t slot,
				      const struct vport_spec *spec)
{
	struct link_event link;
	int r = probe->error;

	if (r == 0 && spec && spec_has_all_devices(spec))
		return probe_all_devices(probe, slot);
	if (r == 0)
		r = find_attached(probe, slot, spec ? spec->dev : NULL, &link);
	if (r == -ENODEV)
		r = find_wanted_device(probe, slot, spec, &link);
	if (r == -ENODEV)
		return (struct view_device){DEVICE_ABSENT, OPEN_NOT};
	if (r < 0)
		return open_because(OPEN_UNKNOWN);
	if (spec && spec_is_host(spec))
		return device_probe_host(probe, &link);
	return device_probe_link(probe, &link);
}
