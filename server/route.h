/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_ROUTE_H
#define DFW_SERVER_ROUTE_H

#include "api/access/scope.h"
#include "exchange.h"

enum route_flag {
	ROUTE_OPEN = 1 << 0,   /* it needs no login */
	ROUTE_LINK = 1 << 1,   /* a browser asks for it without X-Requested-With */
	ROUTE_TAGGED = 1 << 2, /* it takes If-Match */
	ROUTE_LIST = 1 << 3,   /* the response is one page of a list of `answer` */
	ROUTE_STREAM = 1 << 4, /* the answer is a stream of events */
};

/* A record, with its name in the OpenAPI description. It is zeroed if there is none. */
struct api_shape {
	const char *name;
	const struct value_type *type;
};

/* A path of the API. The dispatch, the checks of a request and the OpenAPI description come from
 * these rows. */
struct api_route {
	const char *method;
	const char *path; /* after API_ROOT; "{..}" is the request's `name` */
	const char *id;
	const char *help;
	void (*serve)(const struct api_request *request);
	const struct value_type *query; /* a record, or NULL */
	struct api_shape body, answer;
	unsigned int flags;
	int kind;
};

/* Whether the operation takes the parameter "host", which would have no effect on the others. */
static inline bool call_takes_host(const struct operation *row)
{
	return row->allowed_hosts != NO_OTHER_HOST ||
	       among_words("audit drops flow-history flow-kill flow-list group-add group-del "
			   "open-vports "
			   "rules shutdown vport-apply vport-list vport-show watch",
			   row->name);
}

/* Returns the OpenAPI description of these routes, and of all operations. */
json_t *openapi_describe(const struct api_route *routes, size_t nr);

#endif
