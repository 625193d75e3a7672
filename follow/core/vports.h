/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_VPORTS_H
#define DFW_FOLLOW_VPORTS_H

/* A pass brings this host's vports in line with the NICs of the platform's objects (its guests and
 * nodes). A NIC and its vport are matched by an id, which the vport carries as a tag.
 *
 * vports.c lists the NICs, nic.c decides for each whether this host needs its vport, and
 * vport_write.c sends the differences to dfwd. */

#include "libdfw/model/vports/vport.h"
#include "follow/core/loop.h"
#include "policy/identity_tags.h"

/* ---- The vports that exist ------------------------------------------------------------------- */

enum quarantine_owner { NO_QUARANTINE, FOLLOWERS_QUARANTINE, OPERATORS_QUARANTINE };

struct vport_dict {
	DICT_OF(struct vport_info);
};

/* The vports of this host, or those of all other hosts. */
struct vport_index {
	struct arena arena;
	const char *follower; /* the follower's name */
	const char *cluster;  /* the name of its platform's cluster, or "" */
	bool is_remote;
	struct vport_dict by_name;
	struct vport_dict by_mac;
	/* The remaining indexes cover only the vports that this follower manages. */
	struct vport_dict by_id;
	struct vport_dict with_rules; /* by id: the guests' vports that are not quarantined */
};

/* ---- A pass ---------------------------------------------------------------------------------- */

/* A NIC of the platform: the vport that it needs, and its conflicts with other NICs. */
struct nic {
	struct wanted_vport wanted;
	const char *object;
	uint64_t vports_serial;	    /* changes whenever a NIC of `object` changes */
	const struct nic *same_mac; /* another NIC that has its MAC, or NULL */
	const char *ip_owner;	    /* the value of IP_OWNER_TAG, or NULL */
	const char *warning;	    /* about its guest, or NULL */
	const char *closed_for;	    /* why a copy must pass nothing at all, or NULL */
	time_t duplicate_since;	    /* when it was found to be a duplicate; 0: it is none */
};

struct nic_dict {
	DICT_OF(struct nic);
};

struct vport_pass {
	struct follow *follow;
	struct arena arena;
	struct vport_index *here;
	struct vport_index *elsewhere; /* NULL until vports_elsewhere() is called */
	struct nic_dict nics;	       /* by NIC id */
	struct string_set guests;
	struct string_lists macs;	/* by guest: those of its NICs */
	struct string_set departed;	/* NIC ids */
	struct vport_outcomes previous; /* outcomes of the last pass that are still valid */
	DICT_OF(const char) unprepared; /* by name of a vport: why its migration has failed */
	struct string_set silent_hosts; /* they have not answered a request of this pass */
	struct string_set tested_tags;	/* the keys that the policy tests */
	bool knows_tested_tags;
	/* dfwd was still adding or removing a vport, so another pass is needed */
	bool must_repeat;
};

/* The work on one NIC. */
struct vport_task {
	struct vport_pass *pass;
	struct arena *arena;
	const struct nic *nic;
	bool runs; /* its guest runs or starts on this host */
	/* the NIC's vport on this host; NULL if it has none yet */
	struct vport_info *vport;
	bool replaces; /* its vport has just been deleted, to be made anew */
	/* Arguments for adding the vport that do not come from the platform's settings. */
	struct vport_edit_arguments base;
	/* a running container was renamed, so its vport is replaced by one with the new name */
	bool is_renamed;
	const char *offer; /* the value of FOLLOW_OFFER_TAG, or NULL */
};

/* ---- vport_index.c --------------------------------------------------------------------------- */

