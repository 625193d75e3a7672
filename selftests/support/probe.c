// SPDX-License-Identifier: GPL-2.0
/*
 * Traffic between two network namespaces, judged at the receiver. See shapes_lib.sh.
 *
 * probe open|filtered|shut FROM TO ADDRESS[,FORGED]..
 *     sends from FROM to each ADDRESS of TO. Port 7000 is the allowed one, 7001 is dropped and 7002
 *     rejected. A datagram to 7000 has the source FORGED. "open": everything must arrive.
 *     "filtered": only the allowed traffic. "shut": no datagram. Prints the first failure.
 * probe cable SPACE DEVICE SPACE DEVICE
 *     joins two new taps as QEMU joins a tap to a virtio card, with offloads. The first DEVICE may
 *     be the path of a macvtap.
 * probe pass SPACE DEVICE
 *     attaches a program that ends with TC_ACT_OK to both tcx hooks of the device.
 * probe xdp SPACE DEVICE
 *     keeps an XDP program that passes all on the device, until it is killed.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/udp.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <linux/bpf.h>
#include <linux/if_link.h>
#include <linux/if_tun.h>

#define ALLOWED	     "7000"
#define DROPPED	     "7001"
#define REJECTED     "7002"
#define TIMEOUT_MS   30000 /* it only catches hangs */
#define STREAM_BYTES (256 * 1024)

static const char *sender, *receiver, *address;
static int family;
static char data[1 << 17];

static void must(bool holds, const char *failure)
{
	if (holds)
		return;
	printf("%s: %s (%s)\n", address ? address : "probe", failure, strerror(errno));
	exit(1);
}

static void enter(const char *space)
{
	char path[256];
	int fd;

	snprintf(path, sizeof(path), "/run/netns/%s", space);
	fd = open(path, O_RDONLY);
	must(fd >= 0 && setns(fd, CLONE_NEWNET) == 0, "no such namespace");
	close(fd);
}

static struct addrinfo *endpoint(const char *host, const char *port)
{
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_PASSIVE,
				       .ai_family = family};
	struct addrinfo *found;

	must(getaddrinfo(host, port, &hints, &found) == 0, "not an address");
	return found;
}

static void set_option(int fd, int level, int option, int value)
{
	must(setsockopt(fd, level, option, &value, sizeof(value)) == 0, "setsockopt");
}

static int server(int type, const char *port)
{
	const struct addrinfo *own = endpoint(NULL, port);
	int fd;

	enter(receiver);
	fd = socket(family, type | SOCK_NONBLOCK, 0);
	set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
	if (family == AF_INET6)
		set_option(fd, SOL_IPV6, IPV6_V6ONLY, 1);
	must(bind(fd, own->ai_addr, own->ai_addrlen) == 0, "bind");
	must(type != SOCK_STREAM || listen(fd, 1) == 0, "listen");
	return fd;
}

/* A client of UDP sends one datagram at once. */
static int client(int type, const char *port, const char *source)
{
	const struct addrinfo *peer = endpoint(address, port), *own = endpoint(source, "0");
	int fd;

	enter(sender);
	fd = socket(family, type | SOCK_NONBLOCK, 0);
	if (source)
		set_option(fd, SOL_IP, IP_TRANSPARENT, 1);
	must(bind(fd, own->ai_addr, own->ai_addrlen) == 0, "bind");
	must(connect(fd, peer->ai_addr, peer->ai_addrlen) == 0 || errno == EINPROGRESS, "connect");
	must(type != SOCK_DGRAM || send(fd, data, 1, 0) == 1, "send");
	return fd;
}

static bool ready(int fd, short events, int ms)
{
	return poll(&(struct pollfd){fd, events, 0}, 1, ms) == 1;
}

/* ---- Allowed traffic ------------------------------------------------------------------------- */

/* Sends until a datagram arrives: the first ones may only find the neighbour. */
static bool delivers(int from, int to, size_t bytes, size_t expected)
{
	struct sockaddr_storage peer;

	for (int ms = 0; ms < TIMEOUT_MS; ms += 200) {
		socklen_t length = sizeof(peer);

		send(from, data, bytes, 0);
		while (ready(to, POLLIN, 200))
			if (recvfrom(to, data, sizeof(data), 0, (void *)&peer, &length) ==
			    (ssize_t)expected)
				return connect(to, (void *)&peer, length) == 0;
	}
	return false;
}

