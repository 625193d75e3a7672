/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SEGMENTATION_H
#define DFW_OPS_SEGMENTATION_H

/*
 * Derives groups and rules from vports and their logged traffic, for `policy suggest`. These
 * functions read nothing but their arguments, and take O(n log n) time in vports and rows.
 *
 * The traffic is a graph. A node is a vport or an outside peer, and an edge is a row of the flow
 * log. The result has these properties:
 *
 *   - Each existing vport is in exactly one group.
 *   - Each answered edge of a selected vport is covered by a rule, unless it is part of a scan,
 *     or within an application under `ring_fence`.
 *   - A rule connects two groups on a service only if an edge does, or if they are unidentified
 *     and appear to be replicas of groups that an edge connects. A vport that shares an address
 *     gets copies of its partners' edges, since it will take over from them. A lone vport that
 *     serves all other groups also serves its own. A protocol in which either end may begin gets
 *     both directions.
 */

#include "ops/flows/flow_log_records.h"
#include "common/base/hash_table.h"
#include "policy/language/services.h"
#include "policy/policy.h"

#define FIRST_HIGH_PORT 1024
/* the most addresses to list from one subnet; more are summarised as the subnet */
#define MAX_ADDRESSES 16

enum { DHCP_SERVER = 67, DHCP_CLIENT = 68, DHCP6_CLIENT = 546, DHCP6_SERVER = 547 };

struct node_list {
	LIST_OF(struct traffic_node *);
};

struct edge_list {
	LIST_OF(struct traffic_edge *);
};

struct traffic_node {
	struct traffic_end end; /* for a vport, with its tags and its host */
	const char *vm, *vm_id; /* for an existing vport: its VM's name and id */
	bool has_moved;		/* it has migrated, so any host may have seen its traffic */
	bool selected;		/* rules are wanted for this vport */
	bool routes;		/* its profile lets it use foreign addresses */
	bool monitors;		/* it is in monitor mode */
	const struct policy_vport *vport; /* NULL unless it exists */
	const char *policy_group; /* for GROUP_BY_POLICY: the first group that contains it */

	uint32_t id;
	struct edge_list edges;
	struct node_list nics; /* its VM's vports with the same grouping tags, including itself */
	struct node_group *group; /* NULL for a deleted vport that fits no group */
	bool active;		  /* it has answered traffic */
	bool scans;
	const char *tag_problem;       /* describes its missing or odd tags, or is NULL */
	struct string_map wanted_tags; /* setting these would solve that problem */
	struct node_list partners;     /* the vports with which it shares an address */
};

struct node_group {
	uint32_t id;
	const char *name; /* a proposal, which may be neither valid nor unique */
	struct node_list members;
	size_t nr_vms;
	size_t nr_active;  /* its VMs with answered traffic */
	bool unidentified; /* its members have neither a grouping tag nor a meaningful name */
	/* The selecting tags in each spelling; a NULL value demands that the tag is absent. */
	LIST_OF(struct string_map) tags;
	struct string_list patterns; /* if there are any, the name must match one of them, too */
	struct node_list listed;     /* the members that are not selected in this way */
	struct node_list excepted;   /* the vports of other groups that are */
};

enum edge_kind {
	EDGE_ANSWERED,
	EDGE_ONE_WAY,	/* datagrams that got no reply, as is normal for syslog */
	EDGE_MULTICAST, /* or broadcast */
	EDGE_DHCP,	/* both ends are a vport that has acted as a DHCP server or relay */
	EDGE_IMPLIED,	/* a helper, the profile or the rules of other edges take care of it */
	EDGE_UNANSWERED,
	EDGE_DENIED,
	EDGE_SCAN_HIT, /* a scanner has found an open port */
};

/* The end of an edge at which a router only forwards the traffic. */
enum forwarding { FORWARDS_NOTHING, FORWARDS_IN, FORWARDS_OUT };

