/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_ROUTE_H
#define DFW_SERVER_ROUTE_H

#include "server/access/scope.h"
#include "server/exchange.h"

enum route_flag {
	ROUTE_OPEN = 1 << 0,   /* needs no login */
	ROUTE_LINK = 1 << 1,   /* needs no X-Requested-With header, so a plain link works */
	ROUTE_TAGGED = 1 << 2, /* accepts an ETag in If-Match */
	ROUTE_LIST = 1 << 3,   /* responds with one page of a list of the route's `answer` type */
	ROUTE_STREAM = 1 << 4, /* responds with server-sent events */
};

/* The type of a request or response body, with its schema's name in OpenAPI. Zeroed if there is no
 * body. */
struct api_shape {
	const char *name;
	const struct value_type *type;
};

/* One method and path of the API. A table of these drives dispatch, request validation and the
 * OpenAPI description. */
struct api_route {
	const char *method;
	const char *path; /* below /api/v1; "{...}" matches the name of an object or operation */
	const char *id;
	const char *help;
	void (*serve)(const struct api_request *request);
	const struct value_type *query; /* describes the query parameters; NULL if there are none */
	struct api_shape body, answer;
	unsigned int flags;
	int kind;
};

/* Whether the operation can be directed at one host of the cluster with ?host=NAME. */
static inline bool call_takes_host(const struct operation *row)
{
	return row->allowed_hosts != NO_OTHER_HOST ||
	       word_listed("audit drops flow-history flow-kill flow-list group-add group-del "
			   "open-vports "
			   "rules shutdown vport-apply vport-list vport-show watch",
			   row->name);
}

/* Returns the OpenAPI description of these routes, and of all operations. */
json_t *openapi_describe(const struct api_route *routes, size_t nr);

#endif
