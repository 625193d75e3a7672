// SPDX-License-Identifier: GPL-2.0
/* The OpenAPI description, from the table of routes and the table of operations. */
#include <ctype.h>

#include "route.h"

#define SCHEMAS "#/components/schemas/"

static const struct field problem_members[] = {
	{"type", IS_STRING | REQUIRED, "about:blank"},
	{"title", IS_STRING | REQUIRED, "the phrase of the status"},
	{"status", IS_INTEGER | REQUIRED, "the HTTP status"},
	{"detail", IS_STRING | REQUIRED, "the reason"},
	{"errors", IS_ARRAY, "the places, if a text has errors"},
	{"errors[].file", IS_STRING, "a file of the policy"},
	{"errors[].pointer", IS_STRING, "or a member of the body: #/members/2"},
	{"errors[].line", IS_INTEGER, "from 1"},
	{"errors[].column", IS_INTEGER, "from 1, in bytes"},
	{"errors[].text", IS_STRING, "the error, and how to correct it"},
	{"missing", IS_ARRAY, "the hosts that have not answered"},
	{"daemon", IS_STRING, "the daemon that has reported the error"},
};

static const struct field reply_members[] = {
	{"status", IS_INTEGER | REQUIRED, "0; or 4, if the result lacks a host"},
	{"result", IS_OBJECT | REQUIRED, ""},
	{"missing", IS_ARRAY, "the hosts that the result lacks, each {\"host\", \"error\"}"},
	{"next", IS_INTEGER, "with a limit: the offset of the next page; null: this is the last"},
};

static const struct field if_match_header = {"If-Match", 0, "the ETag of GET; else status 412"};

/* Returns the schema of a row's "arguments" or "result". */
static json_t *schema_of_row(const struct operation *row, const char *part)
{
	_cleanup_json_ json_t *all = json_pack("{s:{}, s:[]}", "$defs", "oneOf");

	schema_add(all, row);
	return json_incref(json_object_get(
		json_object_get(json_object_get(json_object_get(all, "$defs"), row->name),
				"properties"),
		part));
}

/* Adds the shape to `schemas`, and returns a reference to it. Later versions may add members to an
 * answer, so only a shape that is `sent` is closed. */
static json_t *refer_to_shape(json_t *schemas, const struct operation *shape, bool sent)
{
	json_t *schema = schema_of_row(shape, "arguments");
	char name[32];

	snprintf(name, sizeof(name), "%c%s", toupper(*shape->name), shape->name + 1);
	if (!sent)
		json_object_del(schema, "additionalProperties");
	if (sent || !json_object_get(schemas, name))
		json_object_set(schemas, name, schema);
	json_decref(schema);
	return json_pack("{s:s+}", "$ref", SCHEMAS, name);
}

static json_t *described_content(const char *help, const char *type, json_t *schema)
{
	return json_pack("{s:s, s:{s:{s:o}}}", "description", help, "content", type, "schema",
			 schema);
}

static void add_parameter(json_t *parameters, const char *in, const struct field *field)
{
	const char *type = field->type & IS_BOOLEAN   ? "boolean"
			   : field->type & IS_INTEGER ? "integer"
						      : "string";

	json_array_append_new(parameters,
			      json_pack("{s:s, s:s, s:s, s:b, s:{s:s}}", "name", field->name, "in",
					in, "description", field->help, "required",
					field->type & REQUIRED, "schema", "type", type));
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
	json_t *reply = schema_of_row(SHAPE("reply", reply_members), "arguments");
	json_t *answer = described_content("The reply.", JSON_TYPE, reply);

	json_object_del(reply, "additionalProperties");
	json_object_set_new(json_object_get(reply, "properties"), "result",
			    schema_of_row(row, "result"));
	json_object_set_new(json_object_get(answer, "content"), LINES_TYPE,
			    json_pack("{s:{s:s}}", "schema", "type", "string"));
	json_object_set_new(json_object_get(described, "responses"), "200", answer);
	for (size_t i = 0; i < route->query->nr_arguments; i++) {
		const struct field *field = &route->query->arguments[i];

		if (field->type & IS_INTEGER		  ? operation_returns_array(row)
		    : strcmp(field->name, "dry_run") == 0 ? !!operation_argument(row, "dry_run")
		    : strcmp(field->name, "host") == 0	  ? call_takes_host(row)
							  : true)
			add_parameter(json_object_get(described, "parameters"), "query", field);
	}
	if (operation_argument(row, "if_match"))
		add_parameter(json_object_get(described, "parameters"), "header", &if_match_header);
}

