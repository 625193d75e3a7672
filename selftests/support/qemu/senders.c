// SPDX-License-Identifier: GPL-2.0
/*
 * senders ROUNDS CPUS [PINS]: threads of three priorities preempt each other on CPU 0 while they
 * send frames into the taps up0, tap1 and tap2. Each thread sends all kinds of frames, so they
 * share vports, rules and flows. The most urgent one sends ROUNDS frames. With 2 CPUS, one more
 * thread sends on CPU 1. With PINS, the least urgent thread also collects flows, as dfwsyncd does.
 *
 * Prints a line for each kind: vport, direction, expected reason, frames sent and arrived, name.
 * A rejected frame has arrived if its answer has. real_time.guest has the policy.
 */
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <linux/if_tun.h>

#include <dfw/exchange.h>

enum station { WIRE, VM1, VM2, STATIONS };
enum port { ANY_PORT, DENIED = 7001, ALLOWED, REJECTED, CALLER = 40000 };

#define FIRST_SEQ     1000
#define PAYLOAD_BYTES 16

static struct kind {
	const char *name;
	const char *reason;
	enum station from, to;
	uint8_t protocol;
	uint16_t source, destination;
	uint8_t flags; /* TCP's */
	atomic_long sent, arrived;
} kinds[] = {
#define KIND(...) {__VA_ARGS__, 0, 0}
	KIND("SYN", "passed", VM1, WIRE, IPPROTO_TCP, CALLER, ALLOWED, TH_SYN),
	KIND("SYN,ACK", "passed", WIRE, VM1, IPPROTO_TCP, ALLOWED, CALLER, TH_SYN | TH_ACK),
#define HANDSHAKE 2
	KIND("TCP", "passed", VM1, WIRE, IPPROTO_TCP, CALLER, ALLOWED, TH_ACK),
	KIND("TCP back", "passed", WIRE, VM1, IPPROTO_TCP, ALLOWED, CALLER, TH_ACK),
	KIND("UDP", "passed", VM1, WIRE, IPPROTO_UDP, CALLER, ALLOWED, 0),
	KIND("UDP back", "passed", WIRE, VM1, IPPROTO_UDP, ALLOWED, CALLER, 0),
	KIND("new UDP", "passed", VM2, WIRE, IPPROTO_UDP, ANY_PORT, ALLOWED, 0),
	KIND("denied UDP", "default", VM1, WIRE, IPPROTO_UDP, ANY_PORT, DENIED, 0),
	KIND("denied TCP", "default", VM2, WIRE, IPPROTO_TCP, ANY_PORT, DENIED, TH_SYN),
	KIND("denied UDP in", "default", WIRE, VM1, IPPROTO_UDP, ANY_PORT, DENIED, 0),
	KIND("rejected UDP", "rejected", VM1, WIRE, IPPROTO_UDP, ANY_PORT, REJECTED, 0),
	KIND("rejected TCP", "rejected", VM2, WIRE, IPPROTO_TCP, ANY_PORT, REJECTED, TH_SYN),
};
#define KINDS (sizeof(kinds) / sizeof(kinds[0]))

/* The IP header's identifier is the kind's number plus 1. dfw's answers have 0 there. */
struct frame {
	uint16_t padding;
	struct ethhdr ethernet;
	struct iphdr ip;
	union {
		struct tcphdr tcp;
		struct udphdr udp;
		uint8_t capacity[128];
	};
};

#define FRAME_START(frame) ((char *)&(frame) + offsetof(struct frame, ethernet))

static int taps[STATIONS], exchange = -1;
static atomic_bool over;

static uint32_t address_of(enum station station)
{
	return htonl(0x0a000000 + (station == WIRE ? 254 : station));
}

static uint16_t checksum(uint32_t sum, const void *data, size_t bytes)
{
	for (size_t i = 0; i < bytes; i += 2)
		sum += (uint32_t)((const uint8_t *)data)[i] << 8 | ((const uint8_t *)data)[i + 1];
	while (sum >> 16)
		sum = (sum >> 16) + (sum & 0xffff);
	return htons((uint16_t)~sum);
}

