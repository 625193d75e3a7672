// SPDX-License-Identifier: GPL-2.0
/* Finds the edges whose port will be another one tomorrow, for `policy suggest`. Known services are
 * recognised by their control port. For the others, many ports within one band suggest a range. */
#include "libdfw/pins/view.h"
#include "ops/suggest/segmentation.h"
#include "common/base/util.h"

#define FIRST_RARE_PORT 10000 /* few services have a fixed port above this one */
#define FIRST_EPHEMERAL 32768 /* Linux's ip_local_port_range */
#define FIRST_DYNAMIC	49152 /* RFC 6335 6 */
/* more ports than these in one band are a range */
#define MAX_FIXED_PORTS	    8
#define MAX_FIXED_EPHEMERAL 3
#define MAX_FLOWS_BY_CHANCE 2 /* a port that is chosen at random seldom has more flows */
#define ANY_NODE	    UINT32_MAX

struct port_index {
	struct arena arena;
	struct hash_table
		edges; /* by client, server and port; or by either end, ANY_NODE and port */
	struct hash_table ports; /* counts the ports by client or ANY_NODE, server and band */
	struct hash_table counted;
};

static struct port_span band_around(uint32_t port)
{
	if (port >= FIRST_EPHEMERAL)
		return (struct port_span){FIRST_EPHEMERAL, UINT16_MAX, 0};
	if (port >= FIRST_RARE_PORT)
		return (struct port_span){FIRST_RARE_PORT, FIRST_EPHEMERAL - 1, 0};
	return (struct port_span){MAX(port / 1000 * 1000, FIRST_HIGH_PORT),
				  port / 1000 * 1000 + 999, 0};
}

bool is_unicast_use(const struct traffic_edge *edge)
{
	return edge->kind == EDGE_ANSWERED || edge->kind == EDGE_ONE_WAY;
}

static bool may_be_dynamic(const struct flow_log_row *row)
{
	return row->path.dport >= FIRST_EPHEMERAL ||
	       (row->path.dport >= FIRST_HIGH_PORT && !row->service);
}

/* Returns the number of ports that `client` has used in the edge's band, on the edge's server. */
static uint32_t *ports_in_band(struct port_index *index, uint32_t client,
			       const struct traffic_edge *edge)
{
	const struct traffic_path *path = &edge->row->path;

	return counter_of(&index->arena, &index->ports, client, edge->to->id,
			  band_around(path->dport).low << 8 | (uint8_t)protocol_parse(path->proto));
}

static void index_edge(struct port_index *index, uint32_t from, uint32_t to,
		       struct traffic_edge *edge)
{
	const uint32_t key[] = {from, to, edge->row->path.dport};

	hash_table_add(&index->arena, &index->edges, arena_copy(&index->arena, key, sizeof(key)),
		       sizeof(key), edge);
}

static void index_ports(struct port_index *index, const struct segmentation *graph)
{
	list_for_each (item, &graph->edges) {
		struct traffic_edge *edge = *item;
		/* A TFTP server answers from another port. */
		const bool is_request =
			edge->kind == EDGE_UNANSWERED && streq(edge->row->service, "tftp");

		if (!is_unicast_use(edge) && !is_request)
			continue;
		index_edge(index, edge->from->id, edge->to->id, edge);
		index_edge(index, edge->from->id, ANY_NODE, edge);
		index_edge(index, edge->to->id, ANY_NODE, edge);
		if (!may_be_dynamic(edge->row))
			continue;
		++*ports_in_band(index, edge->from->id, edge);
		if (++*counter_of(&index->arena, &index->counted, edge->to->id, edge->service, 0) ==
		    1)
			++*ports_in_band(index, ANY_NODE, edge);
	}
}

static struct traffic_edge *control_edge(const struct port_index *index,
					 const struct dynamic_service *service, uint32_t from,
					 uint32_t to)
{
	for (size_t i = 0; i < ARRAY_SIZE(service->control) && service->control[i]; i++) {
		const uint32_t key[] = {from, to, service->control[i]};
		struct traffic_edge *edge = hash_table_find(&index->edges, key, sizeof(key));

		if (edge)
			return edge;
	}
	return NULL;
}

static bool is_one_of_many_ports(struct port_index *index, const struct traffic_edge *edge)
{
	const struct flow_log_row *row = edge->row;
	const uint32_t most =
		row->path.dport >= FIRST_EPHEMERAL ? MAX_FIXED_EPHEMERAL : MAX_FIXED_PORTS;

	if (!may_be_dynamic(row))
		return false;
	if (row->path.dport >= FIRST_RARE_PORT && row->flows <= MAX_FLOWS_BY_CHANCE)
		return *ports_in_band(index, ANY_NODE, edge) > most;
	return *ports_in_band(index, edge->from->id, edge) > most;
}

