// SPDX-License-Identifier: GPL-2.0
/* Builds the traffic graph for `policy suggest`, and finds the port scans in it. A probe is an
 * attempt to reach a port of a vport that was denied or not answered. */
#include <fnmatch.h>

#include <dfw/name.h>

#include "ops/suggest/segmentation.h"
#include "common/base/addr.h"
#include "common/base/dict.h"
#include "common/base/util.h"
#include "common/base/word_list.h"

/* a source is a scanner if it probes this many ports, mostly in vain */
#define SCAN_PORTS 4
/* a source is also a scanner if it probes this many vports on one port, mostly in vain */
#define SCAN_TARGETS 6
/* a vport that repeats its probes this often is taken for a monitoring system, and SCAN_TARGETS
 * does not apply to it */
#define POLL_FLOWS 5
/* a flow with more bytes is real use of a service, not a scanner's banner grab */
#define MAX_PROBE_BYTES	 16384
#define MIN_SHARED_PEERS 6
#define MAX_SHARERS	 5 /* more vports with one address are no failover cluster */

struct address_use {
	struct node_list sharers;
	const struct traffic_node *owner; /* a vport that has it alone */
	uint64_t space;
	bool has_other_use; /* a vport has it alone, or in another address space */
};

bool is_shared_service(const struct segmentation *graph, uint32_t nr_peers)
{
	return nr_peers >= MIN_SHARED_PEERS && nr_peers >= graph->nr_vms / 4;
}

const struct traffic_node *first_nic(const struct traffic_node *node)
{
	return node->nics.nr > 0 ? node->nics.items[0] : node;
}

size_t count_vms(const struct node_list *vports)
{
	_cleanup_dict_ struct string_set ids = {};

	list_for_each (vport, vports)
		string_set_add(&ids, (*vport)->vm_id);
	return dict_size(&ids);
}

struct node_group *node_group_new(struct segmentation *graph, struct node_list members)
{
	struct node_group *group = arena_new(graph->arena, struct node_group, 1);

	group->id = ++graph->last_id;
	group->members = members;
	list_for_each (member, &members)
		(*member)->group = group;
	return group;
}

const char *subnet_around(struct arena *arena, const char *address, uint32_t v6_bits)
{
	char text[PREFIX_TEXT_LEN];
	struct dfw_addr prefix;
	uint32_t bits, wanted = v6_bits;

	if (prefix_parse(address, &prefix, &bits) < 0)
		return NULL;
	if (addr_is_v4(&prefix))
		wanted = DFW_V4_PREFIX_BITS + 24;
	bits = MIN(bits, wanted);
	addr_mask(&prefix, bits);
	return arena_strdup(arena, prefix_format(&prefix, bits, text));
}

bool patterns_match(const struct string_list *patterns, const char *name)
{
	list_for_each (pattern, patterns)
		if (fnmatch(*pattern, name, 0) == 0)
			return true;
	return false;
}

bool is_public_address(const char *text)
{
	struct dfw_addr address;
	uint32_t bits;

	if (!text || prefix_parse(text, &address, &bits) < 0 || dfw_address_is_private(&address))
		return false;
	return addr_is_v4(&address) || (address.bytes[0] & 0xe0) == 0x20;
}

bool needs_no_answer(const struct traffic_path *path)
{
	if (streq(path->proto, "udp"))
		return service_is_one_way(path->dport);
	return word_listed("vrrp gre ipip esp", path->proto);
}

bool is_router_protocol(const struct traffic_edge *edge)
{
	return edge->kind == EDGE_MULTICAST && word_listed("vrrp ospf", edge->row->path.proto);
}

bool edge_needs_rule(const struct traffic_edge *edge)
{
	return edge->kind == EDGE_ANSWERED || edge->kind == EDGE_ONE_WAY ||
	       edge->kind == EDGE_MULTICAST || edge->kind == EDGE_DHCP;
}

/* ---- Scanners -------------------------------------------------------------------------------- */

enum attempt_counter { PROBES_OF_SERVICE, PROBES_OF_TARGET, ANSWERS_OF_SERVICE };

/* What one source has tried. */
struct attempts {
	struct arena *arena;
	struct hash_table counters;
	const struct hash_table *served; /* see find_served_ports() */
	struct edge_list probes, answered;
	size_t nr_ports, nr_targets; /* number of distinct ports and vports in `probes` */
	uint64_t probe_flows;	     /* the 90th percentile of the number of flows per probe */
};

