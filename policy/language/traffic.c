// SPDX-License-Identifier: GPL-2.0
/* Converts services into ranges of the values by which the datapath classifies packets. */
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>

#include <dfw/ruleset.h>

#include "policy/language/traffic.h"
#include "common/base/util.h"
#include "policy/language/words.h"

static const struct {
	uint8_t protocol;
	uint32_t destination_base;
	uint32_t source_base;
} port_protocols[PORT_PROTOCOLS] = {
	[PORTS_TCP] = {IPPROTO_TCP, DFW_L4_TCP, DFW_L4_SOURCE_TCP},
	[PORTS_UDP] = {IPPROTO_UDP, DFW_L4_UDP, DFW_L4_SOURCE_UDP},
	[PORTS_SCTP] = {IPPROTO_SCTP, DFW_L4_SCTP, DFW_L4_SOURCE_SCTP},
};

static struct range all_values = {0, 65535};
static const struct range_list all = {.items = &all_values, .nr = 1};

static int compare_traffic_ranges(const void *a, const void *b)
{
	const struct range *left = a, *right = b;

	return COMPARE(left->low, right->low);
}

void range_list_normalise(struct range_list *list)
{
	size_t nr = 0;

	if (list->nr > 1)
		qsort(list->items, list->nr, sizeof(*list->items), compare_traffic_ranges);
	for (size_t i = 0; i < list->nr; i++) {
		struct range *last = nr ? &list->items[nr - 1] : NULL;

		if (last && list->items[i].low <= last->high + 1) {
			if (last->high < list->items[i].high)
				last->high = list->items[i].high;
		} else {
			list->items[nr++] = list->items[i];
		}
	}
	list->nr = nr;
}

static void append_list(struct arena *arena, struct range_list *list, const struct range_list *more,
			uint32_t base)
{
	for (size_t i = 0; i < more->nr; i++)
		*list_push(arena, list) =
			(struct range){base + more->items[i].low, base + more->items[i].high};
}

static bool equal(struct range_list *a, bool *unsorted, const struct range_list *b)
{
	if (*unsorted)
		range_list_normalise(a);
	*unsorted = false;
	return a->nr == b->nr && memcmp(a->items, b->items, a->nr * sizeof(*a->items)) == 0;
}

/* Adds the destination ports if the source ports are the same, and returns whether they are. */
static bool merge_destinations(struct arena *arena, struct port_pairs *pairs,
			       const struct range_list *destinations,
			       const struct range_list *sources)
{
	if (!equal(&pairs->sources, &pairs->unsorted_sources, sources))
		return false;
	pairs->unsorted_destinations = true;
	append_list(arena, &pairs->destinations, destinations, 0);
	return true;
}

/* Adds the source ports if the destination ports are the same, and returns whether they are. */
static bool merge_sources(struct arena *arena, struct port_pairs *pairs,
			  const struct range_list *destinations, const struct range_list *sources)
{
	if (!equal(&pairs->destinations, &pairs->unsorted_destinations, destinations))
		return false;
	pairs->unsorted_sources = true;
	append_list(arena, &pairs->sources, sources, 0);
	return true;
}

/* Adds destination and source ports. `pairs` matches every combination of its two lists, so the new
 * ports can be merged only if their destinations or their sources equal the existing ones;
 * otherwise the result is -EDOM. A list that is already sorted is compared first, which avoids
 * sorting again for each item. */
static int add_ports(struct arena *arena, struct port_pairs *pairs,
		     const struct range_list *destinations, const struct range_list *sources)
{
	if (!pairs->given) {
		pairs->given = true;
		append_list(arena, &pairs->destinations, destinations, 0);
		append_list(arena, &pairs->sources, sources, 0);
		return 0;
	}
	if (!pairs->unsorted_sources && merge_destinations(arena, pairs, destinations, sources))
		return 0;
	if (!pairs->unsorted_destinations && merge_sources(arena, pairs, destinations, sources))
		return 0;
	if (merge_destinations(arena, pairs, destinations, sources) ||
	    merge_sources(arena, pairs, destinations, sources))
		return 0;
	return -EDOM;
}

