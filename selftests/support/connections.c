// SPDX-License-Identifier: GPL-2.0
/*
 * Runs the same random TCP connections through conntrack and through dfw, and compares how they
 * end. conntrack.sh sets up the namespaces.
 *
 * Both ends of a connection are Linux sockets of this process, which is also the network:
 *
 *     wire [tun0] ~~~ [upN  bridge with a firewall  tapN] ~~~ [tun0] VM N
 *
 * Each ~~~ loses, delays and duplicates packets. The two VMs have the same address, and a failover
 * moves a connection's packets to the other one. A "series" is a few successive connections with
 * the same addresses and ports. Its address on the wire holds its id.
 *
 * The seed fixes what the applications do, and the fate of the n-th packet of a connection. The
 * kernel's timers and sequence numbers are real, so runs can differ by chance; with SYN cookies,
 * one more loss can even reset a connection. A worse outcome behind dfw is a difference if
 *   - dfw has reset the connection, or has dropped more of its packets than the network may lose,
 *   - conntrack, which also sees the packets that dfw decides, would have passed one of them,
 *   - and the same happens in two repetitions of the series.
 *
 * Usage: connections SEED FIRST_SERIES CONNECTIONS WIRE VM1 VM2 CONNTRACK_HOST DFW_HOST
 * The last five are paths of network namespaces.
 */
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/queue.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include <linux/if_tun.h>

#include "selftests/support/classifier/random.h"

enum {
	PARALLEL_SERIES = 2500,
	MAX_FDS = 16384,
	MAX_CONNECTIONS = 3, /* in a series */
	MAX_LOSSES = 4,	     /* in a connection, so that it ends well before the deadline */
	MAX_REQUESTS = 3,
	MAX_REQUEST = 4000, /* bytes */
	MAX_DELAY_MS = 4096,
	MAX_TRACE = 120,
	MAX_PRINTED = 30,
	ATTEMPTS = 3,
	DEADLINE_MS = 60000,
	BURST_MS = 200,
	TICK_MS = 20,
	SERVER_PORT = 7000,
	MTU = 1500,
};

enum firewall { CONNTRACK, DFW, FIREWALLS };
enum machine { WIRE, VM1, VM2, MACHINES };
enum role { CLIENT, SERVER, ROLES };

/* From the worst to the best. ABANDONED: the plan has ended the client. */
enum outcome { HUNG, RESET, ABANDONED, COMPLETED, OUTCOMES };
static const char *const outcome_names[] = {"hung", "reset", "abandoned", "completed"};

/* How a series behind dfw compares with its twin behind conntrack. */
enum finding { AS_GOOD, CHANCE, KNOWN_LIMIT, DIFFERENCE, FINDINGS };

enum mishap {
	NO_MISHAP,
	CLIENT_ABORTS,
	CLIENT_RESTARTS,
	CLIENT_GIVES_UP,
	SERVER_ABORTS,
	SERVER_RESTARTS,
	BOTH_RESTART,
	FAILOVER,
	EARLY_FAILOVER,
	PAUSE,
	MISHAPS,
};
static const char *const mishap_names[] = {
	"no mishap",
	"the client aborts",
	"the client restarts",
	"the client gives up its SYN",
	"the server aborts",
	"the server restarts",
	"both ends restart",
	"a failover",
	"a failover in the handshake",
	"the VM pauses",
};

enum closing { CLIENT_CLOSES, CLIENT_HALF_CLOSES, SERVER_CLOSES, CLOSINGS };

/* The client sends its requests one by one, and the server echoes them. */
struct connection {
	uint32_t request_bytes, total_bytes;
	uint32_t mishap_offset; /* the mishap strikes the request that begins at this byte */
	uint32_t trouble_percent, cookie_percent, pause_ms, gap_ms;
	enum mishap mishap;
	enum closing closing;
	bool timestamps;
	uint64_t fates[ROLES];	/* random states for the packets of each end */
	uint64_t failover_fate; /* for the SYN,ACK that EARLY_FAILOVER follows */
	uint64_t last_drop_ms;
	uint32_t losses, client_isn;
	uint32_t known_drops; /* see is_known_drop() */
	uint32_t drops;	      /* by the firewall, since its last RST */
	uint32_t server_isn;  /* in the last SYN,ACK; 0: none yet */
	bool failed_over, reset_by_firewall;
	bool stricter;	      /* dfw has dropped a packet that conntrack passes */
	bool rival_handshake; /* see note_handshake() */
	enum outcome outcome;
};

struct trace_entry {
	struct tcphdr tcp;
	uint32_t ms, bytes;
	enum role sender;
	enum machine vm;
	const char *event;
};

