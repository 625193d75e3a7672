// SPDX-License-Identifier: GPL-2.0
/* Fixes one field of a packet after the other, and keeps the rules that still match. A verdict can
 * change only at the border of a rule's range, so trying each border covers all packets. */
#include <netinet/in.h>

#include "policy/analyse/counterexample.h"
#include "common/base/hash.h"
#include "policy/language/build.h"
#include "policy/language/text_write.h"

#define USUAL_SOURCE_PORT 50000
#define STEPS_PER_ENTRY	  64 /* charged for the memory of `searched` */

static const struct value_protocol *chosen_protocol(const struct counterexample *search)
{
	const struct value_protocol *protocol = value_protocols;

	while (search->values[SEARCH_SERVICE] > protocol->high)
		protocol++;
	return protocol;
}

static int field_of_level(enum search_level level)
{
	return (int)MIN(level, SEARCH_VLAN_OUT) - SEARCH_FIELDS;
}

/* Returns the values that the rule accepts at this level, or NULL for all. */
static const struct range_list *accepted_values(const struct counterexample *search,
						const struct rule *rule, enum search_level level)
{
	if (!rule || level == SEARCH_TIME)
		return NULL;
	if (level == SEARCH_SERVICE && !rule->traffic->any)
		return &rule->traffic->values;
	if (level == SEARCH_SOURCE_PORT && !rule->traffic->any_source &&
	    chosen_protocol(search)->source_low)
		return &rule->traffic->sources;
	if (level >= SEARCH_FIELDS && rule->fields[field_of_level(level)].nr)
		return &rule->fields[field_of_level(level)];
	return NULL;
}

static bool accepts_value(struct counterexample *search, const struct rule *rule,
			  enum search_level level, uint32_t value)
{
	const struct range_list *ranges = accepted_values(search, rule, level);
	uint64_t rows[TIMELINE_MAX_WORDS];

	search->work -= ranges ? (int64_t)ranges->nr : 1;
	if (level != SEARCH_TIME || !rule || !rule->times)
		return !ranges || range_list_has(ranges, value);
	timeline_rows(search->timeline, 0, rule->id, false, rows);
	return rows[value / 64] >> value % 64 & 1;
}

/* Port 0 is dropped before any rule sees it, except as a source port of UDP. */
static bool value_exists(const struct counterexample *search, enum search_level level,
			 uint32_t value)
{
	const uint8_t protocol = (uint8_t)(value - DFW_L4_OTHER);
	const uint32_t source_port = value - chosen_protocol(search)->source_low;

	if (level == SEARCH_SOURCE_PORT)
		return source_port <= UINT16_MAX && (source_port || value == DFW_L4_SOURCE_UDP);
	if (level != SEARCH_SERVICE)
		return level == SEARCH_TIME ||
		       value < 1U << match_fields[field_of_level(level)].bits;
	if (value >= DFW_L4_OTHER)
		return value < DFW_L4_SOURCE_TCP && !protocol_has_ports(protocol) &&
		       !protocol_has_types(protocol);
	if (value < DFW_L4_ICMP)
		return (uint16_t)value != 0;
	return search->is_v4 == (value < DFW_L4_ICMP6);
}

/* Decides the packet by the rules that match it. */
static bool path_allows(struct counterexample *search, const struct path_rules *rules)
{
	const struct tier *passed[DFW_DIRECTIONS] = {};

	memset(search->deciding, 0, sizeof(search->deciding));
	list_for_each (one, rules) {
		if (search->deciding[one->direction] ||
		    (one->rule && one->rule->tier == passed[one->direction]))
			continue;
		if (one->rule && one->rule->action == DFW_ACTION_PASS) {
			passed[one->direction] = one->rule->tier;
			continue;
		}
		search->deciding[one->direction] = one;
		if (one->info->action != DFW_ACTION_ALLOW)
			return false;
	}
	return true;
}

