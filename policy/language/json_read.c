// SPDX-License-Identifier: GPL-2.0
#include <inttypes.h>
#include <jansson.h>
#include <string.h>

#include "build.h"
#include "json.h"
#include "parser.h"
#include "util.h"

/* jansson does not record the positions of values, so semantic errors name the path:
 * "tiers[0].rules[3].from[1]". */

struct json_reader {
	struct parser *parser;
	const char *file;
};

static struct arena *arena(struct json_reader *reader)
{
	return &reader->parser->policy->arena;
}

/* Returns the place of a nested value. Without memory it returns the parent's place, which is still
 * roughly right. */
static struct place member(struct json_reader *reader, const struct place *place, const char *key)
{
	struct place inner = *place;
	char *path = *place->path ? arena_printf(arena(reader), "%s.%s", place->path, key)
				  : arena_printf(arena(reader), "%s", key);

	if (!path)
		parser_no_memory(reader->parser);
	else
		inner.path = path;
	return inner;
}

static struct place element(struct json_reader *reader, const struct place *place, size_t index)
{
	struct place inner = *place;
	char *path = arena_printf(arena(reader), "%s[%zu]", place->path, index);

	if (!path)
		parser_no_memory(reader->parser);
	else
		inner.path = path;
	return inner;
}

static bool is_a(struct json_reader *reader, const struct place *place, const json_t *json,
		 json_type type)
{
	static const char *const names[] = {
		[JSON_OBJECT] = "an object", [JSON_ARRAY] = "an array",	 [JSON_STRING] = "a string",
		[JSON_INTEGER] = "a number", [JSON_REAL] = "a fraction", [JSON_TRUE] = "true",
		[JSON_FALSE] = "false",	     [JSON_NULL] = "null",
	};

	if (json_typeof(json) == type)
		return true;
	parser_error(reader->parser, place, "this is %s, not %s", names[type],
		     names[json_typeof(json)]);
	return false;
}

/* Reports each key that is not in the NULL-terminated `keys`, and suggests the nearest. */
static void check_keys(struct json_reader *reader, const struct place *place, json_t *object,
		       const char *const *keys)
{
	const char *key;
	json_t *value;

	json_object_foreach (object, key, value) {
		struct suggestion suggestion = {.wanted = key};
		char mean[SUGGESTION_TEXT_LEN];
		const char *const *one = keys;

		while (*one && strcmp(key, *one) != 0)
			one++;
		if (*one)
			continue;
		for (one = keys; *one; one++)
			suggestion_offer(&suggestion, *one);
		parser_error(reader->parser, place, "unknown field '%.80s'%s", key,
			     suggestion_text(&suggestion, mean));
	}
}

#define CHECK_KEYS(reader, place, object, ...) \
	check_keys(reader, place, object, (const char *const[]){__VA_ARGS__, NULL})

/* Returns a copy of the string at `key`, or NULL. A value of another type is reported. */
static const char *string_at(struct json_reader *reader, const struct place *place, json_t *object,
			     const char *key)
{
	json_t *value = json_object_get(object, key);
	struct place inner;
	char *copy;

	if (!value)
		return NULL;
	inner = member(reader, place, key);
	if (!is_a(reader, &inner, value, JSON_STRING))
		return NULL;
	copy = arena_copy(arena(reader), json_string_value(value), json_string_length(value));
	if (!copy)
		return parser_no_memory(reader->parser);
	/* The text form cannot hold control characters either. */
	for (const char *c = copy; *c; c++) {
		if ((unsigned char)*c >= ' ' && *c != 0x7f)
			continue;
		parser_error(reader->parser, &inner, "this has a control character in it");
		return NULL;
	}
	return copy;
}

static const char *required_string_at(struct json_reader *reader, const struct place *place,
				      json_t *object, const char *key)
{
	const char *text = string_at(reader, place, object, key);

	if (!text && !json_object_get(object, key))
		parser_error(reader->parser, place, "'%s' is missing", key);
	return text;
}