struct series {
	uint32_t number; /* selects its plan */
	uint32_t id;	 /* differs for each attempt */
	enum firewall firewall;
	enum role vm_role;
	enum machine vm;
	bool v6;
	struct connection connections[MAX_CONNECTIONS];
	uint32_t nr_connections, nr_started;
	LIST_HEAD(, socket) sockets;
	struct socket *client;
	uint64_t began_ms, next_ms, deadline_ms, paused_until_ms;
	bool server_hung;
	struct {
		uint32_t server_isn;
		bool open;
	} flows[MACHINES]; /* the last handshake that has passed each VM's firewall */
	struct trace_entry trace[MAX_TRACE];
	uint32_t nr_traced;
};

struct socket {
	int fd;
	enum machine machine;
	void (*ready)(struct socket *socket); /* NULL: closed */
	struct series *series;
	uint32_t sent, received;
	LIST_ENTRY(socket) link;
};

struct packet {
	STAILQ_ENTRY(packet) link;
	void (*arrive)(struct series *series, struct packet *packet);
	const struct connection *connection; /* the current one when it was sent */
	uint64_t fate;			     /* a random state */
	enum machine vm;
	bool from_vm;
	size_t length;
	uint8_t bytes[MTU] __attribute__((aligned(4)));
};

static struct {
	int namespace, tun, syncookies, timestamps;
} machines[MACHINES];
static int taps[FIREWALLS][MACHINES][2]; /* the last index: is it the VM's side? */
static struct socket sockets[MAX_FDS];
static STAILQ_HEAD(, packet) delayed[MAX_DELAY_MS]; /* by the time of arrival */
static struct series **pairs;			    /* [id][firewall], while they run */
static uint32_t max_series;
static uint64_t seed, now_ms;
static int epoll;

static struct {
	uint32_t outcomes[FIREWALLS][OUTCOMES];
	uint32_t findings[FINDINGS];
	uint32_t packets, printed;
} totals;

static int must(long result, const char *what)
{
	if (result < 0)
		err(2, "%s", what);
	return (int)result;
}

static void *allocate(size_t count, size_t size)
{
	void *memory = calloc(count, size);

	if (!memory)
		err(2, "calloc");
	return memory;
}

static uint64_t clock_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000ULL + now.tv_nsec / 1000000;
}

static void set_option(int fd, int level, int name, int value)
{
	must(setsockopt(fd, level, name, &value, sizeof(value)), "setsockopt");
}

static void set_sysctl(int fd, const char *value)
{
	must(pwrite(fd, value, strlen(value), 0), "sysctl");
}

/* ---- Plans ----------------------------------------------------------------------------------- */

static uint64_t fork_random(uint64_t *state)
{
	return (random_next(state) + 1ULL) * 0x9e3779b97f4a7c15ULL;
}

static void plan_connection(struct connection *c, bool last)
{
	static const uint32_t troubles[] = {0, 5, 15, 30}, cookies[] = {0, 0, 50, 100};
	const uint32_t requests = 1 + below(MAX_REQUESTS);

	c->request_bytes = 16 + below(one_in(3) ? MAX_REQUEST - 16 : 200);
	c->total_bytes = requests * c->request_bytes;
	c->mishap = one_in(2) ? NO_MISHAP : below(MISHAPS);
	c->mishap_offset = below(requests) * c->request_bytes;
	c->closing = below(CLOSINGS);
	c->trouble_percent = troubles[below(4)];
	c->cookie_percent = cookies[below(4)];
	c->pause_ms = below(2500);
	c->gap_ms = one_in(2) ? 0 : below(1500);
	/* Without timestamps, Linux does not reuse the port of a socket in TIME-WAIT. */
	c->timestamps = !last || !one_in(4);
	c->fates[CLIENT] = fork_random(&random_state);
	c->fates[SERVER] = fork_random(&random_state);
	c->failover_fate = ~c->fates[SERVER];
}

static void plan_series(struct series *s, uint32_t id, enum firewall firewall)
{
	const uint32_t number = id / ATTEMPTS;

	random_state = ((seed << 32) + number + 1) * 0x9e3779b97f4a7c15ULL;
	s->number = number;
	s->id = id;
	s->firewall = firewall;
	s->vm = VM1 + below(2);
	s->vm_role = below(ROLES);
	s->v6 = one_in(2);
	s->began_ms = now_ms;
	s->deadline_ms = now_ms + DEADLINE_MS;
	s->nr_connections = 1 + below(MAX_CONNECTIONS);
	for (uint32_t i = 0; i < s->nr_connections; i++)
		plan_connection(&s->connections[i], i + 1 == s->nr_connections);
}

static struct connection *current(struct series *s)
{
	return &s->connections[s->nr_started - 1];
}