static void describe_answers(json_t *responses, json_t *schemas, const struct api_route *route)
{
	const bool get = strcmp(route->method, "GET") == 0;
	const bool dry = route->query && operation_argument(route->query, "dry_run");
	_cleanup_json_ json_t *shape =
		route->answer ? refer_to_shape(schemas, route->answer, false) : NULL;
	json_t *usual = NULL;

	if (route->flags & ROUTE_STREAM)
		usual = described_content("Server-sent events.", EVENTS_TYPE,
					  json_pack("{s:s}", "type", "string"));
	else if (route->flags & ROUTE_LIST)
		usual = described_content(
			"A page.", JSON_TYPE,
			json_pack("{s:s, s:[s, s], s:{s:{s:s, s:O}, s:{s:[s, s]}}}", "type",
				  "object", "required", "items", "next", "properties", "items",
				  "type", "array", "items", shape, "next", "type", "integer",
				  "null"));
	else if (dry && route->answer && strcmp(route->answer->name, "changed") != 0)
		usual = described_content(
			"The object, or the effect of a dry run.", JSON_TYPE,
			json_pack("{s:[O, {s:s}]}", "anyOf", shape, "$ref", SCHEMAS "Changed"));
	else if (shape || get || dry)
		usual = described_content("The answer.", JSON_TYPE,
					  shape ? json_incref(shape)
					  : dry ? json_pack("{s:s}", "$ref", SCHEMAS "Changed")
						: json_pack("{s:s}", "type", "object"));
	json_object_set_new(responses, "200", usual);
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
	json_t *described =
		add_method(paths, json_string(route->path), route->method, route->id, route->help,
			   route->body ? refer_to_shape(schemas, route->body, true) : NULL);
	json_t *parameters = json_object_get(described, "parameters");

	if (strstr(route->path, "{tier}"))
		add_parameter(parameters, "path", &(struct field){"tier", REQUIRED, "its tier"});
	if (strstr(route->path, "{name}"))
		add_parameter(parameters, "path", &(struct field){"name", REQUIRED, "its name"});
	for (size_t i = 0; route->query && i < route->query->nr_arguments; i++)
		add_parameter(parameters, "query", &route->query->arguments[i]);
	if (route->flags & ROUTE_TAGGED)
		add_parameter(parameters, "header", &if_match_header);
	if (route->flags & ROUTE_OPEN)
		json_object_set_new(described, "security", json_array());
	describe_answers(json_object_get(described, "responses"), schemas, route);
}

json_t *openapi_describe(const struct api_route *routes, size_t nr)
{
	json_t *paths = json_object(), *schemas = json_object(), *element = NULL;

	for (const struct api_route *route = routes; route < routes + nr; route++)
		if (!route->path)
			element = refer_to_shape(schemas, route->body, true);
		else if (route->id)
			describe_route(paths, schemas, route);
		else
			for (size_t i = 0; i < nr_operations; i++)
				if (operations[i]->help)
					describe_call(paths, route, operations[i]);
	json_object_set_new(
		json_object_get(json_object_get(json_object_get(schemas, "Changes"), "properties"),
				"changes"),
		"items", element);
	return json_pack(
		"{s:s, s:{s:s, s:s, s:s, s:{s:s, s:s}}, s:[{s:s}], s:[{s:[]}, {s:[]}, {s:[]}], "
		"s:o, "
		"s:{s:{s:o}, s:o, s:{s:{s:s, s:s}, s:{s:s, s:s, s:s}, s:{s:s}}}}",
		"openapi", "3.1.0", "info", "title", "dfw", "version", DFW_VERSION, "description",
		"The API of the distributed firewall. See dfw-api(8).", "license", "name",
		"GPL-2.0", "identifier", "GPL-2.0-only", "servers", "url", API_ROOT, "security",
		"token", "session", "certificate", "paths", paths, "components", "responses",
		"Problem",
		described_content(
			"A problem, as in RFC 9457.", PROBLEM_TYPE,
			refer_to_shape(schemas, SHAPE("problem", problem_members), false)),
		"schemas", schemas, "securitySchemes", "token", "type", "http", "scheme", "bearer",
		"session", "type", "apiKey", "in", "cookie", "name", SESSION_COOKIE, "certificate",
		"type", "mutualTLS");
}