static void exchange_datagrams(void)
{
	const int to = server(SOCK_DGRAM, ALLOWED), from = client(SOCK_DGRAM, ALLOWED, NULL);

	must(delivers(from, to, 100, 100) && delivers(to, from, 101, 101), "UDP does not pass");
	must(delivers(from, to, 9000, 9000) && delivers(to, from, 9001, 9001),
	     "fragments do not pass");
	set_option(from, SOL_UDP, UDP_SEGMENT, 1000);
	/* Linux 6.1 refuses to send this on a device without checksum offload. */
	if (send(from, data, 5500, 0) >= 0 || errno != EIO)
		must(delivers(from, to, 5500, 500), "segmented UDP does not pass");
	close(from);
	close(to);
}

static void stream(int from, int to)
{
	size_t sent = 0, received = 0;

	while (received < STREAM_BYTES) {
		struct pollfd ends[] = {{from, sent < STREAM_BYTES ? POLLOUT : 0, 0},
					{to, POLLIN, 0}};
		ssize_t bytes;

		must(poll(ends, 2, TIMEOUT_MS) > 0, "TCP stands still");
		must(!((ends[0].revents | ends[1].revents) & (POLLERR | POLLHUP)), "TCP is reset");
		bytes = send(from, data, sent < STREAM_BYTES ? 32768 : 0, MSG_NOSIGNAL);
		sent += bytes > 0 ? (size_t)bytes : 0;
		bytes = recv(to, data, sizeof(data), 0);
		received += bytes > 0 ? (size_t)bytes : 0;
	}
}

static void exchange_streams(void)
{
	const int limiter = server(SOCK_STREAM, ALLOWED), from = client(SOCK_STREAM, ALLOWED, NULL);
	int to;

	must(ready(limiter, POLLIN, TIMEOUT_MS), "TCP does not connect");
	to = accept4(limiter, NULL, NULL, SOCK_NONBLOCK);
	stream(from, to);
	stream(to, from);
	close(limiter);
}

/* ---- Denied traffic -------------------------------------------------------------------------- */

/* Whether a raw socket of TCP has a segment for a denied port. */
static bool has_denied_segment(int raw, int ms)
{
	while (ready(raw, POLLIN, ms) && recv(raw, data, sizeof(data), 0) > 0) {
		const char *header = data + (family == AF_INET ? (data[0] & 15) * 4 : 0);
		uint16_t port;

		memcpy(&port, header + 2, sizeof(port));
		if (ntohs(port) == atoi(DROPPED) || ntohs(port) == atoi(REJECTED))
			return true;
	}
	return false;
}

static bool has_size(int fd, ssize_t bytes, int ms)
{
	while (ready(fd, POLLIN, ms))
		if (recv(fd, data, sizeof(data), 0) == bytes)
			return true;
	return false;
}

/* An allowed datagram follows the denied packets on their way. Its arrival ends the wait. */
static void send_denied(bool open, const char *forged)
{
	const int ms = open ? TIMEOUT_MS : 0;
	const int dropped = server(SOCK_DGRAM, DROPPED), rejected = server(SOCK_DGRAM, REJECTED);
	const int allowed = server(SOCK_DGRAM, ALLOWED), limiter = server(SOCK_STREAM, REJECTED);
	const int raw = socket(family, SOCK_RAW | SOCK_NONBLOCK, IPPROTO_TCP);
	const int refused = client(SOCK_STREAM, REJECTED, NULL);
	const int silent = client(SOCK_STREAM, DROPPED, NULL);
	int last;

	client(SOCK_DGRAM, DROPPED, NULL);
	client(SOCK_DGRAM, REJECTED, NULL);
	if (forged) {
		must(send(client(SOCK_DGRAM, ALLOWED, forged), data, 66, 0) == 66, "send");
		must(!open || has_size(allowed, 66, ms), "the forged source does not arrive");
	}
	last = client(SOCK_DGRAM, ALLOWED, NULL);
	must(send(last, data, 77, 0) == 77, "send");
	for (ssize_t bytes = 0; bytes != 77;) {
		must(ready(allowed, POLLIN, TIMEOUT_MS), "UDP does not pass");
		bytes = recv(allowed, data, sizeof(data), 0);
		must(bytes != 66, "the forged source arrives");
	}
	must(ready(refused, POLLOUT, TIMEOUT_MS), "TCP is neither accepted nor rejected");
	must(ready(dropped, POLLIN, ms) == open && ready(rejected, POLLIN, ms) == open,
	     open ? "UDP does not arrive at all ports" : "denied UDP arrives");
	must(has_denied_segment(raw, ms) == open,
	     open ? "TCP does not arrive at all ports" : "denied TCP arrives");
	close(silent);
	close(limiter);
}