static struct sockaddr_in6 address_of(const struct series *s, enum role role)
{
	struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_port = htons(SERVER_PORT)};

	if (role == CLIENT)
		address.sin6_port = htons(32768 + s->number % 28000);
	if (role == s->vm_role) {
		inet_pton(AF_INET6, s->v6 ? "fd77::c8" : "::ffff:10.77.0.200", &address.sin6_addr);
		return address;
	}
	inet_pton(AF_INET6, s->v6 ? "fd78::" : "::ffff:10.128.0.0", &address.sin6_addr);
	address.sin6_addr.s6_addr32[3] |= htonl(s->id * FIREWALLS + s->firewall);
	return address;
}

/* Finds a running series by the last four bytes of its address on the wire. */
static struct series *series_at(const uint8_t *address)
{
	const uint32_t id = (address[1] & 0x7f) << 16 | address[2] << 8 | address[3];

	if (id / FIREWALLS >= max_series || !pairs[id / FIREWALLS])
		return NULL;
	return &pairs[id / FIREWALLS][id % FIREWALLS];
}

/* ---- The network ----------------------------------------------------------------------------- */

static bool is_v6(const struct packet *p)
{
	return p->bytes[0] >> 4 == 6;
}

static const struct tcphdr *tcp_of(const struct packet *p)
{
	return (const void *)(p->bytes + (is_v6(p) ? 40 : 20));
}

static enum role sender_of(const struct packet *p)
{
	return tcp_of(p)->dest == htons(SERVER_PORT) ? CLIENT : SERVER;
}

static struct series *series_of(const struct packet *p)
{
	if (is_v6(p) && p->bytes[6] == IPPROTO_TCP)
		return series_at(p->bytes + (p->from_vm ? 36 : 20));
	if (p->bytes[0] == 0x45 && p->bytes[9] == IPPROTO_TCP)
		return series_at(p->bytes + (p->from_vm ? 16 : 12));
	return NULL;
}

static void trace(struct series *s, const struct packet *p, const char *event)
{
	const struct tcphdr *tcp = tcp_of(p);

	if (s->nr_traced == MAX_TRACE)
		return;
	s->trace[s->nr_traced++] = (struct trace_entry){
		.tcp = *tcp,
		.ms = now_ms - s->began_ms,
		.bytes = p->bytes + p->length - (const uint8_t *)tcp - 4L * tcp->doff,
		.sender = sender_of(p),
		.vm = p->vm,
		.event = event,
	};
}

static void delay(struct packet *p, uint64_t ms)
{
	struct packet *copy = allocate(1, sizeof(*copy));

	*copy = *p;
	copy->fate = fork_random(&p->fate);
	STAILQ_INSERT_TAIL(&delayed[(now_ms + 1 + ms) % MAX_DELAY_MS], copy, link);
}

/* Carries the packet over one link. Returns what has happened to it. */
static const char *carry(struct series *s, struct packet *p)
{
	struct connection *c = current(s);
	const bool troubled = random_next(&p->fate) % 100 < c->trouble_percent;
	const uint32_t trouble = random_next(&p->fate) % 4;
	/* A long delay outlasts the retransmission of a SYN. */
	const uint32_t longest_ms = random_next(&p->fate) % 4 ? 30 : 1500;

	if (now_ms < s->paused_until_ms) {
		delay(p, s->paused_until_ms - now_ms);
		return "passed, then held";
	}
	if (!troubled) {
		delay(p, 0);
		return "passed";
	}
	if (trouble < 2 && c->losses < MAX_LOSSES) {
		c->losses++;
		return "passed, then lost";
	}
	delay(p, random_next(&p->fate) % longest_ms);
	if (trouble % 2)
		return "passed, then delayed";
	delay(p, 0);
	return "passed, then duplicated";
}

static void reach_machine(struct series *s, struct packet *p)
{
	const enum machine to = p->from_vm ? WIRE : p->vm;
	const struct connection *c = current(s);
	/* Unlike two machines, two namespaces accept each other's SYN cookies. */
	const bool will_fail_over =
		(c->mishap == FAILOVER || c->mishap == EARLY_FAILOVER) && !c->failed_over;
	const bool cookie = tcp_of(p)->syn && sender_of(p) == CLIENT && !will_fail_over &&
			    random_next(&p->fate) % 100 < c->cookie_percent;

	if (to != WIRE && to != s->vm)
		return;
	/* The kernel handles the packet within the write. */
	if (cookie)
		set_sysctl(machines[to].syncookies, "2");
	must(write(machines[to].tun, p->bytes, p->length), "write to tun0");
	if (cookie)
		set_sysctl(machines[to].syncookies, "1");
}