static bool true_at(struct json_reader *reader, const struct place *place, json_t *object,
		    const char *key)
{
	json_t *value = json_object_get(object, key);
	struct place inner;

	if (value && !json_is_boolean(value)) {
		inner = member(reader, place, key);
		parser_error(reader->parser, &inner, "this must be true or false");
	}
	return json_is_true(value);
}

/* Returns an integer as decimal text, so that one check serves both forms. NULL on an error. */
static const char *number_text(struct json_reader *reader, const struct place *place,
			       const json_t *value)
{
	char *text;

	if (!is_a(reader, place, value, JSON_INTEGER))
		return NULL;
	text = arena_printf(arena(reader), "%" JSON_INTEGER_FORMAT, json_integer_value(value));
	return text ? text : parser_no_memory(reader->parser);
}

static void number_at(struct json_reader *reader, const struct place *place, json_t *object,
		      const char *key, uint32_t *number)
{
	json_t *value = json_object_get(object, key);
	struct place inner;
	const char *text;

	if (!value)
		return;
	inner = member(reader, place, key);
	text = number_text(reader, &inner, value);
	if (text)
		build_number(reader->parser, &inner, key, text, 1, RULE_MAX_LIMIT, number);
}

/* Returns the value at `key` and its place *inner, or NULL. A value of another type is reported. */
static json_t *value_at(struct json_reader *reader, const struct place *place, json_t *object,
			const char *key, json_type type, struct place *inner)
{
	json_t *value = json_object_get(object, key);

	if (!value)
		return NULL;
	*inner = member(reader, place, key);
	return is_a(reader, inner, value, type) ? value : NULL;
}

/* Like value_at(), for an array that must not be empty. */
static json_t *list_at(struct json_reader *reader, const struct place *place, json_t *object,
		       const char *key, struct place *inner)
{
	json_t *array = value_at(reader, place, object, key, JSON_ARRAY, inner);

	if (array && json_array_size(array) == 0)
		parser_error(reader->parser, inner,
			     "this list is empty, add an item or leave it out");
	return array;
}

/* ---- Groups ---------------------------------------------------------------------------------- */

static struct tag_expr *read_tag(struct json_reader *reader, const struct place *place,
				 json_t *json, unsigned int depth);

static struct tag_expr *read_tags(struct json_reader *reader, const struct place *place,
				  enum tag_operator kind, json_t *array, unsigned int depth)
{
	struct tag_expr *expr = NULL, *child;
	struct place inner;

	if (!is_a(reader, place, array, JSON_ARRAY))
		return NULL;
	if (json_array_size(array) < 2)
		parser_error(reader->parser, place, "this must join two expressions or more");
	for (size_t i = 0; i < json_array_size(array); i++) {
		inner = element(reader, place, i);
		child = read_tag(reader, &inner, json_array_get(array, i), depth);
		if (!child)
			return NULL;
		expr = expr ? build_tag_join(reader->parser, &inner, kind, expr, child) : child;
		if (!expr)
			return NULL;
	}
	return expr;
}

static struct tag_expr *read_tag(struct json_reader *reader, const struct place *place,
				 json_t *json, unsigned int depth)
{
	static const struct {
		const char *key;
		enum tag_operator kind;
	} operators[] = {{"and", TAG_AND}, {"or", TAG_OR}, {"not", TAG_NOT}};
	const char *key, *value;
	struct tag_expr *child;
	struct place inner;

	if (!is_a(reader, place, json, JSON_OBJECT))
		return NULL;
	if (depth > MODEL_MAX_DEPTH) {
		parser_error(reader->parser, place, "a tag expression nests at most %d deep",
			     MODEL_MAX_DEPTH);
		return NULL;
	}
	CHECK_KEYS(reader, place, json, "key", "value", "and", "or", "not");
	for (size_t i = 0; i < ARRAY_SIZE(operators); i++) {
		json_t *operand = json_object_get(json, operators[i].key);

		if (!operand)
			continue;
		inner = member(reader, place, operators[i].key);
		if (json_object_size(json) > 1)
			parser_error(reader->parser, place, "'%s' must be alone in its object",
				     operators[i].key);
		if (operators[i].kind != TAG_NOT)
			return read_tags(reader, &inner, operators[i].kind, operand, depth + 1);
		child = read_tag(reader, &inner, operand, depth + 1);
		return child ? build_tag_not(reader->parser, &inner, child) : NULL;
	}
	key = required_string_at(reader, place, json, "key");
	value = string_at(reader, place, json, "value");
	return key ? build_tag(reader->parser, place, key, value) : NULL;
}

