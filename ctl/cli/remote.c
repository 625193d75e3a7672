// SPDX-License-Identifier: GPL-2.0
#include <dlfcn.h>
#include <sys/stat.h>

#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>

#include "input.h"
#include "remote.h"

#define CURL_LIBRARY	  "libcurl.so.4" /* loaded on demand: it would slow down every start */
#define TOKEN_BYTES	  256
#define REMOTE_LINE_BYTES (512 << 20)
#define CONNECT_S	  20L

#define CURL_FUNCTIONS(X) \
	X(easy_init)      \
	X(easy_setopt)    \
	X(easy_perform)   \
	X(easy_getinfo)   \
	X(easy_strerror)  \
	X(easy_cleanup)   \
	X(global_cleanup)

#define CURL_MEMBER(name) __typeof__(&curl_##name) name;
static struct {
	CURL_FUNCTIONS(CURL_MEMBER)
	CURL *handle;
	const char *url;
	char error[CURL_ERROR_SIZE];
} curl;

bool remote_in_use(void)
{
	return curl.url;
}

/* ---- A call ---------------------------------------------------------------------------------- */

struct remote_answer {
	const struct dfw_context *context;
	char *text; /* the bytes after the last whole line */
	size_t bytes, capacity;
	json_t *reply;
	bool enough; /* `each` has ended the call */
	bool watches;
};

/* Takes a line of a stream: {"element"}, {"reply"}, or {} as a sign of life. */
static void take_stream_line(struct remote_answer *answer, const char *line, size_t bytes)
{
	_cleanup_json_ json_t *json = json_loadb(line, bytes, JSON_ALLOW_NUL, NULL);
	json_t *element = json_object_get(json, "element");

	if (element && !answer->enough)
		answer->enough = answer->context->each(element, answer->context->data) != 0;
	if (!answer->reply)
		answer->reply = json_incref(json_object_get(json, "reply"));
}

static size_t take_remote_bytes(char *piece, size_t one, size_t bytes, void *data)
{
	struct remote_answer *answer = data;
	size_t done = 0, searched = answer->bytes;
	long status = 0;

	(void)one;
	while (answer->bytes + bytes >= answer->capacity)
		if (answer->capacity > REMOTE_LINE_BYTES ||
		    array_double(&answer->text, &answer->capacity, 4096, 1) < 0)
			return 0;
	memcpy(answer->text + answer->bytes, piece, bytes);
	answer->bytes += bytes;
	curl.easy_getinfo(curl.handle, CURLINFO_RESPONSE_CODE, &status);
	for (const char *end;
	     status == 200 && answer->context->each &&
	     (end = memchr(answer->text + searched, '\n', answer->bytes - searched));
	     done = searched) {
		searched = (size_t)(end + 1 - answer->text);
		take_stream_line(answer, answer->text + done, searched - done);
	}
	answer->bytes -= done;
	if (done)
		memmove(answer->text, answer->text + done, answer->bytes);
	return answer->enough ? 0 : bytes;
}

/* libcurl calls this at least once a second. */
static int ask_whether_enough(void *data, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
	struct remote_answer *answer = data;

	(void)a, (void)b, (void)c, (void)d;
	if (answer->watches && !answer->enough)
		answer->enough = answer->context->each(NULL, answer->context->data) != 0;
	return answer->enough;
}