/* Tells a data connection from a service with a fixed port between the same two machines. */
static bool resembles_data(struct port_index *index, const struct traffic_edge *edge)
{
	if (!may_be_dynamic(edge->row) || edge->row->path.dport < FIRST_RARE_PORT)
		return is_one_of_many_ports(index, edge);
	return edge->row->flows <= MAX_FLOWS_BY_CHANCE ||
	       *ports_in_band(index, edge->from->id, edge) > 2;
}

static void relate_edge(const struct segmentation *graph, const struct port_index *index,
			struct traffic_edge *edge)
{
	for (const struct dynamic_service *service = dynamic_services; service->title; service++) {
		struct traffic_edge *control;

		if (service->low || service->protocol != protocol_parse(edge->row->path.proto))
			continue;
		control = control_edge(index, service, edge->from->id, edge->to->id);
		if (!control)
			control = control_edge(index, service, edge->to->id, edge->from->id);
		if (!control)
			continue;
		control->kind = EDGE_ANSWERED;
		if (graph->without_helpers) {
			edge->in_range = true;
		} else {
			control->dynamic = service;
			edge->kind = EDGE_IMPLIED;
		}
	}
}

void find_related_edges(struct segmentation *graph)
{
	struct port_index index = {};

	index_ports(&index, graph);
	list_for_each (edge, &graph->edges)
		if (is_unicast_use(*edge) && resembles_data(&index, *edge))
			relate_edge(graph, &index, *edge);
	arena_free(&index.arena);
}

static const struct dynamic_service *service_with_range(struct port_index *index,
							const struct traffic_edge *edge)
{
	const struct traffic_path *path = &edge->row->path;

	for (const struct dynamic_service *service = dynamic_services; service->title; service++) {
		if (!service->low || path->dport < service->low || path->dport > service->high ||
		    service->protocol != protocol_parse(path->proto))
			continue;
		if (service->calls_back) {
			if (control_edge(index, service, edge->to->id, edge->from->id))
				return service;
			continue;
		}
		if (control_edge(index, service, edge->from->id, edge->to->id))
			return service;
		if (service->clustered && *ports_in_band(index, ANY_NODE, edge) > 1 &&
		    control_edge(index, service, edge->from->id, ANY_NODE))
			return service;
	}
	return NULL;
}

void find_port_ranges(struct segmentation *graph)
{
	struct port_index index = {};

	index_ports(&index, graph);
	list_for_each (item, &graph->edges) {
		struct traffic_edge *edge = *item;
		const struct traffic_path *path = &edge->row->path;

		if (!is_unicast_use(edge) || edge->dynamic || edge->original)
			continue;
		edge->dynamic = service_with_range(&index, edge);
		edge->in_range =
			!edge->dynamic && (edge->in_range || is_one_of_many_ports(&index, edge));
		if (edge->dynamic)
			edge->service = number_of_text(graph->arena, &graph->services,
						       edge->dynamic->service);
		else if (edge->in_range)
			edge->service =
				number_of_text(graph->arena, &graph->services,
					       arena_printf(&index.arena, "%s from %u", path->proto,
							    band_around(path->dport).low));
	}
	arena_free(&index.arena);
}

bool has_edge_beside(const struct traffic_edge *edge, uint16_t port)
{
	const bool asks_source = edge->from->edges.nr < edge->to->edges.nr;

	list_for_each (item, asks_source ? &edge->from->edges : &edge->to->edges) {
		const struct traffic_edge *other = *item;

		if (other->from == edge->from && other->to == edge->to && is_unicast_use(other) &&
		    other->row->path.dport == port)
			return true;
	}
	return false;
}

struct port_span presumed_range(struct port_span seen)
{
	struct port_span range = band_around(seen.low);
	/* A random sample seldom ends more than five of its mean gaps before its range does. */
	const uint32_t margin = 5 * (seen.high - seen.low + 1 - seen.nr) / seen.nr;
	const uint32_t unit = seen.low >= FIRST_RARE_PORT ? 100 : 1;

	if (seen.low >= FIRST_DYNAMIC)
		range.low = FIRST_DYNAMIC;
	if (seen.low > margin)
		range.low = MAX(range.low, (seen.low - margin) / unit * unit);
	range.high = MIN(range.high, (seen.high + margin + unit - 1) / unit * unit);
	return range;
}