static void send_kind(struct kind *kind)
{
	const bool tcp = kind->protocol == IPPROTO_TCP, syn = kind->flags & TH_SYN;
	const long number = kind->sent++;
	const uint16_t bytes =
		(tcp ? sizeof(struct tcphdr) : sizeof(struct udphdr)) + (syn ? 0 : PAYLOAD_BYTES);
	struct frame frame = {
		.ethernet = {{2, 0, 0, 0, 1, kind->to},
			     {2, 0, 0, 0, 1, kind->from},
			     htons(ETH_P_IP)},
		.ip = {.version = 4,
		       .ihl = 5,
		       .tot_len = htons(sizeof(frame.ip) + bytes),
		       .id = htons(kind - kinds + 1),
		       .ttl = 64,
		       .protocol = kind->protocol,
		       .saddr = address_of(kind->from),
		       .daddr = address_of(kind->to)},
	};
	uint16_t sum;

	frame.ip.check = checksum(0, &frame.ip, sizeof(frame.ip));
	frame.udp.source = htons(kind->source ?: 20000 + number % 500);
	frame.udp.dest = htons(kind->destination);
	if (tcp) {
		frame.tcp.seq = htonl(FIRST_SEQ + !syn);
		frame.tcp.ack_seq = htonl(kind->flags & TH_ACK ? FIRST_SEQ + 1 : 0);
		frame.tcp.doff = sizeof(frame.tcp) / 4;
		frame.tcp.th_flags = kind->flags;
		frame.tcp.window = htons(8192);
	} else {
		frame.udp.len = htons(bytes);
	}
	sum = checksum(kind->protocol + bytes, &frame.ip.saddr, 2 * sizeof(frame.ip.saddr) + bytes);
	if (tcp)
		frame.tcp.check = sum;
	else
		frame.udp.check = sum;
	if (write(taps[kind->from], FRAME_START(frame), ETH_HLEN + sizeof(frame.ip) + bytes) < 0)
		err(2, "cannot send %s", kind->name);
}

/* Is this dfw's answer to a frame of the kind? */
static bool answers(const struct frame *frame, const struct kind *kind)
{
	return kind->destination == REJECTED && frame->ip.daddr == address_of(kind->from) &&
	       (kind->protocol == IPPROTO_TCP
			? frame->ip.protocol == IPPROTO_TCP && frame->tcp.source == htons(REJECTED)
			: frame->ip.protocol == IPPROTO_ICMP &&
				  !checksum(0, frame->capacity, ntohs(frame->ip.tot_len) - 20U));
}

static void receive_at(enum station station)
{
	struct frame frame;

	while (read(taps[station], FRAME_START(frame), sizeof(frame) - sizeof(frame.padding)) > 0) {
		if (frame.ethernet.h_proto != htons(ETH_P_IP) ||
		    frame.ip.daddr != address_of(station))
			continue;
		for (size_t i = 0; i < KINDS; i++)
			if (ntohs(frame.ip.id) == i + 1 ||
			    (!frame.ip.id && answers(&frame, &kinds[i])))
				kinds[i].arrived++;
	}
}

static void send_and_receive(struct kind *kind)
{
	send_kind(kind);
	receive_at(kind->destination == REJECTED ? kind->from : kind->to);
}

/* ---- Collecting flows ------------------------------------------------------------------------ */

#define COLLECTED 32

static int open_pin(const char *pins, const char *name)
{
	char path[PATH_MAX];
	int fd;

	snprintf(path, sizeof(path), "%s/%s", pins, name);
	fd = bpf_obj_get(path);
	if (fd < 0)
		err(2, "%s", path);
	return fd;
}

/* Fills in requests for the two flows of VM1 that all threads use. */
static void prepare_exchange(const char *pins)
{
	struct dfw_exchange *requests = mmap(NULL, COLLECTED * sizeof(*requests), PROT_WRITE,
					     MAP_SHARED, open_pin(pins, "exchange"), 0);

	if (requests == MAP_FAILED)
		err(2, "mmap");
	for (int i = 0; i < COLLECTED; i++) {
		requests[i] = (struct dfw_exchange){
			.op = DFW_EXCHANGE_COLLECT,
			.key = {.local.bytes = {[10] = 0xff, 0xff, 10, 0, 0, VM1},
				.remote.bytes = {[10] = 0xff, 0xff, 10, 0, 0, 254},
				.local_port = CALLER,
				.remote_port = ALLOWED,
				.protocol = i % 2 ? IPPROTO_TCP : IPPROTO_UDP},
		};
	}
	exchange = open_pin(pins, "programs/exchange");
}

