/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_VM_H
#define DFW_MODEL_VM_H

/*
 * A VM has an id, a name, and a vport for each of its NICs. The id is "PLATFORM/GUEST", and is
 * unique in the cluster; the name need not be. A VM that no platform describes has the id
 * "manual/NAME". Each vport says in its fields `vm` and `vm_id` to which VM it belongs.
 */

#include "common/base/arena.h"
#include "libdfw/model/vports/vport.h"

#define VM_MANUAL "manual/"
/* Begins the suffix by which the id of a copy differs from the one that it would have otherwise. */
#define VM_ID_OF_COPY '@'

/* Whether a vport has ever migrated. The low 24 bits of its epoch are its host's id, and the bits
 * above count the owners that it has had. */
#define EPOCH_HAS_MOVED(epoch) ((uint64_t)(epoch) >> 24 > 1)

/* A vport as a part of its VM. */
struct vm_nic {
	const char *vport;
	const char *id; /* the NIC's id within its VM, or else the vport's name */
	const char *vm;
	const char *vm_id;
	const char *host; /* NULL: this host */
	bool quarantined;
	bool is_host;	 /* the vport protects a host, and belongs to no VM */
	bool by_pattern; /* the configuration of its host has made it */
};

struct vm_nics {
	LIST_OF(struct vm_nic);
};

/* The vports that a name stands for. */
struct vm_selection {
	struct vm_nics nics; /* the vport of that name comes first */
	bool is_whole;	     /* the name means the VM, and so also its future NICs */
};

/* Returns the name as a vport can have it, with '_' for each dot. It names the VM, too. */
const char *vm_name_without_dots(struct arena *arena, const char *name);
/* Whether `name` is the VM's name `vm`, as it is or without its dots. */
bool vm_is_called(const char *vm, const char *name);
/* Whether the text has the form "PLATFORM/GUEST". */
bool vm_id_valid(const char *id);
/* Whether the id is that of a copy in a rehearsal, or of a duplicate. It may be NULL. */
bool vm_id_is_rehearsed(const char *id);
/* Returns the id without the suffix of a copy. */
const char *vm_id_outside_rehearsal(struct arena *arena, const char *id);
/* Writes a VM's id. A guest's id that does not fit is shortened, and then ends with its hash. */
void vm_id_make(const char *platform, const char *guest, vport_vm_id_storage id);
/* Like vm_id_make(), for the VM that has a follower's NIC. `lasting_id` is NULL, except for a VM
 * whose NICs get new ids at each start. Writes nothing if `follower` or `nic_id` is NULL. */
void vm_id_of_nic(const char *follower, const char *nic_id, const char *lasting_id,
		  vport_vm_id_storage id);

/* Returns a copy in the arena, with the defaults for the members that are NULL or empty. The
 * given `id` is a follower's, which begins with the guest. */
struct vm_nic vm_nic_complete(struct arena *arena, struct vm_nic nic);
/* Describes a vport of this host. The texts are in the arena. */
struct vm_nic vm_nic_of_spec(struct arena *arena, const struct vport_spec *spec);
/* Likewise, from the form of spec_to_json(), which may also name a "host". */
struct vm_nic vm_nic_of_json(struct arena *arena, const json_t *vport);

/* Selects from `known` the NICs of the VM with this name or id, or else the vport of this name.
 * With `only_nic`, the name is that of a vport. Returns 0, also if nothing has the name, or -EINVAL
 * by fail() if several VMs have it. */
int vm_select(struct arena *arena, const struct vm_nics *known, const char *name, bool only_nic,
	      struct vm_selection *selection);

/* Whether a request of `vport-set` has a row of VM_SETTINGS, in any spelling. */
bool vm_request_is_for_vm(const json_t *request);
/* Returns the key of an argument of such a request that cannot be the same for several NICs, or
 * NULL. */
const char *vm_request_nic_setting(const json_t *request);

#endif
