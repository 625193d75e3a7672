// SPDX-License-Identifier: GPL-2.0
/* Turns the ranges that the prover has found open into named services, and counts their use.
 * Also sums up the denied attempts, and tells what a draft changes. */
#include <netinet/in.h>

#include "libdfw/pins/view.h"
#include "ops/flows/naming.h"
#include "ops/report/reporting.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/regions.h"
#include "policy/language/text_write.h"
#include "policy/language/traffic.h"

#define MAX_USED_PORTS 8
#define ECHO_REQUEST   (DFW_L4_ICMP + (8 << 8))
#define ECHO_REQUEST6  (DFW_L4_ICMP6 + (128 << 8))

RECORD_DEFINE(report_service, REPORT_SERVICE_FIELDS);
RECORD_DEFINE(cell_change, CELL_CHANGE_FIELDS);
RECORD_DEFINE(report_denial, REPORT_DENIAL_FIELDS);
RECORD_DEFINE(report_cell, REPORT_CELL_FIELDS);

struct open_service {
	struct report_service shown;
	struct range_list values;
	uint64_t flows; /* those that began in the period */
};

/* The services of one cell. */
struct cell_services {
	struct arena *arena;
	struct naming *naming;
	LIST_OF(struct open_service) list;
	struct hash_table by_ports;
};

struct cell_writer {
	struct reporting *work;
	struct naming naming;
	struct string_set stateless; /* the names of such rules, whose traffic no log has */
};

static const char *full_rule_name(struct arena *arena, const struct rule *rule)
{
	return arena_printf(arena, "%s/%s", rule->tier->name, rule->name);
}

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

static const char *exact_text(struct arena *arena, struct range range)
{
	struct diff_range one = {range.low, range.high};
	struct memory_stream stream;

	diff_ranges_write(&(struct diff_ranges){&one, .nr = 1}, NULL, memory_stream_open(&stream));
	return memory_stream_close(&stream, arena);
}

