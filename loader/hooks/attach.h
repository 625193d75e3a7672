/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ATTACH_H
#define DFW_LOADER_ATTACH_H

#include <stdint.h>

#include "loader/hooks/hooks.h"
#include "loader/kernel/vport_maps.h"

/* Attaches the datapath to the devices of vports. */

struct hook_owner attach_owner(const struct vport *vport);

/* Enforces the vport on a device. Its maps must be complete, since the first packet may come at
 * once. An error leaves nothing attached. It is logged unless vport->attach_failed is set. */
int attach_device(const struct hooks *hooks, struct vport *vport, uint32_t ifindex);

/* attach_device in two steps, for callers that may fail in between. After attach_begin, the vport
 * is enforced on both the new and the old device. attach_keep detaches the old one, attach_drop the
 * new one. `ifindex` is 0 if the new device does not exist. */
struct attaching {
	const struct hooks *hooks; /* NULL: nothing to undo */
	struct hook_owner owner;
	struct hooked hooked;
	uint32_t ifindex;
	uint32_t previous; /* the device's previous slot + 1; 0: none */
};
int attach_begin(const struct hooks *hooks, const struct vport *vport, uint32_t ifindex,
		 struct attaching *attaching);
int attach_keep(struct attaching *attaching, struct vport *vport);
void attach_drop(struct attaching *attaching);
#define _cleanup_attaching_ _cleanup_(attach_drop)

/* Transfers a renamed device to `to`, which has no device. The device stays enforced throughout. */
int attach_pass(const struct hooks *hooks, struct vport *from, struct vport *to);

int detach_device(const struct hooks *hooks, struct vport *vport);

/* Removes the devices that went while no dfwd ran from port_slots, with their redirect veths. Call
 * it before attach_read_devices(), where such a device could hide its successor. Logs errors. */
void attach_forget_gone(const struct hooks *hooks);

/* The device of each slot as the map port_slots has it, or 0. */
struct slot_devices {
	uint32_t ifindex[DFW_MAX_VPORTS];
};
int attach_read_devices(const struct hooks *hooks, struct slot_devices *devices);

/* Sets vport->ifindex to the device that the previous dfwd attached, or to 0. */
int attach_find(const struct hooks *hooks, const struct slot_devices *devices, struct vport *vport);
/* Whether the vport is still attached. Its ifindex may belong to another device by now. */
bool attach_lives(const struct hooks *hooks, const struct vport *vport);

/* Whether the directions are the reverse of a tap's, as on a macvtap or the host's own device. */
bool attach_is_reversed(const struct vport *vport, uint32_t ifindex);

/* Whether a VM has sent anything through the device. Call it once the device is enforced, so that
 * no packet slips through after the check. */
bool attach_is_late(uint32_t ifindex);

/* Lets a new vport pick up a running VM's established connections in mid-stream, if the policy
 * allows them, for spec->adopt_seconds. Call it before the device is enforced. */
int attach_adopts(struct vport *vport);

/* Replaces the previous programs with ours on every device. Any error restores the previous
 * ones. */
int attach_upgrade(const struct hooks *hooks, struct vport *const *vports, size_t nr);
void attach_go_back(const struct hooks *hooks, struct vport *const *vports, size_t nr);

/* For the vport that protects the host on all devices: the owner of its hooks on one device, and
 * their removal from one device or from all. Removal needs no running dfwd. */
struct hook_owner attach_host_owner(uint32_t ifindex);
int detach_host_device(const char *instance, const char *run_dir, uint32_t ifindex);
int detach_host_devices(const char *instance, const char *run_dir);

/* Lets the tcx links of all vports pass everything, as far as it can, before they are detached.
 * Detaching a link takes an RCU grace period, in which the other direction's link would see half of
 * each new connection, and reset it. */
void attach_open_all(const char *instance);

/* Detaches the vports of a previous dfwd of any version: all links pinned under vports/, and our
 * filters on the devices in port_slots. `front` rolls back an upgrade: it removes only the new
 * build's filters, which are in front of the old build's. */
int attach_end_all(const char *instance, const char *run_dir, bool front);

#endif
