// SPDX-License-Identifier: GPL-2.0
/* Reads the headers of the frame that an event has captured. */
#include <netinet/icmp6.h>
#include <netinet/if_ether.h>
#include <netinet/ip6.h>
#include <netinet/ip_icmp.h>
#undef icmp_id /* a macro of that header */

#include <dfw/reason.h>

#include "common/base/addr.h"
#include "common/base/util.h"
#include "libdfw/pins/wire.h"

#define VLAN_BYTES	4
#define TCP_FLAGS_AT	13
#define EXTENSION_BYTES 8 /* the unit of the length of IPv6 extension headers */

struct unread {
	const uint8_t *at;
	size_t bytes;
};

/* Consumes and returns the next bytes. If there are too few, consumes all and returns NULL. */
static const uint8_t *take_bytes(struct unread *rest, size_t bytes)
{
	if (bytes > rest->bytes) {
		rest->bytes = 0;
		return NULL;
	}
	rest->at += bytes;
	rest->bytes -= bytes;
	return rest->at - bytes;
}

static uint16_t be16_at(const uint8_t *at)
{
	return (uint16_t)(at[0] << 8 | at[1]);
}

bool wire_ip_is_icmp(const struct wire_ip *ip)
{
	return ip->protocol == IPPROTO_ICMP || ip->protocol == IPPROTO_ICMPV6;
}

bool wire_has_ports(uint8_t protocol)
{
	return protocol == IPPROTO_TCP || protocol == IPPROTO_UDP || protocol == IPPROTO_SCTP ||
	       protocol == IPPROTO_DCCP || protocol == IPPROTO_UDPLITE;
}

struct wire_ip wire_ip_of_key(const struct dfw_flow_key *key, enum dfw_direction direction)
{
	const bool out = direction == DFW_OUT;

	return (struct wire_ip){
		.family = addr_is_v4(&key->local) ? AF_INET : AF_INET6,
		.source = out ? key->local : key->remote,
		.destination = out ? key->remote : key->local,
		.protocol = key->protocol,
		.has_transport = true,
		.source_port = out ? key->local_port : key->remote_port,
		.destination_port = out ? key->remote_port : key->local_port,
		.icmp_type = key->remote_port & 0xff,
		.icmp_id = key->local_port,
		.icmp_code = -1,
		.tcp_flags = -1,
	};
}

struct dfw_flow_key wire_ip_key(const struct wire_ip *ip, enum dfw_direction direction)
{
	const bool out = direction == DFW_OUT;
	struct dfw_flow_key key = {
		.local = out ? ip->source : ip->destination,
		.remote = out ? ip->destination : ip->source,
		.local_port = out ? ip->source_port : ip->destination_port,
		.remote_port = out ? ip->destination_port : ip->source_port,
		.protocol = ip->protocol,
	};

	if (wire_ip_is_icmp(ip))
		key.remote_port = ip->icmp_type;
	return key;
}

/* ---- IP -------------------------------------------------------------------------------------- */

static void read_ip4(struct unread *rest, struct wire_ip *ip)
{
	const uint8_t *at = take_bytes(rest, sizeof(struct iphdr));
	struct iphdr header;

	if (!at)
		return;
	memcpy(&header, at, sizeof(header));
	if (header.version != 4 || header.ihl * 4U < sizeof(header))
		return;
	ip->family = AF_INET;
	ip->source = ip->destination = (struct dfw_addr){.bytes = {[10] = 0xff, 0xff}};
	memcpy(ip->source.bytes + 12, &header.saddr, sizeof(header.saddr));
	memcpy(ip->destination.bytes + 12, &header.daddr, sizeof(header.daddr));
	ip->bytes = ntohs(header.tot_len);
	ip->fragment_offset = (ntohs(header.frag_off) & IP_OFFMASK) * 8;
	ip->protocol = header.protocol;
	if (ip->bytes >= sizeof(header)) /* short frames are padded */
		rest->bytes = MIN(rest->bytes, ip->bytes - sizeof(header));
	take_bytes(rest, header.ihl * 4U - sizeof(header));
}

static bool is_extension(uint8_t protocol)
{
	return protocol == IPPROTO_HOPOPTS || protocol == IPPROTO_ROUTING ||
	       protocol == IPPROTO_FRAGMENT || protocol == IPPROTO_DSTOPTS;
}

static void read_ip6(struct unread *rest, struct wire_ip *ip)
{
	const uint8_t *at = take_bytes(rest, sizeof(struct ip6_hdr));
	struct ip6_hdr header;

	if (!at || at[0] >> 4 != 6)
		return;
	memcpy(&header, at, sizeof(header));
	ip->family = AF_INET6;
	memcpy(&ip->source, &header.ip6_src, sizeof(ip->source));
	memcpy(&ip->destination, &header.ip6_dst, sizeof(ip->destination));
	ip->bytes = ntohs(header.ip6_plen) + sizeof(header);
	ip->protocol = header.ip6_nxt;
	if (header.ip6_plen)
		rest->bytes = MIN(rest->bytes, ip->bytes - sizeof(header));
	while (is_extension(ip->protocol) && !ip->fragment_offset &&
	       (at = take_bytes(rest, EXTENSION_BYTES))) {
		if (ip->protocol == IPPROTO_FRAGMENT)
			ip->fragment_offset = be16_at(at + 2) & 0xfff8;
		else
			take_bytes(rest, (size_t)at[1] * EXTENSION_BYTES);
		ip->protocol = at[0];
	}
}

