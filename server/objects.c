// SPDX-License-Identifier: GPL-2.0
/* Serves the policy, its parts and the vports as REST objects, with ETags and dry runs. */
#include "api/control/request.h"
#include "api/model/vport.h"
#include "objects.h"

#define MAX_CHANGES 1000
#define AWAIT_TRIES 100
#define AWAIT_MS    50
#define MAX_RACES   50 /* each lost race is another writer's success */

/* Runs an operation, and returns its result. NULL: it has answered with a problem. */
static json_t *result_of_call(const struct api_request *request, const char *operation,
			      json_t *arguments)
{
	_cleanup_json_ json_t *reply = monitor_reply(request->http, MONITOR_CALL,
						     call_request(request, operation, arguments));

	return json_incref(json_object_get(reply, "result"));
}

static bool is_dry_run(const struct api_request *request)
{
	return json_is_true(json_object_get(request->query, "dry_run"));
}

static unsigned int http_status_of_errno(int r)
{
	switch (-r) {
	case ENOENT:
		return 404;
	case EEXIST:
	case ENOTSUP:
		return 409;
	case ECANCELED:
		return 412;
	case ENOMEM:
		return 503;
	default:
		return 422;
	}
}

/* Answers for a negative errno with its text, see fail(). Returns false. */
static bool answer_errno(struct http_exchange *http, int r, const struct policy_errors *errors)
{
	const bool placed = errors && errors->nr;
	_cleanup_json_ json_t *reply =
		json_pack("{s:o*, s:o*}", "error",
			  json_string(placed ? "the policy would have errors; nothing was changed"
					     : failure_text(r)),
			  "errors", placed ? policy_errors_json(errors) : NULL);

	return answer_failed_reply(http, http_status_of_errno(r), reply);
}

/* Checks a change, as in POST /changes, against the object that is there. Returns 0 or fail(). */
static int check_conditions(const json_t *change, const json_t *present)
{
	const char *name = json_text(change, "name");
	const json_t *object = json_object_get(change, "object");
	const char *own = json_text_or(object, "name", "");
	const char *slash =
		json_number(change, "kind") == OBJECT_RULE && name ? strchr(name, '/') : NULL;
	const int r = etag_check(json_text(change, "if_match"), present);

	if (r < 0)
		return r;
	if (!name && present)
		return fail(-EEXIST, "\"%s\" exists already", own);
	if (!object && !present)
		return fail(-ENOENT, "\"%s\" does not exist", name);
	if (name && object && strcmp(slash ? slash + 1 : name, own) != 0)
		return fail(-EINVAL, "the object's name, \"%s\", is not that of its path", own);
	if (slash && object &&
	    (strlen(json_text(object, "tier")) != (size_t)(slash - name) ||
	     strncmp(name, json_text(object, "tier"), (size_t)(slash - name)) != 0))
		return fail(-EINVAL, "the rule's tier is not that of its path");
	return 0;
}

static int check_spelling(const json_t *sent, const json_t *read_back)
{
	_cleanup_free_ char *text = read_back ? json_dumps(read_back, JSON_SORT_KEYS) : NULL;

	if (json_equal(sent, read_back))
		return 0;
	return fail(-EINVAL, "it would not read back as it was sent, but as %s",
		    string_or(text, "something else"));
}

/* ---- Vports ---------------------------------------------------------------------------------- */

/* Sets *object, to NULL if there is no such vport. Returns false after a problem. */
static bool find_vport_object(const struct api_request *request, const char *name, json_t **object)
{
	_cleanup_json_ json_t *shown =
		result_of_call(&(struct api_request){.http = request->http}, "vport-show",
			       json_pack("{s:s}", "vport", name));

	*object = shown ? vport_object(shown) : NULL;
	if (request->http->status == 422)
		request->http->status = 0;
	return !request->http->status;
}

/* This host hears of another one's new vport a moment later. A client reads it back at once. */
static void await_new_vport(const struct api_request *request, const char *name)
{
	_cleanup_json_ json_t *object = NULL;

	for (int i = 0; i < AWAIT_TRIES && find_vport_object(request, name, &object) && !object;
	     i++)
		sleep_ms(AWAIT_MS);
}

