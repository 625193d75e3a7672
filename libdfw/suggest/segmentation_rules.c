// SPDX-License-Identifier: GPL-2.0
/* Derives the rules of `policy suggest` from grouped vports and their traffic.
 *
 * It begins with a rule for each source group, destination group and service that have an edge.
 * Rules that differ in only one of the three are then merged, which opens nothing more.
 * Only merge_client_samples() widens rules, for vports that neither tags nor names identify. */
#include <netinet/in.h>

#include "addr.h"
#include "libdfw/pins/view.h"
#include "policy/policy.h"
#include "segmentation.h"
#include "util.h"
#include "sorted.h"

#define FIRST_HIGH_PORT 1024
/* if two groups use more high ports without a service name, these become one port range */
#define MAX_HIGH_PORTS 8
/* unanswered UDP to a vport counts as a service if this many vports send it */
#define MIN_SENDERS	   3
#define MIN_SAMPLES	   6 /* rules that are needed to estimate the density of the traffic */
#define MIN_CLIENT_SAMPLES 3
#define DENSE		   0.8

enum dimension { SOURCES, DESTINATIONS, SERVICES, NR_DIMENSIONS };

/* An edge with the numbers by which it is assigned to a rule. */
struct rule_edge {
	struct traffic_edge *edge;
	const char *service;
	const char *sole_reporter;
	uint32_t flags; /* equal for edges that may share a rule */
	uint32_t path;	/* equal for those that differ only in the port */
	uint32_t at[NR_DIMENSIONS];
};

struct rule_edges {
	struct rule_edge **items;
	size_t nr, capacity;
};

struct rule_drafts {
	struct rule_edges *items;
	size_t nr, capacity;
};

/* ---- Edges ----------------------------------------------------------------------------------- */

/* Reclassifies a scanning vport's successful connections as regular traffic, which gets a rule, if
 * the rest of its group or most of the fleet uses the same service. */
static void keep_regular_traffic(struct segmentation *graph)
{
	_cleanup_arena_ struct arena scratch = {};
	struct hash_table used = {};

	list_for_each (item, &graph->edges) {
		const struct traffic_edge *edge = *item;

		if (edge->kind == EDGE_ANSWERED && edge->from->group && edge->to->group)
			++*counter_of(&scratch, &used, edge->from->group->id, edge->to->group->id,
				      edge->service);
	}
	list_for_each (item, &graph->edges) {
		struct traffic_edge *edge = *item;
		const bool used_by_most = edge->fan_in > MAX(graph->vports.nr / 2, MIN_SENDERS);

		if (edge->kind != EDGE_SCAN_HIT || !edge->from->group || !edge->to->group)
			continue;
		if (used_by_most || *counter_of(&scratch, &used, edge->from->group->id,
						edge->to->group->id, edge->service))
			edge->kind = EDGE_ANSWERED;
	}
}

static bool may_report(const struct traffic_node *vport, const char *host)
{
	return vport->has_moved || streq(vport->end.host, host);
}

/* A compromised host could invent traffic to get a rule that exposes other hosts' VMs. The VM at
 * risk is the destination, or the source if the destination is outside. Returns the only host that
 * reports the edge, if it does not have that VM; otherwise NULL. */
static const char *unconfirmed_reporter(const struct traffic_edge *edge)
{
	const struct traffic_node *exposed = edge->to->end.inside ? edge->to : edge->from;
	const char *host;

	if (edge->row->reported_by.nr != 1)
		return NULL;
	host = edge->row->reported_by.items[0];
	if (!exposed->end.gone && may_report(exposed, host))
		return NULL;
	list_for_each (member, &exposed->group->members)
		if (may_report(*member, host))
			return NULL;
	return host;
}

static bool needs_private_addresses(const struct traffic_path *path)
{
	const struct traffic_end *peer = path->to.inside ? &path->from : &path->to;
	struct dfw_addr address;

	return peer->kind == END_KIND_NAME && path->address &&
	       addr_parse(path->address, &address) == 0 &&
	       policy_name_needs_private(peer->name, &address);
}

static bool has_unnamed_high_port(const struct flow_log_row *row)
{
	return row->path.dport >= FIRST_HIGH_PORT && !row->service;
}

/* Returns a row's service in the policy language, such as "https" or "tcp 5432". With `many_high`,
 * unnamed high ports are taken to be dynamically negotiated, and become one range. */