/* Nothing can follow on a blocked way. The caller checks that these datagrams were counted. */
static void send_in_vain(void)
{
	const int to = server(SOCK_DGRAM, ALLOWED);

	client(SOCK_DGRAM, ALLOWED, NULL);
	must(!ready(to, POLLIN, 100), "UDP arrives");
}

/* ---- A cable --------------------------------------------------------------------------------- */

static int open_tap(const char *space, const char *name)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
	int fd;

	enter(space);
	fd = open(name[0] == '/' ? name : "/dev/net/tun", O_RDWR | O_NONBLOCK);
	snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", name);
	must(fd >= 0 && ioctl(fd, TUNSETIFF, &request) == 0 &&
		     ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6) == 0,
	     "no tap");
	return fd;
}

/* Ends when a device is deleted. */
static int run_cable(char **names)
{
	struct pollfd taps[] = {{open_tap(names[0], names[1]), POLLIN, 0},
				{open_tap(names[2], names[3]), POLLIN, 0}};

	puts("ready");
	fflush(stdout);
	/* A tap that is down polls as an error. */
	while (poll(taps, 2, 100) >= 0) {
		for (int i = 0; i < 2; i++) {
			const ssize_t bytes = read(taps[i].fd, data, sizeof(data));

			if (bytes < 0 && errno == EBADFD)
				return 0;
			if (bytes > 0 ? write(taps[!i].fd, data, (size_t)bytes) < 0
				      : taps[i].revents & POLLERR)
				usleep(10000);
		}
	}
	return 1;
}

/* ---- Another program ------------------------------------------------------------------------- */

static unsigned int load_verdict(enum bpf_prog_type type, int verdict)
{
	const struct bpf_insn code[] = {{.code = BPF_ALU64 | BPF_MOV, .imm = verdict},
					{.code = BPF_JMP | BPF_EXIT}};
	union bpf_attr load;

	memset(&load, 0, sizeof(load));
	load.prog_type = type;
	load.insn_cnt = 2;
	load.insns = (uintptr_t)code;
	load.license = (uintptr_t)"GPL";
	return (unsigned int)syscall(SYS_bpf, BPF_PROG_LOAD, &load, sizeof(load));
}

static int hold_xdp(const char *space, const char *device)
{
	union bpf_attr link;

	enter(space);
	memset(&link, 0, sizeof(link));
	link.link_create.prog_fd = load_verdict(BPF_PROG_TYPE_XDP, XDP_PASS);
	link.link_create.target_ifindex = if_nametoindex(device);
	link.link_create.attach_type = BPF_XDP;
	link.link_create.flags = XDP_FLAGS_SKB_MODE;
	must(syscall(SYS_bpf, BPF_LINK_CREATE, &link, sizeof(link)) >= 0, "no XDP");
	return pause();
}

static int attach_passing(const char *space, const char *device)
{
	const unsigned int program = load_verdict(BPF_PROG_TYPE_SCHED_CLS, 0);

	enter(space);
	/* BPF_TCX_INGRESS and BPF_TCX_EGRESS, which the headers of Linux 6.1 lack. */
	for (unsigned int side = 46; side <= 47; side++) {
		union bpf_attr attach;

		memset(&attach, 0, sizeof(attach));
		attach.target_fd = if_nametoindex(device);
		attach.attach_bpf_fd = program;
		attach.attach_type = side;
		must(syscall(SYS_bpf, BPF_PROG_ATTACH, &attach, sizeof(attach)) == 0, "no tcx");
	}
	return 0;
}

int main(int argc, char **argv)
{
	if (argc == 6 && strcmp(argv[1], "cable") == 0)
		return run_cable(argv + 2);
	if (argc == 4 && strcmp(argv[1], "pass") == 0)
		return attach_passing(argv[2], argv[3]);
	if (argc == 4 && strcmp(argv[1], "xdp") == 0)
		return hold_xdp(argv[2], argv[3]);
	must(argc >= 5, "too few arguments");
	sender = argv[2];
	receiver = argv[3];
	for (int i = 4; i < argc; i++) {
		char *forged = argv[i];

		address = strsep(&forged, ",");
		family = strchr(address, ':') ? AF_INET6 : AF_INET;
		if (strcmp(argv[1], "shut") == 0) {
			send_in_vain();
			continue;
		}
		exchange_datagrams();
		exchange_streams();
		send_denied(strcmp(argv[1], "open") == 0, forged);
	}
	return 0;
}
