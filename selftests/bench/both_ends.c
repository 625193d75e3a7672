// SPDX-License-Identifier: GPL-2.0
/*
 * Plays both ends of connections in one thread, so that no figure depends on the scheduler.
 *
 *     both_ends [-6] [-w] [-t THREADS] LOAD ROUNDS TIMES HOST...
 *
 * A HOST names the network namespaces of its VMs: CLIENT,SERVER[,CLIENT,SERVER]... In pair N, the
 * client has the addresses 10.97.N.1 to 4, and the server 10.98.N.1 and 2. With -6 they are
 * fd00:97:N::1 and so on. Thread T runs on processor T, and calls the server's address T + 1.
 *
 * In each round, the hosts take turns. In a turn, each thread runs LOAD so many TIMES, each time on
 * a random pair. A round prints a line with the processor time of one run in ns, for each host.
 * With -w it is the elapsed time, which includes that of other programs on the same processor.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define HOSTS_MAX	 8
#define PAIRS_MAX	 24
#define THREADS_MAX	 2
#define CLIENT_NET	 97
#define SERVER_NET	 98
#define CLIENT_ADDRESSES 4
#define SERVER_PORT	 7000
#define FIRST_PORT	 1024
#define OPEN_CONNECTIONS 1024 /* of a host, for the load `request` */
#define QUERY_BYTES	 40
#define MESSAGE_BYTES	 100
#define BLOCK_BYTES	 60000
#define DOWNLOAD_BYTES	 (128 << 20)
#define TURN_SECONDS	 120 /* a lost datagram would block for ever */

union address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

struct connection {
	int client;
	int server;
};

struct pair {
	int client_space;
	union address sources[CLIENT_ADDRESSES];
	union address server;
	int listener;
	int resolver; /* the server's UDP socket */
	struct connection *open;
	int nr_open;
};

/* One thread's sockets on a host. */
struct host {
	struct pair pairs[PAIRS_MAX];
	int nr_pairs;
	double ns; /* of a run in the latest turn */
};

struct player {
	pthread_t thread;
	int number;
	struct host hosts[HOSTS_MAX];
};

struct load {
	const char *name;
	void (*run)(const struct pair *pair);
};

static struct {
	const struct load *load;
	int family;
	clockid_t clock;
	int nr_threads;
	int rounds;
	int times;
	char **hosts;
	int nr_hosts;
} options = {.family = AF_INET, .clock = CLOCK_THREAD_CPUTIME_ID, .nr_threads = 1};

static struct player players[THREADS_MAX];
static pthread_barrier_t barrier;
static thread_local char block[BLOCK_BYTES];
static thread_local unsigned int seed;
static const int on = 1;

static int must(long result, const char *what)
{
	if (result >= 0)
		return (int)result;
	fprintf(stderr, "both_ends: %s: %s\n", what, strerror(errno));
	exit(1);
}

static int random_below(int limit)
{
	return rand_r(&seed) % limit;
}

/* ---- Sockets --------------------------------------------------------------------------------- */

static void set_port(union address *address, int port)
{
	if (options.family == AF_INET)
		address->v4.sin_port = htons((uint16_t)port);
	else
		address->v6.sin6_port = htons((uint16_t)port);
}

static union address address_of(int net, int pair, int last)
{
	union address address = {.v6.sin6_family = (sa_family_t)options.family};
	char text[INET6_ADDRSTRLEN];

	if (options.family == AF_INET) {
		snprintf(text, sizeof(text), "10.%d.%d.%d", net, pair, last);
		inet_pton(AF_INET, text, &address.v4.sin_addr);
	} else {
		snprintf(text, sizeof(text), "fd00:%d:%d::%d", net, pair, last);
		inet_pton(AF_INET6, text, &address.v6.sin6_addr);
	}
	return address;
}

static int new_socket(int type)
{
	return must(socket(options.family, type, 0), "socket");
}

/* Returns a socket with a random address and port, as a resolver or a NAT gateway has. */
static int scattered_socket(const struct pair *pair, int type)
{
	const int client = new_socket(type);

	for (;;) {
		union address source = pair->sources[random_below(CLIENT_ADDRESSES)];

		set_port(&source, FIRST_PORT + random_below(UINT16_MAX - FIRST_PORT));
		if (bind(client, &source.any, sizeof(source)) == 0)
			return client;
		if (errno != EADDRINUSE)
			must(-1, "bind");
	}
}

