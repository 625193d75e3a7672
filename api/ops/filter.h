/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FILTER_H
#define DFW_FILTER_H

/* The arguments that select flows, drops and events, by numbers or by names. */

#include "api/pins/event_records.h"
#include "naming.h"
#include "operation.h"
#include "policy/policy.h"

/* In JSON, either a number or a service as a rule has it. */
struct port_or_service {
	bool set;
	int64_t number;
	const char *service; /* NULL: it is a number */
};
TYPE_DECLARE(port_or_service, struct port_or_service);

/* An end may be an address or a vport, and a service may be a list. `.refers_to` cannot express
 * that, so api/access/ checks a tenant's addr, from, to, port and service itself. */
#define FILTER_ARGUMENTS_FIELDS(F)                                                                \
	F(optional_string, vport, TENANT, "only at this vport", .refers_to = REF_VPORT)           \
	F(optional_string, proto, TENANT, "only this IP protocol: a name or a number")            \
	F(optional_string, addr, TENANT, "only with this vport, address or prefix at either end") \
	F(optional_string, from, TENANT, "only from this vport, address or prefix")               \
	F(optional_string, to, TENANT, "only to this vport, address or prefix")                   \
	F(optional_string, tag, VIEWER,                                                           \
	  "only with a vport at either end that has these tags: K=V,K=V")                         \
	F(optional_string, network, TENANT,                                                       \
	  "only in this network, or in the networks of this space")                               \
	F(port_or_service, port, TENANT, "only with this port, or a service's, at either end")    \
	F(optional_string, service, TENANT, "only to this service, written as in a rule")
RECORD_DECLARE(filter_arguments, FILTER_ARGUMENTS_FIELDS);

struct end_member {
	struct space_address in; /* its space is DFW_SPACE_ALL for a given address */
	uint32_t bits;
};

/* The vports or the addresses that one argument names. */
struct end_set {
	bool given;
	struct hash_table vports; /* by name; empty: the argument is an address or a prefix */
	LIST_OF(struct end_member) members; /* sorted, single addresses first */
	size_t nr_single;
};

struct filter {
	struct flow_filter flow; /* for view_flows() and drop_log_read(); it includes the rest */
	struct end_set addr, tag, from, to;
	struct arena arena;
	const char *network;	       /* NULL: no such argument */
	struct naming *naming;	       /* NULL: no argument needs the networks */
	struct policy *port, *service; /* see naming_service(); NULL: no such argument */
};

/* Reads the arguments, except for `vport`, into a zeroed filter. Returns 0, -EINVAL by fail()
 * for a wrong value or an unknown name, or another negative errno. */
int filter_read(const char *instance, const struct filter_arguments *arguments,
		struct filter *filter);

/* Frees the filter, also after a failed filter_read(). */
void filter_close(struct filter *filter);
#define _cleanup_filter_ _cleanup_(filter_close)

/* Returns whether the filter selects an event of dfwd(8), EVENTS. */
bool filter_has_event(const struct filter *filter, const struct event_record *event);

/* Checks the arguments before they go to other hosts. Returns as filter_read(). */
int filter_check(const char *instance, const struct filter_arguments *arguments);

#endif
