// SPDX-License-Identifier: GPL-2.0
/* Turns the chains of an imported firewall into the rules of a dfw policy. Each chain has been
 * flattened into a list of decisions, each a match and a verdict. A side is a rule's source or
 * destination, and its operands are the addresses and groups listed there.
 *
 * In netfilter a flow must pass every chain on its path, whereas dfw stops at the first rule that
 * allows or drops. So each list becomes a tier whose accepted packets go on to the next tier, and
 * only the last tier allows them. */
#include <netinet/in.h>
#include <string.h>

#include "import/document.h"
#include "import/schedule.h"
#include "common/base/json.h"
#include "policy/language/build.h"
#include "common/base/util.h"

struct import_writer {
	struct firewall *firewall;
	struct document document;
	const struct subject *subject; /* the vport or group that the rules apply to; NULL: all */
	const struct chain_path *path;
	const char *inspector; /* that of the subject, or NULL */
	bool datagrams;	       /* the current rule covers protocols other than TCP and SCTP */
	bool others_allowed; /* some rule allows packets for addresses that are not the VM's own */
};

#define MAX_MERGED_ITEMS   256	/* limit on the service items of a merged rule */
#define MAX_MERGE_DISTANCE 32	/* how many preceding rules are tried for a merge */
#define MAX_OWN_TIERS	   1000 /* beyond this many chains, the guests share their tiers */
#define ITEMS_IN_NAME	   3
#define ITEMS_IN_RULE	   6 /* longer lists become a named group or service */

/* ---- Addresses ------------------------------------------------------------------------------- */

static void define_group(struct import_writer *writer, struct import_group *group)
{
	struct document *document = &writer->document;

	if (!group->written && group->tag)
		group->written =
			document_group(document, group->name,
				       json_pack("[{s:{s:s}}]", "tag", "key", group->tag), true);
	if (!group->written)
		group->written = document_addresses(document, group->name, group->addresses,
						    !group->changes && !group->filled_at);
}

static json_t *imported_group(struct import_writer *writer, struct import_group *group,
			      bool negated)
{
	if (group == &writer->firewall->own) {
		if (negated)
			return operand_json("vport", "*", true);
		return json_pack("{s:b}", "any_vport", true);
	}
	define_group(writer, group);
	diagnose(writer->firewall, RANK_APPROXIMATE, group->expires_at,
		 "the members of %s do not expire", group->name);
	return operand_json("group", group->written, negated);
}

static void add_sets(struct import_writer *writer, json_t *list, const struct ranges sets[2],
		     bool negated, const char *name)
{
	_cleanup_json_ json_t *few = NULL;

	if (sets[0].nr + sets[1].nr > ITEMS_IN_RULE) {
		name = document_addresses(&writer->document, name, sets, true);
		json_array_append_new(list, operand_json("group", name, negated));
		return;
	}
	few = address_operands(sets, negated);
	json_array_extend(list, few);
}

static void add_families(struct import_writer *writer, json_t *list, uint8_t families, bool negated)
{
	if (families == FAMILIES)
		json_array_append_new(list, everywhere_json(&writer->document));
	else
		json_array_append_new(
			list, operand_json("address", families == FAMILY_V4 ? "0.0.0.0/0" : "::/0",
					   negated));
}

/* The source or destination addresses that a match includes and excludes, by family. */
struct side_sets {
	struct ranges in[2];
	struct ranges out[2];
	struct import_group *named; /* the named set that equals `in`, or `out` if `named_out` */
	bool named_out;
};

static struct side_sets sets_of_side(struct firewall *firewall, const struct import_match *match,
				     bool side)
{
	struct side_sets sets = {};

	for (size_t v6 = 0; v6 < 2; v6++) {
		const enum match_field field = address_field(side, v6);
		const struct ranges *set = match->fields[field];

		if (!(match->families & family_bit(v6)))
			continue;
		if (!set)
			set = ranges_of(&firewall->arena, 0, field_highest(field));
		sets.in[v6] = *set;
		sets.out[v6] = *ranges_others(&firewall->arena, set, field_highest(field));
		if (set->group) {
			sets.named = set->group;
			sets.named_out = set != &sets.named->addresses[v6];
		}
	}
	for (size_t v6 = 0; v6 < 2; v6++)
		if (sets.named && (match->families & family_bit(v6)) &&
		    !ranges_equal(sets.named_out ? &sets.out[v6] : &sets.in[v6],
				  &sets.named->addresses[v6]))
			sets.named = NULL;
	return sets;
}

/* Whether only multicast and broadcast addresses are excluded. */
static bool all_unicast(const struct side_sets *sets)
{
	return (!sets->out[0].nr || sets->out[0].items[0].low >= 0xe0000000) &&
	       (!sets->out[1].nr || sets->out[1].items[0].low >> 120 == UINT8_MAX);
}

