// SPDX-License-Identifier: GPL-2.0
/* From the lists of another firewall to a policy. */
#include <errno.h>
#include <string.h>

#include "addr.h"
#include "firewall.h"
#include "json.h"
#include "policy/policy.h"
#include "policy/language/build.h"

/*
 * A flow works only if its first packet, its later packets and its replies all pass. A policy
 * decides once, so each of these lists becomes a tier. Accepted packets go on to the next tier, and
 * the last tier allows them. Most lists accept all established packets, and need no tier.
 */
enum direction {
	BOTH_WAYS, /* between vports: a rule lets its sender send and its receiver receive */
	WAY_IN,
	WAY_OUT,
};

struct lists {
	struct decisions *items;
	size_t nr;
	size_t capacity;
};

struct import_writer {
	struct firewall *firewall;
	json_t *groups;
	json_t *tiers;
	json_t *defaults;
	struct ranges everywhere[2];
	const struct subject *subject; /* the current tiers' subject; NULL: all vports */
	json_t *names;		       /* the names of rules, by tier */
	bool others_allowed; /* some rule allows packets for addresses that are not the VM's own */
	bool stateless;
};

#define ADDRESSES_IN_RULE 6 /* more become a group */

/* ---- Lists ----------------------------------------------------------------------------------- */

static bool for_all(const struct decision *decision)
{
	const struct import_match all = {.families = decision->match.families};

	return match_equal(&decision->match, &all);
}

static bool list_accepts_all(const struct decisions *list)
{
	for (size_t i = 0; i < list->nr; i++)
		if (list->items[i].verdict != VERDICT_ACCEPT || list->items[i].match.unsaid)
			return false;
	return true;
}

static bool same_decision(const struct decision *a, const struct decision *b)
{
	return (a->absent && b->absent) ||
	       (a->verdict == b->verdict && match_equal(&a->match, &b->match));
}

static bool same_lists(const struct decisions *a, const struct decisions *b)
{
	for (size_t i = 0; i < a->nr && i < b->nr; i++)
		if (!same_decision(&a->items[i], &b->items[i]))
			return false;
	return a->nr == b->nr;
}

/* Whether `by` has all the drops of `list` before its first accept. */
static bool implied(const struct decisions *list, const struct decisions *by)
{
	for (size_t i = 0; i < list->nr; i++) {
		bool found = false;

		if (list->items[i].verdict == VERDICT_ACCEPT)
			continue;
		for (size_t j = 0; j < by->nr && by->items[j].verdict != VERDICT_ACCEPT; j++)
			found |= match_equal(&list->items[i].match, &by->items[j].match);
		if (!found)
			return false;
	}
	return true;
}

static bool same_limit(const struct limit *a, const struct limit *b)
{
	return a->rate == b->rate && a->seconds == b->seconds && a->burst == b->burst &&
	       a->per_source == b->per_source && a->over == b->over;
}

/* A rule that IPv4 and IPv6 have alike. */
static bool twins(const struct decision *a, const struct decision *b)
{
	struct import_match match = b->match;

	match.families = a->match.families;
	return a->verdict == b->verdict && a->log == b->log && !a->match.unsaid &&
	       same_limit(&a->limit, &b->limit) && a->max_flows == b->max_flows &&
	       match_equal(&a->match, &match);
}

/* Merges lists of different families. No packet matches both, so only the order within each list
 * matters. */
static void join_lists(struct firewall *firewall, struct decisions *list,
		       const struct decisions *more)
{
	struct decisions joined = {};
	size_t next = 0;

	for (size_t i = 0; i < list->nr; i++) {
		size_t twin = next;

		while (twin < more->nr && !twins(&list->items[i], &more->items[twin]))
			twin++;
		for (; twin < more->nr && next < twin; next++)
			*list_push(&firewall->arena, &joined) = more->items[next];
		*list_push(&firewall->arena, &joined) = list->items[i];
		if (twin < more->nr)
			joined.items[joined.nr - 1].match.families |=
				more->items[next++].match.families;
	}
	for (; next < more->nr; next++)
		*list_push(&firewall->arena, &joined) = more->items[next];
	*list = joined;
}

