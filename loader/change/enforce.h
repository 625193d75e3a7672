/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ENFORCE_H
#define DFW_LOADER_ENFORCE_H

#include "loader/hooks/attach.h"
#include "loader/kernel/link_macs.h"
#include "loader/state/vports.h"

/* Finds and checks the device of a vport, and enforces the vport: attaches the datapath to that
 * device. Periodic inspections then check that no traffic bypasses the datapath. */

struct enforcer {
	const struct hooks *hooks;
	struct vports *vports;
	struct events *events;
	struct bridge_guard *bridge_guard;

	struct link_macs link_macs;
	size_t next;	  /* the vport whose turn it is to be inspected */
	uint64_t turn_ns; /* time of the last round-robin inspection */
	size_t owed;	  /* vports still to inspect after a sign of a bypass; see inspect_tick() */
	uint32_t newest_link; /* the highest id of the machine's BPF links so far */
};

/* Enforces the vport if its device exists. */
int device_enforce(struct enforcer *enforcer, struct vport *vport);
/* Sets spec->dev to the tap that matches the guest's MAC, unless the device that the operator named
 * exists. If there is no such tap, spec->dev stays unchanged. A vport that protects the host itself
 * and names no device gets the wildcard ALL_DEVICES. Returns 0 or a negative errno. */
int device_find(struct enforcer *enforcer, struct vport_spec *spec);
/* Returns -EINVAL (logged) if the spec has another guest's tap, or the MAC of a host device. */
int device_check_macs(struct enforcer *enforcer, const struct vport_spec *spec);
/* Records the current name of the vport's device. */
void device_note_name(struct vports *vports, struct vport *vport, const char *name);
/* Returns -EINVAL (logged) if the device exists but is unfit for a vport, or the name is an
 * altname. */
int device_check(const struct vport_spec *spec);
/* Says why a vport on this device would lock out the host: it is a bridge, a network card or an
 * uplink. NULL: the device is none of these, or does not exist. */
const char *device_of_host(const struct vports *vports, const char *name);
/* Returns -EINVAL (logged) if device_of_host gives a reason. */
int device_check_guest(const struct vports *vports, const char *name);
/* Begins to move the vport to the named device: attaches to it, if it exists, and stays attached to
 * the old one for now. See attach_begin(). Errors are logged. */
int device_begin(const struct vports *vports, const struct vport *vport, const char *name,
		 struct attaching *attaching);

/* Tells the datapath whether the device is a macvtap, whose directions are reversed. Logs
 * errors. */
int device_orient(const struct vports *vports, struct vport *vport, uint32_t ifindex);
/* Notes where the vport's device is plugged in, and whether it has a carrier. */
void device_note_link(struct vport *vport, const struct link_event *link);
/* Enforces the vport on the device with this index. */
int device_attach(struct enforcer *enforcer, struct vport *vport, uint32_t ifindex);
/* Logs once why the device is unfit for a vport. Returns -EINVAL. */
int device_refuse(const struct vport *vport, const char *unfit);
/* Reports a change of the vport's device to the log, subscribers and dfwsyncd. */
void device_tell(struct enforcer *enforcer, struct vport *vport, const char *change);

/* Checks whether traffic passes any vport unfiltered, and reports each change. It examines the
 * vports whose devices have changed, and some others round-robin. */
void inspect_vports(struct enforcer *enforcer);
/* Like inspect_vports(), called once a second. The kernel announces neither new packet sockets nor
 * XDP links. So all vports are inspected after a sign of either, and otherwise one per second. */
void inspect_tick(struct enforcer *enforcer);

#endif
