// SPDX-License-Identifier: GPL-2.0
/* Reads a policy in its JSON form. */
#include <jansson.h>
#include <string.h>

#include "policy/language/build.h"
#include "policy/language/parser.h"
#include "common/base/util.h"

/* A value of the document. jansson does not record the positions of values, so semantic errors
 * name the path: "tiers[0].rules[3].from[1]". */
struct value {
	struct parser *parser;
	json_t *json; /* NULL: it is missing */
	struct place place;
};

#define value_error(value, ...) parser_error((value).parser, &(value).place, __VA_ARGS__)

static struct arena *arena_of(struct value value)
{
	return &value.parser->policy->arena;
}

static bool has(struct value object, const char *key)
{
	return json_object_get(object.json, key);
}

/* Returns the path of a value within `outer`. Every value gets one, so this avoids printf(). */
static const char *inner_path(struct value outer, const char *separator, const char *step)
{
	const size_t length = strlen(outer.place.path) + strlen(separator) + strlen(step);
	char *path = arena_alloc(arena_of(outer), length + 1);

	strcpy(stpcpy(stpcpy(path, outer.place.path), separator), step);
	return path;
}

static struct value member(struct value object, const char *key)
{
	struct value inner = {object.parser, json_object_get(object.json, key), object.place};

	if (inner.json)
		inner.place.path = inner_path(object, *object.place.path ? "." : "", key);
	return inner;
}

static struct value element(struct value array, size_t index)
{
	struct value inner = {array.parser, json_array_get(array.json, index), array.place};
	char step[24];

	snprintf(step, sizeof(step), "[%zu]", index);
	inner.place.path = inner_path(array, "", step);
	return inner;
}

/* Whether the value is there and has this type. Another type is reported. */
static bool is_a(struct value value, json_type type)
{
	static const char *const names[] = {
		[JSON_OBJECT] = "an object", [JSON_ARRAY] = "an array",	 [JSON_STRING] = "a string",
		[JSON_INTEGER] = "a number", [JSON_REAL] = "a fraction", [JSON_TRUE] = "true",
		[JSON_FALSE] = "false",	     [JSON_NULL] = "null",
	};

	if (value.json && json_typeof(value.json) != type)
		value_error(value, "this is %s, not %s", names[type],
			    names[json_typeof(value.json)]);
	return value.json && json_typeof(value.json) == type;
}

/* Reports each key that is not in the NULL-terminated `keys`, and suggests the nearest. */
static void check_keys(struct value object, const char *const *keys)
{
	const char *key;
	json_t *value;

	json_object_foreach (object.json, key, value) {
		struct suggestion suggestion = {.wanted = key};
		char mean[SUGGESTION_TEXT_LEN];
		const char *const *one = keys;

		while (*one && strcmp(key, *one) != 0)
			one++;
		if (*one)
			continue;
		for (one = keys; *one; one++)
			suggestion_offer(&suggestion, *one);
		value_error(object, "unknown field '%.80s'%s", key,
			    suggestion_text(&suggestion, mean));
	}
}

#define CHECK_KEYS(object, ...) check_keys(object, (const char *const[]){__VA_ARGS__, NULL})

/* Returns a copy of the string, or NULL if it is missing or wrong. */
static const char *string_of(struct value value)
{
	const char *text = json_string_value(value.json);

	if (!is_a(value, JSON_STRING))
		return NULL;
	/* The text form cannot hold control characters either. */
	for (const char *c = text; *c; c++) {
		if ((unsigned char)*c >= ' ' && *c != 0x7f)
			continue;
		value_error(value, "this has a control character in it");
		return NULL;
	}
	return arena_strdup(arena_of(value), text);
}

static const char *required_string(struct value object, const char *key)
{
	if (!has(object, key))
		value_error(object, "'%s' is missing", key);
	return string_of(member(object, key));
}

static bool true_at(struct value object, const char *key)
{
	struct value value = member(object, key);

	if (value.json && !json_is_boolean(value.json))
		value_error(value, "this must be true or false");
	return json_is_true(value.json);
}

/* Returns an integer as decimal text, so that one check serves both forms, or NULL. */
static const char *number_text(struct value value)
{
	if (!is_a(value, JSON_INTEGER))
		return NULL;
	return arena_printf(arena_of(value), "%" JSON_INTEGER_FORMAT,
			    json_integer_value(value.json));
}

