/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LINK_PEERS_H
#define DFW_LOADER_LINK_PEERS_H

/* Finds the addresses with which a claimed one can be compared: those that are in use on the same
 * link of this host. A link is one VLAN of a Linux bridge. Any other device is a link by itself. */

#include "loader/state/vports.h"

struct dfw_addr_list {
	LIST_OF(struct dfw_addr);
};

struct link_peers {
	struct dfw_addr_list addresses;
	uint32_t subnet_bits; /* of the claimed address; a guess unless `has_host` */
	bool has_claimant;    /* one of them is the claimant's own */
	bool has_host;	      /* the host has an address in that subnet, on this link */
};

/* The kernel's bridge ports and addresses, as read a moment ago. A zeroed struct is empty. */
struct bridge_table {
	struct arena arena;
	uint64_t read_ns;
	LIST_OF(struct bridge_port) ports; /* sorted by their index */
	LIST_OF(struct host_subnet) subnets;
};

/* Returns the peers of an address that a VM claims on this VLAN, with the VM's other addresses.
 * They are of its kind: IPv4, unique local or global. The list is in the arena. */
struct link_peers link_peers_find(struct bridge_table *table, struct arena *arena,
				  const struct vports *vports, const struct vport *claimant,
				  uint16_t vlan, const struct dfw_addr *address);

#endif
