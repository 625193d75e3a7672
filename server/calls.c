// SPDX-License-Identifier: GPL-2.0
/* Serves the paths that run an operation, stream events, or begin and end a session. */
#include "server/calls.h"
#include "server/route.h"

/* ---- Streams --------------------------------------------------------------------------------- */

/* Formats a message from the privileged process as the next chunk of the response stream. */
static bool format_chunk(struct http_exchange *http, int number, const char *text)
{
	const bool lines = strcmp(json_text_or(http->headers, "Content-Type", ""), LINES_TYPE) == 0;
	char *chunk;
	int bytes;

	if (number != MONITOR_ELEMENT) {
		http->more = NULL;
		if (lines)
			bytes = asprintf(&chunk, "{\"reply\":%s}\n", text);
		else
			bytes = asprintf(&chunk, "event: end\ndata: %s\n\n", text);
	} else if (*text) {
		if (lines)
			bytes = asprintf(&chunk, "{\"element\":%s}\n", text);
		else
			bytes = asprintf(&chunk, "data: %s\n\n", text);
	} else {
		bytes = asprintf(&chunk, "%s", lines ? "{}\n" : ":\n\n");
	}
	if (bytes < 0)
		return false;
	free(http->text);
	http->text = chunk;
	http->bytes = (size_t)bytes;
	return true;
}

static bool next_chunk(struct http_exchange *http)
{
	_cleanup_free_ char *text = NULL;
	const int number = monitor_hear(http, &text);

	return number && format_chunk(http, number, text);
}

/* Runs an operation, and streams its elements. An error before the first one gets a normal HTTP
 * error response. */
static void stream_call(struct http_exchange *http, const char *type, json_t *call)
{
	_cleanup_free_ char *text = NULL;
	int number;

	json_object_set_new(call, "each", json_true());
	number = monitor_ask(http, MONITOR_CALL, call, &text);
	if (!number)
		return;
	http_answer(http, 200, type, strdup(""), 0);
	http_set(http, "X-Accel-Buffering", "no");
	http->more = next_chunk;
	format_chunk(http, number, text);
}

void api_events(const struct api_request *request)
{
	/* libmicrohttpd sends no body for HEAD, so nobody would read the stream. */
	if (request->http->head)
		answer_problem(request->http, 405, "a stream needs GET");
	else
		stream_call(request->http, EVENTS_TYPE,
			    call_request(request, "watch",
					 operation_arguments(OPERATION(watch), request->query)));
}

/* ---- Operations ------------------------------------------------------------------------------ */

static void relay_call(struct http_exchange *http, json_t *call)
{
	char *text = NULL;

	if (monitor_ask(http, MONITOR_CALL, call, &text))
		http_answer(http, 200, JSON_TYPE, text, strlen(text));
	else
		free(text);
}

void api_operation(const struct api_request *request)
{
	struct http_exchange *http = request->http;
	const struct operation *row = operation_find(request->name);
	const bool paged = json_object_get(request->query, "limit") ||
			   json_object_get(request->query, "offset");
	const bool dry = json_is_true(json_object_get(request->query, "dry_run"));
	_cleanup_json_ json_t *condition = request_condition(http);
	json_t *call;

	if (!row) {
		answer_problem(http, 404, "there is no operation \"%s\"", request->name);
		return;
	}
	if (paged && !operation_returns_array(row)) {
		answer_problem(http, 400, "the result of %s is not a list, and has no pages",
			       row->name);
		return;
	}
	if (condition && !operation_argument(row, "if_match")) {
		answer_problem(http, 400,
			       "%s writes neither a vport nor the policy, so no ETag applies; "
			       "nothing was done",
			       row->name);
		return;
	}
	if (json_text(request->query, "host") && !call_takes_host(row)) {
		answer_problem(http, 400,
			       "?host: %s concerns the whole cluster, or the server's own host; "
			       "nothing was done",
			       row->name);
		return;
	}
	if (dry && !operation_argument(row, "dry_run")) {
		answer_problem(http, 400, "%s has no dry run; nothing was done", row->name);
		return;
	}
	json_object_set(request->body, "if_match", condition);
	if (dry)
		json_object_set_new(request->body, "dry_run", json_true());
	if (paged) {
		json_t *reply = page_of_call(request, row->name, json_incref(request->body));

		if (reply)
			answer_json(http, 200, reply);
		return;
	}
	call = call_request(request, row->name, json_incref(request->body));
	if (strstr(string_or(http_header(http, "Accept"), ""), LINES_TYPE))
		stream_call(http, LINES_TYPE, call);
	else
		relay_call(http, call);
}

/* ---- Logins ---------------------------------------------------------------------------------- */

void set_session_cookie(struct http_exchange *http, const char *session)
{
	char cookie[256];

	snprintf(cookie, sizeof(cookie),
		 SESSION_COOKIE "=%s; Path=/; Secure; HttpOnly; SameSite=Strict%s", session,
		 *session ? "" : "; Max-Age=0");
	http_set(http, "Set-Cookie", cookie);
}

void api_me(const struct api_request *request)
{
	answer_json(request->http, 200,
		    json_incref(json_object_get(request->http->state, "result")));
}

void api_login(const struct api_request *request)
{
	_cleanup_json_ json_t *reply =
		monitor_reply(request->http, MONITOR_LOGIN,
			      json_pack("{s:O}", "token", json_object_get(request->body, "token")));

	if (!reply)
		return;
	set_session_cookie(request->http, json_text_or(reply, "session", ""));
	answer_json(request->http, 200, json_incref(json_object_get(reply, "result")));
}

void api_oidc_offer(const struct api_request *request)
{
	const struct api_worker *worker = request->http->site->data;
	const struct oidc_offer offer = {worker->issuer};

	answer_json(request->http, 200, record_encode(oidc_offer, &offer));
}

void api_oidc_begin(const struct api_request *request)
{
	json_t *challenge =
		monitor_reply(request->http, MONITOR_OIDC_BEGIN, json_incref(request->body));

	if (challenge)
		answer_json(request->http, 200, challenge);
}

void api_oidc_finish(const struct api_request *request)
{
	json_t *login =
		monitor_reply(request->http, MONITOR_OIDC_FINISH, json_incref(request->body));

	if (!login)
		return;
	/* A browser, recognised by its "redirect_uri", gets the session's secret only as a cookie,
	 * so that scripts never see it. */
	if (json_text(request->body, "redirect_uri")) {
		set_session_cookie(request->http, json_text_or(login, "session", ""));
		json_object_del(login, "session");
	}
	answer_json(request->http, 200, login);
}

void api_logout(const struct api_request *request)
{
	_cleanup_json_ json_t *reply =
		monitor_reply(request->http, MONITOR_LOGOUT, request_credentials(request->http));

	if (!reply)
		return;
	set_session_cookie(request->http, "");
	http_say(request->http, 204, "");
}