/* Whether dfwd ignores this name, and finds the device by its MAC, as with libvirt's "vnet0". */
bool device_is_found_by_mac(const char *dev);
/* Whether the platform says so, or the NIC's device is here. */
bool nic_runs_here(const struct nic *nic);
struct vport_index *vport_index_new(const struct follow *follow);
void vport_index_free(struct vport_index *index);
/* The vport must be allocated from the index's arena. */
void vport_index_add(struct vport_index *index, struct vport_info *vport);
/* Adds the vports of this host. Returns 0 or fail(). */
int vport_index_read_local(const struct follow *follow, struct vport_index *index);
/* Returns the vports of the other hosts, which are asked once in a pass. */
const struct vport_index *vports_elsewhere(struct vport_pass *pass);

/* Returns the value of a tag, or NULL. */
const char *existing_tag(const struct vport_info *vport, const char *key);
/* Returns the vport's settings as its platform has written them, without the operator's. */
struct vport_settings existing_platform_settings(struct arena *arena,
						 const struct vport_info *vport);
/* Returns the id of the vport's NIC, or NULL if this follower does not manage the vport. */
const char *existing_id(const struct vport_index *index, const struct vport_info *vport);
enum quarantine_owner existing_quarantine(const struct vport_info *vport);
/* Whether the vport has no device and is not migrating, so that deleting it leaves no guest
 * unfiltered. */
bool existing_is_idle(const struct follow *follow, const struct vport_info *vport);
/* Whether a migration of the vport to this host is prepared. */
bool existing_is_expected(const struct follow *follow, const struct vport_info *vport);
/* Whether this host asks for the vport without such a preparation. */
bool existing_is_pulled(const struct follow *follow, const struct vport_info *vport);
/* Deletes a vport of this host. Its struct stays valid. Returns 0 or fail(). */
int existing_delete(struct vport_pass *pass, const struct vport_info *vport);
/* Changes a vport, and updates the index. Returns 0 or fail(). */
int existing_change(struct vport_pass *pass, const struct vport_edit_arguments *edit);
/* Replaces the name of the vport's device by a placeholder. Returns 0 or fail(). */
int existing_detach(struct vport_pass *pass, const struct vport_info *vport);
/* Copies the part of an id that names the guest, and returns `guest`. */
const char *guest_of_id(const char *id, char guest[SPEC_TAG_BYTES]);

/* Whether the vport is that of a guest in another cluster of the platform. */
bool existing_is_foreign(const struct vport_index *index, const struct vport_info *vport);

/* ---- copies.c -------------------------------------------------------------------------------- */

/* Sets the NICs of rehearsals and of duplicates apart. Needs pass->here. */
void copies_assign(struct vport_pass *pass);
/* Gives the settings of a copy its tags and the id of its VM. */
void copies_mark(const struct vport_task *task, struct vport_update *settings);

/* ---- clusters.c ------------------------------------------------------------------------------ */

/* Decides whether the ids of this host's VMs name their cluster. */
void clusters_choose_ids(struct vport_pass *pass);
/* Gives the settings the tags for the cluster and for a migration, and the VM's id if that differs
 * from the usual one. */
void clusters_mark(const struct vport_task *task, struct vport_update *settings);
/* Returns the vport of another cluster that migrates here for this NIC, or NULL. */
struct vport_info *clusters_find_vport(const struct vport_task *task,
				       const struct vport_index *index);
/* Whether another cluster's stopped guest with the NIC's MAC migrates, and so may be this one. */
bool clusters_await_source(const struct vport_task *task);
/* Whether a guest that is defined here is only arriving. task->vport must be set. */
bool clusters_guest_arrives(const struct vport_task *task);
/* Returns the vport of another cluster that has an arriving guest's MAC, and is in use. Its host
 * may not have marked it as leaving yet. Returns NULL if there is none. */
const struct vport_info *clusters_find_unmarked(const struct vport_task *task);
/* Whether a vport without a NIC must stay for a while, since another cluster may yet fetch it. */
bool clusters_keep_for_target(struct vport_pass *pass, const struct vport_info *vport);
/* Deletes the vport of a guest that has left for another cluster, if it has this NIC's device. */
void clusters_free_device(const struct vport_task *task);

