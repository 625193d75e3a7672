// SPDX-License-Identifier: GPL-2.0
/* Reads the output of `nft -j list ruleset`, see libnftables-json(5). nft converts a ruleset that
 * is given as text. */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <string.h>
#include <sys/wait.h>

#include "ctl/cli/input.h"
#include "firewall.h"
#include "json.h"
#include "policy/language/words.h"
#include "util.h"

#define MAX_BYTES (64U << 20)

struct nft_set {
	const char *table;
	const char *name;
	json_t *elements;	    /* borrowed */
	struct import_group *group; /* NULL: no set of addresses */
};

struct nft_reader {
	struct firewall *firewall;
	const char *file;
	bool text; /* nft made up the handles, so rules are numbered instead */
	LIST_OF(struct nft_set) sets;
	const char *table;
	struct import_rule *rule;
	bool left_out; /* the verdict hands the packet to a program */
};

static void apply_match(struct nft_reader *reader, const json_t *left, const char *op,
			const json_t *right);

/* Returns the JSON as short text, for a remark. */
static const char *short_text(struct nft_reader *reader, const json_t *json)
{
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY);

	return import_text(reader->firewall, "%.120s", text ? text : "?");
}

static void unsaid_match(struct nft_reader *reader, const json_t *left, const char *op,
			 const json_t *right)
{
	rule_unsaid(reader->firewall, reader->rule,
		    import_text(reader->firewall, "%s %s %s", short_text(reader, left), op,
				short_text(reader, right)));
}

/* ---- Values ---------------------------------------------------------------------------------- */

enum value {
	VALUE_ADDRESS,
	VALUE_PROTOCOL,
	VALUE_PORT,
	VALUE_ICMP,
	VALUE_ICMP6,
};

static int one_value(const json_t *json, enum value kind, struct number_range *range)
{
	char digits[24];
	const char *text = json_string_value(json);
	unsigned int value;
	uint8_t family;
	int r;

	if (json_is_integer(json)) {
		snprintf(digits, sizeof(digits), "%lld", (long long)json_integer_value(json));
		text = digits;
	}
	if (!text)
		return -EINVAL;
	if (kind == VALUE_ADDRESS)
		return addresses_parse(text, &family, range);
	if (kind == VALUE_ICMP || kind == VALUE_ICMP6)
		return icmp_parse(text, kind == VALUE_ICMP6, range);
	r = kind == VALUE_PORT ? port_number(text, &value) : protocol_number(text, &value);
	*range = (struct number_range){value, value};
	return r;
}

static const json_t *unwrapped(const json_t *json)
{
	const json_t *inner = json_object_get(json, "elem");

	return inner ? json_object_get(inner, "val") : json;
}

static int add_value(struct nft_reader *reader, const json_t *json, enum value kind,
		     struct ranges *set)
{
	const json_t *value = unwrapped(json), *prefix = json_object_get(value, "prefix");
	const json_t *range = json_object_get(value, "range"),
		     *many = json_object_get(value, "set");
	struct number_range first, last;
	size_t i;
	json_t *item;

	if (many || json_is_array(value)) {
		json_array_foreach (many ? many : value, i, item)
			if (add_value(reader, item, kind, set) < 0)
				return -EINVAL;
		return json_is_array(many ? many : value) ? 0 : -EINVAL;
	}
	if (prefix && kind == VALUE_ADDRESS) {
		const char *addr = json_text(prefix, "addr");
		_cleanup_json_ json_t *text =
			json_sprintf("%s/%d", addr ? addr : "", (int)json_number(prefix, "len"));

		return add_value(reader, text, kind, set);
	}
	if (range) {
		if (one_value(json_array_get(range, 0), kind, &first) < 0 ||
		    one_value(json_array_get(range, 1), kind, &last) < 0 || last.high < first.low)
			return -EINVAL;
		first.high = last.high;
	} else if (one_value(value, kind, &first) < 0) {
		return -EINVAL;
	}
	ranges_add(&reader->firewall->arena, set, first.low, first.high);
	return 0;
}

static struct nft_set *set_find(struct nft_reader *reader, const json_t *right)
{
	const char *name = json_string_value(right);

