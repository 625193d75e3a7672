/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_ETCD_ETCD_H
#define SYNC_ETCD_ETCD_H

#include "common/system/http_client.h"
#include "sync/etcd/message.h"

/*
 * A leader election on etcd v3: the leader is the host whose lease is attached to one key. This
 * client polls the key, writes it on request, and renews the lease. The caller decides when to
 * campaign. No function blocks. Times are milliseconds of a monotonic clock.
 */

struct etcd;

#define ETCD_LEASE_S 8

struct etcd_config {
	struct http_config http;
	const char *key;	   /* name of the leader key, shorter than ETCD_KEY_MAX */
	const char *password_file; /* has USER:PASSWORD and mode 0600; NULL: etcd has no users */
	int64_t poll_ms; /* interval between reads of the key, while this host has no lease */
};

#define ETCD_COUNTERS(X)                                                       \
	X(requests, "requests sent")                                           \
	X(unreachable, "requests that found no connection, or lost it")        \
	X(timeouts, "requests that were not answered in time")                 \
	X(refused, "requests that etcd answered with an error")                \
	X(denied, "requests refused for a wrong password or missing rights")   \
	X(bad_answers, "answers that are unexpected or cut short")             \
	X(oversized, "answers longer than allowed")                            \
	X(failovers, "times that another endpoint was taken")                  \
	X(bad_keys, "versions of the key that were malformed or had no lease") \
	X(elections_won, "times that this host wrote the key")                 \
	X(elections_lost, "times that another host wrote the key first")       \
	X(leases_lost, "times that this host's key expired or was replaced")   \
	X(resignations, "times that this host gave up the key")

struct etcd_counters {
#define ETCD_COUNTER(name, help) uint64_t name;
	ETCD_COUNTERS(ETCD_COUNTER)
#undef ETCD_COUNTER
};

struct etcd_status {
	const char *endpoint; /* the URL of the etcd server in use */
	bool reachable;	      /* the key was read, and not all endpoints have failed since */
	int64_t since_ms;     /* when `reachable` last changed */
	const char *error;    /* of the last request; "" if it succeeded */
	struct etcd_key key;  /* as last read */
	bool leads;	      /* the key has this host's lease, which cannot have expired yet */
};

/* Returns 0, or a negative errno that is logged. */
int etcd_open(const struct etcd_config *config, int64_t now_ms, struct etcd **etcd);
void etcd_close(struct etcd *etcd);

/* Call etcd_serve() when the descriptor is readable, and at the time that etcd_next() returns. */
int etcd_fd(const struct etcd *etcd);
void etcd_serve(struct etcd *etcd, int64_t now_ms);
int64_t etcd_next(const struct etcd *etcd);

/* Tries to replace the key as last read by one with this host and term. It does nothing during a
 * request, with a lease, or twice in one interval, so repeat the call until the status changes. */
void etcd_campaign(struct etcd *etcd, int64_t now_ms, uint32_t host, uint32_t term);
/* Stops renewing the lease, so that the key expires. */
void etcd_resign(struct etcd *etcd);

const struct etcd_counters *etcd_counters(const struct etcd *etcd);
struct etcd_status etcd_status(const struct etcd *etcd, int64_t now_ms);

#endif
