// SPDX-License-Identifier: GPL-2.0
/*
 * Plays both ends of TCP connections in one thread, so that no figure depends on the scheduler.
 *
 *     both_ends LOAD ADDRESS PORT ROUNDS TIMES CLIENT SERVER [CLIENT SERVER]...
 *
 * CLIENT and SERVER are files of network namespaces. In each round, each pair runs LOAD so many
 * TIMES. A round prints a line with the processor time of one run in ns, for each pair.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define PAIRS_MAX      16
#define FIRST_PAIR     6 /* among the arguments */
#define BLOCK_BYTES    60000
#define DOWNLOAD_BYTES (128 << 20)

struct connection {
	int client;
	int server;
};

struct pair {
	int client_space;
	int listener;
	struct connection open;
};

static struct sockaddr_in server_address = {.sin_family = AF_INET};
static const int on = 1;

static int must(long result, const char *what)
{
	if (result >= 0)
		return (int)result;
	fprintf(stderr, "both_ends: %s: %s\n", what, strerror(errno));
	exit(1);
}

static double now_ns(void)
{
	struct timespec time;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
	return (double)time.tv_sec * 1e9 + (double)time.tv_nsec;
}

static struct connection dial(const struct pair *pair)
{
	const int client = must(socket(AF_INET, SOCK_STREAM, 0), "socket");

	must(connect(client, (void *)&server_address, sizeof(server_address)), "connect");
	return (struct connection){client, must(accept(pair->listener, NULL, NULL), "accept")};
}

static void carry(int from, int to, size_t bytes)
{
	static char block[BLOCK_BYTES];

	must(send(from, block, bytes, 0), "send");
	must(recv(to, block, bytes, MSG_WAITALL), "recv");
}

static void exchange(struct connection connection)
{
	carry(connection.client, connection.server, 1);
	carry(connection.server, connection.client, 1);
}

/* With a reset. Otherwise connections in TIME_WAIT would use up the ports. */
static void hang_up(struct connection connection)
{
	const struct linger reset = {.l_onoff = 1};

	must(setsockopt(connection.client, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)), "linger");
	close(connection.client);
	close(connection.server);
}

static void send_at_once(int sender)
{
	must(setsockopt(sender, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)), "nodelay");
	/* Cubic does not pace. */
	must(setsockopt(sender, IPPROTO_TCP, TCP_CONGESTION, "cubic", 5), "cubic");
}

static void short_connection(const struct pair *pair)
{
	const struct connection connection = dial(pair);

	exchange(connection);
	hang_up(connection);
}

static void download(const struct pair *pair)
{
	const struct connection connection = dial(pair);

	send_at_once(connection.server);
	for (size_t bytes = 0; bytes < DOWNLOAD_BYTES; bytes += BLOCK_BYTES)
		carry(connection.server, connection.client, BLOCK_BYTES);
	hang_up(connection);
}

static void request(const struct pair *pair)
{
	exchange(pair->open);
}

static void stream(const struct pair *pair)
{
	carry(pair->open.client, pair->open.server, BLOCK_BYTES);
}

static const struct load {
	const char *name;
	void (*run)(const struct pair *pair);
} loads[] = {
	{"connection", short_connection},
	{"request", request},
	{"stream", stream},
	{"download", download},
	{},
};

static int enter(const char *path)
{
	const int space = must(open(path, O_RDONLY), path);

	must(setns(space, CLONE_NEWNET), path);
	return space;
}

static void pair_open(struct pair *pair, const char *client, const char *server)
{
	close(enter(server));
	pair->listener = must(socket(AF_INET, SOCK_STREAM, 0), "socket");
	must(setsockopt(pair->listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)), "reuse");
	must(bind(pair->listener, (void *)&server_address, sizeof(server_address)), "bind");
	must(listen(pair->listener, 16), "listen");
	pair->client_space = enter(client);
	pair->open = dial(pair);
	send_at_once(pair->open.client);
}

static double time_load(const struct load *load, const struct pair *pair, int times)
{
	double begin;

	must(setns(pair->client_space, CLONE_NEWNET), "setns");
	begin = now_ns();
	for (int i = 0; i < times; i++)
		load->run(pair);
	return (now_ns() - begin) / times;
}

/* A pair inherits the caches and the kernel's deferred work from the one before it, so no pair may
 * always follow the same other. */
static void shuffle(int *order, int nr)
{
	for (int i = 0; i < nr; i++) {
		const int other = (int)(random() % (i + 1));

		order[i] = order[other];
		order[other] = i;
	}
}

static int usage(void)
{
	fputs("usage: both_ends connection|request|stream|download ADDRESS PORT ROUNDS TIMES "
	      "CLIENT SERVER...\n",
	      stderr);
	return 2;
}

int main(int argc, char **argv)
{
	const int nr = (argc - FIRST_PAIR) / 2;
	const struct load *load = loads;
	struct pair pairs[PAIRS_MAX];
	double ns[PAIRS_MAX] = {};

	if (nr < 1 || nr > PAIRS_MAX || inet_pton(AF_INET, argv[2], &server_address.sin_addr) != 1)
		return usage();
	while (load->name && strcmp(load->name, argv[1]) != 0)
		load++;
	if (!load->name)
		return usage();
	server_address.sin_port = htons((uint16_t)atoi(argv[3]));
	for (int i = 0; i < nr; i++)
		pair_open(&pairs[i], argv[FIRST_PAIR + 2 * i], argv[FIRST_PAIR + 2 * i + 1]);
	for (int round = 0; round < atoi(argv[4]); round++) {
		int order[PAIRS_MAX] = {};

		shuffle(order, nr);
		for (int i = 0; i < nr; i++)
			ns[order[i]] = time_load(load, &pairs[order[i]], atoi(argv[5]));
		for (int i = 0; i < nr; i++)
			printf("%.0f%c", ns[i], i + 1 < nr ? ' ' : '\n');
	}
	return 0;
}