static const char *string_or_number(struct value value)
{
	return json_string_value(value.json) ?: number_text(value);
}

static void number_at(struct value object, const char *key, uint32_t *number)
{
	struct value value = member(object, key);
	const char *text = number_text(value);

	if (text)
		build_number(value.parser, &value.place, key, text, 1, RULE_MAX_LIMIT, number);
}

/* Looks up the string at `key` in `words`. Returns its value, or else `otherwise`. */
static int word_at(struct value object, const char *key, const struct word *words, int otherwise)
{
	struct value value = member(object, key);
	const char *text = string_of(value);
	int word = text ? build_word(value.parser, &value.place, key, words, text) : -1;

	if (word < 0)
		return otherwise;
	return word;
}

/* Returns the size of an array; 0 if it is missing or wrong. */
static size_t array_size(struct value array)
{
	if (!is_a(array, JSON_ARRAY))
		return 0;
	return json_array_size(array.json);
}

/* Like array_size(), for an array that must not be empty. */
static size_t list_size(struct value array)
{
	if (json_is_array(array.json) && json_array_size(array.json) == 0)
		value_error(array, "this list is empty, add an item or leave it out");
	return array_size(array);
}

/* Returns the one of the NULL-terminated `keys` that the object has; NULL: none or several. */
static const char *only_key(struct value object, const char *const *keys)
{
	const char *found = NULL;

	for (; *keys; keys++) {
		if (found && has(object, *keys))
			return NULL;
		if (has(object, *keys))
			found = *keys;
	}
	return found;
}

/* ---- Groups ---------------------------------------------------------------------------------- */

static struct tag_expr *read_tag(struct value tag, unsigned int depth);

static struct tag_expr *read_tags(struct value array, enum tag_operator kind, unsigned int depth)
{
	struct tag_expr *expr = NULL;

	if (!is_a(array, JSON_ARRAY))
		return NULL;
	if (json_array_size(array.json) < 2)
		value_error(array, "this must join two expressions or more");
	for (size_t i = 0; i < json_array_size(array.json); i++) {
		struct value tag = element(array, i);
		struct tag_expr *child = read_tag(tag, depth);

		if (!child)
			return NULL;
		expr = expr ? build_tag_join(tag.parser, &tag.place, kind, expr, child) : child;
	}
	return expr;
}

static struct tag_expr *read_tag_test(struct value tag)
{
	const char *key = required_string(tag, "key");
	const char *pattern = string_of(member(tag, "pattern"));
	const char *value = string_of(member(tag, "value"));
	struct tag_expr *expr;

	if (has(tag, "value") && has(tag, "pattern"))
		value_error(tag, "only one of 'value' and 'pattern' may be given");
	if (!key)
		return NULL;
	if (pattern)
		expr = build_tag_pattern(tag.parser, &tag.place, key, pattern);
	else
		expr = build_tag(tag.parser, &tag.place, key, value);
	if (pattern && !expr->pattern && strpbrk(pattern, "*?"))
		value_error(tag, "a pattern must be letters, digits and . _ - : @ / + "
				 "with * for any letters");
	expr->nocase = true_at(tag, "nocase");
	return expr;
}

static struct tag_expr *read_tag(struct value tag, unsigned int depth)
{
	static const struct word operators[] = {{"and", TAG_AND}, {"or", TAG_OR}, {"not", TAG_NOT}};

	if (!is_a(tag, JSON_OBJECT))
		return NULL;
	if (depth > MODEL_MAX_DEPTH) {
		value_error(tag, "a tag expression nests at most %d deep", MODEL_MAX_DEPTH);
		return NULL;
	}
	CHECK_KEYS(tag, "key", "value", "pattern", "nocase", "and", "or", "not");
	for (size_t i = 0; i < ARRAY_SIZE(operators); i++) {
		struct value operand = member(tag, operators[i].name);
		struct tag_expr *child;

		if (!operand.json)
			continue;
		if (json_object_size(tag.json) > 1)
			value_error(tag, "'%s' must be alone in its object", operators[i].name);
		if (operators[i].value != TAG_NOT)
			return read_tags(operand, (enum tag_operator)operators[i].value, depth + 1);
		child = read_tag(operand, depth + 1);
		if (!child)
			return NULL;
		return build_tag_not(tag.parser, &operand.place, child);
	}
	return read_tag_test(tag);
}

