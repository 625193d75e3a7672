/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_EXCHANGE_H
#define DFW_SERVER_EXCHANGE_H

/* Helpers for a connection's unprivileged worker: they read the request, call the privileged
 * process (the monitor), and respond. A function that returns false or NULL has already sent an
 * error response (a "problem" of RFC 9457). */

#include "libdfw/model/errors.h"
#include "libdfw/model/etag.h"
#include "ops/rpc/operation.h"
#include "common/system/http.h"
#include "server/monitor.h"

#define API_ROOT       "/api/v1"
#define SESSION_COOKIE "__Host-dfw-session"
#define JSON_TYPE      "application/json"
#define PROBLEM_TYPE   "application/problem+json"
#define LINES_TYPE     "application/x-ndjson"
#define EVENTS_TYPE    "text/event-stream"

/* The worker's state, which is the `data` of its struct http_site. */
struct api_worker {
	int monitor;
	int console;		    /* the folder with the web console's files, or -1 */
	const char *proxy_header;   /* the header in which a proxy names the user, or NULL */
	const char *issuer;	    /* the OpenID provider, or NULL */
	enum error_code last_error; /* from the privileged process's latest reply */
};

/* An HTTP request that has been matched to a route, that is, a method and path of the API. */
struct api_request {
	struct http_exchange *http;
	/* what the route serves (rules, groups, vports ...), as an enum object_kind */
	int kind;
	const char *name; /* the path after the route's fixed part; "": none */
	json_t *query;	  /* the query parameters, validated and converted to their JSON types */
	json_t *body;	  /* an object; empty if the request has none */
};

/* Answers with a problem of RFC 9457, and returns false. */
bool answer_problem(struct http_exchange *http, unsigned int status, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Like answer_problem(), but takes the details from the reply of a failed operation. */
bool answer_failed_reply(struct http_exchange *http, unsigned int status, const json_t *reply);
/* Sends a JSON response, and takes the reference of `json`. Keys are sorted, so equal objects give
 * identical bodies. */
void answer_json(struct http_exchange *http, unsigned int status, json_t *json);

/* Converts the query parameters to the types of the record's fields. Refuses unknown parameters. */
json_t *typed_query(struct http_exchange *http, const struct value_type *record);
/* Returns the body, which must be a JSON object or empty. */
json_t *parsed_body(struct http_exchange *http);
/* Returns the request's bearer token, session cookie, client certificate and proxy user, as JSON
 * for the monitor. Cannot fail. */
json_t *request_credentials(const struct http_exchange *http);
/* Returns If-Match or If-None-Match in the form for etag_check(), or NULL if there is neither. */
json_t *request_condition(const struct http_exchange *http);

/* Sends a request to the privileged process, and takes its reference. Returns the status of the
 * first reply message, and sets the malloc'd *text. Returns 0 after sending an error response. */
int monitor_ask(struct http_exchange *http, enum monitor_verb verb, json_t *request, char **text);
/* Receives the next message from the privileged process. Returns its status, or 0 if the process is
 * gone. Sends no HTTP response. */
int monitor_hear(const struct http_exchange *http, char **text);
/* Like monitor_ask(), but returns the parsed reply, or NULL after an error response. */
json_t *monitor_reply(struct http_exchange *http, enum monitor_verb verb, json_t *request);
/* Builds the message that asks the monitor to run an operation. It includes the credentials, and
 * the query parameters "host" and "local". Takes the reference of `arguments`. */
json_t *call_request(const struct api_request *request, const char *operation, json_t *arguments);

#define PAGE_ITEMS     100
#define PAGE_MAX_ITEMS 10000

/* Finds the requested page in a list of `nr` items. Returns the next page's offset, or JSON
 * null. */
json_t *page_range(const struct api_request *request, size_t nr, size_t *first, size_t *end);
/* Runs an operation that returns a list. In the reply, "result" is the page that ?offset and ?limit
 * select, and "next" is the next page's offset. Takes the reference of `arguments`. */
json_t *page_of_call(const struct api_request *request, const char *operation, json_t *arguments);

#endif
