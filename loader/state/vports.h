/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VPORTS_H
#define DFW_LOADER_VPORTS_H

#include <stddef.h>
#include <stdint.h>

#include <dfw/vport.h>

#include "loader/state/migrated.h"
#include "common/base/file.h"
#include "loader/state/instance.h"
#include "loader/kernel/previous.h"
#include "loader/hooks/hooks.h"
#include "libdfw/model/vports/links.h"
#include "loader/kernel/vport_maps.h"
#include "loader/state/slot_set.h"
#include "loader/state/vport_index.h"

/* The vports of an instance: the list, and their state in the kernel.
 *
 * A vport's spec is its definition: name, device, MACs, addresses and tags. Its slot is its index
 * in the BPF maps. A held vport passes no traffic, because its VM is migrating or may be running on
 * another host. */

struct vports {
	const struct instance *instance;
	const struct object *object;
	const struct hooks *hooks;
	const struct previous *previous;
	struct uplink *const *uplinks; /* DFW_MAX_UPLINKS entries, NULL where unused */

	struct vport **list; /* sorted by name, so that equal input compiles to equal tables */
	size_t nr;
	struct vport *slots[DFW_MAX_VPORTS];
	struct vport_index index; /* finds a slot by name, uuid, device, MAC or address */
	uint64_t changes;	  /* counts the changes of `index` */
	uint64_t linked_changes;  /* `changes` at the last successful siblings_link() */
	/* The last commit to state.db failed. If only its fsync did, the failed change may reappear
	 * after a crash, so another commit must follow. */
	bool commit_failed;
	/* The vports that have migrated away. Increment `changes` after changing this list. */
	struct migrated migrated;
	/* After a restore from a backup: the backup's vports by uuid, until the host has caught up
	 * with the cluster. Otherwise NULL. */
	json_t *restored;
	/* The vports whose standby copy of the maps (the inactive bank) may differ from the active
	 * one. */
	struct slot_set uneven;
	/* Work that is deferred until a request has been answered. vports_touch() notes it, and
	 * cluster_link.c does it at the end of each turn of the loop. */
	struct {
		struct slot_set unsent;	    /* changed vports that dfwsyncd has not been sent yet */
		struct slot_set unresolved; /* changed vports that the kernel's tables may lack */
		struct slot_set unsaved;    /* changed vports that are not in state.db yet */
		struct slot_set underived;  /* vports to compare with their VMs' records */
		bool has_facts; /* the inventory has facts that dfwsyncd does not know of */
		json_t *gone;	/* the uuids of removed vports, or NULL */
		bool all;	/* dfwsyncd needs the whole list */
	} news;
};

/* Whether dfwsyncd has yet to be told of a change. */
static inline bool vports_have_news(const struct vports *vports)
{
	return vports->news.all || vports->news.unsent.nr || vports->news.gone;
}

/* Marks a vport as changed, for dfwsyncd and the policy's tables. Call it after each change that
 * does not go through a revision. With `save`, the change is also written to state.db. */
void vports_touch(struct vports *vports, const struct vport *vport, bool save);

struct vport *vports_find(const struct vports *vports, const char *name);
struct vport *vports_find_uuid(const struct vports *vports, const uint8_t uuid[16]);
/* Likewise, by the text of a uuid, which may be malformed or NULL. */
struct vport *vports_find_uuid_text(const struct vports *vports, const char *text);
struct vport *vports_find_device(const struct vports *vports, const char *device);
/* Finds the vport of a device. A tap with a guest's MAC belongs to that guest, regardless of its
 * name. Other devices are matched by name. */
struct vport *vports_find_owner(const struct vports *vports, const struct link_event *link);
/* If the device belongs to a vport that has migrated away, returns that vport as JSON text;
 * otherwise NULL. */
const char *vports_await(const struct vports *vports, const struct link_event *link);
struct vport *vports_find_ifindex(const struct vports *vports, uint32_t ifindex);

