/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_SIMULATED_HTTP_H
#define SELFTESTS_SIMULATED_HTTP_H

/* Takes the place of the HTTP client, so that a world test can play a platform's API server. The
 * test writes JSON with ' for ". */

#include <sys/eventfd.h>

#include "common/base/arena.h"
#include "common/system/http_client.h"
#include "selftests/support/world/world.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

static struct arena arena;
static const char *authorization;
static long retry_after_s; /* the header of each answer with the status 429 */

/* Each process of the world has its own calls. */
static thread_local struct http_call {
	const char *path; /* NULL: this slot is free */
	size_t version;
	http_line *line;
	http_done *done;
	void *data;
} calls[16];

static char *with_quotes(char *json)
{
	for (char *at = json; (at = strchr(at, '\''));)
		*at = '"';
	return json;
}

static void finish(struct http_call *call, int error, long status, const char *body)
{
	const struct http_result result = {.error = error,
					   .status = status,
					   .retry_after_s = status == 429 ? retry_after_s : 0,
					   .body = with_quotes(text("%s", body)),
					   .nr = strlen(body),
					   .text = "no \1route"};

	call->path = NULL;
	call->done(call->data, &result);
}

static inline void send_event(const struct http_call *call, const char *event)
{
	call->line(call->data, with_quotes(text("%s", event)), strlen(event));
}

/* The test defines this. It answers with finish() or send_event(), or lets the call wait. */
static void serve_call(struct http_call *call);

void http_serve(struct http *http UNUSED, int64_t now_ms UNUSED)
{
	for (struct http_call *call = calls; call < calls + ARRAY_SIZE(calls); call++)
		if (call->path)
			serve_call(call);
}

int http_get(struct http *http UNUSED, size_t endpoint UNUSED, const char *path, long ms UNUSED,
	     http_line *line, http_done *done, void *data, struct http_call **call)
{
	for (*call = calls; (*call)->path;)
		++*call;
	**call = (struct http_call){text("%s", path), 0, line, done, data};
	if (strstr(path, "resourceVersion="))
		(*call)->version = strtoul(strrchr(path, '=') + 1, NULL, 10);
	return 0;
}

void http_cancel(struct http_call *call)
{
	if (call)
		call->path = NULL;
}

void http_authorize(struct http *http UNUSED, const char *token)
{
	authorization = text("%s", token);
}

int http_open(const struct http_config *config UNUSED, struct http **http UNUSED)
{
	return 0;
}

void http_close(struct http *http UNUSED)
{
	memset(calls, 0, sizeof(calls));
}

int http_fd(const struct http *http UNUSED)
{
	static thread_local int never_readable;

	if (!never_readable)
		never_readable = eventfd(0, EFD_CLOEXEC);
	return never_readable;
}

int64_t http_next(const struct http *http UNUSED)
{
	return INT64_MAX;
}

const char *http_escape(struct arena *memory UNUSED, const char *plain)
{
	return plain;
}

const char *http_url_error(const char *url UNUSED)
{
	return NULL;
}

#endif
