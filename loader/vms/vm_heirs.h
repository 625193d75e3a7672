/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VM_HEIRS_H
#define DFW_LOADER_VM_HEIRS_H

#include "libdfw/model/vports/identity.h"
#include "libdfw/store/vm_facts.h"
#include "loader/change/vport_editor.h"
#include "ops/vports/vport_records.h"

/* A VM whose record is being written. */
struct vm_heir {
	struct arena *arena;
	LIST_OF(struct recorded_nic) nics;
	struct identity identity;
	struct vm_facts own;
	struct string_map values; /* to be written; NULL removes a key */
};

/* Adds the settings of another VM's record that the heir lacks. */
void heir_inherit(struct vm_heir *heir, const struct facts *facts);
/* Adds the heir's identity and NICs, and that it is in no doubt. */
void heir_bind(struct vm_heir *heir, struct db *db);
/* Writes what has been added. */
void heir_write(struct vm_heir *heir, struct fact_writer *writer);
/* Clears the record of a VM that is gone. */
void heir_retire_record(struct fact_writer *writer, const char *id);
/* Takes the heir's NICs out of another record. */
void heir_unbind_common_nics(const struct vm_heir *heir, struct fact_writer *writer, const char *id,
			     const struct facts *facts);

/* Gives a follower's new guest the record of a deleted VM that it is under another id. The spec has
 * only the platform's settings. Returns 0 or fail(). */
[[nodiscard]] int heir_find_by_uuid(const struct vport_editor *editor,
				    const struct vport_spec *spec,
				    const struct platform_write *platform);
/* Gives each quarantined VM a record, by which it is recognised under another id. */
void heir_remember_quarantined(const struct vport_editor *editor, const struct string_set *vm_ids);

#endif