static const char *service_of_row(struct arena *arena, const struct flow_log_row *row,
				  bool many_high)
{
	const uint8_t number = (uint8_t)protocol_parse(row->path.proto);
	const uint8_t type = (uint8_t)row->path.icmp_type.value;
	char protocol[16];

	protocol_name(number, protocol);
	if (row->path.icmp_type.set && (number == IPPROTO_ICMP || number == IPPROTO_ICMPV6)) {
		const uint8_t echo_request = number == IPPROTO_ICMP ? 8 : 128;

		if (type == echo_request)
			return "ping";
		return arena_printf(arena, "%s %d", protocol, type);
	}
	if (number != IPPROTO_TCP && number != IPPROTO_UDP && number != IPPROTO_SCTP)
		return arena_printf(arena, "protocol %s", protocol);
	if (!row->path.dport || (many_high && has_unnamed_high_port(row)))
		return arena_printf(arena, "%s %d-65535", protocol, FIRST_HIGH_PORT);
	if (row->service)
		return row->service;
	return arena_printf(arena, "%s %d", protocol, row->path.dport);
}

static bool is_recommended(const struct rule_edge *item)
{
	const struct traffic_edge *edge = item->edge;

	if (item->sole_reporter)
		return false;
	return edge->kind == EDGE_ANSWERED || (edge->to->end.inside && edge->fan_in >= MIN_SENDERS);
}

static uint32_t number_of_text(struct arena *arena, struct hash_table *numbers, const char *text)
{
	uint32_t number;

	hash_table_number(arena, numbers, text, strlen(text), &number);
	return number;
}

static uint32_t group_or_node_id(const struct traffic_node *node)
{
	return node->group ? node->group->id : node->id;
}

/* Returns the edges that get a rule. */
static struct rule_edges wanted_edges(struct segmentation *graph)
{
	struct arena *arena = graph->arena;
	struct hash_table numbers = {};
	struct rule_edges wanted = {};

	list_for_each (each, &graph->edges) {
		struct traffic_edge *edge = *each;
		const struct traffic_node *from = edge->from, *to = edge->to;
		struct rule_edge item = {.edge = edge,
					 .at = {group_or_node_id(from), group_or_node_id(to)}};
		const char *flags;

		if (edge->kind != EDGE_ANSWERED && edge->kind != EDGE_ONE_WAY)
			continue;
		if (!from->selected && !to->selected)
			continue;
		if ((from->end.inside && !from->group) || (to->end.inside && !to->group)) {
			graph->nr_gone++;
			continue;
		}
		item.sole_reporter = unconfirmed_reporter(edge);
		flags = arena_printf(arena, "%d%d%d%d%d %s", edge->kind, is_recommended(&item),
				     from->end.inside, to->end.inside,
				     needs_private_addresses(&edge->row->path),
				     string_or(item.sole_reporter, ""));
		item.flags = number_of_text(arena, &numbers, flags);
		*list_push(arena, &wanted) = arena_copy(arena, &item, sizeof(item));
	}
	return wanted;
}

static void name_services(struct arena *arena, const struct rule_edges *edges)
{
	struct hash_table paths = {}, ports = {}, high_ports = {}, services = {};

	list_for_each (each, edges) {
		struct rule_edge *item = *each;
		const uint32_t key[] = {item->at[SOURCES], item->at[DESTINATIONS], item->flags,
					(uint32_t)protocol_parse(item->edge->row->path.proto)};

		hash_table_number(arena, &paths, key, sizeof(key), &item->path);
		if (has_unnamed_high_port(item->edge->row) &&
		    ++*counter_of(arena, &ports, item->path, item->edge->service, 0) == 1)
			++*counter_of(arena, &high_ports, item->path, 0, 0);
	}
	list_for_each (each, edges) {
		struct rule_edge *item = *each;
		const uint32_t nr_high = *counter_of(arena, &high_ports, item->path, 0, 0);

		item->service = service_of_row(arena, item->edge->row, nr_high > MAX_HIGH_PORTS);
		item->at[SERVICES] = number_of_text(arena, &services, item->service);
	}
}

/* ---- Merging --------------------------------------------------------------------------------- */

/* Appends the rule's sorted set of sources, destinations or services to a key. */
static void add_to_key(struct arena *arena, struct u32_list *key, const struct rule_edges *rule,
		       enum dimension dimension)
{
	struct u32_list ids = {};