/* Adds a helper's port range. Protocols with the same helper and range share one entry. */
static int add_helper(struct traffic *traffic, struct dfw_helper_ports ports)
{
	struct dfw_helper_ports *helpers = traffic->helpers;
	size_t i = 0, nr = 0;

	while (nr < DFW_HELPER_PORTS && helpers[nr].kind)
		nr++;
	while (i < nr && helpers[i].first < ports.first)
		i++;
	for (size_t same = i; same < nr && helpers[same].first == ports.first; same++)
		if (helpers[same].more == ports.more &&
		    (helpers[same].kind & DFW_HELPER_MASK) == (ports.kind & DFW_HELPER_MASK)) {
			helpers[same].kind |= ports.kind;
			return 0;
		}
	if (nr == DFW_HELPER_PORTS)
		return -E2BIG;
	memmove(&helpers[i + 1], &helpers[i], (nr - i) * sizeof(*helpers));
	helpers[i] = ports;
	return 0;
}

static int add_helpers(struct traffic *traffic, const struct service_item *item,
		       const struct range_list *ports)
{
	const uint8_t protocol = item->protocol == IPPROTO_TCP ? DFW_HELPER_TCP : DFW_HELPER_UDP;
	int r = 0;

	for (size_t i = 0; item->helper && i < ports->nr; i++) {
		const struct range *range = &ports->items[i];

		for (uint32_t at = range->low; r == 0 && at <= range->high; at += 256) {
			uint32_t more = range->high - at;

			r = add_helper(traffic,
				       (struct dfw_helper_ports){.first = (uint16_t)at,
								 .more = (uint8_t)MIN(more, 255),
								 .kind = item->helper | protocol});
		}
	}
	return r;
}

static int add_service(struct arena *arena, struct traffic *traffic, const struct traffic *more)
{
	int r = 0;

	append_list(arena, &traffic->others, &more->others, 0);
	traffic->any |= more->any;
	traffic->names_dns |= more->names_dns;
	for (size_t i = 0; r == 0 && i < DFW_HELPER_PORTS && more->helpers[i].kind; i++)
		r = add_helper(traffic, more->helpers[i]);
	for (size_t i = 0; r == 0 && i < PORT_PROTOCOLS; i++)
		if (more->ports[i].given)
			r = add_ports(arena, &traffic->ports[i], &more->ports[i].destinations,
				      &more->ports[i].sources);
	return r;
}

/* A sorted copy, so that lists that mean the same are equal; an empty one means all. */
static struct range_list sorted_copy(struct arena *arena, const struct range_list *list)
{
	struct range_list copy = {};

	append_list(arena, &copy, list, 0);
	range_list_normalise(&copy);
	if (list->nr)
		return copy;
	return all;
}

#define DNS_PORT 53

static bool item_names_dns(const struct service_item *item)
{
	if (item->protocol != IPPROTO_UDP && item->protocol != IPPROTO_TCP)
		return false;
	for (size_t i = 0; i < item->destinations.nr; i++) {
		const struct range *ports = &item->destinations.items[i];

		if (ports->low == DNS_PORT && ports->high == DNS_PORT)
			return true;
	}
	return false;
}

int traffic_add(struct arena *arena, struct traffic *traffic, const struct service_item *item)
{
	const struct range_list destinations = sorted_copy(arena, &item->destinations);
	const struct range_list sources = sorted_copy(arena, &item->sources);
	const uint32_t other = DFW_L4_OTHER + item->protocol;
	int r;

	if (item->kind == ITEM_SERVICE)
		return add_service(arena, traffic, &item->service->traffic);
	traffic->names_dns |= item_names_dns(item);
	for (size_t i = 0; i < PORT_PROTOCOLS; i++)
		if (item->protocol == port_protocols[i].protocol) {
			r = add_helpers(traffic, item, &destinations);
			if (r != 0)
				return r;
			return add_ports(arena, &traffic->ports[i], &destinations, &sources);
		}
	if (item->kind == ITEM_ANY)
		traffic->any = true;
	else if (item->protocol == IPPROTO_ICMP)
		append_list(arena, &traffic->others, &destinations, DFW_L4_ICMP);
	else if (item->protocol == IPPROTO_ICMPV6)
		append_list(arena, &traffic->others, &destinations, DFW_L4_ICMP6);
	else
		*list_push(arena, &traffic->others) = (struct range){other, other};
	return 0;
}

