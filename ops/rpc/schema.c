// SPDX-License-Identifier: GPL-2.0
/* Describes the table of operations as a JSON schema. */
#include "ops/rpc/operation.h"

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

void schema_add(json_t *schema, const struct operation *row)
{
	json_object_set_new(json_object_get(schema, "$defs"), row->name, describe_signature(row));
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