/* Adds the source operands to `list`, or the destination's if `side` is set. An empty list means
 * `any`, which on the VM's side covers only its own addresses; with `all`, all addresses are
 * spelled out instead. Returns whether the operands already restrict the rule to the match's
 * address families. */
static bool side_operands(struct import_writer *writer, const struct import_match *match, bool side,
			  bool all, bool denies, const char *name, json_t *list)
{
	const struct side_groups *groups = &match->groups[side];
	const struct side_sets sets = sets_of_side(writer->firewall, match, side);
	const bool own = groups->in == &writer->firewall->own;
	bool any = !sets.out[0].nr && !sets.out[1].nr;
	bool negative = sets.out[0].nr + sets.out[1].nr < sets.in[0].nr + sets.in[1].nr;
	bool family = false;

	/* A denial to the VM covers multicast and broadcast, too, unless it excludes them. */
	if (own && !(denies && all && side))
		any = all_unicast(&sets);
	if (sets.named)
		negative = sets.named_out;

	if (groups->in && !(own && any && !groups->out[0])) {
		json_array_append_new(list, imported_group(writer, groups->in, false));
	} else if (!own && (any ? all || groups->out[0] : negative)) {
		add_families(writer, list, match->families, false);
		family = true;
	}
	if (!any && (groups->in || negative)) {
		if (sets.named && sets.named_out)
			json_array_append_new(list, imported_group(writer, sets.named, true));
		else
			add_sets(writer, list, sets.out, true,
				 import_text(writer->firewall, "not-%s", name));
	} else if (!any && sets.named) {
		json_array_append_new(list, imported_group(writer, sets.named, false));
		family = !sets.named->addresses[match->families == FAMILY_V4].nr;
	} else if (!any) {
		add_sets(writer, list, sets.in, false, name);
		family = true;
	}
	for (size_t i = 0; i < SIDE_EXCLUSIONS && groups->out[i]; i++)
		json_array_append_new(list, imported_group(writer, groups->out[i], true));
	return family;
}

/* ---- Services -------------------------------------------------------------------------------- */

static json_t *numbers_json(const struct ranges *set)
{
	json_t *ports = json_array();

	for (size_t i = 0; i < set->nr; i++) {
		unsigned int low = (unsigned int)set->items[i].low;
		unsigned int high = (unsigned int)set->items[i].high;

		if (low == high)
			json_array_append_new(ports, json_integer(low));
		else
			json_array_append_new(ports, json_sprintf("%u-%u", low, high));
	}
	return ports;
}

static json_t *types_json(const struct ranges *set)
{
	json_t *types = json_array();

	for (size_t i = 0; i < set->nr; i++) {
		number high = set->items[i].high;

		for (number next = set->items[i].low; next <= high;) {
			unsigned int type = (unsigned int)next >> 8, code = next & UINT8_MAX;

			if (!code && next + UINT8_MAX <= high) {
				json_array_append_new(types, json_integer(type));
				next += UINT8_MAX + 1;
			} else {
				json_array_append_new(types, json_sprintf("%u/%u", type, code));
				next++;
			}
		}
	}
	return types;
}

/* Returns the built-in service with just these items, or NULL. */
static json_t *service_by_text(const char *text)
{
	for (const struct built_in_service *one = built_in_services; one->name; one++)
		if (strcmp(one->text, text) == 0)
			return json_pack("{s:s}", "service", one->name);
	return NULL;
}

/* Adds built-in services, such as ssh, to `items` for the ports or ICMP types that have one.
 * Returns the remaining values. */
static const struct ranges *take_named(struct firewall *firewall, const struct ranges *set,
				       unsigned int protocol, json_t *items)
{
	struct ranges *others = arena_alloc(&firewall->arena, sizeof(*others));
	const char *name = word_name(protocol_words, (int)protocol);

	for (size_t i = 0; i < set->nr; i++) {
		const unsigned int low = (unsigned int)set->items[i].low;
		const unsigned int high = (unsigned int)set->items[i].high;
		char text[32] = "";
		json_t *named;

		if (protocol_has_ports((uint8_t)protocol) && low == high)
			snprintf(text, sizeof(text), "%s %u", name, low);
		else if (low == echo_request_type(protocol == IPPROTO_ICMPV6) * 256U &&
			 high == low + UINT8_MAX)
			snprintf(text, sizeof(text), "%s echo", name);
		named = service_by_text(text);
		if (named)
			json_array_append_new(items, named);
		else
			ranges_add(&firewall->arena, others, low, high);
	}
	return others;
}