/* Reads a packet of the series that leaves the firewall in the direction of `p`, into `p`. */
static bool take_from(enum firewall firewall, const struct series *s, struct packet *p)
{
	struct ether_header ethernet;
	const struct iovec parts[] = {{&ethernet, sizeof(ethernet)}, {p->bytes, MTU}};
	ssize_t length;

	while ((length = readv(taps[firewall][p->vm][!p->from_vm], parts, 2)) > 0) {
		p->length = length - sizeof(ethernet);
		if (series_of(p) == s)
			return true;
	}
	return false;
}

static bool passes(enum firewall firewall, const struct series *s, struct packet p)
{
	struct ether_header ethernet = {{2, 0, 0, 0, 0x77, 0xfe},
					{2, 0, 0, 0, 0x77, 0xfe},
					htons(s->v6 ? ETHERTYPE_IPV6 : ETHERTYPE_IP)};
	const struct iovec parts[] = {{&ethernet, sizeof(ethernet)}, {p.bytes, p.length}};

	if (p.from_vm)
		ethernet.ether_shost[5] = p.vm;
	else
		ethernet.ether_dhost[5] = p.vm;
	must(writev(taps[firewall][p.vm][p.from_vm], parts, 2), "write to a tap");
	return take_from(firewall, s, &p);
}

static void fail_over(struct series *s);

/* Handles a SYN or SYN,ACK that has passed. dfw follows only the later of two handshakes on the
 * same ports, and resets a client that completes the other one: see corner-cases.md. */
static void note_handshake(struct series *s, struct packet *p)
{
	const struct tcphdr *tcp = tcp_of(p);
	struct connection *c = current(s);

	if (p->connection != c)
		c->rival_handshake = true;
	if (!tcp->ack)
		return;
	if (c->server_isn && c->server_isn != tcp->seq)
		c->rival_handshake = true;
	c->server_isn = tcp->seq;
	if (s->flows[p->vm].server_isn != ntohl(tcp->seq))
		s->flows[p->vm].open = false;
	s->flows[p->vm].server_isn = ntohl(tcp->seq);
	if (c->mishap == EARLY_FAILOVER && !c->failed_over &&
	    ntohl(tcp->ack_seq) == c->client_isn + 1) {
		p->fate = c->failover_fate;
		fail_over(s);
	}
}

/* Does the segment follow the last handshake at its VM? */
static bool belongs_to_flow(const struct series *s, const struct packet *p)
{
	const uint32_t number = sender_of(p) == SERVER ? tcp_of(p)->seq : tcp_of(p)->ack_seq;

	return ntohl(number) - s->flows[p->vm].server_isn <= MAX_REQUESTS * MAX_REQUEST + 2;
}

/* While a flow is open, dfw silently drops what lies outside its window: see docs/limits.md. That
 * hits other connections on its ports, and the RST for a socket that a restarted server has created
 * anew from a SYN cookie. */
static bool is_known_drop(struct series *s, const struct packet *p)
{
	const struct connection *c = current(s);
	const bool restarts = c->mishap == SERVER_RESTARTS || c->mishap == BOTH_RESTART;

	if (!s->flows[p->vm].open)
		return false;
	if (tcp_of(p)->rst)
		return restarts && c->cookie_percent && sender_of(p) == CLIENT;
	return !belongs_to_flow(s, p);
}

/* A burst of drops counts once, since it costs TCP one retransmission. */
static void count_drop(struct series *s, const struct packet *p)
{
	struct connection *c = current(s);

	if (is_known_drop(s, p))
		c->known_drops++;
	if (now_ms < c->last_drop_ms + BURST_MS)
		return;
	c->last_drop_ms = now_ms;
	c->drops++;
}

static void reach_firewall(struct series *s, struct packet *p)
{
	const bool conntrack_passes = passes(CONNTRACK, s, *p);
	const bool passed = s->firewall == DFW ? passes(DFW, s, *p) : conntrack_passes;
	struct connection *c = current(s);

	totals.packets++;
	p->arrive = reach_machine;
	if (passed && tcp_of(p)->syn)
		note_handshake(s, p);
	else if (passed && sender_of(p) == CLIENT && belongs_to_flow(s, p))
		s->flows[p->vm].open = true;
	if (passed) {
		trace(s, p, carry(s, p));
		return;
	}
	trace(s, p, conntrack_passes ? "DROPPED by dfw only" : "dropped");
	if (conntrack_passes)
		c->stricter = true;
	count_drop(s, p);
	p->from_vm = !p->from_vm;
	if (take_from(s->firewall, s, p)) {
		trace(s, p, "sent by dfw");
		c->drops = c->known_drops = 0;
		if (sender_of(p) == SERVER)
			c->reset_by_firewall = true;
		carry(s, p);
	}
}