static bool gives_one(const json_t *json, const char *const *fields, size_t nr)
{
	size_t given = 0;

	for (size_t i = 0; i < nr; i++)
		given += json_object_get(json, fields[i]) != NULL;
	return given == 1;
}

static void read_operand(struct json_reader *reader, const struct place *place, json_t *json,
			 bool in_group, struct operand *operand)
{
	static const char *const kinds[] = {"address", "fqdn", "vport",	   "group",
					    "tag",     "any",  "any_vport"};
	const char *text;

	operand->place = *place;
	if (!is_a(reader, place, json, JSON_OBJECT))
		return;
	CHECK_KEYS(reader, place, json, "address", "fqdn", "vport", "group", "tag", "any",
		   "any_vport", "not");
	if (!gives_one(json, kinds, ARRAY_SIZE(kinds))) {
		parser_error(reader->parser, place,
			     "this needs exactly one of address, fqdn, vport, group, tag, any and "
			     "any_vport");
		return;
	}

	operand->negated = true_at(reader, place, json, "not");
	if (json_object_get(json, "address")) {
		text = string_at(reader, place, json, "address");
		if (text)
			build_prefix(reader->parser, place, text, operand);
	} else if (json_object_get(json, "fqdn")) {
		text = string_at(reader, place, json, "fqdn");
		if (text)
			build_fqdn(reader->parser, place, text, operand);
	} else if (json_object_get(json, "vport")) {
		text = string_at(reader, place, json, "vport");
		if (text)
			build_pattern(reader->parser, place, text, operand);
	} else if (json_object_get(json, "group")) {
		operand->kind = OPERAND_GROUP;
		operand->name = string_at(reader, place, json, "group");
		if (!operand->name)
			operand->kind = OPERAND_ANY;
	} else if (json_object_get(json, "tag")) {
		struct place inner = member(reader, place, "tag");

		operand->kind = OPERAND_TAG;
		operand->tag = read_tag(reader, &inner, json_object_get(json, "tag"), 1);
	} else {
		operand->kind = json_object_get(json, "any") ? OPERAND_ANY : OPERAND_ANY_VPORT;
		if (in_group || operand->negated ||
		    !true_at(reader, place, json,
			     operand->kind == OPERAND_ANY ? "any" : "any_vport"))
			parser_error(
				reader->parser, place,
				"any and any_vport must be true, in a rule, and without 'not'");
	}
	if (in_group && operand->negated)
		parser_error(reader->parser, place, "a group cannot have members with 'not'");
}

static void read_operands(struct json_reader *reader, const struct place *place, json_t *object,
			  const char *key, bool in_group, struct operand_list *list)
{
	struct place inner, at;
	json_t *array = value_at(reader, place, object, key, JSON_ARRAY, &inner);

	/* In a rule an empty list would read as any. */
	if (array && json_array_size(array) == 0 && !in_group)
		parser_error(reader->parser, &inner,
			     "this list is empty, add an item or leave it out");
	for (size_t i = 0; array && i < json_array_size(array); i++) {
		struct operand *operand = list_push(arena(reader), list);

		if (!operand) {
			parser_no_memory(reader->parser);
			return;
		}
		at = element(reader, &inner, i);
		read_operand(reader, &at, json_array_get(array, i), in_group, operand);
	}
}

static void read_group(struct json_reader *reader, const struct place *place, json_t *json)
{
	const char *name = required_string_at(reader, place, json, "name");
	struct group *group;

	CHECK_KEYS(reader, place, json, "name", "members");
	group = name ? build_group(reader->parser, place, name) : NULL;
	if (group)
		read_operands(reader, place, json, "members", true, &group->members);
}

/* ---- Services -------------------------------------------------------------------------------- */