/* Hashes all that the rest of the search depends on. */
static void hash_state(const struct counterexample *search, enum search_level level,
		       uint64_t key[2])
{
	key[0] = level;
	key[1] = search->is_v4;
	if (level == SEARCH_SOURCE_PORT)
		key[1] = chosen_protocol(search)->source_low;
	list_for_each (one, &search->rules[level]) {
		const uint64_t identity[] = {(uintptr_t)one->rule, one->direction, level};

		hash_bytes_both(key, identity, sizeof(identity));
	}
}

static bool search_level(struct counterexample *search, enum search_level level);

static bool try_value(struct counterexample *search, enum search_level level, uint32_t value)
{
	struct path_rules *next = &search->rules[level + 1];

	if (search->work < 0 || !value_exists(search, level, value) ||
	    !accepts_value(search, search->assertion, level, value))
		return false;
	search->values[level] = value;
	next->nr = 0;
	list_for_each (one, &search->rules[level]) {
		const enum search_level peers_vlan =
			one->direction == DFW_IN ? SEARCH_VLAN_OUT : SEARCH_VLAN_IN;

		if (level == peers_vlan || accepts_value(search, one->rule, level, value))
			*list_push(&search->arena, next) = *one;
	}
	return search_level(search, level + 1);
}

/* A border may be a port or a protocol number that does not exist. The next one then does. */
static bool try_border(struct counterexample *search, enum search_level level, uint32_t value)
{
	return try_value(search, level, value_exists(search, level, value) ? value : value + 1);
}

static bool try_borders(struct counterexample *search, enum search_level level,
			const struct rule *rule)
{
	const struct range_list *ranges = accepted_values(search, rule, level);

	for (size_t i = 0; ranges && i < ranges->nr; i++)
		if (try_border(search, level, ranges->items[i].low) ||
		    try_border(search, level, ranges->items[i].high + 1))
			return true;
	return false;
}

/* Tries the values that no rule needs to name. HTTP, ping and GRE come first, as they make better
 * examples. */
static bool try_own_values(struct counterexample *search, enum search_level level)
{
	static const uint32_t usual[VALUE_PROTOCOLS] = {80, 80, 80, 8 << 8, 128 << 8, IPPROTO_GRE};
	const uint32_t port_0 = chosen_protocol(search)->source_low;

	if (level == SEARCH_SOURCE_PORT)
		return try_value(search, level, port_0 + USUAL_SOURCE_PORT) ||
		       try_border(search, level, port_0);
	for (size_t i = 0; level == SEARCH_SERVICE && i < VALUE_PROTOCOLS; i++)
		if (try_value(search, level, value_protocols[i].low + usual[i]) ||
		    try_border(search, level, value_protocols[i].low))
			return true;
	if (try_value(search, level, 0))
		return true;
	for (uint32_t row = 1; level == SEARCH_TIME && row < search->timeline->nr_rows; row++)
		if (try_value(search, level, row))
			return true;
	return false;
}

static bool search_level(struct counterexample *search, enum search_level level)
{
	uint64_t key[2];

	if (level == SEARCH_LEVELS) {
		search->has_packets = true;
		return path_allows(search, &search->rules[level]) == rule_denies(search->assertion);
	}
	hash_state(search, level, key);
	if (hash_table_find(&search->searched, key, sizeof(key)))
		return false;
	search->work -= STEPS_PER_ENTRY;
	if (try_own_values(search, level) || try_borders(search, level, search->assertion))
		return true;
	list_for_each (one, &search->rules[level])
		if (try_borders(search, level, one->rule))
			return true;
	hash_table_add(&search->arena, &search->searched,
		       arena_copy(&search->arena, key, sizeof(key)), sizeof(key), search);
	return false;
}

bool counterexample_find(struct counterexample *search)
{
	return search_level(search, SEARCH_SERVICE);
}

bool counterexample_find_in(struct counterexample *search, struct range services)
{
	if (services.low == services.high)
		return try_value(search, SEARCH_SERVICE, services.low);
	return try_border(search, SEARCH_SERVICE, services.low);
}