/* Whether `any` or `any-vport` is valid here. `not any-vport` is valid everywhere. */
static bool may_stand_for_all(const struct operand *operand, bool in_group)
{
	if (operand->negated)
		return operand->kind == OPERAND_ANY_VPORT;
	return !in_group;
}

static void read_operand(struct value object, bool in_group, struct operand *operand)
{
	static const char *const kinds[] = {"address", "fqdn",	    "vport",   "group", "tag",
					    "any",     "any_vport", "network", "vm",	NULL};
	const char *kind = only_key(object, kinds), *text;

	operand->place = object.place;
	if (!is_a(object, JSON_OBJECT))
		return;
	CHECK_KEYS(object, "address", "fqdn", "vport", "group", "tag", "any", "any_vport",
		   "network", "vm", "nocase", "not");
	if (!kind) {
		value_error(object, "this needs exactly one of address, fqdn, vport, vm, group, "
				    "tag, network, any and any_vport");
		return;
	}

	operand->negated = true_at(object, "not");
	operand->nocase = true_at(object, "nocase");
	if (operand->nocase && !has(object, "vm"))
		value_error(object, "'nocase' belongs beside 'vm', or beside the key of a tag");
	if (has(object, "tag")) {
		operand->kind = OPERAND_TAG;
		operand->tag = read_tag(member(object, kind), 1);
	} else if (has(object, "any") || has(object, "any_vport")) {
		operand->kind = has(object, "any") ? OPERAND_ANY : OPERAND_ANY_VPORT;
		if (!true_at(object, kind) || !may_stand_for_all(operand, in_group))
			value_error(object,
				    "any and any_vport must be true, in a rule, and without 'not'");
	} else if ((text = string_of(member(object, kind)))) {
		if (has(object, "address")) {
			build_prefix(object.parser, &object.place, text, operand);
		} else if (has(object, "fqdn")) {
			build_fqdn(object.parser, &object.place, text, operand);
		} else if (has(object, "vport")) {
			build_pattern(object.parser, &object.place, text, operand);
		} else if (has(object, "vm")) {
			build_vm(object.parser, &object.place, text, operand);
		} else if (has(object, "network")) {
			build_network(object.parser, &object.place, text, operand);
		} else {
			operand->kind = OPERAND_GROUP;
			operand->name = text;
		}
	}
}

static void read_operands(struct value array, bool in_group, struct operand_list *list)
{
	/* A rule must not have an empty list, which would mean `any`. */
	for (size_t i = 0, nr = in_group ? array_size(array) : list_size(array); i < nr; i++)
		read_operand(element(array, i), in_group, list_push(arena_of(array), list));
}

static void read_group(struct value object, const char *name)
{
	struct operand_list members = {};
	struct group *group;

	CHECK_KEYS(object, "name", "members");
	if (!name)
		return;
	group = build_group(object.parser, &object.place, name);
	read_operands(member(object, "members"), true, &members);
	build_members(object.parser, group, members);
}

/* ---- Services -------------------------------------------------------------------------------- */

/* Reads ports, or the values of `field` if that is not NULL. */
static void read_numbers(struct value array, const struct header_field *field,
			 struct range_list *list)
{
	for (size_t i = 0, nr = list_size(array); i < nr; i++) {
		struct value value = element(array, i);
		const char *text = string_or_number(value);

		if (text && field)
			build_field(value.parser, &value.place, field, text, list);
		else if (text)
			build_ports(value.parser, &value.place, text, list);
	}
}

static void read_types(struct value array, uint8_t protocol, struct range_list *types)
{
	for (size_t i = 0, nr = list_size(array); i < nr; i++) {
		struct value value = element(array, i);
		const char *text = string_or_number(value),
			   *slash = text ? strchr(text, '/') : NULL;

		if (slash && (slash == text || !slash[1]))
			value_error(value, "'%.80s' is not a type and code, write for example 3/4",
				    text);
		else if (text)
			build_icmp(value.parser, &value.place, protocol,
				   arena_copy(arena_of(value), text, strcspn(text, "/")),
				   slash ? slash + 1 : NULL, types);
	}
}

