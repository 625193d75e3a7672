/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_EXCHANGE_H
#define DFW_SERVER_EXCHANGE_H

/* The worker's means to read a request, to ask the monitor, and to answer. A function that returns
 * false or NULL has answered with a problem. */

#include "api/model/errors.h"
#include "api/model/etag.h"
#include "api/ops/operation.h"
#include "http.h"
#include "monitor.h"

#define API_ROOT       "/api/v1"
#define SESSION_COOKIE "__Host-dfw-session"
#define JSON_TYPE      "application/json"
#define PROBLEM_TYPE   "application/problem+json"
#define LINES_TYPE     "application/x-ndjson"
#define EVENTS_TYPE    "text/event-stream"

/* The `data` of the site. */
struct api_worker {
	int monitor;
	int console;		    /* the folder of its files, or -1 */
	const char *proxy_header;   /* NULL: none counts */
	enum error_code last_error; /* of the monitor's latest answer */
};

/* A request that has found its route. */
struct api_request {
	struct http_exchange *http;
	int kind;	  /* the route's enum object_kind */
	const char *name; /* the path after the route's fixed part; "": none */
	json_t *query;	  /* typed and checked */
	json_t *body;	  /* an object; empty if the request has none */
};

/* Answers with a problem of RFC 9457, and returns false. */
bool answer_problem(struct http_exchange *http, unsigned int status, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Like answer_problem(), for a reply of dfw_call() without a result. */
bool answer_failed_reply(struct http_exchange *http, unsigned int status, const json_t *reply);
/* Answers with JSON, and takes its reference. Equal objects have equal texts. */
void answer_json(struct http_exchange *http, unsigned int status, json_t *json);

/* Returns the query with the types of the record's fields. An unknown parameter is a problem. */
json_t *typed_query(struct http_exchange *http, const struct value_type *record);
/* Returns the body, which must be a JSON object or empty. */
json_t *parsed_body(struct http_exchange *http);
/* Returns the request's credentials, as the monitor takes them. Cannot fail. */
json_t *request_credentials(const struct http_exchange *http);
/* Returns the condition of the request's headers as etag_check() takes it, or NULL for none. */
json_t *request_condition(const struct http_exchange *http);

/* Sends a request to the monitor, and takes its reference. Returns the first message's number, and
 * sets the malloc'd *text. Returns 0 after a problem. */
int monitor_ask(struct http_exchange *http, enum monitor_verb verb, json_t *request, char **text);
/* Returns the number of the monitor's next message, or 0 if it is gone. Does not answer. */
int monitor_hear(const struct http_exchange *http, char **text);
/* Like monitor_ask(), and returns the reply if it has a result. */
json_t *monitor_reply(struct http_exchange *http, enum monitor_verb verb, json_t *request);
/* Returns the request for an operation, with "host" and "local" of the query. Takes the reference
 * of `arguments`. */
json_t *call_request(const struct api_request *request, const char *operation, json_t *arguments);

#define PAGE_ITEMS     100
#define PAGE_MAX_ITEMS 10000

/* Finds the page of the query in a list of `nr`. Returns the next offset, or JSON's null. */
json_t *page_range(const struct api_request *request, size_t nr, size_t *first, size_t *end);
/* Like monitor_reply() for an operation that returns a list. The reply has the query's page as its
 * result, and "next". Takes the reference of `arguments`. */
json_t *page_of_call(const struct api_request *request, const char *operation, json_t *arguments);

#endif