	for (size_t i = 0; name && *name == '@' && i < reader->sets.nr; i++)
		if (strcmp(reader->sets.items[i].name, name + 1) == 0 &&
		    strcmp(reader->sets.items[i].table, reader->table) == 0)
			return &reader->sets.items[i];
	return NULL;
}

/* ---- Conditions ------------------------------------------------------------------------------ */

static void apply_values(struct nft_reader *reader, const json_t *left, const char *op,
			 const json_t *right, enum match_field field, enum value kind)
{
	const struct nft_set *named = set_find(reader, right);
	struct ranges *set = arena_alloc(&reader->firewall->arena, sizeof(*set));
	const json_t *value = named ? named->elements : right;
	bool below = *op == '<', above = *op == '>';

	if (!value || add_value(reader, value, kind, set) < 0 ||
	    ((below || above) && set->nr != 1)) {
		unsaid_match(reader, left, op, right);
		return;
	}
	ranges_tidy(set);
	if (below || above) {
		struct number_range *range = &set->items[0];
		number limit = range->low;

		/* "<= n" is the negation of "> n", and "< n" that of ">= n". */
		*range = (struct number_range){limit + (below == (op[1] == '=')),
					       field_highest(field)};
		if (range->low > range->high) {
			if (above)
				rule_never(reader->rule);
			return;
		}
		rule_field(reader->firewall, reader->rule, field, set, below);
		return;
	}
	rule_field(reader->firewall, reader->rule, field, set, strcmp(op, "!=") == 0);
}

static void apply_protocol(struct nft_reader *reader, unsigned int protocol)
{
	rule_range(reader->firewall, reader->rule, MATCH_PROTOCOL, protocol, protocol, false);
}

static void apply_address(struct nft_reader *reader, const json_t *left, const char *op,
			  const json_t *right, bool v6, bool destination)
{
	const struct nft_set *named = set_find(reader, right);

	rule_family(reader->firewall, reader->rule, v6 ? FAMILY_V6 : FAMILY_V4);
	if (named && named->group)
		rule_group(reader->firewall, reader->rule, destination, named->group,
			   strcmp(op, "!=") == 0);
	else
		apply_values(reader, left, op, right, address_field(destination, v6),
			     VALUE_ADDRESS);
}

static bool is(const char *text, const char *wanted)
{
	return text && strcmp(text, wanted) == 0;
}

static void apply_payload(struct nft_reader *reader, const json_t *left, const char *op,
			  const json_t *right)
{
	const json_t *payload = json_object_get(left, "payload");
	const char *protocol = json_text(payload, "protocol"), *field = json_text(payload, "field");
	bool v6 = is(protocol, "ip6") || is(protocol, "icmpv6");
	unsigned int value;

	if ((is(protocol, "ip") || is(protocol, "ip6")) &&
	    (is(field, "saddr") || is(field, "daddr"))) {
		apply_address(reader, left, op, right, v6, *field == 'd');
	} else if (is(protocol, "ip") && is(field, "protocol")) {
		rule_family(reader->firewall, reader->rule, FAMILY_V4);
		apply_values(reader, left, op, right, MATCH_PROTOCOL, VALUE_PROTOCOL);
	} else if (is(protocol, "ip6") && is(field, "nexthdr")) {
		rule_family(reader->firewall, reader->rule, FAMILY_V6);
		apply_values(reader, left, op, right, MATCH_PROTOCOL, VALUE_PROTOCOL);
	} else if (is(field, "dport") || is(field, "sport")) {
		if (!is(protocol, "th") && protocol && protocol_number(protocol, &value) == 0)
			apply_protocol(reader, value);
		apply_values(reader, left, op, right,
			     *field == 'd' ? MATCH_DESTINATION_PORT : MATCH_SOURCE_PORT,
			     VALUE_PORT);
	} else if ((is(protocol, "icmp") || is(protocol, "icmpv6")) && is(field, "type")) {
		rule_family(reader->firewall, reader->rule, v6 ? FAMILY_V6 : FAMILY_V4);
		apply_protocol(reader, v6 ? 58 : 1);
		apply_values(reader, left, op, right, v6 ? MATCH_ICMP6 : MATCH_ICMP,
			     v6 ? VALUE_ICMP6 : VALUE_ICMP);
	} else {
		unsaid_match(reader, left, op, right);
	}
}

