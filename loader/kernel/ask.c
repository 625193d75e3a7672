// SPDX-License-Identifier: GPL-2.0
/* Sends ARP and neighbour discovery probes, and other packets on a VM's behalf. */
#include <arpa/inet.h>
#include <errno.h>
#include <linux/if_packet.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>

#include <dfw/event.h>
#include <dfw/steering.h>
#include <dfw/vport.h>

#include "common/base/addr.h"
#include "common/base/clock.h"
#include "libdfw/model/vports/links.h"
#include "loader/kernel/ask.h"
#include "common/base/util.h"

#define ETHERTYPE_IP4	   0x0800
#define ETHERTYPE_ARP	   0x0806
#define ETHERTYPE_RARP	   0x8035
#define ETHERTYPE_VLAN	   0x8100
#define ETHERTYPE_IP6	   0x86dd
#define ARP_ETHERNET	   1
#define ARP_REQUEST	   1
#define RARP_REQUEST	   3
#define ICMP4_ECHO	   8
#define ICMP6_ECHO	   128
#define ECHO_BYTES	   8
#define ICMP6_SOLICITATION 135
#define ICMP6_ADVERT	   136
#define ICMP6_OVERRIDE	   0x20000000 /* advertisement flag: replace the cached entry */
#define OPTION_SOURCE_LINK 1
#define OPTION_TARGET_LINK 2

/* the longest frame: an Ethernet header, two VLAN tags and a packet of the usual MTU */
#define INSPECTOR_PROBE_BYTES (14 + 8 + 1500)
#define MIDSTREAM_PORT	      49152
#define SYN_PORTS	      16000
#define TCP_OPTION_FAST_OPEN  34

struct probe_frame {
	uint8_t bytes[INSPECTOR_PROBE_BYTES];
	size_t nr;
};

static void frame_append(struct probe_frame *frame, const void *bytes, size_t nr)
{
	memcpy(frame->bytes + frame->nr, bytes, nr);
	frame->nr += nr;
}

static void append16(struct probe_frame *frame, uint16_t value)
{
	const uint16_t word = htons(value);

	frame_append(frame, &word, sizeof(word));
}

static void put_ethernet(struct probe_frame *frame, const uint8_t to[6], const uint8_t from[6],
			 uint16_t vlan, uint16_t ethertype)
{
	frame_append(frame, to, 6);
	frame_append(frame, from, 6);
	if (vlan) {
		append16(frame, ETHERTYPE_VLAN);
		append16(frame, vlan);
	}
	append16(frame, ethertype);
}

/* ---- ARP ------------------------------------------------------------------------------------- */

static const uint8_t broadcast_mac[6] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};

static void put_arp_header(struct probe_frame *frame, uint16_t operation)
{
	const uint8_t address_lengths[] = {sizeof(broadcast_mac), sizeof(struct in_addr)};

	append16(frame, ARP_ETHERNET);
	append16(frame, ETHERTYPE_IP4);
	frame_append(frame, address_lengths, sizeof(address_lengths));
	append16(frame, operation);
}

/* Builds an ARP request for the probed address. `sender` is in network byte order. */
static void put_arp(struct probe_frame *frame, const struct address_probe *probe,
		    const uint8_t mac[6], uint32_t sender)
{
	static const uint8_t none[6];

	put_ethernet(frame, broadcast_mac, mac, probe->vlan, ETHERTYPE_ARP);
	put_arp_header(frame, ARP_REQUEST);
	frame_append(frame, mac, 6);
	frame_append(frame, &sender, sizeof(sender));
	frame_append(frame, none, 6);
	frame_append(frame, probe->address.bytes + 12, 4);
}

/* Builds a RARP request (RFC 903) whose sender and target are the VM. */
static void put_rarp(struct probe_frame *frame, const struct address_probe *probe)
{
	const struct in_addr unknown = {};

	put_ethernet(frame, broadcast_mac, probe->mac, probe->vlan, ETHERTYPE_RARP);
	put_arp_header(frame, RARP_REQUEST);
	frame_append(frame, probe->mac, sizeof(probe->mac));
	frame_append(frame, &unknown, sizeof(unknown));
	frame_append(frame, probe->mac, sizeof(probe->mac));
	frame_append(frame, &unknown, sizeof(unknown));
}

