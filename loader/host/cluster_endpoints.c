// SPDX-License-Identifier: GPL-2.0
/* Keeps the addresses of the cluster's own services, so that dfwd can refuse changes that would cut
 * a host off from them. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "ops/rpc/link.h"
#include "common/base/addr.h"
#include "loader/host/cluster_endpoints.h"

/* Appends "10.0.0.1:7472" or "[2001:db8::1]:7472", which may be part of a URL. */
static void add_endpoint(struct cluster_endpoints *endpoints, const char *name, const char *text,
			 bool etcd)
{
	struct cluster_endpoint endpoint = {.etcd = etcd};
	char address[ADDR_TEXT_LEN];

	if (!text)
		return;
	if (strstr(text, "://"))
		text = strstr(text, "://") + strlen("://");
	if (sscanf(text, "[%45[^]]]:%5hu", address, &endpoint.port) != 2 &&
	    sscanf(text, "%45[^:]:%5hu", address, &endpoint.port) != 2)
		return;
	snprintf(endpoint.name, sizeof(endpoint.name), "%s", name);
	if (addr_parse(address, &endpoint.address) == 0)
		*list_push(NULL, endpoints) = endpoint;
}

void cluster_endpoints_read(struct cluster_endpoints *endpoints,
			    const struct peer_addresses *report)
{
	endpoints->nr = 0;
	list_for_each (member, &report->members)
		add_endpoint(endpoints, member->key, member->value, false);
	list_for_each (url, &report->etcd)
		add_endpoint(endpoints, "etcd", *url, true);
}
