/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_XPORT_H
#define SYNC_DAEMON_XPORT_H

#include "sync/daemon/transport/limiter.h"
#include "sync/secure/channels.h"

/*
 * The cluster's network as dfwsyncd sees it: bytes to and from hosts, by host id. A certificate
 * proves each sender, and nothing is sent in clear. See "Transport" in docs/dev/sync-design.md.
 *
 * Use it from one thread. Call xport_serve when xport_fd is readable or xport_next has come; only
 * xport_serve runs callbacks. Open it after the last fork, since nanomsg has its own thread. Times
 * are milliseconds of CLOCK_MONOTONIC.
 */

struct xport;

struct xport_counters {
#define XPORT_COUNTER(name, help) uint64_t name;
	XPORT_COUNTERS(XPORT_COUNTER)
#undef XPORT_COUNTER
};

/* Binds the port of config->address and the next one. `files` is the process's limit of open files,
 * or 0 for 1024. Returns 0, -EINVAL for a bad address, or a network error such as -EADDRINUSE. */
int xport_open(const struct channels_config *config, unsigned int files, int64_t now_ms,
	       struct xport **xport);
void xport_close(struct xport *xport);
/* Returns the channels that it carries. They last until it is closed. */
struct channels *xport_channels(const struct xport *xport);

/* An epoll file descriptor: readable when there is something to serve. */
int xport_fd(const struct xport *xport);
int64_t xport_next(const struct xport *xport);
void xport_serve(struct xport *xport, int64_t now_ms);

/* Never blocks. Drops and counts a datagram if the address is unknown, or if there is no session
 * yet and the queue is full. */
void xport_send(struct xport *xport, uint32_t to, const void *bytes, size_t nr);
/* Like xport_send, to the host that listens at `address`. */
void xport_send_seed(struct xport *xport, const char *address, const void *bytes, size_t nr);
/* Sends a frame on the ordered bulk plane. Returns 0; -EAGAIN if the window is full or there is no
 * session yet, in which case on_bulk_ready follows; or -EHOSTUNREACH if the host's address is
 * unknown. */
int xport_bulk(struct xport *xport, uint32_t to, const void *bytes, size_t nr);

/* Sets a host's address from the membership. The address from the host's own handshake takes
 * precedence until the host falls silent. */
int xport_peer(struct xport *xport, uint32_t host, const char *address);

const struct xport_counters *xport_counters(struct xport *xport);

/* Whether the host at `address` runs, but has another TRANSPORT_VERSION. */
bool xport_other_protocol(const struct xport *xport, const char *address);

#endif
