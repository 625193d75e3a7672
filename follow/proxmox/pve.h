/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_PVE_H
#define DFW_FOLLOW_PVE_H

/* Follows Proxmox VE. reader.c watches /etc/pve. guests.c and nodes.c turn the files' texts into
 * objects (struct follow_object), each with the vports and rules of one guest or node. The importer
 * (import/proxmox_follow.c) parses the firewall files, and rules.c sorts its rules into policy
 * tiers. */

#include "import/proxmox.h"
#include "follow/core/files.h"
#include "follow/core/join.h"

#define PVE_MAX_RULES	 (DFW_MAX_RULES / 2) /* limit for one guest or node */
#define PVE_NODE_TAG	 "dfw-node"
#define PVE_NODE_PROFILE "pve-node"
#define PVE_DEVICE_TAG	 "dfw-device"
#define PVE_ROUTER_TAG	 "dfw-router"  /* vport tag: the node that routes the NIC's packets */
#define PVE_GATEWAY_TAG	 "dfw-gateway" /* vport tag: its VNet, if the node is the gateway */

#define PVE_HOSTS      "/etc/hosts"
#define PVE_NO_NETWORK "127.0.0.0/8" /* as in pve-firewall, if it finds no local network */

/* Patterns for the devices of guests, such as tap100i0. */
#define PVE_VM_DEVICES	      "tap%di%d"
#define PVE_CONTAINER_DEVICES "veth%di%d"

/* How Proxmox VE treats the packets that a list of rules allows. */
enum pve_list {
	PVE_TRACKED,
	PVE_OPEN,    /* unfiltered, without connection tracking */
	PVE_FORWARD, /* forwarded traffic, which the NIC's own rules must also allow */
};

/* An address of this host. */
#define PVE_ADDRESS_FIELDS(F)                                                               \
	F(string, dev, VIEWER, "its device")                                                \
	F(string, address, VIEWER, "the address")                                           \
	F(u32, bits, VIEWER, "the length of its prefix")                                    \
	F(boolean, in_vrf, VIEWER, "the device is in a VRF")                                \
	F(boolean, forwards, VIEWER, "the host forwards packets there")                     \
	F(boolean, routes, VIEWER, "it forwards, and knows no other router on that device") \
	F(u32, route_bits, VIEWER, "see pve_route_bits(); 32 without a route, and 0 if unknown")
RECORD_DECLARE(pve_address, PVE_ADDRESS_FIELDS);

/* The software-defined networks. */
struct pve_sdn {
	DICT_OF(const char) networks;	/* by VNet: the name by which rules select it */
	struct string_set separate;	/* the zones that have an address space of their own */
	struct string_list with_copies; /* further ones, by pve_find_copies() */
	struct string_set unrouted;	/* the zones that the node connects to no other network */
	struct string_list warnings; /* about zones that are separate against the operator's will */
	struct string_lists subnets; /* by VNet */
	struct string_lists routed_subnets; /* those of them that have a gateway */
	struct string_lists gateways;
	struct string_lists addresses; /* by "VMID MAC": those that the IPAM has assigned */
	const char *sets;	       /* the SDN's IP sets, in the syntax of cluster.fw */
};

/* The file .members, in which pmxcfs describes the cluster. */
struct pve_members {
	const char *own_name;	  /* this node's name, or NULL if the file lacks it */
	const char *cluster_name; /* NULL for a node that is in none */
	bool lacks_quorum;
	struct string_map addresses; /* each node's IP address, by node name */
};

/* Which tags datacenter.cfg lets a guest's owner add and remove. A zeroed struct allows all. */
struct pve_tag_access {
	struct string_list registered; /* `registered-tags`, which owners can never change */
	bool only_listed;
	struct string_list listed;
};

/* The files that concern all guests and nodes. */
struct pve_cluster {
	const char *node;      /* the name of this node */
	const char *rules;     /* cluster.fw; NULL: rules are not followed */
	const char *rehearsal; /* the bridges of a rehearsal, or NULL */
	const char *profile;   /* the profile of all vports if rules are not followed */
	bool filters_node;     /* create vports that filter this node's own traffic */
	bool only_ipam; /* a NIC has, and sends from, only the addresses that the IPAM assigns */
	bool distrusts_owners; /* guests have owners, and the operator has not said to trust them */
	const struct pve_sdn *sdn;
	struct pve_members members;
	struct pve_tag_access tag_access;
	const char *corosync;
	struct pve_address_list addresses; /* the addresses of this host */
	/* at least one node uses Proxmox VE's nftables firewall */
	bool nftables;
	struct string_list filtered_vnets; /* those whose firewall is enabled */
	const char *inspector;		   /* for the guests with `ips: 1` */
};