struct traffic_edge {
	const struct flow_log_row *row;
	struct traffic_node *from, *to;
	uint32_t service; /* equal for edges with the same protocol and port, or port range */
	const struct dynamic_service *dynamic; /* the service that allows its changing ports */
	bool in_range;			       /* its port is one of an unknown range */
	bool in_whole_service; /* its rule names a built-in service with further ports */
	const char *address;   /* the destination, if the rule must name it by its address */
	/* For an edge that was not seen: that of the vport's partner, or of the other direction. */
	struct traffic_edge *original;
	const struct two_way_service *two_way; /* the protocol that needs such an edge */
	bool has_copies;
	enum forwarding forwarding;
	/* For missing rules: */
	bool was_denied;	      /* its `kind` is the one that it would have had otherwise */
	bool is_given;		      /* the user has asked for it */
	bool is_chosen;		      /* it gets a rule */
	struct blocked_edge *blocked; /* NULL: the policy allows it, or it is of no interest */
	enum edge_kind kind;
	/* On this service: the number of vports that the source sends to, and the number of vports
	 * that send to the destination. */
	uint32_t fan_out, fan_in;
};

/* The source or destination of a rule. */
struct rule_side {
	LIST_OF(struct node_group *) groups;
	struct node_list nodes; /* outside peers, and vports without the rest of their group */
	/* These stand for the nodes that are addresses. If `inside`, they stand for all nodes. */
	struct string_list addresses;
	bool inside;
	bool internet; /* all public addresses */
};

struct derived_rule {
	struct rule_side from, to;
	struct string_list services; /* in the policy language */
	struct edge_list edges;
	enum edge_kind kind; /* for EDGE_DHCP, both sides are the servers */
	enum forwarding forwarding;
	bool private_addresses; /* a public host name has resolved to a private address */
	/* the host that alone reports this traffic, although it does not have the vports concerned
	 * and so may have invented it; otherwise NULL */
	const char *sole_reporter;
	bool vague;	   /* the flow log lacks its peers or ports */
	bool only_deleted; /* all its traffic is that of deleted vports */
	bool recommended;  /* false: the evidence is weak */
	/* Pairs of source and destination, counted once for each service. */
	uint64_t pairs, seen_pairs;
};

enum grouping {
	GROUP_AUTOMATICALLY,
	GROUP_BY_TAGS,
	GROUP_BY_NAME,
	GROUP_BY_VPORT,
	GROUP_BY_POLICY
};

struct segmentation {
	struct arena *arena;
	enum grouping grouping;
	/* the tag keys to group by: given by the user for GROUP_BY_TAGS, otherwise chosen
	 * automatically */
	struct string_list keys;
	struct string_list trusted; /* sources that are never taken for scanners */
	/* the services that the active policy defines, and which hide the built-in ones */
	struct string_list own_services;
	/* Only the blocked edges get rules, one for each pair of groups and service. */
	bool only_missing;
	bool ring_fence;      /* the edges within an application get no rule of their own */
	bool without_helpers; /* their data connections would bypass existing denials */

	struct node_list vports; /* those that exist */
	size_t nr_vms;		 /* once the groups are found */
	struct node_list nodes;
	struct hash_table nodes_by_name;
	struct hash_table addresses; /* of the vports */
	LIST_OF(struct address_use *) shared;
	struct hash_table services;
	struct edge_list edges;
	struct string_list all_keys; /* the tag keys in use, the most common first */
	/* the keys whose values tell applications apart, such as "app" and "env"; may be empty */
	struct string_list application_keys;
	LIST_OF(struct node_group *) groups;
	uint32_t last_id;
	LIST_OF(struct derived_rule) rules;
	size_t nr_gone; /* edges without a rule because their vport was deleted */
};

/* Call these in this order. They keep pointers to their arguments. */

/* Adds an existing vport, which is selected at first, and is a VM of its own. */
struct traffic_node *segmentation_add_vport(struct segmentation *graph, const char *name,
					    struct string_map tags);
/* Adds the addresses of that vport. */
void segmentation_add_addresses(struct segmentation *graph, struct traffic_node *node,
				const struct policy_vport *vport);