static void tun_ready(struct socket *tun)
{
	struct packet p = {.from_vm = tun->machine != WIRE, .arrive = reach_firewall};
	ssize_t length;

	while ((length = read(tun->fd, p.bytes, MTU)) > 0) {
		struct series *s = series_of(&p);

		if (!s || (p.from_vm && tun->machine != s->vm))
			continue;
		p.length = length;
		p.vm = s->vm;
		p.connection = current(s);
		if (tcp_of(&p)->syn && sender_of(&p) == CLIENT)
			current(s)->client_isn = ntohl(tcp_of(&p)->seq);
		p.fate = fork_random(&current(s)->fates[sender_of(&p)]);
		carry(s, &p);
	}
}

static void deliver_due_packets(void)
{
	struct packet *p;

	while ((p = STAILQ_FIRST(&delayed[now_ms % MAX_DELAY_MS]))) {
		struct series *s = series_of(p);

		STAILQ_REMOVE_HEAD(&delayed[now_ms % MAX_DELAY_MS], link);
		if (s)
			p->arrive(s, p);
		free(p);
	}
}

/* ---- Clients and servers --------------------------------------------------------------------- */

static struct socket *watch(int fd, enum machine machine, void (*ready)(struct socket *),
			    struct series *s)
{
	struct epoll_event event = {.events = EPOLLIN | EPOLLET, .data.fd = fd};

	if (fd >= MAX_FDS)
		errx(2, "too many sockets");
	sockets[fd] = (struct socket){.fd = fd, .machine = machine, .ready = ready, .series = s};
	if (s) {
		LIST_INSERT_HEAD(&s->sockets, &sockets[fd], link);
		event.events |= EPOLLOUT;
	}
	must(epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event), "epoll_ctl");
	return &sockets[fd];
}

static int bound_socket(enum machine machine, struct sockaddr_in6 address)
{
	int fd;

	must(setns(machines[machine].namespace, CLONE_NEWNET), "setns");
	fd = must(socket(AF_INET6, SOCK_STREAM | SOCK_NONBLOCK, 0), "socket");
	set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
	set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
	set_option(fd, SOL_TCP, TCP_NODELAY, 1);
	set_option(fd, SOL_IP, IP_FREEBIND, 1);
	must(bind(fd, (struct sockaddr *)&address, sizeof(address)), "bind");
	return fd;
}

static void finish(struct socket *end, enum outcome outcome)
{
	struct series *s = end->series;

	if (end == s->client) {
		current(s)->outcome = outcome;
		s->client = NULL;
		s->next_ms = now_ms + current(s)->gap_ms;
	} else if (outcome == HUNG) {
		s->server_hung = true;
	}
	LIST_REMOVE(end, link);
	end->ready = NULL;
	close(end->fd);
}

/* Forgets the connection without a packet, as a machine does that restarts. */
static void forget(struct socket *end, enum outcome outcome)
{
	set_option(end->fd, SOL_TCP, TCP_REPAIR, 1);
	finish(end, outcome);
}

static void abort_connection(struct socket *end)
{
	const struct linger at_once = {.l_onoff = 1};

	must(setsockopt(end->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once)), "SO_LINGER");
	finish(end, ABANDONED);
}

static void forget_all(struct series *s, enum machine machine, enum outcome outcome)
{
	for (struct socket *end = LIST_FIRST(&s->sockets), *next; end; end = next) {
		next = LIST_NEXT(end, link);
		if (end->machine == machine)
			forget(end, outcome);
	}
}

static void fail_over(struct series *s)
{
	current(s)->failed_over = true;
	forget_all(s, s->vm, ABANDONED);
	s->vm = s->vm == VM1 ? VM2 : VM1;
}

/* Handles the errno of a read or write. */
static void handle_error(struct socket *end)
{
	if (errno == ECONNRESET || errno == ECONNREFUSED || errno == EPIPE)
		finish(end, RESET);
	else if (errno == ETIMEDOUT)
		finish(end, HUNG);
	else if (errno != EAGAIN)
		err(2, "series %u", end->series->number);
}

static void client_mishap(struct series *s)
{
	switch (current(s)->mishap) {
	case CLIENT_ABORTS:
		abort_connection(s->client);
		break;
	case CLIENT_RESTARTS:
		forget(s->client, ABANDONED);
		break;
	case BOTH_RESTART:
		forget_all(s, WIRE, ABANDONED);
		forget_all(s, s->vm, ABANDONED);
		break;
	case FAILOVER:
		fail_over(s);
		break;
	case PAUSE:
		s->paused_until_ms = now_ms + current(s)->pause_ms;
		break;
	default:
		break;
	}
}

