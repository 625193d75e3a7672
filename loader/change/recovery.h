/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_RECOVERY_H
#define DFW_LOADER_RECOVERY_H

#include "ops/rpc/link.h"
#include "loader/change/vport_editor.h"

/* Blocks all VMs' vports if the host was restored from a backup and has not caught up with its
 * cluster. Call it at the start, before any device is attached or any rule changes. Returns 0 or
 * fail(). */
int recovery_hold_vports(struct vports *vports);
/* Called each second. Unblocks those vports if the host has left its cluster. */
void recovery_tick(struct vports *vports);

/* Serves dfwsyncd after a restore: updates this host's vports to what the cluster has learned of
 * them since the backup. */
int run_recovery_vports(struct vport_editor *editor, struct arena *arena,
			const struct recovered_vports *request, struct recovery_progress *result);
/* Ends the recovery, and saves its report with the summary's sentences. Returns 0 or fail(). */
int recovery_end(struct vports *vports, const struct recovery_summary *summary);

#endif
