// SPDX-License-Identifier: GPL-2.0
/* Tries one packet for each combination of classes in a set, until one passes at its other end. */
#include <netinet/in.h>

#include "policy/analyse/witness.h"
#include "common/base/addr.h"
#include "common/base/util.h"
#include "policy/analyse/diff.h"
#include "policy/analyse/lookup.h"

constexpr size_t STEPS_OF_LOOKUP = 100;
constexpr uint32_t USUAL_PORT = 443;
constexpr uint8_t PLACEHOLDER_NETWORK = 241; /* within the reserved 240.0.0.0/4 */

static bool spend_steps(const struct witness_search *search, size_t steps)
{
	*search->work -= MIN(steps, *search->work);
	return *search->work > 0;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

struct dfw_addr witness_placeholder(uint32_t vport)
{
	return (struct dfw_addr){.bytes = {[10] = 0xff,
					   0xff,
					   PLACEHOLDER_NETWORK,
					   (uint8_t)(vport >> 16),
					   (uint8_t)(vport >> 8),
					   (uint8_t)vport}};
}

static bool is_placeholder(const struct dfw_addr *address)
{
	return addr_is_v4(address) && address->bytes[12] == PLACEHOLDER_NETWORK;
}

static struct policy_prefix prefix_of_region(const struct region *region)
{
	return (struct policy_prefix){.address = region->address, .bits = (uint8_t)region->bits};
}

static const struct policy_vport *nth_vport(const struct witness_search *search, uint32_t index)
{
	return &search->inputs[1].vports[search->regions->compiled[1]->vports[index].vport];
}

void witness_begin_space(struct witness_search *search)
{
	const struct regions *regions = search->regions;
	const size_t nr = regions->compiled[1]->nr_vports;
	struct hash_table by_prefix = {};

	search->own = arena_new(search->arena, struct own_regions, nr);
	search->owners = arena_new(search->arena, struct u32_list, regions->addresses.nr);
	for (size_t i = 0; i < regions->first_name_region; i++) {
		const struct policy_prefix key = prefix_of_region(&regions->addresses.items[i]);

		hash_table_add(search->arena, &by_prefix,
			       arena_copy(search->arena, &key, sizeof(key)), sizeof(key),
			       &search->owners[i]);
	}
	for (uint32_t vport = 0; vport < nr; vport++) {
		if (!vport_in_space(nth_vport(search, vport), regions->space))
			continue;
		regions_own(regions, nth_vport(search, vport), search->arena, &search->own[vport]);
		list_for_each (region, &search->own[vport]) {
			const struct policy_prefix key = prefix_of_region(region);
			struct u32_list *owners = hash_table_find(&by_prefix, &key, sizeof(key));

			*list_push(search->arena, owners) = vport;
		}
	}
}

/* Returns the first address from `wanted` on that is in none of the regions within `region`, which
 * follow it in their list. */
static struct dfw_addr free_address(const struct region *region, const struct region *end,
				    struct dfw_addr wanted)
{
	for (const struct region *inner = region + 1; inner < end; inner++) {
		if (!prefix_has(&region->address, region->bits, &inner->address))
			break;
		if (prefix_has(&inner->address, inner->bits, &wanted))
			wanted = addr_of_number(prefix_span(&inner->address, inner->bits).last + 1);
	}
	return wanted;
}

/* Returns an address of the region itself. Of a whole family, it prefers one for documentation. */
static struct dfw_addr address_of_region(const struct region *region, const struct region *end)
{
	static const struct dfw_addr examples[] = {
		{.bytes = {[10] = 0xff, 0xff, 198, 51, 100, 1}},
		{.bytes = {0x20, 0x01, 0x0d, 0xb8, [15] = 1}},
	};
	const struct dfw_addr *example = &examples[addr_is_v4(&region->address) ? 0 : 1];
	struct dfw_addr address = addr_of_number(addr_number(&region->address) + 1);

	if (prefix_has(&region->address, region->bits, example))
		address = *example;
	address = free_address(region, end, address);
	if (prefix_has(&region->address, region->bits, &address))
		return address;
	return free_address(region, end, region->address);
}

/* ---- Sets ------------------------------------------------------------------------------------ */

bool packet_set_of_box(const struct witness_search *search, const struct diff_box *box,
		       enum box_protocol protocol, struct packet_set *set)
{
	static const struct row_set all = {.inverted = true};
	const struct row_set *const levels[BOX_LEVELS] = {
		[BOX_SERVICE] = box->services[protocol],
		[BOX_SOURCE] = box->sources,
		[BOX_REMOTE] = box->remote,
		[BOX_LOCAL] = box->local,
		[BOX_FIELDS] = box->fields,
		[BOX_TIME] = box->time,
	};

	if (!box->services[protocol])
		return false;
	set->protocol = protocol;
	for (enum box_level level = 0; level < BOX_LEVELS; level++)
		set->rows[level] = row_set_spread(
			levels[level] ? levels[level] : &all,
			boxes_dimension(search->boxes, protocol, level)->nr_rows, search->scratch);
	return true;
}

/* Keeps the rows of one level that the rule accepts, or the others. Returns whether any remain. */
static bool keep_rows(const struct witness_search *search, struct packet_set *set,
		      enum box_level level, uint32_t rule, bool accepted)
{
	const struct box_dimension *dimension =
		boxes_dimension(search->boxes, set->protocol, level);
	bool *rows = arena_new(search->scratch, bool, dimension->nr_rows + 1);
	bool has_any = false;

	for (uint32_t row = 0; row < dimension->nr_rows; row++) {
		rows[row] = set->rows[level][row] && box_accepts(dimension, row, rule) == accepted;
		has_any |= rows[row];
	}
	set->rows[level] = rows;
	spend_steps(search, dimension->nr_rows);
	return has_any;
}

bool packet_set_narrow(const struct witness_search *search, struct packet_set *set, uint32_t rule)
{
	for (enum box_level level = 0; level < BOX_LEVELS; level++)
		if (!keep_rows(search, set, level, rule, true))
			return false;
	return true;
}

/* Returns one value for each class from `low` to `high` whose row is in the set. */
static struct u32_list list_values(const struct witness_search *search,
				   const struct packet_set *set, enum box_level level, uint32_t low,
				   uint32_t high)
{
	const struct box_dimension *dimension =
		boxes_dimension(search->boxes, set->protocol, level);
	bool *is_listed = arena_new(search->scratch, bool, search->regions->value_classes.nr);
	struct u32_list values = {};

	list_for_each (region, &search->regions->values) {
		if (region->low < low || region->high > high || is_listed[region->class] ||
		    !set->rows[level][box_row_of(&dimension->classes, region->class)])
			continue;
		is_listed[region->class] = true;
		if (level == BOX_SERVICE && region->low == low)
			*list_push(search->scratch, &values) = MIN(low + USUAL_PORT, region->high);
		else
			*list_push(search->scratch, &values) = region->low;
	}
	spend_steps(search, search->regions->values.nr);
	return values;
}

/* ---- One packet ------------------------------------------------------------------------------ */

/* The values are indices of the map l4_classes. */
struct trial {
	const struct witness_search *search;
	const struct packet_set *set;
	struct u32_list services, sources, fields;

	uint32_t vport; /* the near end */
	struct dfw_addr local, remote;
	const char *remote_name; /* a host name in place of `remote` */
	uint32_t service, time;
};

static struct policy_packet packet_at_peer(const struct trial *trial, uint32_t source,
					   uint32_t fields)
{
	static const uint8_t protocols[] = {IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP, IPPROTO_ICMP,
					    IPPROTO_ICMPV6};
	struct policy_packet packet = {
		.local = trial->remote,
		.remote = trial->local,
		.local_is_own = true,
		.fields = dfw_fields_word((fields - DFW_L4_FIELDS) >> DFW_VLAN_BITS),
		.vlan = (fields - DFW_L4_FIELDS) % (1U << DFW_VLAN_BITS),
		.space = trial->search->regions->space,
	};
	size_t kind = 0;
	uint32_t value;

	while (value_protocols[kind].high < trial->service)
		kind++;
	value = trial->service - value_protocols[kind].low;
	packet.protocol = kind < ARRAY_SIZE(protocols) ? protocols[kind] : (uint8_t)value;
	packet.source_port = (uint16_t)(source - value_protocols[kind].source_low);
	packet.destination_port = (uint16_t)value;
	packet.icmp_type = (uint8_t)(value >> 8);
	packet.icmp_code = (uint8_t)value;
	return packet;
}

static bool holds_at_time(uint32_t id, void *data)
{
	const struct trial *trial = data;
	uint64_t rows[TIMELINE_MAX_WORDS];

	timeline_rows(&trial->search->regions->timeline, 1, id, false, rows);
	return rows[trial->time / 64] >> trial->time % 64 & 1;
}

/* Whether the peer admits the trial's service, with some source port and header fields. */
static bool admits_service(struct trial *trial, const struct compiled_ruleset *ruleset)
{
	const struct compiled *compiled = trial->search->regions->compiled[1];

	list_for_each (source, &trial->sources)
		list_for_each (fields, &trial->fields) {
			const struct policy_packet packet = packet_at_peer(trial, *source, *fields);
			const uint32_t slot = lookup_with_names(compiled, ruleset, &packet, nullptr,
								0, false, holds_at_time, trial);

			if (!spend_steps(trial->search, STEPS_OF_LOOKUP))
				return false;
			if (ruleset->rules[slot].action == DFW_ACTION_ALLOW)
				return true;
		}
	return false;
}

static bool peer_admits(struct trial *trial, uint32_t peer)
{
	const struct witness_search *search = trial->search;
	const struct compiled *compiled = search->regions->compiled[1];
	const enum dfw_direction reverse = search->direction == DFW_IN ? DFW_OUT : DFW_IN;
	const struct compiled_ruleset *ruleset =
		&compiled->rulesets[compiled->vports[peer].ruleset[reverse]];

	if (search->monitors[compiled->vports[peer].vport])
		return true;
	for (trial->time = 0; trial->time < search->boxes->time.nr_rows; trial->time++) {
		if (!trial->set->rows[BOX_TIME][trial->time])
			continue;
		list_for_each (service, &trial->services) {
			trial->service = *service;
			if (!*search->work || admits_service(trial, ruleset))
				return *search->work > 0;
		}
	}
	return false;
}

static const char *describe_end(const struct witness_search *search,
				const struct policy_vport *vport, const struct dfw_addr *address)
{
	char text[ADDR_TEXT_LEN];

	addr_format(address, text);
	if (!vport)
		return arena_strdup(search->scratch, text);
	if (is_placeholder(address))
		return vport->name;
	return arena_printf(search->scratch, "%s (%s)", vport->name, text);
}

/* Returns the machine outside that has had the address before the change, or nullptr. */
static const struct policy_vport *find_machine(const struct witness_search *search,
					       const struct dfw_addr *address)
{
	const struct compile_input *before = &search->inputs[0];

	for (const struct policy_vport *vport = before->vports;
	     vport < before->vports + before->nr_vports; vport++)
		for (size_t i = 0; !vport->here && i < vport->nr_prefixes; i++)
			if (prefix_has(&vport->prefixes[i].address, vport->prefixes[i].bits,
				       address))
				return vport;
	return nullptr;
}

static const char *describe_trial(const struct trial *trial, const struct policy_vport *peer)
{
	const struct witness_search *search = trial->search;
	struct diff_range service = {trial->service, trial->service};
	const char *near = describe_end(search, nth_vport(search, trial->vport), &trial->local);
	const char *far = string_or(trial->remote_name, describe_end(search, peer, &trial->remote));
	const bool is_inbound = search->direction == DFW_IN;
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);

	diff_ranges_write(&(struct diff_ranges){LIST_ITEMS(&service, 1)}, nullptr, out);
	fprintf(out, " from %s to %s", is_inbound ? far : near, is_inbound ? near : far);
	return memory_stream_close(&stream, search->scratch);
}

