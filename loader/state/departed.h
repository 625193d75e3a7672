/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DEPARTED_H
#define DFW_LOADER_DEPARTED_H

#include "api/model/links.h"
#include "api/model/vport.h"
#include "instance.h"

/*
 * The vports that this host has lost to another one. Their VMs may start here again, so their
 * devices must not be open (O6 in docs/sync-design.md). Each has a file in the folder `departed`.
 */

struct departed_vport;
struct device_key;

/* Zeroed if there are none. */
struct departed {
	const struct instance *instance;
	struct departed_vport **list; /* the oldest first */
	size_t nr, capacity;
	bool unsaved; /* a file could not be written */
};

/* Reads the files. A damaged one is logged and left out. Returns 0 or a negative errno. */
int departed_read(struct departed *departed, const struct instance *instance);
void departed_free(struct departed *departed);

/* Remembers the vport. Beyond DFW_MAX_VPORTS the oldest is forgotten. Returns 0 or -ENOMEM. */
int departed_add(struct departed *departed, const struct vport_spec *spec);
/* Writes the files that a full disk has refused. */
void departed_save(struct departed *departed);

/* The vport is this host's again: forgets its records that name no other device. */
void departed_back(struct departed *departed, const struct vport_spec *spec);
/* For an operator's command: forgets the vports of that name, and those with the device of `spec`.
 * Either may be NULL. Returns whether there were any. */
bool departed_forget(struct departed *departed, const char *name, const struct vport_spec *spec);

/* These return the newest such vport in the form of spec_to_json(), as a text; or NULL. */
const char *departed_of_device(const struct departed *departed, const struct link_event *link);
const char *departed_of_uuid(const struct departed *departed, const uint8_t uuid[16]);
/* Returns how the device of vport i of the list is known. */
const struct device_key *departed_key(const struct departed *departed, size_t i);
/* Returns vport i of the list as such a text, if it has the uuid or the device of `spec`. */
const char *departed_like(const struct departed *departed, size_t i, const struct vport_spec *spec);

#endif
