/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ASK_H
#define DFW_LOADER_ASK_H

#include <stddef.h>
#include <stdint.h>

#include <dfw/types.h>

/* Sends ARP (RFC 826, RFC 5227) and neighbour discovery (RFC 4861) frames to find an address's
 * owner.
 *
 * IPv4 requests come from the dummy address 192.0.0.8 (DFW_NEUTRAL_IP4). Hosts without a route to
 * it do not answer, whereas every host answers an ARP probe, from 0.0.0.0, and no proxy does. But a
 * host that is probing takes another station's probe for a conflict (RFC 5227 2.1.1), and so does
 * dhcpcd 9 a second broadcast probe within ten seconds. */

struct address_probe {
	bool reversed;	  /* the device is a macvtap */
	uint32_t ifindex; /* the vport's device */
	uint16_t vlan;	  /* 0: untagged */
	uint8_t mac[6];	  /* the VM's MAC */
	struct dfw_addr address;
	bool probes; /* ask_network() may send a probe, from the unspecified address */
};

/* All return 0 or a negative errno. 0 means that the frame was sent, not that it arrived. */

/* Asks the network, on the VM's behalf, whether the address is in use. The answer goes to the VM,
 * and the datapath records it. */
int ask_network(const struct address_probe *probe);
/* Like ask_network, but asks only `station`, and in a way that only the address's owner answers.
 * Proxy ARP ignores a probe, and a bridge that suppresses ARP and ND forwards a unicast frame. */
int ask_station(const struct address_probe *probe, const uint8_t station[6]);
/* Asks the VM whether it has the address. */
int ask_vm(const struct address_probe *probe);
/* Likewise for IPv4, by a unicast probe. It names the VM's own MAC as its sender, so that it is no
 * conflict. Some systems ignore such a probe: if the VM `has_answered` ask_vm(), it is not probing,
 * and the host's MAC is named. */
int ask_vm_by_probe(const struct address_probe *probe, bool has_answered);
/* Announces the address on the VM's behalf. */
int ask_announce(const struct address_probe *probe);
/* Announces the VM's MAC to the switches by RARP, as QEMU does. The address is not used. */
int ask_announce_mac(const struct address_probe *probe);
/* Sends an echo request from the address, which the vport need not have, to a router. That then
 * looks for the address on the link to which it routes it. */
int ask_router_by_echo(const struct address_probe *probe, const struct dfw_addr *router,
		       const uint8_t router_mac[6]);
/* Sends an IP packet on the VM's behalf. The vport's rules judge it like the VM's own. */
int ask_send_from_vm(const struct address_probe *probe, const uint8_t next_hop[6],
		     const uint8_t *packet, size_t bytes);
/* Sends an IP packet to the VM, regardless of the rules. */
int ask_send_to_vm(const struct address_probe *probe, const uint8_t *packet, size_t bytes);

/* Sends a probe through an inline inspector, by its device `ifindex`; see <dfw/steering.h>.
 * -EMSGSIZE: the device's MTU has no room for a guest's packet with two VLAN tags. */
int ask_inspector(uint32_t ifindex);
/* Likewise, a segment of a TCP connection whose handshake the inspector has not seen. */
int ask_inspector_midstream(uint32_t ifindex);
/* Likewise, a SYN from a port that the inspector has not seen lately in either direction. */
int ask_inspector_syn(uint32_t ifindex, enum dfw_direction direction);

#endif