static int check_vport_object(const json_t *object)
{
	_cleanup_spec_ struct vport_spec *spec = must_have(spec_new());
	_cleanup_json_ json_t *stored = NULL, *read_back = NULL;
	int r = spec_set_name(spec, json_text(object, "name"));

	if (r < 0)
		return r;
	r = spec_read(spec, object);
	if (r < 0)
		return r;
	stored = spec_to_json(spec);
	read_back = vport_object(stored);
	return check_spelling(object, read_back);
}

/* Returns the outcome, a Changed of the description. NULL: it has answered with a problem. */
static json_t *change_vport_object(const struct api_request *request, json_t *change)
{
	json_t *object = json_object_get(change, "object"), *arguments;
	const char *named = json_text(change, "name"), *name = named ?: json_text(object, "name");
	_cleanup_json_ json_t *present = NULL, *result = NULL;
	int r = 0;

	if (find_vport_object(request, name, &present))
		r = check_conditions(change, present);
	else if (!object && request->http->status == 502)
		request->http->status = 0; /* vport-del also removes the vport of a lost host */
	else
		return NULL;
	if (r == 0 && object)
		r = check_vport_object(object);
	if (r < 0) {
		answer_errno(request->http, r, NULL);
		return NULL;
	}
	json_object_set_new(change, "new", json_boolean(!present));
	/* The vport's dfwd checks the condition again, in one step with the change. */
	arguments = json_pack("{s:s*, s:o*}", "if_match",
			      named ? json_text(change, "if_match") : ETAG_ABSENT, "dry_run",
			      is_dry_run(request) ? json_true() : NULL);
	json_object_set(arguments, "force", json_object_get(request->query, "force"));
	json_object_set_new(arguments, object ? "vports" : "name",
			    object ? json_pack("[O]", object) : json_string(name));
	if (object)
		result = result_of_call(request, "vport-apply", arguments);
	else
		result = result_of_call(&(struct api_request){.http = request->http}, "vport-del",
					arguments);
	if (!named && request->http->status == 412)
		answer_problem(request->http, 409, "\"%s\" exists already", name);
	if (result && !present && !is_dry_run(request) && json_text(request->query, "host"))
		await_new_vport(request, name);
	if (!result)
		return NULL;
	return json_pack("{s:b, s:b}", "changed", !json_number(result, "unchanged"), "dry_run",
			 is_dry_run(request));
}

/* ---- The policy ------------------------------------------------------------------------------ */

/* Returns the active texts as {"main", "files"}. NULL: it has answered with a problem. */
static json_t *active_texts(const struct api_request *request, json_int_t *generation)
{
	_cleanup_json_ json_t *result =
		result_of_call(request, "policy-text", json_pack("{s:b}", "to_edit", true));

	*generation = json_number(result, "generation");
	return policy_object(result);
}

static int make_one_change(struct policy_text *text, json_t *change, struct policy_errors *errors)
{
	const enum object_kind kind = (enum object_kind)json_number(change, "kind");
	const json_t *object = json_object_get(change, "object");
	_cleanup_json_ json_t *present = NULL, *read_back = NULL, *id = object_id(kind, object);
	const char *name = json_text(change, "name") ?: json_string_value(id);
	int r = text_find_object(text, kind, name, &present);

	if (r < 0)
		return r;
	r = check_conditions(change, present);
	if (r < 0)
		return r;
	json_object_set_new(change, "new", json_boolean(!present));
	r = text_change_object(text, kind, present, change, errors);
	if (r < 0 || !object)
		return r;
	r = text_find_object(text, kind, json_string_value(id), &read_back);
	if (r < 0)
		return r;
	return check_spelling(object, read_back);
}

/* Returns the texts after the changes. NULL: it has answered with a problem. */
static json_t *changed_texts(const struct api_request *request, const json_t *before,
			     const json_t *changes)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_(text_close) struct policy_text text = {};
	json_t *after = NULL;
	int r = text_open(before, &text, &errors);

	for (size_t i = 0; r == 0 && i < json_array_size(changes); i++) {
		const bool listed = changes == json_object_get(request->body, "changes");

		if (listed)
			snprintf(text.pointer, sizeof(text.pointer), "/changes/%zu/object", i);
		r = make_one_change(&text, json_array_get(changes, i), &errors);
		if (r < 0 && listed)
			fail(r, "changes[%zu]: %s", i, failure_text(r));
	}
	if (r == 0)
		r = text_result(&text, before, &after);
	if (r < 0)
		answer_errno(request->http, r, &errors);
	return after;
}

