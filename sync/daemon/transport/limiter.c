// SPDX-License-Identifier: GPL-2.0
/* Limits the number and the age of unauthenticated TCP connections to dfwsyncd.
 *
 * Hosts talk over two planes: one for small datagrams that may be lost, and the bulk plane for
 * large, ordered frames. Each plane has its own TCP port. */
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <sys/socket.h>

#include "common/base/util.h"

#include "sync/daemon/transport/limiter.h"
#include "common/base/sorted.h"

#define HOSTS_MAX 8192 /* addresses beyond this limit are treated as unknown peers */
#define CHUNK	  1024 /* descriptors per call of poll() */

/* TCP keepalive finds a vanished peer after IDLE_S + NR * INTERVAL_S. The receiving side of the
 * bulk plane never sends, so it has no other way to notice. */
#define IDLE_S	   15
#define INTERVAL_S 10
#define NR	   3

/* TCP doubles its pause at each retransmission, up to two minutes. A connection that ends after
 * this time is dialled again, so that a repaired network is noticed at once. */
#define UNACKNOWLEDGED_MS 4000

/* Unauthenticated peers get a quarter of the descriptors on the datagram plane and a sixteenth on
 * the bulk plane, up to these limits. A legitimate sender on the bulk plane already has a
 * session. */
static const unsigned int unauthenticated_max[LIMITER_PLANES] = {256, 64};
static const unsigned int unauthenticated_share[LIMITER_PLANES] = {4, 16};

struct tcp_connection {
	struct in6_addr address;
	uint16_t port; /* the other end's; 0: the descriptor is not a connection to our ports */
	uint8_t plane;
	bool closing; /* we have shut it down */
	bool greeted;
	int64_t since_ms;
};

struct limiter {
	unsigned int port;
	unsigned int files;
	unsigned int max[LIMITER_PLANES]; /* limit on unauthenticated connections */
	unsigned int unauthenticated[LIMITER_PLANES];
	struct limiter_counters counters;
	/* `hand` is a spare descriptor for take_in_hand(). When idle, it is a duplicate of the
	 * placeholder `nothing`. */
	int nothing, hand;
	int listeners[LIMITER_PLANES]; /* nanomsg's listening sockets; -1: not found yet */
	/* signalfd that announces new connections; -1 before limiter_listen() */
	int signals;
	uint64_t signals_seen;
	struct tcp_connection *connections; /* by descriptor */
	int *accepted; /* descriptors of the connections found by the current scan */
	size_t nr_accepted;
	struct in6_addr *hosts;
	size_t nr_hosts;
};

/* ---- Connections ----------------------------------------------------------------------------- */

static uint16_t port_of(const struct sockaddr_storage *address)
{
	return ntohs(address->ss_family == AF_INET
			     ? ((const struct sockaddr_in *)address)->sin_port
			     : ((const struct sockaddr_in6 *)address)->sin6_port);
}

static struct in6_addr address_of_peer(const struct sockaddr_storage *address)
{
	struct in6_addr mapped = {.s6_addr = {[10] = 0xff, [11] = 0xff}};

	if (address->ss_family == AF_INET6)
		return ((const struct sockaddr_in6 *)address)->sin6_addr;
	memcpy(mapped.s6_addr + 12, &((const struct sockaddr_in *)address)->sin_addr, 4);
	return mapped;
}

static bool is_internet(const struct sockaddr_storage *address)
{
	return address->ss_family == AF_INET || address->ss_family == AF_INET6;
}

static bool is_listening(int fd)
{
	int listens = 0;

	getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &(socklen_t){sizeof(listens)});
	return listens;
}

/* Returns whether `fd` is a connection to one of our ports, and if so fills *connection. Along the
 * way it sets TCP_USER_TIMEOUT on outgoing connections, and remembers the sockets that listen on
 * our ports. */
