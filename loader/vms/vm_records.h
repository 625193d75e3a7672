/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VM_RECORDS_H
#define DFW_LOADER_VM_RECORDS_H

/* Finds the record of a VM: that of its other NICs, or that which has outlived its vports. */

#include "libdfw/model/vports/vm_record.h"
#include "loader/change/vport_editor.h"
#include "loader/vms/vm_vports.h"
#include "ops/vports/vport_records.h"

/* What a new NIC finds. */
struct vm_heritage {
	struct vm_record record;  /* without the platform's layer */
	uint32_t last_version;	  /* of all records with its VM's id, also of other VMs */
	bool has_other_nics;	  /* its VM has a vport already */
	bool is_restored;	  /* the record comes from a vport that is gone */
	uint32_t confirm_until_s; /* the commit-confirm of its VM's other NICs */
};

/* Returns the heritage of a NIC. `platform` is NULL if an operator adds it. */
struct vm_heritage vm_find_heritage(const struct vport_editor *editor, struct arena *arena,
				    const struct vport_spec *spec,
				    const struct platform_write *platform);

/* Completes a vport that an operator's `request` adds, and that spec_read() has filled. The
 * settings of a VM's first NIC become the VM's. Returns 0, 1 if the VM has got earlier settings
 * back, or as spec_read(). */
int vm_records_add(const struct vport_editor *editor, struct vport_spec *spec,
		   const json_t *request);
/* Gives a vport the settings in a follower's request. `is_new` says that the spec has none yet.
 * Returns as vm_records_add(). */
int vm_records_follow(const struct vport_editor *editor, struct vport_spec *spec, bool is_new,
		      const json_t *request, const struct platform_write *platform);
/* For a vport that has left this host, has since been deleted elsewhere, and whose device is here
 * again: replaces the record that it has left with by the latest. Returns as spec_read(). */
int vm_records_renew(const struct vport_editor *editor, struct vport_spec *spec);

#endif