static uint32_t *attempts_of(struct attempts *tried, enum attempt_counter counter, uint32_t id)
{
	return counter_of(tried->arena, &tried->counters, counter, id, 0);
}

static int compare_edge_flows(const void *a, const void *b)
{
	const struct traffic_edge *x = *(void *const *)a, *y = *(void *const *)b;

	return COMPARE(x->row->flows, y->row->flows);
}

static void count_attempts(struct attempts *tried, const struct traffic_node *source)
{
	list_for_each (item, &source->edges) {
		struct traffic_edge *edge = *item;

		if (edge->from != source || !edge->to->end.inside)
			continue;
		if (edge->kind == EDGE_DHCP || edge->kind == EDGE_IMPLIED || edge->forwarding)
			continue;
		if (edge->kind == EDGE_ANSWERED) {
			*list_push(tried->arena, &tried->answered) = edge;
			++*attempts_of(tried, ANSWERS_OF_SERVICE, edge->service);
			continue;
		}
		if (edge->kind == EDGE_ONE_WAY && edge->fan_in > 1)
			continue; /* not a probe, since other vports send there too */
		*list_push(tried->arena, &tried->probes) = edge;
		if (++*attempts_of(tried, PROBES_OF_SERVICE, edge->service) == 1)
			tried->nr_ports++;
		if (++*attempts_of(tried, PROBES_OF_TARGET, edge->to->id) == 1)
			tried->nr_targets++;
	}
	list_sort(&tried->probes, compare_edge_flows);
	if (tried->probes.nr)
		tried->probe_flows =
			tried->probes.items[(tried->probes.nr - 1) * 9 / 10]->row->flows;
}

/* Returns the set of the pairs of a node and a service on which it has served someone. */
static struct hash_table find_served_ports(struct arena *arena, const struct segmentation *graph)
{
	struct hash_table served = {};

	list_for_each (item, &graph->edges) {
		const struct traffic_edge *edge = *item;
		const uint32_t key[] = {edge->to->id, edge->service};
		const bool needs_none =
			edge->kind == EDGE_ONE_WAY && needs_no_answer(&edge->row->path);
		uint32_t number;

		if (edge->kind == EDGE_ANSWERED || needs_none)
			hash_table_number(arena, &served, key, sizeof(key), &number);
	}
	return served;
}

/* A new VM is denied several services that others use. It has not searched for these. */
static bool is_denied_use(const struct attempts *tried, const struct traffic_edge *edge)
{
	const uint32_t key[] = {edge->to->id, edge->service};

	return edge->kind == EDGE_DENIED && edge->from->end.inside &&
	       hash_table_find(tried->served, key, sizeof(key));
}

static bool is_scan(struct attempts *tried, const struct traffic_node *source)
{
	const bool polls = source->end.inside && tried->probe_flows >= POLL_FLOWS;
	size_t nr_futile_ports = 0;
	struct hash_table counted = {};

	list_for_each (probe, &tried->probes) {
		const uint32_t service = (*probe)->service;
		const uint32_t failures = *attempts_of(tried, PROBES_OF_SERVICE, service);

		if (failures <= *attempts_of(tried, ANSWERS_OF_SERVICE, service))
			continue;
		if (failures >= SCAN_TARGETS && !polls)
			return true;
		if (is_denied_use(tried, *probe))
			continue;
		if (++*counter_of(tried->arena, &counted, service, 0, 0) == 1)
			nr_futile_ports++;
	}
	return nr_futile_ports >= SCAN_PORTS;
}

/* Whether this answered traffic of a scanner is part of its scan, and so must get no rule. For a
 * single outside address, all traffic is. A vport, or a peer that stands for many addresses, also
 * has regular traffic, which still needs rules. */
