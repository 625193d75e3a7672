/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_XPORT_H
#define SYNC_DAEMON_XPORT_H

#include "limiter.h"
#include "sync/secure/channels.h"

/*
 * The cluster's network as dfwsyncd sees it: bytes to and from hosts, by host id. Sessions are
 * internal. A certificate proves each sender, and nothing crosses in plain text. See "Transport" in
 * docs/sync-design.md.
 *
 * Use it from one thread. Call xport_serve when xport_fd is readable or xport_next has come; only
 * xport_serve runs callbacks. Open it after the last fork, since nanomsg has its own thread. Times
 * are milliseconds of CLOCK_MONOTONIC.
 */

struct xport;

struct xport_config {
	struct identity *identity; /* xport_open takes ownership, even if it fails */
	uint32_t incarnation;	   /* counts the starts of this host's dfwsyncd */
	/* Announced to other hosts, as "10.0.0.1:7472". That port and the next are bound. */
	const char *address;

	unsigned int files; /* the process's limit of open files; 0: 1024 */
	/* rekey after this time or this many messages, for tests; 0: the default */
	int64_t rekey_ms;
	uint64_t rekey_messages;

	void *data;
	/* At most WIRE_DATAGRAM bytes; may be lost, doubled or out of order (never replayed by an
	 * unauthenticated peer). */
	void (*on_datagram)(void *data, uint32_t from, const void *bytes, size_t nr);
	/* At most WIRE_FRAME bytes; in order; those of a peer that restarts or cannot be reached
	 * may be lost. */
	void (*on_frame)(void *data, uint32_t from, const void *bytes, size_t nr);
	/* xport_bulk said -EAGAIN for `to` and there is space again. */
	void (*on_bulk_ready)(void *data, uint32_t to);
	/* The transport has taken a newer trust bundle. Save it with
	 * identity_keep_trust_bundle. */
	void (*on_trust_bundle)(void *data, const struct trust_bundle *trust_bundle);
	/* The transport has taken a newer certificate for this host's key. Save it. */
	void (*on_renewed)(void *data, const struct certificate *certificate);
	/* A second machine with the id `host` is at `address`; see channels_clone. */
	void (*on_clone)(void *data, uint32_t host, const char *address);
	/* Returns a host's certificate from the registry, or NULL. May itself be NULL. */
	const struct certificate *(*certificate_of)(void *data, uint32_t host);
};

struct xport_counters {
#define XPORT_COUNTER(name, help) uint64_t name;
	XPORT_COUNTERS(XPORT_COUNTER)
#undef XPORT_COUNTER
};

/* Returns 0, -EINVAL for a bad address, or a network error such as -EADDRINUSE. */
int xport_open(const struct xport_config *config, int64_t now_ms, struct xport **xport);
void xport_close(struct xport *xport);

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
/* Closes the session with a host that has left or is forgotten, and the connections to it. */
void xport_forget(struct xport *xport, uint32_t host);
/* Starts telling all peers that this machine is leaving the cluster. */
void xport_leave(struct xport *xport);

/* Takes ownership of this host's new key, certificate or trust bundle. Sessions continue and are
 * renewed one by one. -EXDEV: another cluster's identity. -EINVAL: another host's. */
int xport_identity(struct xport *xport, struct identity *identity);
/* Takes a trust bundle that an operator made here, and spreads it. Errors as
 * trust_bundle_follows. */
int xport_trust_bundle(struct xport *xport, const void *bytes, size_t nr);
/* Hands a certificate that the CA has renewed to its host. */
int xport_renew(struct xport *xport, const struct certificate *certificate);

const struct xport_counters *xport_counters(struct xport *xport);

/* Statistics of the session with a host. xport_session() returns false if there is none. */
struct xport_session {
	int64_t age_ms;	  /* the age of the keys in use */
	int64_t heard_ms; /* time since the last message from the host */
	uint32_t window;  /* bulk frames under way */
};
bool xport_session(const struct xport *xport, uint32_t host, struct xport_session *session);
const struct certificate *xport_certificate(const struct xport *xport, uint32_t host);
/* Whether the host at `address` runs, but has another TRANSPORT_VERSION. */
bool xport_other_protocol(const struct xport *xport, const char *address);
/* Returns the address of a second machine that uses the id `host`, or NULL. See
 * channels_clone(). */
const char *xport_clone(const struct xport *xport, uint32_t host);

#endif
