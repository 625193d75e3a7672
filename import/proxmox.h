/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_PROXMOX_H
#define IMPORT_PROXMOX_H

/* The reader of Proxmox VE's files, for dfw-follow: it reads the rules of one NIC or node at a
 * time. They are for all vports, and each has its line's number in its name. */

#include "firewall.h"

#define PROXMOX_NICS   32
#define PROXMOX_POLICY "_policy" /* prefix of the rule names for policy_in and policy_out */

/* The texts of the files. */
struct proxmox_files {
	const char *cluster;
	const char *sdn;     /* the sets of SDN, in the form of cluster.fw */
	const char *own;     /* the .fw file of the guest, node or VNet */
	const char *id;	     /* "100", "host", or a VNet's name */
	const char *network; /* the nodes' network, which is in the set "management" */
	bool nftables;	     /* the node uses the nftables backend */
	size_t max_rules;    /* the import is refused above this number; 0: no limit */
};

/* A NIC's firewall options that are not expressed as rules. */
struct proxmox_nic {
	bool filtered;
	bool macfilter;
	bool radv;
	bool dhcp;
	bool ips; /* an intrusion prevention system decides the packets that the rules accept */
	struct import_group *ipfilter; /* NULL: none */
};

/* Reads the rules of NIC number `nic`. `net` is its line in the guest's configuration. */
struct proxmox_nic read_proxmox_nic(struct firewall *firewall, const struct proxmox_files *files,
				    unsigned int nic, const char *net);
/* Reads the node's rules for packets on a device; "" is a device that no rule names. `implied` has
 * the section [RULES] that Proxmox VE adds to those of the files. Returns whether the node
 * filters. */
bool read_proxmox_node(struct firewall *firewall, const struct proxmox_files *files,
		       const char *device, const char *implied);
/* Reads the rules FORWARD of a VNet, or of a `node`, for both directions of a NIC. Returns whether
 * they filter. */
bool read_proxmox_forward(struct firewall *firewall, const struct proxmox_files *files, bool node);
/* Whether a host.fw chooses the firewall for nftables. */
bool proxmox_uses_nftables(struct firewall *firewall, const char *text);
/* Returns the address of an alias of cluster.fw, or NULL. */
const char *proxmox_alias(struct firewall *firewall, const char *cluster, const char *name);

/* Returns the last value of a line such as "name: web1" in the guest's configuration, or NULL. */
const char *proxmox_setting(struct firewall *firewall, const char *text, const char *name);
/* Returns the value of a part such as "firewall=1" in the line of a NIC, or "". It ends before a
 * slash. */
const char *nic_setting(struct firewall *firewall, const char *net, const char *name);
/* Returns the numbers of a named type of ICMP, such as "3/1", or NULL. */
const char *proxmox_icmp_type(struct firewall *firewall, const char *name, bool v6);
/* Reads the MAC in the line of a NIC. Returns whether there is one. */
bool proxmox_nic_mac(const char *net, uint8_t mac[6]);

#endif