static bool is_scan_hit(struct attempts *tried, const struct traffic_edge *edge)
{
	const struct traffic_end *source = &edge->from->end;
	const struct flow_log_row *row = edge->row;
	const bool several_ports_each = tried->probes.nr >= 2 * tried->nr_targets;
	const size_t answers = *attempts_of(tried, ANSWERS_OF_SERVICE, edge->service);

	if (source->kind == END_KIND_ADDRESS && !strchr(source->name, '/'))
		return true;
	if (row->flows > tried->probe_flows || row->bytes / MAX(row->flows, 1) > MAX_PROBE_BYTES)
		return false;
	if (several_ports_each && !*attempts_of(tried, PROBES_OF_TARGET, edge->to->id))
		return false;
	if (*attempts_of(tried, PROBES_OF_SERVICE, edge->service))
		return true;
	/* A port that is open everywhere, as SSH often is, leaves no failed probe. Count it as
	 * scanned if it was tried on about as many vports as the other ports. */
	return tried->nr_ports > 1 && 4 * answers * tried->nr_ports >= 3 * tried->probes.nr;
}

static void find_scan(const struct segmentation *graph, const struct hash_table *served,
		      struct traffic_node *source)
{
	_cleanup_arena_ struct arena scratch = {};
	struct attempts tried = {.arena = &scratch, .served = served};

	count_attempts(&tried, source);
	source->scans =
		is_scan(&tried, source) && !patterns_match(&graph->trusted, source->end.name);
	if (!source->scans)
		return;
	list_for_each (edge, &tried.answered)
		if (is_scan_hit(&tried, *edge))
			(*edge)->kind = EDGE_SCAN_HIT;
	list_for_each (edge, &tried.probes)
		if ((*edge)->kind == EDGE_ONE_WAY)
			(*edge)->kind = EDGE_UNANSWERED;
}

/* ---- The graph ------------------------------------------------------------------------------- */

static const char *key_of_node(struct arena *arena, const struct traffic_end *end)
{
	return arena_printf(arena, "%d %d %s", end->kind, end->gone, end->name);
}

const struct traffic_node *segmentation_vport(const struct segmentation *graph, const char *name)
{
	const struct traffic_end end = {.kind = END_KIND_VPORT, .name = name};
	const struct traffic_node *node =
		hash_table_find_name(&graph->nodes_by_name, key_of_node(graph->arena, &end));

	return node && !node->end.gone ? node : NULL;
}

static struct traffic_node *node_of_end(struct segmentation *graph, const struct traffic_end *end)
{
	const char *key = key_of_node(graph->arena, end);
	struct traffic_node *node = hash_table_find_name(&graph->nodes_by_name, key);

	if (node)
		return node;
	node = arena_new(graph->arena, struct traffic_node, 1);
	node->end = *end;
	/* a vport counts as deleted until segmentation_add_vport() has added it */
	node->end.gone = end->inside;
	node->selected = end->inside && !name_is_machine(end->name);
	node->id = ++graph->last_id;
	*list_push(graph->arena, &graph->nodes) = node;
	return hash_table_add_name(graph->arena, &graph->nodes_by_name, key, node);
}

struct traffic_node *segmentation_add_vport(struct segmentation *graph, const char *name,
					    struct string_map tags)
{
	const struct traffic_end end = {
		.kind = END_KIND_VPORT, .name = name, .inside = true, .tags = tags};
	struct traffic_node *node = node_of_end(graph, &end);

	/* add the vport only once, although two hosts list it during a migration */
	if (node->end.gone)
		*list_push(graph->arena, &graph->vports) = node;
	node->end.gone = false;
	node->vm = node->vm_id = name;
	return node;
}

static struct address_use *use_of_address(struct segmentation *graph,
					  const struct dfw_addr *address)
{
	return hash_table_add(graph->arena, &graph->addresses, address, sizeof(*address),
			      arena_new(graph->arena, struct address_use, 1));
}

/* Returns the vports' use of the address, or NULL. `text` may be NULL. */
static const struct address_use *find_use(const struct segmentation *graph, const char *text)
{
	struct dfw_addr address;

	if (!text || addr_parse(text, &address) < 0)
		return NULL;
	return hash_table_find(&graph->addresses, &address, sizeof(address));
}

const struct traffic_node *owner_of_address(const struct segmentation *graph, const char *address,
					    bool *is_shared)
{
	const struct address_use *use = find_use(graph, address);

	if (!use)
		return NULL;
	*is_shared = !use->owner;
	return use->owner ? use->owner : use->sharers.items[0];
}

static bool has_node(const struct node_list *nodes, const struct traffic_node *node)
{
	list_for_each (other, nodes)
		if (*other == node)
			return true;
	return false;
}