/* Returns the ICMP types and codes that the match asks for; NULL: any, or another protocol. */
static const struct ranges *icmp_values(const struct import_match *match, unsigned int protocol)
{
	if (protocol == IPPROTO_ICMP)
		return match->fields[MATCH_ICMP];
	if (protocol == IPPROTO_ICMPV6)
		return match->fields[MATCH_ICMP6];
	return NULL;
}

static void add_service_items(struct firewall *firewall, const struct import_match *match,
			      unsigned int protocol, json_t *items)
{
	const bool ported = protocol_has_ports((uint8_t)protocol);
	const struct ranges *sources = NULL, *values = icmp_values(match, protocol);
	const char *name = word_name(protocol_words, (int)protocol);
	json_t *item;

	if (ported) {
		sources = match->fields[MATCH_SOURCE_PORT];
		values = match->fields[MATCH_DESTINATION_PORT];
	}
	if (values && !sources)
		values = take_named(firewall, values, protocol, items);
	if (values && !values->nr)
		return;
	item = json_pack("{s:o}", "protocol", name ? json_string(name) : json_integer(protocol));
	if (values && ported)
		json_object_set_new(item, "ports", numbers_json(values));
	else if (values)
		json_object_set_new(item, "types", types_json(values));
	if (sources)
		json_object_set_new(item, "source_ports", numbers_json(sources));
	json_array_append_new(items, item);
}

/* Returns the service items of a match. An empty array matches no packet, and NULL matches all. */
static json_t *services_json(struct firewall *firewall, const struct import_match *match)
{
	const struct ranges *protocols = match->fields[MATCH_PROTOCOL];
	json_t *items;

	if (!protocols)
		return NULL;
	items = json_array();
	for (unsigned int protocol = 0; protocol <= UINT8_MAX; protocol++)
		if (ranges_have(protocols, protocol) &&
		    !(protocol == IPPROTO_ICMP && match->families == FAMILY_V6) &&
		    !(protocol == IPPROTO_ICMPV6 && match->families == FAMILY_V4))
			add_service_items(firewall, match, protocol, items);
	return items;
}

/* Returns the service items of a decision with a helper, which has one protocol and some ports. */
static json_t *helper_services_json(struct firewall *firewall, const struct decision *decision)
{
	const struct ranges *const *fields = decision->match.fields;
	const struct ranges *ports = fields[MATCH_DESTINATION_PORT],
			    *sources = fields[MATCH_SOURCE_PORT];
	const char *protocol = word_name(protocol_words, (int)fields[MATCH_PROTOCOL]->items[0].low);
	json_t *item = NULL;

	if (!sources && ports->items[0].low == ports->items[ports->nr - 1].high)
		item = service_by_text(import_text(firewall, "%s %u helper %s", protocol,
						   (unsigned int)ports->items[0].low,
						   decision->helper));
	if (!item)
		item = json_pack("{s:s, s:o, s:s}", "protocol", protocol, "ports",
				 numbers_json(ports), "helper", decision->helper);
	if (sources)
		json_object_set_new(item, "source_ports", numbers_json(sources));
	return json_pack("[o]", item);
}

/* Returns "udp 53" for an item with one port and nothing else, or else "". */
static const char *single_port_text(struct firewall *firewall, const json_t *item)
{
	const json_t *ports = json_object_get(item, "ports");

	if (json_object_size(item) != 2 || json_array_size(ports) != 1)
		return "";
	return import_text(firewall, "%s %lld", json_text(item, "protocol"),
			   (long long)json_integer_value(json_array_get(ports, 0)));
}

/* Returns a word for a service item, such as "ssh", "tcp-8080" or "gre". */
static const char *item_word(struct firewall *firewall, const json_t *item)
{
	const json_t *port = json_array_get(json_object_get(item, "ports"), 0);
	const char *protocol = json_text(item, "protocol");

	if (json_text(item, "service"))
		return json_text(item, "service");
	if (!protocol)
		return import_text(firewall, "protocol-%d", (int)json_number(item, "protocol"));
	if (json_array_size(json_object_get(item, "ports")) > 1)
		return import_text(firewall, "%s-ports", protocol);
	if (json_is_string(port))
		return import_text(firewall, "%s-%s", protocol, json_string_value(port));
	if (port)
		return import_text(firewall, "%s-%d", protocol, (int)json_integer_value(port));
	return protocol;
}

/* Describes a list of service items for use in a name, as in "ssh-http-https-etc". */
static const char *services_word(struct firewall *firewall, const json_t *items)
{
	const char *text;

	if (!items)
		return "all";
	text = item_word(firewall, json_array_get(items, 0));
	for (size_t i = 1; i < json_array_size(items); i++) {
		if (i == ITEMS_IN_NAME)
			return import_text(firewall, "%s-etc", text);
		text = import_text(firewall, "%s-%s", text,
				   item_word(firewall, json_array_get(items, i)));
	}
	return text;
}

