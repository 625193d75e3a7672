/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_VPORT_RECORDS_H
#define SYNC_DAEMON_VPORT_RECORDS_H

#include <jansson.h>

#include "sync/sync.h"

struct policy;
struct syncd;

/* The reserved names, tags and addresses that a vport may use; see vport_grant(). */
#define RECORD_GRANT "vport-grant"
/* A vport (keyed by uuid) uses another's address, or a host (keyed by name) has too many such
 * vports. With {"owner"}, it applies only while that host has the vport. */
#define RECORD_DUPLICATE "vport-duplicate"
/* A VM has stopped, so its grant is valid only on that host: {"owner": host id}. */
#define RECORD_STOP "vport-stop"

#define RECORDS_CHANGED_MAX 64

/* Operators' decisions about vports, as records of the cluster log: removals, grants of reserved
 * names and addresses, duplicate address claims, and the hosts of stopped VMs. */
struct vport_records {
	uint64_t changes;      /* the cluster log's change counter in the last iteration */
	struct digest object;  /* hash of the active policy */
	struct policy *policy; /* the active policy; NULL if it reserves no names or addresses */
	bool knew_all;	       /* all vports of the cluster were known in the last iteration */
	bool might_record;     /* this host was allowed to write records in the last iteration */
	bool due;	       /* all vports of this host must be compared with the records */
	/* unless `due` is set, only these need comparing */
	struct uuid changed[RECORDS_CHANGED_MAX];
	size_t nr_changed;
	/* Likewise for the vports of all hosts, which may replace lost ones: see instances.h. */
	bool instances_due;
	struct uuid instances[RECORDS_CHANGED_MAX];
	size_t nr_instances;
};

/* A host may have been lost. */
void vport_records_hosts_changed(struct syncd *d);
/* The vport is new, changed or gone. */
void vport_records_changed(struct syncd *d, struct uuid id);
/* Called once per event loop iteration. */
void vport_records_turn(struct syncd *d);
void vport_records_free(struct vport_records *records);

#endif