/* "new", ["established", "related"], {"set": [...]}; {"|": [...]} from nft 1.1 on. Returns the
 * mask, or -1. */
static int flags_of_json(const json_t *json, const struct word *words)
{
	const json_t *list = json_object_get(json, "set") ?: json_object_get(json, "|") ?: json;
	int mask = 0;
	size_t i;
	json_t *item;

	if (json_is_integer(list))
		return (int)(json_integer_value(list) & UINT8_MAX);
	if (json_is_string(list))
		return word_value(words, json_string_value(list));
	json_array_foreach (list, i, item) {
		int value = json_is_array(item) ? -1 : flags_of_json(item, words);

		if (value < 0)
			return -1;
		mask |= value;
	}
	return json_is_array(list) ? mask : -1;
}

static const struct word states[] = {
	{"new", STATE_NEW},	   {"established", STATE_ESTABLISHED}, {"related", STATE_RELATED},
	{"invalid", STATE_OTHERS}, {"untracked", STATE_OTHERS},	       {NULL, 0}};
static const struct word tcp_flags[] = {{"fin", 1},  {"syn", 2},   {"rst", 4},
					{"psh", 8},  {"ack", 16},  {"urg", 32},
					{"ecn", 64}, {"cwr", 128}, {NULL, 0}};

static void apply_flags(struct nft_reader *reader, const json_t *left, const char *op,
			const json_t *right)
{
	const json_t *masked = json_object_get(left, "&");
	int mask = masked ? flags_of_json(json_array_get(masked, 1), tcp_flags) : UINT8_MAX;
	int value = flags_of_json(right, tcp_flags);

	if (mask < 0 || value < 0 ||
	    (strcmp(op, "==") != 0 && strcmp(op, "!=") != 0 && strcmp(op, "in") != 0))
		unsaid_match(reader, left, op, right);
	else if (strcmp(op, "in") == 0) /* one of them is set */
		rule_tcp_flags(reader->firewall, reader->rule, (uint8_t)value, 0, true);
	else
		rule_tcp_flags(reader->firewall, reader->rule, (uint8_t)mask, (uint8_t)value,
			       *op == '!');
}

/* Each element by itself, as an alternative to the others. */
static void apply_any_of(struct nft_reader *reader, const json_t *left, const json_t *elements)
{
	struct import_rule *rule = reader->rule;
	struct import_rule all = *rule;
	size_t i;
	json_t *element;

	memset(&all.matches, 0, sizeof(all.matches));
	json_array_foreach (elements, i, element) {
		struct import_rule one = *rule;

		memset(&one.matches, 0, sizeof(one.matches));
		for (size_t j = 0; j < rule->matches.nr; j++)
			*list_push(&reader->firewall->arena, &one.matches) = rule->matches.items[j];
		reader->rule = &one;
		apply_match(reader, left, "==", unwrapped(element));
		if (one.states && one.states != rule->states)
			unsaid_match(reader, left, "==", element);
		if (one.states && !one.matches.nr)
			rule_family(reader->firewall, &one, FAMILIES);
		for (size_t j = 0; one.states && j < one.matches.nr; j++)
			*list_push(&reader->firewall->arena, &all.matches) = one.matches.items[j];
	}
	reader->rule = rule;
	*rule = all;
	if (!all.matches.nr)
		rule_never(rule);
}

static void apply_interfaces(struct nft_reader *reader, const json_t *left, const char *op,
			     const json_t *right, bool out)
{
	const struct nft_set *named = set_find(reader, right);
	const json_t *list = named ? named->elements : json_object_get(right, "set");
	size_t i;
	json_t *item;

	if (json_is_string(right) && !named)
		rule_interface(reader->firewall, reader->rule, out, json_string_value(right),
			       *op == '!');
	else if (!json_is_array(list))
		unsaid_match(reader, left, op, right);
	else if (*op != '!')
		apply_any_of(reader, left, list);
	else
		json_array_foreach (list, i, item)
			apply_interfaces(reader, left, op, unwrapped(item), out);
}

