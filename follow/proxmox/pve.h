/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_PVE_H
#define DFW_FOLLOW_PVE_H

/*
 * Follows Proxmox VE. reader.c watches /etc/pve. guests.c and nodes.c make the objects,
 * from texts alone. The importer (import/proxmox.c) reads the rules, and rules.c gives them
 * their tiers.
 */

#include "import/proxmox.h"
#include "follow/core/files.h"

#define PVE_MAX_RULES  (DFW_MAX_RULES / 2) /* one object can have no more */
#define PVE_NODE_TAG   "dfw-node"
#define PVE_DEVICE_TAG "dfw-device"
#define PVE_ROUTER_TAG "dfw-router" /* this node routes the NIC's packets */

/* How Proxmox VE treats the packets that a list of rules allows. */
enum pve_list {
	PVE_TRACKED,
	PVE_OPEN,    /* it tracks nothing there */
	PVE_FORWARD, /* the NIC's own rules decide, too */
};

/* The files that concern all guests and nodes. */
struct pve_cluster {
	const char *node;    /* this one's name */
	const char *rules;   /* cluster.fw; NULL: rules are not followed */
	const char *profile; /* the profile of all vports then */
	bool filters_node;   /* this node gets vports; all nodes have rules in any case */
	const json_t *sdn;   /* the result of pve_sdn() */
	const char *members; /* .members */
	const char *corosync;
	const json_t *addresses; /* this host's: see pve_own_addresses() */
	bool nftables;		 /* some node has the firewall for nftables */
	bool masked;		 /* this node's firewall for iptables is switched off */
};

struct pve_guest {
	const char *id;
	const char *node;
	bool container;
	const char *configuration;
	const char *rules;   /* NULL: its file cannot be read */
	const char *network; /* its node's: see pve_node_network() */
	bool nftables;	     /* its node has that firewall */
};

/* guests.c: returns the object (follow.h) of a guest, or NULL without memory. */
json_t *pve_guest_object(const struct pve_cluster *cluster, const struct pve_guest *guest);
/* sdn.c: returns {"vnets": {VNET: its network}, "sets": a text, "macs": {MAC: [addresses]},
 * "subnets": {VNET: [prefixes]}}.
 * `running` is sdn/.running-config. If it is empty, `pending` counts: the texts of vnets.cfg and
 * subnets.cfg. `ipam` is pve-ipam-state.json. */
json_t *pve_sdn(const char *running, const char *pending, const char *ipam);

/* nodes.c: returns the host's addresses, as [{"dev", "address", "bits", "forwards",
 * "routes"}]. "routes": the host forwards there, and knows no other router on that device. */
json_t *pve_own_addresses(void);
/* nodes.c: returns the network of a node's address, which Proxmox VE trusts for management. */
const char *pve_node_network(struct firewall *scratch, const struct pve_cluster *cluster,
			     const char *node);
/* nodes.c: returns the object of a node. `rules` is its host.fw. */
json_t *pve_node_object(const struct pve_cluster *cluster, const char *node, const char *rules);

/* rules.c: returns the object of a VNet. `rules` is its file; NULL: that is too long. */
json_t *pve_vnet_object(const struct pve_cluster *cluster, const char *vnet, const char *rules);
/* rules.c: returns the object for the packets that a node routes. `rules` is its host.fw, and
 * `network` its pve_node_network(). */
json_t *pve_router_object(const struct pve_cluster *cluster, const char *node, const char *rules,
			  const char *network);
/* rules.c: returns the object that exempts the packets within a VNet from those rules. Its name
 * must sort before the routers'. */
json_t *pve_link_object(const char *network, const json_t *subnets);
/* rules.c: returns an object without vports and rules. */
json_t *pve_object_new(void);
/* rules.c: adds the rules of a firewall that one NIC, node or VNet has filled, and its
 * warnings. `vports` is their operand, whose reference it takes, and `prefix` begins their names.
 * With a NULL firewall the vports are denied. */
void pve_add_rules(json_t *object, struct firewall *firewall, json_t *vports, const char *prefix,
		   enum pve_list list);
/* rules.c: returns the name of the profile for these options. */
json_t *pve_profile_name(const struct proxmox_card *nic, bool guards_addresses);
/* rules.c: returns the object that has the profiles, and denies the vports without rules. */
json_t *pve_common_object(void);

#endif
