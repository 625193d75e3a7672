/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FILTER_H
#define DFW_FILTER_H

/* The arguments that select flows, drops and events, by numbers or by names. */

#include <jansson.h>

#include "api/pins/view.h"
#include "naming.h"
#include "operation.h"
#include "policy/policy.h"

/* For the rows of operations with a filter. The caller of filter_read() looks after "vport". */
/* clang-format off */
#define FILTER_ARGUMENTS                                                                      \
	{"vport", IS_STRING, "only at this vport"},                                           \
	{"proto", IS_STRING, "only this IP protocol: a name or a number"},                    \
	{"addr", IS_STRING, "only with this vport, address or prefix at either end"},         \
	{"from", IS_STRING, "only from this vport, address or prefix"},                       \
	{"to", IS_STRING, "only to this vport, address or prefix"},                           \
	{"tag", IS_STRING, "only with a vport at either end that has these tags: K=V,K=V"},   \
	{"network", IS_STRING, "only in this network, or in the networks of this space"},     \
	{"port", IS_INTEGER | IS_STRING, "only with this port, or a service's, at either end"}, \
	{"service", IS_STRING, "only to this service, written as in a rule"}
/* clang-format on */

/* The orders of flow-list: a name and the member that it sorts by. A NULL name ends them. */
extern const char *const flow_orders[][2];

struct end_member {
	struct space_address in; /* its space is DFW_SPACE_ALL for a given address */
	uint32_t bits;
};

/* The vports or the addresses that one argument names. */
struct end_set {
	json_t *vports;		    /* by name; NULL: the argument is an address or a prefix */
	struct end_member *members; /* sorted, single addresses first; NULL: no such argument */
	size_t nr, nr_single, capacity;
};

struct filter {
	struct flow_filter flow; /* for view_flows() and drop_log_read(); it includes the rest */
	struct end_set addr, tag, from, to;
	char *network;		       /* NULL: no such argument */
	struct naming *naming;	       /* NULL: no argument needs the networks */
	struct policy *port, *service; /* see naming_service(); NULL: no such argument */
};

/* Reads FILTER_ARGUMENTS, except for "vport", into a zeroed filter. Returns 0, -EINVAL by fail()
 * for a wrong value or an unknown name, or another negative errno. */
int filter_read(const char *instance, const json_t *arguments, struct filter *filter);

/* Frees the filter, also after a failed filter_read(). */
void filter_close(struct filter *filter);
#define _cleanup_filter_ _cleanup_(filter_close)

/* Returns whether the filter selects an event of dfwd(8), EVENTS. */
bool filter_has_event(const struct filter *filter, const json_t *event);

/* Checks the filter, and runs `part` with those of the `arguments` that its row names. Returns as
 * dfw_run() does. */
int filter_run(const struct dfw_context *context, const struct operation *part,
	       const json_t *arguments, json_t **result);

#endif