/* ---- Neighbour discovery --------------------------------------------------------------------- */

/* RFC 1071; `bytes` is even. */
static uint16_t internet_checksum(const uint8_t *data, size_t bytes, uint32_t sum)
{
	for (size_t i = 0; i < bytes; i += 2)
		sum += (uint32_t)data[i] << 8 | data[i + 1];
	while (sum >> 16)
		sum = (sum & 0xffff) + (sum >> 16);
	return (uint16_t)~sum;
}

/* Builds a neighbour discovery message. `link` is the MAC for its link-layer address option, or
 * NULL for none. */
static void put_nd(struct probe_frame *frame, const struct address_probe *probe,
		   const uint8_t mac[6], uint8_t type, const struct dfw_addr *from,
		   const struct dfw_addr *to, const uint8_t *link)
{
	const uint16_t bytes = link ? 32 : 24;
	const uint8_t group[6] = {0x33,		 0x33,		to->bytes[12],
				  to->bytes[13], to->bytes[14], to->bytes[15]};
	const uint8_t next_hop[2] = {58, 255}, head[4] = {type};
	const uint32_t flags = htonl(type == ICMP6_ADVERT ? ICMP6_OVERRIDE : 0);
	const uint8_t option[2] = {type == ICMP6_ADVERT ? OPTION_TARGET_LINK : OPTION_SOURCE_LINK,
				   1};
	size_t at, addresses;
	uint16_t sum;

	put_ethernet(frame, group, mac, probe->vlan, ETHERTYPE_IP6);
	append16(frame, 0x6000);
	append16(frame, 0);
	append16(frame, bytes);
	frame_append(frame, next_hop, sizeof(next_hop));
	addresses = frame->nr;
	frame_append(frame, from, sizeof(*from));
	frame_append(frame, to, sizeof(*to));
	at = frame->nr;
	frame_append(frame, head, sizeof(head));
	frame_append(frame, &flags, sizeof(flags));
	frame_append(frame, &probe->address, sizeof(probe->address));
	if (link) {
		frame_append(frame, option, sizeof(option));
		frame_append(frame, link, 6);
	}
	sum = htons(
		internet_checksum(frame->bytes + addresses, frame->nr - addresses, bytes + 58U));
	memcpy(frame->bytes + at + 2, &sum, sizeof(sum));
}

/* Returns the address's solicited-node multicast group (RFC 4291 2.7.1). */
static struct dfw_addr solicited_group(const struct dfw_addr *address)
{
	struct dfw_addr group = {{0xff, 0x02, [11] = 1, [12] = 0xff}};

	memcpy(group.bytes + 13, address->bytes + 13, 3);
	return group;
}

/* ---- Sending --------------------------------------------------------------------------------- */

/* Returns the skb mark that makes a frame appear to come from the VM. A packet socket sends to the
 * device's egress, which leads to the VM, so the datapath must turn the frame round. On a macvtap,
 * the egress already leads to the network. */
static uint32_t mark_from_vm(const struct address_probe *probe)
{
	if (probe->reversed)
		return 0;
	return DFW_MARK_TURN;
}

static uint32_t mark_to_vm(const struct address_probe *probe)
{
	if (probe->reversed)
		return DFW_MARK_TURN;
	return DFW_MARK_PASS;
}

static int send_with_priority(const struct address_probe *probe, const struct probe_frame *frame,
			      uint32_t mark, uint32_t priority)
{
	const struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_ifindex = (int)probe->ifindex};
	static int fd = -1; /* stays open: closing a packet socket takes milliseconds */

	if (fd < 0)
		fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_MARK, &mark, sizeof(mark)) < 0 ||
	    setsockopt(fd, SOL_SOCKET, SO_PRIORITY, &priority, sizeof(priority)) < 0 ||
	    sendto(fd, frame->bytes, frame->nr, 0, (const struct sockaddr *)&to, sizeof(to)) < 0)
		return -errno;
	return 0;
}

static int send_marked(const struct address_probe *probe, const struct probe_frame *frame,
		       uint32_t mark)
{
	return send_with_priority(probe, frame, mark, 0);
}

static int ask_arp(const struct address_probe *probe, const uint8_t mac[6], uint32_t sender,
		   uint32_t mark)
{
	struct probe_frame frame = {};

	put_arp(&frame, probe, mac, sender);
	return send_marked(probe, &frame, mark);
}