/* Each byte of a request is the index of its connection, by which the server finds the plan. */
static void send_request(struct socket *client)
{
	struct series *s = client->series;
	const struct connection *c = current(s);
	uint8_t request[MAX_REQUEST];

	memset(request, (int)s->nr_started - 1, c->request_bytes);
	if (send(client->fd, request, c->request_bytes, MSG_NOSIGNAL) < 0) {
		handle_error(client);
		return;
	}
	client->sent += c->request_bytes;
	if (client->sent == c->total_bytes && c->closing == CLIENT_HALF_CLOSES)
		shutdown(client->fd, SHUT_WR);
	if (client->received == c->mishap_offset)
		client_mishap(s);
}

static void client_ready(struct socket *client)
{
	const struct connection *c = current(client->series);
	uint8_t echo[MAX_REQUEST];
	ssize_t length;

	while ((length = read(client->fd, echo, sizeof(echo))) > 0) {
		client->received += length;
		if (client->received == c->total_bytes && c->closing == CLIENT_CLOSES)
			shutdown(client->fd, SHUT_WR);
	}
	if (length == 0)
		finish(client, client->received == c->total_bytes ? COMPLETED : RESET);
	else if (errno != EAGAIN)
		handle_error(client);
	else if (client->received == client->sent && client->sent < c->total_bytes)
		send_request(client);
}

static void server_ready(struct socket *server)
{
	uint8_t request[MAX_REQUEST];
	ssize_t length;

	while ((length = read(server->fd, request, sizeof(request))) > 0) {
		const struct connection *c = &server->series->connections[request[0]];

		server->received += length;
		if (server->received > c->mishap_offset && c->mishap == SERVER_ABORTS) {
			abort_connection(server);
			return;
		}
		if (server->received > c->mishap_offset && c->mishap == SERVER_RESTARTS) {
			forget(server, ABANDONED);
			return;
		}
		if (send(server->fd, request, length, MSG_NOSIGNAL) < 0)
			break;
		if (server->received == c->total_bytes && c->closing == SERVER_CLOSES)
			shutdown(server->fd, SHUT_WR);
	}
	if (length == 0)
		finish(server, COMPLETED);
	else
		handle_error(server);
}

static void listener_ready(struct socket *listener)
{
	struct sockaddr_in6 wire = {};
	socklen_t size = sizeof(wire);
	int fd;

	while ((fd = accept4(listener->fd, (struct sockaddr *)&wire, &size, SOCK_NONBLOCK)) >= 0) {
		struct series *s;

		if (listener->machine == WIRE)
			must(getsockname(fd, (struct sockaddr *)&wire, &size), "getsockname");
		s = series_at(wire.sin6_addr.s6_addr + 12);
		if (s && (listener->machine == WIRE || listener->machine == s->vm)) {
			watch(fd, listener->machine, server_ready, s);
		} else {
			set_option(fd, SOL_TCP, TCP_REPAIR, 1);
			close(fd);
		}
	}
	if (errno != EAGAIN)
		err(2, "accept");
}

static void start_connection(struct series *s)
{
	const enum machine machine = s->vm_role == CLIENT ? s->vm : WIRE;
	const struct connection *c = &s->connections[s->nr_started];
	const struct sockaddr_in6 server = address_of(s, SERVER);
	const int fd = bound_socket(machine, address_of(s, CLIENT));
	int error = 0;

	if (!c->timestamps)
		set_sysctl(machines[machine].timestamps, "0");
	if (connect(fd, (const struct sockaddr *)&server, sizeof(server)) < 0)
		error = errno;
	if (!c->timestamps)
		set_sysctl(machines[machine].timestamps, "1");
	if (error == EADDRNOTAVAIL) { /* the previous connection is still closing */
		close(fd);
		s->next_ms = now_ms + 200;
		return;
	}
	if (error != EINPROGRESS)
		errx(2, "connect: %s", strerror(error));
	s->nr_started++;
	s->deadline_ms = now_ms + DEADLINE_MS;
	s->client = watch(fd, machine, client_ready, s);
	if (c->mishap == CLIENT_GIVES_UP)
		finish(s->client, ABANDONED);
}

/* Starts the next connection when it is due. Returns true if the series is over. */
static bool advance(struct series *s)
{
	if (now_ms > s->deadline_ms) {
		forget_all(s, WIRE, HUNG);
		forget_all(s, s->vm, HUNG);
		return true;
	}
	if (s->client || now_ms < s->next_ms)
		return false;
	if (s->nr_started == s->nr_connections)
		return LIST_EMPTY(&s->sockets);
	start_connection(s);
	return false;
}

