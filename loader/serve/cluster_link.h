/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CLUSTER_LINK_H
#define DFW_LOADER_CLUSTER_LINK_H

#include <stdint.h>

#include "libdfw/control/sync_link.h"
#include "loader/state/slot_set.h"

struct dfwd;

/* dfwd's end of the link to dfwsyncd; <sync_link.h> has the protocol. Nothing here blocks, and dfwd
 * works normally without dfwsyncd. */
struct cluster_link {
	struct sync_link link;
	uint64_t connections;  /* counts connections: a request's id is valid only within one */
	uint64_t retry_ns;     /* when to try to connect again */
	unsigned int attempts; /* to connect, since the last connection */
	/* the deadline for saving changed vports to state.db; 0: nothing is pending */
	uint64_t save_ns;
	uint64_t save_retry_ns; /* when to retry after a failed save */
	struct slot_set held;	/* vports that may be migrating, which postpones saving */
	bool has_audited;	/* dfwsyncd does not know of a change in the audit log */
	uint64_t reports;	/* counts the reported vports, for their stamps */
	uint32_t hash;		/* of the vports, if `is_hashed` */
	size_t nr_hashed;	/* how many vports that covers */
	bool is_hashed;		/* no change has been reported since */
	bool lists_differ;	/* dfwsyncd has found that its lists of vports differ */
	bool watches_capacity;	/* messages are queued until the socket is writable */
	bool refused;		/* a failure to connect has been logged */
};

void cluster_link_close(struct dfwd *d);

/* Called in each turn of the loop. Reconnects when due, and reports changes. */
void cluster_link_turn(struct dfwd *d);

#endif