/* Builds a solicitation from the dummy address, on the VM's behalf. */
static void put_neutral_solicitation(struct probe_frame *frame, const struct address_probe *probe)
{
	const uint64_t halves[2] = {htobe64(DFW_NEUTRAL_IP6_HIGH), htobe64(DFW_NEUTRAL_IP6_LOW)};
	const struct dfw_addr group = solicited_group(&probe->address);
	struct dfw_addr neutral;

	memcpy(&neutral, halves, sizeof(neutral));
	put_nd(frame, probe, probe->mac, ICMP6_SOLICITATION, &neutral, &group, probe->mac);
}

int ask_network(const struct address_probe *probe)
{
	const struct dfw_addr nobody = {}, group = solicited_group(&probe->address);
	struct probe_frame frame = {};

	if (addr_is_v4(&probe->address)) {
		int r = ask_arp(probe, probe->mac, htonl(DFW_NEUTRAL_IP4), mark_from_vm(probe));

		if (r < 0 || !probe->probes)
			return r;
		return ask_arp(probe, probe->mac, 0, mark_from_vm(probe));
	}
	if (probe->probes)
		put_nd(&frame, probe, probe->mac, ICMP6_SOLICITATION, &nobody, &group, NULL);
	else
		put_neutral_solicitation(&frame, probe);
	return send_marked(probe, &frame, mark_from_vm(probe));
}

int ask_station(const struct address_probe *probe, const uint8_t station[6])
{
	struct probe_frame frame = {};

	/* Use a dummy IPv6 source. The answer to the unspecified address, as in duplicate address
	 * detection, would be multicast, which EVPN does not forward. */
	if (addr_is_v4(&probe->address))
		put_arp(&frame, probe, probe->mac, 0);
	else
		put_neutral_solicitation(&frame, probe);
	memcpy(frame.bytes, station, 6);
	return send_marked(probe, &frame, mark_from_vm(probe));
}

/* Finds the MAC from which dfwd speaks to the VM. */
static int find_host_mac(const struct address_probe *probe, uint8_t mac[6])
{
	struct link_event link;
	int r = links_get(probe->ifindex, &link);

	if (r < 0)
		return r;
	memcpy(mac, link.mac, 6);
	/* A macvtap has the VM's own MAC, so ask from the MAC that its tap would have. */
	if (probe->reversed)
		mac[0] = mac[0] == 0xfe ? 0xfa : 0xfe;
	return 0;
}

int ask_vm(const struct address_probe *probe)
{
	const struct dfw_addr group = solicited_group(&probe->address);
	struct probe_frame frame = {};
	struct dfw_addr from;
	uint8_t mac[6];
	int r = find_host_mac(probe, mac);

	if (r < 0)
		return r;
	if (addr_is_v4(&probe->address))
		return ask_arp(probe, mac, htonl(DFW_NEUTRAL_IP4), mark_to_vm(probe));
	from = addr_of_mac(mac);
	put_nd(&frame, probe, mac, ICMP6_SOLICITATION, &from, &group, mac);
	return send_marked(probe, &frame, mark_to_vm(probe));
}

int ask_vm_by_probe(const struct address_probe *probe, bool has_answered)
{
	struct probe_frame frame = {};
	uint8_t mac[6];
	int r = find_host_mac(probe, mac);

	if (r < 0)
		return r;
	put_arp(&frame, probe, has_answered ? mac : probe->mac, 0);
	memcpy(frame.bytes, probe->mac, 6);
	memcpy(frame.bytes + 6, mac, 6);
	return send_marked(probe, &frame, mark_to_vm(probe));
}

int ask_announce(const struct address_probe *probe)
{
	const struct dfw_addr all_nodes = {{0xff, 0x02, [15] = 1}};
	struct probe_frame frame = {};
	uint32_t own;

	memcpy(&own, probe->address.bytes + 12, sizeof(own));
	if (addr_is_v4(&probe->address))
		put_arp(&frame, probe, probe->mac, own);
	else
		put_nd(&frame, probe, probe->mac, ICMP6_ADVERT, &probe->address, &all_nodes,
		       probe->mac);
	return send_marked(probe, &frame, mark_from_vm(probe));
}