static void apply_meta(struct nft_reader *reader, const json_t *left, const char *op,
		       const json_t *right)
{
	static const struct word families[] = {{"ipv4", FAMILY_V4},
					       {"ipv6", FAMILY_V6},
					       {"ip", FAMILY_V4},
					       {"ip6", FAMILY_V6},
					       {NULL, 0}};
	const char *key = json_text(json_object_get(left, "meta"), "key");
	int family = flags_of_json(right, families);

	if (is(key, "l4proto")) {
		apply_values(reader, left, op, right, MATCH_PROTOCOL, VALUE_PROTOCOL);
	} else if ((is(key, "nfproto") || is(key, "protocol")) && family > 0) {
		rule_family(reader->firewall, reader->rule,
			    (uint8_t)(*op == '!' ? FAMILIES & ~family : family));
	} else if (is(key, "iifname") || is(key, "iif") || is(key, "oifname") || is(key, "oif")) {
		apply_interfaces(reader, left, op, right, *key == 'o');
	} else {
		unsaid_match(reader, left, op, right);
	}
}

static void apply_state(struct nft_reader *reader, const json_t *left, const char *op,
			const json_t *right)
{
	int mask = flags_of_json(right, states);

	if (!is(json_text(json_object_get(left, "ct"), "key"), "state") || mask < 0)
		unsaid_match(reader, left, op, right);
	else
		reader->rule->states &= *op == '!' ? STATES & ~mask : mask;
}

static void apply_several(struct nft_reader *reader, const json_t *left, const char *op,
			  const json_t *right)
{
	const struct nft_set *named = set_find(reader, right);
	const json_t *parts = json_object_get(left, "concat"), *values;
	const json_t *list = named ? named->elements : json_object_get(right, "set");
	size_t i;
	json_t *part;

	if (json_is_array(list) && strcmp(op, "==") == 0) {
		apply_any_of(reader, left, list);
		return;
	}
	values = json_object_get(right, "concat");
	if (strcmp(op, "==") != 0 || !values || json_array_size(values) != json_array_size(parts)) {
		unsaid_match(reader, left, op, right);
		return;
	}
	json_array_foreach (parts, i, part)
		apply_match(reader, part, op, json_array_get(values, i));
}

static void apply_match(struct nft_reader *reader, const json_t *left, const char *op,
			const json_t *right)
{
	const json_t *flags =
		json_object_get(left, "&") ? json_array_get(json_object_get(left, "&"), 0) : left;

	if (is(json_text(json_object_get(flags, "payload"), "protocol"), "tcp") &&
	    is(json_text(json_object_get(flags, "payload"), "field"), "flags"))
		apply_flags(reader, left, op, right);
	else if (json_object_get(left, "payload"))
		apply_payload(reader, left, op, right);
	else if (json_object_get(left, "meta"))
		apply_meta(reader, left, op, right);
	else if (json_object_get(left, "ct"))
		apply_state(reader, left, op, right);
	else if (json_object_get(left, "concat"))
		apply_several(reader, left, op, right);
	else
		unsaid_match(reader, left, op, right);
}

/* ---- Statements ------------------------------------------------------------------------------ */

static void take_limit(struct nft_reader *reader, const json_t *limit)
{
	const char *per = json_text(limit, "per"), *unit = json_text(limit, "rate_unit");
	int seconds = per ? word_value(limit_unit_words, per) : 1;
	json_int_t rate = json_number(limit, "rate"), burst = json_number(limit, "burst");

	if (is(per, "day") || is(per, "week")) {
		rate = (rate + 23) / 24;
		seconds = 3600;
	}
	if ((unit && !is(unit, "packets")) || seconds < 0 || rate < 1 || rate > 1000000000) {
		rule_unsaid(reader->firewall, reader->rule, short_text(reader, limit));
		return;
	}
	reader->rule->limit.rate = (uint32_t)rate;
	reader->rule->limit.seconds = (uint32_t)seconds;
	reader->rule->limit.burst = burst > 0 && burst < 1000000000 ? (uint32_t)burst : 5;
	reader->rule->limit.over = json_is_true(json_object_get(limit, "inv"));
}

/* `add @meter { ip saddr limit ... }`, `ct count over n` within it */
static void take_statement(struct nft_reader *reader, const char *name, const json_t *value);