void segmentation_add_addresses(struct segmentation *graph, struct traffic_node *node,
				const struct policy_vport *vport)
{
	node->vport = vport;
	for (size_t i = 0; i < vport->nr_addresses; i++) {
		struct address_use *use = use_of_address(graph, &vport->addresses[i]);

		use->has_other_use = true;
		use->owner = node;
	}
	for (size_t i = 0; i < vport->nr_prefixes; i++) {
		struct address_use *use;

		if (vport->prefixes[i].bits != DFW_ADDR_BITS)
			continue;
		use = use_of_address(graph, &vport->prefixes[i].address);
		if (!use->sharers.nr)
			*list_push(graph->arena, &graph->shared) = use;
		else if (use->space != vport_space(vport, 0))
			use->has_other_use = true;
		use->space = vport_space(vport, 0);
		*list_push(graph->arena, &use->sharers) = node;
	}
}

static void find_partners(struct arena *arena, const struct address_use *use)
{
	if (use->has_other_use || use->sharers.nr > MAX_SHARERS)
		return;
	list_for_each (node, &use->sharers)
		list_for_each (other, &use->sharers)
			if (*other != *node && !has_node(&(*node)->partners, *other))
				*list_push(arena, &(*node)->partners) = *other;
}

/* Returns the kind of a row that has passed. */
static enum edge_kind kind_of_use(const struct traffic_path *path, bool answered)
{
	const uint16_t udp_port = streq(path->proto, "udp") ? path->dport : 0;
	const bool from_lan =
		path->from.kind != END_KIND_OUTSIDE && !is_public_address(path->from.name);

	if (udp_port == DHCP_CLIENT || udp_port == DHCP6_CLIENT)
		return path->from.inside ? EDGE_DHCP : EDGE_IMPLIED;
	if (udp_port == DHCP_SERVER || udp_port == DHCP6_SERVER) {
		if (path->multicast)
			return EDGE_IMPLIED;
		if (path->to.inside && answered)
			return EDGE_DHCP;
	}
	if (path->multicast)
		return streq(path->proto, "igmp") ? EDGE_IMPLIED : EDGE_MULTICAST;
	if (answered)
		return EDGE_ANSWERED;
	if (udp_port && path->from.inside)
		return EDGE_ONE_WAY;
	if (from_lan && needs_no_answer(path))
		return EDGE_ONE_WAY;
	return EDGE_UNANSWERED;
}

static struct traffic_edge *add_edge(struct segmentation *graph, const struct traffic_edge *made)
{
	struct traffic_edge *edge = arena_copy(graph->arena, made, sizeof(*made));

	*list_push(graph->arena, &graph->edges) = edge;
	*list_push(graph->arena, &edge->from->edges) = edge;
	if (edge->to != edge->from)
		*list_push(graph->arena, &edge->to->edges) = edge;
	return edge;
}

static uint32_t service_of_path(struct segmentation *graph, const struct traffic_path *path)
{
	const char *service = arena_printf(graph->arena, "%s %u %lld", path->proto, path->dport,
					   (long long)path->icmp_type.value);

	return number_of_text(graph->arena, &graph->services, service);
}

/* A VM that is no router may have had a foreign address that was about to be learned. Of a deleted
 * vport, nobody knows which it was. */
static void find_forwarding(struct traffic_edge *edge)
{
	const struct traffic_path *path = &edge->row->path;

	if (path->to.foreign && edge->to->routes)
		edge->forwarding = FORWARDS_IN;
	else if (path->from.foreign && edge->from->routes)
		edge->forwarding = FORWARDS_OUT;
	else if ((path->to.foreign && path->to.gone) || (path->from.foreign && path->from.gone))
		edge->kind = EDGE_IMPLIED;
}

static struct traffic_edge edge_of_row(struct segmentation *graph, const struct flow_log_row *row,
				       enum edge_kind kind)
{
	const struct traffic_path *path = &row->path;
	const struct address_use *use = find_use(graph, path->dst);
	struct traffic_edge edge = {.row = row, .kind = kind};

