// SPDX-License-Identifier: GPL-2.0
/* Describes the JSON form of the policy language, as policy/language/json_write.c writes it, in
 * JSON Schema. */
#include <dfw/fields.h>

#include "policy_model.h"

/* These macros expand to JSON, which TEXT_OF() turns into a string. */
/* clang-format off */
#define QUOTED(...)	#__VA_ARGS__
#define TEXT_OF(...)	QUOTED(__VA_ARGS__)

#define STRING		{"type": "string"}
#define INTEGER		{"type": "integer"}
#define BOOLEAN		{"type": "boolean"}
#define NUMBER_OR_TEXT	{"type": ["integer", "string"]}
#define ONE_OF(...)	{"type": "string", "enum": [__VA_ARGS__]}
#define ARRAY(...)	{"type": "array", "items": __VA_ARGS__}
#define MAP(...)	{"type": "object", "additionalProperties": __VA_ARGS__}
#define OBJECT(...)	{"type": "object", "properties": {__VA_ARGS__}}
#define NAMED(...) \
	{"type": "object", "required": ["name"], "properties": {"name": STRING, __VA_ARGS__}}

#define INNER_TAG {"type": "object", "description": "another tag expression"}
#define TAG \
	OBJECT("key": STRING, "value": STRING, "pattern": STRING, "not": INNER_TAG, \
	       "and": ARRAY(INNER_TAG), "or": ARRAY(INNER_TAG))

#define OPERANDS \
	ARRAY(OBJECT("any": BOOLEAN, "any_vport": BOOLEAN, "fqdn": STRING, "address": STRING, \
		     "vport": STRING, "network": STRING, "tag": TAG, "group": STRING, \
		     "not": BOOLEAN))

#define RANGES ARRAY(NUMBER_OR_TEXT)
#define SERVICE_ITEMS \
	ARRAY(OBJECT("any": BOOLEAN, "service": STRING, "protocol": NUMBER_OR_TEXT, \
		     "ports": RANGES, "types": RANGES, "source_ports": RANGES, "helper": STRING))

#define MATCH_FIELD(key, ...) #key: RANGES,
#define RULE \
	NAMED("action": ONE_OF("allow", "drop", "reject", "pass"), \
	      "direction": ONE_OF("in", "out"), \
	      "from": OPERANDS, "to": OPERANDS, "service": SERVICE_ITEMS, \
	      DFW_MATCH_FIELDS(MATCH_FIELD) \
	      "applied_to": OPERANDS, "server_name": BOOLEAN, "log": BOOLEAN, \
	      "stateless": BOOLEAN, "on_change": ONE_OF("revalidate", "keep", "kill"), \
	      "limit": OBJECT("per_second": INTEGER, "per_minute": INTEGER, "per_hour": INTEGER, \
			      "burst": INTEGER, "per_source": BOOLEAN), \
	      "max_flows": INTEGER, "until": STRING, "for": STRING, "schedule": STRING, \
	      "comment": STRING)

#define GROUPS   ARRAY(NAMED("members": OPERANDS))
#define SERVICES ARRAY(NAMED("items": SERVICE_ITEMS))
#define PROFILES \
	ARRAY(NAMED("flags": MAP(BOOLEAN), "limits": MAP(INTEGER), "ethertypes": ARRAY(STRING), \
		    "resync": STRING, "timeouts": MAP(STRING)))
#define TIERS    ARRAY(NAMED("applied_to": OPERANDS, "rules": ARRAY(RULE)))
#define DEFAULT  OBJECT("action": ONE_OF("allow", "drop", "reject"), "log": BOOLEAN)
#define DEFAULTS OBJECT("in": DEFAULT, "out": DEFAULT)
/* clang-format on */

static json_t *encode_document(const void *value)
{
	return value_encode(&type_json, value, NULL);
}

static const char *decode_document(const json_t *json, struct arena *arena, void *value)
{
	return type_json.decode(json, arena, value);
}

static void detach_document(struct arena *arena, void *value)
{
	type_json.detach(arena, value);
}

#define DOCUMENT_DEFINE(name, types, json_schema) \
	const struct value_type type_##name = {   \
		.kind = TYPE_SCALAR,              \
		.size = sizeof(json_t *),         \
		.json_types = (types),            \
		.encode = encode_document,        \
		.decode = decode_document,        \
		.detach = detach_document,        \
		.schema = TEXT_OF(json_schema),   \
	}

DOCUMENT_DEFINE(model_groups, IS_ARRAY, GROUPS);
DOCUMENT_DEFINE(model_services, IS_ARRAY, SERVICES);
DOCUMENT_DEFINE(model_profiles, IS_ARRAY, PROFILES);
DOCUMENT_DEFINE(model_tiers, IS_ARRAY, TIERS);
DOCUMENT_DEFINE(model_defaults, IS_OBJECT, DEFAULTS);
RECORD_DEFINE(policy_model, POLICY_MODEL_FIELDS);