static void take_meter(struct nft_reader *reader, const json_t *value)
{
	const json_t *inner = json_object_get(value, "stmt");
	size_t i;
	json_t *statement;

	if (json_is_object(inner)) { /* meter */
		take_statement(reader, json_object_iter_key(json_object_iter((json_t *)inner)),
			       json_object_iter_value(json_object_iter((json_t *)inner)));
		reader->rule->limit.per_source = true;
	}
	json_array_foreach (inner, i, statement) {
		take_statement(reader, json_object_iter_key(json_object_iter(statement)),
			       json_object_iter_value(json_object_iter(statement)));
		reader->rule->limit.per_source = true;
	}
}

static void take_count(struct nft_reader *reader, const json_t *value)
{
	json_int_t max = json_number(value, "val");

	if (json_is_true(json_object_get(value, "inv")) && max > 0 && max < 1000000000)
		reader->rule->max_flows = (uint32_t)max;
	else
		rule_unsaid(reader->firewall, reader->rule, "ct count");
}

static const struct word verdicts[] = {{"accept", VERDICT_ACCEPT},
				       {"drop", VERDICT_DROP},
				       {"reject", VERDICT_REJECT},
				       {"return", VERDICT_RETURN},
				       {"jump", VERDICT_JUMP},
				       {"goto", VERDICT_GOTO},
				       {NULL, 0}};

static void take_statement(struct nft_reader *reader, const char *name, const json_t *value)
{
	/* These change the packet or count it, and the next statement goes on. */
	static const char *const others[] = {
		"counter", "mangle",  "notrack", "continue", "ct helper",  "flow",
		"dup",	   "comment", "last",	 "secmark",  "ct timeout", "ct expectation"};
	int verdict = name ? word_value(verdicts, name) : -1;
	struct import_rule *rule = reader->rule;
	const char *target = json_text(value, "target");

	if (verdict >= 0) {
		rule->verdict = (enum verdict)verdict;
		rule->target = target ? import_text(reader->firewall, "%s", target) : NULL;
		if ((verdict == VERDICT_JUMP || verdict == VERDICT_GOTO) && !target)
			rule->verdict = VERDICT_DROP;
		return;
	}
	if (is(name, "match") && json_text(value, "op"))
		apply_match(reader, json_object_get(value, "left"), json_text(value, "op"),
			    json_object_get(value, "right"));
	else if (is(name, "log"))
		rule->log = true;
	else if (is(name, "limit"))
		take_limit(reader, value);
	else if (is(name, "ct count"))
		take_count(reader, value);
	else if (is(name, "set") || is(name, "meter"))
		take_meter(reader, value);
	else if (is(name, "xt"))
		rule_unsaid(reader->firewall, rule,
			    "an extension of iptables (import the output of iptables-save)");
	else if (is(name, "queue") || is(name, "synproxy") || is(name, "tproxy"))
		reader->left_out = true;
	else {
		for (size_t i = 0; i < ARRAY_SIZE(others); i++)
			if (is(name, others[i]))
				return;
		rule_unsaid(reader->firewall, rule,
			    import_text(reader->firewall, "%s", name ? name : "?"));
	}
}

/* Makes a rule of each element of a verdict map. */
static void take_map(struct nft_reader *reader, struct import_chain *chain, const json_t *map)
{
	const struct nft_set *named = set_find(reader, json_object_get(map, "data"));
	const json_t *list =
		named ? named->elements : json_object_get(json_object_get(map, "data"), "set");
	const struct import_rule before = *reader->rule;
	struct import_rule *rule = reader->rule;
	size_t i;
	json_t *pair;

	if (!json_is_array(list)) {
		rule_unsaid(reader->firewall, rule, "a map that is not in the file");
		rule->verdict = VERDICT_DROP;
		return;
	}
	json_array_foreach (list, i, pair) {
		struct import_rule one = before;
		json_t *verdict = json_array_get(pair, 1),
		       *element = json_pack("[O?]", json_array_get(pair, 0));
		void *first = json_object_iter(verdict);

		memset(&one.matches, 0, sizeof(one.matches));
		for (size_t j = 0; j < before.matches.nr; j++)
			*list_push(&reader->firewall->arena, &one.matches) =
				before.matches.items[j];
		reader->rule = &one;
		apply_match(reader, json_object_get(map, "key"),
			    "==", unwrapped(json_array_get(element, 0)));
		take_statement(reader, first ? json_object_iter_key(first) : NULL,
			       first ? json_object_iter_value(first) : NULL);
		*list_push(&reader->firewall->arena, &chain->rules) = one;
		json_decref(element);
	}
	reader->rule = rule;
}

