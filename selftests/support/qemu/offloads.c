// SPDX-License-Identifier: GPL-2.0
/*
 * Sends packets with offload metadata, for datapath/offload.sh and datapath/offload_guests.sh.
 *
 * offloads TAP PORT SHAPE START FIELD GSO_TYPE [OUTER_TRANSPORT INNER_NETWORK]
 *	Writes a datagram from that UDP port of VM 1 to port 7000 of the wire into the tap, as QEMU
 *	would. The numbers go into its virtio-net header. SHAPE is udp, udp6, padded, vxlan or gre.
 *	The exit status is 77 if the kernel refuses the header.
 * offloads ADDRESS
 *	Sends ten datagrams to port 7000 with UDP segmentation offload.
 */
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/udp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <unistd.h>

#include <linux/if_tun.h>
#include <linux/virtio_net.h>

#include "selftests/support/native_bpf/frames.h"

#define SEGMENT_BYTES	   400
#define PAYLOAD_BYTES	   1000
#define EXIT_REFUSED	   77
#define TUN_UDP_TUNNEL_GSO 0x80 /* TUN_F_UDP_TUNNEL_GSO of Linux 6.17 */

/* struct virtio_net_hdr_v1_hash_tunnel of Linux 6.17. Older kernels ignore its end. */
struct tunnel_header {
	struct virtio_net_hdr base;
	uint8_t unused[10];
	uint16_t outer_transport;
	uint16_t inner_network;
};

static const struct side vm = {{2, 0, 0, 0, 0x77, 1}, {10, 77, 0, 1}, {0xfd, 0x77, [15] = 1}};
static const struct side wire = {
	{2, 0, 0, 0, 0x77, 0xfe}, {10, 77, 0, 254}, {0xfd, 0x77, [15] = 0xfe}};

static struct frame datagram(const char *shape, uint16_t port)
{
	struct frame frame = frame_ip(&vm, &wire, strcmp(shape, "udp6") == 0, IPPROTO_UDP);

	if (strcmp(shape, "vxlan") == 0) {
		const struct tcp_fields tcp = {.flags = TH_ACK, .bytes = PAYLOAD_BYTES};
		struct frame inner = frame_ip(&vm, &wire, false, IPPROTO_TCP);

		frame_tcp(&inner, &tcp);
		frame_done(&inner);
		frame_udp(&frame, port, 7000, 8 + inner.len);
		memcpy(frame.bytes + frame.len - inner.len, inner.bytes, inner.len);
	} else if (strcmp(shape, "gre") == 0) {
		frame = frame_ip(&vm, &wire, false, IPPROTO_GRE);
		frame_add(&frame, NULL, PAYLOAD_BYTES);
	} else {
		frame_udp(&frame, port, 7000, PAYLOAD_BYTES);
	}
	frame_done(&frame);
	if (strcmp(shape, "padded") == 0)
		frame_add(&frame, NULL, 8);
	return frame;
}

static int open_tap(const char *name)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
	const int header_bytes = sizeof(struct tunnel_header);
	int fd = open("/dev/net/tun", O_RDWR);

	snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", name);
	if (fd < 0 || ioctl(fd, TUNSETIFF, &request) < 0 ||
	    ioctl(fd, TUNSETVNETHDRSZ, &header_bytes) < 0)
		err(1, "%s", name);
	return fd;
}

static uint16_t number(const char *text)
{
	return (uint16_t)strtoul(text, NULL, 0);
}

static void write_to_tap(int argc, char **argv)
{
	struct frame frame = datagram(argv[3], number(argv[2]));
	struct tunnel_header header = {.base.flags = VIRTIO_NET_HDR_F_NEEDS_CSUM};
	const struct iovec parts[] = {{&header, sizeof(header)}, {frame.bytes, frame.len}};
	int fd = open_tap(argv[1]);

	header.base.csum_start = number(argv[4]);
	header.base.csum_offset = number(argv[5]);
	header.base.gso_type = (uint8_t)number(argv[6]);
	if (header.base.gso_type)
		header.base.gso_size = SEGMENT_BYTES;
	if (argc == 9) {
		header.outer_transport = number(argv[7]);
		header.inner_network = number(argv[8]);
		if (ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4 | TUN_UDP_TUNNEL_GSO) < 0)
			err(EXIT_REFUSED, "tunnel offload");
	}
	if (writev(fd, parts, 2) < 0)
		err(errno == EINVAL ? EXIT_REFUSED : 1, "write");
}

static void send_segmented(const char *address)
{
	static const char payload[10 * SEGMENT_BYTES];
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_DGRAM};
	const int size = SEGMENT_BYTES;
	struct addrinfo *to;
	int fd;

	if (getaddrinfo(address, "7000", &hints, &to) != 0)
		errx(2, "%s: not an address", address);
	fd = socket(to->ai_family, SOCK_DGRAM, 0);
	if (fd < 0 || setsockopt(fd, SOL_UDP, UDP_SEGMENT, &size, sizeof(size)) < 0 ||
	    sendto(fd, payload, sizeof(payload), 0, to->ai_addr, to->ai_addrlen) < 0)
		err(1, "%s", address);
	freeaddrinfo(to);
}

int main(int argc, char **argv)
{
	if (argc == 2)
		send_segmented(argv[1]);
	else if (argc == 7 || argc == 9)
		write_to_tap(argc, argv);
	else
		errx(2,
		     "usage: offloads ADDRESS | TAP PORT SHAPE START FIELD GSO_TYPE [OUTER INNER]");
	return 0;
}