static inline const char *first_mac(const struct vport_update *settings)
{
	return strings_first(settings->macs);
}

static inline const char *existing_mac(const struct vport_info *vport)
{
	return strings_first(&vport->status.settings.macs);
}

static inline bool existing_filters_host(const struct vport_info *vport)
{
	return has_text(vport->status.settings.type);
}

static inline bool filters_host(const struct vport_update *settings)
{
	return has_text(settings->type);
}

/* ---- addresses.c ----------------------------------------------------------------------------- */

/* Returns the profile for the task's NIC. `own` is its vport on any host, or NULL. */
const char *profile_for_addresses(const struct vport_task *task, const struct vport_info *own);
/* Returns another vport that has the address in the space of the task's NIC, or NULL. Those of
 * other hosts count only while their guests run. */
const struct vport_info *find_address_holder(const struct vport_task *task, const char *address);
/* Removes the addresses that belong to others from the settings of the task's NIC. `own` is its
 * vport on any host, or NULL. Returns a warning, or NULL if the NIC keeps all its addresses. */
const char *remove_taken_addresses(const struct vport_task *task, const struct vport_info *own,
				   struct vport_update *settings);
/* Whether both have the same tags, apart from dfw's own. */
bool tags_are_equal(const struct string_map *a, const struct string_map *b);

/* ---- owned_nics.c ---------------------------------------------------------------------------- */

/* Takes out of the settings what the guest's owner must not change alone, and then sets *warning.
 * `own` is the NIC's vport on any host, or NULL. Returns 0 or fail(). */
int owned_nic_hold_back(const struct vport_task *task, const struct vport_info *own,
			struct vport_update *settings, const char **warning);

/* ---- guest_addresses.c ----------------------------------------------------------------------- */

/* "ADDRESS@NIC": one of the addresses that are given to the vport's guest as a whole, and the NIC
 * that has got them. */
#define IP_OWNER_TAG "dfw-ip-owner"

/* Gives the `ips` of each object to one of its NICs. Call it before any vport is changed. */
void guest_addresses_assign(struct vport_pass *pass);

/* ---- hook_warnings.c ------------------------------------------------------------------------- */

/* Saves the warnings about a starting guest for dfwd, in place of those of its last start. */
void hook_warnings_save(struct vport_pass *pass);

/* ---- labels.c -------------------------------------------------------------------------------- */

typedef bool (*vport_size_check)(const struct vport_task *task, const struct vport_update *given);

/* Moves the labels that are to be no tags from the settings to *withheld. Sets *warning if a rule
 * may miss one. Returns 0, or fail() if dfwd does not answer. */
int labels_select(const struct vport_task *task, struct vport_update *settings,
		  vport_size_check fits, struct string_map *withheld, const char **warning);
/* Whether dfwd has these withheld labels of a vport already. */
bool labels_are_sent(const struct follow *follow, const char *vport,
		     const struct string_map *withheld);
void labels_note_sent(struct follow *follow, const char *vport, const struct string_map *withheld);

/* ---- proposals.c ----------------------------------------------------------------------------- */

/* Prints the vport that the NIC should get, unless it has one. Returns 0. */
int nic_propose(struct vport_pass *pass, const struct nic *nic);

/* ---- vport_write.c --------------------------------------------------------------------------- */

/* Adds or changes the task's vport. If dfwd refuses, retries without optional addresses, and
 * finally quarantines the vport. Returns 0, or fail() with dfwd's first error. -ECANCELED means
 * that the vport works, but without its addresses. */
int vport_task_write(const struct vport_task *task, const struct wanted_vport *wanted);
/* Quarantines the task's vport, without the NIC's MAC and addresses. Returns 0 or fail(). */
int vport_task_close(const struct vport_task *task);
/* Returns the id of the NIC's VM. */
const char *vport_task_vm_id(const struct vport_task *task);
/* Removes the MACs and addresses of another vport, and quarantines it. Returns 0 or fail(). */
int vport_release_addresses(const struct vport_task *task, struct vport_info *vport);