/* ---- Objects --------------------------------------------------------------------------------- */

static const char *table_of(struct nft_reader *reader, const json_t *object)
{
	return import_text(reader->firewall, "%s %s", json_text_or(object, "family", "?"),
			   json_text_or(object, "table", "?"));
}

static uint8_t families_of_object(const json_t *object)
{
	const char *family = json_text(object, "family");

	if (is(family, "ip"))
		return FAMILY_V4;
	if (is(family, "ip6"))
		return FAMILY_V6;
	return is(family, "inet") || is(family, "bridge") ? FAMILIES : 0;
}

static void read_nft_chain(struct nft_reader *reader, const json_t *object)
{
	static const struct word hooks[] = {{"input", HOOK_INPUT},
					    {"output", HOOK_OUTPUT},
					    {"forward", HOOK_FORWARD},
					    {NULL, 0}};
	const char *name = json_text(object, "name"), *hook = json_text(object, "hook");
	struct import_chain *chain;

	if (!name || !families_of_object(object))
		return;
	chain = chain_add(reader->firewall, table_of(reader, object), name,
			  families_of_object(object));
	chain->place = import_text(reader->firewall, "%s: %s %s", reader->file, chain->table, name);
	chain->priority = (int)json_number(object, "prio");
	chain->drops = is(json_text(object, "policy"), "drop");
	if (!hook || is(json_text(object, "type"), "nat"))
		return;
	if (word_value(hooks, hook) >= 0)
		chain->hook = (enum import_hook)word_value(hooks, hook);
	else
		remark(reader->firewall, chain->place,
		       "left out: the hook %s is for packets before or after routing", hook);
}

static void read_nft_set(struct nft_reader *reader, const json_t *object)
{
	const char *name = json_text(object, "name"), *type = json_text(object, "type");
	json_t *elements = json_object_get(object, "elem"), *flag;
	struct nft_set *set;
	size_t i;

	if (!name)
		return;
	set = list_push(&reader->firewall->arena, &reader->sets);
	*set = (struct nft_set){.table = table_of(reader, object),
				.name = import_text(reader->firewall, "%s", name),
				.elements = elements};
	if (json_object_get(object, "map") || (!is(type, "ipv4_addr") && !is(type, "ipv6_addr")))
		return;
	if (group_find(reader->firewall, name))
		name = import_text(reader->firewall, "%s-%zu", name, reader->sets.nr);
	set->group = group_add(reader->firewall, name);
	set->group->changes = !json_array_size(elements);
	json_array_foreach (json_object_get(object, "flags"), i, flag)
		set->group->changes |= is(json_string_value(flag), "timeout") ||
				       is(json_string_value(flag), "dynamic");
	if (elements && add_value(reader, elements, VALUE_ADDRESS,
				  &set->group->addresses[is(type, "ipv6_addr")]) < 0)
		set->group->unsaid = import_text(reader->firewall, "a member of the set %s", name);
	ranges_tidy(&set->group->addresses[is(type, "ipv6_addr")]);
}

static void read_nft_rule(struct nft_reader *reader, const json_t *object)
{
	const char *name = json_text(object, "chain"), *comment = json_text(object, "comment");
	struct import_rule rule = {.states = STATES};
	struct import_chain *chain;
	json_t *statement;
	long long nr;
	size_t i;

	if (!name || !families_of_object(object))
		return;
	reader->table = table_of(reader, object);
	chain = chain_add(reader->firewall, reader->table, name, families_of_object(object));
	nr = reader->text ? ++chain->priority : json_number(object, "handle");
	rule.name = import_text(reader->firewall, "%s-%lld", name, nr);
	rule.place = import_text(reader->firewall, "%s: %s %s, %s %lld", reader->file,
				 reader->table, name, reader->text ? "rule" : "handle", nr);
	rule.comment = comment ? import_text(reader->firewall, "%s", comment) : NULL;
	reader->rule = &rule;
	reader->left_out = false;
	json_array_foreach (json_object_get(object, "expr"), i, statement) {
		const char *key = json_object_iter_key(json_object_iter(statement));

		if (is(key, "vmap"))
			take_map(reader, chain, json_object_get(statement, "vmap"));
		else
			take_statement(reader, key, json_object_get(statement, key ? key : ""));
	}
	if (reader->left_out) {
		remark(reader->firewall, rule.place,
		       "drops: no policy can hand packets to a program");
		rule.verdict = VERDICT_DROP;
	}
	*list_push(&reader->firewall->arena, &chain->rules) = rule;
}