	list_for_each (item, rule)
		*list_push(arena, &ids) = (*item)->at[dimension];
	list_sort(&ids, compare_u32);
	*list_push(arena, key) = UINT32_MAX;
	list_for_each (id, &ids)
		if (*id != key->items[key->nr - 1])
			*list_push(arena, key) = *id;
}

/* Merges the rules that differ only in one dimension, or with NR_DIMENSIONS in none. */
static struct rule_drafts merge_rules(struct arena *arena, struct rule_drafts rules,
				      enum dimension differing)
{
	_cleanup_arena_ struct arena scratch = {};
	struct hash_table numbers = {};
	struct rule_drafts merged = {};

	list_for_each (rule, &rules) {
		struct u32_list key = {};
		uint32_t number;

		*list_push(&scratch, &key) = rule->items[0]->flags;
		for (enum dimension dimension = 0; dimension < NR_DIMENSIONS; dimension++)
			if (dimension != differing)
				add_to_key(&scratch, &key, rule, dimension);
		if (hash_table_number(&scratch, &numbers, key.items, key.nr * sizeof(*key.items),
				      &number))
			list_push(arena, &merged);
		list_for_each (item, rule)
			*list_push(arena, &merged.items[number]) = *item;
	}
	return merged;
}

/* Whether the vport was grouped by its traffic alone, because neither tags nor name identify it. */
static bool is_unidentified(const struct traffic_node *vport)
{
	return vport->group && vport->group->unidentified;
}

/* Whether a rule is a candidate for merge_client_samples(): all its destinations are unidentified
 * vports, and its sources are either unidentified too or in one external subnet. */
static bool may_be_sample(struct arena *arena, const struct rule_edges *rule)
{
	const char *subnet = subnet_around(arena, rule->items[0]->edge->from->end.name, 64);

	list_for_each (item, rule) {
		const struct traffic_node *from = (*item)->edge->from;

		if (!is_unidentified((*item)->edge->to))
			return false;
		if (is_unidentified(from))
			continue;
		if (!subnet || !streq(subnet_around(arena, from->end.name, 64), subnet))
			return false;
	}
	return true;
}

/* Follows a union-find forest to its root. */
static uint32_t root_of(uint32_t *parents, uint32_t index)
{
	while (parents[index] != index) {
		parents[index] = parents[parents[index]];
		index = parents[index];
	}
	return index;
}

/* Whether a rule's clients look like a random sample of the clients of a set of similar rules.
 * `uses` counts in how many of these rules each client appears. The rule must have at least half of
 * the clients. It must have no client vport to itself, which would suggest a separate
 * application. */
static bool is_sample(struct arena *arena, const struct rule_edges *rule, struct hash_table *uses)
{
	struct hash_table clients = {};

	list_for_each (item, rule) {
		const struct traffic_node *from = (*item)->edge->from;

		if (from->end.inside && *counter_of(arena, uses, from->id, 0, 0) == 1)
			return false;
		++*counter_of(arena, &clients, from->id, 0, 0);
	}
	return 2 * clients.nr >= uses->nr;
}

/* Appends `rules`, which have the same service and overlapping clients, to *result. Those for which
 * is_sample() holds are merged into one rule. */
static void add_client_samples(struct arena *arena, const struct rule_drafts *rules,
			       struct rule_drafts *result)
{
	_cleanup_arena_ struct arena scratch = {};
	struct hash_table uses = {}, counted = {};
	struct rule_edges merged = {};

	for (uint32_t i = 0; i < rules->nr; i++)
		list_for_each (item, &rules->items[i])
			if (++*counter_of(&scratch, &counted, (*item)->edge->from->id, i, 0) == 1)
				++*counter_of(&scratch, &uses, (*item)->edge->from->id, 0, 0);
	list_for_each (rule, rules) {
		if (rules->nr < MIN_CLIENT_SAMPLES || !is_sample(&scratch, rule, &uses)) {
			*list_push(arena, result) = *rule;
			continue;
		}
		list_for_each (item, rule)
			*list_push(arena, &merged) = *item;
	}
	if (merged.nr)
		*list_push(arena, result) = merged;
}

/* If the traffic is incomplete, replicas without common tags or names each see a different sample
 * of the same clients, and would each get a rule of their own. This merges such rules. */
static struct rule_drafts merge_client_samples(struct arena *arena, struct rule_drafts rules)
{
	_cleanup_arena_ struct arena scratch = {};
	struct rule_drafts *related = arena_new(&scratch, struct rule_drafts, rules.nr);
	uint32_t *parents = arena_new(&scratch, uint32_t, rules.nr);
	struct hash_table last_rules = {}; /* by client and service: a rule's index plus one */
	struct rule_drafts result = {};

