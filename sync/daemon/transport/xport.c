// SPDX-License-Identifier: GPL-2.0
/*
 * Carries the encrypted messages between hosts over TCP, using nanomsg 1.1.5.
 *
 * Datagram plane: each host binds a raw SURVEYOR, and has one raw RESPONDENT that dials the
 * SURVEYOR of every other host. A RESPONDENT can address a single connection, by the key in the
 * header of a message from there. So a connection begins with a hello from the SURVEYOR's side, and
 * all other messages go from RESPONDENT to SURVEYOR. A full connection drops messages.
 *
 * Bulk plane: each host binds a PULL and has a PUSH for each host that it sends to. There are at
 * most 128, since a process can have only 512 nanomsg sockets.
 *
 * A hello announces its sender's host id, restart count and address. It is sent once on each
 * connection, and a peer that needs another one dials again. A pusher is a PUSH socket with its
 * queue of frames.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/param.h>

#include <nanomsg/nn.h>
#include <nanomsg/pipeline.h>
#include <nanomsg/survey.h>
#include <nanomsg/tcp.h>

#include "common/base/util.h"

#include "common/base/log.h"
#include "common/base/sorted.h"
#include "sync/daemon/transport/xport.h"
#include "sync/secure/address.h"

#define ROUTES_MAX   (CHANNELS_MAX + 64)
#define PUSHERS_MAX  128
#define SOCKET_BYTES (1 << 20)	/* socket buffers; the kernel may allow less */
#define PUSHER_BYTES (64 << 20) /* queued for all pushers together */
/* A fixed interval: nanomsg's exponential backoff is never reset by a success. */
#define RECONNECT_MS  1000
#define DATAGRAM_SIZE 8192 /* a longer datagram is not read, and closes its connection */
#define FRAME_SIZE    (128 << 10)
#define LOOK_MS	      50     /* polling interval for new connections during a burst */
#define EAGER_MS      1000   /* length of such a burst, and the polling interval outside one */
#define CROWDED_MS    10     /* polling interval while the connection limit is nearly reached */
#define SILENCES_MAX  5	     /* unanswered handshakes after which a connection is replaced */
#define SILENCE_MS    10000  /* a peer counts as silent for this long after such a handshake */
#define IDLE_MS	      600000 /* an unused connection is closed after this time */
#define PROBED_MS     2000   /* for each peer: the longest time between two probes of one */
#define STUCK_MS      10000
#define SWEEP_MS      5000
#define FILES_USUAL   1024
#define BATCH	      256 /* messages of a socket that are served in one go */
#define FRAME_BATCH   32

#define ADDRESS_LEN WIRE_TEXT_LEN
#define URL_LEN	    (2 * ADDRESS_LEN + 8)

/* The header by which a raw RESPONDENT identifies a connection, when it receives and sends. */
struct pipe_key {
	uint8_t bytes[8];
};

/* A connection that we dial, to send to the host at an address. */
struct peer_route {
	char address[ADDRESS_LEN];
	int endpoint;
	bool open;	   /* the peer's hello has arrived, so `key` is valid */
	bool unresponsive; /* it brings no answers: another connection may replace it */
	bool has_spare;
	unsigned int silences; /* unanswered handshakes since it was dialled or opened */
	struct pipe_key key;
	struct pipe_key spare;	/* another connection whose hello names the same address */
	struct pipe_key banned; /* a connection that brought no answers */
	uint32_t host;
	uint32_t incarnation;
	int64_t used_ms;
	int64_t other_protocol_ms; /* until then, its host is known to speak another version */
};

struct queued_frame {
	struct queued_frame *next;
	void *message;
	size_t nr;
};

/* A PUSH socket and its queue of frames. */
struct pusher {
	char address[ADDRESS_LEN];
	int nn;
	int writable; /* its descriptor for epoll; -1: not watched */
	struct queued_frame *first, *last;
	size_t nr;
	int64_t used_ms;
	int64_t moved_ms; /* when the socket last took a frame, or the queue was empty */
};