int ask_announce_mac(const struct address_probe *probe)
{
	struct probe_frame frame = {};

	put_rarp(&frame, probe);
	return send_marked(probe, &frame, mark_from_vm(probe));
}

/* `sum` is that of the pseudo-header, which ICMP has only in IPv6. */
static void put_echo(struct probe_frame *frame, uint8_t type, uint32_t sum)
{
	const uint8_t head[2] = {type};

	frame_append(frame, head, sizeof(head));
	append16(frame, internet_checksum(head, sizeof(head), sum));
	append16(frame, 0);
	append16(frame, 0);
}

static void put_echo4(struct probe_frame *frame, const struct dfw_addr *from,
		      const struct dfw_addr *to)
{
	struct iphdr ip = {.version = 4,
			   .ihl = sizeof(ip) / 4,
			   .tot_len = htons(sizeof(ip) + ECHO_BYTES),
			   .ttl = 1,
			   .protocol = IPPROTO_ICMP};

	memcpy(&ip.saddr, from->bytes + 12, sizeof(ip.saddr));
	memcpy(&ip.daddr, to->bytes + 12, sizeof(ip.daddr));
	ip.check = htons(internet_checksum((const uint8_t *)&ip, sizeof(ip), 0));
	frame_append(frame, &ip, sizeof(ip));
	put_echo(frame, ICMP4_ECHO, 0);
}

static void put_echo6(struct probe_frame *frame, const struct dfw_addr *from,
		      const struct dfw_addr *to)
{
	const struct dfw_addr both[] = {*from, *to};
	const uint16_t sum = ~internet_checksum((const uint8_t *)both, sizeof(both),
						ECHO_BYTES + IPPROTO_ICMPV6);
	struct ip6_hdr ip = {};

	ip.ip6_vfc = 6 << 4;
	ip.ip6_plen = htons(ECHO_BYTES);
	ip.ip6_nxt = IPPROTO_ICMPV6;
	ip.ip6_hlim = 1;
	memcpy(&ip.ip6_src, from, sizeof(*from));
	memcpy(&ip.ip6_dst, to, sizeof(*to));
	frame_append(frame, &ip, sizeof(ip));
	put_echo(frame, ICMP6_ECHO, sum);
}

int ask_router_by_echo(const struct address_probe *probe, const struct dfw_addr *router,
		       const uint8_t router_mac[6])
{
	struct probe_frame frame = {};

	if (addr_is_v4(router)) {
		put_ethernet(&frame, router_mac, probe->mac, probe->vlan, ETHERTYPE_IP4);
		put_echo4(&frame, &probe->address, router);
	} else {
		put_ethernet(&frame, router_mac, probe->mac, probe->vlan, ETHERTYPE_IP6);
		put_echo6(&frame, &probe->address, router);
	}
	if (probe->reversed)
		return send_marked(probe, &frame, DFW_MARK_PASS);
	return send_with_priority(probe, &frame, DFW_MARK_TURN, DFW_PRIORITY_UNJUDGED);
}

static int send_packet(const struct address_probe *probe, const uint8_t to[6],
		       const uint8_t from[6], const uint8_t *packet, size_t bytes, uint32_t mark)
{
	const uint16_t ethertype = packet[0] >> 4 == 4 ? ETHERTYPE_IP4 : ETHERTYPE_IP6;
	struct probe_frame frame = {};

	put_ethernet(&frame, to, from, probe->vlan, ethertype);
	if (bytes > sizeof(frame.bytes) - frame.nr)
		return -EMSGSIZE;
	frame_append(&frame, packet, bytes);
	return send_marked(probe, &frame, mark);
}

int ask_send_from_vm(const struct address_probe *probe, const uint8_t next_hop[6],
		     const uint8_t *packet, size_t bytes)
{
	return send_packet(probe, next_hop, probe->mac, packet, bytes, mark_from_vm(probe));
}

int ask_send_to_vm(const struct address_probe *probe, const uint8_t *packet, size_t bytes)
{
	uint8_t mac[6];
	int r = find_host_mac(probe, mac);

	if (r < 0)
		return r;
	return send_packet(probe, probe->mac, mac, packet, bytes, mark_to_vm(probe));
}

/* ---- Inspectors ------------------------------------------------------------------------------ */