	edge.service = service_of_path(graph, path);
	edge.from = node_of_end(graph, &path->from);
	edge.to = node_of_end(graph, &path->to);
	/* A host must not get a rule for another's VM by calling its address a broadcast. */
	if (edge.kind == EDGE_MULTICAST && use)
		edge.kind = EDGE_UNANSWERED;
	if (edge.kind == EDGE_MULTICAST ||
	    (use && !use->has_other_use && has_node(&use->sharers, edge.to)))
		edge.address = path->dst;
	if (edge.kind == EDGE_DHCP) {
		if (path->dport == DHCP_SERVER || path->dport == DHCP6_SERVER)
			edge.from = edge.to;
		edge.to = edge.from;
		edge.address = NULL;
	} else {
		find_forwarding(&edge);
	}
	return edge;
}

static void add_row(struct segmentation *graph, const struct flow_log_row *row)
{
	enum edge_kind kind = EDGE_DENIED;
	struct traffic_edge edge;

	if (row->verdict != TRAFFIC_DENIED)
		kind = kind_of_use(&row->path, row->answered);
	edge = edge_of_row(graph, row, kind);
	add_edge(graph, &edge);
}

/* For an address that a vport has now, returns the id of that vport. */
static uint32_t id_of_owner(const struct segmentation *graph, const struct traffic_node *node)
{
	const struct address_use *use = find_use(graph, node->end.name);

	if (node->end.kind == END_KIND_ADDRESS && use && use->owner)
		return use->owner->id;
	return node->id;
}

static uint32_t *count_between_owners(const struct segmentation *graph, struct hash_table *counts,
				      const struct traffic_edge *edge)
{
	const struct traffic_node *to = edge->to;

	if (edge->address && edge->kind != EDGE_MULTICAST)
		to = find_use(graph, edge->address)->sharers.items[0];
	return counter_of(graph->arena, counts, id_of_owner(graph, edge->from),
			  id_of_owner(graph, to), edge->service);
}

static bool is_among_vports(const struct traffic_edge *edge)
{
	return edge->from->end.inside && (edge->to->end.inside || edge->kind == EDGE_MULTICAST);
}

static bool may_be_early(const struct traffic_edge *edge)
{
	return is_unicast_use(edge) || edge->kind == EDGE_MULTICAST;
}

/* A vport's flows may have been logged under its address before that was known. They need no rule
 * if the vport has the same traffic. Other traffic may be that of an earlier holder. */
static void find_early_edges(const struct segmentation *graph)
{
	struct hash_table counts = {};

	list_for_each (edge, &graph->edges)
		if (may_be_early(*edge) && is_among_vports(*edge))
			++*count_between_owners(graph, &counts, *edge);
	list_for_each (edge, &graph->edges)
		if (may_be_early(*edge) && !is_among_vports(*edge) &&
		    *count_between_owners(graph, &counts, *edge))
			(*edge)->kind = EDGE_IMPLIED;
}

/* After a failover, a partner sends what the vport has sent, and serves the shared address. */
static void copy_to_partners(struct segmentation *graph, struct traffic_edge *edge)
{
	struct traffic_edge copy = *edge;

	if (!edge_needs_rule(edge))
		return;
	copy.original = edge;
	if (edge->from->partners.nr || edge->to->partners.nr)
		edge->has_copies = true;
	list_for_each (partner, &edge->from->partners) {
		copy.from = *partner;
		copy.to = edge->to == *partner ? edge->from : edge->to;
		if (edge->to == edge->from)
			copy.to = *partner;
		add_edge(graph, &copy);
	}
	copy.from = edge->from;
	list_for_each (partner, &edge->to->partners) {
		copy.to = *partner;
		if (edge->address || edge->forwarding == FORWARDS_IN)
			add_edge(graph, &copy);
	}
}

/* Adds the edge that `protocol` needs beside `original`, with the ends and the service of `row`. */
static void add_needed_edge(struct segmentation *graph, struct traffic_edge *original,
			    const struct two_way_service *protocol, const struct flow_log_row *row)
{
	struct traffic_edge edge =
		edge_of_row(graph, arena_copy(graph->arena, row, sizeof(*row)), original->kind);

	edge.original = original;
	edge.two_way = protocol;
	original->has_copies = true;
	add_edge(graph, &edge);
}

static void add_way_back(struct segmentation *graph, struct traffic_edge *original,
			 const struct two_way_service *protocol, struct flow_log_row row)
{
	row.path.from = original->row->path.to;
	row.path.to = original->row->path.from;
	row.path.dst = NULL;
	/* No rule can tell a client by its host name. */
	if (row.path.from.kind != END_KIND_NAME)
		add_needed_edge(graph, original, protocol, &row);
}