static const char *range_text(struct arena *arena, struct range range)
{
	if ((range.low == ECHO_REQUEST || range.low == ECHO_REQUEST6) &&
	    range.high == range.low + 255)
		return "ping";
	return exact_text(arena, range);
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

static bool is_most(const struct range_list *values)
{
	uint32_t nr = 0;

	list_for_each (range, values)
		nr += range->high - range->low + 1;
	return nr > DFW_L4_SOURCE_TCP / 2;
}

/* Adds `some` of the cell's openings, which have the same rules. */
static void add_services_of_rules(struct cell_services *services, const struct opening_list *all,
				  const struct opening_list *some)
{
	struct arena *arena = services->arena;
	const struct range_list values = openings_values(arena, some);
	const struct range_list pieces = by_protocol(arena, &values);
	const char *wide = NULL;

	if (is_most(&values))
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
static bool find_row_values(const struct flow_log_row *row, struct range *values)
{
	const struct traffic_path *path = &row->path;
	const int protocol = protocol_parse(path->proto);

	*values = kept_flow_values(
		&(struct kept_flow){.protocol = (uint8_t)protocol, .port = path->dport});
	if (path->icmp_type.set && values->low != values->high) {
		values->low += (uint32_t)(uint8_t)path->icmp_type.value << 8;
		values->high = values->low + 255;
	}
	return protocol >= 0;
}

static void count_use(struct arena *arena, struct open_service *service,
		      const struct flow_log_row *row)
{
	struct report_service *shown = &service->shown;
	bool is_used = false;
	struct range values;
	const char *text;

	if (row->verdict == TRAFFIC_DENIED || !find_row_values(row, &values))
		return;
	list_for_each (range, &service->values)
		is_used |= range->low <= values.high && values.low <= range->high;
	if (!is_used)
		return;
	service->flows = add_saturating(service->flows, row->flows);
	/* A flow that began before the period has a row, but is not counted there. */
	shown->flows = SOME_I64(MIN(MAX(service->flows, 1), INT64_MAX));
	text = range_text(arena, values);
	if (shown->used.nr < MAX_USED_PORTS && !streq(text, shown->ports))
		string_list_add(arena, &shown->used, text);
}

static bool is_stateless(const struct cell_writer *writer, const struct report_service *service)
{
	list_for_each (rule, &service->rules)
		if (dict_has(&writer->stateless, *rule))
			return true;
	return false;
}

static struct cell_services find_services(struct arena *arena, struct cell_writer *writer,
					  const struct opening_list *openings,
					  const struct report_traffic *traffic)
{
	struct cell_services services = {arena, .naming = &writer->naming};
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
		service->shown.flows.set =
			traffic->is_whole && !is_stateless(writer, &service->shown);
		list_for_each (one, traffic)
			count_use(arena, service, one->row);
	}
	return services;
}

static struct report_service_list describe_openings(struct cell_writer *writer,
						    const struct opening_list *openings,
						    const struct report_traffic *traffic)
{
	_cleanup_arena_ struct arena arena = {};
	const struct cell_services services = find_services(&arena, writer, openings, traffic);
	struct arena *out = writer->work->arena;
	struct report_service_list shown = {};

	list_for_each (service, &services.list)
		record_copy(report_service, out, list_push(out, &shown), &service->shown);
	return shown;
}

/* ---- Drafts ---------------------------------------------------------------------------------- */

/* Returns the values of `all` that are not in `taken`. Both lists are normalised. */
static struct range_list ranges_without(struct arena *arena, struct range_list all,
					struct range_list taken)
{
	struct range_list rest = {};

	list_for_each (range, &all) {
		uint32_t next = range->low;

		list_for_each (hole, &taken) {
			if (hole->high < next || hole->low > range->high)
				continue;
			if (hole->low > next)
				*list_push(arena, &rest) = (struct range){next, hole->low - 1};
			next = hole->high + 1;
		}
		if (next <= range->high)
			*list_push(arena, &rest) = (struct range){next, range->high};
	}
	return rest;
}

/* Describes the values of ranges_without(), or returns NULL if there are none. */
static const char *difference_text(struct arena *arena, struct range_list all,
				   struct range_list taken)
{
	const struct range_list rest = ranges_without(arena, all, taken);
	const struct range_list pieces = by_protocol(arena, &rest);
	struct string_list texts = {};

	if (!rest.nr)
		return NULL;
	if (is_most(&rest))
		return exceptions_text(arena, rest);
	list_for_each (piece, &pieces)
		string_list_add(arena, &texts, range_text(arena, *piece));
	return strings_joined(arena, &texts, ", ");
}

static struct cell_change *change_of_cell(struct arena *arena, const struct matrix_cell *active,
					  const struct matrix_cell *draft)
{
	const struct range_list before = openings_values(arena, &active->open);
	const struct range_list after = openings_values(arena, &draft->open);
	const struct cell_change change = {active->state, difference_text(arena, after, before),
					   difference_text(arena, before, after)};

	if (active->state == draft->state && !change.opens && !change.closes)
		return NULL;
	return arena_copy(arena, &change, sizeof(change));
}

/* ---- Denied attempts ------------------------------------------------------------------------- */

static void add_denial(struct reporting *work, const struct report_traffic *traffic)
{
	const struct report_zone *zones = work->report->zones.items;
	struct report_denial *denial = NULL;

	list_for_each (one, traffic) {
		const struct flow_log_row *row = one->row;
		struct range values;

		if (!one->is_denied || !find_row_values(row, &values))
			continue;
		if (!denial) {
			denial = list_push(work->arena, &work->report->denials);
			*denial = (struct report_denial){zones[one->from].name, zones[one->to].name,
							 .monitored = true};
		}
		denial->attempts = add_saturating(denial->attempts, row->flows);
		denial->monitored &= row->verdict == TRAFFIC_MONITORED;
		if (!one->is_intended)
			denial->newest = MAX(denial->newest, row->first);
		denial->last = MAX(denial->last, row->last);
		if (denial->services.nr < MAX_USED_PORTS)
			string_list_add(work->arena, &denial->services,
					range_text(work->arena, values));
	}
}

/* ---- Cells ----------------------------------------------------------------------------------- */

static void cell_writer_free(struct cell_writer *writer)
{
	naming_close(&writer->naming);
	dict_clear(&writer->stateless);
}
#define _cleanup_writer_ _cleanup_(cell_writer_free)

static void cell_writer_init(struct cell_writer *writer, struct reporting *work)
{
	const struct policy *policy = reported_policy(work);

	*writer = (struct cell_writer){work,
				       .naming = {.instance = work->context->instance,
						  .is_offline = work->inputs.inventory.is_offline}};
	for (size_t i = 0; i < policy->nr_rules; i++)
		if (policy->rules[i]->stateless)
			string_set_add(&writer->stateless,
				       full_rule_name(work->arena, policy->rules[i]));
}

static struct report_traffic traffic_of_cell(const struct reporting *work,
					     const struct matrix_cell *cell)
{
	if (cell->to == MATRIX_OTHER_ZONES)
		return (struct report_traffic){.is_whole = work->traffic.is_whole};
	return reporting_traffic_between(work, cell->from, cell->to);
}

static const char *name_of_row(const struct reporting *work, uint32_t row)
{
	const struct report_zone_list *zones = &work->report->zones;

	if (row < zones->nr)
		return zones->items[row].name;
	return arena_printf(work->arena, "(shared row %zu)", row - zones->nr + 1);
}

static bool refers_to_shared_row(const struct reporting *work, const struct matrix_cell *cell)
{
	return cell->to == MATRIX_OTHER_ZONES && cell->from < work->like.nr &&
	       work->like.items[cell->from] != cell->from;
}

static void describe_cell(struct cell_writer *writer, size_t index)
{
	struct reporting *work = writer->work;
	const struct matrix_cell *cell = &work->cells.items[index];
	const struct report_zone *zones = work->report->zones.items;
	const struct report_traffic traffic = traffic_of_cell(work, cell);
	struct report_cell described = {
		.from = name_of_row(work, cell->from),
		.to = cell->to == MATRIX_OTHER_ZONES ? NULL : zones[cell->to].name,
		.state = cell->state,
		.services = describe_openings(writer, &cell->open, &traffic),
		.doubt = cell->doubt,
		.possible = describe_openings(writer, &cell->possible, &(struct report_traffic){}),
	};

	if (refers_to_shared_row(work, cell))
		described.like = name_of_row(work, work->like.items[cell->from]);
	else if (work->active_cells.nr)
		described.draft =
			change_of_cell(work->arena, &work->active_cells.items[index], cell);
	*list_push(work->arena, &work->report->cells) = described;
	if (cell->state != CELL_EMPTY)
		add_denial(work, &traffic);
}

void reporting_describe_cells(struct reporting *work)
{
	_cleanup_writer_ struct cell_writer writer = {};

	cell_writer_init(&writer, work);
	reporting_list_cells(work);
	for (size_t i = 0; i < work->cells.nr; i++)
		describe_cell(&writer, i);
}

static bool is_wide(const struct report_service *service)
{
	return begins_with(service->ports, "any");
}

/* The ports of one named service belong together: DNS needs TCP, however seldom. */
static bool is_unused(const struct cell_services *services, const struct report_service *service)
{
	list_for_each (other, &services->list)
		if (service->name && streq(other->shown.name, service->name) &&
		    other->shown.flows.value)
			return false;
	return service->flows.set && (!service->flows.value || is_wide(service));
}

static void add_used_values(const struct cell_services *services, const struct flow_log_row *row,
			    struct range_list *used)
{
	const uint32_t port = row->path.dport;
	const struct range twins[] = {{DFW_L4_TCP + port, DFW_L4_TCP + port},
				      {DFW_L4_UDP + port, DFW_L4_UDP + port}};
	struct range values;
	const char *name;

	if (row->verdict == TRAFFIC_DENIED || !find_row_values(row, &values))
		return;
	*list_push(services->arena, used) = values;
	name = name_of_range(services, values);
	for (size_t i = 0; name && i < ARRAY_SIZE(twins); i++)
		if (streq(name_of_range(services, twins[i]), name))
			*list_push(services->arena, used) = twins[i];
}

/* The language has no ranges of ICMP types or of protocols. */
static void add_single_items(struct arena *arena, struct string_list *items, struct range range)
{
	static const uint8_t with_own_values[] = {IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP,
						  IPPROTO_ICMP, IPPROTO_ICMPV6};

	while (range.low <= range.high) {
		struct range one = {range.low, range.low};
		const uint32_t protocol = range.low - DFW_L4_OTHER;

		if (range.low >= DFW_L4_OTHER) {
			if (!memchr(with_own_values, (int)protocol, sizeof(with_own_values)))
				*list_push(arena, items) =
					arena_printf(arena, "protocol %u", protocol);
		} else {
			if (one.low % 256 == 0 && one.low + 255 <= range.high)
				one.high += 255;
			*list_push(arena, items) = exact_text(arena, one);
		}
		range.low = one.high + 1;
	}
}

/* Returns the values as the services of a rule, or NULL if there are none. */
static const char *items_text(struct arena *arena, const struct range_list *values)
{
	const struct range_list pieces = by_protocol(arena, values);
	struct string_list items = {};

	list_for_each (piece, &pieces) {
		const bool is_all_icmp = piece->high - piece->low == DFW_L4_ICMP6 - DFW_L4_ICMP - 1;

		if (piece->high < DFW_L4_ICMP || is_all_icmp)
			*list_push(arena, &items) = exact_text(arena, *piece);
		else
			add_single_items(arena, &items, *piece);
	}
	return items.nr ? strings_joined(arena, &items, ", ") : NULL;
}

/* Of a path that is open for nearly anything, only the ports with traffic count as used. */
struct unused_services reporting_unused_services(struct reporting *work, size_t index)
{
	const struct matrix_cell *cell = &work->cells.items[index];
	const struct report_traffic traffic = traffic_of_cell(work, cell);
	_cleanup_writer_ struct cell_writer writer = {};
	struct range_list unused = {}, others = {};
	struct unused_services found;
	struct cell_services services;

	cell_writer_init(&writer, work);
	services = find_services(work->arena, &writer, &cell->open, &traffic);
	list_for_each (service, &services.list) {
		struct range_list *values =
			is_unused(&services, &service->shown) ? &unused : &others;

		list_for_each (range, &service->values)
			*list_push(work->arena, values) = *range;
	}
	list_for_each (one, &traffic)
		add_used_values(&services, one->row, &others);
	range_list_normalise(&unused);
	range_list_normalise(&others);
	found.text = difference_text(work->arena, unused, others);
	unused = ranges_without(work->arena, unused, others);
	found.is_all_but = is_most(&unused);
	found.items = items_text(work->arena, found.is_all_but ? &others : &unused);
	return found;
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static void add_rule_names(const struct report_service_list *services, struct string_set *names)
{
	list_for_each (service, services)
		list_for_each (name, &service->rules)
			string_set_add(names, *name);
}

void report_cell_rules(const struct report_cell *cell, struct string_set *names)
{
	add_rule_names(&cell->services, names);
	add_rule_names(&cell->possible, names);
}

struct quoted_rule_list report_quote_rules(struct arena *arena, const struct policy *policy,
					   const struct string_set *names)
{
	struct quoted_rule_list rules = {};

	for (size_t i = 0; i < policy->nr_rules; i++) {
		const char *name = full_rule_name(arena, policy->rules[i]);

		if (dict_has(names, name))
			*list_push(arena, &rules) = (struct quoted_rule){
				name, model_rule_text(arena, policy->rules[i])};
	}
	return rules;
}
