/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_VPORT_RECORDS_H
#define SYNC_DAEMON_VPORT_RECORDS_H

#include <jansson.h>

#include "sync/sync.h"

struct policy;
struct syncd;

#define RECORD_REMOVAL	 "vport-removal"   /* {"name", "host", "epoch"} */
#define RECORD_GRANT	 "vport-grant"	   /* see vport_grant() */
#define RECORD_DUPLICATE "vport-duplicate" /* {"owner"} or {}; the key: a uuid, or a host's name */
#define RECORD_STOP	 "vport-stop"	   /* {"owner": the id of the host} */

#define RECORDS_CHANGED_MAX 64

/* Operators' decisions about vports, as records of the cluster log: removals, grants of reserved
 * names and addresses, duplicate address claims, and the hosts of stopped VMs. */
struct vport_records {
	uint64_t changes;      /* the cluster log's counter when remote.c was last told */
	struct digest object;  /* hash of the active policy */
	struct policy *policy; /* the active policy; NULL if it reserves no names or addresses */
	bool knew_all;	       /* the registry was in sync in the last iteration */
	bool might_record;     /* cluster_log_may_record() in the last turn */
	bool due;	       /* all vports of this host must be compared with the records */
	/* unless `due` is set, only these need comparing */
	struct uuid changed[RECORDS_CHANGED_MAX];
	size_t nr_changed;
};

/* The vport is new, changed or gone. */
void vport_records_changed(struct syncd *d, struct uuid id);
/* Called once per event loop iteration. */
void vport_records_turn(struct syncd *d);
void vport_records_free(struct vport_records *records);

#endif