static bool identify(struct limiter *limiter, int fd, struct tcp_connection *connection)
{
	struct sockaddr_storage ours, theirs;
	socklen_t nr_ours = sizeof(ours), nr_theirs = sizeof(theirs);
	unsigned int plane;

	if (getsockname(fd, (struct sockaddr *)&ours, &nr_ours) < 0 || !is_internet(&ours))
		return false;
	plane = port_of(&ours) - limiter->port;
	if (plane >= LIMITER_PLANES)
		setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){UNACKNOWLEDGED_MS},
			   sizeof(int));
	else if (limiter->listeners[plane] < 0 && is_listening(fd))
		limiter->listeners[plane] = fd;
	/* A listening or closed socket has no peer. */
	if (plane >= LIMITER_PLANES ||
	    getpeername(fd, (struct sockaddr *)&theirs, &nr_theirs) < 0 || !is_internet(&theirs))
		return false;
	*connection = (struct tcp_connection){.address = address_of_peer(&theirs),
					      .port = port_of(&theirs),
					      .plane = (uint8_t)plane};
	return true;
}

static bool same_connection(const struct tcp_connection *a, const struct tcp_connection *b)
{
	return a->port == b->port && a->plane == b->plane &&
	       memcmp(&a->address, &b->address, sizeof(a->address)) == 0;
}

static void keep_alive(int fd)
{
	static const int on = 1, idle = IDLE_S, interval = INTERVAL_S, nr = NR;

	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof(idle));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof(interval));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &nr, sizeof(nr));
}

/* Duplicates `fd` to `hand`, since nanomsg may close the descriptor and reuse its number at any
 * time. Returns whether it is still the connection that the scan has found. */
static bool take_in_hand(struct limiter *limiter, int fd)
{
	struct tcp_connection connection;

	return dup3(fd, limiter->hand, O_CLOEXEC) >= 0 &&
	       identify(limiter, limiter->hand, &connection) &&
	       same_connection(&connection, &limiter->connections[fd]);
}

/* Shuts a connection down. */
static bool locks_out(struct limiter *limiter, int fd)
{
	static const struct linger at_once = {.l_onoff = 1};
	bool done = false;

	if (take_in_hand(limiter, fd)) {
		/* Leave no state of the connection in the kernel. */
		setsockopt(limiter->hand, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
		done = shutdown(limiter->hand, SHUT_RDWR) == 0;
	}
	dup3(limiter->nothing, limiter->hand, O_CLOEXEC);
	return done;
}

static void send_away(struct limiter *limiter, int fd, uint64_t *counter)
{
	*counter += locks_out(limiter, fd);
	limiter->connections[fd].closing = true;
}

static void inspect_descriptor(struct limiter *limiter, int fd, int64_t now)
{
	struct tcp_connection *connection = &limiter->connections[fd], found = {};

	if (identify(limiter, fd, &found) && !same_connection(&found, connection)) {
		found.since_ms = now;
		*connection = found;
		keep_alive(fd);
	} else if (!found.port) {
		*connection = found;
	}
	if (connection->port && !connection->closing)
		limiter->accepted[limiter->nr_accepted++] = fd;
}

/* Finds all open descriptors by poll. Reading /proc would need privileges that we have dropped. */
static void look_at_all(struct limiter *limiter, int64_t now)
{
	struct pollfd fds[CHUNK];

	limiter->nr_accepted = 0;
	for (unsigned int first = 0; first < limiter->files; first += CHUNK) {
		unsigned int nr = limiter->files - first < CHUNK ? limiter->files - first : CHUNK;

		for (unsigned int i = 0; i < nr; i++)
			fds[i] = (struct pollfd){.fd = (int)(first + i)};
		if (poll(fds, nr, 0) < 0)
			return;
		for (unsigned int i = 0; i < nr; i++) {
			if (!(fds[i].revents & POLLNVAL))
				inspect_descriptor(limiter, fds[i].fd, now);
			else
				limiter->connections[fds[i].fd].port = 0;
		}
	}
}

/* ---- Signals --------------------------------------------------------------------------------- */

/* Learns of new connections by SIGIO. epoll would drop the event if nanomsg's thread accepted the
 * connection first. */
int limiter_listen(struct limiter *limiter, int64_t now)
{
	const struct f_owner_ex owner = {F_OWNER_TID, gettid()};
	sigset_t set;

	look_at_all(limiter, now);
	sigemptyset(&set);
	sigaddset(&set, SIGIO);
	pthread_sigmask(SIG_BLOCK, &set, NULL);
	for (unsigned int plane = 0; plane < LIMITER_PLANES; plane++) {
		const int fd = limiter->listeners[plane];

		if (fcntl(fd, F_SETOWN_EX, &owner) < 0 ||
		    fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_ASYNC) < 0)
			return -errno;
	}
	limiter->signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	if (limiter->signals < 0)
		return -errno;
	return limiter->signals;
}

