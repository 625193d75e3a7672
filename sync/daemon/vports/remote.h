/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_REMOTE_H
#define SYNC_DAEMON_REMOTE_H

#include <jansson.h>
#include <stdint.h>

#include "ops/cluster/cluster_records.h"
#include "sync/hostmap.h"
#include "sync/sync.h"

struct syncd;

/* Sends the changes of other hosts' vports to dfwd, which needs them for the policy's groups. */
struct remote {
	bool changed;	    /* there may be something to tell dfwd */
	bool hosts_changed; /* a host's state may have changed, so recompute the hash `hosts` */
	bool all_changed;   /* every vport must be compared with `sent` */
	bool resend;	    /* dfwd's list is unknown, so send all vports */
	bool under_way;	    /* dfwd has not answered yet */
	bool left;	    /* the cluster was left: there are no remote vports */
	bool knew_liveness; /* the daemon had run long enough to know which hosts are dead */
	int64_t retry_ms;   /* earliest next send after a failure */
	int64_t listens_until_ms; /* the end of a start's wait to hear which hosts are alive */
	/* when a local vport without a device next counts as stopped, or INT64_MAX */
	int64_t vm_stopped_ms;
	uint32_t hash;			 /* the sum of the stamps in `sent` */
	uint64_t hosts;			 /* hash of the host states that affect their vports */
	LIST_OF(struct uuid) due;	 /* the vports that must be compared with `sent` */
	LIST_OF(struct sent_vport) sent; /* the registry as dfwd was told, sorted by id */
	struct hostmap shares; /* by host: how much of its size quota in dfwd's list it has used */
	uint64_t compared;     /* counts the comparisons of a vport with `sent` */
};

/* The vport is new, changed or gone, in the registry or in this host's dfwd. */
void remote_vport_changed(struct syncd *d, struct uuid id);
/* dfwd has removed a vport of this host. Another host's vport of that id is sent again. */
void remote_local_gone(struct syncd *d, struct uuid id);
/* Whether dfwd should have exactly the vports that `hash` covers. */
bool remote_is_settled(const struct syncd *d);
/* A host's state, certificate or entry has changed, or the trust bundle. */
void remote_hosts_changed(struct syncd *d);
/* Any vport may have changed. */
void remote_all_changed(struct syncd *d);
/* Called at the start, once the saved registry is loaded. */
void remote_start(struct syncd *d);
/* Sends all vports to dfwd, after it has started or the registry has become complete. */
void remote_resend(struct syncd *d);
void remote_left(struct syncd *d);
/* Called once per event loop iteration. */
void remote_turn(struct syncd *d);
void remote_free(struct remote *remote);

struct registry_query;
/* Returns the cluster's vports that the query selects, local ones too, as the JSON of a struct
 * packed_vport_info_list. */
json_t *remote_list(const struct syncd *d, const struct registry_query *query);
/* Whether an operator has removed the vport, and it has not changed owner since. */
bool vport_is_removed(const struct syncd *d, const struct sync_vport *vport);
/* Returns the reserved names, tags and addresses that the vport may use, or NULL. */
json_t *vport_granted(const struct syncd *d, struct uuid vport);
/* Returns the host to which a stopped VM's grant of reserved names and addresses is bound, or 0. */
uint32_t vport_stopped_on(const struct syncd *d, struct uuid vport);
/* Finds the listed vport of that name with the highest epoch. Returns whether there is one. */
bool remote_find(const struct syncd *d, const char *name, struct sync_vport *vport);
/* Whether the host is dead, and not merely unheard of since this start. */
bool remote_host_lost(const struct syncd *d, uint32_t host);
/* Whether the vport's owner is another host, which is alive and has the VM's device. */
bool remote_has_vm(const struct syncd *d, const char *name);
/* Sets `conflicts`, `lost_vports` and `oversized_vports` of the cluster's status. `resolved` is the
 * number of address conflicts that dfwd has found, if it has answered. */
void remote_count(const struct syncd *d, struct optional_i64 resolved,
		  struct cluster_status *status);

#endif