	for (uint32_t i = 0; i < rules.nr; i++) {
		parents[i] = i;
		if (!may_be_sample(&scratch, &rules.items[i]))
			continue;
		list_for_each (item, &rules.items[i]) {
			uint32_t *last = counter_of(&scratch, &last_rules, (*item)->at[SOURCES],
						    (*item)->at[SERVICES], (*item)->flags);

			if (*last)
				parents[root_of(parents, *last - 1)] = i;
			*last = i + 1;
		}
	}
	for (uint32_t i = 0; i < rules.nr; i++) {
		struct rule_drafts *own = &related[root_of(parents, i)];

		*list_push(&scratch, own) = rules.items[i];
	}
	for (size_t i = 0; i < rules.nr; i++)
		if (related[i].nr == 1)
			*list_push(arena, &result) = related[i].items[0];
		else
			add_client_samples(arena, &related[i], &result);
	return result;
}

/* Estimates how likely a pair of vports is to be seen if their groups talk to each other. Returns
 * 0 if there is too little traffic to tell. */
static double traffic_density(const struct segmentation *graph, const struct rule_drafts *rules)
{
	size_t nr_samples = 0, nr_seen = 0, nr_pairs = 0;

	list_for_each (rule, rules) {
		const struct traffic_edge *edge = rule->items[0]->edge;
		const struct node_group *from = edge->from->group, *to = edge->to->group;
		size_t pairs;

		if (!from || !to || from == to ||
		    is_shared_service(graph, MAX(edge->fan_in, edge->fan_out)))
			continue;
		pairs = from->nr_active * to->nr_active;
		if (pairs < 2)
			continue;
		nr_seen += MIN(rule->nr, pairs);
		nr_pairs += pairs;
		nr_samples++;
	}
	if (nr_samples < MIN_SAMPLES)
		return 0;
	return (double)nr_seen / (double)nr_pairs;
}

/* ---- The finished rules ---------------------------------------------------------------------- */

/* Whether a rule should name only the `nr_seen` members that had such traffic instead of their
 * whole group, as when one of two databases is backed up. Members without any traffic are left out
 * of the comparison. */
static bool is_for_some_members(const struct node_group *group, size_t nr_seen, double density)
{
	return density >= DENSE && 4 * nr_seen <= 3 * group->nr_active;
}

static int compare_node_names(const void *a, const void *b)
{
	const struct traffic_node *x = *(void *const *)a, *y = *(void *const *)b;

	return strverscmp(x->end.name, y->end.name);
}

static int compare_group_names(const void *a, const void *b)
{
	const struct node_group *x = *(void *const *)a, *y = *(void *const *)b;
	const int order = strverscmp(x->name, y->name);

	if (order)
		return order;
	return COMPARE(x->id, y->id);
}

static struct rule_side side_of_rule(struct arena *arena, const struct rule_edges *rule,
				     enum dimension dimension, double density)
{
	_cleanup_arena_ struct arena scratch = {};
	struct hash_table counts = {}, added = {};
	struct node_list seen = {};
	struct rule_side side = {};

	list_for_each (item, rule) {
		struct traffic_node *node =
			dimension == SOURCES ? (*item)->edge->from : (*item)->edge->to;

		if (++*counter_of(&scratch, &counts, node->id, 0, 0) > 1)
			continue;
		*list_push(&scratch, &seen) = node;
		side.inside = node->end.inside;
		/* A deleted vport counts as its whole group, since any member may have replaced
		 * it. */
		if (node->end.gone)
			*counter_of(&scratch, &counts, node->group->id, 0, 0) =
				(uint32_t)node->group->members.nr;
		else if (node->group)
			++*counter_of(&scratch, &counts, node->group->id, 0, 0);
	}
	list_for_each (node, &seen) {
		struct node_group *group = (*node)->group;

		if (!group ||
		    is_for_some_members(group, *counter_of(&scratch, &counts, group->id, 0, 0),
					density))
			*list_push(arena, &side.nodes) = *node;
		else if (++*counter_of(&scratch, &added, group->id, 0, 0) == 1)
			*list_push(arena, &side.groups) = group;
	}
	list_sort(&side.nodes, compare_node_names);
	list_sort(&side.groups, compare_group_names);
	return side;
}