/* Describes the side "from" or "to" of a rule, as in "-from-office". Returns "" for any address. */
static const char *side_word(struct firewall *firewall, const json_t *rule, const char *side)
{
	json_t *operand;
	size_t i;

	json_array_foreach (json_object_get(rule, side), i, operand) {
		const char *text = json_text_or(operand, "group", json_text(operand, "address"));

		if (!text || word_listed("everywhere 0.0.0.0/0 ::/0", text))
			continue;
		if (json_object_get(operand, "not"))
			return import_text(firewall, "-not-%s-%s", side, text);
		return import_text(firewall, "-%s-%s", side, text);
	}
	return "";
}

/* Turns "tcp 81, tcp 82" into one item with both ports. */
static void merge_port_items(json_t *items)
{
	for (size_t i = 1; i < json_array_size(items);) {
		const json_t *previous = json_array_get(items, i - 1),
			     *item = json_array_get(items, i);
		json_t *ports = json_object_get(previous, "ports"),
		       *more = json_object_get(item, "ports");

		if (ports && more && !json_object_get(item, "source_ports") &&
		    streq(json_text(previous, "protocol"), json_text(item, "protocol"))) {
			json_array_extend(ports, more);
			json_array_remove(items, i);
		} else {
			i++;
		}
	}
}

/* Replaces pairs of TCP and UDP items by built-in services, such as dns. */
static void name_service_pairs(struct import_writer *writer, json_t *items)
{

	for (size_t i = 0; i < json_array_size(items) && json_array_size(items) <= ITEMS_IN_RULE;
	     i++)
		for (size_t j = 0; j < json_array_size(items); j++) {
			const char *first =
				single_port_text(writer->firewall, json_array_get(items, i));
			const char *second =
				single_port_text(writer->firewall, json_array_get(items, j));
			json_t *named = service_by_text(
				import_text(writer->firewall, "%s, %s", first, second));

			if (!named)
				continue;
			json_array_set_new(items, i, named);
			json_array_remove(items, j);
			break;
		}
}

/* Shortens the list of a rule's services. A rule without a name is named after what it does, as in
 * "allow-ssh-from-office". */
static void name_imported_rule(struct import_writer *writer, json_t *rule)
{
	json_t *items = json_object_get(rule, "service");
	struct firewall *firewall = writer->firewall;
	const char *name = json_text(rule, "name");

	name_service_pairs(writer, items);
	if (!name) {
		merge_port_items(items);
		name = services_word(firewall, items);
		json_object_set_new(rule, "name",
				    json_sprintf("%s-%s%s%s", json_text(rule, "action"), name,
						 side_word(firewall, rule, "from"),
						 side_word(firewall, rule, "to")));
	}
	if (json_array_size(items) > ITEMS_IN_RULE)
		json_object_set_new(
			rule, "service",
			json_pack("[{s:s}]", "service",
				  document_service(&writer->document, name, json_incref(items))));
}

/* ---- Rules ----------------------------------------------------------------------------------- */

/* Whether the match has only TCP and SCTP, which never go to multicast or broadcast addresses. */
static bool only_connections(const struct import_match *match)
{
	const struct ranges *protocols = match->fields[MATCH_PROTOCOL];

	for (size_t i = 0; protocols && i < protocols->nr; i++)
		if (protocols->items[i].low != protocols->items[i].high ||
		    (protocols->items[i].low != 6 && protocols->items[i].low != 132))
			return false;
	return protocols;
}

static bool allows_others(const struct decision *decision, enum direction direction)
{
	const struct import_match *match = &decision->match;

	for (size_t side = direction == PATH_IN; side <= (direction != PATH_OUT); side++)
		if (match->groups[side].in || match->groups[side].out[0] ||
		    match->fields[address_field(side, 0)] || match->fields[address_field(side, 1)])
			return decision->verdict == VERDICT_ACCEPT;
	return decision->verdict == VERDICT_ACCEPT && !only_connections(match);
}

static bool protocol_says_family(const struct import_match *match)
{
	const struct ranges *protocols = match->fields[MATCH_PROTOCOL];
	number wanted = icmp_protocol(match->families != FAMILY_V4);

	return protocols && protocols->nr == 1 && protocols->items[0].low == wanted &&
	       protocols->items[0].high == wanted;
}