struct pve_guest {
	const char *id;
	const char *node;
	bool container;
	bool is_new; /* it has been created under a lock, and not changed since */
	const char *configuration;
	const char *rules;   /* the text of its VMID.fw; NULL if that file is too long */
	const char *network; /* the management network of the guest's node */
	const char *helpers; /* that node's pve_helpers() */
	const char *owners;  /* its resource pool and those with permissions on it; or NULL */
	bool nftables;	     /* the guest's node uses the nftables firewall */
};

/* All results are allocated from `arena`. */

/* ---- sdn.c and guests.c ---------------------------------------------------------------------- */

/* Parses the SDN configuration. `running` is the text of sdn/.running-config. If it is empty,
 * `pending` is used: the texts of vnets.cfg and subnets.cfg. `ipam` is pve-ipam-state.json.
 * `separate` is the setting separate-zones, or NULL. `own` has the node's addresses. */
struct pve_sdn *pve_sdn(struct arena *arena, const char *running, const char *pending,
			const char *ipam, const char *separate, const struct pve_address_list *own);
/* Keeps each zone separate for which a group has members of its own, since they would no longer
 * apply. `groups` has such a group for each address space. */
void pve_sdn_keep_scopes(struct arena *arena, struct pve_sdn *sdn, const struct string_map *groups);
/* Returns the network of a NIC on this bridge, or NULL if the bridge is not a VNet. */
const char *pve_vnet_network(struct arena *arena, const struct pve_sdn *sdn, const char *bridge);
/* Returns the zone of such a network, or NULL if `network` is NULL. */
const char *pve_network_zone(struct arena *arena, const char *network);
struct follow_object *pve_guest_object(struct arena *arena, const struct pve_cluster *cluster,
				       const struct pve_guest *guest);

/* ---- copies.c -------------------------------------------------------------------------------- */

#define PVE_COPIES_FIELDS(F)                                                           \
	F(string_list, zones, VIEWER, "those that need an address space of their own") \
	F(string_list, warnings, VIEWER, "one for each zone with the address of a guest elsewhere")
RECORD_DECLARE(pve_copies, PVE_COPIES_FIELDS);

/* Compares the addresses of all guests' NICs. A guest's owner chooses them, so they make a zone
 * separate only with `trusts_owners`. */
struct pve_copies pve_find_copies(struct arena *arena, const struct pve_sdn *sdn,
				  const struct wanted_vport_list *nics, bool trusts_owners);

/* ---- tags.c ---------------------------------------------------------------------------------- */

struct pve_tags {
	struct string_map *tags;
	const char *fault; /* why the guest must be in quarantine, or NULL */
};

/* `text` is datacenter.cfg. The result lasts as long as `scratch`. */
struct pve_tag_access pve_read_tag_access(struct firewall *scratch, const char *text);
/* `text` is the value of the line "tags" in a guest's configuration. */
struct pve_tags pve_read_tags(struct arena *arena, const struct pve_tag_access *access,
			      const char *text);
/* Returns an object with a group that tells `policy lint` which tags guests' owners can change. */
struct follow_object *pve_tag_access_object(struct arena *arena,
					    const struct pve_tag_access *access, bool with_rules);

/* ---- nodes.c --------------------------------------------------------------------------------- */

/* Lists this host's addresses. Returns 0 or fail(). */
int pve_own_addresses(struct arena *arena, struct pve_address_list *addresses);
/* Returns a number that changes when a device of the node joins or leaves its master. */
uint64_t pve_hash_ports(void);
struct pve_members pve_read_members(struct arena *arena, const char *text);
/* Returns the network of a node's address, which Proxmox VE trusts for management, or else
 * PVE_NO_NETWORK. */
const char *pve_node_network(struct firewall *scratch, const struct pve_cluster *cluster,
			     const char *node);
/* Returns the networks that the set `management` has by itself, separated by spaces. With
 * `nftables`, these are the subnets of all addresses of the node's name. */
const char *pve_management(struct firewall *scratch, const struct pve_cluster *cluster,
			   const char *node, bool nftables);
/* Returns the first name of a link in corosync.conf whose address is unknown, or NULL. */
const char *pve_unknown_link(struct arena *arena, const struct pve_cluster *cluster);
/* Returns the object with a node's own firewall. `rules` is the text of its host.fw. */
struct follow_object *pve_node_object(struct arena *arena, const struct pve_cluster *cluster,
				      const char *node, const char *rules);

/* ---- options.c ------------------------------------------------------------------------------- */

struct pve_differences {
	struct string_list warnings; /* for `dfwctl status`, too */
	struct string_list notes;    /* only for --check */
};