static void add_both_directions(struct segmentation *graph, struct traffic_edge *edge,
				const struct two_way_service *protocol)
{
	if (!protocol->needs[0].text)
		add_way_back(graph, edge, protocol, *edge->row);
	for (const struct needed_service *need = protocol->needs; need->text; need++) {
		struct flow_log_row row = *edge->row;

		row.path.proto = need->protocol;
		row.path.dport = need->port;
		row.service = string_list_has(&graph->own_services, need->text) ? NULL : need->text;
		add_needed_edge(graph, edge, protocol, &row);
		add_way_back(graph, edge, protocol, row);
	}
}

/* Adds the edges that the flow log lacks, since only a failover or a restart shows them. */
static void add_unseen_edges(struct segmentation *graph, struct traffic_edge *edge)
{
	const struct traffic_path *path = &edge->row->path;

	copy_to_partners(graph, edge);
	if (!is_unicast_use(edge) || edge->forwarding || edge->in_range)
		return;
	for (const struct two_way_service *known = two_way_services; known->title; known++)
		if (two_way_service_has(known, path->proto, path->dport) &&
		    (!known->beside || has_edge_beside(edge, known->beside)))
			add_both_directions(graph, edge, known);
}

static void count_fans(struct segmentation *graph)
{
	_cleanup_arena_ struct arena scratch = {};
	struct hash_table out = {}, in = {}, counted = {};

	list_for_each (item, &graph->edges) {
		const struct traffic_edge *edge = *item;
		const uint32_t key[] = {edge->from->id, edge->to->id, edge->service, edge->kind};
		uint32_t number;

		if (!hash_table_number(&scratch, &counted, key, sizeof(key), &number))
			continue;
		if (edge->to->end.inside)
			++*counter_of(&scratch, &out, edge->from->id, edge->service, edge->kind);
		if (edge->from->end.inside)
			++*counter_of(&scratch, &in, edge->to->id, edge->service, edge->kind);
	}
	list_for_each (item, &graph->edges) {
		struct traffic_edge *edge = *item;

		edge->fan_out =
			*counter_of(&scratch, &out, edge->from->id, edge->service, edge->kind);
		edge->fan_in = *counter_of(&scratch, &in, edge->to->id, edge->service, edge->kind);
	}
}

void segmentation_add_traffic(struct segmentation *graph, const struct flow_log_row_list *rows)
{
	_cleanup_arena_ struct arena scratch = {};
	struct hash_table served;

	list_for_each (row, rows)
		add_row(graph, row);
	find_related_edges(graph);
	find_early_edges(graph);
	count_fans(graph);
	served = find_served_ports(&scratch, graph);
	list_for_each (node, &graph->nodes)
		find_scan(graph, &served, *node);
	find_port_ranges(graph);
	list_for_each (use, &graph->shared)
		find_partners(graph->arena, *use);
	for (size_t i = 0; i < rows->nr; i++)
		add_unseen_edges(graph, graph->edges.items[i]);
	count_fans(graph);
	list_for_each (edge, &graph->edges)
		if ((*edge)->kind == EDGE_ANSWERED)
			(*edge)->from->active = (*edge)->to->active = true;
}

void segmentation_offer_denied(struct segmentation *graph)
{
	struct edge_list offered = {};

	list_for_each (item, &graph->edges) {
		struct traffic_edge *edge = *item;
		const struct flow_log_row *row = edge->row;

		if (edge->kind != EDGE_DENIED || edge->from->scans)
			continue;
		*edge = edge_of_row(graph, row, kind_of_use(&row->path, true));
		edge->was_denied = true;
		*list_push(graph->arena, &offered) = edge;
	}
	find_port_ranges(graph);
	list_for_each (edge, &offered)
		add_unseen_edges(graph, *edge);
	count_fans(graph);
}

void segmentation_add_given(struct segmentation *graph, const struct flow_log_row *row)
{
	struct traffic_edge edge = edge_of_row(graph, row, kind_of_use(&row->path, true));

	edge.is_given = true;
	add_unseen_edges(graph, add_edge(graph, &edge));
}
