/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_COVERED_VPORTS_H
#define DFW_LOADER_COVERED_VPORTS_H

/* Finds the vports whose own addresses are blocked. Only dfwd's memory is read, so that a block
 * never waits for a compile, a disk or another host. */

#include "libdfw/model/host_records.h"
#include "loader/change/vport_editor.h"

/* Lists the cluster's vports that `blocks` would cover as members of `group`, which is
 * POLICY_BLOCKED with or without an address space. Present members do not count, so a list that was
 * forced once can be refreshed. */
struct covered_vport_list covered_vports_after(const struct vport_editor *editor,
					       struct arena *arena, const char *group,
					       const struct prefix_list *blocks);
/* Lists the vports of this host's guests that a block covers now. */
struct covered_vport_list covered_vports_now(const struct vport_editor *editor,
					     struct arena *arena);
/* Returns a sentence that names the cluster's vports at which the blocks in `group` stop nothing,
 * since they are in monitor mode; or NULL. */
const char *covered_vports_monitoring(const struct vport_editor *editor, struct arena *arena,
				      const char *group);
/* Returns -ENOLINK by fail(), with a text that names the vports. */
int covered_vports_refuse(struct arena *arena, const char *group,
			  const struct covered_vport_list *covered);

#endif
