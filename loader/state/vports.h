/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VPORTS_H
#define DFW_LOADER_VPORTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <dfw/vport.h>

#include "file.h"
#include "instance.h"
#include "list_file.h"
#include "loader/kernel/previous.h"
#include "loader/kernel/hooks.h"
#include "api/model/links.h"
#include "loader/kernel/vport_maps.h"
#include "vport_index.h"

/* The vports of an instance: the list, its file vports.json, and their state in the kernel. */

struct vports {
	const struct instance *instance;
	const struct object *object;
	const struct hooks *hooks;
	const struct previous *previous;
	struct uplink *const *uplinks; /* see uplinks_find() */

	struct vport **list; /* sorted by name, so that equal input compiles to equal tables */
	size_t nr;
	struct vport *slots[DFW_MAX_VPORTS];
	struct vport_index index; /* the index of `slots`: see vports_reindex() */
	uint64_t changes;	  /* counts the changes of `index` */
	bool unsaved;		  /* the last write of vports.json has failed */
	/* Work that is deferred until a request has been answered. Code that changes state sets a
	 * flag; cluster_link.c acts on it at the end of each turn of the loop. */
	struct {
		bool vports; /* a vport has changed: tell dfwsyncd, for the other hosts */
		bool save_vports, save_remote; /* vports.json, remote-vports.json */
	} news;
};

struct vport *vports_find(const struct vports *vports, const char *name);
struct vport *vports_find_uuid(const struct vports *vports, const uint8_t uuid[16]);
struct vport *vports_find_device(const struct vports *vports, const char *device);
/* Finds the vport of a device. A tap with a guest's MAC belongs to that guest, regardless of its
 * name. Other devices are matched by name. */
struct vport *vports_find_owner(const struct vports *vports, const struct link_event *link);
struct vport *vports_find_ifindex(const struct vports *vports, uint32_t ifindex);

struct device_probe;
/* Reads the state of the vport's device. `probe` starts as zeros, and is opened if necessary. */
struct view_device vport_examine(const struct vports *vports, struct device_probe *probe,
				 const struct vport *vport);

/* Returns -EEXIST (logged) if the spec conflicts with an uplink or a vport other than `except`. */
int vports_conflict(const struct vports *vports, const struct vport_spec *spec,
		    const struct vport *except);
/* Whether a vport has learned an address that the spec claims. */
bool vports_must_unlearn(const struct vports *vports, const struct vport_spec *spec);

/* -ENOSPC (logged): the host cannot take that many more vports. */
int vports_check_capacity(const struct vports *vports, size_t nr_new);

/* Finds the first free slot. -ENOSPC: logged. */
int vports_free_slot(const struct vports *vports, uint32_t *slot);

/* Inserts the vport. The list takes ownership. */
int vports_insert(struct vports *vports, struct vport *vport);
/* Removes the vport from the list. The caller takes ownership. */
void vports_take(struct vports *vports, struct vport *vport);
/* Must follow each change that gives a listed vport another device, MAC or address. Until then the
 * searches above miss the new value. A value that is only taken away needs no call. */
void vports_reindex(struct vports *vports, const struct vport *vport);

#define VPORTS_FILE "vports.json"
/* An empty file beside vports.json tells a lost list from one that was never written.
 * vports_note_saved() makes it, if there is a list. */
#define VPORTS_SAVED_FILE "vports.saved"
void vports_note_saved(const struct instance *instance);
bool vports_were_saved(const struct instance *instance);
struct wanted;
/* Writes `wanted` to a temporary file, which file_commit renames to vports.json. */
int vports_prepare_file(const struct instance *instance, const struct wanted *wanted,
			struct prepared_file *prepared);
/* Puts the prepared file in its place. An error (logged) means a broken disk, not a full one. */
int vports_commit_file(struct vports *vports, struct prepared_file *prepared);

/* These append one vport to vports.json, in two steps. False: the whole file must be written. */
bool vports_prepare_append(const struct vports *vports, const struct vport_spec *spec,
			   struct list_append *append);
int vports_commit_append(struct vports *vports, const struct list_append *append);

/* Writes the current list to vports.json after a change in the kernel. Errors are only logged. */
void vports_save(struct vports *vports);

/* Detaches the vport, removes it from the kernel and frees it. It must be in neither the list nor
 * the active revision. */
void vport_remove(const struct vports *vports, struct vport *vport);

/* The vports as they will be after a change: the input of the compiler and of vports.json. */

struct wanted_vport {
	struct vport *vport; /* for a new vport, may be NULL until the commit */
	const struct vport_spec *spec;
	/* Owned until the commit gives it to the vport. If set, `spec` points to it. */
	struct vport_spec *next;
};

struct wanted {
	struct wanted_vport *list; /* sorted by name */
	size_t nr;
};

void wanted_free(struct wanted *wanted);
#define _cleanup_wanted_ _cleanup_(wanted_free)

/* Lists the vports as they are, with space for `more`. Returns 0, or -ENOMEM (logged). */
int wanted_list(const struct vports *vports, size_t more, struct wanted *wanted);
/* Sorts the list after entries were appended. */
void wanted_sort(struct wanted *wanted);
/* Finds the entry with the spec's name. */
struct wanted_vport *wanted_find(const struct wanted *wanted, const struct vport_spec *spec);
/* Returns a private copy of the entry's spec, for the caller to change. NULL: no memory. */
struct vport_spec *wanted_change(struct wanted_vport *wanted);

/* The profile of a vport without a policy. */
extern const struct dfw_profile default_profile;

/* Switches of an active vport (DFW_VPORT_HELD, ...). A switch changes one word of the config
 * immediately, without a revision. */

/* Sets and clears flags. Errors are logged. */
int switches_set(const struct object *object, struct vport *vport, uint32_t on, uint32_t off);
int switches_write(const struct object *object, struct vport *vport,
		   const struct dfw_vport_config *next);

/* In a cluster, a new vport may still run on another host. Holds it until dfwsyncd has checked,
 * with a short timeout. */
void switches_hold_new(const struct object *object, bool cluster_member, struct vport *vport);

/* Sets DFW_VPORT_SHARED if the spec names a share group, and clears it otherwise. */
int switches_share(const struct object *object, struct vport *vport);

#endif
