// SPDX-License-Identifier: GPL-2.0
/* The OpenAPI description, from the table of routes and the table of operations. */
#include <ctype.h>

#include "server/route.h"
#include "server/shapes.h"

#define SCHEMAS "#/components/schemas/"

/* Streaming is described only in prose, since client generators would merge two media types of a
 * response into one union type. */
#define REPLY_HELP                                                                   \
	"The reply. With `Accept: " LINES_TYPE "` it is a stream of lines instead: " \
	"{\"element\": ...} for the elements of a long list, and last {\"reply\": ...}."

/* Returns the JSON schema of an operation's "arguments" or "result". */
static json_t *schema_of_row(const struct operation *row, const char *part)
{
	_cleanup_json_ json_t *all = json_pack("{s:{}, s:[]}", "$defs", "oneOf");

	schema_add(all, row);
	return json_incref(json_object_get(
		json_object_get(json_object_get(json_object_get(all, "$defs"), row->name),
				"properties"),
		part));
}

/* Adds a record's schema to `schemas`, and returns a reference to it. Only request bodies (`sent`)
 * forbid unknown members, since later versions may add members to responses. */
static json_t *refer_to_shape(json_t *schemas, struct api_shape shape, bool sent)
{
	if (!shape.type)
		return NULL;
	if (sent)
		json_object_set_new(schemas, shape.name, request_schema(shape.type));
	else if (!json_object_get(schemas, shape.name))
		json_object_set_new(schemas, shape.name, reply_schema(shape.type));
	return json_pack("{s:s+}", "$ref", SCHEMAS, shape.name);
}

static json_t *described_content(const char *help, const char *type, json_t *schema)
{
	return json_pack("{s:s, s:{s:{s:o}}}", "description", help, "content", type, "schema",
			 schema);
}

/* `in` is "path", "query" or "header". */
static void add_parameter(json_t *method, const char *in, const char *name,
			  const struct value_type *type, const char *help)
{
	json_t *parameter =
		json_pack("{s:s, s:s, s:s, s:b, s:o}", "name", name, "in", in, "description", help,
			  "required", streq(in, "path"), "schema", request_schema(type));

	/* A list is written ?a=1,2. OpenAPI's default is ?a=1&a=2, which the server refuses. */
	if (type_json_types(type) & IS_ARRAY)
		json_object_set_new(parameter, "explode", json_false());
	json_array_append_new(json_object_get(method, "parameters"), parameter);
}

static void add_if_match(json_t *method)
{
	add_parameter(method, "header", "If-Match", &type_string,
		      "the ETag of GET; else status 412");
}

/* Whether a field of struct call_query has a meaning for the operation. */
static bool applies_to_call(const struct record_field *field, const struct operation *row)
{
	if (field->type == &type_page_query)
		return operation_returns_array(row);
	if (streq(field->name, "dry_run"))
		return operation_argument(row, "dry_run");
	if (streq(field->name, "host"))
		return call_takes_host(row);
	return true;
}

/* Adds a parameter for each field. `row` is the operation that the method calls, or NULL. */
static void add_query(json_t *method, const struct value_type *record, const struct operation *row)
{
	for_each_field (field, record) {
		if (row && !applies_to_call(field, row))
			continue;
		if (field->embedded)
			add_query(method, field->type, row);
		else
			add_parameter(method, "query", field_key(field), field->type, field->help);
	}
}

/* Adds a method of a path, and returns it. Takes the references of `path` and `body`. */
static json_t *add_method(json_t *paths, json_t *path, const char *method, const char *id,
			  const char *help, json_t *body)
{
	_cleanup_json_ json_t *key = path;
	json_t *described = json_pack("{s:s, s:s, s:[], s:o*, s:{s:{s:s}, s:{s:s}}}", "operationId",
				      id, "summary", help, "parameters", "requestBody",
				      body ? described_content(help, JSON_TYPE, body) : NULL,
				      "responses", "4XX", "$ref", "#/components/responses/Problem",
				      "5XX", "$ref", "#/components/responses/Problem");
	char lower[8] = "";

	for (size_t i = 0; method[i] && i < sizeof(lower) - 1; i++)
		lower[i] = (char)tolower(method[i]);
	if (!json_object_get(paths, json_string_value(key)))
		json_object_set_new(paths, json_string_value(key), json_object());
	json_object_set_new(json_object_get(paths, json_string_value(key)), lower, described);
	return described;
}

static void describe_call(json_t *paths, const struct api_route *route, const struct operation *row)
{
	json_t *described = add_method(paths, json_sprintf("/operations/%s", row->name), "POST",
				       row->name, row->help, schema_of_row(row, "arguments"));
	json_t *reply = reply_schema(&type_api_reply);

	json_object_set_new(json_object_get(reply, "properties"), "result",
			    schema_of_row(row, "result"));
	json_object_set_new(json_object_get(described, "responses"), "200",
			    described_content(REPLY_HELP, JSON_TYPE, reply));
	add_query(described, route->query, row);
	if (operation_argument(row, "if_match"))
		add_if_match(described);
}