/* Turns a problem of RFC 9457 back into a reply. */
static json_t *reply_of_problem(long http, const json_t *problem)
{
	const json_t *places = json_object_get(problem, "errors"), *place;
	json_t *lines = places ? json_array() : NULL;
	const char *advice = http == 401 ? "; give a token by --token-file or DFW_TOKEN" : "";
	size_t i;

	json_array_foreach (places, i, place)
		json_array_append_new(lines, json_text(place, "file")
						     ? json_sprintf("%s:%lld:%lld: %s",
								    json_text(place, "file"),
								    json_number(place, "line"),
								    json_number(place, "column"),
								    json_text_or(place, "text", ""))
						     : json_string(json_text(place, "text")));
	return json_pack("{s:i, s:o, s:o*, s:O*, s:O*}", "status",
			 http == 422 || http == 403		  ? DFW_WRONG_INPUT
			 : http == 502 && json_is_object(problem) ? DFW_INCOMPLETE
			 : http >= 502				  ? DFW_UNREACHABLE
								  : DFW_FAILED,
			 "error",
			 json_text(problem, "detail")
				 ? json_sprintf("%s%s", json_text(problem, "detail"), advice)
				 : json_sprintf("%s: unexpected answer, with the status %ld",
						curl.url, http),
			 "errors", lines, "missing", json_object_get(problem, "missing"), "daemon",
			 json_object_get(problem, "daemon"));
}

static json_t *reply_of_answer(struct remote_answer *answer, CURLcode code)
{
	_cleanup_json_ json_t *json = NULL;
	long http = 0;

	if (answer->reply)
		return TAKE_PTR(answer->reply);
	if (answer->enough)
		return json_pack("{s:i, s:[]}", "status", DFW_DONE, "result");
	if (code != CURLE_OK)
		return json_pack(
			"{s:i, s:o}", "status", DFW_UNREACHABLE, "error",
			json_sprintf("%s: %s%s", curl.url,
				     curl.error[0] ? curl.error : curl.easy_strerror(code),
				     code == CURLE_PEER_FAILED_VERIFICATION
					     ? "; name the server's CA by --ca-file or DFW_CA"
					     : ""));
	curl.easy_getinfo(curl.handle, CURLINFO_RESPONSE_CODE, &http);
	json = json_loadb(answer->text ?: "", answer->bytes, JSON_ALLOW_NUL, NULL);
	return http == 200 && json_object_get(json, "result") ? TAKE_PTR(json)
							      : reply_of_problem(http, json);
}

static json_t *call_server(const struct dfw_context *context, const char *name,
			   const json_t *arguments)
{
	struct remote_answer answer = {context, .watches = context->each && !strcmp(name, "watch")};
	_cleanup_free_ char *body = arguments ? json_dumps(arguments, JSON_COMPACT) : strdup("{}");
	struct curl_slist accept = {.data = "Accept: application/x-ndjson"};
	struct curl_slist headers = {"Content-Type: application/json",
				     context->each ? &accept : NULL};
	const char *host = context->host ?: "";
	const size_t length = strlen(curl.url);
	_cleanup_json_ json_t *url =
		json_sprintf("%.*s/api/v1/operations/%s?local=%s%s%s",
			     (int)length - (curl.url[length - 1] == '/'), curl.url, name,
			     context->local ? "true" : "false", *host ? "&host=" : "", host);
	json_t *reply;

	if (!body || !url || host[strcspn(host, "&#%+ ")])
		return json_pack("{s:i, s:s}", "status", DFW_WRONG_INPUT, "error",
				 "an argument is not UTF-8, or is not the name of a host");
	curl.error[0] = '\0';
	curl.easy_setopt(curl.handle, CURLOPT_URL, json_string_value(url));
	curl.easy_setopt(curl.handle, CURLOPT_HTTPHEADER, &headers);
	curl.easy_setopt(curl.handle, CURLOPT_POSTFIELDS, body);
	curl.easy_setopt(curl.handle, CURLOPT_WRITEDATA, &answer);
	curl.easy_setopt(curl.handle, CURLOPT_XFERINFODATA, &answer);
	reply = reply_of_answer(&answer, curl.easy_perform(curl.handle));
	free(answer.text);
	return reply;
}

enum dfw_status ctl_call(const struct dfw_context *context, const char *name, json_t *arguments,
			 json_t **reply)
{
	if (!curl.url)
		return dfw_call(context, name, arguments, reply);
	*reply = call_server(context, name, arguments);
	json_decref(arguments);
	return *reply ? (enum dfw_status)json_number(*reply, "status") : DFW_FAILED;
}

/* ---- The start ------------------------------------------------------------------------------- */