static void read_protocol(struct value object, struct service_item *item)
{
	struct value protocol = member(object, "protocol"), helper = member(object, "helper");
	const char *text = string_or_number(protocol);

	item->kind = ITEM_PROTOCOL;
	if (!text || !build_protocol(object.parser, &protocol.place, text, &item->protocol))
		return;
	if (!protocol_has_ports(item->protocol) &&
	    (has(object, "ports") || has(object, "source_ports")))
		value_error(object, "tcp, udp and sctp have ports, not '%.80s'", text);
	else if (!protocol_has_types(item->protocol) && has(object, "types"))
		value_error(object, "icmp and icmp6 have types, not '%.80s'", text);
	else if (protocol_has_types(item->protocol))
		read_types(member(object, "types"), item->protocol, &item->destinations);
	else
		read_numbers(member(object, "ports"), NULL, &item->destinations);
	read_numbers(member(object, "source_ports"), NULL, &item->sources);
	text = string_of(helper);
	if (helper.json && (item->destinations.nr == 0 || !protocol_has_ports(item->protocol)))
		value_error(object, "'helper' goes with 'ports' only");
	else if (text)
		build_helper(object.parser, &helper.place, text, item);
}

/* Reads one item of a service. A key that does not apply is an error: ignoring "ports", for
 * example, would open more ports than the author meant. */
static void read_policy_item(struct value object, struct service_item *item)
{
	static const char *const kinds[] = {"protocol", "service", "any", NULL};
	static const char *const of_protocol[] = {"ports", "source_ports", "types", "helper"};
	const char *kind = only_key(object, kinds);

	item->place = object.place;
	if (!is_a(object, JSON_OBJECT))
		return;
	CHECK_KEYS(object, "any", "service", "protocol", "ports", "source_ports", "types",
		   "helper");
	if (kind && has(object, "protocol")) {
		read_protocol(object, item);
		return;
	}
	for (size_t i = 0; kind && i < ARRAY_SIZE(of_protocol); i++)
		if (has(object, of_protocol[i]))
			value_error(object, "'%s' goes with 'protocol' only", of_protocol[i]);
	if (kind && has(object, "service")) {
		item->name = string_of(member(object, "service"));
		item->kind = item->name ? ITEM_SERVICE : ITEM_ANY;
	} else if (!kind || !true_at(object, "any")) {
		value_error(object,
			    "this needs exactly one of 'protocol', 'service' and 'any': true");
	}
}

static void read_items(struct value array, struct item_list *list)
{
	for (size_t i = 0, nr = list_size(array); i < nr; i++)
		read_policy_item(element(array, i), list_push(arena_of(array), list));
}

static void read_service(struct value object, const char *name)
{
	CHECK_KEYS(object, "name", "items");
	if (name)
		read_items(member(object, "items"),
			   &build_service(object.parser, &object.place, name)->items);
}

/* ---- Tiers, rules, defaults ------------------------------------------------------------------ */

static void read_limit(struct value limit, struct rule *rule)
{
	if (!is_a(limit, JSON_OBJECT))
		return;
	CHECK_KEYS(limit, "per_second", "per_minute", "per_hour", "burst", "per_source");
	for (const struct word *unit = limit_unit_words; unit->name; unit++) {
		char key[16];

		snprintf(key, sizeof(key), "per_%s", unit->name);
		if (!has(limit, key))
			continue;
		if (rule->limit_seconds)
			value_error(limit, "only one of 'per_second', 'per_minute' and "
					   "'per_hour' may be given");
		number_at(limit, key, &rule->limit);
		rule->limit_seconds = (uint32_t)unit->value;
	}
	number_at(limit, "burst", &rule->burst);
	rule->limit_per_source = true_at(limit, "per_source");
	if (!rule->limit_seconds)
		value_error(limit, "'per_second', 'per_minute' or 'per_hour' is missing");
}

static void read_rule_text(struct value value, typeof(build_until) *build, struct rule *rule)
{
	const char *text = string_of(value);

	if (text)
		build(value.parser, &value.place, text, rule);
}

static void read_inspect(struct value inspect, struct rule *rule)
{
	const struct value first = member(inspect, "first");
	const char *size = string_or_number(first);

	if (!is_a(inspect, JSON_OBJECT))
		return;
	CHECK_KEYS(inspect, "name", "first", "fail");
	if (required_string(inspect, "name"))
		read_rule_text(member(inspect, "name"), build_inspector, rule);
	if (size)
		build_first(first.parser, &first.place, size, rule);
	rule->fail_open = word_at(inspect, "fail", fail_words, false);
}