static bool has_dry_run(const struct api_route *route)
{
	return route->query && field_find(route->query, "dry_run");
}

/* Describes the route's 200 response, or returns NULL if it has none. `shape` is a $ref to the
 * response's schema, or NULL. */
static json_t *describe_success(const struct api_route *route, json_t *shape)
{
	if (route->flags & ROUTE_STREAM)
		return described_content("Server-sent events.", EVENTS_TYPE,
					 reply_schema(&type_string));
	if (route->flags & ROUTE_LIST)
		return described_content("A page.", JSON_TYPE,
					 json_pack("{s:s, s:[s, s], s:{s:{s:s, s:O}, s:o}}", "type",
						   "object", "required", "items", "next",
						   "properties", "items", "type", "array", "items",
						   shape, "next",
						   reply_schema(&type_optional_i64)));
	if (has_dry_run(route) && !shape)
		return described_content("The effect of a dry run.", JSON_TYPE,
					 json_pack("{s:s}", "$ref", SCHEMAS "Changed"));
	if (has_dry_run(route) && route->answer.type != &type_api_changed)
		return described_content(
			"The object, or the effect of a dry run.", JSON_TYPE,
			json_pack("{s:[O, {s:s}]}", "anyOf", shape, "$ref", SCHEMAS "Changed"));
	if (shape)
		return described_content("The answer.", JSON_TYPE, json_incref(shape));
	if (streq(route->method, "GET"))
		return described_content("The answer.", JSON_TYPE,
					 json_pack("{s:s}", "type", "object"));
	return NULL;
}

static void describe_answers(json_t *responses, json_t *schemas, const struct api_route *route)
{
	_cleanup_json_ json_t *shape = refer_to_shape(schemas, route->answer, false);
	const bool get = streq(route->method, "GET");
	const bool dry = has_dry_run(route);

	json_object_set_new(responses, "200", describe_success(route, shape));
	if (!shape && !get)
		json_object_set_new(responses, "204", json_pack("{s:s}", "description", "Done."));
	if (shape && dry)
		json_object_set_new(responses, "201",
				    described_content("Created.", JSON_TYPE, json_incref(shape)));
	if (dry)
		json_object_set_new(responses, "202",
				    shape ? described_content("Written, but a host lacks it.",
							      JSON_TYPE, json_incref(shape))
					  : json_pack("{s:s}", "description",
						      "Deleted, but not on all hosts."));
}

static void describe_route(json_t *paths, json_t *schemas, const struct api_route *route)
{
	json_t *described = add_method(paths, json_string(route->path), route->method, route->id,
				       route->help, refer_to_shape(schemas, route->body, true));

	if (strstr(route->path, "{tier}"))
		add_parameter(described, "path", "tier", &type_string, "its tier");
	if (strstr(route->path, "{name}"))
		add_parameter(described, "path", "name", &type_string, "its name");
	if (route->query)
		add_query(described, route->query, NULL);
	if (route->flags & ROUTE_TAGGED)
		add_if_match(described);
	if (route->flags & ROUTE_OPEN)
		json_object_set_new(described, "security", json_array());
	describe_answers(json_object_get(described, "responses"), schemas, route);
}

json_t *openapi_describe(const struct api_route *routes, size_t nr)
{
	json_t *paths = json_object(), *schemas = json_object();
	const struct api_shape problem = {"Problem", &type_api_problem};

	for (const struct api_route *route = routes; route < routes + nr; route++)
		if (route->id)
			describe_route(paths, schemas, route);
		else
			for (size_t i = 0; i < nr_operations; i++)
				if (operations[i]->help)
					describe_call(paths, route, operations[i]);
	return json_pack(
		"{s:s, s:{s:s, s:s, s:s, s:{s:s, s:s}}, s:[{s:s}], s:[{s:[]}, {s:[]}, {s:[]}], "
		"s:o, "
		"s:{s:{s:o}, s:o, s:{s:{s:s, s:s}, s:{s:s, s:s, s:s}, s:{s:s}}}}",
		"openapi", "3.1.0", "info", "title", "dfw", "version", DFW_VERSION, "description",
		"The API of the distributed firewall. See dfw-api(8).", "license", "name",
		"GPL-2.0", "identifier", "GPL-2.0-only", "servers", "url", API_ROOT, "security",
		"token", "session", "certificate", "paths", paths, "components", "responses",
		"Problem",
		described_content("A problem, as in RFC 9457.", PROBLEM_TYPE,
				  refer_to_shape(schemas, problem, false)),
		"schemas", schemas, "securitySchemes", "token", "type", "http", "scheme", "bearer",
		"session", "type", "apiKey", "in", "cookie", "name", SESSION_COOKIE, "certificate",
		"type", "mutualTLS");
}
