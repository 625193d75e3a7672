/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ORIGINALS_H
#define DFW_LOADER_ORIGINALS_H

/*
 * The original of a guest is a known VM that it may be, or is a copy of. The guest borrows its
 * settings as a layer of its record (struct vm_original), and writes nothing into that VM's record.
 * A doubtful guest borrows them for their denials alone, and a copy in a rehearsal with their
 * rights.
 *
 * Only a new NIC raises a doubt. It lasts, whatever the guest is changed into, until an operator
 * settles it or gives the guest a value of its own for each borrowed setting.
 */

#include "loader/change/vport_editor.h"
#include "ops/vports/vport_records.h"

/* Gives a new NIC its original, if it has one. `platform` is NULL if an operator adds it, and
 * `is_described` says that the operator has given the VM's settings. Returns as spec_read(). */
[[nodiscard]] int original_find(const struct vport_editor *editor, struct vport_spec *spec,
				const struct platform_write *platform, bool is_described);
/* Whether the vport has an original, or is a copy in a rehearsal that may get one. */
bool original_may_change(const struct vport_spec *spec);
/* Whether a change of the VMs with these ids may concern such a vport. */
bool original_is_among(const struct vport_spec *spec, const struct string_set *vm_ids);
/* Brings the borrowed settings up to date, or ends a doubt. Returns as spec_read(). */
[[nodiscard]] int original_renew(const struct vport_editor *editor, struct vport_spec *spec);

/* Returns a sentence for each doubtful VM of this host, by the VM's name. */
struct string_map originals_doubtful(struct db *db, struct arena *arena);

#endif