static const char *remote_setting(const struct invocation *call, const char *option,
				  const char *variable)
{
	const char *value = given_value(call, option) ?: getenv(variable);

	return value && *value ? value : NULL;
}

static enum exit_status load_curl(void)
{
	void *library = dlopen(CURL_LIBRARY, RTLD_NOW);
	bool whole = library;

#define CURL_SYMBOL(name) whole = whole && (curl.name = dlsym(library, "curl_" #name));
	CURL_FUNCTIONS(CURL_SYMBOL)
	if (!whole)
		return complain_failure("--server needs libcurl: %s", dlerror());
	curl.handle = curl.easy_init();
	return curl.handle ? EXIT_DONE : no_memory();
}

/* A token is never a word of the command line, which other users can see. */
static enum exit_status set_remote_token(const struct invocation *call)
{
	const char *file = given_value(call, "--token-file"), *given_token = getenv("DFW_TOKEN");
	_cleanup_free_ char *token = NULL;
	enum exit_status status;
	struct stat found;
	size_t bytes;

	if (file && stat(file, &found) == 0 && S_ISREG(found.st_mode) && found.st_mode & 077)
		return complain_input("%s: other users have access to this token: run `chmod 600`",
				      file);
	if (file && (status = input_read(file, TOKEN_BYTES, &token, &bytes)) != EXIT_DONE)
		return status;
	if (!file && given_token && *given_token)
		token = strdup(given_token);
	if (!token)
		return EXIT_DONE;
	token[strcspn(token, " \r\n")] = '\0';
	curl.easy_setopt(curl.handle, CURLOPT_HTTPAUTH, (long)CURLAUTH_BEARER);
	curl.easy_setopt(curl.handle, CURLOPT_XOAUTH2_BEARER, token);
	return EXIT_DONE;
}

enum exit_status remote_begin(const struct invocation *call)
{
	const char *url = remote_setting(call, "--server", "DFW_SERVER");
	const char *ca = remote_setting(call, "--ca-file", "DFW_CA"), *own = getenv("DFW_CERT");
	enum exit_status status;

	if (!url)
		return EXIT_DONE;
	if (!call->command->operation && !call->command->anywhere)
		return complain_input("%s works on the files of one host: run it there as root, "
				      "without --server and DFW_SERVER",
				      call->command->name);
	if (given(call, "--instance"))
		return complain_input("--instance: the server at %s has only its own", url);
	if (strncmp(url, "https://", 8) != 0)
		return complain_input("--server: must be like https://HOST:9443");
	status = load_curl() ?: set_remote_token(call);
	if (status != EXIT_DONE)
		return status;
	curl.url = url;
	if (ca) {
		curl.easy_setopt(curl.handle, CURLOPT_CAINFO, ca);
		curl.easy_setopt(curl.handle, CURLOPT_CAPATH, NULL);
	}
	if (own && *own)
		curl.easy_setopt(curl.handle, CURLOPT_SSLCERT, own);
	curl.easy_setopt(curl.handle, CURLOPT_CONNECTTIMEOUT, CONNECT_S);
	curl.easy_setopt(curl.handle, CURLOPT_TCP_KEEPALIVE, 1L);
	curl.easy_setopt(curl.handle, CURLOPT_ERRORBUFFER, curl.error);
	curl.easy_setopt(curl.handle, CURLOPT_WRITEFUNCTION, take_remote_bytes);
	curl.easy_setopt(curl.handle, CURLOPT_XFERINFOFUNCTION, ask_whether_enough);
	curl.easy_setopt(curl.handle, CURLOPT_NOPROGRESS, 0L);
	/* libcurl repeats a request that a kept connection has lost. A write must not run twice. */
	curl.easy_setopt(curl.handle, CURLOPT_FORBID_REUSE, 1L);
	return EXIT_DONE;
}

void remote_end(void)
{
	if (!curl.handle)
		return;
	curl.easy_cleanup(TAKE_PTR(curl.handle));
	curl.global_cleanup();
}