static void set_limits(struct import_writer *writer, const struct decision *decision, json_t *json)
{
	/* dfw's `per source` counts by the remote address, which for outbound flows is the
	 * destination. */
	const enum limit_key far =
		writer->path->direction == PATH_OUT ? PER_DESTINATION : PER_SOURCE;
	struct import_rule *rate = decision->rate, *flows = decision->flows;
	struct firewall *firewall = writer->firewall;
	json_t *said;

	if (flows && !(flows->limit.key == far && firewall->lenient)) {
		json_object_set_new(json, "max_flows", json_integer(flows->limit.flows));
		flows->limits_kept++;
		if (flows->limit.key == far)
			diagnose(firewall, RANK_NARROWER, flows->place,
				 "allows %u connections of all %s together, not of each: raise its "
				 "max-flows",
				 flows->limit.flows,
				 far == PER_SOURCE ? "sources" : "destinations");
	}
	if (!rate)
		return;
	rate->limits_kept++;
	said = json_pack("{s:i}", "burst",
			 rate->limit.burst ? rate->limit.burst : rate->limit.rate);
	json_object_set_new(said,
			    import_text(firewall, "per_%s",
					word_name(limit_unit_words, (int)rate->limit.seconds)),
			    json_integer(rate->limit.rate));
	if (rate->limit.key == far)
		json_object_set_new(said, "per_source", json_true());
	if (writer->path->direction == BOTH_DIRECTIONS)
		diagnose(firewall, RANK_APPROXIMATE, rate->place,
			 "each vport counts the rate by itself");
	json_object_set_new(json, "limit", said);
}

json_t *import_inspect_json(const char *inspector)
{
	return must_have(json_pack("{s:s, s:s}", "name", inspector, "fail", "open"));
}

static const char *action(const struct decision *decision, bool last)
{
	switch (decision->verdict) {
	case VERDICT_ACCEPT:
		return last ? "allow" : "pass";
	case VERDICT_REJECT:
		return "reject";
	default:
		return "drop";
	}
}

static void set_sides(struct import_writer *writer, const struct decision *decision, json_t *json)
{
	const struct import_match *match = &decision->match;
	const enum direction direction = writer->path->direction;
	const bool allows = decision->verdict == VERDICT_ACCEPT;
	/* Whether the VM's side must also match broadcast, multicast and foreign addresses, which
	 * `any` does not. */
	const bool all = allows ? writer->datagrams : writer->others_allowed;
	bool family = match->families == FAMILIES || protocol_says_family(match);
	_cleanup_json_ json_t *from = json_array(), *to = json_array();
	json_t *far = direction == PATH_OUT ? to : from;
	const char *name = json_text_or(json, "name", allows ? "allowed" : "blocked");

	family |= side_operands(writer, match, false, all && !allows && direction != PATH_IN,
				!allows, import_text(writer->firewall, "%s-sources", name), from);
	family |= side_operands(writer, match, true, all && direction != PATH_OUT, !allows,
				import_text(writer->firewall, "%s-destinations", name), to);
	if (!family && json_array_size(far))
		add_families(writer, far, FAMILIES & ~match->families, true);
	else if (!family)
		add_families(writer, far, match->families, false);
	if (json_array_size(from))
		json_object_set(json, "from", from);
	if (json_array_size(to))
		json_object_set(json, "to", to);
}

static void set_schedule(struct import_writer *writer, const struct decision *decision,
			 json_t *json)
{
	struct firewall *firewall = writer->firewall;
	const char *text = schedule_clause(&firewall->arena, decision->match.fields[MATCH_MINUTE]);

	json_object_set_new(json, "schedule", must_have(json_string(text)));
	if (!writer->path->stateless)
		diagnose(firewall, RANK_NARROWER, decision->rule->place,
			 "a schedule also ends the connections that are open when it changes");
}

