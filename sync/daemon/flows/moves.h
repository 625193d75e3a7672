/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_MOVES_H
#define SYNC_DAEMON_MOVES_H

#include "ops/cluster/cluster_records.h"
#include "sync/daemon/control.h"
#include "sync/env.h"

struct syncd;

/* Serves the commands that move (migrate) a vport, for `dfwctl migrate` and for hypervisor hooks,
 * and reports the status of replication. A command is answered when it has succeeded, failed or
 * timed out. */

struct moves {
	struct move_call *waiting;
};

/* May `host` run the command here, even if it is not an operator's host? */
bool moves_concern(const struct syncd *d, uint32_t host, const char *command,
		   const json_t *arguments);

/* Called once per event loop iteration. */
void moves_turn(struct syncd *d);
/* Fails all waiting calls, when this host disconnects from its cluster. */
void moves_stop(struct syncd *d);

/* Called when a migration has ended or stalled. */
void moves_on_event(struct syncd *d, struct uuid vport, enum move_result result);

/* Returns, by the name of a local vport, why a copy of its flows does not complete. */
struct string_map moves_stuck_copies(const struct syncd *d, struct arena *arena);
/* Returns, by the name of a local vport, the host whose silence holds its migration up. */
struct string_map moves_stalled(const struct syncd *d, struct arena *arena);
/* Lists the VMs that run on two hosts at once. */
struct duplicate_vm_list moves_duplicates(const struct syncd *d, struct arena *arena);

#endif
