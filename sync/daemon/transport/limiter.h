/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_LIMITER_H
#define SYNC_DAEMON_LIMITER_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

#include "sync/daemon_counters.h"

/*
 * Limits the connections to this host's two TCP ports.
 *
 * nanomsg accepts every connection and keeps it as long as the other end likes. It reveals neither
 * a connection's peer nor a message's connection. So the connection limiter scans the process's
 * descriptors for connections to the ports and shuts down the excess. nanomsg then finds them
 * broken and closes them. Hosts dial from their listening address, so the source address sets the
 * limit:
 *
 *   - The address of a known host may have as many connections as a host could need.
 *   - Any other address belongs to an unauthenticated peer or a new host. A new host authenticates
 *     within a fraction of a second. So unauthenticated peers get few connections per address, few
 *     in total, and none for long. Above the total, random ones are closed. A host that keeps
 *     trying thus gets in, however many unauthenticated peers come.
 *
 * The scan also sets the options that nanomsg lacks: keepalives on accepted connections, and a time
 * limit for unacknowledged data on dialled ones. And it allows a greeting to new connections alone.
 *
 * One thread. Times are milliseconds of CLOCK_MONOTONIC.
 */

#define LIMITER_PLANES	   2
#define LIMITER_HOST	   8	/* connections per port from an address, for each host there */
#define LIMITER_UNKNOWN	   2	/* connections per port from any other address */
#define LIMITER_UNKNOWN_MS 5000 /* lifetime of an unauthenticated peer's connection */

struct limiter_counters {
#define LIMITER_COUNTER(name, help) uint64_t name;
	LIMITER_COUNTERS(LIMITER_COUNTER)
#undef LIMITER_COUNTER
};

struct limiter;

/* Guards `port` and `port` + 1. `files` is the process's limit of open files. Returns NULL without
 * memory or descriptors. */
struct limiter *limiter_new(unsigned int port, unsigned int files);
void limiter_free(struct limiter *limiter);

/* Makes the kernel signal each new connection to the ports, which must be listening. The calling
 * thread keeps SIGIO blocked from now on. Returns a descriptor of the limiter's that is readable
 * after a signal, or a negative errno. */
int limiter_listen(struct limiter *limiter, int64_t now_ms);
/* Has a connection come since the last call? nanomsg may not have accepted it yet. Always true
 * without limiter_listen(). */
bool limiter_signalled(struct limiter *limiter);

/* Set the hosts' addresses before each limiter_run, with IPv4 mapped into IPv6. An address that is
 * given twice counts as two hosts. */
void limiter_forget_hosts(struct limiter *limiter);
void limiter_host(struct limiter *limiter, const struct in6_addr *address);

/* Checks all connections. Returns when to check again if no new one arrives, or INT64_MAX. */
int64_t limiter_run(struct limiter *limiter, int64_t now_ms);
/* Writes the bytes to each connection of the first port that limiter_run() has found and kept, once
 * in its life. Returns the number of connections that took them. */
size_t limiter_greet(struct limiter *limiter, const void *bytes, size_t nr);
/* Whether unauthenticated connections are near their limit, so that the next scan should come
 * soon. */
bool limiter_crowded(const struct limiter *limiter);

const struct limiter_counters *limiter_counters(const struct limiter *limiter);

#endif