/* Returns the decision as a rule, or NULL if it has no packets. */
static json_t *imported_rule(struct import_writer *writer, const struct decision *decision,
			     bool last)
{
	static const char *const words[] = {[PATH_IN] = "in", [PATH_OUT] = "out"};
	_cleanup_json_ json_t *service = NULL;
	const struct import_rule *rule = decision->rule;
	const struct subject *subject = writer->subject;
	const char *name = string_or(rule->comment, rule->name);
	const bool allows = last && decision->verdict == VERDICT_ACCEPT;
	json_t *json;

	if (decision->helper)
		service = helper_services_json(writer->firewall, decision);
	else
		service = services_json(writer->firewall, &decision->match);
	if (service && !json_array_size(service))
		return NULL;
	if (name)
		name = printable_text(writer->firewall, name);
	json = must_have(json_pack("{s:s*, s:s, s:s*, s:O*}", "name", name, "action",
				   action(decision, last), "direction",
				   words[writer->path->direction], "service", service));
	set_sides(writer, decision, json);
	if (decision->match.fields[MATCH_DSCP])
		json_object_set_new(json, "dscp", numbers_json(decision->match.fields[MATCH_DSCP]));
	if (decision->match.fields[MATCH_MINUTE])
		set_schedule(writer, decision, json);
	if (subject)
		json_object_set_new(
			json, "applied_to",
			json_pack("[o]", subject->group
						 ? imported_group(writer, subject->group, false)
						 : operand_json("vport", subject->vport, false)));
	if (decision->log)
		json_object_set_new(json, "log", json_true());
	if (allows && writer->path->stateless)
		json_object_set_new(json, "stateless", json_true());
	else if (allows)
		set_limits(writer, decision, json);
	if (allows && writer->inspector)
		json_object_set_new(json, "inspect", import_inspect_json(writer->inspector));
	if (rule->comment && !name_valid(rule->comment))
		json_object_set_new(
			json, "comment",
			json_string(printable_text(
				writer->firewall,
				import_text(writer->firewall, "%.250s", rule->comment))));
	return json;
}

/* Whether a service item has source ports or a helper, and so must stay in a rule of its own. */
static bool has_special_item(const json_t *rule)
{
	json_t *item;
	size_t i;

	json_array_foreach (json_object_get(rule, "service"), i, item)
		if (json_object_get(item, "source_ports") || json_object_get(item, "helper") ||
		    word_listed("ftp tftp", json_text(item, "service")))
			return true;
	return false;
}

/* Adds the services of `rule` to `previous` and returns true, if the rules are otherwise equal. */
static bool join_rule_services(json_t *previous, const json_t *rule)
{
	const char *key;
	json_t *value;

	if (json_object_size(previous) != json_object_size(rule) ||
	    !json_object_get(rule, "service") || !json_object_get(previous, "service"))
		return false;
	json_object_foreach (previous, key, value)
		if (strcmp(key, "service") != 0 && !json_equal(value, json_object_get(rule, key)))
			return false;
	if (has_special_item(previous) || has_special_item(rule))
		return false;
	json_array_extend(json_object_get(previous, "service"), json_object_get(rule, "service"));
	return true;
}

static bool is_limited(const json_t *rule)
{
	return json_object_get(rule, "limit") || json_object_get(rule, "max_flows");
}

/* Adds the services of `rule` to an earlier rule that is otherwise equal, and returns whether there
 * is one. The rules in between must have the same effect, so that their order does not matter.
 * Rules with limits are merged only if they come from the `same_line`, as they share one. */
static bool merge_with_earlier(json_t *rules, const json_t *rule, bool same_line)
{
	const size_t nr = json_array_size(rules);

	if (is_limited(rule) && !same_line)
		return false;
	if (is_limited(rule) || json_text(rule, "name"))
		return join_rule_services(json_array_get(rules, nr - 1), rule);
	for (size_t distance = 1; distance <= nr && distance <= MAX_MERGE_DISTANCE; distance++) {
		json_t *earlier = json_array_get(rules, nr - distance);

		if (!streq(json_text(earlier, "action"), json_text(rule, "action")) ||
		    json_object_get(earlier, "log") != json_object_get(rule, "log") ||
		    is_limited(earlier))
			return false;
		if (json_array_size(json_object_get(earlier, "service")) < MAX_MERGED_ITEMS &&
		    join_rule_services(earlier, rule))
			return true;
	}
	return false;
}

/* Removes the condition "the destination is the VM" from a decision for inbound TCP or SCTP, where
 * it always holds. An accept for other destinations can never match, and is disabled by clearing
 * its address families. */
static void assume_own(struct firewall *firewall, struct decision *decision)
{
	struct import_match *match = &decision->match, own;
	struct side_groups *groups = &match->groups[1];
	struct side_sets sets;

	if (!only_connections(match))
		return;
	own = match_own(firewall);
	if (decision->verdict == VERDICT_ACCEPT && !match_meets(match, &own))
		match->families = 0;
	sets = sets_of_side(firewall, match, true);
	if (!all_unicast(&sets) || sets.named || groups->out[0] ||
	    (groups->in && groups->in != &firewall->own))
		return;
	match->fields[MATCH_DESTINATION4] = match->fields[MATCH_DESTINATION6] = NULL;
	groups->in = NULL;
}

/* Whether two decisions come from one rule, and differ at most in their address families. */
static bool differ_only_in_family(const struct decision *a, const struct decision *b)
{
	struct import_match match = a->match;

	match.families = b->match.families;
	return a->rule == b->rule && a->log == b->log && a->rate == b->rate &&
	       a->flows == b->flows && a->helper == b->helper && a->verdict == b->verdict &&
	       !memcmp(match.fields, b->match.fields, MATCH_PROTOCOL * sizeof(void *)) &&
	       match_equal(&match, &b->match);
}