/* ---- The comparison -------------------------------------------------------------------------- */

static void print_entry(const struct trace_entry *entry)
{
	char flags[] = "FSRPA";

	for (int bit = 0; flags[bit]; bit++)
		if (!(entry->tcp.th_flags & 1 << bit))
			flags[bit] = '.';
	printf("# %6u ms vm%d %s %s seq %u len %u ack %u: %s\n", entry->ms, entry->vm,
	       entry->sender == CLIENT ? "->" : "<-", flags, ntohl(entry->tcp.seq), entry->bytes,
	       ntohl(entry->tcp.ack_seq), entry->event);
}

static void print_difference(const struct series *pair)
{
	const struct series *s = &pair[DFW];

	printf("# series %u, attempt %u: the VM is the %s\n", s->number, s->id % ATTEMPTS + 1,
	       s->vm_role == CLIENT ? "client" : "server");
	for (uint32_t i = 0; i < s->nr_connections; i++)
		printf("#   %s: %s behind conntrack, %s behind dfw\n",
		       mishap_names[s->connections[i].mishap],
		       outcome_names[pair[CONNTRACK].connections[i].outcome],
		       outcome_names[s->connections[i].outcome]);
	if (s->server_hung)
		printf("#   a server hung behind dfw\n");
	for (uint32_t i = 0; i < s->nr_traced; i++)
		print_entry(&s->trace[i]);
}

static enum finding compare(const struct series *pair)
{
	const bool server_is_worse = pair[DFW].server_hung && !pair[CONNTRACK].server_hung;
	enum finding finding = AS_GOOD;

	for (uint32_t i = 0; i < pair->nr_connections; i++) {
		const struct connection *c = &pair[DFW].connections[i];
		const bool is_worse = c->outcome < pair[CONNTRACK].connections[i].outcome;
		const bool was_reset = is_worse && c->outcome == RESET && c->reset_by_firewall;

		if (!is_worse && !server_is_worse)
			continue;
		if ((was_reset && c->rival_handshake) || c->known_drops > MAX_LOSSES)
			return KNOWN_LIMIT;
		if (c->stricter && (was_reset || c->drops > MAX_LOSSES))
			return DIFFERENCE;
		finding = CHANCE;
	}
	return finding;
}

/* Counts a series that is over. Returns true if it must be repeated. */
static bool evaluate(const struct series *pair)
{
	const uint32_t attempt = pair->id % ATTEMPTS;
	enum finding finding = compare(pair);

	for (uint32_t i = 0; attempt == 0 && i < pair->nr_connections; i++) {
		totals.outcomes[CONNTRACK][pair[CONNTRACK].connections[i].outcome]++;
		totals.outcomes[DFW][pair[DFW].connections[i].outcome]++;
	}
	if (finding == DIFFERENCE && totals.printed++ < MAX_PRINTED)
		print_difference(pair);
	if (finding == DIFFERENCE && attempt + 1 < ATTEMPTS)
		return true;
	if (finding == AS_GOOD && attempt > 0)
		finding = CHANCE;
	totals.findings[finding]++;
	return false;
}

static struct series *start_pair(uint32_t id)
{
	pairs[id] = allocate(FIREWALLS, sizeof(struct series));
	plan_series(&pairs[id][CONNTRACK], id, CONNTRACK);
	plan_series(&pairs[id][DFW], id, DFW);
	return pairs[id];
}

/* Advances the running series, and starts a few new ones. Returns false when all are over. */
static bool tick(uint32_t *next_number, long *connections_left, uint32_t max_starts)
{
	static struct series *running[PARALLEL_SERIES];
	bool busy = *connections_left > 0;

	for (size_t i = 0; i < PARALLEL_SERIES; i++) {
		struct series *pair = running[i];
		bool conntrack_over, dfw_over;

		if (!pair && max_starts && *connections_left > 0) {
			pair = running[i] = start_pair(*next_number * ATTEMPTS);
			++*next_number;
			*connections_left -= pair->nr_connections;
			max_starts--;
		}
		if (!pair)
			continue;
		busy = true;
		conntrack_over = advance(&pair[CONNTRACK]);
		dfw_over = advance(&pair[DFW]);
		if (conntrack_over && dfw_over) {
			pairs[pair->id] = running[i] = NULL;
			if (evaluate(pair))
				running[i] = start_pair(pair->id + 1);
			free(pair);
		}
	}
	return busy;
}

