// SPDX-License-Identifier: GPL-2.0
/* Turns the ranges that the prover has found open into named services, and counts their use. */
#include "common/base/sorted.h"
#include "libdfw/pins/view.h"
#include "ops/flows/naming.h"
#include "ops/report/report.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/regions.h"
#include "policy/language/traffic.h"

#define MAX_USED_PORTS 8
#define ECHO_REQUEST   (DFW_L4_ICMP + (8 << 8))
#define ECHO_REQUEST6  (DFW_L4_ICMP6 + (128 << 8))

RECORD_DEFINE(report_service, REPORT_SERVICE_FIELDS);
RECORD_DEFINE(report_cell, REPORT_CELL_FIELDS);

struct open_service {
	struct report_service shown;
	struct range_list values;
};

/* The services of one cell. */
struct cell_services {
	struct arena *arena;
	struct naming *naming;
	LIST_OF(struct open_service) list;
	struct hash_table by_ports;
};

/* Returns the ranges, cut at the borders between protocols. */
static struct range_list by_protocol(struct arena *arena, const struct range_list *values)
{
	struct range_list pieces = {};

	list_for_each (range, values)
		for (size_t i = 0; i < VALUE_PROTOCOLS; i++) {
			const struct range piece = {MAX(range->low, value_protocols[i].low),
						    MIN(range->high, value_protocols[i].high)};

			if (piece.low <= piece.high)
				*list_push(arena, &pieces) = piece;
		}
	return pieces;
}

static const char *range_text(struct arena *arena, struct range range)
{
	struct diff_range one = {range.low, range.high};
	struct memory_stream stream;

	if ((range.low == ECHO_REQUEST || range.low == ECHO_REQUEST6) &&
	    range.high == range.low + 255)
		return "ping";
	diff_ranges_write(&(struct diff_ranges){&one, .nr = 1}, NULL, memory_stream_open(&stream));
	return memory_stream_close(&stream, arena);
}

/* Describes a cell by what it leaves closed. ICMPv6 alone goes without saying for IPv4. */
static const char *exceptions_text(struct arena *arena, struct range_list open)
{
	struct string_list texts = {};
	struct range_list closed = {};
	uint32_t next = 0;

	*list_push(arena, &open) = (struct range){DFW_L4_SOURCE_TCP, DFW_L4_SOURCE_TCP};
	list_for_each (range, &open) {
		if (range->low > next && (next != DFW_L4_ICMP6 || range->low != DFW_L4_OTHER))
			*list_push(arena, &closed) = (struct range){next, range->low - 1};
		next = range->high + 1;
	}
	closed = by_protocol(arena, &closed);
	list_for_each (range, &closed)
		string_list_add(arena, &texts, range_text(arena, *range));
	if (!texts.nr)
		return "any";
	return arena_printf(arena, "any except %s", strings_joined(arena, &texts, ", "));
}

static const char *name_of_range(const struct cell_services *services, struct range range)
{
	const struct value_protocol *protocol = value_protocols;
	const char *name;

	if (range.low != range.high || range.low >= DFW_L4_ICMP)
		return NULL;
	while (range.low > protocol->high)
		protocol++;
	name = naming_port(services->naming, protocol->name, range.low - protocol->low);
	if (!name)
		return NULL;
	return arena_strdup(services->arena, name);
}

static struct open_service *add_open_service(struct cell_services *services, const char *ports,
					     struct range range, const struct opening *rules)
{
	struct arena *arena = services->arena;
	struct open_service *service;
	uint32_t id;

	if (hash_table_number(arena, &services->by_ports, ports, strlen(ports), &id))
		list_push(arena, &services->list)->shown.ports = ports;
	service = &services->list.items[id];
	*list_push(arena, &service->values) = range;
	string_list_add(arena, &service->shown.rules, rules->out);
	string_list_add(arena, &service->shown.rules, rules->in);
	return service;
}

/* Adds `some` of the cell's openings, which have the same rules. */
static void add_services_of_rules(struct cell_services *services, const struct opening_list *all,
				  const struct opening_list *some)
{
	struct arena *arena = services->arena;
	const struct range_list values = openings_values(arena, some);
	const struct range_list pieces = by_protocol(arena, &values);
	const char *wide = NULL;
	uint32_t nr_values = 0;

	list_for_each (piece, &pieces)
		nr_values += piece->high - piece->low + 1;
	if (nr_values > DFW_L4_SOURCE_TCP / 2)
		wide = exceptions_text(arena, openings_values(arena, all));
	list_for_each (piece, &pieces) {
		struct open_service *service = add_open_service(
			services, wide ? wide : range_text(arena, *piece), *piece, some->items);

		if (!wide)
			service->shown.name = name_of_range(services, *piece);
	}
}