/* ---- In words -------------------------------------------------------------------------------- */

static const char *example_service(const struct counterexample *search, struct arena *arena)
{
	const struct value_protocol *protocol = chosen_protocol(search);
	const uint32_t *values = search->values, number = values[SEARCH_SERVICE] - protocol->low;
	const uint32_t source_port = values[SEARCH_SOURCE_PORT] - protocol->source_low;
	const char *text = arena_printf(arena, "%s %u", protocol->name, number);

	if (protocol->low == DFW_L4_ICMP || protocol->low == DFW_L4_ICMP6)
		text = arena_printf(arena, "%s %u/%u", protocol->name, number >> 8, number & 255);
	if (source_port != USUAL_SOURCE_PORT)
		text = arena_printf(arena, "%s from-port %u", text, source_port);
	for (int i = 0; i < DFW_FIELDS; i++)
		if (values[SEARCH_FIELDS + i])
			text = arena_printf(arena, "%s %s %u", text, match_fields[i].keyword,
					    values[SEARCH_FIELDS + i]);
	if (values[SEARCH_VLAN_IN] != values[SEARCH_VLAN_OUT])
		text = arena_printf(arena, "%s, arriving in vlan %u", text, values[SEARCH_VLAN_IN]);
	return text;
}

/* Describes the times at which the same rules match as for the example. */
static const char *example_times(const struct counterexample *search, struct arena *arena)
{
	const uint32_t row = search->values[SEARCH_TIME];
	uint64_t alike[TIMELINE_MAX_WORDS], active[TIMELINE_MAX_WORDS];
	size_t work = 1 << 20;

	timeline_rows(search->timeline, 0, 0, false, alike);
	list_for_each (one, &search->rules[SEARCH_TIME]) {
		timeline_rows(search->timeline, 0, one->info->id, false, active);
		for (size_t i = 0; i < timeline_words(search->timeline); i++)
			alike[i] &= active[row / 64] >> row % 64 & 1 ? active[i] : ~active[i];
	}
	return timeline_text(search->timeline, alike, &work, arena);
}

/* Gives the end its rule, and appends the verdict there to the text. */
static const char *with_verdict(struct arena *arena, const char *text,
				const struct path_rule *deciding, struct example_end *end)
{
	static const char *const verbs[] = {[DFW_ACTION_ALLOW] = "allowed",
					    [DFW_ACTION_DROP] = "dropped",
					    [DFW_ACTION_REJECT] = "rejected"};

	if (!deciding)
		return text;
	end->rule = arena_strdup(arena, deciding->info->name);
	text = arena_printf(arena, "%s; %s at %s by %s", text, verbs[deciding->info->action],
			    end->vport, end->rule);
	end->steering = model_steering_text(arena, deciding->rule);
	if (end->steering)
		text = arena_printf(arena, "%s (%s)", text, end->steering);
	if (deciding->by_name)
		return arena_printf(arena, "%s, if its host name has that address", text);
	return text;
}

static const char *example_end_text(struct arena *arena, const struct example_end *end)
{
	if (!end->vport)
		return end->address;
	return arena_printf(arena, "%s (%s)", end->vport, end->address);
}

void counterexample_describe(const struct counterexample *search, struct arena *arena,
			     struct assertion_result *result)
{
	struct example_packet *packet = result->packet;
	const char *text;

	packet->service = example_service(search, arena);
	packet->when = example_times(search, arena);
	text = arena_printf(arena, "from %s to %s, %s", example_end_text(arena, &packet->from),
			    example_end_text(arena, &packet->to), packet->service);
	if (packet->when[0])
		text = arena_printf(arena, "%s, %s", text, packet->when);
	text = with_verdict(arena, text, search->deciding[DFW_OUT], &packet->from);
	result->text = with_verdict(arena, text, search->deciding[DFW_IN], &packet->to);
}
