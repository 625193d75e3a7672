// SPDX-License-Identifier: GPL-2.0
/* dfwctl --server: runs operations through the HTTPS API of another machine. */
#include <poll.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "libdfw/model/errors.h"
#include "libdfw/model/tokens.h"
#include "common/base/clock.h"
#include "common/system/http_client.h"
#include "ctl/cli/input.h"
#include "ctl/cli/remote.h"
#include "common/base/word_list.h"

#define SCHEME		  "https://"
#define TOKEN_BYTES	  256
#define REMOTE_LINE_BYTES (512 << 20)
#define CONNECT_MS	  20000
#define POST_MS		  90000 /* the server may wait for its OpenID provider */
#define POLL_MS		  200	/* how often `watch` checks whether it should stop */

static struct {
	struct http *http;
	const char *url;
	const char *path; /* the part of `url` after the host and port */
	int path_length;  /* without a final slash */
} server;

bool remote_api_in_use(void)
{
	return server.url;
}

/* ---- A call ---------------------------------------------------------------------------------- */

struct remote_answer {
	const struct dfw_context *context;
	json_t *last_line; /* the last line of a stream, or the only one of an error */
	json_t *reply;
	bool enough; /* the callback `each` wants no more elements */
	bool done;   /* the HTTP call has ended */
};

/* Handles a line of a stream: {"element"}, {"reply"}, or {} as a keepalive. */
static void take_stream_line(void *data, const char *line, size_t bytes)
{
	struct remote_answer *answer = data;
	json_t *json = json_loadb(line, bytes, JSON_ALLOW_NUL, NULL);
	json_t *element = json_object_get(json, "element");

	if (element && !answer->enough)
		answer->enough = answer->context->each(element, answer->context->data) != 0;
	if (!answer->reply)
		answer->reply = json_incref(json_object_get(json, "reply"));
	json_decref(answer->last_line);
	answer->last_line = json;
}

static enum dfw_status status_of_problem(long http, const json_t *problem)
{
	if (http == 422 || http == 403 || reply_code(problem) == ERROR_UNCONFIRMED)
		return DFW_WRONG_INPUT;
	if (http == 502 && json_is_object(problem))
		return DFW_INCOMPLETE;
	if (http >= 502)
		return DFW_UNREACHABLE;
	return DFW_FAILED;
}

/* Formats an error in a policy as "FILE:LINE:COLUMN: text", or as its text if it has no file. */
static json_t *located_error_text(const json_t *error)
{
	const char *file = json_text(error, "file");

	if (!file)
		return json_string(json_text(error, "text"));
	return json_sprintf("%s:%lld:%lld: %s", file, json_number(error, "line"),
			    json_number(error, "column"), json_text_or(error, "text", ""));
}

/* Converts an HTTP error response (RFC 9457 problem details) to a reply as from dfw_call(). */
static json_t *reply_of_problem(long http, const json_t *problem)
{
	const json_t *places = json_object_get(problem, "errors"), *place;
	json_t *lines = places ? json_array() : NULL;
	const char *advice =
		http == 401 ? "; run `dfwctl login`, or give a token by --token-file or DFW_TOKEN"
			    : "";
	const char *detail = json_text(problem, "detail");
	json_t *error;
	size_t i;

	json_array_foreach (places, i, place)
		json_array_append_new(lines, located_error_text(place));
	if (detail)
		error = json_sprintf("%s%s", detail, advice);
	else
		error = json_sprintf("%s: unexpected answer, with the status %ld", server.url,
				     http);
	return json_pack("{s:i, s:o, s:o*, s:O*, s:O*, s:O*, s:O*}", "status",
			 status_of_problem(http, problem), "error", error, "errors", lines,
			 "missing", json_object_get(problem, "missing"), "daemon",
			 json_object_get(problem, "daemon"), "code",
			 json_object_get(problem, "code"), "about",
			 json_object_get(problem, "about"));
}

static json_t *reply_unreachable(const char *why, bool untrusted)
{
	const char *advice = untrusted ? "; name the server's CA by --ca-file or DFW_CA" : "";

	return json_pack("{s:i, s:o}", "status", DFW_UNREACHABLE, "error",
			 json_sprintf("%s: %s%s", server.url, why, advice));
}

static void on_call_done(void *data, const struct http_result *result)
{
	struct remote_answer *answer = data;
	_cleanup_json_ json_t *json = NULL;

	answer->done = true;
	if (answer->reply || answer->enough)
		return;
	if (result->error) {
		answer->reply = reply_unreachable(result->text, result->untrusted);
		return;
	}
	if (result->nr)
		json = json_loadb(result->body, result->nr, JSON_ALLOW_NUL, NULL);
	else
		json = json_incref(answer->last_line);
	if (result->status == 200 && json_object_get(json, "result"))
		answer->reply = TAKE_PTR(json);
	else
		answer->reply = reply_of_problem(result->status, json);
}