/* Returns a copy of the list in which each decision is as simple as it can be. */
static struct decisions simplified(struct import_writer *writer, const struct decisions *list)
{
	struct decisions simple = {};

	for (size_t i = 0; i < list->nr; i++) {
		struct decision decision = list->items[i];

		if (writer->path->direction == PATH_IN)
			assume_own(writer->firewall, &decision);
		if (simple.nr && differ_only_in_family(&simple.items[simple.nr - 1], &decision))
			simple.items[simple.nr - 1].match.families |= decision.match.families;
		else if (decision.match.families)
			*list_push(&writer->firewall->arena, &simple) = decision;
	}
	return simple;
}

/* ---- Tiers ----------------------------------------------------------------------------------- */

static bool is_plain_rest(const struct decision *decision)
{
	return decision_for_all(decision) && !decision->rate && !decision->flows;
}

/* Returns the list's catch-all decision if it can be a default of the policy, or NULL. It must be
 * the same for both families. */
static const struct decision *common_rest(const struct import_writer *writer,
					  const struct decisions *list)
{
	const struct decision *rest = NULL;

	if (writer->path->stateless || writer->subject)
		return NULL;
	for (size_t i = 0; i < list->nr; i++) {
		const struct decision *decision = &list->items[i];

		if (!decision_for_all(decision))
			continue;
		if (!is_plain_rest(decision) || (rest && rest->verdict != decision->verdict))
			return NULL;
		if (!rest || !rest->log)
			rest = decision;
	}
	return rest;
}

/* Flags the decisions that need no rule, because falling through to the next tier or to the default
 * has the same effect. */
static bool *find_omitted(struct firewall *firewall, const struct decisions *list,
			  const struct decision *rest, bool last)
{
	const enum verdict implied = last ? VERDICT_DROP : VERDICT_ACCEPT;
	const enum verdict verdict = rest ? rest->verdict : implied;
	bool *omitted = arena_new(&firewall->arena, bool, list->nr + 1);
	uint8_t ending = FAMILIES; /* the families whose later decisions are all omitted */

	for (size_t i = list->nr; i-- > 0;) {
		const struct decision *decision = &list->items[i];
		const bool repeats = decision->verdict == verdict && !decision->helper &&
				     !decision->rate && !decision->flows &&
				     decision->log == (rest && rest->log) &&
				     (rest || !last || decision_for_all(decision));

		omitted[i] = (rest && decision_for_all(decision)) ||
			     (repeats && !(decision->match.families & ~ending) &&
			      !(last && decision->rule->comment));
		if (!omitted[i])
			ending &= ~decision->match.families;
	}
	return omitted;
}

/* Returns the name of a tier. If the files describe several guests or security groups, each gets
 * its own tiers, as in "input-web1". */
static const char *subject_tier(struct import_writer *writer, const char *name)
{
	const struct subject *subject = writer->subject;
	struct firewall *firewall = writer->firewall;
	const size_t chains = firewall->chains.nr;
	const char *owner;

	if (!subject || firewall->vport || chains <= 2 || chains > MAX_OWN_TIERS)
		return name;
	owner = subject->group ? subject->group->name : subject->vport;
	return document_tier_name(&writer->document, import_text(firewall, "%s-%s", name, owner));
}

static void write_tier(struct import_writer *writer, const char *name,
		       const struct decisions *given, bool last)
{
	const struct decisions simple = simplified(writer, given), *list = &simple;
	const struct decision *rest = last ? common_rest(writer, list) : NULL;
	const bool *omitted = find_omitted(writer->firewall, list, rest, last);
	json_t *rules = json_array(), *rule;
	const char *previous_place = NULL;
	size_t i;

	for (i = 0; i < list->nr; i++) {
		struct decision decision = list->items[i];

		if (omitted[i])
			continue;
		writer->datagrams = false;
		for (size_t j = i ? i - 1 : 0; j <= i + 1 && j < list->nr; j++)
			writer->datagrams |=
				(j == i || (decision.rule->place &&
					    list->items[j].rule->place == decision.rule->place)) &&
				!only_connections(&list->items[j].match);
		decision = decisions_join(writer->firewall, list, &i);
		rule = imported_rule(writer, &decision, last);
		if (rule &&
		    !merge_with_earlier(rules, rule, decision.rule->place == previous_place))
			json_array_append(rules, rule);
		previous_place = decision.rule->place;
		json_decref(rule);
	}
	json_array_foreach (rules, i, rule)
		name_imported_rule(writer, rule);
	if (rest && writer->path->direction != PATH_OUT)
		document_default(&writer->document, "in", action(rest, true), rest->log);
	if (rest && writer->path->direction != PATH_IN)
		document_default(&writer->document, "out", action(rest, true), rest->log);
	document_rules(&writer->document, subject_tier(writer, name), rules, !last);
}

