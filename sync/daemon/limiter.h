/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_DOOR_H
#define SYNC_DAEMON_DOOR_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/*
 * Limits the connections to this host's two TCP ports.
 *
 * nanomsg accepts every connection and keeps it as long as the other end likes. It reveals neither
 * a connection's peer nor a message's connection. So the door scans the process's descriptors for
 * connections to the ports and shuts down the excess. nanomsg then finds them broken and closes
 * them. Hosts dial from their listening address, so the source address sets the limit:
 *
 *   - The address of a known host may have as many connections as a host could need.
 *   - Any other address belongs to a stranger or a new host. A new host authenticates within a
 *     fraction of a second. So strangers get few connections per address, few in total, and none
 *     for long. Above the total, random ones are closed. A host that keeps trying thus gets in,
 *     however many strangers come.
 *
 * One thread. Times are milliseconds of CLOCK_MONOTONIC.
 */

#define DOOR_PLANES	 2
#define DOOR_HOST	 8    /* connections per port from an address, for each host there */
#define DOOR_STRANGER	 2    /* ... from any other address */
#define DOOR_STRANGER_MS 5000 /* lifetime of a stranger's connection */

#define DOOR_COUNTERS(X)                                                            \
	X(strangers_refused,                                                        \
	  "connections from unknown addresses, closed because there were too many") \
	X(strangers_expired,                                                        \
	  "connections from unknown addresses, closed because they were too old")   \
	X(connections_refused,                                                      \
	  "connections from a host's address, closed because it had more than it needs")

struct door_counters {
#define DOOR_COUNTER(name, help) uint64_t name;
	DOOR_COUNTERS(DOOR_COUNTER)
#undef DOOR_COUNTER
};

struct door;

/* Guards `port` and `port` + 1. `files` is the process's limit of open files. Returns NULL without
 * memory or descriptors. */
struct door *door_new(unsigned int port, unsigned int files);
void door_free(struct door *door);

/* Set the hosts' addresses before each door_look, with IPv4 mapped into IPv6. An address that is
 * given twice counts as two hosts. */
void door_forget_hosts(struct door *door);
void door_host(struct door *door, const struct in6_addr *address);

/* Checks all connections. Returns when to check again if no new one arrives, or INT64_MAX. */
int64_t door_look(struct door *door, int64_t now_ms);
/* Are strangers about to be too many? Then look again soon. */
bool door_crowded(const struct door *door);

const struct door_counters *door_counters(const struct door *door);

#endif