/* Reads ports, or the values of `field` if that is not NULL. */
static void read_numbers(struct json_reader *reader, const struct place *place, json_t *object,
			 const char *key, const struct header_field *field, struct range_list *list)
{
	struct place inner, at;
	json_t *array = list_at(reader, place, object, key, &inner);

	for (size_t i = 0; array && i < json_array_size(array); i++) {
		json_t *value = json_array_get(array, i);
		const char *text;

		at = element(reader, &inner, i);
		text = json_is_string(value) ? json_string_value(value)
					     : number_text(reader, &at, value);
		if (text && field)
			build_field(reader->parser, &at, field, text, list);
		else if (text)
			build_ports(reader->parser, &at, text, list);
	}
}

static void read_types(struct json_reader *reader, const struct place *place, json_t *object,
		       uint8_t protocol, struct range_list *types)
{
	struct place inner, at;
	json_t *array = list_at(reader, place, object, "types", &inner);

	for (size_t i = 0; array && i < json_array_size(array); i++) {
		json_t *value = json_array_get(array, i);
		const char *text, *slash;

		at = element(reader, &inner, i);
		text = json_is_string(value) ? json_string_value(value)
					     : number_text(reader, &at, value);
		if (!text)
			continue;
		slash = strchr(text, '/');
		if (slash == text || (slash && !slash[1])) {
			parser_error(reader->parser, &at,
				     "'%.80s' is not a type and code, write for example 3/4", text);
			continue;
		}
		if (slash) {
			text = arena_copy(arena(reader), text, (size_t)(slash - text));
			if (!text) {
				parser_no_memory(reader->parser);
				return;
			}
		}
		build_icmp(reader->parser, &at, protocol, text, slash ? slash + 1 : NULL, types);
	}
}

static void read_protocol(struct json_reader *reader, const struct place *place, json_t *json,
			  struct service_item *item)
{
	json_t *value = json_object_get(json, "protocol");
	struct place inner = member(reader, place, "protocol");
	const char *text = json_is_string(value) ? json_string_value(value)
						 : number_text(reader, &inner, value);

	item->kind = ITEM_PROTOCOL;
	if (!text || !build_protocol(reader->parser, &inner, text, &item->protocol))
		return;
	if (!protocol_has_ports(item->protocol) &&
	    (json_object_get(json, "ports") || json_object_get(json, "source_ports")))
		parser_error(reader->parser, place, "tcp, udp and sctp have ports, not '%.80s'",
			     text);
	else if (!protocol_has_types(item->protocol) && json_object_get(json, "types"))
		parser_error(reader->parser, place, "icmp and icmp6 have types, not '%.80s'", text);
	else if (protocol_has_types(item->protocol))
		read_types(reader, place, json, item->protocol, &item->destinations);
	else
		read_numbers(reader, place, json, "ports", NULL, &item->destinations);
	read_numbers(reader, place, json, "source_ports", NULL, &item->sources);
	if (!json_object_get(json, "helper"))
		return;
	text = string_at(reader, place, json, "helper");
	inner = member(reader, place, "helper");
	if (item->destinations.nr == 0 || !protocol_has_ports(item->protocol))
		parser_error(reader->parser, place, "'helper' goes with 'ports' only");
	else if (text)
		build_helper(reader->parser, &inner, text, item);
}

/* No key of an item may be ignored: an author that writes ports expects no others to be opened. */
static void read_policy_item(struct json_reader *reader, const struct place *place, json_t *json,
			     struct service_item *item)
{
	static const char *const kinds[] = {"protocol", "service", "any"};
	static const char *const of_protocol[] = {"ports", "source_ports", "types", "helper"};

	item->place = *place;
	if (!is_a(reader, place, json, JSON_OBJECT))
		return;
	CHECK_KEYS(reader, place, json, "any", "service", "protocol", "ports", "source_ports",
		   "types", "helper");
	if (!gives_one(json, kinds, ARRAY_SIZE(kinds))) {
		parser_error(reader->parser, place,
			     "this needs exactly one of 'protocol', 'service' and 'any': true");
		return;
	}
	if (json_object_get(json, "protocol")) {
		read_protocol(reader, place, json, item);
		return;
	}
	for (size_t i = 0; i < ARRAY_SIZE(of_protocol); i++)
		if (json_object_get(json, of_protocol[i]))
			parser_error(reader->parser, place, "'%s' goes with 'protocol' only",
				     of_protocol[i]);
	if (json_object_get(json, "service")) {
		item->name = string_at(reader, place, json, "service");
		item->kind = item->name ? ITEM_SERVICE : ITEM_ANY;
	} else if (!true_at(reader, place, json, "any")) {
		parser_error(reader->parser, place,
			     "this needs exactly one of 'protocol', 'service' and 'any': true");
	}
}