struct node_list rule_side_nodes(struct arena *arena, const struct rule_side *side)
{
	struct node_list nodes = {};

	list_for_each (node, &side->nodes)
		*list_push(arena, &nodes) = *node;
	list_for_each (group, &side->groups)
		list_for_each (member, &(*group)->members)
			*list_push(arena, &nodes) = *member;
	return nodes;
}

/* Counts the pairs of different nodes that the rule connects. */
static uint64_t count_pairs(const struct derived_rule *rule)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct node_list from = rule_side_nodes(&scratch, &rule->from);
	const struct node_list to = rule_side_nodes(&scratch, &rule->to);
	uint64_t pairs = (uint64_t)from.nr * to.nr;
	struct hash_table sources = {};

	list_for_each (node, &from)
		++*counter_of(&scratch, &sources, (*node)->id, 0, 0);
	list_for_each (node, &to)
		pairs -= *counter_of(&scratch, &sources, (*node)->id, 0, 0);
	return pairs;
}

static int compare_naturally(const void *a, const void *b)
{
	return strverscmp(*(const char *const *)a, *(const char *const *)b);
}

static struct derived_rule finish_rule(struct arena *arena, const struct rule_edges *edges,
				       double density)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct rule_edge *first = edges->items[0];
	struct hash_table services = {}, pairs = {};
	struct derived_rule rule = {
		.from = side_of_rule(arena, edges, SOURCES, density),
		.to = side_of_rule(arena, edges, DESTINATIONS, density),
		.one_way = first->edge->kind == EDGE_ONE_WAY,
		.private_addresses = needs_private_addresses(&first->edge->row->path),
		.sole_reporter = first->sole_reporter,
		.recommended = is_recommended(first),
	};

	list_for_each (item, edges) {
		const struct traffic_node *from = (*item)->edge->from, *to = (*item)->edge->to;
		const uint32_t service = (*item)->at[SERVICES];

		*list_push(arena, &rule.edges) = (*item)->edge;
		if (++*counter_of(&scratch, &services, service, 0, 0) == 1)
			*list_push(arena, &rule.services) = (*item)->service;
		if (from != to && !from->end.gone && !to->end.gone)
			++*counter_of(&scratch, &pairs, from->id, to->id, service);
	}
	list_sort(&rule.services, compare_naturally);
	rule.seen_pairs = pairs.nr;
	rule.pairs = count_pairs(&rule) * rule.services.nr;
	return rule;
}

static const char *first_name_of(const struct rule_side *side)
{
	if (side->groups.nr)
		return side->groups.items[0]->name;
	return side->nodes.items[0]->end.name;
}

/* Orders by destination, so that the rules of an application are adjacent. */
static int compare_derived_rules(const void *a, const void *b)
{
	const struct derived_rule *x = a, *y = b;
	int order = COMPARE(y->to.inside, x->to.inside);

	if (!order)
		order = strverscmp(first_name_of(&x->to), first_name_of(&y->to));
	if (!order)
		order = strverscmp(x->services.items[0], y->services.items[0]);
	if (!order)
		order = strverscmp(first_name_of(&x->from), first_name_of(&y->from));
	if (!order)
		order = COMPARE(y->recommended, x->recommended);
	return order;
}

void segmentation_find_rules(struct segmentation *graph)
{
	struct arena *arena = graph->arena;
	struct rule_drafts rules = {};
	struct rule_edges edges;
	double density = 0;

	list_for_each (vport, &graph->vports)
		if ((*vport)->active)
			(*vport)->group->nr_active++;
	keep_regular_traffic(graph);
	edges = wanted_edges(graph);
	name_services(arena, &edges);
	list_for_each (item, &edges)
		*list_push(arena, &rules) = (struct rule_edges){.items = item, .nr = 1};
	rules = merge_rules(arena, rules, NR_DIMENSIONS);
	if (graph->grouping == GROUP_AUTOMATICALLY)
		density = traffic_density(graph, &rules);
	rules = merge_rules(arena, rules, SOURCES);
	rules = merge_rules(arena, rules, DESTINATIONS);
	if (graph->grouping == GROUP_AUTOMATICALLY)
		rules = merge_client_samples(arena, rules);
	rules = merge_rules(arena, rules, SERVICES);
	list_for_each (rule, &rules)
		*list_push(arena, &graph->rules) = finish_rule(arena, rule, density);
	list_sort(&graph->rules, compare_derived_rules);
}
