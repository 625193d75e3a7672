/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_HTTP_H
#define DFW_EXPORT_HTTP_H

#include <stddef.h>

/* A small read-only HTTP server: GET and HEAD. Slow or numerous clients hurt only each other:
 * connections are limited, and time out after some idle seconds. */

struct http_answer {
	const char *type; /* Content-Type */
	char *text;	  /* malloc'd: http.c frees it */
	size_t bytes;
	char note[256]; /* the header Dfw-Note, unless it is "": printable ASCII */
};

/* Sets the answer to a copy of the text. Returns `status`, or 503 without memory. */
unsigned int http_respond(struct http_answer *answer, const char *type, const char *text,
			  size_t bytes, unsigned int status);

/* Answers a request, and returns an HTTP status. `host` is the Host header, or NULL. `path`, such
 * as "/metrics", has no query. http.c adds an ETag, and sends 304 if it matches. */
typedef unsigned int http_handler(void *data, const char *host, const char *path,
				  struct http_answer *answer);

/* Serves the listening socket `fd`, one request at a time. Returns only on error, with a negative
 * errno by fail(). */
int http_server_run(int fd, http_handler *handler, void *data);

#endif
