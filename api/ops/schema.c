// SPDX-License-Identifier: GPL-2.0
/* Describes the table of operations as a JSON schema. */
#include "operation.h"

/* Returns the member `key` of `parent`. A missing one becomes an empty object. */
static json_t *schema_member(json_t *parent, const char *key, size_t length)
{
	if (!json_object_getn(parent, key, length))
		json_object_setn_new(parent, key, length, json_object());
	return json_object_getn(parent, key, length);
}

/* Adds a field to the schema of an object, at the place that its name gives. */
static void describe_field(json_t *object, const struct field *field, bool argument)
{
	static const char *const names[] = {"string", "integer", "number", "boolean",
					    "array",  "object",	 "null"};
	const unsigned int type =
		field->type | (argument && !(field->type & REQUIRED) ? OR_NULL : 0);
	json_t *types = json_array(), *at = object;

	for (const char *name = field->name; *name; name += *name == '.') {
		const size_t length = strcspn(name, ".[");

		at = schema_member(schema_member(at, "properties", strlen("properties")), name,
				   length);
		for (name += length; strncmp(name, "[]", 2) == 0; name += 2)
			at = schema_member(at, "items", strlen("items"));
		name += *name == '[';
	}
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (type & 1U << i)
			json_array_append_new(types, json_string(names[i]));
	json_object_update_new(at,
			       json_pack("{s:o, s:s}", "type", types, "description", field->help));
	if (field->type & REQUIRED)
		json_array_append_new(json_object_get(object, "required"),
				      json_string(field->name));
}

/* Returns the schema of an operation's {"arguments", "result"}. */
static json_t *describe_signature(const struct operation *operation)
{
	const struct signature signature = operation->signature();
	json_t *result = reply_schema(signature.result);

	json_object_set_new(result, "description", json_string(operation_returns(operation)));
	return json_pack("{s:s, s:b, s:{s:o, s:o}}", "description", operation->help, "readOnly",
			 !operation->writes, "properties", "arguments",
			 request_schema(signature.arguments), "result", result);
}

/* Returns the schema of {"arguments", "result"}. Later versions may add members to a result. */
static json_t *describe_operation(const struct operation *operation)
{
	json_t *arguments = json_pack("{s:s, s:[], s:b}", "type", "object", "required",
				      "additionalProperties", false);
	json_t *result =
		json_pack("{s:s, s:s*}", "type", operation->returns_array ? "array" : "object",
			  "description", operation_returns(operation));
	json_t *element =
		operation->returns_array ? schema_member(result, "items", strlen("items")) : result;

	for (size_t i = 0; i < operation->nr_arguments; i++)
		describe_field(arguments, &operation->arguments[i], true);
	for (size_t i = 0; i < operation->nr_result; i++)
		describe_field(element, &operation->result[i], false);
	return json_pack("{s:s, s:b, s:{s:o, s:o}}", "description", operation->help, "readOnly",
			 !operation->writes, "properties", "arguments", arguments, "result",
			 result);
}

void schema_add(json_t *schema, const struct operation *row)
{
	json_object_set_new(json_object_get(schema, "$defs"), row->name,
			    row->signature ? describe_signature(row) : describe_operation(row));
	json_array_append_new(json_object_get(schema, "oneOf"),
			      json_pack("{s:{s:{s:s}}, s:s+}", "properties", "operation", "const",
					row->name, "$ref", "#/$defs/", row->name));
}

json_t *dfw_schema(void)
{
	json_t *schema = json_pack(
		"{s:s, s:s, s:s, s:s, s:[s], s:[], s:{}}", "$schema",
		"https://json-schema.org/draft/2020-12/schema", "title", "dfw " DFW_VERSION,
		"description",
		"A call: the name of an operation, its arguments, and its result as dfw_call() "
		"returns it and `dfwctl -j` prints it.",
		"type", "object", "required", "operation", "oneOf", "$defs");

	for (size_t i = 0; i < nr_operations; i++)
		if (operations[i]->help)
			schema_add(schema, operations[i]);
	return schema;
}
