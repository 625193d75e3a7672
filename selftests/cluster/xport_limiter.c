// SPDX-License-Identifier: GPL-2.0
/* Tests which connections may stay at a host's two ports, from many loopback addresses. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "selftests/support/check.h"
#include "sync/daemon/transport/limiter.h"
#include "common/base/util.h"

#define PORT	29872
#define FILES	8192
#define GUESTS	600
#define LASTS	1000000 /* a time that is far from 0 */
#define HOST_AT "127.0.9.1"

static struct guest {
	int ours, theirs;
	char address[INET_ADDRSTRLEN];
} guests[GUESTS];

static size_t nr_guests;
static int listeners[LIMITER_PLANES];

static struct sockaddr_in at(const char *address, unsigned int port)
{
	struct sockaddr_in in = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};

	inet_pton(AF_INET, address, &in.sin_addr);
	return in;
}

static void listen_at(unsigned int plane)
{
	struct sockaddr_in in = at("127.0.0.1", PORT + plane);
	static const int on = 1;

	listeners[plane] = socket(AF_INET, SOCK_STREAM, 0);
	setsockopt(listeners[plane], SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	CHECK(bind(listeners[plane], (struct sockaddr *)&in, sizeof(in)) == 0);
	CHECK(listen(listeners[plane], 100) == 0);
}

static void come(unsigned int plane, const char *address)
{
	struct sockaddr_in to = at("127.0.0.1", PORT + plane), from = at(address, 0);
	struct guest *guest = &guests[nr_guests++];

	snprintf(guest->address, sizeof(guest->address), "%s", address);
	guest->ours = socket(AF_INET, SOCK_STREAM, 0);
	CHECK(bind(guest->ours, (struct sockaddr *)&from, sizeof(from)) == 0);
	CHECK(connect(guest->ours, (struct sockaddr *)&to, sizeof(to)) == 0);
	guest->theirs = accept(listeners[plane], NULL, NULL);
	CHECK(guest->theirs >= 0);
}

static bool stays(const struct guest *guest)
{
	struct pollfd fd = {.fd = guest->theirs, .events = POLLIN | POLLRDHUP};

	return poll(&fd, 1, 0) == 0;
}

/* As nanomsg does. */
static void bury(void)
{
	size_t nr = 0;

	for (size_t i = 0; i < nr_guests; i++) {
		if (stays(&guests[i])) {
			guests[nr++] = guests[i];
			continue;
		}
		close(guests[i].theirs);
		close(guests[i].ours);
	}
	nr_guests = nr;
}

static size_t staying(const char *address)
{
	size_t nr = 0;

	for (size_t i = 0; i < nr_guests; i++)
		nr += stays(&guests[i]) && (!address || strcmp(guests[i].address, address) == 0);
	return nr;
}

static void all_leave(struct limiter *limiter, int64_t now)
{
	for (size_t i = 0; i < nr_guests; i++) {
		close(guests[i].theirs);
		close(guests[i].ours);
	}
	nr_guests = 0;
	limiter_run(limiter, now);
}

int main(void)
{
	struct limiter *limiter = limiter_new(PORT, FILES);
	const struct limiter_counters *counters = limiter_counters(limiter);
	struct in6_addr host;
	int64_t now = LASTS;
	char address[64];

	for (unsigned int plane = 0; plane < LIMITER_PLANES; plane++)
		listen_at(plane);
	TEST("a dialled connection does not retransmit for longer than a few seconds")
	{
		socklen_t nr = sizeof(int);
		int ms = 0;

		come(0, "127.0.0.2");
		limiter_run(limiter, now);
		CHECK(getsockopt(guests[0].ours, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, &nr) == 0);
		CHECK(ms > 0 && ms < 5000);
		all_leave(limiter, now);
	}
	inet_pton(AF_INET6, "::ffff:" HOST_AT, &host);
	limiter_host(limiter, &host);

	TEST("a stranger has few connections to each port from one address: the first ones")
	{
		for (int i = 0; i < 10; i++) {
			come(0, "127.0.1.1");
			come(1, "127.0.1.1");
			limiter_run(limiter, now++);
		}
		CHECK(staying(NULL) == 2 * LIMITER_UNKNOWN);
		CHECK(stays(&guests[0]) && stays(&guests[1]) && !stays(&guests[19]));
		CHECK(counters->unauthenticated_refused == 20 - 2 * LIMITER_UNKNOWN);
	}
	TEST("...and those are closed in time")
	{
		bury();
		CHECK(limiter_run(limiter, LASTS + 2) == LASTS + LIMITER_UNKNOWN_MS);
		limiter_run(limiter, LASTS + LIMITER_UNKNOWN_MS - 1);
		CHECK(staying(NULL) == 2 * LIMITER_UNKNOWN);
		limiter_run(limiter, LASTS + 2 * LIMITER_UNKNOWN_MS);
		CHECK(staying(NULL) == 0);
		CHECK(counters->unauthenticated_expired == 2 * LIMITER_UNKNOWN);
		bury();
		CHECK(limiter_run(limiter, now) == INT64_MAX);
	}
	TEST("a host keeps its connections, and from its address there are some more, not many")
	{
		now = LASTS + 100000;
		for (int i = 0; i < 30; i++) {
			come(0, HOST_AT);
			limiter_run(limiter, now++);
		}
		limiter_run(limiter, now + 10 * LIMITER_UNKNOWN_MS);
		CHECK(staying(HOST_AT) == LIMITER_HOST);
		for (int i = 0; i < LIMITER_HOST; i++)
			CHECK(stays(&guests[i]));
		CHECK(counters->connections_refused == 30 - LIMITER_HOST);
		all_leave(limiter, now);
	}
	TEST("few strangers from many addresses stay, chosen at random; all of a host's "
	     "connections do")
	{
		size_t late = 0, nr;

		now = LASTS + 200000;
		come(0, HOST_AT);
		for (int i = 0; i < 500; i++) {
			snprintf(address, sizeof(address), "127.0.%d.%d", 2 + i / 250, 1 + i % 250);
			come(0, address);
		}
		limiter_run(limiter, now);
		nr = staying(NULL);
		CHECK(nr > 100 && nr < 300);
		CHECK(stays(&guests[0]));
		for (int i = 401; i < 501; i++)
			late += stays(&guests[i]);
		CHECK(late > 10 && late < 90);
		CHECK(limiter_crowded(limiter));
		all_leave(limiter, now);
		CHECK(!limiter_crowded(limiter));
	}
	TEST("a stranger that turns out to be a host stays")
	{
		now = LASTS + 300000;
		come(0, "127.0.8.8");
		limiter_run(limiter, now);
		limiter_forget_hosts(limiter);
		inet_pton(AF_INET6, "::ffff:127.0.8.8", &host);
		limiter_host(limiter, &host);
		limiter_run(limiter, now + 2 * LIMITER_UNKNOWN_MS);
		CHECK(staying(NULL) == 1);
		limiter_forget_hosts(limiter);
		limiter_run(limiter, now + 2 * LIMITER_UNKNOWN_MS);
		CHECK(staying(NULL) == 0);
		all_leave(limiter, now);
	}
	TEST("other descriptors are left alone")
	{
		int pair[2];

		CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0);
		come(0, "127.0.1.2");
		limiter_run(limiter, now);
		limiter_run(limiter, now + 2 * LIMITER_UNKNOWN_MS);
		CHECK(write(pair[0], "x", 1) == 1);
		CHECK(send(guests[0].ours, "x", 1, MSG_NOSIGNAL) < 0 || !stays(&guests[0]));
		close(pair[0]);
		close(pair[1]);
		all_leave(limiter, now);
	}
	TEST("a connection is signalled, also if it is accepted before anybody looks")
	{
		struct pollfd signals = {.fd = limiter_listen(limiter, now), .events = POLLIN};

		CHECK(signals.fd >= 0);
		for (unsigned int plane = 0; plane < LIMITER_PLANES; plane++) {
			CHECK(!limiter_signalled(limiter));
			come(plane, "127.0.1.2");
			CHECK(poll(&signals, 1, 10000) == 1 && limiter_signalled(limiter));
			/* Data on a connection is no news. */
			CHECK(send(guests[plane].ours, "x", 1, MSG_NOSIGNAL) == 1);
		}
		all_leave(limiter, now);
	}
	limiter_free(limiter);
	for (unsigned int plane = 0; plane < LIMITER_PLANES; plane++)
		close(listeners[plane]);
	return check_done();
}