/* Serves the connection until the call has ended, or its caller wants no more elements. */
static void await_answer(struct remote_answer *answer, bool watches)
{
	struct pollfd ready = {.fd = http_fd(server.http), .events = POLLIN};

	for (;;) {
		const int64_t now_ms = monotonic_ms();
		int64_t wait_ms;

		http_serve(server.http, now_ms);
		if (watches && !answer->done && !answer->enough)
			answer->enough = answer->context->each(NULL, answer->context->data) != 0;
		if (answer->done || answer->enough)
			return;
		wait_ms = MAX(http_next(server.http) - now_ms, 0);
		poll(&ready, 1, (int)MIN(wait_ms, POLL_MS));
	}
}

/* Returns the path and query of an operation as a JSON string. NULL: the host's name is invalid. */
static json_t *operation_path(const struct dfw_context *context, const char *name)
{
	const char *host = string_or(context->host, "");
	const char *local = context->local ? "true" : "false";

	if (strpbrk(host, "&#%+ "))
		return NULL;
	return json_sprintf("%.*s/api/v1/operations/%s?local=%s%s%s", server.path_length,
			    server.path, name, local, *host ? "&host=" : "", host);
}

static json_t *call_server(const struct dfw_context *context, const char *name,
			   const json_t *arguments)
{
	_cleanup_free_ char *body = arguments ? json_dumps(arguments, JSON_COMPACT) : strdup("{}");
	_cleanup_json_ json_t *path = operation_path(context, name);
	struct remote_answer answer = {.context = context};
	struct http_call *call;
	int r;

	if (!body || !path)
		return json_pack("{s:i, s:s}", "status", DFW_WRONG_INPUT, "error",
				 "an argument is not UTF-8, or is not the name of a host");
	if (context->each)
		r = http_stream(server.http, 0, json_string_value(path), TAKE_PTR(body),
				take_stream_line, on_call_done, &answer, &call);
	else
		r = http_post(server.http, 0, json_string_value(path), TAKE_PTR(body), 0,
			      on_call_done, &answer, &call);
	if (r < 0)
		return reply_unreachable(strerror(-r), false);
	await_answer(&answer, context->each && word_listed("watch capture", name));
	if (!answer.done)
		http_cancel(call);
	json_decref(answer.last_line);
	if (!answer.reply && answer.enough)
		return json_pack("{s:i, s:[]}", "status", DFW_DONE, "result");
	return answer.reply;
}

enum dfw_status ctl_call(const struct dfw_context *context, const char *name, json_t *arguments,
			 json_t **reply)
{
	if (!server.url)
		return dfw_call(context, name, arguments, reply);
	*reply = call_server(context, name, arguments);
	json_decref(arguments);
	if (*reply)
		return (enum dfw_status)json_number(*reply, "status");
	return DFW_FAILED;
}

/* ---- The start ------------------------------------------------------------------------------- */

static const char *remote_setting(const struct invocation *call, const char *option,
				  const char *variable)
{
	const char *value = given_value(call, option) ?: getenv(variable);

	if (value && *value)
		return value;
	return NULL;
}

/* Sends the token in `file` with all later calls, or else `given_token`. Both may be NULL. */
static enum exit_status use_token(const char *file, const char *given_token)
{
	_cleanup_free_ char *token = NULL;
	char header[sizeof("Bearer ") + TOKEN_BYTES];
	enum exit_status status;
	struct stat found;
	size_t bytes;

	if (file && stat(file, &found) == 0 && S_ISREG(found.st_mode) && found.st_mode & 077)
		return input_error("%s: other users have access to this token: run `chmod 600`",
				   file);
	if (file && (status = input_read(file, TOKEN_BYTES, &token, &bytes)) != EXIT_DONE)
		return status;
	if (!file && given_token && *given_token)
		token = strdup(given_token);
	if (!token)
		return EXIT_DONE;
	token[strcspn(token, " \r\n")] = '\0';
	snprintf(header, sizeof(header), "Bearer %s", token);
	http_authorize(server.http, header);
	return EXIT_DONE;
}

static bool is_set(const char *variable)
{
	return *string_or(getenv(variable), "");
}

/* Chooses the bearer token: from --token-file or $DFW_TOKEN, or else the session that `dfwctl
 * login` has saved. The token itself is never given on the command line, which other users can
 * see. */
static enum exit_status set_remote_token(const struct invocation *call)
{
	const char *file = given_value(call, "--token-file");
	const bool has_credentials = file || is_set("DFW_TOKEN") || is_set("DFW_CERT");
	char session[PATH_MAX];

	if (!has_credentials && remote_api_session_file(session) && access(session, F_OK) == 0)
		file = session;
	return use_token(file, getenv("DFW_TOKEN"));
}