bool limiter_signalled(struct limiter *limiter)
{
	/* Counts the signals for all limiters in the process, since one limiter may consume the
	 * SIGIO that was meant for another. */
	static uint64_t signals;
	const uint64_t seen = limiter->signals_seen;
	struct signalfd_siginfo info;

	if (limiter->signals < 0)
		return true;
	if (read(limiter->signals, &info, sizeof(info)) > 0)
		signals++;
	limiter->signals_seen = signals;
	return signals != seen;
}

/* ---- Hosts ----------------------------------------------------------------------------------- */

static int by_bytes(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct in6_addr));
}

void limiter_forget_hosts(struct limiter *limiter)
{
	limiter->nr_hosts = 0;
}

void limiter_host(struct limiter *limiter, const struct in6_addr *address)
{
	if (limiter->nr_hosts == HOSTS_MAX)
		return;
	limiter->hosts[limiter->nr_hosts++] = *address;
}

/* Returns the number of hosts at the address. */
static unsigned int hosts_at(const struct limiter *limiter, const struct in6_addr *address)
{
	const size_t at =
		LOWER_BOUND(i, 0, limiter->nr_hosts, by_bytes(&limiter->hosts[i], address) < 0);
	unsigned int nr = 0;

	while (at + nr < limiter->nr_hosts && by_bytes(&limiter->hosts[at + nr], address) == 0)
		nr++;
	return nr;
}

/* ---- Limits ---------------------------------------------------------------------------------- */

static int by_address(const void *left, const void *right, void *data)
{
	const struct limiter *limiter = data;
	const struct tcp_connection *a = &limiter->connections[*(const int *)left];
	const struct tcp_connection *b = &limiter->connections[*(const int *)right];
	int order = a->plane - b->plane;

	if (order == 0)
		order = by_bytes(&a->address, &b->address);
	/* Oldest first, so that a new connection does not evict a working one. */
	if (order == 0)
		order = COMPARE(a->since_ms, b->since_ms);
	return order;
}

/* Applies the limits to the connections from one address to one port, which are sorted oldest
 * first, and shuts down the excess. Copies the descriptors of the remaining unauthenticated
 * connections to `unauthenticated`, and returns their number. */
static size_t limit_connections(struct limiter *limiter, const int *accepted, size_t nr,
				int64_t now, int *unauthenticated)
{
	unsigned int hosts = hosts_at(limiter, &limiter->connections[accepted[0]].address);
	size_t capacity = hosts ? (size_t)hosts * LIMITER_HOST : LIMITER_UNKNOWN,
	       nr_unauthenticated = 0;

	for (size_t i = 0; i < nr; i++) {
		int fd = accepted[i];

		if (!hosts && now - limiter->connections[fd].since_ms >= LIMITER_UNKNOWN_MS)
			send_away(limiter, fd, &limiter->counters.unauthenticated_expired);
		else if (i >= capacity)
			send_away(limiter, fd,
				  hosts ? &limiter->counters.connections_refused
					: &limiter->counters.unauthenticated_refused);
		else if (!hosts)
			unauthenticated[nr_unauthenticated++] = fd;
	}
	return nr_unauthenticated;
}

static size_t draw_lots(struct limiter *limiter, int *unauthenticated, size_t nr, unsigned int max)
{
	while (nr > max) {
		size_t at = randombytes_uniform((uint32_t)nr);

		send_away(limiter, unauthenticated[at], &limiter->counters.unauthenticated_refused);
		unauthenticated[at] = unauthenticated[--nr];
	}
	return nr;
}

static bool same_group(const struct limiter *limiter, int a, int b)
{
	return limiter->connections[a].plane == limiter->connections[b].plane &&
	       by_bytes(&limiter->connections[a].address, &limiter->connections[b].address) == 0;
}

