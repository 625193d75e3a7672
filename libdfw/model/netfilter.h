/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_NETFILTER_H
#define DFW_NETFILTER_H

#include <dfw/flow.h>

/* An entry of netfilter's connection tracking. Each tuple is the key that its sender has. */
struct netfilter_connection {
	struct dfw_flow_key original, reply;
	bool is_live; /* it is assured, and not closed */
};

typedef void netfilter_visitor(const struct netfilter_connection *connection, void *data);

/* Calls `each` for the connections of this network namespace. Returns 0 or a negative errno. */
int netfilter_each_connection(netfilter_visitor *each, void *data);

#endif
