/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_AUDIT_H
#define SYNC_DAEMON_AUDIT_H

#include "libdfw/control/audit_log.h"
#include "sync/daemon/control.h"

/* dfwsyncd's entries for the audit log. dfwd writes them, so they wait here while it is away. */
struct audit_queue {
	/* Entries about failed requests have their own queue, so that a flood of them cannot
	 * displace entries about actual changes. */
	struct audit_backlog changes, failures;
	struct audit_backlog sending; /* the next batch for dfwd */
	bool is_sent;		      /* dfwd has not answered for that batch yet */

	/* This host's changes, on their way to the host that keeps a copy. */
	struct audit_backlog uncopied, copying;
	uint32_t keeper;  /* the host to which a copy is being sent; 0: none */
	uint32_t skipped; /* the host that failed to take the last copy; 0: none */
	int64_t copy_ms;  /* earliest time of the next copy request */
};

/* Queues an entry for the audit log. This is the callback `audit` of struct rpc_service. */
void audit_write(void *daemon, const struct audit_entry *entry);
/* Called once per event loop iteration. */
void audit_turn(struct syncd *d);

#endif