static bool is_icmp_error(const struct wire_ip *ip)
{
	const uint8_t type = ip->icmp_type;

	if (ip->protocol == IPPROTO_ICMPV6)
		return !(type & ICMP6_INFOMSG_MASK);
	return type == ICMP_DEST_UNREACH || type == ICMP_SOURCE_QUENCH || type == ICMP_REDIRECT ||
	       type == ICMP_TIME_EXCEEDED || type == ICMP_PARAMETERPROB;
}

/* Errors, MLD and neighbour discovery have other fields in the place of a query's identifier. */
static bool has_icmp_id(const struct wire_ip *ip)
{
	return !is_icmp_error(ip) &&
	       (ip->icmp_type < MLD_LISTENER_QUERY || ip->icmp_type > ND_REDIRECT);
}

/* Reads the IP and transport headers. After ICMP's header, `rest` is the message's body. */
static struct wire_ip read_ip(struct unread *rest, uint16_t ethertype)
{
	struct wire_ip ip = {.icmp_code = -1, .tcp_flags = -1};
	const uint8_t *at;

	if (ethertype == ETH_P_IP)
		read_ip4(rest, &ip);
	else if (ethertype == ETH_P_IPV6)
		read_ip6(rest, &ip);
	if (!ip.family || ip.fragment_offset)
		return ip;
	if (ip.protocol == IPPROTO_TCP && rest->bytes > TCP_FLAGS_AT)
		ip.tcp_flags = rest->at[TCP_FLAGS_AT];
	at = take_bytes(rest, wire_ip_is_icmp(&ip) ? ICMP_MINLEN : 2 * sizeof(uint16_t));
	ip.has_transport = at != NULL;
	if (at && wire_ip_is_icmp(&ip)) {
		ip.icmp_type = at[0];
		ip.icmp_code = at[1];
		if (has_icmp_id(&ip))
			ip.icmp_id = be16_at(at + 4);
	} else if (at && wire_has_ports(ip.protocol)) {
		ip.source_port = be16_at(at);
		ip.destination_port = be16_at(at + 2);
	}
	return ip;
}

/* ---- The frame ------------------------------------------------------------------------------- */

/* Long extension headers push the transport header out of the capture. The key then supplies it,
 * unless the key may be that of another packet. */
static void complete_from_key(struct wire_ip *ip, const struct dfw_event *event)
{
	struct wire_ip known = wire_ip_of_key(&event->key, event->direction);

	if (event->reason == DFW_REASON_ICMP_ERROR || event->reason == DFW_REASON_ICMP_NO_FLOW) {
		ip->protocol = IPPROTO_ICMPV6;
		return;
	}
	if (!known.protocol || (known.protocol != ip->protocol && !is_extension(ip->protocol)) ||
	    memcmp(&known.source, &ip->source, sizeof(ip->source)) != 0 ||
	    memcmp(&known.destination, &ip->destination, sizeof(ip->destination)) != 0)
		return;
	known.bytes = ip->bytes;
	if (known.protocol == IPPROTO_TCP)
		known.tcp_flags = event->tcp_flags;
	*ip = known;
}

static void read_arp_addresses(struct unread *rest, struct wire_packet *wire)
{
	static const uint8_t ipv4_on_ethernet[] = {0, ARPHRD_ETHER, ETH_P_IP >> 8, 0, ETH_ALEN, 4};
	const uint8_t *at = take_bytes(rest, sizeof(struct ether_arp));

	if (!at || memcmp(at, ipv4_on_ethernet, sizeof(ipv4_on_ethernet)) != 0)
		return;
	wire->arp_sender_mac = at + offsetof(struct ether_arp, arp_sha);
	wire->arp_sender = at + offsetof(struct ether_arp, arp_spa);
	wire->arp_target = at + offsetof(struct ether_arp, arp_tpa);
}

struct wire_packet wire_packet_read(const struct dfw_packet_event *packet)
{
	const struct dfw_event *event = &packet->event;
	/* A bridge floods frames of other tenants to the vport. Its tenant must not read them. */
	const bool is_for_others = event->reason == DFW_REASON_DESTINATION_MAC ||
				   (event->reason == DFW_REASON_VLAN && event->direction == DFW_IN);
	struct unread rest = {packet->frame, MIN(packet->captured, sizeof(packet->frame))};
	struct wire_packet wire = {};
	struct wire_ip *ip = &wire.ip;

	if (is_for_others || !take_bytes(&rest, ETH_HLEN))
		return wire;
	if (be16_at(packet->frame + offsetof(struct ethhdr, h_proto)) == ETH_P_8021Q)
		take_bytes(&rest, VLAN_BYTES);
	if (event->ethertype == ETH_P_ARP || event->ethertype == ETH_P_RARP)
		read_arp_addresses(&rest, &wire);
	*ip = read_ip(&rest, event->ethertype);
	if (ip->family == AF_INET6 && !ip->has_transport && !ip->fragment_offset &&
	    packet->captured < packet->frame_bytes)
		complete_from_key(ip, event);
	if (!ip->has_transport || !wire_ip_is_icmp(ip))
		return wire;
	if (is_icmp_error(ip))
		wire.quoted = read_ip(&rest, event->ethertype);
	else if (ip->protocol == IPPROTO_ICMPV6 && ip->icmp_type >= ND_NEIGHBOR_SOLICIT &&
		 ip->icmp_type <= ND_REDIRECT)
		wire.nd_target = take_bytes(&rest, sizeof(struct in6_addr));
	return wire;
}