uint64_t traffic_key(const struct rule *rule)
{
	const struct service_item *item = rule->services.items;
	const struct range *ports;

	if (rule->services.nr != 1 || item->kind != ITEM_PROTOCOL || item->helper ||
	    item->sources.nr || item->destinations.nr != 1)
		return 0;
	ports = &item->destinations.items[0];
	return (uint64_t)item->protocol << 32 | ports->low << 16 | ports->high;
}

void traffic_finish(struct arena *arena, struct traffic *traffic)
{
	bool constrained = false;

	for (size_t i = 0; i < PORT_PROTOCOLS; i++) {
		struct port_pairs *pairs = &traffic->ports[i];

		if (!pairs->given)
			continue;
		range_list_normalise(&pairs->destinations);
		range_list_normalise(&pairs->sources);
		pairs->unsorted_destinations = false;
		pairs->unsorted_sources = false;
		append_list(arena, &traffic->values, &pairs->destinations,
			    port_protocols[i].destination_base);
		append_list(arena, &traffic->sources, &pairs->sources,
			    port_protocols[i].source_base);
		constrained |=
			pairs->sources.items[0].low != 0 || pairs->sources.items[0].high != 65535;
	}
	traffic->portless = traffic->others.nr > 0;
	append_list(arena, &traffic->values, &traffic->others, 0);
	range_list_normalise(&traffic->values);
	range_list_normalise(&traffic->sources);
	traffic->any_source = traffic->any || !constrained;
}

/* Adds the combinations of header fields (DSCP, VLAN, ...) that the rule accepts. A combination is
 * numbered by concatenating its fields' bits. This call handles field number `row`; the earlier
 * fields are fixed, which leaves the `size` numbers from `base` on. The rule tests no field from
 * `end` on. */
static void add_fields(struct arena *arena, const struct rule *rule, int row, int end,
		       uint32_t base, uint32_t size, struct range_list *values)
{
	const struct range_list *wanted = &rule->fields[row < end ? row : 0];

	if (row >= end) {
		*list_push(arena, values) = (struct range){base, base + size - 1};
		return;
	}
	if (row == DFW_FIELD_VLAN) {
		append_list(arena, values, wanted, base);
		return;
	}
	size >>= match_fields[row].bits;
	for (uint32_t value = 0; value < 1U << match_fields[row].bits; value++) {
		bool in = wanted->nr == 0;

		for (size_t i = 0; i < wanted->nr && !in; i++)
			in = value >= wanted->items[i].low && value <= wanted->items[i].high;
		if (in)
			add_fields(arena, rule, row + 1, end, base + value * size, size, values);
	}
}

bool rule_asks_header(const struct rule *rule)
{
	for (int i = 0; i < DFW_FIELD_VLAN; i++)
		if (rule->fields[i].nr)
			return true;
	return false;
}

void traffic_fields(struct arena *arena, const struct rule *rule, struct range_list *values)
{
	int end = DFW_FIELDS;

	while (end && !rule->fields[end - 1].nr)
		end--;
	if (!end)
		return;
	add_fields(arena, rule, 0, end, DFW_L4_FIELDS, DFW_KNOWN_VALUES, values);
	if (rule->action != DFW_ACTION_ALLOW || !rule_asks_header(rule))
		add_fields(arena, rule, DFW_FIELD_VLAN, end, DFW_L4_FIELDS + DFW_KNOWN_VALUES,
			   1 << DFW_VLAN_BITS, values);
	range_list_normalise(values);
}