/* Tries the packets between the trial's local address and one region of addresses. */
static const char *try_region(struct trial *trial, uint32_t index)
{
	const struct witness_search *search = trial->search;
	const struct regions *regions = search->regions;
	const struct region *region = &regions->addresses.items[index];

	if (!spend_steps(search, 1) || !region->size ||
	    addr_is_v4(&region->address) != addr_is_v4(&trial->local))
		return nullptr;
	trial->remote =
		address_of_region(region, regions->addresses.items + regions->first_name_region);
	trial->service = trial->services.items[0];
	if (!search->owners[index].nr)
		return describe_trial(trial, find_machine(search, &trial->remote));
	list_for_each (peer, &search->owners[index])
		if (*peer != trial->vport && peer_admits(trial, *peer))
			return describe_trial(trial, nth_vport(search, *peer));
	return nullptr;
}

/* ---- All packets of a set -------------------------------------------------------------------- */

/* Lists the regions of addresses and host names whose rows are in the set. */
static struct u32_list list_remote_regions(const struct witness_search *search,
					   const struct packet_set *set)
{
	const struct regions *regions = search->regions;
	const struct boxes *boxes = search->boxes;
	const bool *rows = set->rows[BOX_REMOTE];
	struct u32_list found = {};

	list_for_each (class, &regions->every_address.members)
		if (rows[box_row_of(&boxes->remote.classes, *class)])
			list_for_each (index, &regions->address_classes.items[*class].regions)
				*list_push(search->scratch, &found) = *index;
	for (size_t i = regions->first_name_region;
	     boxes->named.subset && i < regions->addresses.nr; i++)
		if (rows[box_row_of(&boxes->named, regions->addresses.items[i].class)])
			*list_push(search->scratch, &found) = (uint32_t)i;
	spend_steps(search, regions->every_address.members.nr + found.nr);
	return found;
}

