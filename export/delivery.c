// SPDX-License-Identifier: GPL-2.0
/* Sends an exporter's messages, and accounts for those that are lost. */
#include <inttypes.h>
#include <netdb.h>
#include <poll.h>

#include "export/delivery.h"
#include "common/base/clock.h"
#include "common/system/endpoint.h"
#include "common/base/log.h"
#include "common/base/util.h"

#define RETRY_NS   (SECOND_NS / 10)
#define WARNING_NS (60 * SECOND_NS)
/* How often a name is looked up again for datagrams, during an outage and otherwise. */
#define LOOKUP_OUTAGE_NS SECOND_NS
#define LOOKUP_NS	 (60 * SECOND_NS)
#define TIMEOUT_S	 10
/* Linux refuses only one datagram a second, and ARP needs three seconds to give up on a host. */
#define QUIET_NS	     (2 * SECOND_NS)
#define QUIET_UNREACHABLE_NS (5 * SECOND_NS)

static void note_outage(struct delivery *delivery, const char *cause, uint64_t quiet_ns)
{
	const uint64_t now = monotonic_ns();

	if (!delivery->quiet_ns || now - delivery->warned_ns > WARNING_NS) {
		log_warning("%s takes nothing: %s; records lost so far: %" PRIu64,
			    delivery->address, cause, delivery->lost);
		delivery->warned_ns = now;
	}
	delivery->quiet_ns = quiet_ns;
	delivery->in_doubt = 0;
}

static void lose_records(struct delivery *delivery, uint64_t nr, int error)
{
	delivery->lost += nr;
	delivery->untold += nr;
	note_outage(delivery, strerror(error),
		    error == EHOSTUNREACH ? QUIET_UNREACHABLE_NS : QUIET_NS);
	if (delivery->is_stream)
		cleanup_close(&delivery->fd);
}

void delivery_check(struct delivery *delivery)
{
	socklen_t size = sizeof(int);
	int error = 0;

	if (delivery->fd < 0)
		return;
	getsockopt(delivery->fd, SOL_SOCKET, SO_ERROR, &error, &size);
	if (error)
		lose_records(delivery, delivery->in_doubt, error);
	else if (delivery->is_stream &&
		 poll(&(struct pollfd){.fd = delivery->fd, .events = POLLRDHUP}, 1, 0) > 0)
		lose_records(delivery, 0, ECONNRESET);
	if (delivery->quiet_ns && delivery->in_doubt &&
	    monotonic_ns() - delivery->sent_ns > delivery->quiet_ns) {
		log_notice("%s reports no more errors; it has missed %" PRIu64 " records",
			   delivery->address, delivery->lost);
		delivery->quiet_ns = delivery->lost = delivery->in_doubt = 0;
	}
}

void delivery_ask_for_errors(int fd)
{
	const int on = 1;

	setsockopt(fd, IPPROTO_IP, IP_RECVERR, &on, sizeof(on));
	setsockopt(fd, IPPROTO_IPV6, IPV6_RECVERR, &on, sizeof(on));
}

/* Returns a connected socket, or a negative errno. */
static int connect_receiver(const struct addrinfo *at)
{
	_cleanup_close_ int fd = socket(at->ai_family, at->ai_socktype | SOCK_CLOEXEC, 0);
	const struct timeval timeout = {.tv_sec = TIMEOUT_S};

	if (fd < 0)
		return -errno;
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
	if (at->ai_socktype == SOCK_DGRAM)
		delivery_ask_for_errors(fd);
	if (connect(fd, at->ai_addr, at->ai_addrlen) == 0)
		return TAKE_FD(fd);
	if (errno == EINPROGRESS)
		return -ETIMEDOUT;
	return -errno;
}

/* Whether the socket is connected to one of these addresses. */
static bool has_peer_among(int fd, const struct addrinfo *found)
{
	struct sockaddr_storage peer;
	socklen_t size = sizeof(peer);

	if (fd < 0 || getpeername(fd, (struct sockaddr *)&peer, &size) < 0)
		return false;
	for (const struct addrinfo *at = found; at; at = at->ai_next)
		if (at->ai_addrlen == size && memcmp(at->ai_addr, &peer, size) == 0)
			return true;
	return false;
}

/* A stream breaks when its receiver moves, but datagrams may vanish without any error. */
static bool needs_lookup(const struct delivery *delivery)
{
	const uint64_t ago_ns = monotonic_ns() - delivery->looked_up_ns;

	if (delivery->fd < 0)
		return ago_ns >= RETRY_NS;
	if (delivery->is_stream)
		return false;
	return ago_ns >= (delivery->quiet_ns ? LOOKUP_OUTAGE_NS : LOOKUP_NS);
}

bool delivery_connect(struct delivery *delivery)
{
	const struct addrinfo hints = {.ai_socktype =
					       delivery->is_stream ? SOCK_STREAM : SOCK_DGRAM};
	char host[ENDPOINT_HOST_LEN];
	struct addrinfo *found;
	const char *port;
	int r, fd = -1;

	delivery_check(delivery);
	if (!needs_lookup(delivery) || endpoint_split(delivery->address, host, &port) < 0)
		return false;
	r = getaddrinfo(host[0] ? host : NULL, port, &hints, &found);
	if (r == 0) {
		const bool has_moved = !has_peer_among(delivery->fd, found);

		for (const struct addrinfo *at = found; has_moved && at && fd < 0; at = at->ai_next)
			fd = connect_receiver(at);
		freeaddrinfo(found);
	}
	delivery->looked_up_ns = monotonic_ns();
	if (fd < 0 && delivery->fd < 0)
		note_outage(delivery, r ? gai_strerror(r) : strerror(-fd), QUIET_NS);
	if (fd < 0)
		return false;
	cleanup_close(&delivery->fd);
	delivery->fd = fd;
	return true;
}

void delivery_send(struct delivery *delivery, const void *message, size_t bytes,
		   uint64_t nr_records)
{
	ssize_t sent;

	/* The pending error of an earlier message would make this one fail, too. */
	delivery_check(delivery);
	if (delivery->fd < 0) {
		delivery->lost += nr_records;
		delivery->untold += nr_records;
		return;
	}
	sent = send(delivery->fd, message, bytes, MSG_NOSIGNAL);
	if (sent != (ssize_t)bytes) {
		lose_records(delivery, nr_records, sent < 0 ? errno : ETIMEDOUT);
		return;
	}
	if (!delivery->quiet_ns)
		delivery->in_doubt = 0;
	if (!delivery->in_doubt)
		delivery->sent_ns = monotonic_ns();
	delivery->in_doubt += nr_records;
}