static void read_compared_keys(struct value array, const struct rule *rule, struct tag_keys *keys)
{
	for (size_t i = 0, nr = list_size(array); i < nr; i++) {
		const struct value value = element(array, i);
		const char *key = string_of(value);

		if (key)
			build_compared_key(value.parser, &value.place, key, rule, keys);
	}
}

#define FIELD_KEY(key, ...) #key,

static void read_clauses(struct value object, struct rule *rule)
{
	static const struct word directions[] = {{"in", RULE_IN}, {"out", RULE_OUT}, {NULL, 0}};

	rule->place = object.place;
	if (required_string(object, "action"))
		rule->action = word_at(object, "action", action_words, DFW_ACTION_ALLOW);
	rule->direction = word_at(object, "direction", directions, RULE_BOTH);
	rule->on_change = word_at(object, "on_change", on_change_words, DFW_ON_CHANGE_REVALIDATE);
	read_operands(member(object, "from"), false, &rule->from);
	read_operands(member(object, "to"), false, &rule->to);
	read_compared_keys(member(object, "same"), rule, &rule->same);
	read_compared_keys(member(object, "different"), rule, &rule->different);
	read_operands(member(object, "applied_to"), false, &rule->applied_to);
	read_items(member(object, "service"), &rule->services);
	for (int i = 0; i < DFW_FIELDS; i++)
		read_numbers(member(object, match_fields[i].key), &match_fields[i],
			     &rule->fields[i]);
	rule->log = true_at(object, "log");
	rule->stateless = true_at(object, "stateless");
	rule->disabled = true_at(object, "disabled");
	rule->server_name = true_at(object, "server_name");
	rule->private_addresses = true_at(object, "private_addresses");
	number_at(object, "max_flows", &rule->max_flows);
	read_limit(member(object, "limit"), rule);
	read_rule_text(member(object, "mirror"), build_mirror, rule);
	read_inspect(member(object, "inspect"), rule);
	rule->comment = string_of(member(object, "comment"));
	read_rule_text(member(object, "until"), build_until, rule);
	read_rule_text(member(object, "for"), build_for, rule);
	read_rule_text(member(object, "schedule"), build_schedule, rule);
}

static void read_assertion(struct value object)
{
	struct rule *assertion = arena_alloc(arena_of(object), sizeof(*assertion));

	if (!is_a(object, JSON_OBJECT))
		return;
	CHECK_KEYS(object, "action", "direction", "from", "to", "same", "different", "service",
		   DFW_MATCH_FIELDS(FIELD_KEY) "comment");
	read_clauses(object, assertion);
	build_assertion(object.parser, assertion);
}

static void read_rule(struct value object, struct tier *tier)
{
	struct rule *rule = arena_alloc(arena_of(object), sizeof(*rule));

	if (!is_a(object, JSON_OBJECT))
		return;
	CHECK_KEYS(object, "name", "action", "direction", "from", "to", "same", "different",
		   "service", "applied_to", "log", "stateless", "disabled", "server_name",
		   "private_addresses", "on_change", "limit", "max_flows", "mirror", "inspect",
		   "until", "for", "schedule", DFW_MATCH_FIELDS(FIELD_KEY) "comment");
	rule->name = required_string(object, "name");
	read_clauses(object, rule);
	if (rule->name)
		build_rule(object.parser, tier, rule);
}

static void read_tier(struct value object, const char *name)
{
	struct value rules = member(object, "rules");
	struct tier *tier;

	CHECK_KEYS(object, "name", "delegated", "applied_to", "rules");
	if (!name)
		return;
	tier = build_tier(object.parser, &object.place, name);
	read_operands(member(object, "applied_to"), false, &tier->applied_to);
	tier->delegated = true_at(object, "delegated");
	for (size_t i = 0, nr = array_size(rules); i < nr; i++)
		read_rule(element(rules, i), tier);
}

static void read_default(struct value object, enum dfw_direction direction)
{
	int action;

	if (!is_a(object, JSON_OBJECT))
		return;
	CHECK_KEYS(object, "action", "log");
	if (required_string(object, "action"))
		action = word_at(object, "action", action_words, -1);
	else
		action = -1;
	if (action >= 0)
		build_default(object.parser, &object.place, direction, action,
			      true_at(object, "log"));
}