static enum exit_status open_client(const struct invocation *call, const char *url)
{
	const char *path = strchrnul(url + strlen(SCHEME), '/');
	const char *certificate = getenv("DFW_CERT");
	_cleanup_free_ char *origin = must_have(strndup(url, (size_t)(path - url)));
	const struct http_config config = {
		.urls = (const char *[]){origin},
		.nr_urls = 1,
		.ca_file = remote_setting(call, "--ca-file", "DFW_CA"),
		.certificate_file = certificate && *certificate ? certificate : NULL,
		.system_cas = true,
		.use_proxy = true,
		.no_reuse = true, /* libcurl may resend on a reused connection, repeating a write */
		.stream_accept = "Accept: application/x-ndjson",
		.connect_ms = CONNECT_MS,
		.longest = REMOTE_LINE_BYTES,
	};
	int r;

	log_set_level(LOG_CRIT); /* keep fail() from printing the error */
	r = http_open(&config, &server.http);
	log_set_level(LOG_INFO);
	if (r == -ELIBACC)
		return command_error("--server: %s", failure_text(r));
	if (r < 0)
		return input_error("--server: %s", failure_text(r));
	server.url = url;
	server.path = path;
	server.path_length = (int)strlen(path);
	if (*path && path[server.path_length - 1] == '/')
		server.path_length--;
	return EXIT_DONE;
}

enum exit_status remote_api_begin(const struct invocation *call)
{
	const char *url = remote_setting(call, "--server", "DFW_SERVER");
	enum exit_status status;

	if (!url)
		return EXIT_DONE;
	if (!call->command->operation && !call->command->anywhere)
		return input_error("%s works on the files of one host: run it there as root, "
				   "without --server and DFW_SERVER",
				   call->command->name);
	if (given(call, "--instance"))
		return input_error("--instance: the server at %s has only its own", url);
	if (strncmp(url, SCHEME, strlen(SCHEME)) != 0)
		return input_error("--server: must be like https://HOST:9443");
	status = open_client(call, url);
	if (status != EXIT_DONE)
		return status;
	return set_remote_token(call);
}

void remote_api_end(void)
{
	http_close(TAKE_PTR(server.http));
}

/* ---- Sessions -------------------------------------------------------------------------------- */

bool remote_api_session_file(char path[PATH_MAX])
{
	const size_t url_length = (size_t)(server.path + server.path_length - server.url);
	char hash[TOKEN_HASH_LEN + 1];

	/* Each server has its own file, so that none gets the session of another. */
	token_hash(server.url, url_length, hash);
	if (is_set("XDG_STATE_HOME"))
		snprintf(path, PATH_MAX, "%s/dfw/session-%.32s", getenv("XDG_STATE_HOME"), hash);
	else if (is_set("HOME"))
		snprintf(path, PATH_MAX, "%s/.local/state/dfw/session-%.32s", getenv("HOME"), hash);
	else
		return false;
	return true;
}

static struct http_result post_to_api(const char *path, const json_t *body, struct arena *arena)
{
	_cleanup_free_ char *text = json_dumps(body, JSON_COMPACT);

	path = arena_printf(arena, "%.*s/api/v1/%s", server.path_length, server.path, path);
	return http_fetch(server.http, path, string_or(text, "{}"), POST_MS, arena);
}

static enum exit_status print_post_failure(const struct http_result *answer)
{
	_cleanup_json_ json_t *json = NULL;

	if (answer->error) {
		json = reply_unreachable(answer->text, answer->untrusted);
		print_error("%s", json_text_or(json, "error", "no answer"));
		return EXIT_UNREACHABLE;
	}
	json = json_loadb(answer->body, answer->nr, 0, NULL);
	print_error("%s: %s", server.url, json_text_or(json, "detail", "unexpected answer"));
	if (answer->status >= 502)
		return EXIT_UNREACHABLE;
	return EXIT_FAILED;
}

enum exit_status remote_api_post(const char *path, const json_t *body,
				 const struct value_type *type, struct arena *arena, void *result)
{
	const struct http_result answer = post_to_api(path, body, arena);
	_cleanup_json_ json_t *json = NULL;

	if (!answer.error && answer.status == 200)
		json = json_loadb(answer.body, answer.nr, 0, NULL);
	if (!json || value_decode(type, json, NULL, arena, result) < 0)
		return print_post_failure(&answer);
	return EXIT_DONE;
}

enum exit_status remote_api_end_session(const char *file)
{
	_cleanup_arena_ struct arena arena = {};
	const enum exit_status status = use_token(file, NULL);
	struct http_result answer;

	if (status != EXIT_DONE)
		return status;
	answer = post_to_api("logout", NULL, &arena);
	if (answer.error || (answer.status != 204 && answer.status != 401))
		return print_post_failure(&answer);
	return EXIT_DONE;
}
