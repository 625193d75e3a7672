// SPDX-License-Identifier: GPL-2.0
/* Defines the types of a policy's JSON form. */
#include "policy/language/json_form.h"
#include "policy/language/words.h"

static json_t *encode_value(const void *value)
{
	const char *text = *(const char *const *)value;
	uint64_t number;

	if (number_parse(string_or(text, ""), UINT32_MAX, &number) == 0)
		return json_integer((json_int_t)number);
	return record_encode(string, &text);
}

static const char *decode_value(const json_t *json, struct arena *arena, void *value)
{
	if (json_is_string(json))
		return type_string.decode(json, arena, value);
	*(const char **)value = arena_printf(arena, "%lld", json_integer_value(json));
	return NULL;
}

static void detach_value(struct arena *arena, void *value)
{
	type_optional_string.detach(arena, value);
}

const struct value_type type_form_value = {
	.kind = TYPE_SCALAR,
	.size = sizeof(const char *),
	.json_types = IS_INTEGER | IS_STRING,
	.encode = encode_value,
	.decode = decode_value,
	.detach = detach_value,
};
LIST_DEFINE(form_value);

static json_t *encode_inner_tag(const void *value)
{
	return value_encode(&type_json, value, NULL);
}

static const char *decode_inner_tag(const json_t *json, struct arena *arena, void *value)
{
	return type_json.decode(json, arena, value);
}

static void detach_inner_tag(struct arena *arena, void *value)
{
	type_json.detach(arena, value);
}

const struct value_type type_form_inner_tag = {
	.kind = TYPE_SCALAR,
	.size = sizeof(json_t *),
	.json_types = IS_OBJECT,
	.encode = encode_inner_tag,
	.decode = decode_inner_tag,
	.detach = detach_inner_tag,
};
LIST_DEFINE(form_inner_tag);

#define MATCH_INDEX(key, ...) INDEX_OF_##key,
enum { DFW_MATCH_FIELDS(MATCH_INDEX) };

#define MATCH_ROW(key, keyword, ...)                                      \
	{.name = #key,                                                    \
	 .type = &type_form_value_list,                                   \
	 .offset = offsetof(struct form_matches, values[INDEX_OF_##key]), \
	 .visibility = VISIBLE_TO_TENANT,                                 \
	 .help = "values or ranges of " keyword "; missing: any",         \
	 .omit_empty = true},

static const struct record_field *fields_of_matches(void)
{
	static const struct record_field fields[] = {DFW_MATCH_FIELDS(MATCH_ROW){}};

	return fields;
}

const struct value_type type_form_matches = {
	.kind = TYPE_RECORD,
	.size = sizeof(struct form_matches),
	.json_types = IS_OBJECT,
	.fields = fields_of_matches,
};

ENUM_DEFINE(form_action, [DFW_ACTION_ALLOW] = "allow", [DFW_ACTION_DROP] = "drop",
	    [DFW_ACTION_REJECT] = "reject", [DFW_ACTION_PASS] = "pass");
ENUM_DEFINE(form_direction, [RULE_IN] = "in", [RULE_OUT] = "out");
ENUM_DEFINE(form_on_change, [DFW_ON_CHANGE_REVALIDATE] = "revalidate",
	    [DFW_ON_CHANGE_KEEP] = "keep", [DFW_ON_CHANGE_KILL] = "kill");
MAP_DEFINE(boolean);
RECORD_DEFINE(form_tag, FORM_TAG_FIELDS);
RECORD_DEFINE(form_operand, FORM_OPERAND_FIELDS);
RECORD_DEFINE(form_item, FORM_ITEM_FIELDS);
RECORD_DEFINE(form_limit, FORM_LIMIT_FIELDS);
RECORD_DEFINE(form_inspect, FORM_INSPECT_FIELDS);
RECORD_DEFINE(form_rule, FORM_RULE_FIELDS);
RECORD_DEFINE(form_assertion, FORM_ASSERTION_FIELDS);
RECORD_DEFINE(form_group, FORM_GROUP_FIELDS);
RECORD_DEFINE(form_service, FORM_SERVICE_FIELDS);
RECORD_DEFINE(form_profile, FORM_PROFILE_FIELDS);
RECORD_DEFINE(form_tier, FORM_TIER_FIELDS);
RECORD_DEFINE(form_default, FORM_DEFAULT_FIELDS);
RECORD_DEFINE(form_defaults, FORM_DEFAULTS_FIELDS);
RECORD_DEFINE(policy_model, POLICY_MODEL_FIELDS);
