/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_SHARED_STORE_H
#define SYNC_DAEMON_SHARED_STORE_H

#include <jansson.h>

#include "api/ops/cluster_records.h"
#include "sync/etcd/etcd.h"

struct syncd;

/*
 * The cluster's policy in etcd: cluster.json has "store": {"etcd": [URL, ..]}. The cluster folder
 * may also hold:
 *
 *	etcd-ca.pem			the CA of etcd's endpoints; https needs it
 *	etcd-cert.pem, etcd-key.pem	this host's client certificate, if etcd asks for one
 *	etcd-password			USER:PASSWORD, mode 0600
 */

/* Opens etcd, if it is configured, when the core starts. Errors are logged. */
int shared_store_open(struct syncd *d);
void shared_store_close(struct syncd *d);
/* Once in each turn of the loop. */
void shared_store_turn(struct syncd *d);

/* Is this an operator's host? Other hosts follow its manifests only then. */
bool shared_store_writable(const struct syncd *d);

/* For the core, see <sync/env.h>. -EPERM: not writable by this host. */
int shared_store_commit(void *data, uint64_t revision, const struct manifest *next);
void shared_store_want(void *data, const struct digest *name);

/* Logs why a write failed. */
void shared_store_explain(const struct syncd *d, int result);
/* Describes the connection to etcd. Returns NULL with the local store. */
struct etcd_connection *shared_store_status(const struct syncd *d, struct arena *arena);

#endif
