/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VPORT_EDITOR_H
#define DFW_LOADER_VPORT_EDITOR_H

#include "libdfw/model/checks.h"
#include "loader/host/cluster_endpoints.h"
#include "loader/realise/realised.h"
#include "loader/state/quarantines.h"
#include "policy/policy.h"

/* Changes to the list of vports. Each is all or nothing in the kernel, in the list and on disk.
 * -EINVAL and -EEXIST mean wrong input. Policy errors go to *errors; other errors are logged.
 *
 * A [vports] pattern in the configuration gives each device with a matching name a vport
 * automatically. The override map has entries that correct the active rules while no new tables can
 * be built. */

/* The components of dfwd that a change of a vport involves. */
struct vport_editor {
	const struct instance *instance;
	const struct object *object;
	struct vports *vports;
	struct events *events;
	struct realised *realised;
	struct bridge_guard *bridge_guard;
	struct enforcer *enforcer;
	/* A callback for early_block_device(), which avoids a circular dependency between the
	 * files. */
	struct early_block *early_block;
	int (*block)(struct early_block *early_block, uint32_t ifindex);

	/* addresses of cluster members and etcd, from dfwsyncd */
	struct cluster_endpoints endpoints;

	struct quarantines quarantines;
	/* For loader/vms/vm_derive.c. VMs are known by their ids. */
	struct {
		struct string_set due;	    /* their records have changed */
		DICT_OF(char) failed;	    /* why their vports lack such a change */
		struct string_set suspects; /* they may miss a setting that the inventory has */
		uint64_t retry_ns;
		bool machines_unsaved; /* the machines in force are newer than state.db's */
	} inventory;
	bool cluster_member; /* dfwsyncd says that this host is in a cluster */
};

/* Takes ownership of the spec and sets *spec to NULL. After an error, *spec may still be set. */
int vport_add(struct vport_editor *editor, struct vport_spec **spec, struct policy_errors *errors);
/* Adds all the vports in one atomic update, or none. They must not conflict with each other. */
int vports_add(struct vport_editor *editor, struct vport_spec **specs, size_t nr,
	       struct policy_errors *errors);

struct vport_addition {
	struct vport_spec *spec; /* stays the caller's; NULL: there is nothing to add */
	int error;		 /* the result: 0 or a negative errno */
	const char *why;	 /* the text of that error */
};

/* Adds as many of the vports as possible, in as few updates as possible. The texts of errors are in
 * the arena. */
void vports_add_each(struct vport_editor *editor, struct arena *arena,
		     struct vport_addition *additions, size_t nr);
int vport_set(struct vport_editor *editor, struct vport *vport, struct vport_spec **spec,
	      struct policy_errors *errors);

struct spec_change {
	struct vport *vport;
	struct vport_spec *spec; /* its next spec; NULL once the vport has taken it */
};

struct spec_changes {
	LIST_OF(struct spec_change);
};

/* Frees the specs that no vport has taken. */
void spec_changes_free(struct spec_changes *changes);
/* Like vport_set(), for all the vports in one atomic update, or none. Only the first may get
 * another device. */
int vports_set(struct vport_editor *editor, struct spec_changes *changes,
	       struct policy_errors *errors);
/* For a dry run: checks `spec` as the new settings of `vport`, or of a new vport if that is NULL.
 * It compiles no rules. Returns 0 or fail(). */
int vport_try(const struct vport_editor *editor, const struct vport *vport,
	      const struct vport_spec *spec);
/* Sets the quarantine tag, or removes it for NULL. Errors are those of vport_set(). */
int vport_quarantine(struct vport_editor *editor, struct vport *vport, const char *tag,
		     struct policy_errors *errors);
int vport_del(struct vport_editor *editor, struct vport *vport, struct policy_errors *errors);

/* For an operator's command: forgets the vports that have migrated away from this host and have
 * this name, or the device of `spec`. Returns whether there were any. */
bool vport_forget_migrated(struct vport_editor *editor, const char *name,
			   const struct vport_spec *spec);

/* Adds a vport if a pattern of the configuration matches the device. If the policy refuses the
 * vport, it denies everything. Errors are logged, and leave the device unguarded. */
int vport_add_by_pattern(struct vport_editor *editor, const char *device);
/* Like vport_add_by_pattern, before the policy is read. The vport denies until vports_realise(),
 * and is not on disk until vports_save(). */
void vport_guard_by_pattern(struct vport_editor *editor, const char *device);
/* Returns -EBUSY (logged) if the vport is handed over to another host, and `spec` changes more than
 * its device. That host would not get the change. */
int vport_may_change(const struct vport *vport, const struct vport_spec *spec);
/* Returns -EINVAL (logged) if `spec` takes the vport from the device of a running VM, unless the
 * operator has forced that. */
int vport_check_release(const struct vport *vport, const struct vport_spec *spec,
			struct force force);
/* Whether this host keeps the vport in a quarantine that only `unquarantine` may end. */
bool vport_has_operators_quarantine(const struct vport *vport);
/* Returns -EINVAL (logged) if giving the vport `spec`, or with NULL removing it, would release a
 * running VM from such a quarantine. */
int vport_check_quarantine(const struct vport *vport, const struct vport_spec *spec);
/* Returns -EINVAL (logged) if a pattern of the configuration owns the vport and its device
 * exists. */
int vport_must_be_ours(const struct instance *instance, const struct vport *vport);

/* Compiles the active policy for all vports, and writes the differences to the kernel. After a
 * failure the old tables stay and realised_lags() is true. Blocks and quarantines are then enforced
 * through the override map, until policies_retry() succeeds. */
int vports_realise(struct realised *realised);
/* Brings to the kernel the changes of other hosts' vports, and those that vports_touch() has noted.
 * A failure is handled as in vports_realise(). */
void vports_realise_pending(struct realised *realised);

#endif
