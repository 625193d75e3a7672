// SPDX-License-Identifier: GPL-2.0
/* Describes typed values in JSON Schema (draft 2020-12), which OpenAPI 3.1 uses as well. */
#include "common/encoding/record.h"

enum message_kind { REQUEST, REPLY };

static json_t *describe(const struct value_type *type, enum message_kind kind, bool nullable);

/* Returns the value of the keyword "type" for these bits of enum json_types. */
static json_t *describe_json_types(unsigned int types)
{
	static const char *const names[] = {"string", "integer", "number", "boolean",
					    "array",  "object",	 "null"};
	_cleanup_json_ json_t *list = json_array();

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (types & 1U << i)
			json_array_append_new(list, json_string(names[i]));
	if (json_array_size(list) == 1)
		return json_incref(json_array_get(list, 0));
	return TAKE_PTR(list);
}

static json_t *describe_enum(const struct value_type *type, bool nullable)
{
	json_t *values = json_array();

	for (size_t i = 0; i < type->nr_names; i++)
		if (type->names[i])
			json_array_append_new(values, json_string(type->names[i]));
	if (nullable)
		json_array_append_new(values, json_null());
	return values;
}

/* Whether every message that has the record has this field, whichever role it is for. */
static bool is_always_present(const struct record_field *field, enum message_kind kind)
{
	if (kind == REQUEST)
		return field->required || field->embedded;
	return !field->omit_empty && field->visibility == VISIBLE_TO_TENANT &&
	       (!field->refers_to || field->subject);
}

/* Adds a record's fields to the schema's `properties` and `required`. `required` is NULL within an
 * embedded record that may be missing. */
static void describe_fields(const struct value_type *type, enum message_kind kind,
			    json_t *properties, json_t *required)
{
	for_each_field (field, type) {
		json_t *list = is_always_present(field, kind) ? required : NULL;
		json_t *property;

		if (field->embedded) {
			describe_fields(field->type, kind, properties, list);
			continue;
		}
		/* In a request, null stands for a field that is not given. */
		property = describe(field->type, kind, kind == REQUEST && !field->required);
		json_object_set_new(property, "description", json_string(field->help));
		json_object_set_new(properties, field_key(field), property);
		if (list)
			json_array_append_new(list, json_string(field_key(field)));
	}
}

static void describe_record(const struct value_type *type, enum message_kind kind, json_t *schema)
{
	json_t *properties = json_object();
	json_t *required = json_array();

	describe_fields(type, kind, properties, required);
	json_object_set_new(schema, "properties", properties);
	json_object_set_new(schema, "required", required);
	/* A later version may add fields to a reply. */
	if (kind == REQUEST)
		json_object_set_new(schema, "additionalProperties", json_false());
}

static json_t *describe(const struct value_type *type, enum message_kind kind, bool nullable)
{
	unsigned int types = type_json_types(type);
	json_t *schema;

	if (type->kind == TYPE_OPTIONAL)
		return describe(type->element, kind, true);
	if (type == &type_json)
		return json_object();
	if (nullable)
		types |= OR_NULL;
	schema = json_pack("{s:o}", "type", describe_json_types(types));
	if (type->schema)
		json_object_update_new(schema, json_loads(type->schema, 0, NULL));
	if (type->kind == TYPE_ENUM)
		json_object_set_new(schema, "enum", describe_enum(type, types & OR_NULL));
	if (type->kind == TYPE_RECORD)
		describe_record(type, kind, schema);
	if (type->kind == TYPE_LIST)
		json_object_set_new(schema, "items", describe(type->element, kind, false));
	if (type->kind == TYPE_MAP)
		json_object_set_new(schema, "additionalProperties",
				    describe(type->element, kind, false));
	return schema;
}

json_t *request_schema(const struct value_type *type)
{
	return describe(type, REQUEST, false);
}

json_t *reply_schema(const struct value_type *type)
{
	return describe(type, REPLY, false);
}