static void read_items(struct json_reader *reader, const struct place *place, json_t *object,
		       const char *key, struct item_list *list)
{
	struct place inner, at;
	json_t *array = list_at(reader, place, object, key, &inner);

	for (size_t i = 0; array && i < json_array_size(array); i++) {
		struct service_item *item = list_push(arena(reader), list);

		if (!item) {
			parser_no_memory(reader->parser);
			return;
		}
		at = element(reader, &inner, i);
		read_policy_item(reader, &at, json_array_get(array, i), item);
	}
}

static void read_service(struct json_reader *reader, const struct place *place, json_t *json)
{
	const char *name = required_string_at(reader, place, json, "name");
	struct service *service;

	CHECK_KEYS(reader, place, json, "name", "items");
	service = name ? build_service(reader->parser, place, name) : NULL;
	if (service)
		read_items(reader, place, json, "items", &service->items);
}

/* ---- Tiers, rules, defaults ------------------------------------------------------------------ */

/* Looks up the string at `key` in `words`. Returns its value, or -1. */
static int word_at(struct json_reader *reader, const struct place *place, json_t *object,
		   const char *key, const struct word *words)
{
	const char *text = string_at(reader, place, object, key);
	struct place inner = member(reader, place, key);

	return text ? build_word(reader->parser, &inner, key, words, text) : -1;
}

static void read_limit(struct json_reader *reader, const struct place *place, json_t *json,
		       struct rule *rule)
{
	if (!is_a(reader, place, json, JSON_OBJECT))
		return;
	CHECK_KEYS(reader, place, json, "per_second", "per_minute", "per_hour", "burst",
		   "per_source");
	for (const struct word *unit = limit_unit_words; unit->name; unit++) {
		char key[16];

		snprintf(key, sizeof(key), "per_%s", unit->name);
		if (!json_object_get(json, key))
			continue;
		if (rule->limit_seconds)
			parser_error(reader->parser, place,
				     "only one of 'per_second', 'per_minute' and "
				     "'per_hour' may be given");
		number_at(reader, place, json, key, &rule->limit);
		rule->limit_seconds = (uint32_t)unit->value;
	}
	number_at(reader, place, json, "burst", &rule->burst);
	rule->limit_per_source = true_at(reader, place, json, "per_source");
	if (!rule->limit_seconds)
		parser_error(reader->parser, place,
			     "'per_second', 'per_minute' or 'per_hour' is missing");
}

static void read_times(struct json_reader *reader, const struct place *place, json_t *json,
		       struct rule *rule)
{
	static const struct {
		const char *key;
		bool (*build)(struct parser *parser, const struct place *place, const char *text,
			      struct rule *rule);
	} times[] = {{"until", build_until}, {"for", build_for}, {"schedule", build_schedule}};

	for (size_t i = 0; i < ARRAY_SIZE(times); i++) {
		const char *text = string_at(reader, place, json, times[i].key);
		struct place inner = member(reader, place, times[i].key);

		if (text)
			times[i].build(reader->parser, &inner, text, rule);
	}
}

#define FIELD_KEY(key, ...) #key,

static void read_rule(struct json_reader *reader, const struct place *place, json_t *json,
		      struct tier *tier)
{
	static const struct word directions[] = {{"in", RULE_IN}, {"out", RULE_OUT}, {NULL, 0}};
	struct rule *rule = arena_alloc(arena(reader), sizeof(*rule));
	struct place inner;
	int value;

