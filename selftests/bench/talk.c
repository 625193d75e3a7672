// SPDX-License-Identifier: GPL-2.0
/*
 * Real clients and servers for the bench, so that the figures include the network stacks.
 *
 * talk serve PORT                     an echo server; closes when the client does
 * talk connect ADDRESS PORT SECONDS   connects, exchanges a byte and closes, in a loop; prints
 *                                     connections a second
 * talk hello ADDRESS PORT SECONDS     the same, but sends its standard input in place of the byte
 * talk query ADDRESS PORT SECONDS     sends its standard input by UDP, each time from a new port,
 *                                     and waits for the answer; prints queries a second
 * talk ask ADDRESS PORT SECONDS       exchanges a byte in a loop on one connection; prints the
 *                                     median and the 99th percentile in us
 * talk steady ADDRESS PORT NUMBER     opens that many connections and prints a line; then
 *                                     exchanges a byte a second on each, until it is killed
 */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define ASKED_MAX   4000000
#define MESSAGE_MAX 4096
#define FILES_MAX   16384

static char message[MESSAGE_MAX] = "x";
static ssize_t message_bytes = 1;

static void fail(const char *what)
{
	fprintf(stderr, "talk: %s: %s\n", what, strerror(errno));
	exit(1);
}

static double now(void)
{
	struct timespec time;

	clock_gettime(CLOCK_MONOTONIC, &time);
	return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void set(int fd, int level, int option)
{
	const int on = 1;

	if (setsockopt(fd, level, option, &on, sizeof(on)) < 0)
		fail("setsockopt");
}

static void watch(int epoll, int fd)
{
	struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};

	if (epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event) < 0)
		fail("epoll");
}

/* Serves one client. The client closes first, so that TIME_WAIT is on its side. */
static void answer(int fd)
{
	char bytes[MESSAGE_MAX];
	ssize_t nr = recv(fd, bytes, sizeof(bytes), MSG_DONTWAIT);

	if (nr > 0)
		nr = send(fd, bytes, (size_t)nr, MSG_NOSIGNAL);
	if (nr <= 0 && !(nr < 0 && errno == EAGAIN))
		close(fd);
}

static _Noreturn void serve(int port)
{
	struct sockaddr_in own = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
	int listener = socket(AF_INET, SOCK_STREAM, 0), epoll = epoll_create1(0);
	struct epoll_event ready[64];

	set(listener, SOL_SOCKET, SO_REUSEADDR);
	if (bind(listener, (struct sockaddr *)&own, sizeof(own)) < 0 || listen(listener, 1024) < 0)
		fail("cannot listen");
	watch(epoll, listener);
	for (;;) {
		int nr = epoll_wait(epoll, ready, 64, -1);

		for (int i = 0; i < nr; i++) {
			int fd = ready[i].data.fd, client;

			if (fd != listener) {
				answer(fd);
				continue;
			}
			client = accept(listener, NULL, NULL);
			if (client >= 0) {
				set(client, IPPROTO_TCP, TCP_NODELAY);
				watch(epoll, client);
			}
		}
	}
}

static int dial(const char *address, int port, int type)
{
	struct sockaddr_in other = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
	int fd = socket(AF_INET, type, 0);

	if (inet_pton(AF_INET, address, &other.sin_addr) != 1)
		fail(address);
	if (fd < 0 || connect(fd, (struct sockaddr *)&other, sizeof(other)) < 0)
		fail("cannot connect");
	if (type == SOCK_STREAM)
		set(fd, IPPROTO_TCP, TCP_NODELAY);
	return fd;
}

static void there_and_back(int fd)
{
	if (send(fd, message, (size_t)message_bytes, 0) != message_bytes ||
	    recv(fd, message, (size_t)message_bytes, MSG_WAITALL) != message_bytes)
		fail("the connection broke");
}

/* Closes with a reset. Otherwise connections in TIME_WAIT would use up the ports. */
static void hang_up(int fd)
{
	const struct linger linger = {.l_onoff = 1};

	setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger));
	close(fd);
}

static void query(int fd)
{
	const struct timeval patience = {.tv_sec = 5};
	char bytes[MESSAGE_MAX];

	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
	if (send(fd, message, (size_t)message_bytes, 0) != message_bytes ||
	    recv(fd, bytes, sizeof(bytes), 0) <= message_bytes)
		fail("no answer");
}

static int open_many(const char *address, int port, double seconds, int type)
{
	double begin = now(), end = begin + seconds;
	unsigned long nr = 0;

	while (now() < end) {
		int fd = dial(address, port, type);

		(type == SOCK_STREAM ? there_and_back : query)(fd);
		hang_up(fd);
		nr++;
	}
	printf("%.0f\n", (double)nr / (now() - begin));
	return 0;
}

static int ascending(const void *a, const void *b)
{
	const float *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

static int ask(const char *address, int port, double seconds)
{
	float *took = malloc(ASKED_MAX * sizeof(*took));
	double end = now() + seconds, before, after;
	int fd = dial(address, port, SOCK_STREAM);
	size_t nr = 0;

	if (!took)
		fail("memory");
	for (before = now(); before < end && nr < ASKED_MAX; before = after) {
		there_and_back(fd);
		after = now();
		took[nr++] = (float)((after - before) * 1e6);
	}
	qsort(took, nr, sizeof(*took), ascending);
	printf("%.1f %.1f\n", (double)took[nr / 2], (double)took[nr * 99 / 100]);
	free(took);
	close(fd);
	return 0;
}

static _Noreturn void steady(const char *address, int port, int nr)
{
	static int fds[FILES_MAX];

	for (int i = 0; i < nr; i++) {
		fds[i] = dial(address, port, SOCK_STREAM);
		there_and_back(fds[i]);
	}
	puts("open");
	fflush(stdout);
	for (;;) {
		struct timespec next;

		clock_gettime(CLOCK_MONOTONIC, &next);
		next.tv_sec++;
		for (int i = 0; i < nr; i++)
			if (send(fds[i], message, 1, 0) != 1)
				fail("the connection broke");
		for (int i = 0; i < nr; i++)
			if (recv(fds[i], message, 1, 0) != 1)
				fail("the connection broke");
		clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &next, NULL);
	}
}

int main(int argc, char **argv)
{
	signal(SIGPIPE, SIG_IGN);
	setrlimit(RLIMIT_NOFILE, &(struct rlimit){FILES_MAX, FILES_MAX});
	if (argc == 5 && strcmp(argv[1], "steady") == 0 && atoi(argv[4]) < FILES_MAX)
		steady(argv[2], atoi(argv[3]), atoi(argv[4]));
	if (argc == 3 && strcmp(argv[1], "serve") == 0)
		serve(atoi(argv[2]));
	if (argc == 5 && strcmp(argv[1], "connect") == 0)
		return open_many(argv[2], atoi(argv[3]), atof(argv[4]), SOCK_STREAM);
	if (argc == 5 && (strcmp(argv[1], "hello") == 0 || strcmp(argv[1], "query") == 0)) {
		message_bytes = (ssize_t)fread(message, 1, sizeof(message), stdin);
		return open_many(argv[2], atoi(argv[3]), atof(argv[4]),
				 argv[1][0] == 'q' ? SOCK_DGRAM : SOCK_STREAM);
	}
	if (argc == 5 && strcmp(argv[1], "ask") == 0)
		return ask(argv[2], atoi(argv[3]), atof(argv[4]));
	fprintf(stderr, "usage: talk serve PORT | connect|hello|query|ask ADDRESS PORT SECONDS | "
			"steady ADDRESS PORT NUMBER\n");
	return 2;
}