static void put_inspector_header(struct probe_frame *frame, enum dfw_probe_kind kind,
				 uint16_t ethertype)
{
	const struct dfw_inspector_probe header = {
		.destination_prefix = htons(DFW_PROBE_PREFIX),
		.sent = kind,
		.source_prefix = htons(DFW_PROBE_PREFIX),
		.ethertype = htons(ethertype),
	};

	frame_append(frame, &header, sizeof(header));
}

static int send_probe(uint32_t ifindex, enum dfw_probe_kind kind)
{
	struct probe_frame frame = {};

	put_inspector_header(&frame, kind, DFW_PROBE_ETHERTYPE);
	frame.nr = INSPECTOR_PROBE_BYTES;
	return send_marked(&(struct address_probe){.ifindex = ifindex}, &frame, 0);
}

/*
 * Sends a SYN or an ACK from this port of 192.0.2.1 to 192.0.2.2:9 (RFC 5737). The SYN has data,
 * as with TCP Fast Open (RFC 7413), so that it needs memory for reassembly as well as a session.
 */
static int send_segment(uint32_t ifindex, enum dfw_probe_kind kind, uint16_t port)
{
	static const uint8_t cookie[8] = {TCP_OPTION_FAST_OPEN, sizeof(cookie), 1, 2, 3, 4, 5, 6};
	static const char data[] = "dfw probe";
	struct iphdr ip = {
		.version = 4,
		.ihl = sizeof(ip) / 4,
		.frag_off = htons(IP_DF),
		.ttl = IPDEFTTL,
		.protocol = IPPROTO_TCP,
		.saddr = htonl(0xc0000201),
		.daddr = htonl(0xc0000202),
	};
	struct tcphdr tcp = {
		.th_sport = htons(port),
		.th_dport = htons(9),
		.th_seq = htonl(1),
		.th_off = sizeof(tcp) / 4,
		.th_win = UINT16_MAX,
	};
	const size_t address_bytes = sizeof(ip.saddr) + sizeof(ip.daddr);
	uint16_t tcp_bytes = sizeof(tcp), sum;
	struct probe_frame frame = {};
	uint8_t *segment;

	if (kind == DFW_PROBE_SYN) {
		tcp.th_flags = TH_SYN;
		tcp.th_off += sizeof(cookie) / 4;
		tcp_bytes += sizeof(cookie) + sizeof(data);
	} else {
		tcp.th_flags = TH_ACK;
		tcp.th_ack = htonl(1);
	}
	ip.tot_len = htons(sizeof(ip) + tcp_bytes);
	ip.check = htons(internet_checksum((const uint8_t *)&ip, sizeof(ip), 0));
	put_inspector_header(&frame, kind, ETHERTYPE_IP4);
	frame_append(&frame, &ip, sizeof(ip));
	segment = frame.bytes + frame.nr;
	frame_append(&frame, &tcp, sizeof(tcp));
	if (kind == DFW_PROBE_SYN) {
		frame_append(&frame, cookie, sizeof(cookie));
		frame_append(&frame, data, sizeof(data));
	}
	sum = htons(internet_checksum(segment - address_bytes, address_bytes + tcp_bytes,
				      IPPROTO_TCP + tcp_bytes));
	memcpy(segment + offsetof(struct tcphdr, th_sum), &sum, sizeof(sum));
	return send_marked(&(struct address_probe){.ifindex = ifindex}, &frame, 0);
}

int ask_inspector(uint32_t ifindex)
{
	return send_probe(ifindex, DFW_PROBE_PLAIN);
}

int ask_inspector_midstream(uint32_t ifindex)
{
	return send_segment(ifindex, DFW_PROBE_MIDSTREAM, MIDSTREAM_PORT);
}

int ask_inspector_syn(uint32_t ifindex, enum dfw_direction direction)
{
	/* The clock gives the port, so that a restarted dfwd does not repeat its predecessor's. */
	const uint64_t number = monotonic_ns() / DFW_PROBE_INTERVAL_NS * DFW_DIRECTIONS + direction;
	const int r = send_probe(ifindex, DFW_PROBE_BEFORE_SYN);

	if (r < 0)
		return r;
	return send_segment(ifindex, DFW_PROBE_SYN,
			    (uint16_t)(MIDSTREAM_PORT + 1 + number % SYN_PORTS));
}