int read_nft_json(struct firewall *firewall, const char *file, const json_t *root, bool text)
{
	static const struct {
		const char *name;
		void (*read)(struct nft_reader *reader, const json_t *object);
	} objects[] = {{"chain", read_nft_chain},
		       {"set", read_nft_set},
		       {"map", read_nft_set},
		       {"rule", read_nft_rule}};
	struct nft_reader reader = {.firewall = firewall, .file = file, .text = text};
	const json_t *list = json_object_get(root, "nftables");
	size_t i;
	json_t *item;

	firewall->families_alone = true;
	if (!json_is_array(list)) {
		complain("%s: this is not the output of `nft -j list ruleset`", file);
		return -EINVAL;
	}
	/* Rules come last, since they name the others. */
	for (size_t kind = 0; kind < ARRAY_SIZE(objects); kind++)
		json_array_foreach (list, i, item)
			if (json_object_get(item, objects[kind].name))
				objects[kind].read(&reader,
						   json_object_get(item, objects[kind].name));
	return 0;
}

/* ---- Text ------------------------------------------------------------------------------------ */

static void write_id_map(const char *file, unsigned int id)
{
	_cleanup_fclose_ FILE *map = fopen(file, "we");

	if (map)
		fprintf(map, "0 %u 1", id);
}

/* nft loads the text in a new network namespace, so the host's rules stay untouched. */
static void run_nft_on_file(const char *file, int out)
{
	unsigned int user = getuid();

	if (unshare(CLONE_NEWNET) < 0) {
		if (unshare(CLONE_NEWUSER | CLONE_NEWNET) < 0)
			_exit(126);
		write_id_map("/proc/self/uid_map", user);
	}
	dup2(out, STDOUT_FILENO);
	execl("/bin/sh", "sh", "-c",
	      "PATH=$PATH:/usr/sbin:/sbin; nft -f \"$1\" && exec nft -j list ruleset", "sh", file,
	      NULL);
	_exit(127);
}

static json_t *translate(const char *file)
{
	_cleanup_close_ int from = -1, to = -1;
	_cleanup_fclose_ FILE *in = NULL;
	json_t *root;
	int ends[2], status;
	pid_t pid;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return NULL;
	from = ends[0];
	to = ends[1];
	pid = fork();
	if (pid == 0)
		run_nft_on_file(file, to);
	close(TAKE_FD(to));
	in = fdopen(from, "r");
	if (in)
		from = -1;
	root = in && pid > 0 ? json_loadf(in, 0, NULL) : NULL;
	if (pid > 0 && waitpid(pid, &status, 0) == pid && WIFEXITED(status) &&
	    WEXITSTATUS(status) == 0)
		return root;
	json_decref(root);
	return NULL;
}

int read_nft(struct firewall *firewall, const char *file)
{
	_cleanup_free_ char *text = NULL;
	_cleanup_json_ json_t *root = NULL;
	size_t nr;
	bool json;

	if (input_read(file, MAX_BYTES, &text, &nr) != EXIT_DONE)
		return -EINVAL;
	json = text[strspn(text, " \t\r\n")] == '{';
	if (!json && strcmp(file, "-") == 0) {
		complain("the standard input can be JSON only, as `nft -j list ruleset` writes it");
		return -EINVAL;
	}
	root = json ? json_loads(text, 0, NULL) : translate(file);
	if (root)
		return read_nft_json(firewall, file, root, !json);
	complain("%s: %s", file,
		 json ? "this is not valid JSON"
		      : "nft (which reads texts for dfwctl) did not accept it; the output of `nft "
			"-j list ruleset` can be imported without nft");
	return -EINVAL;
}
