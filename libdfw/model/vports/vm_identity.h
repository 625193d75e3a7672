/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_VM_IDENTITY_H
#define DFW_MODEL_VM_IDENTITY_H

/* Reads what identity_judge() weighs from a vport, and from a record of the inventory. */

#include "libdfw/model/vports/facts.h"
#include "libdfw/model/vports/identity.h"
#include "libdfw/model/vports/vport.h"

/* The facts of a VM's record that tell it from others, beside its ids and NICs. */
#define FACT_VM_UUID   "smbios"
#define FACT_VM_OWNERS "owners"
/* The records of the VMs that this one may be, each followed by a comma. */
#define FACT_DOUBT "doubt"
/* An operator has settled that. It is a fact of its own, since the VM's host may write the doubt at
 * the same time. */
#define FACT_SETTLED "settled"

/* Returns FACT_DOUBT of a merged record, or NULL if there is none or it is settled. */
const char *facts_doubt(const struct facts *facts);

/* Returns the identity of a vport's VM, with the MACs of that NIC alone. For a copy in a rehearsal,
 * the id is the one that it would have outside. */
struct identity identity_of_spec(struct arena *arena, const struct vport_spec *spec);
/* Returns the identity of a merged record's VM. Of its ids it takes `id`, or else the first. */
struct identity identity_of_facts(struct arena *arena, const struct facts *facts, const char *id);

/* Returns the SMBIOS UUID that a VM's id contains, as that of a libvirt domain does, or NULL. */
const char *identity_uuid_of_id(struct arena *arena, const char *id);

#endif
