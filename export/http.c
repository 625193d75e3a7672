// SPDX-License-Identifier: GPL-2.0
#include <inttypes.h>

#include <microhttpd.h>

#include "http.h"
#include "lib/hash.h"
#include "lib/log.h"
#include "lib/util.h"

#define MAX_CONNECTIONS	 64
#define SILENCE_S	 10
#define CONNECTION_BYTES (16 << 10) /* limit for a request's headers */

struct server {
	http_handler *handler;
	void *data;
};

static const char *word_of(unsigned int status)
{
	switch (status) {
	case MHD_HTTP_OK:
	case MHD_HTTP_NOT_MODIFIED:
		return "";
	case MHD_HTTP_FORBIDDEN:
		return "this page is for http://localhost only\n";
	case MHD_HTTP_NOT_FOUND:
		return "not found\n";
	case MHD_HTTP_METHOD_NOT_ALLOWED:
		return "only GET and HEAD are allowed\n";
	default:
		return "the firewall cannot be read now; the log says why\n";
	}
}

#define TAG_LEN 20

/* Replaces the answer by 304 if the client has it. */
static unsigned int compare_tags(struct MHD_Connection *connection, unsigned int status,
				 struct http_answer *answer, char tag[TAG_LEN])
{
	const char *theirs = MHD_lookup_connection_value(connection, MHD_HEADER_KIND,
							 MHD_HTTP_HEADER_IF_NONE_MATCH);

	tag[0] = '\0';
	if (status != MHD_HTTP_OK || !answer->text)
		return status;
	/* After a collision, the client keeps the old answer until the next change. */
	snprintf(tag, TAG_LEN, "\"%016" PRIx64 "\"", hash_bytes(0, answer->text, answer->bytes));
	if (!theirs || strcmp(theirs, tag) != 0)
		return status;
	free(TAKE_PTR(answer->text));
	return MHD_HTTP_NOT_MODIFIED;
}

/* Prometheus refuses an answer without a type. */
static enum MHD_Result respond_http(struct MHD_Connection *connection, unsigned int status,
				    struct http_answer *answer)
{
	char tag[TAG_LEN];
	const unsigned int reported = compare_tags(connection, status, answer, tag);
	const char *word = word_of(reported);
	struct MHD_Response *response =
		answer->text ? MHD_create_response_from_buffer(answer->bytes, answer->text,
							       MHD_RESPMEM_MUST_FREE)
			     : MHD_create_response_from_buffer(strlen(word), (void *)word,
							       MHD_RESPMEM_PERSISTENT);
	enum MHD_Result result;

	if (!response) {
		free(answer->text);
		return MHD_NO;
	}
	MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE,
				answer->text ? answer->type : "text/plain; charset=utf-8");
	if (tag[0])
		MHD_add_response_header(response, MHD_HTTP_HEADER_ETAG, tag);
	if (answer->note[0])
		MHD_add_response_header(response, "Dfw-Note", answer->note);
	MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
	MHD_add_response_header(response, "Content-Security-Policy",
				"default-src 'self'; img-src data:; frame-ancestors 'none'");
	result = MHD_queue_response(connection, reported, response);
	MHD_destroy_response(response);
	return result;
}

static enum MHD_Result handle_http(void *data, struct MHD_Connection *connection, const char *path,
				   const char *method, const char *version, const char *body,
				   size_t *body_bytes, void **state)
{
	static int seen;
	const struct server *server = data;
	struct http_answer answer = {};
	unsigned int status = MHD_HTTP_METHOD_NOT_ALLOWED;

	(void)version;
	(void)body;
	/* The library calls twice: after the headers, and when the request is complete. */
	if (!*state) {
		*state = &seen;
		return MHD_YES;
	}
	if (*body_bytes) {
		*body_bytes = 0;
		return MHD_YES;
	}
	if (strcmp(method, MHD_HTTP_METHOD_GET) == 0 || strcmp(method, MHD_HTTP_METHOD_HEAD) == 0)
		status = server->handler(server->data,
					 MHD_lookup_connection_value(connection, MHD_HEADER_KIND,
								     MHD_HTTP_HEADER_HOST),
					 path, &answer);
	return respond_http(connection, status, &answer);
}

unsigned int http_respond(struct http_answer *answer, const char *type, const char *text,
			  size_t bytes, unsigned int status)
{
	answer->text = malloc(bytes + 1);
	if (!answer->text)
		return 503;
	memcpy(answer->text, text, bytes);
	answer->bytes = bytes;
	answer->type = type;
	return status;
}

int http_server_run(int fd, http_handler *handler, void *data)
{
	struct server server = {handler, data};
	struct MHD_Daemon *daemon = MHD_start_daemon(
		MHD_USE_AUTO, 0, NULL, NULL, handle_http, &server, MHD_OPTION_LISTEN_SOCKET, fd,
		MHD_OPTION_CONNECTION_LIMIT, (unsigned int)MAX_CONNECTIONS,
		MHD_OPTION_CONNECTION_TIMEOUT, (unsigned int)SILENCE_S,
		MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_BYTES, MHD_OPTION_END);

	if (!daemon)
		return fail(-EIO, "cannot serve HTTP");
	while (MHD_run_wait(daemon, -1) == MHD_YES)
		;
	MHD_stop_daemon(daemon);
	return fail(-EIO, "HTTP: the server has failed");
}
