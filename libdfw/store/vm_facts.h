/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_VM_FACTS_H
#define DFW_STORE_VM_FACTS_H

/* Finds the record of a VM in the inventory, and writes what an operator has changed into it. */

#include "libdfw/model/vports/vm.h"
#include "libdfw/store/facts.h"

#define VM_RECORDS_MAX 16 /* that one search returns */

/* A NIC, with the complete record that its vport has. */
struct recorded_nic {
	struct vm_nic nic;
	struct vm_record record;
	struct string_list keys; /* see nic_keys_of() */
	bool is_followed;
};

/* What the inventory has for one VM. That is one record, unless hosts that could not reach each
 * other have made one each, by different NICs. They then count as one. */
struct vm_facts {
	struct string_list ids;
	struct facts facts;	     /* merged */
	struct string_list borrowed; /* the records of its originals, which are never its own */
};

/* Whether the vport is a NIC of a VM. A host's own vport is not, and neither is that of a pattern,
 * whose name the next guest may get. */
bool spec_has_vm_facts(const struct vport_spec *spec);
/* Describes such a vport. */
struct recorded_nic recorded_nic_of(struct arena *arena, const struct vport_spec *spec);

/* Adds the record with this id. */
void vm_facts_add_record(struct db *db, struct arena *arena, struct vm_facts *found,
			 const char *id);
/* Adds the records with this key of the index. */
void vm_facts_add(struct db *db, struct arena *arena, struct vm_facts *found, const char *key);
/* Adds the records to which this VM is bound by one of these NICs. */
void vm_facts_add_nics(struct db *db, struct arena *arena, struct vm_facts *found,
		       const char *vm_id, const struct string_list *keys);
/* Returns the record of the NIC's VM, which may be empty. */
struct vm_facts vm_facts_of(struct db *db, struct arena *arena, const struct recorded_nic *nic);
/* Returns the operator's layers of the NIC, by the inventory. */
struct vm_record vm_facts_record(struct arena *arena, const struct vm_facts *found,
				 const struct recorded_nic *nic);
/* Returns the highest first version of the records of VMs with this id, or 0. */
uint32_t vm_facts_last_since(struct db *db, const char *vm_id);
/* Whether the vport has a newer record than the inventory, or is not yet bound to it. */
bool vm_facts_are_behind(struct arena *arena, const struct vm_facts *found,
			 const struct recorded_nic *nic);

enum vm_facts_source {
	/* A vport that this host saves. It changes the settings only if its record is as new as the
	 * inventory's, so that nothing returns from a host that was away. */
	FROM_VPORT,
	FROM_QUARANTINE,  /* like FROM_VPORT, but even a VM without settings gets a record */
	FROM_COMMAND,	  /* an operator's change, whatever the versions */
	FROM_RELEASE_0_8, /* like FROM_VPORT, but its record replaces all older settings */
};

/* Writes into the inventory what has changed from `before` to `spec`. If `before` is NULL, that is
 * all in which `spec` differs from the inventory. `plain` says that `spec` is the word of a host
 * without the operator role. */
void vm_facts_write(struct fact_writer *writer, const struct vport_spec *before,
		    const struct vport_spec *spec, enum vm_facts_source source, bool plain);

/* Returns the id for a new record of the VM that has this NIC. */
const char *vm_facts_begin_record(struct fact_writer *writer, const char *vm_id,
				  const char *nic_key);

/* Whether a NIC is bound to a merged record. */
bool vm_facts_have_nic(struct arena *arena, const struct facts *facts,
		       const struct recorded_nic *nic);
/* Lists the vports of all hosts that are bound to a merged record. */
struct vm_nics vm_facts_vports(struct db *db, struct arena *arena, const struct facts *facts);

#endif