/* The network's clock takes each millisecond in turn. While it lags, no new series starts. */
static void run(uint32_t number, long connections)
{
	static struct epoll_event events[MAX_FDS];

	for (now_ms = clock_ms();; now_ms++) {
		const bool lags = clock_ms() > now_ms + TICK_MS;
		int count;

		if (clock_ms() < now_ms)
			usleep(4000);
		if (now_ms % TICK_MS == 0 && !tick(&number, &connections, lags ? 0 : 12))
			return;
		deliver_due_packets();
		while ((count = epoll_wait(epoll, events, MAX_FDS, 0)) > 0)
			for (int i = 0; i < count; i++) {
				struct socket *socket = &sockets[events[i].data.fd];

				if (socket->ready)
					socket->ready(socket);
			}
	}
}

/* ---- Setup ----------------------------------------------------------------------------------- */

static int enter(const char *namespace)
{
	const int fd = must(open(namespace, O_RDONLY), namespace);

	must(setns(fd, CLONE_NEWNET), namespace);
	return fd;
}

/* Attaches to a tun or tap device, and waits for its carrier. */
static int open_device(const char *prefix, int number, short type)
{
	const int fd = must(open("/dev/net/tun", O_RDWR | O_NONBLOCK), "/dev/net/tun");
	const int control = must(socket(AF_INET, SOCK_DGRAM, 0), "socket");
	struct ifreq request = {.ifr_flags = (short)(type | IFF_NO_PI)};

	snprintf(request.ifr_name, sizeof(request.ifr_name), "%s%d", prefix, number);
	must(ioctl(fd, TUNSETIFF, &request), request.ifr_name);
	do {
		usleep(10000);
		must(ioctl(control, SIOCGIFFLAGS, &request), request.ifr_name);
	} while (!(request.ifr_flags & IFF_RUNNING));
	close(control);
	return fd;
}

static void open_machine(enum machine m, const char *namespace)
{
	const struct sockaddr_in6 any = {.sin6_family = AF_INET6, .sin6_port = htons(SERVER_PORT)};
	int listener;

	machines[m].namespace = enter(namespace);
	machines[m].tun = open_device("tun", 0, IFF_TUN);
	machines[m].syncookies =
		must(open("/proc/sys/net/ipv4/tcp_syncookies", O_WRONLY), "sysctl");
	machines[m].timestamps =
		must(open("/proc/sys/net/ipv4/tcp_timestamps", O_WRONLY), "sysctl");
	listener = bound_socket(m, any);
	must(listen(listener, SOMAXCONN), "listen");
	watch(listener, m, listener_ready, NULL);
	watch(machines[m].tun, m, tun_ready, NULL);
}

static void open_firewall(enum firewall firewall, const char *namespace)
{
	close(enter(namespace));
	for (int vm = VM1; vm <= VM2; vm++) {
		taps[firewall][vm][false] = open_device("up", vm, IFF_TAP);
		taps[firewall][vm][true] = open_device("tap", vm, IFF_TAP);
	}
}

int main(int argc, char **argv)
{
	uint32_t first, connections;

	if (argc != 4 + MACHINES + FIREWALLS)
		errx(2, "usage: connections SEED FIRST_SERIES CONNECTIONS NAMESPACE...");
	seed = strtoul(argv[1], NULL, 0);
	first = strtoul(argv[2], NULL, 0);
	connections = strtoul(argv[3], NULL, 0);
	setlinebuf(stdout);
	max_series = (first + connections) * ATTEMPTS;
	pairs = allocate(max_series, sizeof(struct series *));
	epoll = must(epoll_create1(0), "epoll_create1");
	for (int ms = 0; ms < MAX_DELAY_MS; ms++)
		STAILQ_INIT(&delayed[ms]);
	for (int m = 0; m < MACHINES; m++)
		open_machine(m, argv[4 + m]);
	for (int firewall = 0; firewall < FIREWALLS; firewall++)
		open_firewall(firewall, argv[4 + MACHINES + firewall]);

	run(first, connections);

	for (int outcome = 0; outcome < OUTCOMES; outcome++)
		printf("# %s: %u behind conntrack, %u behind dfw\n", outcome_names[outcome],
		       totals.outcomes[CONNTRACK][outcome], totals.outcomes[DFW][outcome]);
	printf("# %u packets, %u series worse by chance, %u by a known limit, %u differences\n",
	       totals.packets, totals.findings[CHANCE], totals.findings[KNOWN_LIMIT],
	       totals.findings[DIFFERENCE]);
	if (totals.outcomes[CONNTRACK][COMPLETED] < connections / 2)
		errx(2, "too few connections complete behind conntrack");
	/* Both are rare, so a common fault of dfw cannot hide among them. */
	if (totals.findings[CHANCE] + totals.findings[KNOWN_LIMIT] > 10 + connections / 500)
		errx(1, "too many series are worse behind dfw");
	return totals.findings[DIFFERENCE] ? EXIT_FAILURE : EXIT_SUCCESS;
}
