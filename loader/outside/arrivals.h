/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ARRIVALS_H
#define DFW_LOADER_ARRIVALS_H

/*
 * A machine outside moves in when a guest with one of its MACs appears. The guest's vports then
 * carry the machine as their origin (vm_record.h), and the machine's record stays for a fallback.
 * See "Machines outside" in docs/dev/design.md.
 *
 * The functions that change a spec return as spec_read().
 */

#include "libdfw/model/vports/machines.h"
#include "loader/vms/vm_records.h"

/* Gives a vport of this host the origin that it is to have. `guests_macs` may list the MACs of NICs
 * that have no vport yet, or be NULL. */
int arrival_derive(const struct vport_editor *editor, struct vport_spec *spec,
		   const struct string_list *guests_macs);
/* Whether arrival_derive() would change the spec. */
bool arrival_is_due(const struct vport_editor *editor, const struct vport_spec *spec);
/* Returns the origin that another host's vport is to have, if that host is behind; else NULL. */
struct vm_origin *arrival_newer_origin(struct db *db, struct arena *arena,
				       const struct vport_spec *spec);
/* Returns the origin of a VM that is this machine. */
struct vm_origin *arrival_origin_of(struct arena *arena, const struct machine *machine);

/* If the machine of a VM is deleted, makes its tags the VM's own. Appends the NICs' next specs. */
int arrival_settle(const struct vport_editor *editor, struct arena *arena,
		   const struct vm_vports *nics, struct spec_changes *changes);

#endif