struct device_probe;
/* Reads the state of the vport's device. `probe` starts as zeros, and is opened if necessary. */
struct view_device vport_examine(const struct vports *vports, struct device_probe *probe,
				 const struct vport *vport);

/* Finds a vport that dfwd has re-created for a returning VM, and that a new vport with the same
 * device would replace. Returns NULL if there is none. */
struct vport *vports_find_replaced(const struct vports *vports, const struct vport_spec *spec);
/* Whether `spec` has the device of `old`, and one of its MACs if both have any. */
bool spec_is_same_guest(const struct vport_spec *spec, const struct vport_spec *old);
/* Finds the vport that an entry of a list describes, by its name. Returns NULL also if that vport
 * only awaits a returning VM, and the entry is another guest's, which replaces it. */
struct vport *vports_find_described(const struct vports *vports, const struct vport_spec *spec);
/* Returns -EEXIST (logged) if the spec conflicts with an uplink or a vport other than `except`.
 * Without `except` the spec is a new vport's, and a vport that it would replace is no conflict. */
int vports_conflict(const struct vports *vports, const struct vport_spec *spec,
		    const struct vport *except);
/* Whether a vport must give up a learned address, because `spec` has that address. */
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

/* Detaches the vport, removes it from the kernel and frees it. It must be in neither the list nor
 * the active revision. */
void vport_remove(const struct vports *vports, struct vport *vport);

/* Some vports as they will be after a change; the others stay as they are. This is the input of a
 * revision. */

struct wanted_vport {
	struct vport *vport; /* for a new vport, may be NULL until the commit */
	const struct vport_spec *spec;
	/* The changed spec, or NULL. If set, `spec` points to it, and the commit hands it to the
	 * vport. */
	struct vport_spec *next;
};

struct wanted {
	struct wanted_vport *list; /* sorted by name */
	size_t nr;
	const struct vport *gone; /* a vport to remove, or NULL */
};

void wanted_free(struct wanted *wanted);
#define _cleanup_wanted_ _cleanup_(wanted_free)

/* Adds the existing vports that `wanted` lacks, unchanged: those in `slots`, or all if it is NULL.
 * Invalidates pointers to entries. Returns 0, or -ENOMEM (logged). */
int wanted_extend(struct wanted *wanted, const struct vports *vports, const struct slot_set *slots);
/* Removes the entries that change nothing. */
void wanted_reduce(struct wanted *wanted);
/* Sorts the list after entries were appended. */
void wanted_sort(struct wanted *wanted);
/* Finds the entry of this name, or returns NULL. */
struct wanted_vport *wanted_find(const struct wanted *wanted, const char *name);
/* Returns a private copy of the entry's spec, for the caller to change. */
struct vport_spec *wanted_change(struct wanted_vport *wanted);

/* The profile of a vport without a policy. */
extern const struct dfw_profile default_profile;

/* The run-time flags ("switches") of an active vport, such as DFW_VPORT_HELD. Setting one changes a
 * word of the vport's config immediately, without a new revision. */

/* Sets and clears flags. Errors are logged. */
int switches_set(const struct object *object, struct vport *vport, uint32_t on, uint32_t off);
int switches_write(const struct object *object, struct vport *vport,
		   const struct dfw_vport_config *next);

/* In a cluster, a new vport may still run on another host. Holds it until dfwsyncd has checked,
 * with a short timeout. */
void switches_hold_new(const struct object *object, bool cluster_member, struct vport *vport);

/* After a restore from a backup, holds a VM's vport, since the VM may have moved since the backup
 * was made. Does nothing at other times. Returns 0 or fail(). */
int switches_hold_restored(const struct vports *vports, struct vport *vport);

/* Sets DFW_VPORT_SHARED if the spec names a group of vports that share their flows, and clears it
 * otherwise. */
int switches_share(const struct object *object, struct vport *vport);

#endif