static void write_path(struct import_writer *writer, const struct chain_path *path)
{
	static const char *const names[] = {
		[BOTH_DIRECTIONS] = "forward", [PATH_IN] = "input", [PATH_OUT] = "output"};
	static const char *const kinds[] = {"early", "later", "answers"};
	const struct lists *all[] = {&path->first, &path->later, &path->answers};
	const struct decisions *last = &path->first.items[path->first.nr - 1];

	writer->path = path;
	writer->others_allowed = false;
	for (size_t i = 0; i < last->nr; i++)
		writer->others_allowed |= allows_others(&last->items[i], path->direction);
	for (size_t kind = 0; kind < ARRAY_SIZE(all); kind++)
		for (size_t i = 0; i < all[kind]->nr && &all[kind]->items[i] != last; i++)
			write_tier(writer,
				   import_text(writer->firewall, "%s-%s%.0zu",
					       names[path->direction], kinds[kind], i ? i + 1 : 0),
				   &all[kind]->items[i], false);
	write_tier(writer, names[path->direction], last, true);
	writer->path = NULL;
}

/* Whether the interface leads to a network, and neither to one guest nor to the default route. */
static bool is_guest_network(const struct import_interface *interface)
{
	if (interface_has_default_route(interface, false) ||
	    interface_has_default_route(interface, true))
		return false;
	list_for_each (entry, &interface->addresses->entries)
		if (entry->range.low != entry->range.high)
			return true;
	return false;
}

/* A vport also sees the traffic with its host and within its bridge. The forward hook never sees
 * the first, and the second only with br_netfilter. */
static void diagnose_unforwarded(struct import_writer *writer, const struct chain_path *path)
{
	struct firewall *firewall = writer->firewall;
	bool has_networks = false;

	list_for_each (interface, &firewall->interfaces) {
		struct import_group *network = interface->addresses;

		if (!is_guest_network(interface))
			continue;
		has_networks = true;
		if (!path_drops_within(firewall, path, network))
			continue;
		define_group(writer, network);
		diagnose(firewall, RANK_NARROWER, "--interface",
			 "the forwarding rules now also drop flows between a VM on %s and its host "
			 "or its neighbours; to keep those, put this into a first tier: allow from "
			 "%s to %s",
			 interface->name, network->written, network->written);
	}
	if (!has_networks && path_drops_by_default(firewall, path))
		diagnose(firewall, RANK_NARROWER, "--interface",
			 "the forwarding rules now also judge flows between a VM and its host or "
			 "its neighbours; declare each bridge as NAME=PREFIX to see which they "
			 "drop");
}

/* Writes the tiers for one guest or security group, or for the whole firewall if `subject` is NULL.
 * Returns whether any chain filters it. */
static bool write_paths(struct import_writer *writer, const struct subject *subject)
{
	struct chain_path paths[2];
	const int nr = paths_collect(writer->firewall, subject, paths);

	for (int i = 0; i < nr; i++)
		write_path(writer, &paths[i]);
	if (nr > 0 && paths[0].direction == BOTH_DIRECTIONS)
		diagnose_unforwarded(writer, &paths[0]);
	return nr;
}

static bool write_imported_tiers(struct import_writer *writer)
{
	struct firewall *firewall = writer->firewall;
	const struct subject vport = {firewall->vport, NULL};
	bool some = false;

	for (size_t i = 0; i < firewall->chains.nr; i++) {
		writer->subject = firewall->chains.items[i]->subject;
		writer->inspector = firewall->chains.items[i]->inspector;
		if (writer->subject && firewall->chains.items[i]->hook == HOOK_INPUT)
			some |= write_paths(writer, writer->subject);
	}
	writer->subject = NULL;
	if (firewall->vport && !streq(firewall->vport, "*"))
		writer->subject = &vport;
	some = some || write_paths(writer, NULL);
	writer->subject = NULL;
	if (!firewall->refusal)
		rules_account(firewall);
	return some;
}

char *write_policy(struct firewall *firewall, char **error)
{
	struct import_writer writer = {.firewall = firewall};
	char *text = NULL;

	document_begin(&writer.document, firewall);
	if (firewall->nsx ? write_nsx(firewall, &writer.document) : write_imported_tiers(&writer))
		text = document_text(&writer.document, error);
	if (text && firewall->nsx)
		check_nsx_resolvers(firewall, text);
	document_free(&writer.document);
	return text;
}