struct xport {
	uint32_t incarnation;
	char address[ADDRESS_LEN];
	char host[ADDRESS_LEN]; /* the two parts of `address` */
	unsigned int port;
	struct channels *channels;
	struct xport_counters counters;
	int epoll;
	int surveyor, respondent, pull;
	struct peer_route *routes[ROUTES_MAX]; /* sorted by address */
	size_t nr_routes;
	struct pusher pushers[PUSHERS_MAX];
	size_t nr_pushers;
	size_t waiting; /* bytes queued in all pushers */
	struct limiter *limiter;
	int64_t limiter_ms;
	uint64_t accepted[LIMITER_PLANES];
	uint64_t dialled;
	int64_t dialled_ms; /* when to look for new dialled connections */
	int64_t silence_ms; /* until then, some peer counts as silent */
	int64_t look_ms;
	int64_t eager_ms; /* until then, poll for new connections every LOOK_MS */
	int64_t sweep_ms;
	int64_t now;
	bool warned_of_protocol;
};

/* ---- Addresses ------------------------------------------------------------------------------- */

/* Builds the URL to dial. Its source is our listening address, which the peer's connection limiter
 * knows. */
static int make_url(const struct xport *xport, const char *address, unsigned int plane,
		    char url[URL_LEN])
{
	char host[ADDRESS_LEN];
	unsigned int port;
	int r = address_split(address, host, &port);

	if (r < 0)
		return r;
	if (snprintf(url, URL_LEN, "tcp://%s;%s:%u", xport->host, host, port + plane) < URL_LEN)
		return 0;
	return -EINVAL;
}

/* ---- nanomsg --------------------------------------------------------------------------------- */

static int set_xport_option(int nn, int option, int value)
{
	if (nn_setsockopt(nn, NN_SOL_SOCKET, option, &value, sizeof(value)) < 0)
		return -nn_errno();
	return 0;
}

static int get_option(int nn, int option)
{
	size_t nr = sizeof(int);
	int value;

	return nn_getsockopt(nn, NN_SOL_SOCKET, option, &value, &nr) < 0 ? -nn_errno() : value;
}

/* All addresses of a cluster are of one family: nanomsg binds before it dials, to an address of the
 * family that the socket is for, and aborts at the second attempt if that failed. */
static bool is_ipv6(const char *address)
{
	return address[0] == '[';
}

/* Opens a nanomsg socket that accepts messages of up to `longest` bytes. Returns it, or a negative
 * errno. */
static int open_xport_socket(const struct xport *xport, int domain, int protocol, int longest)
{
	int nn = nn_socket(domain, protocol), r;

	if (nn < 0)
		return -nn_errno();
	r = set_xport_option(nn, NN_IPV4ONLY, !is_ipv6(xport->address));
	if (r == 0)
		r = set_xport_option(nn, NN_RECONNECT_IVL, RECONNECT_MS);
	if (r == 0)
		r = set_xport_option(nn, NN_RECONNECT_IVL_MAX, RECONNECT_MS);
	if (r == 0 && longest)
		r = set_xport_option(nn, NN_RCVMAXSIZE, longest);
	if (r == 0)
		r = set_xport_option(nn, NN_RCVBUF, SOCKET_BYTES);
	if (r == 0)
		r = set_xport_option(nn, NN_SNDBUF, SOCKET_BYTES);
	/* Otherwise a small message waits up to 40 ms for the ACK of the previous one. */
	if (r == 0 && nn_setsockopt(nn, NN_TCP, NN_TCP_NODELAY, &(int){1}, sizeof(int)) < 0)
		r = -nn_errno();
	if (r < 0) {
		nn_close(nn);
		return r;
	}
	return nn;
}

static void close_xport_socket(int *nn)
{
	if (*nn >= 0)
		nn_close(*nn);
	*nn = -1;
}

static int watch_fd(const struct xport *xport, int fd)
{
	struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};

	if (fd < 0)
		return fd;
	if (epoll_ctl(xport->epoll, EPOLL_CTL_ADD, fd, &event) < 0)
		return -errno;
	return 0;
}

/* The header of a raw message as nn_cmsg(3) has it: a size_t with its length, then the header. */
struct raw_header {
	struct nn_cmsghdr head;
	size_t nr;
	struct pipe_key key;
};

static int send_raw(int nn, const struct pipe_key *key, const void *bytes, size_t nr)
{
	struct nn_iovec vector = {.iov_base = (void *)bytes, .iov_len = nr};
	struct raw_header header = {
		.head.cmsg_len = NN_CMSG_SPACE(sizeof(size_t) + sizeof(*key)),
		.head.cmsg_level = PROTO_SP,
		.head.cmsg_type = SP_HDR,
		.nr = sizeof(*key),
		.key = *key,
	};
	struct nn_msghdr message = {
		.msg_iov = &vector,
		.msg_iovlen = 1,
		.msg_control = &header,
		.msg_controllen = header.head.cmsg_len,
	};

	return nn_sendmsg(nn, &message, NN_DONTWAIT) < 0 ? -nn_errno() : 0;
}