/* ---- stops.c --------------------------------------------------------------------------------- */

/* Tells dfwd which vports without a device belong to stopped guests. Returns 0 or fail(). */
int stops_report(struct vport_pass *pass);

/* ---- arrivals.c ------------------------------------------------------------------------------ */

/* Begins the live migration of another host's vport to this one, which a later pass finds. Returns
 * 0 or fail(); -ESTALE: the migration waits for the guest's rules; -EBUSY: it is to be tried
 * again. */
int arrival_begin(const struct vport_task *task, const struct vport_info *source);
/* Notes which of the expected vports have come, and which will not. Call it before the NICs. */
void arrivals_update(struct vport_pass *pass);
/* Turns a failure into a warning about this NIC, so that other pods can start meanwhile. */
int vport_task_stalls(const struct vport_task *task, int r);

/* ---- nic.c ----------------------------------------------------------------------------------- */

#define VPORT_NOT_NEEDED 1

/* Returns the requested name if it is free, or else the first free one with a suffix. */
const char *vport_task_choose_name(const struct vport_task *task);
/* Returns 0 if this host now has the vport as wanted, VPORT_NOT_NEEDED, or fail(). */
int nic_reconcile(struct vport_pass *pass, const struct nic *nic);
/* Notes that the vport has no device. If it had one, a migration to this host is rolled back. */
void note_device_absent(struct follow *follow, const struct vport_info *vport);

/* ---- launchers.c ----------------------------------------------------------------------------- */

/* Returns the name of the VM whose pod has the NIC, or NULL. */
const char *launcher_vm(const struct vport_task *task);
/* Whether `holder` is left over from an earlier instance of the NIC's VM, on a host that is lost or
 * has been. The platform has decided that it no longer runs, so it gives way. */
bool launcher_succeeds(const struct vport_task *task, const struct vport_info *holder);
/* Takes the NIC's device from a standby vport if a VM arrives, or from a VM's vport if it has left.
 * The device is blocked until it has its next vport. Returns 0, or else VPORT_NOT_NEEDED or fail()
 * if the NIC must wait. */
int launcher_free_device(const struct vport_task *task);
/* Whether a standby vport would have a MAC or an address of its VM, or bypass its quarantine. */
bool launcher_must_be_closed(const struct vport_task *task);
/* For a NIC with `offers_ips`: sets settings->ips to the addresses that the guest uses, and
 * task->offer to the other ones of its pod. `own` is its vport on any host, or NULL. Returns a
 * warning, or NULL. */
const char *launcher_choose_ips(struct vport_task *task, const struct vport_info *own,
				struct vport_update *settings);
/* Gives each NIC its `former_id` for as long as the vport of that id has yet to arrive. */
void launchers_keep_former_ids(struct vport_pass *pass);
/* Prepares the migration of the task's held vport again, if that is needed. Returns 0 or fail(). */
int launcher_renew_preparation(const struct vport_task *task);
/* Notes that the NIC arrives without a vport. */
void launcher_note_loss(const struct vport_task *task);
/* Returns fail() with a warning during and shortly after such a migration, or else 0. */
int launcher_report_loss(const struct vport_task *task);

/* ---- bound_vports.c -------------------------------------------------------------------------- */

/* Frees the device names, MACs and addresses of the vports that are bound to a device which is
 * gone. Returns 0 or fail(). */
int bound_vports_release(struct vport_pass *pass);
/* Whether an active guard blocks a bridge port of this name while it has no vport. */
bool device_is_guarded(const struct follow *follow, const char *dev);
/* Whether the task's container has a new name, and a guard allows replacing its vport at once. */
bool bound_vport_is_renamed(const struct vport_task *task);

#endif
