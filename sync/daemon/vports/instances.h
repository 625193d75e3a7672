/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_INSTANCES_H
#define SYNC_DAEMON_INSTANCES_H

/* Some VMs, such as KubeVirt's, become a new instance with new vports at each start. If the host of
 * one instance is lost and the next runs elsewhere, the old vports would go on claiming the VM's
 * addresses. An operator host therefore removes them, as `vport del` does (invariant R15 in
 * docs/dev/sync-design.md). */

#include "common/base/arena.h"
#include "sync/sync.h"

struct syncd;

struct replaced_vport {
	struct sync_vport entry;
	const char *name;
};

struct replaced_vports {
	LIST_OF(struct replaced_vport);
};

/* Returns the lost vports whose VM has a running instance with one of these `nr` vports. If
 * `vports` is NULL, all vports of the cluster count. The list may have a vport several times. */
struct replaced_vports instances_find_replaced(struct syncd *d, struct arena *arena,
					       const struct uuid *vports, size_t nr);

#endif