static void collect(void)
{
	struct dfw_exchange_request packet[8] = {{.slot = 0, .nr = COLLECTED}};
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = packet, .data_size_in = sizeof(packet));

	if (bpf_prog_test_run_opts(exchange, &options) < 0 || !options.retval)
		errx(2, "no flow is collected");
}

/* ---- Threads --------------------------------------------------------------------------------- */

struct sender {
	size_t cpu;
	int priority; /* 0: not a real-time thread */
	unsigned int pause_us;
	long rounds; /* 0: until another thread has ended */
	pthread_t thread;
};

static void *run_sender(void *data)
{
	const struct sender *sender = data;
	const struct sched_param priority = {.sched_priority = sender->priority};
	unsigned int seed = sender->pause_us + sender->cpu;
	cpu_set_t cpus;

	CPU_ZERO(&cpus);
	CPU_SET(sender->cpu, &cpus);
	if (sched_setaffinity(0, sizeof(cpus), &cpus) < 0 ||
	    (sender->priority && pthread_setschedparam(pthread_self(), SCHED_FIFO, &priority)))
		errx(2, "cannot place a thread");
	for (long round = 1; !over; round++) {
		send_and_receive(&kinds[HANDSHAKE + rand_r(&seed) % (KINDS - HANDSHAKE)]);
		if (sender->pause_us)
			usleep(sender->pause_us);
		else if (exchange >= 0 && sender->cpu == 0 && round % 8 == 0)
			collect();
		if (round == sender->rounds)
			over = true;
	}
	return NULL;
}

static int open_tap(const char *name)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
	int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);

	snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", name);
	if (fd < 0 || ioctl(fd, TUNSETIFF, &request) < 0)
		err(2, "%s", name);
	return fd;
}

/* A bridge's port forwards only some time after its tap was opened. */
static void await_forwarding(const char *name)
{
	char path[PATH_MAX], state = 0;

	snprintf(path, sizeof(path), "/sys/class/net/%s/brport/state", name);
	while (state != '3') {
		int fd = open(path, O_RDONLY);

		if (fd < 0 || read(fd, &state, 1) != 1)
			err(2, "%s", path);
		close(fd);
		usleep(10000);
	}
}

int main(int argc, char **argv)
{
	static const char *const devices[] = {"up0", "tap1", "tap2"};
	struct sender senders[] = {
		{.cpu = 0},
		{.cpu = 0, .priority = 10, .pause_us = 700},
		{.cpu = 0, .priority = 20, .pause_us = 300, .rounds = argc > 1 ? atol(argv[1]) : 0},
		{.cpu = 1},
	};
	size_t nr;

	if (argc < 3)
		errx(2, "usage: senders ROUNDS CPUS [PINS]");
	nr = atoi(argv[2]) > 1 ? 4 : 3;
	for (int i = 0; i < STATIONS; i++)
		taps[i] = open_tap(devices[i]);
	for (int i = 0; i < STATIONS; i++)
		await_forwarding(devices[i]);
	if (argc > 3)
		prepare_exchange(argv[3]);
	for (size_t i = 0; i < KINDS; i++)
		send_and_receive(&kinds[i]);
	for (size_t i = 0; i < nr; i++)
		if (pthread_create(&senders[i].thread, NULL, run_sender, &senders[i]))
			errx(2, "no thread");
	for (size_t i = 0; i < nr; i++)
		pthread_join(senders[i].thread, NULL);
	for (int i = 0; i < STATIONS; i++)
		receive_at(i);
	for (const struct kind *kind = kinds; kind < kinds + KINDS; kind++)
		printf("vm%d %s %s %ld %ld %s\n", kind->from ?: kind->to, kind->from ? "out" : "in",
		       kind->reason, kind->sent, kind->arrived, kind->name);
	return 0;
}