static const char *try_remote_ends(struct trial *trial, const struct u32_list *remote)
{
	const char *found = nullptr;

	for (size_t i = 0; i < remote->nr && !found && *trial->search->work; i++) {
		trial->remote_name = trial->search->regions->addresses.items[remote->items[i]].fqdn;
		trial->service = trial->services.items[0];
		if (trial->remote_name)
			return describe_trial(trial, nullptr);
		found = try_region(trial, remote->items[i]);
	}
	return found;
}

static const char *find_in_set(const struct witness_search *search, const struct packet_set *set)
{
	const struct value_protocol *first = &value_protocols[set->protocol];
	const bool has_ports = set->protocol != BOX_PORTLESS;
	const struct u32_list remote = list_remote_regions(search, set);
	struct trial trial = {.search = search, .set = set};

	trial.services = list_values(search, set, BOX_SERVICE, first->low,
				     has_ports ? first->high : DFW_L4_SOURCE_TCP - 1);
	trial.fields = list_values(search, set, BOX_FIELDS, DFW_L4_FIELDS, UINT32_MAX);
	if (has_ports)
		trial.sources = list_values(search, set, BOX_SOURCE, first->source_low,
					    first->source_low + UINT16_MAX);
	else
		*list_push(search->scratch, &trial.sources) = 0;
	list_for_each (vport, search->vports) {
		const struct own_regions *own = &search->own[*vport];

		trial.vport = *vport;
		list_for_each (region, own) {
			const uint32_t row =
				box_row_of(&search->boxes->local.classes, region->class);
			const char *found;

			if (!region->size || !set->rows[BOX_LOCAL][row])
				continue;
			trial.local = address_of_region(region, own->items + own->nr);
			found = try_remote_ends(&trial, &remote);
			if (found)
				return found;
		}
	}
	return nullptr;
}

static bool set_meets_rule(const struct witness_search *search, struct packet_set set,
			   uint32_t rule)
{
	return packet_set_narrow(search, &set, rule);
}

/* What a rule leaves of a set is one set for each level: the rule accepts it on the levels before
 * that one, but not on that one. */
const char *witness_find(const struct witness_search *search, const struct packet_set *set,
			 const uint32_t *rules, size_t nr)
{
	struct packet_set inside = *set;
	const char *found = nullptr;

	while (nr > 0 && !set_meets_rule(search, *set, rules[nr - 1]))
		nr--;
	if (nr == 0)
		return find_in_set(search, set);
	for (enum box_level level = 0; level < BOX_LEVELS && !found && *search->work; level++) {
		struct packet_set outside = inside;

		if (keep_rows(search, &outside, level, rules[nr - 1], false))
			found = witness_find(search, &outside, rules, nr - 1);
		keep_rows(search, &inside, level, rules[nr - 1], true);
	}
	return found;
}