static struct connection dial(const struct pair *pair, int client)
{
	must(connect(client, &pair->server.any, sizeof(pair->server)), "connect");
	return (struct connection){client, must(accept(pair->listener, NULL, NULL), "accept")};
}

static void carry(int from, int to, size_t bytes)
{
	must(send(from, block, bytes, 0), "send");
	must(recv(to, block, bytes, MSG_WAITALL), "recv");
}

static void exchange(struct connection connection, size_t bytes)
{
	carry(connection.client, connection.server, bytes);
	carry(connection.server, connection.client, bytes);
}

static void hang_up(struct connection connection)
{
	close(connection.client);
	close(connection.server);
}

/* ---- Loads ----------------------------------------------------------------------------------- */

static void short_connection(const struct pair *pair, int client)
{
	const struct connection connection = dial(pair, client);

	exchange(connection, 1);
	hang_up(connection);
}

static void rising(const struct pair *pair)
{
	short_connection(pair, new_socket(SOCK_STREAM));
}

static void scattered(const struct pair *pair)
{
	short_connection(pair, scattered_socket(pair, SOCK_STREAM));
}

static void query(const struct pair *pair)
{
	const int client = scattered_socket(pair, SOCK_DGRAM);
	union address source;
	socklen_t bytes = sizeof(source);

	must(connect(client, &pair->server.any, sizeof(pair->server)), "connect");
	must(send(client, block, QUERY_BYTES, 0), "send");
	must(recvfrom(pair->resolver, block, QUERY_BYTES, 0, &source.any, &bytes), "recvfrom");
	must(sendto(pair->resolver, block, MESSAGE_BYTES, 0, &source.any, bytes), "sendto");
	must(recv(client, block, MESSAGE_BYTES, 0), "recv");
	close(client);
}

static void request(const struct pair *pair)
{
	exchange(pair->open[random_below(pair->nr_open)], MESSAGE_BYTES);
}

static void download(const struct pair *pair)
{
	const struct connection connection = dial(pair, new_socket(SOCK_STREAM));

	must(setsockopt(connection.server, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)), "nodelay");
	/* Cubic does not pace. */
	must(setsockopt(connection.server, IPPROTO_TCP, TCP_CONGESTION, "cubic", 5), "cubic");
	for (size_t bytes = 0; bytes < DOWNLOAD_BYTES; bytes += BLOCK_BYTES)
		carry(connection.server, connection.client, BLOCK_BYTES);
	hang_up(connection);
}

static const struct load loads[] = {
	{"rising", rising},   {"scattered", scattered}, {"query", query},
	{"request", request}, {"download", download},	{},
};

/* ---- Hosts ----------------------------------------------------------------------------------- */

static int enter(const char *name)
{
	char path[PATH_MAX];
	int space;

	snprintf(path, sizeof(path), "/run/netns/%s", name ? name : "");
	space = must(open(path, O_RDONLY), path);
	must(setns(space, CLONE_NEWNET), path);
	return space;
}

static void open_server(struct pair *pair, union address address)
{
	set_port(&address, SERVER_PORT);
	pair->server = address;
	pair->listener = new_socket(SOCK_STREAM);
	must(setsockopt(pair->listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)), "reuse");
	must(bind(pair->listener, &address.any, sizeof(address)), "bind");
	must(listen(pair->listener, 16), "listen");
	pair->resolver = new_socket(SOCK_DGRAM);
	must(bind(pair->resolver, &address.any, sizeof(address)), "bind");
}

static void open_connections(struct pair *pair, int nr)
{
	must(setns(pair->client_space, CLONE_NEWNET), "setns");
	pair->open = calloc((size_t)nr, sizeof(*pair->open));
	if (!pair->open)
		must(-1, "calloc");
	while (pair->nr_open < nr)
		pair->open[pair->nr_open++] = dial(pair, new_socket(SOCK_STREAM));
}

static void open_host(struct host *host, const char *spaces, int thread)
{
	char *rest = strdupa(spaces);

	while (rest && host->nr_pairs < PAIRS_MAX) {
		const int number = host->nr_pairs++;
		struct pair *pair = &host->pairs[number];

		pair->client_space = enter(strsep(&rest, ","));
		for (int i = 0; i < CLIENT_ADDRESSES; i++)
			pair->sources[i] = address_of(CLIENT_NET, number, i + 1);
		close(enter(strsep(&rest, ",")));
		open_server(pair, address_of(SERVER_NET, number, thread + 1));
	}
	if (options.load->run != request)
		return;
	for (int i = 0; i < host->nr_pairs; i++)
		open_connections(&host->pairs[i],
				 OPEN_CONNECTIONS / host->nr_pairs / options.nr_threads);
}

