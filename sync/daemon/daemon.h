/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_DAEMON_H
#define SYNC_DAEMON_DAEMON_H

#include <limits.h>
#include <stdint.h>
#include <sys/types.h>

#include "sync/daemon/audit.h"
#include "sync/daemon/log/changes.h"
#include "sync/daemon/cluster.h"
#include "sync/daemon/flows/datapath.h"
#include "sync/daemon/disk.h"
#include "sync/daemon/log/election.h"
#include "sync/daemon/log/generations.h"
#include "sync/daemon/log/group_changes.h"
#include "sync/daemon/log/cluster_log.h"
#include "sync/daemon/link.h"
#include "common/system/loop.h"
#include "sync/daemon/transport/peers.h"
#include "sync/daemon/flows/moves.h"
#include "sync/daemon/transport/queries.h"
#include "sync/daemon/recovery.h"
#include "sync/daemon/vports/saved_registry.h"
#include "sync/daemon/vports/list_check.h"
#include "sync/daemon/vports/remote.h"
#include "sync/daemon/log/quarantines.h"
#include "sync/daemon/log/revisions.h"
#include "sync/daemon/vports/signatures.h"
#include "sync/daemon/log/inventory.h"
#include "sync/daemon/log/tokens.h"
#include "sync/daemon/vports/vport_records.h"
#include "sync/daemon/vports/vports.h"

/* The whole state of dfwsyncd, the daemon that connects a host to its cluster. One thread runs it
 * all. */
struct syncd {
	const char *instance;
	int log_level;
	char run_dir[256];
	char state_dir[256];
	uid_t uid; /* our user after privileges are dropped */
	gid_t gid;
	struct loop loop;
	struct dfwd_link dfwd;
	struct rpc_socket control;
	struct rpc_socket followers;
	struct disk disk;
	struct cluster cluster;
	struct local_vports vports;
	struct list_check list_check;
	struct saved_registry saved_registry;
	struct recovery recovery;
	struct remote remote;
	struct vport_records vport_records;
	struct peers peers;
	struct election election;
	struct generations generations;
	struct cluster_log log;
	struct revisions revisions;
	struct group_changes group_changes;
	struct token_delivery tokens;
	struct logged_inventory inventory;
	struct quarantine_log quarantines;
	struct change_waiter *change_waiters;
	struct queries queries;
	struct audit_queue audit;
	struct signatures signatures;
	struct datapath datapath;
	struct moves moves;
	int signals;
	int64_t started_ms;
	unsigned int files; /* limit of open files */
};

/* Opens the folders and sockets as root, then drops privileges. Errors are logged. */
int syncd_start(struct syncd *d);
/* Serves until a signal ends it. */
int syncd_run(struct syncd *d);
void syncd_stop(struct syncd *d);

#endif
