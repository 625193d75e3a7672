// SPDX-License-Identifier: GPL-2.0
/* The paths of the API, and the checks that every request passes. */
#include "api/ops/policy.h"
#include "api/model/vport.h"
#include "calls.h"
#include "files.h"
#include "objects.h"
#include "route.h"
#include "routes.h"

#define LOGIN_BYTES  1024
#define LESSER_BYTES (2 << 20) /* the body of a viewer or an editor; parsed, it grows 50-fold */
#define CONTENT_POLICY                                                              \
	"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " \
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

/* ---- The table ------------------------------------------------------------------------------- */

/* clang-format off */
#define NAME_MEMBER {"name", IS_STRING | REQUIRED, "its name"}
#define DRY_RUN     {"dry_run", IS_BOOLEAN, "change nothing, and tell the effect"}
#define POSITION \
	{"before", IS_STRING, "put it before the one of this name"}, \
	{"after", IS_STRING, "put it after the one of this name"}, \
	{"first", IS_BOOLEAN, "put it first"}
#define JSON_TYPE_TEXT IS_STRING
#define JSON_TYPE_LIST IS_ARRAY
#define JSON_TYPE_SET  IS_ARRAY
#define JSON_TYPE_TAGS IS_OBJECT
#define VPORT_MEMBER(F, shape, kind, member, role, wire, label, option, argument, completion, \
		     required, help) \
	{#member, JSON_TYPE_##shape, help},

static const struct field rule_members[] = {
	NAME_MEMBER,
	{"tier", IS_STRING | REQUIRED, "its tier; rules outside of tiers are in \"default\""},
	{"text", IS_STRING | REQUIRED, "the rule in the policy language, without its name"},
};
static const struct field group_members[] = {
	NAME_MEMBER,
	{"members", IS_ARRAY | REQUIRED, "each a text in the policy language: \"tag app=web\""},
};
static const struct field service_members[] = {
	NAME_MEMBER,
	{"items", IS_ARRAY | REQUIRED, "each a text in the policy language: \"tcp 80, 443\""},
};
static const struct field tier_members[] = {
	NAME_MEMBER,
	{"applied_to", IS_STRING, "the vports that it is confined to, in the policy language"},
};
static const struct field vport_members[] = {
	NAME_MEMBER,
	VPORT_FIELDS(VPORT_MEMBER, )
};
static const struct field policy_members[] = {
	{"main", IS_STRING | REQUIRED, "the name of the main file"},
	{"files", IS_ARRAY | REQUIRED, "all files, each {\"name\", \"text\"}"},
};
static const struct field change_members[] = {
	{"kind", IS_STRING | REQUIRED, "rule, group, service or tier"},
	{"name", IS_STRING, "the object to replace or delete; without it, a new one is made"},
	{"object", IS_OBJECT, "as for PUT; without it, the named one is deleted"},
	{"if_match", IS_STRING, "the ETag that the named object must have"},
	POSITION,
};
static const struct field changes_members[] = {
	{"changes", IS_ARRAY | REQUIRED, "each a Change; the policy must be valid after each"},
};
static const struct field changed_members[] = {
	{"changed", IS_BOOLEAN | REQUIRED, "false: all was like this already"},
	{"generation", IS_INTEGER, "the generation that has the changes"},
	{"dry_run", IS_BOOLEAN, "true: nothing was changed"},
	{"diff", IS_OBJECT, "after a dry run: the result of policy-diff"},
	{"policy", IS_OBJECT, "after a dry run: the texts that would be applied"},
	{"result", IS_OBJECT, "the result of policy-edit"},
};
static const struct field login_members[] = {
	{"token", IS_STRING | REQUIRED, "from `dfwctl token add`"},
};
static const struct field user_members[] = {
	{"name", IS_STRING | REQUIRED, "the user's name in the audit log"},
	{"role", IS_STRING | REQUIRED, "viewer, editor or operator"},
	{"tiers", IS_ARRAY, "the tiers of an editor"},
	{"networks", IS_ARRAY, "the networks of an editor"},
	{"operations", IS_ARRAY | REQUIRED, "the operations that the user may call"},
};

#define WRITE_ARGUMENTS \
	{"comment", IS_STRING, "the reason, for the history"}, \
	{"confirm_s", IS_INTEGER, "roll back after so many seconds unless it is confirmed"}, \
	{"wait_ms", IS_INTEGER, "wait so long until every active host enforces the policy"}

static const struct field page_query[] = {PAGE_PARAMETERS};
static const struct field policy_query[] = {DRY_RUN, FORCE_ARGUMENT, WRITE_ARGUMENTS};
static const struct field ordered_query[] = {DRY_RUN, FORCE_ARGUMENT, WRITE_ARGUMENTS, POSITION};
static const struct field vport_query[] = {
	DRY_RUN,
	FORCE_ARGUMENT,
	{"host", IS_STRING, "the host of a new vport (that of the server)"},
};
static const struct field call_query[] = {
	{"host", IS_STRING, "ask only this host"},
	{"local", IS_BOOLEAN, "ask only the server's host"},
	DRY_RUN,
	PAGE_PARAMETERS,
};

#define ITEM_ROUTES(path, id, word, fields, parameters, k) \
	{"GET", path, "get-" id, "read a " word, objects_get, \
	 .answer = SHAPE(word, fields), .kind = k}, \
	{"PUT", path, "put-" id, "replace or create a " word, objects_write, \
	 SHAPE("", parameters), SHAPE(word, fields), SHAPE(word, fields), ROUTE_TAGGED, k}, \
	{"DELETE", path, "delete-" id, "delete a " word, objects_write, \
	 SHAPE("", parameters), .flags = ROUTE_TAGGED, .kind = k}
#define OBJECT_ROUTES(word, fields, parameters, k) \
	{"GET", "/" word "s", "list-" word "s", "list the " word "s", objects_list, \
	 SHAPE("", page_query), NULL, SHAPE(word, fields), ROUTE_LIST, k}, \
	{"POST", "/" word "s", "create-" word, "create a " word, objects_write, \
	 SHAPE("", parameters), SHAPE(word, fields), SHAPE(word, fields), 0, k}, \
	ITEM_ROUTES("/" word "s/{name}", word, word, fields, parameters, k)

static void api_description(const struct api_request *request);
static void api_changes(const struct api_request *request);
extern const struct operation operation_watch;

static const struct api_route api_routes[] = {
	{"POST", "/operations/{name}", NULL, NULL, api_operation, SHAPE("", call_query),
	 .flags = ROUTE_TAGGED},
	{"GET", "/events", "events", "events as they come", api_events, &operation_watch,
	 .flags = ROUTE_LINK | ROUTE_STREAM},
	{"POST", "/login", "login", "begin a session, and set its cookie", api_login,
	 NULL, SHAPE("login", login_members), SHAPE("user", user_members), .flags = ROUTE_OPEN},
	{"POST", "/logout", "logout", "end the session", .serve = api_logout},
	{"GET", "/me", "me", "the user that asks", api_me,
	 .answer = SHAPE("user", user_members)},
	{"GET", "/openapi.json", "openapi", "this description", api_description,
	 .flags = ROUTE_LINK},
	{"GET", "/policy", "get-policy", "read the policy's texts", objects_get,
	 .answer = SHAPE("policy", policy_members), .kind = OBJECT_POLICY},
	{"PUT", "/policy", "put-policy", "replace the policy's texts", objects_write,
	 SHAPE("", policy_query), SHAPE("policy", policy_members), SHAPE("policy", policy_members),
	 ROUTE_TAGGED, OBJECT_POLICY},
	{"POST", "/changes", "changes", "change several objects in one generation", api_changes,
	 SHAPE("", policy_query), SHAPE("changes", changes_members),
	 SHAPE("changed", changed_members), .flags = ROUTE_TAGGED},
	OBJECT_ROUTES("rule", rule_members, ordered_query, OBJECT_RULE),
	ITEM_ROUTES("/rules/{tier}/{name}", "rule-of-tier", "rule", rule_members, ordered_query,
		    OBJECT_RULE),
	OBJECT_ROUTES("group", group_members, policy_query, OBJECT_GROUP),
	OBJECT_ROUTES("service", service_members, policy_query, OBJECT_SERVICE),
	OBJECT_ROUTES("tier", tier_members, ordered_query, OBJECT_TIER),
	OBJECT_ROUTES("vport", vport_members, vport_query, OBJECT_VPORT),
	/* Without a path, only for the description. */
	{.body = SHAPE("change", change_members)},
};
/* clang-format on */

#define NR_PATHS (ARRAY_SIZE(api_routes) - 1)

static void api_description(const struct api_request *request)
{
	answer_json(request->http, 200, openapi_describe(api_routes, ARRAY_SIZE(api_routes)));
}

/* Returns the route that creates an object of this kind, or NULL. */
static const struct api_route *route_of_kind(const char *word)
{
	for (size_t i = 0; i < NR_PATHS; i++)
		if (api_routes[i].serve == objects_write && api_routes[i].kind < OBJECT_POLICY &&
		    api_routes[i].body && strcmp(api_routes[i].body->name, word) == 0)
			return &api_routes[i];
	return NULL;
}

/* Checks the form of each change, and replaces its "kind" by the number. */
static void api_changes(const struct api_request *request)
{
	const json_t *changes = json_object_get(request->body, "changes");
	json_t *change;
	size_t i;

	json_array_foreach (changes, i, change) {
		const struct api_route *route = route_of_kind(json_text_or(change, "kind", ""));
		const json_t *object = json_object_get(change, "object");
		int r = operation_check(api_routes[NR_PATHS].body, change);

		if (r == 0 && !route)
			r = fail(
				-EINVAL,
				"the kind must be rule, group, service or tier; a generation holds "
				"no vports, and the operation vport-apply changes several");
		else if (r == 0 && (object || !json_text(change, "name")))
			r = operation_check(route->body, object);
		if (r < 0 || !route) {
			answer_problem(request->http, 422, "changes[%zu]: %s", i, failure_text(r));
			return;
		}
		json_object_set_new(change, "kind", json_integer(route->kind));
	}
	objects_change(request);
}

/* ---- Dispatch -------------------------------------------------------------------------------- */

static bool is_api_path(const char *path)
{
	return strncmp(path, "/api/", 5) == 0;
}

/* Returns the part of the path that stands for the route's braces, or NULL if it does not match. */
static const char *match_route(const struct api_route *route, const char *path)
{
	const size_t fixed = strcspn(route->path, "{");

	if (strncmp(path, API_ROOT, strlen(API_ROOT)) != 0)
		return NULL;
	path += strlen(API_ROOT);
	return strncmp(path, route->path, fixed) == 0 && !path[fixed] == !route->path[fixed]
		       ? path + fixed
		       : NULL;
}

static const struct api_route *find_route(const struct http_exchange *http)
{
	for (size_t i = 0; i < NR_PATHS; i++)
		if (strcmp(api_routes[i].method, http->method) == 0 &&
		    match_route(&api_routes[i], http->path))
			return &api_routes[i];
	return NULL;
}

static void answer_no_route(struct http_exchange *http)
{
	char methods[64] = "";

	for (size_t i = 0; i < NR_PATHS; i++) {
		const size_t used = strlen(methods);

		if (match_route(&api_routes[i], http->path) &&
		    !strstr(methods, api_routes[i].method))
			snprintf(methods + used, sizeof(methods) - used, "%s%s", used ? ", " : "",
				 api_routes[i].method);
	}
	if (*methods || !is_api_path(http->path)) {
		http_set(http, "Allow", *methods ? methods : "GET");
		answer_problem(http, 405, "this path takes only %s", *methods ? methods : "GET");
	} else {
		answer_problem(http, 404, "there is no such path; see " API_ROOT "/openapi.json");
	}
}

/*
 * A browser sends cookies, certificates and a proxy's login unasked, also for another site's page.
 * Such a page cannot set a header or send JSON without a preflight request, which is never granted.
 */
static bool may_be_forged(const struct http_exchange *http, const json_t *credentials,
			  unsigned int flags)
{
	const char *site = http_header(http, "Sec-Fetch-Site") ?: "none";
	const char *type = http_header(http, "Content-Type") ?: "";

	if (json_text(credentials, "token") ||
	    (!json_object_size(credentials) && !(flags & ROUTE_OPEN)))
		return false;
	if (strcmp(site, "none") != 0 && strcmp(site, "same-origin") != 0)
		return true;
	if (flags & ROUTE_LINK || strcmp(http_header(http, "X-Requested-With") ?: "", "dfw") == 0)
		return false;
	return json_text(credentials, "session") ||
	       (strcmp(http->method, "POST") == 0 &&
		strncasecmp(type, JSON_TYPE, strlen(JSON_TYPE)) != 0);
}

static void set_safe_headers(struct http_exchange *http)
{
	http_set(http, "Content-Security-Policy", CONTENT_POLICY);
	http_set(http, "Cross-Origin-Opener-Policy", "same-origin");
	http_set(http, "Cross-Origin-Resource-Policy", "same-origin");
	http_set(http, "Referrer-Policy", "no-referrer");
	http_set(http, "Cache-Control", "no-store");
}

void api_admit(struct http_exchange *http)
{
	_cleanup_json_ json_t *credentials = request_credentials(http);
	const struct api_route *route = find_route(http);
	const unsigned int flags = route ? route->flags : 0;
	const bool get = strcmp(http->method, "GET") == 0;

	set_safe_headers(http);
	failure_forget();
	if (get && *http->path == '/' && !is_api_path(http->path) && is_public_file(http->path + 1))
		return;
	if (is_api_path(http->path) && may_be_forged(http, credentials, flags)) {
		answer_problem(
			http, 403,
			"this request could be forged: a browser's request must come from the "
			"console's own site, with the header X-Requested-With: dfw");
		return;
	}
	http->max_body = LOGIN_BYTES;
	if (flags & ROUTE_OPEN)
		return;
	http->state = monitor_reply(http, MONITOR_IDENTIFY, json_incref(credentials));
	if (http->state)
		http->max_body =
			strcmp(json_text_or(json_object_get(http->state, "result"), "role", ""),
			       "operator") == 0
				? MONITOR_REQUEST_BYTES
				: LESSER_BYTES;
	/* An old cookie would hide a certificate. */
	if (http->status == 401 && json_text(credentials, "session") &&
	    !json_text(credentials, "token"))
		set_session_cookie(http, "");
	if (http->status == 401 && get && strcmp(http->path, "/") == 0) {
		json_object_del(http->headers, "WWW-Authenticate");
		serve_console_file(http, "login.html");
	}
}

static void follow_route(struct http_exchange *http, const struct api_route *route)
{
	_cleanup_json_ json_t *query =
		typed_query(http, route->query ? route->query->arguments : NULL,
			    route->query ? route->query->nr_arguments : 0);
	_cleanup_json_ json_t *body = query ? parsed_body(http) : NULL;
	int r;

	if (!body)
		return;
	r = route->body ? operation_check(route->body, body) : 0;
	if (r < 0)
		answer_problem(http, 422, "%s", failure_text(r));
	else if (http_header(http, "If-Match") && !(route->flags & ROUTE_TAGGED))
		answer_problem(http, 400,
			       "this request changes no existing object, so it takes no If-Match");
	else
		route->serve(&(struct api_request){http, route->kind,
						   match_route(route, http->path), query, body});
}

void api_handle(struct http_exchange *http)
{
	const struct api_route *route = find_route(http);

	if (http->too_long)
		answer_problem(http, 413, "the body may have %zu bytes", http->max_body);
	else if (route)
		follow_route(http, route);
	else if (strcmp(http->method, "GET") == 0 && *http->path == '/' && !is_api_path(http->path))
		serve_console_file(http, http->path[1] ? http->path + 1 : "index.html");
	else
		answer_no_route(http);
}
