/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_KNOWN_VMS_H
#define DFW_LOADER_KNOWN_VMS_H

/* Finds the VMs of the inventory that a guest is, or may be. */

#include "libdfw/model/vports/vm_identity.h"
#include "loader/change/vport_editor.h"
#include "ops/vports/vport_records.h"

struct known_vm {
	const char *record; /* its id */
	struct facts facts;
	struct identity identity;
	uint32_t version;
	enum presence presence;
	enum identity_verdict verdict;
};

struct known_vms {
	LIST_OF(struct known_vm);
};

/* Returns the identity of a NIC's guest. `platform` is NULL if no follower describes it now. */
struct identity known_vms_guest(struct arena *arena, const struct vport_spec *spec,
				const struct platform_write *platform);
/* Lists the VMs to which the guest is no stranger, the latest record first. */
struct known_vms known_vms_find(const struct vport_editor *editor, struct arena *arena,
				const struct identity *guest);
/* Tells where the VM of a merged record is. */
enum presence known_vm_presence(const struct vport_editor *editor, const struct facts *facts);
/* Whether an operator holds the VM with this id in quarantine; with `nic`, that NIC of it. */
bool known_vm_is_quarantined(const struct vport_editor *editor, const char *vm_id, const char *nic);
/* Returns the key under which a merged record has the NIC with one of these keys, or else that
 * with this id within its VM; or NULL. */
const char *known_vm_nic_key(struct arena *arena, const struct facts *facts,
			     const struct string_list *keys, const char *nic_id);

#endif
