/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VM_ENTRIES_H
#define DFW_LOADER_VM_ENTRIES_H

/*
 * What the entries of `vport apply` mean for the records of their VMs.
 *
 * One entry of a VM may describe it: its tags, profile and mode are the VM's. That is the entry of
 * the vport with the VM's name, or else of the first NIC that has been given such a setting. The
 * other entries add only what differs for their NICs.
 */

#include "loader/vms/vm_records.h"
#include "loader/vms/given_tags.h"

struct vm_entry {
	const json_t *json;
	struct vport_spec *spec; /* as spec_read() makes it of `json`; freed unless it is taken */
	struct listed_vm *vm;	 /* from vm_entries_plan() on */
};

struct vm_entries {
	LIST_OF(struct vm_entry);
	const struct vport_editor *editor;
	struct arena arena;
	DICT_OF(struct listed_vm) vms; /* by id */
};

void vm_entries_free(struct vm_entries *entries);
/* Computes the next record of each VM. Call it once, when the list is complete. */
void vm_entries_plan(struct vm_entries *entries);
/* Derives the entry's spec from the next record of its VM. Returns as spec_read(). */
int vm_entries_derive(struct vm_entries *entries, struct vm_entry *entry);
/* Returns the vports that have no entry, and whose VM's record changes. */
struct vm_vports vm_entries_unlisted(struct vm_entries *entries);
/* Like vm_entries_derive(), for a copy of the spec of such a vport. */
int vm_entries_derive_unlisted(struct vm_entries *entries, struct vport_spec *spec);
/* Whether two specs differ at most in the settings of their VM. */
bool vm_entries_keep_nic(const struct vport_spec *old, const struct vport_spec *spec);

/* Like given_tags_read(), for the whole description of the vport with this name. */
int vm_entry_read_tags(struct given_tags *given, const struct vports *vports, const char *name,
		       const json_t **json);

#endif
