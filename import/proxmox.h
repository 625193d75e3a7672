/* SPDX-License-Identifier: GPL-2.0 */
#ifndef IMPORT_PROXMOX_H
#define IMPORT_PROXMOX_H

/* Parses Proxmox VE's firewall files for dfw-follow, one NIC or node at a time. The resulting rules
 * are not yet bound to a vport, and each has its line number in its name. */

#include "import/firewall.h"

/* The ways to name a rule's device. Only nftables takes all of them. */
#define PROXMOX_IFACE_OPTIONS "-i --i -iface --iface"

#define PROXMOX_NICS	  32
#define PROXMOX_INSPECTOR "ips"	    /* the default inspector for `ips: 1` */
#define PROXMOX_POLICY	  "_policy" /* prefix of the rule names for policy_in and policy_out */

/* The texts of the files. */
struct proxmox_files {
	const char *cluster;
	const char *sdn;     /* the sets of SDN, in the form of cluster.fw */
	const char *own;     /* the .fw file of the guest, node or VNet */
	const char *id;	     /* "100", "host", or a VNet's name */
	const char *network; /* the nodes' network, which is in the set "management" */
	const char *helpers; /* the node's nf_conntrack_helpers, or NULL */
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
	struct import_group *ipfilter; /* the NIC's permitted source addresses; NULL: any */
};

/* Reads the rules of NIC number `nic`. `net` is its line in the guest's configuration. */
struct proxmox_nic read_proxmox_nic(struct firewall *firewall, const struct proxmox_files *files,
				    unsigned int nic, const char *net);
/* Reads a node's rules for one device; "" stands for any device that no rule names. `implied` has
 * Proxmox VE's built-in rules, as a [RULES] section. Returns whether the node's firewall is
 * enabled. */
bool read_proxmox_node(struct firewall *firewall, const struct proxmox_files *files,
		       const char *device, const char *implied);
/* Reads the FORWARD rules of a VNet, or of a node if `node` is set, as both inbound and outbound
 * rules. Returns whether they need to be enforced. */
bool read_proxmox_forward(struct firewall *firewall, const struct proxmox_files *files, bool node);
/* Whether the text of a host.fw selects the nftables backend. */
bool proxmox_uses_nftables(struct firewall *firewall, const char *text);
/* Returns the options of cluster.fw or host.fw in lower case, each with its last value. */
struct string_map proxmox_options(struct firewall *firewall, const char *text);
/* Returns the address of an alias of cluster.fw, or NULL. */
const char *proxmox_alias(struct firewall *firewall, const char *cluster, const char *name);

/* Returns the last value of a line such as "name: web1" in the guest's configuration, or NULL. */
const char *proxmox_setting(struct firewall *firewall, const char *text, const char *name);
/* Returns an option's value in a NIC's line, such as "1" for "firewall=1", or "". A prefix length
 * such as "/24" is cut off. */
const char *nic_setting(struct firewall *firewall, const char *net, const char *name);
/* Converts an ICMP name to "TYPE" or "TYPE/CODE", such as "host-unreachable" to "3/1". Returns NULL
 * if it is unknown. */
const char *proxmox_icmp_type(struct firewall *firewall, const char *name, bool v6);
/* Reads the MAC in the line of a NIC. Returns whether there is one. */
bool proxmox_nic_mac(const char *net, uint8_t mac[6]);
/* Whether a NIC's line has `firewall=1`. */
bool proxmox_nic_has_firewall(struct firewall *firewall, const char *net);

#endif