int64_t limiter_run(struct limiter *limiter, int64_t now)
{
	int64_t next = INT64_MAX;
	size_t at = 0, nr;

	qsort(limiter->hosts, limiter->nr_hosts, sizeof(*limiter->hosts), by_bytes);
	look_at_all(limiter, now);
	qsort_r(limiter->accepted, limiter->nr_accepted, sizeof(*limiter->accepted), by_address,
		limiter);
	for (unsigned int plane = 0; plane < LIMITER_PLANES; plane++) {
		int *unauthenticated =
			limiter->accepted + at; /* in place: writes never overtake reads */
		size_t nr_unauthenticated = 0;

		for (; at < limiter->nr_accepted &&
		       limiter->connections[limiter->accepted[at]].plane == plane;
		     at += nr) {
			for (nr = 1; at + nr < limiter->nr_accepted &&
				     same_group(limiter, limiter->accepted[at],
						limiter->accepted[at + nr]);)
				nr++;
			nr_unauthenticated +=
				limit_connections(limiter, limiter->accepted + at, nr, now,
						  unauthenticated + nr_unauthenticated);
		}
		nr_unauthenticated = draw_lots(limiter, unauthenticated, nr_unauthenticated,
					       limiter->max[plane]);
		limiter->unauthenticated[plane] = (unsigned int)nr_unauthenticated;
		for (size_t i = 0; i < nr_unauthenticated; i++)
			if (limiter->connections[unauthenticated[i]].since_ms + LIMITER_UNKNOWN_MS <
			    next)
				next = limiter->connections[unauthenticated[i]].since_ms +
				       LIMITER_UNKNOWN_MS;
	}
	return next;
}

size_t limiter_greet(struct limiter *limiter, const void *bytes, size_t nr)
{
	size_t greeted = 0;

	for (unsigned int fd = 0; fd < limiter->files; fd++) {
		struct tcp_connection *connection = &limiter->connections[fd];

		if (!connection->port || connection->plane != 0 || connection->closing ||
		    connection->greeted)
			continue;
		connection->greeted = true;
		if (take_in_hand(limiter, (int)fd) &&
		    send(limiter->hand, bytes, nr, MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t)nr)
			greeted++;
		dup3(limiter->nothing, limiter->hand, O_CLOEXEC);
	}
	return greeted;
}

bool limiter_crowded(const struct limiter *limiter)
{
	for (unsigned int plane = 0; plane < LIMITER_PLANES; plane++)
		if (limiter->unauthenticated[plane] > limiter->max[plane] / 2)
			return true;
	return false;
}

const struct limiter_counters *limiter_counters(const struct limiter *limiter)
{
	return &limiter->counters;
}

/* ---- Setup and teardown ---------------------------------------------------------------------- */

struct limiter *limiter_new(unsigned int port, unsigned int files)
{
	struct limiter *limiter = calloc(1, sizeof(*limiter));

	if (!limiter)
		return NULL;
	limiter->port = port;
	limiter->files = files;
	limiter->listeners[0] = limiter->listeners[1] = limiter->signals = -1;
	for (unsigned int plane = 0; plane < LIMITER_PLANES; plane++)
		limiter->max[plane] =
			MIN(files / unauthenticated_share[plane], unauthenticated_max[plane]);
	limiter->nothing = eventfd(0, EFD_CLOEXEC);
	limiter->hand = eventfd(0, EFD_CLOEXEC);
	limiter->connections = calloc(files, sizeof(*limiter->connections));
	limiter->accepted = calloc(files, sizeof(*limiter->accepted));
	limiter->hosts = calloc(HOSTS_MAX, sizeof(*limiter->hosts));
	if (limiter->nothing < 0 || limiter->hand < 0 || !limiter->connections ||
	    !limiter->accepted || !limiter->hosts) {
		limiter_free(limiter);
		return NULL;
	}
	return limiter;
}

void limiter_free(struct limiter *limiter)
{
	if (!limiter)
		return;
	cleanup_close(&limiter->nothing);
	cleanup_close(&limiter->hand);
	cleanup_close(&limiter->signals);
	free(limiter->connections);
	free(limiter->accepted);
	free(limiter->hosts);
	free(limiter);
}