/* Adds the rows of a flow log that is summed by vport, and finds the scanners. */
void segmentation_add_traffic(struct segmentation *graph, const struct flow_log_row_list *rows);
/* Groups the vports. Returns 0, or -EINVAL by fail() if no vport has one of the given keys. */
int segmentation_find_groups(struct segmentation *graph);
/* For missing rules: makes the denied edges candidates for a rule, except those of scanners. */
void segmentation_offer_denied(struct segmentation *graph);
/* For missing rules: adds a row that the user has asked for. Its vports must exist. */
void segmentation_add_given(struct segmentation *graph, const struct flow_log_row *row);
/* Derives the rules of the selected vports. */
void segmentation_find_rules(struct segmentation *graph);

/* ---- Shared by these steps ------------------------------------------------------------------- */

/* Returns the counter with the key (a, b, c) in the hash table. A new counter starts at 0. */
uint32_t *counter_of(struct arena *arena, struct hash_table *table, uint32_t a, uint32_t b,
		     uint32_t c);
/* Whether a node with so many peers serves much of the fleet, as a resolver or a monitor does. */
bool is_shared_service(const struct segmentation *graph, uint32_t nr_peers);
/* Returns the first of node->nics, which stands for them wherever VMs are counted. Any other node
 * stands for itself. */
const struct traffic_node *first_nic(const struct traffic_node *node);
/* Counts the VMs that have these existing vports. */
size_t count_vms(const struct node_list *vports);
/* Returns a new group with these members, and makes it theirs. */
struct node_group *node_group_new(struct segmentation *graph, struct node_list members);
/* Returns the /24, or the IPv6 prefix of `v6_bits`, around an address or prefix; NULL if the text
 * is neither. */
const char *subnet_around(struct arena *arena, const char *address, uint32_t v6_bits);
/* Whether one of the shell's patterns matches the name. */
bool patterns_match(const struct string_list *patterns, const char *name);
/* Whether the text is an address or a prefix of the internet. It may be NULL. */
bool is_public_address(const char *text);
/* Whether this traffic works without an answer. */
bool needs_no_answer(const struct traffic_path *path);
/* Returns the existing vport with this name, or NULL. */
const struct traffic_node *segmentation_vport(const struct segmentation *graph, const char *name);
/* Returns an existing vport that has the address, or NULL. Sets *is_shared if it shares it. */
const struct traffic_node *owner_of_address(const struct segmentation *graph, const char *address,
					    bool *is_shared);
/* Reclassifies a scanning vport's successful connections as regular traffic, which gets a rule, if
 * the rest of its group or most of the fleet uses the same service. */
void keep_regular_traffic(struct segmentation *graph);
/* Whether the edge is multicast that only those machines need which send it, too. */
bool is_router_protocol(const struct traffic_edge *edge);
/* Returns the nodes of a source or destination, including the members of its groups. */
struct node_list rule_side_nodes(struct arena *arena, const struct rule_side *side);
/* Whether the edge gets a rule, if only as a comment. */
bool edge_needs_rule(const struct traffic_edge *edge);
/* Returns a number that is equal for equal texts. */
uint32_t number_of_text(struct arena *arena, struct hash_table *numbers, const char *text);

struct port_span {
	uint32_t low, high;
	uint32_t nr; /* the ports that were seen */
};

/* Whether the edge is unicast traffic that has passed. */
bool is_unicast_use(const struct traffic_edge *edge);
/* Finds the data connections of the services that have a helper. */
void find_related_edges(struct segmentation *graph);
/* Gives the edges whose ports belong to one range the same `service`. */
void find_port_ranges(struct segmentation *graph);
/* Whether an edge from the source to the destination of `edge` has this port. */
bool has_edge_beside(const struct traffic_edge *edge, uint16_t port);
/* Estimates the range from which the ports of such edges were drawn. */
struct port_span presumed_range(struct port_span seen);

#endif