/* Returns the length of *message, which the caller frees, or a negative errno. -EAGAIN: there is no
 * message, or nanomsg dropped a malformed one. */
static int receive_raw(int nn, void **message, struct pipe_key *key)
{
	struct nn_iovec vector = {.iov_base = message, .iov_len = NN_MSG};
	struct raw_header header = {};
	struct nn_msghdr head = {
		.msg_iov = &vector,
		.msg_iovlen = 1,
		.msg_control = &header,
		.msg_controllen = sizeof(header),
	};
	int nr = nn_recvmsg(nn, &head, NN_DONTWAIT);

	if (nr < 0)
		return -nn_errno();
	/* A longer header means that the message was relayed by nn_device(), which we never use. */
	if (header.head.cmsg_level != PROTO_SP || header.nr != sizeof(key->bytes)) {
		nn_freemsg(*message);
		return -EBADMSG;
	}
	*key = header.key;
	return nr;
}

static bool same_key(const struct pipe_key *a, const struct pipe_key *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

/* ---- Ways ------------------------------------------------------------------------------------ */

static size_t route_lower(const struct xport *xport, const char *address)
{
	return LOWER_BOUND(i, 0, xport->nr_routes, strcmp(xport->routes[i]->address, address) < 0);
}

static struct peer_route *route_find(const struct xport *xport, const char *address)
{
	size_t at = route_lower(xport, address);

	if (at < xport->nr_routes && strcmp(xport->routes[at]->address, address) == 0)
		return xport->routes[at];
	return NULL;
}

static void route_close(struct xport *xport, size_t at)
{
	nn_shutdown(xport->respondent, xport->routes[at]->endpoint);
	free(xport->routes[at]);
	xport->nr_routes--;
	memmove(xport->routes + at, xport->routes + at + 1,
		(xport->nr_routes - at) * sizeof(*xport->routes));
}

/* Opens a datagram-plane connection to the address. */
static void route_make(struct xport *xport, const char *address)
{
	char url[URL_LEN], canonical[ADDRESS_LEN];
	size_t at = route_lower(xport, address);
	struct peer_route *route;

	if (address_canonical(address, canonical) < 0 || strcmp(canonical, address) != 0 ||
	    is_ipv6(address) != is_ipv6(xport->address) || make_url(xport, address, 0, url) < 0 ||
	    strcmp(address, xport->address) == 0)
		return;
	if (xport->nr_routes == ROUTES_MAX) {
		channels_counters(xport->channels)->no_space++;
		return;
	}
	route = calloc(1, sizeof(*route));
	if (!route) {
		channels_counters(xport->channels)->no_memory++;
		return;
	}
	strcpy(route->address, address);
	route->used_ms = xport->now;
	route->endpoint = nn_connect(xport->respondent, url);
	if (route->endpoint < 0) {
		xport->counters.socket_errors++;
		free(route);
		return;
	}
	memmove(xport->routes + at + 1, xport->routes + at,
		(xport->nr_routes - at) * sizeof(*xport->routes));
	xport->routes[at] = route;
	xport->nr_routes++;
}

/* Replaces the route's connection, without waiting for nanomsg's timer. */
static void route_redial(struct xport *xport, struct peer_route *route)
{
	char url[URL_LEN];

	if (make_url(xport, route->address, 0, url) < 0)
		return;
	nn_shutdown(xport->respondent, route->endpoint);
	route->endpoint = nn_connect(xport->respondent, url);
	if (route->endpoint < 0)
		xport->counters.socket_errors++;
	route->open = route->has_spare = false;
	route->silences = 0;
	route->other_protocol_ms = MIN(route->other_protocol_ms, xport->now + SILENCE_MS);
}

static void route_use(struct xport *xport, struct peer_route *route, const struct pipe_key *key)
{
	route->key = *key;
	route->open = true;
	route->silences = 0;
	route->unresponsive = route->has_spare = false;
	xport->counters.hellos_taken++;
	channels_way_open(xport->channels, route->address, route->host, route->incarnation);
}

/* Handles a hello that names the route's address, and has arrived on the connection `key`. Any
 * connected peer could have replayed it. So the route switches to the new connection only if its
 * current one brings no answers, or if the host has restarted. */
static void route_learn(struct xport *xport, struct peer_route *route, const struct pipe_key *key,
			uint32_t host, uint32_t incarnation)
{
	bool restarted = route->host != host || incarnation > route->incarnation;

	if (route->open && same_key(&route->key, key) && !restarted)
		return;
	if (!restarted && same_key(&route->banned, key))
		return;
	if (route->open && !route->unresponsive && !restarted) {
		route->spare = *key;
		route->has_spare = true;
		return;
	}
	route->host = host;
	route->incarnation = incarnation;
	route_use(xport, route, key);
}

/* Warns of a peer with another protocol version. Its hellos are unauthenticated and repeated, so
 * only the first is logged. */
static void warn_of_protocol(struct xport *xport, uint8_t version)
{
	if (xport->warned_of_protocol)
		return;
	xport->warned_of_protocol = true;
	log_warning("a host that speaks protocol %u is refused, since this release speaks protocol "
		    "%d: install the same release on all hosts",
		    version, TRANSPORT_VERSION);
}

static void on_peer_hello(struct xport *xport, const struct pipe_key *key, uint8_t *packet,
			  size_t nr)
{
	struct channel_counters *counters = channels_counters(xport->channels);
	char address[ADDRESS_LEN];
	struct reader plain, fields;
	uint32_t host, incarnation;
	struct peer_route *route;

	if (nr < 1 || packet[0] != SECURE_HELLO) {
		counters->unknown_type++;
		return;
	}
	if (!channels_open_gate(xport->channels, packet, nr, &plain))
		return;
	if (packet[1] != TRANSPORT_VERSION) {
		counters->other_protocol++;
		warn_of_protocol(xport, packet[1]);
	}
	if (packet_open(&fields, plain.at, reader_left(&plain)) < 0) {
		counters->malformed++;
		return;
	}
	get_u32(&fields, &host);
	get_u32(&fields, &incarnation);
	get_text(&fields, address);
	if (fields.bad) {
		counters->malformed++;
		return;
	}
	route = route_find(xport, address);
	if (!route)
		return;
	if (packet[1] != TRANSPORT_VERSION) {
		route->other_protocol_ms = INT64_MAX;
		return;
	}
	route->other_protocol_ms = 0;
	route_learn(xport, route, key, host, incarnation);
}

/* Sends a hello on each new connection. A SURVEYOR could only send it to all peers, so the message
 * is framed here, as in "TCP Mapping for Scalability Protocols". */
static void greet_newcomers(struct xport *xport)
{
	struct __attribute__((packed)) {
		uint64_t length;
		uint32_t survey; /* its id, whose top bit must be set */
		uint8_t packet[GATE_BYTES + WIRE_HEADER + 8 + ADDRESS_LEN];
	} hello = {.survey = htobe32(0x80000001)};
	struct writer writer;
	size_t nr;

	packet_begin(&writer, hello.packet + GATE_HEADROOM, sizeof(hello.packet) - GATE_BYTES);
	put_u32(&writer, channels_host(xport->channels));
	put_u32(&writer, xport->incarnation);
	put_text(&writer, xport->address);
	nr = sizeof(hello.survey) + gate_seal(channels_gate(xport->channels), SECURE_HELLO,
					      hello.packet, writer_used(&writer));
	hello.length = htobe64(nr);
	/* nanomsg's own header must come first. It accepts a connection and sends that header under
	 * the socket's lock, for which this call waits. */
	get_option(xport->surveyor, NN_RCVFD);
	xport->counters.hellos_sent +=
		limiter_greet(xport->limiter, &hello, sizeof(hello.length) + nr);
}

/* ---- The connection limiter ------------------------------------------------------------------ */

static void update_limiter(void *data, const char *address)
{
	struct in6_addr mapped = {.s6_addr = {[10] = 0xff, [11] = 0xff}};
	struct xport *xport = data;
	char host[ADDRESS_LEN];
	unsigned int port;

	if (address_split(address, host, &port) < 0)
		return;
	if (!is_ipv6(address)) {
		inet_pton(AF_INET, host, mapped.s6_addr + 12);
	} else {
		host[strlen(host) - 1] = '\0';
		inet_pton(AF_INET6, host + 1, &mapped);
	}
	limiter_host(xport->limiter, &mapped);
}

/* Has anybody connected to the port since this was asked last? */
static bool somebody_came(struct xport *xport, int nn, unsigned int plane)
{
	uint64_t accepted = nn_get_statistic(nn, NN_STAT_ACCEPTED_CONNECTIONS);
	bool came = accepted != xport->accepted[plane];

	xport->accepted[plane] = accepted;
	return came;
}

/* Whether nanomsg has opened or is opening a connection since the last check. Checks at most once a
 * second. */
static bool has_dialled(struct xport *xport)
{
	uint64_t before = xport->dialled, pending = 0;

	if (xport->now < xport->dialled_ms)
		return false;
	xport->dialled_ms = xport->now + RECONNECT_MS;
	xport->dialled = nn_get_statistic(xport->respondent, NN_STAT_ESTABLISHED_CONNECTIONS);
	/* nanomsg counts an attempt for ever if nn_shutdown() has ended it. */
	if (xport->now < xport->silence_ms)
		pending = nn_get_statistic(xport->respondent, NN_STAT_INPROGRESS_CONNECTIONS);
	for (size_t i = 0; i < xport->nr_pushers; i++) {
		const int nn = xport->pushers[i].nn;

		xport->dialled += nn_get_statistic(nn, NN_STAT_ESTABLISHED_CONNECTIONS);
		pending += nn_get_statistic(nn, NN_STAT_INPROGRESS_CONNECTIONS);
	}
	return pending || xport->dialled != before;
}

static void run_limiter(struct xport *xport)
{
	limiter_forget_hosts(xport->limiter);
	channels_each_address(xport->channels, update_limiter, xport);
	xport->limiter_ms = limiter_run(xport->limiter, xport->now);
}

static void look_for_connections(struct xport *xport)
{
	bool came = somebody_came(xport, xport->surveyor, 0);
	const bool any = somebody_came(xport, xport->pull, 1) || came;

	if (any)
		xport->eager_ms = xport->now + EAGER_MS;
	if (any || has_dialled(xport) || xport->now >= xport->limiter_ms)
		run_limiter(xport);
	if (came)
		greet_newcomers(xport);
}

static void look_if_due(struct xport *xport)
{
	const bool signalled = limiter_signalled(xport->limiter);

	if (signalled && xport->look_ms > xport->now + LOOK_MS)
		xport->look_ms = xport->now + CROWDED_MS;
	if (signalled)
		xport->eager_ms = xport->now + EAGER_MS;
	if (xport->now < xport->look_ms)
		return;
	look_for_connections(xport);
	if (limiter_crowded(xport->limiter))
		xport->look_ms = xport->now + CROWDED_MS;
	else if (xport->now < xport->eager_ms)
		xport->look_ms = xport->now + LOOK_MS;
	else
		xport->look_ms = MIN(xport->now + EAGER_MS, xport->limiter_ms);
}

/* ---- Pushers --------------------------------------------------------------------------------- */

static struct pusher *pusher_find(struct xport *xport, const char *address)
{
	for (size_t i = 0; i < xport->nr_pushers; i++)
		if (strcmp(xport->pushers[i].address, address) == 0)
			return &xport->pushers[i];
	return NULL;
}

static void pusher_unwatch(const struct xport *xport, struct pusher *pusher)
{
	if (pusher->writable >= 0)
		epoll_ctl(xport->epoll, EPOLL_CTL_DEL, pusher->writable, NULL);
	pusher->writable = -1;
}

static void pusher_pop(struct xport *xport, struct pusher *pusher)
{
	struct queued_frame *frame = pusher->first;

	pusher->first = frame->next;
	pusher->nr--;
	xport->waiting -= frame->nr;
	free(frame);
}

/* Closes a PUSH socket, and moves the last one into its slot. */
static void pusher_close(struct xport *xport, struct pusher *pusher)
{
	pusher_unwatch(xport, pusher);
	while (pusher->first) {
		nn_freemsg(pusher->first->message);
		pusher_pop(xport, pusher);
		xport->counters.frames_unsent++;
	}
	nn_close(pusher->nn);
	xport->dialled = 0; /* the total of connection attempts included this socket's */
	*pusher = xport->pushers[--xport->nr_pushers];
}

/* Evicts the least recently used idle pusher, if the table is full. */
static bool pusher_make_space(struct xport *xport)
{
	struct pusher *oldest = NULL;

	if (xport->nr_pushers < PUSHERS_MAX)
		return true;
	for (size_t i = 0; i < xport->nr_pushers; i++) {
		struct pusher *pusher = &xport->pushers[i];

		if (!pusher->first && (!oldest || pusher->used_ms < oldest->used_ms))
			oldest = pusher;
	}
	/* nanomsg may still be sending the frames that it took. */
	if (!oldest || xport->now - oldest->used_ms < RECONNECT_MS)
		return false;
	pusher_close(xport, oldest);
	return true;
}

static struct pusher *pusher_open(struct xport *xport, const char *address)
{
	char url[URL_LEN];
	struct pusher *pusher;
	int nn;

	if (is_ipv6(address) != is_ipv6(xport->address) || make_url(xport, address, 1, url) < 0 ||
	    !pusher_make_space(xport))
		return NULL;
	nn = open_xport_socket(xport, AF_SP, NN_PUSH, 0);
	if (nn < 0 || nn_connect(nn, url) < 0) {
		xport->counters.socket_errors++;
		close_xport_socket(&nn);
		return NULL;
	}
	pusher = &xport->pushers[xport->nr_pushers++];
	*pusher = (struct pusher){.nn = nn, .writable = -1, .moved_ms = xport->now};
	strcpy(pusher->address, address);
	return pusher;
}

/* Sends as many frames as nanomsg takes, then waits until the socket is writable. */
static void pusher_flush(struct xport *xport, struct pusher *pusher)
{
	while (pusher->first) {
		if (nn_send(pusher->nn, &pusher->first->message, NN_MSG, NN_DONTWAIT) < 0) {
			if (nn_errno() != EAGAIN)
				xport->counters.socket_errors++;
			break;
		}
		pusher->moved_ms = xport->now;
		pusher_pop(xport, pusher);
	}
	if (!pusher->first) {
		pusher_unwatch(xport, pusher);
	} else if (pusher->writable < 0) {
		pusher->writable = get_option(pusher->nn, NN_SNDFD);
		if (watch_fd(xport, pusher->writable) < 0)
			pusher->writable = -1;
	}
}

static void pushers_flush(struct xport *xport)
{
	for (size_t i = 0; i < xport->nr_pushers; i++)
		if (xport->pushers[i].first)
			pusher_flush(xport, &xport->pushers[i]);
}

/* ---- Callbacks of the channels --------------------------------------------------------------- */

static bool env_transmit(void *data, const char *address, const void *packet, size_t nr)
{
	struct xport *xport = data;
	struct peer_route *route = route_find(xport, address);

	if (!route) {
		route_make(xport, address);
		return false;
	}
	route->used_ms = xport->now;
	if (!route->open)
		return false;
	if (send_raw(xport->respondent, &route->key, packet, nr) < 0)
		xport->counters.socket_errors++;
	return true;
}

static void env_wanted(void *data, const char *address, uint32_t incarnation)
{
	struct xport *xport = data;
	struct peer_route *route = route_find(xport, address);
	struct pusher *pusher;

	if (!route) {
		route_make(xport, address);
		return;
	}
	/* The connections to a host that has restarted are broken. */
	if (incarnation <= route->incarnation)
		return;
	route->incarnation = incarnation;
	route_redial(xport, route);
	pusher = pusher_find(xport, address);
	if (pusher)
		pusher_close(xport, pusher);
}

static void env_silent(void *data, const char *address)
{
	struct xport *xport = data;
	struct peer_route *route = route_find(xport, address);

	if (!route)
		return;
	xport->silence_ms = xport->now + SILENCE_MS;
	route->silences++;
	if (route->silences >= SILENCES_MAX)
		route_redial(xport, route);
	if (!route->open)
		return;
	route->unresponsive = true;
	if (!route->has_spare)
		return;
	channels_counters(xport->channels)->silent_routes++;
	route->banned = route->key;
	route->key = route->spare;
	route->unresponsive = route->has_spare = false;
}

static void *env_frame_new(void *data, size_t nr)
{
	(void)data;
	return nn_allocmsg(nr, 0);
}

static bool env_push(void *data, const char *address, void *message, size_t nr)
{
	struct xport *xport = data;
	struct pusher *pusher = pusher_find(xport, address);
	struct queued_frame *frame;

	if (!pusher)
		pusher = pusher_open(xport, address);
	if (pusher && pusher->nr < CHANNEL_WINDOW && xport->waiting + nr <= PUSHER_BYTES)
		frame = calloc(1, sizeof(*frame));
	else
		frame = NULL;
	if (!frame) {
		nn_freemsg(message);
		return false;
	}
	frame->message = message;
	frame->nr = nr;
	if (!pusher->first) {
		pusher->first = frame;
		pusher->moved_ms = xport->now;
	} else {
		pusher->last->next = frame;
	}
	pusher->last = frame;
	pusher->nr++;
	pusher->used_ms = xport->now;
	xport->waiting += nr;
	pusher_flush(xport, pusher);
	return true;
}

static const struct channels_env channels_env = {
	.transmit = env_transmit,
	.wanted = env_wanted,
	.silent = env_silent,
	.frame_new = env_frame_new,
	.push = env_push,
};

/* ---- Serving --------------------------------------------------------------------------------- */

static void serve_hellos(struct xport *xport)
{
	for (int i = 0; i < BATCH; i++) {
		struct pipe_key key = {};
		void *message;
		int nr = receive_raw(xport->respondent, &message, &key);

		if (nr == -EAGAIN)
			return;
		if (nr < 0) {
			xport->counters.socket_errors++;
			continue;
		}
		on_peer_hello(xport, &key, message, (size_t)nr);
		nn_freemsg(message);
	}
}

static void serve_plane(struct xport *xport, int nn, int batch,
			void (*receive)(struct channels *channels, int64_t now, void *packet,
					size_t nr))
{
	for (int i = 0; i < batch; i++) {
		void *message;
		int nr = nn_recv(nn, &message, NN_MSG, NN_DONTWAIT);

		if (nr < 0) {
			if (nn_errno() != EAGAIN)
				xport->counters.socket_errors++;
			return;
		}
		receive(xport->channels, xport->now, message, (size_t)nr);
		nn_freemsg(message);
	}
}

static void sweep_xport(struct xport *xport)
{
	/* In a large cluster, a route must outlast a round of probes. */
	const int64_t route_idle_ms = IDLE_MS + PROBED_MS * (int64_t)xport->nr_routes;

	xport->sweep_ms = xport->now + SWEEP_MS;
	for (size_t i = xport->nr_routes; i-- > 0;)
		if (xport->now - xport->routes[i]->used_ms > route_idle_ms)
			route_close(xport, i);
	for (size_t i = xport->nr_pushers; i-- > 0;) {
		struct pusher *pusher = &xport->pushers[i];

		if (pusher->first ? xport->now - pusher->moved_ms > STUCK_MS
				  : xport->now - pusher->used_ms > IDLE_MS)
			pusher_close(xport, pusher);
	}
}

void xport_serve(struct xport *xport, int64_t now)
{
	if (now > xport->now)
		xport->now = now;
	serve_hellos(xport);
	serve_plane(xport, xport->surveyor, BATCH, channels_receive);
	serve_plane(xport, xport->pull, FRAME_BATCH, channels_receive_frame);
	/* Check the connection limiter after receiving, since a message may have identified an
	 * unauthenticated peer. */
	look_if_due(xport);
	pushers_flush(xport);
	if (xport->now >= channels_next(xport->channels))
		channels_tick(xport->channels, xport->now);
	if (xport->now >= xport->sweep_ms)
		sweep_xport(xport);
}

int64_t xport_next(const struct xport *xport)
{
	int64_t next = channels_next(xport->channels);

	return next < xport->look_ms ? next : xport->look_ms;
}

struct channels *xport_channels(const struct xport *xport)
{
	return xport->channels;
}

int xport_fd(const struct xport *xport)
{
	return xport->epoll;
}

/* ---- Sending --------------------------------------------------------------------------------- */

void xport_send(struct xport *xport, uint32_t to, const void *bytes, size_t nr)
{
	channels_send(xport->channels, to, bytes, nr);
}

void xport_send_seed(struct xport *xport, const char *address, const void *bytes, size_t nr)
{
	char canonical[ADDRESS_LEN];

	if (address_canonical(address, canonical) < 0)
		channels_counters(xport->channels)->no_route++;
	else
		channels_send_seed(xport->channels, canonical, bytes, nr);
}

int xport_bulk(struct xport *xport, uint32_t to, const void *bytes, size_t nr)
{
	return channels_bulk(xport->channels, to, bytes, nr);
}

int xport_peer(struct xport *xport, uint32_t host, const char *address)
{
	char canonical[ADDRESS_LEN];
	int r = address_canonical(address, canonical);

	if (r < 0)
		return r;
	return channels_peer(xport->channels, host, canonical);
}

/* ---- For status ------------------------------------------------------------------------------ */

const struct xport_counters *xport_counters(struct xport *xport)
{
	const struct channel_counters *counters = channels_counters(xport->channels);
	const struct limiter_counters *limiter = limiter_counters(xport->limiter);

#define COPY_COUNTER(name, help) xport->counters.name = counters->name;
	CHANNEL_COUNTERS(COPY_COUNTER)
#undef COPY_COUNTER
#define COPY_COUNTER(name, help) xport->counters.name = limiter->name;
	LIMITER_COUNTERS(COPY_COUNTER)
#undef COPY_COUNTER
	return &xport->counters;
}

bool xport_other_protocol(const struct xport *xport, const char *address)
{
	const struct peer_route *route = route_find(xport, address);

	return route && xport->now < route->other_protocol_ms;
}

/* ---- Setup and teardown ---------------------------------------------------------------------- */

static int bind_plane(struct xport *xport, int *nn, int domain, int protocol, int longest,
		      unsigned int plane)
{
	char url[URL_LEN];

	snprintf(url, sizeof(url), "tcp://%s:%u", xport->host, xport->port + plane);
	*nn = open_xport_socket(xport, domain, protocol, longest);
	if (*nn < 0)
		return *nn;
	if (nn_bind(*nn, url) < 0)
		return -nn_errno();
	return watch_fd(xport, get_option(*nn, NN_RCVFD));
}

static int open_planes(struct xport *xport)
{
	int r = bind_plane(xport, &xport->surveyor, AF_SP_RAW, NN_SURVEYOR, DATAGRAM_SIZE, 0);

	if (r == 0)
		r = bind_plane(xport, &xport->pull, AF_SP, NN_PULL, FRAME_SIZE, 1);
	if (r < 0)
		return r;
	/* If SIGIO is unavailable, new connections are polled every LOOK_MS. */
	r = limiter_listen(xport->limiter, xport->now);
	if (r >= 0 && (r = watch_fd(xport, r)) < 0)
		return r;
	xport->respondent = open_xport_socket(xport, AF_SP_RAW, NN_RESPONDENT, DATAGRAM_SIZE);
	if (xport->respondent < 0)
		return xport->respondent;
	return watch_fd(xport, get_option(xport->respondent, NN_RCVFD));
}

static int start_xport(struct xport *xport, struct channels_config config, unsigned int files)
{
	struct channels_env env = channels_env;

	if (address_canonical(config.address, xport->address) < 0 ||
	    address_split(config.address, xport->host, &xport->port) < 0)
		return -EINVAL;
	config.address = xport->address;
	env.data = xport;
	xport->channels = channels_new(&config, &env, xport->now);
	xport->limiter = limiter_new(xport->port, files ? files : FILES_USUAL);
	if (!xport->channels || !xport->limiter)
		return -ENOMEM;
	xport->epoll = epoll_create1(EPOLL_CLOEXEC);
	if (xport->epoll < 0)
		return -errno;
	return open_planes(xport);
}

int xport_open(const struct channels_config *config, unsigned int files, int64_t now,
	       struct xport **opened)
{
	struct xport *xport = calloc(1, sizeof(*xport));
	int r;

	if (!xport)
		return -ENOMEM;
	xport->incarnation = config->incarnation;
	xport->epoll = xport->surveyor = xport->respondent = xport->pull = -1;
	xport->now = xport->look_ms = xport->limiter_ms = now;
	xport->sweep_ms = now + SWEEP_MS;
	r = start_xport(xport, *config, files);
	if (r < 0) {
		xport_close(xport);
		return r;
	}
	*opened = xport;
	return 0;
}

void xport_close(struct xport *xport)
{
	if (!xport)
		return;
	while (xport->nr_pushers)
		pusher_close(xport, &xport->pushers[0]);
	close_xport_socket(&xport->surveyor);
	close_xport_socket(&xport->respondent);
	close_xport_socket(&xport->pull);
	cleanup_close(&xport->epoll);
	for (size_t i = 0; i < xport->nr_routes; i++)
		free(xport->routes[i]);
	limiter_free(xport->limiter);
	channels_free(xport->channels);
	free(xport);
}