	if (!rule) {
		parser_no_memory(reader->parser);
		return;
	}
	if (!is_a(reader, place, json, JSON_OBJECT))
		return;
	CHECK_KEYS(reader, place, json, "name", "action", "direction", "from", "to", "service",
		   "applied_to", "log", "stateless", "on_change", "limit", "max_flows", "until",
		   "for", "schedule", DFW_MATCH_FIELDS(FIELD_KEY) "comment");
	rule->place = *place;
	rule->name = required_string_at(reader, place, json, "name");
	if (required_string_at(reader, place, json, "action")) {
		value = word_at(reader, place, json, "action", action_words);
		rule->action = value < 0 ? DFW_ACTION_ALLOW : (enum dfw_action)value;
	}
	value = word_at(reader, place, json, "direction", directions);
	rule->direction = value < 0 ? RULE_BOTH : (enum rule_direction)value;
	value = word_at(reader, place, json, "on_change", on_change_words);
	rule->on_change = value < 0 ? DFW_ON_CHANGE_REVALIDATE : (enum dfw_on_change)value;
	read_operands(reader, place, json, "from", false, &rule->from);
	read_operands(reader, place, json, "to", false, &rule->to);
	read_operands(reader, place, json, "applied_to", false, &rule->applied_to);
	read_items(reader, place, json, "service", &rule->services);
	for (int i = 0; i < DFW_FIELDS; i++)
		read_numbers(reader, place, json, match_fields[i].key, &match_fields[i],
			     &rule->fields[i]);
	rule->log = true_at(reader, place, json, "log");
	rule->stateless = true_at(reader, place, json, "stateless");
	number_at(reader, place, json, "max_flows", &rule->max_flows);
	if (json_object_get(json, "limit")) {
		inner = member(reader, place, "limit");
		read_limit(reader, &inner, json_object_get(json, "limit"), rule);
	}
	rule->comment = string_at(reader, place, json, "comment");
	read_times(reader, place, json, rule);
	if (rule->name)
		build_rule(reader->parser, tier, rule);
}

static void read_tier(struct json_reader *reader, const struct place *place, json_t *json)
{
	const char *name = required_string_at(reader, place, json, "name");
	struct place inner, at;
	struct tier *tier;
	json_t *rules;

	CHECK_KEYS(reader, place, json, "name", "rules");
	tier = name ? build_tier(reader->parser, place, name) : NULL;
	if (!tier)
		return;
	rules = value_at(reader, place, json, "rules", JSON_ARRAY, &inner);
	for (size_t i = 0; rules && i < json_array_size(rules); i++) {
		at = element(reader, &inner, i);
		read_rule(reader, &at, json_array_get(rules, i), tier);
	}
}

static void read_defaults(struct json_reader *reader, const struct place *place, json_t *json)
{
	static const struct {
		const char *key;
		enum dfw_direction direction;
	} directions[] = {{"in", DFW_IN}, {"out", DFW_OUT}};

	CHECK_KEYS(reader, place, json, "in", "out");
	for (size_t i = 0; i < ARRAY_SIZE(directions); i++) {
		json_t *value = json_object_get(json, directions[i].key);
		struct place inner;
		int action;

		if (!value)
			continue;
		inner = member(reader, place, directions[i].key);
		if (!is_a(reader, &inner, value, JSON_OBJECT))
			continue;
		CHECK_KEYS(reader, &inner, value, "action", "log");
		if (!required_string_at(reader, &inner, value, "action"))
			continue;
		action = word_at(reader, &inner, value, "action", action_words);
		if (action >= 0)
			build_default(reader->parser, &inner, directions[i].direction, action,
				      true_at(reader, &inner, value, "log"));
	}
}

/* ---- Profiles -------------------------------------------------------------------------------- */

static void read_ethertypes(struct json_reader *reader, const struct place *place, json_t *json,
			    struct profile *profile)
{
	json_t *array = json_object_get(json, "ethertypes"), *value;
	struct place inner = member(reader, place, "ethertypes"), at;
	size_t i;

	if (!array || !is_a(reader, &inner, array, JSON_ARRAY))
		return;
	profile->ethertypes_given = true;
	json_array_foreach (array, i, value) {
		at = element(reader, &inner, i);
		if (is_a(reader, &at, value, JSON_STRING))
			build_ethertype(reader->parser, &at, profile, json_string_value(value));
	}
}