/* ---- Profiles -------------------------------------------------------------------------------- */

/* Returns an object's JSON; NULL if it is missing or wrong. */
static json_t *settings_of(struct value object)
{
	if (!is_a(object, JSON_OBJECT))
		return NULL;
	return object.json;
}

static void read_profile(struct value object, const char *name)
{
	struct parser *parser = object.parser;
	struct profile *profile;
	const char *key, *text;
	struct value part, one;
	json_t *settings, *json;

	CHECK_KEYS(object, "name", "flags", "limits", "ethertypes", "resync", "timeouts");
	if (!name)
		return;
	profile = build_profile(parser, &object.place, name);
	part = member(object, "flags");
	settings = settings_of(part);
	json_object_foreach (settings, key, json)
		build_flag(parser, &part.place, profile, key, true_at(part, key));

	part = member(object, "limits");
	settings = settings_of(part);
	json_object_foreach (settings, key, json) {
		const int limit =
			build_word(parser, &part.place, "limit", profile_limit_words, key);

		one = member(part, key);
		text = number_text(one);
		if (limit >= 0 && text)
			build_limit(parser, &one.place, profile, (enum profile_limit)limit, text);
	}

	part = member(object, "ethertypes");
	profile->ethertypes_given = json_is_array(part.json);
	for (size_t i = 0, nr = array_size(part); i < nr; i++) {
		one = element(part, i);
		if (is_a(one, JSON_STRING))
			build_ethertype(parser, &one.place, profile, json_string_value(one.json));
	}

	one = member(object, "resync");
	text = string_of(one);
	if (text)
		build_resync(parser, &one.place, profile, text);

	part = member(object, "timeouts");
	settings = settings_of(part);
	json_object_foreach (settings, key, json) {
		one = member(part, key);
		text = string_of(one);
		if (text)
			build_timeout(parser, &one.place, profile, key, text);
	}
}

/* ---- The document ---------------------------------------------------------------------------- */

/* Calls `read_one` for each definition in the array, with a NULL `name` if that is missing or
 * invalid. */
static void read_each(struct value array, void (*read_one)(struct value object, const char *name))
{
	for (size_t i = 0, nr = array_size(array); i < nr; i++) {
		struct value object = element(array, i);

		if (is_a(object, JSON_OBJECT))
			read_one(object, required_string(object, "name"));
	}
}

static int read_document(void *data)
{
	const struct value root = *(const struct value *)data, defaults = member(root, "defaults");

	CHECK_KEYS(root, "groups", "services", "profiles", "tiers", "defaults", "assertions");
	read_each(member(root, "groups"), read_group);
	read_each(member(root, "services"), read_service);
	read_each(member(root, "profiles"), read_profile);
	read_each(member(root, "tiers"), read_tier);
	for (size_t i = 0, nr = array_size(member(root, "assertions")); i < nr; i++)
		read_assertion(element(member(root, "assertions"), i));
	if (is_a(defaults, JSON_OBJECT)) {
		CHECK_KEYS(defaults, "in", "out");
		read_default(member(defaults, "in"), DFW_IN);
		read_default(member(defaults, "out"), DFW_OUT);
	}
	return 0;
}

/* Sets `place` to the last character read; some errors have no position. The column counts bytes,
 * while jansson's counts characters. */
static void place_syntax_error(struct place *place, const char *text, const json_error_t *error)
{
	size_t end = (size_t)MAX(error->position, 0), begin = end;

	/* Step back to just after the character's first byte. */
	while (end && ((unsigned char)text[end - 1] & 0xc0) == 0x80)
		end--;
	while (begin && text[begin - 1] != '\n')
		begin--;
	place->path = NULL;
	place->line = (unsigned int)MAX(error->line, 1);
	place->column = end > begin ? (unsigned int)(end - begin) : 1;
}

void json_read(struct parser *parser, const char *file, const char *text, size_t bytes)
{
	json_error_t error;
	struct value root = {parser,
			     json_loadb(text, bytes, JSON_REJECT_DUPLICATES, &error),
			     {.file = file, .path = ""}};
	int r;

	if (!root.json) {
		place_syntax_error(&root.place, text, &error);
		parser->incomplete = true;
		value_error(root, "%s", error.text);
		return;
	}
	r = arena_try(read_document, &root);
	json_decref(root.json);
	if (r < 0)
		out_of_memory();
}