static int compare_opening_rules(const void *a, const void *b)
{
	const struct opening *left = a, *right = b;
	const int order = strcmp(string_or(left->in, ""), string_or(right->in, ""));

	if (order != 0)
		return order;
	return strcmp(string_or(left->out, ""), string_or(right->out, ""));
}

static int compare_open_services(const void *a, const void *b)
{
	const struct open_service *left = a, *right = b;

	return COMPARE(left->values.items[0].low, right->values.items[0].low);
}

/* The log omits the ports of a scan, so such a row has port 0. */
static void count_use(struct arena *arena, struct open_service *service,
		      const struct flow_log_row *row)
{
	const struct traffic_path *path = &row->path;
	const int protocol = protocol_parse(path->proto);
	struct report_service *shown = &service->shown;
	struct range values = kept_flow_values(
		&(struct kept_flow){.protocol = (uint8_t)protocol, .port = path->dport});
	bool is_used = false;
	const char *text;

	if (path->icmp_type.set && values.low != values.high) {
		values.low += (uint32_t)(uint8_t)path->icmp_type.value << 8;
		values.high = values.low + 255;
	}
	list_for_each (range, &service->values)
		is_used |= range->low <= values.high && values.low <= range->high;
	if (protocol < 0 || !is_used)
		return;
	/* A flow that began before the period has a row, but is not counted there. */
	shown->flows = SOME_I64(
		MIN(add_saturating((uint64_t)shown->flows.value, MAX(row->flows, 1)), INT64_MAX));
	text = range_text(arena, values);
	if (shown->used.nr < MAX_USED_PORTS && !streq(text, shown->ports))
		string_list_add(arena, &shown->used, text);
}

static struct report_service_list describe_openings(struct arena *out, struct naming *naming,
						    const struct opening_list *openings,
						    const struct report_traffic *traffic)
{
	_cleanup_arena_ struct arena arena = {};
	struct cell_services services = {&arena, .naming = naming};
	struct report_service_list shown = {};
	size_t first = 0;

	list_sort(openings, compare_opening_rules);
	for (size_t end = 1; end <= openings->nr; end++) {
		if (end < openings->nr &&
		    compare_opening_rules(&openings->items[first], &openings->items[end]) == 0)
			continue;
		add_services_of_rules(
			&services, openings,
			&(struct opening_list){&openings->items[first], .nr = end - first});
		first = end;
	}
	list_sort(&services.list, compare_open_services);
	list_for_each (service, &services.list) {
		service->shown.flows.set = traffic->is_whole;
		list_for_each (one, traffic)
			count_use(&arena, service, one->row);
		record_copy(report_service, out, list_push(out, &shown), &service->shown);
	}
	return shown;
}

static int compare_zone_traffic(const void *a, const void *b)
{
	const struct zone_traffic *left = a, *right = b;

	if (left->from != right->from)
		return COMPARE(left->from, right->from);
	return COMPARE(left->to, right->to);
}

/* Takes the cell's entries out of the sorted traffic. A row's last cell may get all that remain. */
static struct report_traffic take_traffic(struct arena *arena, struct report_traffic *all,
					  const struct matrix_cell *cell)
{
	const struct zone_traffic last = {cell->from, .to = cell->to};
	struct report_traffic taken = {.is_whole = all->is_whole};
	struct zone_traffic first = last;
	size_t at;

	if (cell->to == MATRIX_OTHER_ZONES)
		first.to = 0;
	at = LOWER_BOUND(i, 0, all->nr, compare_zone_traffic(&all->items[i], &first) < 0);
	for (; at < all->nr && compare_zone_traffic(&all->items[at], &last) <= 0; at++) {
		if (all->items[at].row)
			*list_push(arena, &taken) = all->items[at];
		all->items[at].row = NULL;
	}
	return taken;
}

struct report_cell_list report_describe_cells(struct arena *arena, struct naming *naming,
					      const struct report_zone_list *zones,
					      const struct matrix_cell_list *cells,
					      struct report_traffic *traffic)
{
	struct report_cell_list described = {};

	list_sort(traffic, compare_zone_traffic);
	list_for_each (cell, cells) {
		const struct report_traffic own = take_traffic(arena, traffic, cell);

		*list_push(arena, &described) = (struct report_cell){
			.from = zones->items[cell->from].name,
			.to = cell->to == MATRIX_OTHER_ZONES ? NULL : zones->items[cell->to].name,
			.state = cell->state,
			.services = describe_openings(arena, naming, &cell->open, &own),
			.doubt = cell->doubt,
			.possible = describe_openings(arena, naming, &cell->possible,
						      &(struct report_traffic){}),
		};
	}
	return described;
}