/* ---- Rounds ---------------------------------------------------------------------------------- */

static double now_ns(void)
{
	struct timespec time;

	clock_gettime(options.clock, &time);
	return (double)time.tv_sec * 1e9 + (double)time.tv_nsec;
}

static void take_turn(struct host *host)
{
	const double begin = now_ns();
	const struct pair *previous = NULL;

	alarm(TURN_SECONDS);
	for (int i = 0; i < options.times; i++) {
		const struct pair *pair = &host->pairs[random_below(host->nr_pairs)];

		/* A new socket belongs to the thread's namespace. */
		if (pair != previous && !pair->open)
			must(setns(pair->client_space, CLONE_NEWNET), "setns");
		previous = pair;
		options.load->run(pair);
	}
	host->ns = (now_ns() - begin) / options.times;
}

/* A host inherits the caches and the kernel's deferred work from the one before it, so no host may
 * always follow the same other. All threads get the same order from the same `state`. */
static void shuffle(int *order, unsigned int *state)
{
	for (int i = 0; i < options.nr_hosts; i++) {
		const int other = rand_r(state) % (i + 1);

		order[i] = order[other];
		order[other] = i;
	}
}

static void print_round(void)
{
	for (int i = 0; i < options.nr_hosts; i++) {
		double ns = 0;

		for (int thread = 0; thread < options.nr_threads; thread++)
			ns += players[thread].hosts[i].ns / options.nr_threads;
		printf("%.0f%c", ns, i + 1 < options.nr_hosts ? ' ' : '\n');
	}
}

static void *play(void *data)
{
	struct player *player = data;
	unsigned int order_state = (unsigned int)getpid();
	cpu_set_t processor = {};

	seed = (unsigned int)gettid();
	CPU_SET((size_t)player->number, &processor);
	must(sched_setaffinity(0, sizeof(processor), &processor), "sched_setaffinity");
	for (int i = 0; i < options.nr_hosts; i++)
		open_host(&player->hosts[i], options.hosts[i], player->number);
	for (int round = 0; round < options.rounds; round++) {
		int order[HOSTS_MAX] = {};

		shuffle(order, &order_state);
		for (int i = 0; i < options.nr_hosts; i++) {
			pthread_barrier_wait(&barrier);
			take_turn(&player->hosts[order[i]]);
		}
		if (pthread_barrier_wait(&barrier) != 0) /* true in one thread */
			print_round();
	}
	return NULL;
}

static bool read_options(int argc, char **argv)
{
	int option;

	while ((option = getopt(argc, argv, "6wt:")) != -1) {
		if (option == '6')
			options.family = AF_INET6;
		else if (option == 'w')
			options.clock = CLOCK_MONOTONIC;
		else if (option == 't')
			options.nr_threads = atoi(optarg);
		else
			return false;
	}
	options.nr_hosts = argc - optind - 3;
	if (options.nr_hosts < 1 || options.nr_hosts > HOSTS_MAX)
		return false;
	for (const struct load *load = loads; load->name; load++)
		if (strcmp(load->name, argv[optind]) == 0)
			options.load = load;
	options.rounds = atoi(argv[optind + 1]);
	options.times = atoi(argv[optind + 2]);
	options.hosts = argv + optind + 3;
	return options.load && options.nr_threads >= 1 && options.nr_threads <= THREADS_MAX;
}

int main(int argc, char **argv)
{
	struct rlimit files;

	if (!read_options(argc, argv)) {
		fputs("usage: both_ends [-6] [-w] [-t THREADS] "
		      "rising|scattered|query|request|download "
		      "ROUNDS TIMES CLIENT,SERVER...\n",
		      stderr);
		return 2;
	}
	must(getrlimit(RLIMIT_NOFILE, &files), "getrlimit");
	files.rlim_cur = files.rlim_max;
	must(setrlimit(RLIMIT_NOFILE, &files), "setrlimit");
	pthread_barrier_init(&barrier, NULL, (unsigned int)options.nr_threads);
	for (int i = 0; i < options.nr_threads; i++) {
		players[i].number = i;
		errno = pthread_create(&players[i].thread, NULL, play, &players[i]);
		if (errno)
			must(-1, "pthread_create");
	}
	for (int i = 0; i < options.nr_threads; i++)
		pthread_join(players[i].thread, NULL);
	return 0;
}
