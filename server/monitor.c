// SPDX-License-Identifier: GPL-2.0
/* The privileged half of a connection. It reads no HTTP, and trusts no token that it has not
 * checked. */
#include <fcntl.h>
#include <sodium.h>

#include "api/access/access.h"
#include "clock.h"
#include "hash.h"
#include "http.h"
#include "monitor.h"
#include "privsep.h"

#define CERTIFICATE_BYTES 16384

struct monitor_stream {
	const struct api_monitor *monitor;
	const json_t *request, *person;
	uint64_t checked_ns;
	bool ended; /* the login no longer holds */
};

static int send_json(int worker, int number, const json_t *json)
{
	size_t bytes;
	_cleanup_free_ char *text = json_compact(json, &bytes);

	return text && bytes <= MONITOR_ANSWER_BYTES ? privsep_send(worker, number, text, bytes)
						     : -EMSGSIZE;
}

static int identify_request(const char *instance, const json_t *request, json_t **person)
{
	const char *hex = json_text(request, "certificate");
	unsigned char der[CERTIFICATE_BYTES];
	struct credentials credentials = {.token = json_text(request, "token"),
					  .session = json_text(request, "session"),
					  .proxy_user = json_text(request, "proxy_user")};

	if (hex && sodium_hex2bin(der, sizeof(der), hex, strlen(hex), NULL,
				  &credentials.certificate_bytes, NULL) == 0)
		credentials.certificate = der;
	return access_identify(instance, &credentials, person);
}

/* Once a second it checks the login again, and sends an empty element if there is no other. So a
 * stream ends with its token, and with its client. */
static int stream_element(json_t *element, void *data)
{
	struct monitor_stream *stream = data;
	_cleanup_json_ json_t *person = NULL;

	if (monotonic_ns() - stream->checked_ns >= SECOND_NS) {
		stream->checked_ns = monotonic_ns();
		alarm(HTTP_HANDLE_S);
		stream->ended |=
			identify_request(stream->monitor->instance, stream->request, &person) < 0 ||
			!json_equal(person, stream->person);
	} else if (!element) {
		return stream->ended;
	}
	if (stream->ended)
		return 1;
	return element ? send_json(stream->monitor->worker, MONITOR_ELEMENT, element)
		       : privsep_send(stream->monitor->worker, MONITOR_ELEMENT, "", 0);
}

static int refuse_request(json_t **reply, int http, const char *why)
{
	*reply = json_pack("{s:i, s:o}", "status", http == 503 ? DFW_UNREACHABLE : DFW_FAILED,
			   "error", json_string(why) ?: json_string("refused"));
	return http;
}

/* Locks one of the person's bytes. The kernel unlocks it if this process dies. */
static bool take_call_slot(int calls, const char *name)
{
	const off_t first = (off_t)(hash_bytes(0, name, strlen(name)) >> 16) * CALLS_PER_PERSON;

	for (off_t i = 0; i < CALLS_PER_PERSON; i++)
		if (fcntl(calls, F_SETLK,
			  &(struct flock){.l_type = F_WRLCK, .l_start = first + i, .l_len = 1}) ==
		    0)
			return true;
	return false;
}

static int call_for_person(const struct api_monitor *monitor, const json_t *person,
			   const json_t *request, json_t **reply)
{
	struct monitor_stream stream = {monitor, request, .person = person};
	const struct dfw_context context = {
		.instance = monitor->instance,
		.host = json_text(request, "host"),
		.local = json_is_true(json_object_get(request, "local")),
		.each = json_is_true(json_object_get(request, "each")) ? stream_element : NULL,
		.data = &stream};
	enum dfw_status status;

	if (!take_call_slot(monitor->calls, json_text_or(person, "name", "")))
		return refuse_request(reply, 429,
				      "you have too many calls under way: wait for one");
	status = access_call(&context, person, json_text_or(request, "operation", ""),
			     json_incref(json_object_get(request, "arguments")), reply);
	fcntl(monitor->calls, F_SETLK, &(struct flock){.l_type = F_UNLCK});
	if (stream.ended) {
		json_decref(*reply);
		return refuse_request(reply, 401, "the login has ended or changed during the call");
	}
	if (json_object_get(*reply, "result"))
		return 200;
	if (json_is_true(json_object_get(*reply, "forbidden")))
		return 403;
	return status == DFW_WRONG_INPUT   ? 422
	       : status == DFW_UNREACHABLE ? 503
	       : status == DFW_INCOMPLETE  ? 502
					   : 409;
}

/* Returns an HTTP status, and sets *reply. */
static int answer_verb(const struct api_monitor *monitor, int verb, const json_t *request,
		       json_t **reply)
{
	_cleanup_json_ json_t *person = NULL;
	char session[SESSION_TEXT_LEN];
	int r;

	failure_forget();
	log_set_level(LOG_CRIT); /* fail() would print */
	r = identify_request(monitor->instance, request, &person);
	if (r == 0 && verb == MONITOR_LOGIN)
		r = session_begin(monitor->instance, person, session);
	if (r == 0 && verb == MONITOR_LOGOUT && json_text(request, "session"))
		r = session_end(monitor->instance, json_text(request, "session"));
	log_set_level(LOG_INFO);
	if (r < 0 && json_object_size(request))
		log_warning("%s: no login: %s", monitor->peer, failure_text(r));
	if (r < 0)
		return refuse_request(reply, r == -EACCES ? 401 : 503, failure_text(r));
	if (verb == MONITOR_CALL)
		return call_for_person(monitor, person, request, reply);
	json_object_set_new(person, "operations", access_operations(person));
	*reply = json_pack("{s:O, s:s*}", "result", person, "session",
			   verb == MONITOR_LOGIN ? session : NULL);
	return 200;
}

static int answer_next_request(const struct api_monitor *monitor)
{
	_cleanup_json_ json_t *request = NULL, *reply = NULL, *refusal = NULL;
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	int verb, r;

	alarm(HTTP_HANDLE_S);
	r = privsep_receive(monitor->worker, 2 * MONITOR_REQUEST_BYTES, &verb, &text, &bytes);
	if (r < 0)
		return r;
	alarm(HTTP_HANDLE_S);
	request = json_loadb(text, bytes, 0, NULL);
	r = answer_verb(monitor, verb, request, &reply);
	r = send_json(monitor->worker, r, reply);
	if (r != -EMSGSIZE)
		return r;
	r = refuse_request(&refusal, 500, "the answer is too long, or cannot be written as JSON");
	return send_json(monitor->worker, r, refusal);
}

void monitor_serve(const struct api_monitor *monitor)
{
	while (answer_next_request(monitor) == 0)
		;
}