static void read_profile(struct json_reader *reader, const struct place *place, json_t *json)
{
	const char *name = required_string_at(reader, place, json, "name"), *key, *text;
	struct parser *parser = reader->parser;
	struct profile *profile;
	struct place inner, at;
	json_t *object, *value;

	CHECK_KEYS(reader, place, json, "name", "flags", "limits", "ethertypes", "resync",
		   "timeouts");
	profile = name ? build_profile(parser, place, name) : NULL;
	if (!profile)
		return;
	object = value_at(reader, place, json, "flags", JSON_OBJECT, &inner);
	json_object_foreach (object, key, value)
		build_flag(parser, &inner, profile, key, true_at(reader, &inner, object, key));

	object = value_at(reader, place, json, "limits", JSON_OBJECT, &inner);
	json_object_foreach (object, key, value) {
		int limit = build_word(parser, &inner, "limit", profile_limit_words, key);

		at = member(reader, &inner, key);
		text = number_text(reader, &at, value);
		if (limit >= 0 && text)
			build_limit(parser, &at, profile, (enum profile_limit)limit, text);
	}

	read_ethertypes(reader, place, json, profile);
	text = string_at(reader, place, json, "resync");
	if (text) {
		inner = member(reader, place, "resync");
		build_resync(parser, &inner, profile, text);
	}

	object = value_at(reader, place, json, "timeouts", JSON_OBJECT, &inner);
	json_object_foreach (object, key, value) {
		text = string_at(reader, &inner, object, key);
		if (text) {
			at = member(reader, &inner, key);
			build_timeout(parser, &at, profile, key, text);
		}
	}
}

/* ---- The document ---------------------------------------------------------------------------- */

static void read_each(struct json_reader *reader, const struct place *place, json_t *root,
		      const char *key,
		      void (*read_one)(struct json_reader *reader, const struct place *place,
				       json_t *json))
{
	struct place inner, at;
	json_t *array = value_at(reader, place, root, key, JSON_ARRAY, &inner);

	for (size_t i = 0; array && i < json_array_size(array); i++) {
		at = element(reader, &inner, i);
		if (is_a(reader, &at, json_array_get(array, i), JSON_OBJECT))
			read_one(reader, &at, json_array_get(array, i));
	}
}

/* Sets `place` to the last character read; some errors have no position. The column counts bytes,
 * while jansson's counts characters. */
static void place_syntax_error(struct place *place, const char *text, const json_error_t *error)
{
	size_t end = error->position > 0 ? (size_t)error->position : 0, begin = end;

	/* Step back to just after the character's first byte. */
	while (end && ((unsigned char)text[end - 1] & 0xc0) == 0x80)
		end--;
	while (begin && text[begin - 1] != '\n')
		begin--;
	place->path = NULL;
	place->line = error->line > 0 ? (unsigned int)error->line : 1;
	place->column = end > begin ? (unsigned int)(end - begin) : 1;
}

void json_read(struct parser *parser, const char *file, const char *text, size_t bytes)
{
	struct json_reader reader = {.parser = parser, .file = file};
	struct place place = {.file = file, .path = ""}, inner;
	json_error_t error;
	_cleanup_(cleanup_json) json_t *root =
		json_loadb(text, bytes, JSON_REJECT_DUPLICATES, &error);
	json_t *defaults;

	if (!root) {
		place_syntax_error(&place, text, &error);
		parser->incomplete = true;
		parser_error(parser, &place, "%s", error.text);
		return;
	}
	CHECK_KEYS(&reader, &place, root, "groups", "services", "profiles", "tiers", "defaults");
	read_each(&reader, &place, root, "groups", read_group);
	read_each(&reader, &place, root, "services", read_service);
	read_each(&reader, &place, root, "profiles", read_profile);
	read_each(&reader, &place, root, "tiers", read_tier);
	defaults = value_at(&reader, &place, root, "defaults", JSON_OBJECT, &inner);
	if (defaults)
		read_defaults(&reader, &inner, defaults);
}