static json_t *try_texts(const struct api_request *request, json_t *before, json_t *after)
{
	json_t *diff = result_of_call(request, "policy-diff", json_pack("{s:O}", "after", after));

	if (!diff)
		return NULL;
	return json_pack("{s:b, s:b, s:o, s:O}", "changed", !json_equal(before, after), "dry_run",
			 true, "diff", diff, "policy", after);
}

static json_t *write_texts(const struct api_request *request, json_t *after, json_int_t base)
{
	json_t *arguments = operation_arguments(OPERATION(policy_edit), request->query), *result;

	json_object_update(arguments, after);
	json_object_set_new(arguments, "base", json_integer(base));
	if (!json_object_get(arguments, "comment"))
		json_object_set_new(
			arguments, "comment",
			json_sprintf("%s %.160s", request->http->method, request->http->path));
	result = result_of_call(request, "policy-edit", arguments);
	if (!result)
		return NULL;
	return json_pack("{s:b, s:I, s:o}", "changed",
			 !json_is_false(json_object_get(result, "changed")), "generation",
			 json_number(result, "generation"), "result", result);
}

/* Makes the `changes`, or else takes the body's texts. `whole` has the conditions for the policy.
 * If another writer comes first, all is done again on its policy. Returns the outcome. */
static json_t *change_policy_texts(const struct api_request *request, const json_t *whole,
				   const json_t *changes)
{
	struct http_exchange *http = request->http;
	const struct api_worker *worker = http->site->data;
	json_int_t base, previous = -1;
	json_t *outcome = NULL;

	for (int i = 0; i < MAX_RACES && !outcome; i++, previous = base) {
		_cleanup_json_ json_t *before = active_texts(request, &base), *after = NULL;
		int r = before ? check_conditions(whole, before) : 0;

		if (r < 0)
			answer_errno(http, r, NULL);
		if (!before || r < 0 || base == previous)
			break;
		if (changes)
			after = changed_texts(request, before, changes);
		else
			after = json_incref(request->body);
		if (!after)
			break;
		if (is_dry_run(request))
			outcome = try_texts(request, before, after);
		else
			outcome = write_texts(request, after, base);
		if (!outcome && worker->last_error != ERROR_STALE)
			break;
	}
	return outcome;
}

/* ---- The routes ------------------------------------------------------------------------------ */

/* Reads the active texts. Returns false after a problem. */
static bool open_active_text(const struct api_request *request, struct policy_text *text)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	json_int_t generation;
	_cleanup_json_ json_t *texts = active_texts(request, &generation);

	return texts && (text_open(texts, text, &errors) == 0 ||
			 answer_problem(request->http, 500, "the active policy cannot be read"));
}

static void list_vport_objects(const struct api_request *request)
{
	_cleanup_json_ json_t *reply = page_of_call(request, "vport-list", json_object());
	json_t *items = json_object_get(reply, "result");

	/* An object of an absent host would look deleted. */
	if (json_object_get(reply, "missing")) {
		json_object_set_new(reply, "error", json_string("the list of vports lacks a host"));
		answer_failed_reply(request->http, 502, reply);
	} else if (reply) {
		for (size_t i = 0; i < json_array_size(items); i++)
			json_array_set_new(items, i, vport_object(json_array_get(items, i)));
		answer_json(request->http, 200,
			    json_pack("{s:O, s:O}", "items", items, "next",
				      json_object_get(reply, "next")));
	}
}

void objects_list(const struct api_request *request)
{
	_cleanup_(text_close) struct policy_text text = {};
	json_t *items, *next;
	size_t first, end;

	if (request->kind == OBJECT_VPORT) {
		list_vport_objects(request);
		return;
	}
	if (!open_active_text(request, &text))
		return;
	next = page_range(request, text_count(&text, request->kind), &first, &end);
	items = json_array();
	for (size_t i = first; i < end; i++)
		json_array_append_new(items, text_object(&text, request->kind, i));
	answer_json(request->http, 200, json_pack("{s:o, s:o}", "items", items, "next", next));
}

