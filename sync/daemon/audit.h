/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_AUDIT_H
#define SYNC_DAEMON_AUDIT_H

#include "libdfw/control/audit_log.h"
#include "sync/daemon/control.h"

/* The copy of this host's changes on another host, the keeper. It is made from the saved log, and
 * the keeper says how far it goes, so no restart, partition or new keeper leaves a hole in it. */
struct audit_copy {
	uint32_t keeper; /* 0: there is no other host */
	uint32_t start;	 /* of the keeper's dfwsyncd; a restart may have cost it copies */
	bool is_placed;	 /* the keeper has said how far its copy goes */
	bool is_due;	 /* the log may have changes that the keeper lacks */
	bool is_busy;	 /* a request to dfwd or to the keeper is open */
	char time[48];	 /* of the keeper's last entry, until dfwd has found its position */
	int64_t position, sent_position;
	int64_t began_ms; /* the last request */
	/* For a while after a keeper has failed, only hosts of a lower rank are chosen. */
	uint64_t failed_rank;
	int64_t failed_until_ms;
};

/* dfwsyncd's entries for the audit log. dfwd writes them, so they wait here while it is away. */
struct audit_queue {
	/* Entries about failed requests have their own queue, so that a flood of them cannot
	 * displace entries about actual changes. */
	struct audit_backlog changes, failures;
	struct audit_backlog sending; /* the next batch for dfwd */
	bool is_sent;		      /* dfwd has not answered for that batch yet */
	struct audit_copy copy;
};

/* Queues an entry for the audit log. This is the callback `audit` of struct rpc_service. */
void audit_write(void *daemon, const struct audit_entry *entry);
/* Returns the site of the host that has a copy of all changes of this one, or "". */
const char *audit_copy_site(const struct syncd *d);
/* Called once per event loop iteration. */
void audit_turn(struct syncd *d);

#endif
