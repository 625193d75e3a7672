/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_CLUSTER_H
#define SYNC_DAEMON_CLUSTER_H

#include <limits.h>

#include "sync/daemon/config.h"
#include "sync/daemon/transport/xport.h"
#include "sync/members.h"
#include "sync/sync.h"

struct control_call;
struct syncd;

/* This host's membership of a cluster. The core is started and stopped as the settings and
 * certificates in the cluster folder change. */
struct cluster {
	struct sync *sync;	   /* NULL: in no cluster, or not ready yet */
	struct xport *xport;	   /* exists while `sync` does */
	struct channels *channels; /* those of `xport` */
	struct cluster_config config;
	struct sync_env env;
	/* this host's key and certificate; the transport has its own copy */
	struct identity *identity;
	uint32_t host;
	uint32_t incarnation;
	/* restarts of the core because peers knew an equal or higher incarnation */
	unsigned int overtakes;
	int64_t overtake_ms; /* the earliest time for the next such restart */
	/* peers have refused this host as a clone since the last such restart */
	bool was_refused;
	/* these parts of `identity` are newer than their files, since the disk has failed */
	bool unsaved_certificate, unsaved_trust_bundle;
	bool unsaved_revocations; /* sync.db lacks that trust bundle, too */
	char dir[PATH_MAX / 2];
	char waits_for[128]; /* why the core has not started; "" if it runs, or without a cluster */
	uint64_t config_stamp, identity_stamp;
	int64_t address_ms;   /* when to check that the machine still has its address; 0: never */
	int64_t look_ms;      /* when to look at the files again */
	int64_t connected_ms; /* before this, other hosts might not hear that this one leaves */
	int64_t leave_ms;     /* when leaving is complete; 0: not leaving */
	struct control_call *leave_call;
};

void cluster_init(struct syncd *d);
void cluster_close(struct syncd *d);
/* Called once per event loop iteration. */
void cluster_turn(struct syncd *d);

/* Checks the files of the cluster folder now, instead of within the next second. */
void cluster_reload(struct syncd *d);
/* Announces that this host leaves. A second later the files of the cluster folder are removed and
 * the call is answered. */
int cluster_leave(struct syncd *d, struct control_call *call);

/* ---- cluster_hosts.c ------------------------------------------------------------------------- */

/* Returns -ENOTCONN, and logs the reason, if this host is in no cluster or not ready. */
int cluster_ready(const struct syncd *d);
/* Returns a host's name, or its id if the name is unknown. `text` has space for WIRE_TEXT_LEN. */
const char *cluster_host_name(const struct syncd *d, uint32_t host, char *text);
/* Is the host revoked for good? */
bool cluster_bans(const struct syncd *d, uint32_t host);
/* Returns the id of the host with this name, or else with this id, or 0. Skips revoked hosts, and
 * prefers a live host to a dead one. */
uint32_t cluster_host_find(const struct syncd *d, const char *name);

/* The core's callbacks, in env.c. */
extern const struct sync_env cluster_env;

#endif