void objects_get(const struct api_request *request)
{
	_cleanup_(text_close) struct policy_text text = {};
	json_t *object = NULL;
	json_int_t generation;
	int r = 0;

	if (request->kind == OBJECT_POLICY)
		object = active_texts(request, &generation);
	else if (request->kind == OBJECT_VPORT)
		find_vport_object(request, request->name, &object);
	else if (open_active_text(request, &text))
		r = text_find_object(&text, request->kind, request->name, &object);
	if (object)
		answer_json(request->http, 200, object);
	else if (r < 0)
		answer_errno(request->http, r, NULL);
	else if (!request->http->status)
		answer_problem(request->http, 404, "\"%s\" does not exist", request->name);
}

/* Returns a change with the conditions of the request's headers. Takes the reference of `rest`. */
static json_t *with_conditions(const struct api_request *request, json_t *rest)
{
	json_object_set_new(rest, "if_match", request_condition(request->http));
	return rest;
}

/* Names the generation. Returns 202 if a host lacks it, and else `usual`. */
static unsigned int status_of_outcome(struct http_exchange *http, const json_t *outcome,
				      unsigned int usual)
{
	char number[24];

	snprintf(number, sizeof(number), "%lld", json_number(outcome, "generation"));
	if (json_object_get(outcome, "generation"))
		http_set(http, "Dfw-Generation", number);
	if (json_is_false(json_object_get(json_object_get(outcome, "result"), "realised")))
		return 202;
	return usual;
}

static void answer_written(const struct api_request *request, const json_t *change,
			   const json_t *outcome)
{
	struct http_exchange *http = request->http;
	const bool created = json_is_true(json_object_get(change, "new"));
	_cleanup_json_ json_t *id = object_id(request->kind, request->body);
	_cleanup_json_ json_t *place = json_pack("s++", http->path, "/", json_string_value(id));
	char tag[ETAG_LEN];

	if (strcmp(http->method, "DELETE") == 0) {
		http_say(http, status_of_outcome(http, outcome, 204), "");
		return;
	}
	if (place && strcmp(http->method, "POST") == 0)
		http_set(http, "Location", json_string_value(place));
	if (request->kind != OBJECT_POLICY)
		http_set(http, "ETag", etag_of(request->body, tag));
	answer_json(http, status_of_outcome(http, outcome, created ? 201 : 200),
		    json_incref(request->body));
}

void objects_write(const struct api_request *request)
{
	const bool policy = request->kind == OBJECT_POLICY;
	const bool named = policy || *request->name;
	json_t *change = with_conditions(request, json_copy(request->query));
	_cleanup_json_ json_t *changes = json_pack("[o]", change), *outcome = NULL;
	_cleanup_json_ json_t *any = json_pack("{s:s}", "name", "");

	if (!changes ||
	    (named && json_object_set_new(change, "name", json_string(request->name)))) {
		answer_problem(request->http, 400, "the path is not UTF-8");
		return;
	}
	json_object_set_new(change, "kind", json_integer(request->kind));
	if (strcmp(request->http->method, "DELETE") != 0)
		json_object_set(change, "object", request->body);
	if (request->kind == OBJECT_VPORT)
		outcome = change_vport_object(request, change);
	else if (policy)
		outcome = change_policy_texts(request, change, NULL);
	else
		outcome = change_policy_texts(request, any, changes);
	if (outcome && is_dry_run(request))
		answer_json(request->http, 200, json_incref(outcome));
	else if (outcome)
		answer_written(request, change, outcome);
}

void objects_change(const struct api_request *request)
{
	_cleanup_json_ json_t *whole = with_conditions(request, json_pack("{s:s}", "name", ""));
	const json_t *changes = json_object_get(request->body, "changes");
	json_t *outcome;

	if (json_array_size(changes) > MAX_CHANGES) {
		answer_problem(request->http, 422,
			       "at most %d changes: use PUT on /policy for more", MAX_CHANGES);
		return;
	}
	outcome = change_policy_texts(request, whole, changes);
	if (outcome)
		answer_json(request->http, status_of_outcome(request->http, outcome, 200), outcome);
}
