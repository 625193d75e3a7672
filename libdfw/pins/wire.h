/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PINS_WIRE_H
#define DFW_PINS_WIRE_H

/* An event's packet as it was on the wire. The event's key does not tell that, since it is made for
 * the flow lookup: an ICMP error has the key of the flow that it quotes, a reply that of its
 * request, a fragment that of its datagram, and a packet that is dropped early has none. */

#include <stdint.h>

#include <dfw/event.h>

#define MLD2_LISTENER_REPORT 143 /* the ICMPv6 type, which <netinet/icmp6.h> lacks */

struct wire_ip {
	int family; /* AF_INET or AF_INET6; 0: there is no IP header */
	struct dfw_addr source, destination;
	uint32_t bytes;
	uint16_t fragment_offset; /* in bytes */
	uint8_t protocol;
	bool has_transport; /* the ports, or ICMP's type and identifier, are known */
	uint16_t source_port, destination_port;
	uint8_t icmp_type;
	uint16_t icmp_id;
	int icmp_code, tcp_flags; /* -1: none, or unknown */
};

/* The pointers lead into the event's frame. They are NULL if the packet has no such field. */
struct wire_packet {
	struct wire_ip ip;
	struct wire_ip quoted; /* the packet within an ICMP error */
	const uint8_t *arp_sender_mac, *arp_sender, *arp_target;
	const uint8_t *nd_target;
};

/* Reads the captured start of the frame, which may have any content. */
struct wire_packet wire_packet_read(const struct dfw_packet_event *packet);

/* Returns the headers of a flow's packet in `direction`, as far as the flow's key tells them. */
struct wire_ip wire_ip_of_key(const struct dfw_flow_key *key, enum dfw_direction direction);
/* Returns the headers in the form of a key without a VLAN, as filters take them. */
struct dfw_flow_key wire_ip_key(const struct wire_ip *ip, enum dfw_direction direction);

/* Only some protocols have real ports: an ICMP identifier of 22 is not SSH. */
bool wire_has_ports(uint8_t protocol);
/* Whether the protocol is ICMP or ICMPv6. */
bool wire_ip_is_icmp(const struct wire_ip *ip);

#endif
