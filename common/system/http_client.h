/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_HTTP_CLIENT_H
#define DFW_HTTP_CLIENT_H

#include <stddef.h>
#include <stdint.h>

/* A non-blocking HTTP client for a few endpoints. libcurl's sockets sit in one epoll descriptor,
 * http_fd(). Call http_serve() when that is readable, and at the time that http_next() returns. TLS
 * files are read once, in http_open(), so the process may lose access to them later. */

#define HTTP_URLS_MAX		 8
#define HTTP_ANSWER_MAX		 (2U << 20)  /* the default size limit of a response, in bytes */
#define HTTP_LINE_MAX		 (64U << 10) /* the same for one line of a streamed response */
#define HTTP_SWITCHING_PROTOCOLS 101	     /* the status of a WebSocket */

struct http_config {
	const char *const *urls; /* http://HOST:PORT or https://HOST:PORT, no path */
	size_t nr_urls;
	const char *unix_socket; /* connect to this path instead of the URLs' hosts; not copied */
	bool websocket; /* a stream is a WebSocket, whose messages are its lines; not with https */
	/* PEM files for https; each may be NULL. https needs `ca_file` or `system_cas`. */
	const char *ca_file;
	const char *ca_pem; /* the same as a text, in place of the file */
	const char *certificate_file;
	const char *key_file; /* NULL: the key is in the certificate's file */
	bool system_cas;      /* without `ca_file`, trust the CAs of this machine */
	bool unverified;      /* accept any certificate; only for requests without secrets */
	bool use_proxy;	      /* obey https_proxy and its like in the environment */
	/* Use a new connection each time, since libcurl resends a request if a reused connection
	 * breaks. */
	bool no_reuse;
	bool redirects;	  /* follow a few redirects, from an https endpoint only to https */
	bool checks_end;  /* see http_result.may_be_cut */
	bool posts_forms; /* bodies are URL-encoded forms instead of JSON */
	const char *stream_accept; /* a stream's "Accept: ..." header, not copied; NULL: none */
	/* connect timeout, including TLS; 0: a default that suits failover */
	long connect_ms;
	size_t longest; /* the size limit of a response or a line; 0 selects the defaults above */
};

struct arena;
struct http;
struct http_call;

struct http_result {
	/* 0: there is an answer, of any status. -ECONNREFUSED: no connection. -ECONNRESET: it
	 * broke, or the answer was cut short. -ETIMEDOUT. -EMSGSIZE: the answer is too long.
	 * -EPROTO: not HTTP, or TLS failed. */
	int error;
	bool untrusted; /* the server's certificate could not be verified */
	long status;
	long retry_after_s; /* from the header Retry-After; 0: there is none */
	/* The answer has no length, no chunks, and no close_notify of TLS (RFC 2818, 2.2.1), so it
	 * may have been cut off. It is valid only with `checks_end`. */
	bool may_be_cut;
	const char *body;
	size_t nr;
	const char *text; /* error message */
};

/* Called by http_serve, once for each call that was begun and not cancelled. */
typedef void http_done(void *data, const struct http_result *result);
/* Gets a line of a stream, without the newline. Must not begin or cancel calls. */
typedef void http_line(void *data, const char *line, size_t nr);

/* Returns why an endpoint's URL is invalid, or NULL. */
const char *http_url_error(const char *url);
/* Returns the percent-encoding of a text (RFC 3986, 2.1). It needs libcurl. */
const char *http_escape(struct arena *arena, const char *text);

/* Returns 0, or fail() if libcurl or a file is missing, or an endpoint is invalid. */
int http_open(const struct http_config *config, struct http **http);
void http_close(struct http *http);

int http_fd(const struct http *http);
void http_serve(struct http *http, int64_t now_ms);
int64_t http_next(const struct http *http);

size_t http_endpoints(const struct http *http);
const char *http_url(const struct http *http, size_t endpoint);
/* Sets the Authorization header of all later calls; NULL: none. */
void http_authorize(struct http *http, const char *token);

/* Posts `body` (JSON, malloc'd) to an endpoint, and always takes ownership of it. After a negative
 * errno nothing has begun. */
int http_post(struct http *http, size_t endpoint, const char *path, char *body, long timeout_ms,
	      http_done *done, void *data, struct http_call **call);
/* Like http_post, for an endless answer that comes line by line. */
int http_stream(struct http *http, size_t endpoint, const char *path, char *body, http_line *line,
		http_done *done, void *data, struct http_call **call);
/* Like http_post with the method GET, or like http_stream if `line` is not NULL. */
int http_get(struct http *http, size_t endpoint, const char *path, long timeout_ms, http_line *line,
	     http_done *done, void *data, struct http_call **call);
/* Returns the status of an answer that is still arriving, or 0 before its first line. */
long http_status(const struct http_call *call);
/* Posts a copy of `body` to the first endpoint, or gets `path` if that is NULL, and blocks until
 * the call has ended. The texts of the result are allocated from `arena`. */
struct http_result http_fetch(struct http *http, const char *path, const char *body,
			      long timeout_ms, struct arena *arena);
/* Like http_fetch(), with the method PUT. */
struct http_result http_put(struct http *http, const char *path, const char *body, long timeout_ms,
			    struct arena *arena);
/* Aborts a request without calling its `done` callback. `call` may be NULL. */
void http_cancel(struct http_call *call);

#endif