static uint8_t families_of_list(const struct decisions *list)
{
	uint8_t families = 0;

	for (size_t i = 0; i < list->nr; i++)
		families |= list->items[i].match.families;
	return families;
}

static void remark_family(struct firewall *firewall, uint8_t family)
{
	const char *name = family == FAMILY_V4 ? "IPv4" : "IPv6";

	if (firewall->families_alone)
		remark(firewall, name, "passes, since nothing filters it");
	else
		remark(firewall, name, "is dropped, since no file says which packets may pass");
}

/* Collects the decisions at `hook` for packets in `state`: a list per chain that they traverse. */
static int gather(struct firewall *firewall, const struct subject *subject, enum import_hook hook,
		  uint8_t state, struct lists *lists)
{
	for (size_t i = 0; i < firewall->chains.nr; i++) {
		const struct import_chain *chain = firewall->chains.items[i];
		struct decisions list = {}, *other = NULL;

		if (chain->hook != hook || chain->subject != subject)
			continue;
		if (flatten(firewall, chain, state, &list) < 0)
			return -E2BIG;
		for (size_t j = 0; j < lists->nr && !other; j++)
			if (!(families_of_list(&lists->items[j]) & chain->families))
				other = &lists->items[j];
		if (other)
			join_lists(firewall, other, &list);
		else
			*list_push(&firewall->arena, lists) = list;
	}
	for (size_t i = 0; i < lists->nr; i++) {
		uint8_t missing = FAMILIES & ~families_of_list(&lists->items[i]);

		if (missing && state == STATE_NEW)
			remark_family(firewall, missing);
		if (missing)
			*list_push(&firewall->arena, &lists->items[i]) = (struct decision){
				.match = {.families = missing},
				.absent = true,
				.verdict = state != STATE_NEW || firewall->families_alone
						   ? VERDICT_ACCEPT
						   : VERDICT_DROP};
	}
	return 0;
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static const char *prefix_text(number first, unsigned int bits, bool v4, char *text)
{
	struct dfw_addr address = {};

	if (v4)
		memset(&address.bytes[10], UINT8_MAX, 2);
	for (size_t i = 0; i < (v4 ? 4 : sizeof(address.bytes)); i++)
		address.bytes[15 - i] = (uint8_t)(first >> (8 * i));
	return prefix_format(&address, v4 ? bits + DFW_V4_PREFIX_BITS : bits, text);
}

static json_t *operand_json(const char *kind, const char *text, bool negated)
{
	return json_pack("{s:s, s:o*}", kind, text, "not", negated ? json_true() : NULL);
}

struct operands {
	json_t *json;
	bool v4;
	bool negated;
};

static void add_prefix_text(void *data, number first, unsigned int bits)
{
	struct operands *operands = data;
	char text[PREFIX_TEXT_LEN];

	json_array_append_new(operands->json,
			      operand_json("address", prefix_text(first, bits, operands->v4, text),
					   operands->negated));
}

static void add_addresses(struct firewall *firewall, const struct ranges *set, bool v4,
			  json_t *json)
{
	unsigned int bits = v4 ? 32 : 128;
	const struct ranges *others =
		ranges_others(&firewall->arena, set, v4 ? UINT32_MAX : ~(number)0);
	struct operands operands = {.json = json, .v4 = v4};

	if (ranges_nr_prefixes(others, bits) + 1 < ranges_nr_prefixes(set, bits)) {
		add_prefix_text(&operands, 0, 0);
		operands.negated = true;
		set = others;
	}
	ranges_prefixes(set, bits, add_prefix_text, &operands);
}

/* A group of the policy for these addresses: one that is there already, or a new one. */
static const char *group_for(struct import_writer *writer, const char *name, json_t *members)
{
	size_t i;
	json_t *group;

	json_array_foreach (writer->groups, i, group)
		if (json_equal(json_object_get(group, "members"), members))
			return json_string_value(json_object_get(group, "name"));
	json_array_append_new(writer->groups,
			      json_pack("{s:s, s:O}", "name", name, "members", members));
	return name;
}

/* Returns the addresses of one side; NULL: any. With `all`, "any" is spelled out as all addresses,
 * not only the VM's own. */
static json_t *side_operands(struct import_writer *writer, const struct import_match *match,
			     size_t side, bool all, const char *name)
{
	_cleanup_json_ json_t *list = json_array();
	bool any = true;

	if (match->groups[side]) {
		struct import_group *group = match->groups[side];

		group->used = true;
		for (size_t i = 0; i < 2 && match->not_group[side]; i++)
			if (match->families & (i ? FAMILY_V6 : FAMILY_V4))
				json_array_append_new(list, json_pack("{s:s}", "address",
								      i ? "::/0" : "0.0.0.0/0"));
		json_array_append_new(list,
				      operand_json("group", group->name, match->not_group[side]));
		return json_incref(list);
	}
	for (size_t i = 0; i < 2; i++)
		any &= !match->fields[address_field(side, i)];
	if (any && !all)
		return NULL;
	for (size_t i = 0; i < 2; i++) {
		const struct ranges *set = match->fields[address_field(side, i)];

		if (match->families & (i ? FAMILY_V6 : FAMILY_V4))
			add_addresses(writer->firewall, set ? set : &writer->everywhere[i], !i,
				      list);
	}
	if (any && match->families == FAMILIES)
		return json_pack(
			"[o]", operand_json("group", group_for(writer, "everywhere", list), false));
	if (json_array_size(list) <= ADDRESSES_IN_RULE)
		return json_incref(list);
	return json_pack("[o]", operand_json("group", group_for(writer, name, list), false));
}

static json_t *ports_json(const struct ranges *set)
{
	json_t *ports = json_array();

	for (size_t i = 0; i < set->nr; i++) {
		unsigned int low = (unsigned int)set->items[i].low;
		unsigned int high = (unsigned int)set->items[i].high;

		json_array_append_new(ports, low == high ? json_integer(low)
							 : json_sprintf("%u-%u", low, high));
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

static json_t *item_json(const struct import_match *match, unsigned int protocol, bool allows)
{
	const struct ranges *ports = match->fields[MATCH_DESTINATION_PORT];
	const struct ranges *sources = match->fields[MATCH_SOURCE_PORT];
	const struct ranges *types = match->fields[protocol == 1 ? MATCH_ICMP : MATCH_ICMP6];
	const char *name = word_name(protocol_words, (int)protocol);
	json_t *item;

	if (!protocol_has_ports((uint8_t)protocol) && (ports || sources) && allows)
		return NULL;
	item = json_pack("{s:o}", "protocol", name ? json_string(name) : json_integer(protocol));
	if (protocol_has_ports((uint8_t)protocol) && ports)
		json_object_set_new(item, "ports", ports_json(ports));
	if (protocol_has_ports((uint8_t)protocol) && sources)
		json_object_set_new(item, "source_ports", ports_json(sources));
	if ((protocol == 1 || protocol == 58) && types)
		json_object_set_new(item, "types", types_json(types));
	return item;
}

/* An empty array: no packet. NULL: all. */
static json_t *services_json(const struct import_match *match, bool allows)
{
	const struct ranges *protocols = match->fields[MATCH_PROTOCOL];
	json_t *items;

	if (!protocols && !match->fields[MATCH_DESTINATION_PORT] &&
	    !match->fields[MATCH_SOURCE_PORT])
		return NULL;
	items = json_array();
	for (unsigned int protocol = 0; protocol <= UINT8_MAX; protocol++) {
		json_t *item = NULL;

		if ((protocol == 1 && match->families == FAMILY_V6) ||
		    (protocol == 58 && match->families == FAMILY_V4))
			continue;
		if (protocols ? ranges_have(protocols, protocol)
			      : protocol_has_ports((uint8_t)protocol))
			item = item_json(match, protocol, allows);
		if (item)
			json_array_append_new(items, item);
	}
	return items;
}

/* TCP and SCTP go only to a host's own addresses. Other protocols may be multicast. */
static bool only_connections(const struct import_match *match)
{
	const struct ranges *protocols = match->fields[MATCH_PROTOCOL];

	for (size_t i = 0; protocols && i < protocols->nr; i++)
		if (protocols->items[i].low != protocols->items[i].high ||
		    (protocols->items[i].low != 6 && protocols->items[i].low != 132))
			return false;
	return protocols;
}

static bool allows_others(const struct decision *decision)
{
	const struct import_match *match = &decision->match;

	return decision->verdict == VERDICT_ACCEPT &&
	       (match->groups[1] || match->fields[MATCH_DESTINATION4] ||
		match->fields[MATCH_DESTINATION6] || !only_connections(match));
}

static bool protocol_says_family(const struct import_match *match)
{
	const struct ranges *protocols = match->fields[MATCH_PROTOCOL];
	number wanted = match->families == FAMILY_V4 ? 1 : 58;

	return protocols && protocols->nr == 1 && protocols->items[0].low == wanted &&
	       protocols->items[0].high == wanted;
}

static bool side_says_family(const struct import_match *match, size_t side)
{
	const struct import_group *group = match->groups[side];
	bool v4 = match->families == FAMILY_V4;

	if (group)
		return match->not_group[side] ||
		       (!group->tag && !group->changes && !group->addresses[v4].nr);
	return match->fields[address_field(side, !v4)];
}

static const char *imported_rule_name(struct import_writer *writer, json_t *names,
				      const struct decision *decision)
{
	const struct import_rule *rule = decision->rule;
	const char *wanted = !rule ? "rest" : rule->comment ? rule->comment : rule->name;
	char plain[48], *end = plain;
	const char *name;

	for (; *wanted && end < plain + sizeof(plain) - 1; wanted++) {
		bool letter = (*wanted >= 'a' && *wanted <= 'z') ||
			      (*wanted >= 'A' && *wanted <= 'Z') ||
			      (*wanted >= '0' && *wanted <= '9') || *wanted == '_';

		if (letter || (end > plain && end[-1] != '-'))
			*end++ = letter ? *wanted : '-';
	}
	while (end > plain && end[-1] == '-')
		end--;
	*end = '\0';
	name = import_text(writer->firewall, "%s", *plain ? plain : "rule");
	for (unsigned int i = 2; json_object_get(names, name); i++)
		name = import_text(writer->firewall, "%s-%u", *plain ? plain : "rule", i);
	json_object_set_new(names, name, json_true());
	return name;
}

static void set_limit(struct import_writer *writer, const struct decision *decision, json_t *json)
{
	const struct limit *limit = &decision->limit;
	const char *unit = word_name(limit_unit_words, (int)limit->seconds);
	json_t *said;

	if (writer->stateless && (limit->rate || decision->max_flows)) {
		remark(writer->firewall, decision->rule->place,
		       "not limited: the rule allows packets, not connections");
		return;
	}
	if (decision->max_flows)
		json_object_set_new(json, "max_flows", json_integer(decision->max_flows));
	if (!limit->rate)
		return;
	said = json_pack("{s:i}", "burst", limit->burst ? limit->burst : limit->rate);
	json_object_set_new(said, import_text(writer->firewall, "per_%s", unit ? unit : "second"),
			    json_integer(limit->rate));
	if (limit->per_source)
		json_object_set_new(said, "per_source", json_true());
	json_object_set_new(json, "limit", said);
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

static void remark_unsaid(struct import_writer *writer, const struct decision *decision)
{
	if (!decision->match.unsaid || !decision->rule)
		return;
	if (decision->verdict == VERDICT_ACCEPT)
		remark(writer->firewall, decision->rule->place,
		       "left out: a policy cannot express: %s", decision->match.unsaid);
	else
		remark(writer->firewall, decision->rule->place,
		       "drops more than before: a policy cannot express: %s",
		       decision->match.unsaid);
}

static void write_imported_rule(struct import_writer *writer, json_t *rules, json_t *names,
				const struct decision *decision, enum direction direction,
				bool last)
{
	static const char *const words[] = {[WAY_IN] = "in", [WAY_OUT] = "out"};
	const struct import_match *match = &decision->match;
	bool allows = decision->verdict == VERDICT_ACCEPT;
	/* `any` at the VM's end is for its own addresses alone. */
	bool all = allows ? !only_connections(match) : writer->others_allowed;
	bool family = match->families != FAMILIES && !protocol_says_family(match) &&
		      !side_says_family(match, 0) && !side_says_family(match, 1);
	_cleanup_json_ json_t *service = services_json(match, allows);
	json_t *from, *to, *json;
	const char *name;

	remark_unsaid(writer, decision);
	if ((match->unsaid && allows) || (service && !json_array_size(service)))
		return;
	name = imported_rule_name(writer, names, decision);
	from = side_operands(writer, match, 0,
			     (family && direction != WAY_OUT) ||
				     (all && !allows && direction != WAY_IN),
			     import_text(writer->firewall, "%s-from", name));
	to = side_operands(writer, match, 1,
			   (family && direction == WAY_OUT) || (all && direction != WAY_OUT),
			   import_text(writer->firewall, "%s-to", name));
	json = json_pack("{s:s, s:s, s:s*, s:o*, s:o*, s:O*}", "name", name, "action",
			 action(decision, last), "direction", words[direction], "from", from, "to",
			 to, "service", service);
	if (writer->subject)
		json_object_set_new(
			json, "applied_to",
			json_pack("[{s:s}]", writer->subject->kind, writer->subject->name));
	if (decision->log)
		json_object_set_new(json, "log", json_true());
	if (last && allows && writer->stateless)
		json_object_set_new(json, "stateless", json_true());
	if (last && allows)
		set_limit(writer, decision, json);
	json_array_append_new(rules, json);
}

/* ---- Tiers ----------------------------------------------------------------------------------- */

static void set_default(struct import_writer *writer, enum direction direction,
			const struct decision *decision)
{
	static const char *const words[] = {[WAY_IN] = "in", [WAY_OUT] = "out"};

	for (enum direction way = WAY_IN; way <= WAY_OUT; way++) {
		json_t *json = json_pack("{s:s}", "action", action(decision, true));

		if (decision->log)
			json_object_set_new(json, "log", json_true());
		if (direction == BOTH_WAYS || direction == way)
			json_object_set(writer->defaults, words[way], json);
		json_decref(json);
	}
}

/* Returns the list's catch-all decision if it can be a default of the policy, or NULL. It must be
 * the same for both families. */
static const struct decision *common_rest(const struct import_writer *writer,
					  const struct decisions *list)
{
	const struct decision *rest = NULL;

	if (writer->stateless || writer->subject)
		return NULL;
	for (size_t i = 0; i < list->nr; i++) {
		const struct decision *decision = &list->items[i];

		if (!for_all(decision))
			continue;
		if (decision->limit.rate || decision->max_flows || decision->match.unsaid ||
		    (rest && rest->verdict != decision->verdict))
			return NULL;
		rest = rest && rest->log ? rest : decision;
	}
	return rest;
}

/* Neighbour discovery, MLD and the like. The profile passes these for the vport's own addresses. */
static bool is_neighbour(const struct import_match *match)
{
	const struct ranges *types = match->fields[MATCH_ICMP6],
			    *protocols = match->fields[MATCH_PROTOCOL];

	for (size_t i = 0; types && i < types->nr; i++)
		if (types->items[i].low < 130 << 8 ||
		    types->items[i].high > (153 << 8 | UINT8_MAX) ||
		    (types->items[i].low < 141 << 8 &&
		     types->items[i].high > (137 << 8 | UINT8_MAX)))
			return false;
	return types && protocols && protocols->nr == 1 && protocols->items[0].high == 58;
}

/* Appends to the tier of that name. Vports share tiers, because their rules do not overlap and a
 * policy has only 16 tiers. */
static void add_imported_rules(struct import_writer *writer, const char *name, json_t *rules)
{
	size_t i;
	json_t *tier;

	json_array_foreach (writer->tiers, i, tier)
		if (strcmp(json_text(tier, "name"), name) == 0) {
			json_array_extend(json_object_get(tier, "rules"), rules);
			return;
		}
	if (json_array_size(rules))
		json_array_append_new(writer->tiers,
				      json_pack("{s:s, s:O}", "name", name, "rules", rules));
}

static void write_tier(struct import_writer *writer, const char *name, const struct decisions *list,
		       enum direction direction, bool last)
{
	const struct decision *rest = last ? common_rest(writer, list) : NULL;
	json_t *names = json_object_get(writer->names, name);
	json_t *rules = json_array();
	size_t nr = list->nr;

	if (!names) {
		names = json_object();
		json_object_set_new(writer->names, name, names);
	}

	/* Omit trailing accepts, which pass the tier anyway. In the last tier, omit trailing drops
	 * of everything, which the default does anyway. */
	while (nr && !list->items[nr - 1].log &&
	       (last ? !rest && for_all(&list->items[nr - 1]) &&
				list->items[nr - 1].verdict == VERDICT_DROP
		     : list->items[nr - 1].verdict == VERDICT_ACCEPT))
		nr--;
	/* Also omit trailing rules that repeat the default. */
	while (nr && rest && !list->items[nr - 1].limit.rate && !list->items[nr - 1].max_flows &&
	       (for_all(&list->items[nr - 1]) || (list->items[nr - 1].verdict == rest->verdict &&
						  list->items[nr - 1].log == rest->log)))
		nr--;
	for (size_t i = 0; i < nr; i++)
		if (list->items[i].verdict == VERDICT_ACCEPT && is_neighbour(&list->items[i].match))
			remark(writer->firewall, "ICMPv6",
			       "neighbour discovery and multicast listeners are left to the "
			       "profile, see arp-nd and guard-ra in dfw-policy(5)");
		else if (!rest || !for_all(&list->items[i]))
			write_imported_rule(writer, rules, names, &list->items[i], direction, last);
	if (rest)
		set_default(writer, direction, rest);
	add_imported_rules(writer, name, rules);
	json_decref(rules);
}

static void remark_answers(struct firewall *firewall, const struct decisions *list)
{
	for (size_t i = 0; i < list->nr; i++)
		if (list->items[i].verdict != VERDICT_ACCEPT && list->items[i].rule)
			remark(firewall, list->items[i].rule->place,
			       "drops answers, too: connections that would get none are dropped "
			       "from their first packet");
}

struct import_direction {
	enum direction direction;
	const char *name;
	enum import_hook hook;
	enum import_hook back; /* where the answers pass */
	struct lists first;
	struct lists later;
	struct lists answers;
};

static int read_way(struct firewall *firewall, const struct subject *subject,
		    struct import_direction *way)
{
	if (gather(firewall, subject, way->hook, STATE_NEW, &way->first) < 0 ||
	    gather(firewall, subject, way->hook, STATE_ESTABLISHED, &way->later) < 0 ||
	    gather(firewall, subject, way->back, STATE_ESTABLISHED, &way->answers) < 0)
		return -E2BIG;
	for (size_t i = 0; i < way->answers.nr; i++)
		for (size_t j = 0; j < way->answers.items[i].nr; j++) {
			struct decision *decision = &way->answers.items[i].items[j];

			decision->match = match_back(&decision->match);
			decision->log = false;
			if (decision->verdict == VERDICT_REJECT)
				decision->verdict = VERDICT_DROP;
		}
	return 0;
}

/* Whether first and later packets are treated alike. */
static bool follows_nothing(const struct import_direction *way)
{
	for (size_t i = 0; i < way->first.nr; i++)
		if (!same_lists(&way->first.items[i], &way->later.items[i]))
			return false;
	return true;
}

static bool is_closed(const struct import_direction *way)
{
	for (size_t i = 0; i < way->later.nr; i++)
		for (size_t j = 0; j < way->later.items[i].nr; j++) {
			const struct decision *decision = &way->later.items[i].items[j];

			if (for_all(decision) && decision->verdict != VERDICT_ACCEPT)
				return true;
		}
	return false;
}

static bool is_implied(const struct import_direction *way, const struct decisions *list)
{
	for (size_t i = 0; i < way->first.nr; i++)
		if (implied(list, &way->first.items[i]) || same_lists(list, &way->first.items[i]))
			return true;
	return false;
}

static void write_way(struct import_writer *writer, const struct import_direction *way)
{
	static const struct decision allow = {.match = {.families = FAMILIES},
					      .verdict = VERDICT_ACCEPT};
	struct firewall *firewall = writer->firewall;
	const struct decisions open = {.items = (struct decision *)&allow, .nr = 1};
	const struct decisions *last = &open;

	for (size_t i = 0; i < way->later.nr && !writer->stateless; i++)
		if (!list_accepts_all(&way->later.items[i]) &&
		    !is_implied(way, &way->later.items[i]))
			write_tier(writer, import_text(firewall, "%s-later", way->name),
				   &way->later.items[i], way->direction, false);
	for (size_t i = 0; i < way->answers.nr && !writer->stateless; i++)
		if (!list_accepts_all(&way->answers.items[i]) &&
		    !is_implied(way, &way->answers.items[i])) {
			remark_answers(firewall, &way->answers.items[i]);
			write_tier(writer, import_text(firewall, "%s-answers", way->name),
				   &way->answers.items[i], way->direction, false);
		}
	for (size_t i = 0; i < way->first.nr; i++) {
		if (list_accepts_all(&way->first.items[i]))
			continue;
		if (last != &open)
			write_tier(writer, import_text(firewall, "%s-%zu", way->name, i), last,
				   way->direction, false);
		last = &way->first.items[i];
	}
	write_tier(writer, way->name, last, way->direction, true);
}

/* ---- Policy ---------------------------------------------------------------------------------- */

static void remark_chains(struct firewall *firewall)
{
	for (size_t i = 0; i < firewall->chains.nr; i++) {
		const struct import_chain *chain = firewall->chains.items[i];

		if (!chain->rules.nr || chain->subject)
			continue;
		if (firewall->vport && chain->hook == HOOK_FORWARD)
			remark(firewall, chain->place,
			       "left out: %s filters traffic that the machine forwards, not its "
			       "own traffic",
			       chain->name);
		if (!firewall->vport && (chain->hook == HOOK_INPUT || chain->hook == HOOK_OUTPUT))
			remark(firewall, chain->place,
			       "left out: %s filters the host itself, not its VMs; if the file is "
			       "the firewall of a VM itself, name the VM by --vport",
			       chain->name);
	}
}

static void write_imported_groups(struct import_writer *writer)
{
	for (size_t i = 0; i < writer->firewall->groups.nr; i++) {
		const struct import_group *group = writer->firewall->groups.items[i];
		json_t *members;

		if (!group->used)
			continue;
		members = json_array();
		for (size_t j = 0; j < 2; j++) {
			struct operands operands = {.json = members, .v4 = !j};

			ranges_prefixes(&group->addresses[j], j ? 128 : 32, add_prefix_text,
					&operands);
		}
		if (group->tag)
			json_array_append_new(members, json_pack("{s:O}", "tag", group->tag));
		json_array_append_new(writer->groups, json_pack("{s:s, s:o}", "name", group->name,
								"members", members));
	}
}

static int read_written_text(void *data, const char *from, const char *name, char **text,
			     size_t *bytes, char **resolved)
{
	(void)from;
	*text = strdup(data);
	*resolved = strdup(name);
	*bytes = strlen(data);
	return *text && *resolved ? 0 : -ENOMEM;
}

/* Goes through the policy's JSON form, so that the result is checked like any policy. */
static char *policy_text(struct import_writer *writer, char **error)
{
	_cleanup_json_ json_t *json =
		json_pack("{s:O, s:O, s:O}", "groups", writer->groups, "tiers", writer->tiers,
			  "defaults", writer->defaults);
	_cleanup_free_ char *source = must_have(json_dumps(json, 0));
	const struct policy_reader reader = {.read = read_written_text, .data = source};
	struct policy_errors errors = {};
	struct policy *policy = NULL;
	char *text = NULL;

	if (policy_parse(&reader, "import", &policy, &errors) == 0 &&
	    policy_to_text(policy, &text) < 0)
		text = NULL;
	if (!text && errors.nr)
		*error = strdup(errors.list[0].text);
	policy_errors_free(&errors);
	policy_free(policy);
	return text;
}

/* The rules of a subject's chains. False: there are none, or too many. */
static bool write_ways(struct import_writer *writer, const struct subject *subject,
		       const struct import_direction *ways, size_t nr)
{
	struct import_direction way[2];
	size_t chains = 0;
	bool follows = false;

	writer->stateless = writer->others_allowed = false;
	for (size_t i = 0; i < nr; i++) {
		way[i] = ways[i];
		if (read_way(writer->firewall, subject, &way[i]) < 0)
			return false;
		chains += way[i].first.nr;
		for (size_t j = 0; j < way[i].first.nr; j++)
			for (size_t k = 0; k < way[i].first.items[j].nr; k++)
				writer->others_allowed |=
					allows_others(&way[i].first.items[j].items[k]);
		follows |= !follows_nothing(&way[i]);
		writer->stateless |= is_closed(&way[i]);
	}
	/* If no chain tracks connections and some packets are dropped, replies need own rules. */
	writer->stateless &= !follows;
	for (size_t i = 0; i < nr && chains; i++)
		write_way(writer, &way[i]);
	return chains;
}

static bool write_imported_tiers(struct import_writer *writer)
{
	static const struct import_direction between = {.direction = BOTH_WAYS,
							.name = "forward",
							.hook = HOOK_FORWARD,
							.back = HOOK_FORWARD};
	static const struct import_direction own[] = {
		{.direction = WAY_IN, .name = "input", .hook = HOOK_INPUT, .back = HOOK_OUTPUT},
		{.direction = WAY_OUT, .name = "output", .hook = HOOK_OUTPUT, .back = HOOK_INPUT}};
	const struct firewall *firewall = writer->firewall;
	const struct subject vport = {"vport", firewall->vport}, *before = NULL;
	bool some = false;

	/* The chains of one subject are adjacent. */
	for (size_t i = 0; i < firewall->chains.nr; i++) {
		writer->subject = firewall->chains.items[i]->subject;
		if (writer->subject && writer->subject != before)
			some |= write_ways(writer, writer->subject, own, 2);
		before = writer->subject;
	}
	if (some)
		return true;
	writer->subject = firewall->vport && strcmp(firewall->vport, "*") != 0 ? &vport : NULL;
	return firewall->vport ? write_ways(writer, NULL, own, 2)
			       : write_ways(writer, NULL, &between, 1);
}

char *write_policy(struct firewall *firewall, char **error)
{
	struct import_writer writer = {
		.firewall = firewall,
		.groups = json_array(),
		.tiers = json_array(),
		.names = json_object(),
		.defaults = json_pack("{s:{s:s}, s:{s:s}}", "in", "action", "drop", "out", "action",
				      "drop"),
	};
	char *text = NULL;

	ranges_add(&firewall->arena, &writer.everywhere[0], 0, UINT32_MAX);
	ranges_add(&firewall->arena, &writer.everywhere[1], 0, ~(number)0);
	remark_chains(firewall);
	if (write_imported_tiers(&writer)) {
		write_imported_groups(&writer);
		text = policy_text(&writer, error);
	}
	json_decref(writer.groups);
	json_decref(writer.tiers);
	json_decref(writer.names);
	json_decref(writer.defaults);
	return text;
}
