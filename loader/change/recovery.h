/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_RECOVERY_H
#define DFW_LOADER_RECOVERY_H

#include "cluster_reply.h"
#include "vport_editor.h"

/* Holds all VMs' vports if the host was restored and has not caught up with its cluster. Call it at
 * the start, before any device is attached or any rule changes. Returns 0 or fail(). */
int recovery_hold_vports(struct vports *vports);
/* Once a second: ends the hold if the host has left its cluster. */
void recovery_tick(struct vports *vports);

/* The requests recovery-vports and recovery-end of dfwsyncd, see <sync_link.h>. */
int run_recovery_vports(struct vport_editor *editor, const struct link_packet *packet,
			struct cluster_reply *reply);
int run_recovery_end(struct vport_editor *editor, const struct link_packet *packet,
		     struct cluster_reply *reply);

#endif
