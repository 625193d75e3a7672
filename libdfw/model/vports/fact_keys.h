/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_FACT_KEYS_H
#define DFW_MODEL_FACT_KEYS_H

/*
 * What the facts of a record mean. A VM is bound to its record by its id together with one of its
 * NICs, since a platform may give the id to the next guest. A NIC is known by its first MAC, or
 * without one by "id:" and its id. A machine outside is bound by its name, and has addresses.
 */

#include "libdfw/model/vports/facts.h"
#include "libdfw/model/vports/machines.h"
#include "libdfw/model/vports/vm_record.h"

#define FACT_VM		  "vm/"		 /* + a setting of the VM or machine */
#define FACT_NIC	  "nic/"	 /* + a NIC, '/' and a setting of that NIC alone */
#define FACT_BOUND_ID	  "id/"		 /* + a VM's id; the value is the VM's name */
#define FACT_BOUND_NIC	  "has/"	 /* + a NIC; the value is its id within the VM */
#define FACT_HELD	  "held/"	 /* + a key of `held` in struct vm_record */
#define FACT_VERSION	  "version"	 /* "VERSION SINCE" of struct vm_record */
#define FACT_DESCRIBED_BY "described-by" /* as in struct vm_record */
#define FACT_MACHINE	  "machine"	 /* the name of a machine outside */
#define FACT_ADDRESS	  "ip/"		 /* + its address; the value orders them */
#define FACT_NETWORK	  "network"	 /* its network */
#define FACT_MAC	  "mac/"	 /* + its MAC; the value orders them */
#define FACT_WAVE	  "wave"	 /* the wave in which it moves in */
#define FACT_IMPORTED	  "imported/"	 /* + a member of its struct machine_import */

/* Returns the id for a new record. Hosts that cannot reach each other make the same one for the
 * same binding. `attempt` counts the ids that are in use already. */
const char *record_id_make(struct arena *arena, const char *binding, unsigned int attempt);
/* Whether a VM or a machine is bound to the merged record. */
bool record_is_bound(const struct facts *facts);
/* Returns the setting that a fact's key stands for, or NULL if it is none. */
const char *fact_setting(const char *key);

/* Returns the keys by which a NIC may be known. `record` is its complete record. */
struct string_list nic_keys_of(struct arena *arena, const struct vm_record *record,
			       const char *nic_id);
/* Returns the first of these keys that is bound to the merged record, or NULL. */
const char *nic_key_bound(const struct facts *facts, const struct string_list *keys);
/* Returns the prefix of the facts that a NIC has for itself. */
const char *nic_fact_prefix(struct arena *arena, const char *nic_key);
/* Returns the operator's layers of a NIC from a merged record. `nic_key` may be NULL. */
struct vm_record vm_record_of_facts(struct arena *arena, const struct facts *facts,
				    const char *nic_key);

/* Returns the machine outside that a merged record describes, or NULL. It is valid, except that
 * changes from several hosts may have left it without an address, or too large. */
struct machine *machine_of_facts(struct arena *arena, const struct facts *facts);
/* Returns the values by key that describe a machine. `facts` is its present, merged record. */
struct string_map machine_as_facts(struct arena *arena, const struct machine *machine,
				   const struct facts *facts);

#endif
