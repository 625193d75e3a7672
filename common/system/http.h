/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_HTTP_H
#define DFW_HTTP_H

#include <netinet/in.h>

#include "common/base/json.h"

/* A bounded HTTP server on libmicrohttpd, without threads. */

/* timeout for the TLS handshake and the headers, and for an idle connection */
#define HTTP_HEAD_S   20
#define HTTP_BODY_S   120  /* timeout for reading a body, and for sending the response */
#define HTTP_HANDLE_S 3700 /* timeout for a request handler */
#define HTTP_TAG_LEN  20

struct http_exchange;

struct http_site {
	/* Optional. Runs before the body is read, and may answer at once or raise `max_body`. */
	void (*admit)(struct http_exchange *http);
	/* Answers a complete request. A body beyond `max_body` is dropped, and sets `too_long`. */
	void (*handle)(struct http_exchange *http);
	void *data;
	const char *certificate, *key; /* PEM texts; NULL: no TLS */
	struct MHD_Daemon *daemon;     /* set by http.c */
	bool deadlines;
};

struct http_exchange {
	struct http_site *site;
	struct MHD_Connection *connection;
	const char *method; /* "GET" also for a HEAD request, which sets `head` */
	const char *path;   /* decoded, and without the query */
	bool head;
	char *body;
	size_t body_bytes, max_body;
	bool too_long;
	json_t *state; /* for the handler's own use; http.c releases it */

	unsigned int status; /* 0: not answered yet */
	json_t *headers;
	char *text;
	size_t bytes, sent;
	/* If set, the response is streamed, and `text` is its first chunk. Each call stores the
	 * next, non-empty chunk in `text` and `bytes`, and the last call clears `more`. Returning
	 * false aborts the response. */
	bool (*more)(struct http_exchange *http);
};

/* These return a header or a cookie of the request, or NULL. */
const char *http_header(const struct http_exchange *http, const char *name);
const char *http_cookie(const struct http_exchange *http, const char *name);
/* Returns the query as a new object of strings. NULL: a key repeats, or a text is not UTF-8. */
json_t *http_query(const struct http_exchange *http);
/* Returns the DER of the client's certificate, or NULL. The client has proved that it has the key.
 * Nothing else is checked, except that *in_date tells whether it is valid now. */
const void *http_peer_certificate(const struct http_exchange *http, size_t *bytes, bool *in_date);

/* Sets a header of the answer. */
void http_set(struct http_exchange *http, const char *name, const char *value);
/* Answers, and takes the malloc'd `text`. If that is NULL, the status is 503. An answer to GET gets
 * the ETag of its text, and becomes 304 if the client has it. */
void http_answer(struct http_exchange *http, unsigned int status, const char *type, char *text,
		 size_t bytes);
/* Answers with a copy of a plain text. */
void http_say(struct http_exchange *http, unsigned int status, const char *text);
/* Returns the standard phrase of a status. */
const char *http_phrase(unsigned int status);

/* Serves the listening socket `fd`, one request at a time. Connections are limited, and time out
 * after some idle seconds. Returns only on error, with a negative errno by fail(). */
int http_serve_all(struct http_site *site, int fd);

/* Prepares a site for http_serve_one(), which may then be called in a forked child. Returns 0, or
 * logs the error and returns a negative errno. */
int http_prepare(struct http_site *site);
/* Serves the connection `fd` until it ends, and closes it. If the site has `deadlines`, SIGALRM
 * ends the process when an HTTP_*_S timeout expires. Returns 0, or logs the error and returns a
 * negative errno. */
int http_serve_one(struct http_site *site, int fd, const struct sockaddr *peer, socklen_t bytes);

#endif