/* `rules` is the text of a node's host.fw. The results last as long as `scratch`. */
const char *pve_helpers(struct firewall *scratch, const char *rules);
struct pve_differences pve_compare_options(struct firewall *scratch,
					   const struct pve_cluster *cluster, const char *rules);
/* Returns the prefix length of pve-firewall's local_network for an IPv4 address: the first route of
 * at least 8 bits that contains it, even one through a gateway. 0: there is none. */
uint32_t pve_route_bits(const char *address);
/* Prints the differences on this node that cause no warning. `network` is the node's own. */
void pve_print_differences(struct firewall *scratch, const struct pve_cluster *cluster,
			   const char *network, const char *rules);

/* ---- busy_guests.c --------------------------------------------------------------------------- */

/* Prints the guests and other addresses whose connections in this node's conntrack come near the
 * default of `max-flows`. */
void pve_print_busy_guests(struct arena *arena, const struct wanted_vport_list *vports);

/* ---- check.c --------------------------------------------------------------------------------- */

/* Prints how dfw would treat this node's devices and port forwards. Returns 0 or fail(). */
int pve_print_check(const struct wanted_vport_list *vports, const struct pve_cluster *cluster);

/* ---- own_firewall.c and store.c -------------------------------------------------------------- */

/* See `set_bridges` and `verify` of struct platform_firewall. */
int pve_set_firewall_bridges(const char *folder, bool wanted);
int pve_check_own_firewall(const char *folder);
/* The result lasts as long as `scratch`. Its address is NULL if pmxcfs knows none for this node. */
struct join_store pve_join_store(struct firewall *scratch, const struct pve_cluster *cluster,
				 const char *folder);

/* ---- rules.c --------------------------------------------------------------------------------- */

/* Whether the VNet has gateways, and this node has them all and forwards there. */
bool pve_is_gateway(const struct pve_cluster *cluster, const char *vnet);
/* Returns the object with a VNet's firewall. `rules` is its file's text, or NULL if that is too
 * long. */
struct follow_object *pve_vnet_object(struct arena *arena, const struct pve_cluster *cluster,
				      const char *vnet, const char *rules);
/* Returns the object for the packets that a node routes. `rules` is its host.fw, and `network` its
 * pve_management(). */
struct follow_object *pve_router_object(struct arena *arena, const struct pve_cluster *cluster,
					const char *node, const char *rules, const char *network);
/* Returns the object that exempts traffic within a VNet, and with the node, from the rules for
 * routed packets. Its name must sort before those of the router objects. */
struct follow_object *pve_link_object(struct arena *arena, const struct pve_cluster *cluster,
				      const char *network, const struct string_list *subnets);
/* Returns the object that defines the vport profiles, and a last tier that blocks vports which have
 * no rules. */
struct follow_object *pve_common_object(struct arena *arena);
/* Returns an object with empty tiers for a guest or a node. */
struct follow_object *pve_object_new(struct arena *arena);
/* Returns an importer's firewall that is freed with the arena. */
struct firewall *pve_firewall_new(struct arena *arena);
/* Adds the imported rules and warnings of one NIC, node or VNet to `object`. `vports` selects the
 * vports that they apply to, as one member or a list, and its reference is consumed. The rules'
 * names begin with `prefix`. If `firewall` is NULL, all traffic of these vports is denied. */
void pve_add_rules(struct arena *arena, struct follow_object *object, struct firewall *firewall,
		   json_t *vports, const char *prefix, enum pve_list list);

/* What the importer has made of a list of rules. */
#define PVE_IMPORT_FIELDS(F)                                                 \
	F(optional_string, text, VIEWER, "the rules in the policy language") \
	F(optional_string, refusal, VIEWER, "why there is no text")          \
	F(string_list, bad_rules, VIEWER, "the denials that cannot be read") \
	F(string_list, warnings, VIEWER, "what an operator must know")
RECORD_DECLARE(pve_import, PVE_IMPORT_FIELDS);

/* These are the two steps of pve_add_rules(). The allow rules get `inspector`, if any. */
struct pve_import pve_import_of(struct arena *arena, struct firewall *firewall);
void pve_add_import(struct arena *arena, struct follow_object *object,
		    const struct pve_import *import, json_t *vports, const char *prefix,
		    enum pve_list list, const char *inspector);

/* Returns the name of the profile for these options. */
const char *pve_profile_name(struct arena *arena, const struct proxmox_nic *nic,
			     bool guards_addresses);
/* Returns a test of a tag in the JSON form of the policy. */
json_t *pve_tag_is(const char *key, const char *value);
/* Returns the tag expression for vports that lack the key. */
json_t *pve_tag_lacks(const char *key);

#endif
