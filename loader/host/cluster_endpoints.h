/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CLUSTER_ENDPOINTS_H
#define DFW_LOADER_CLUSTER_ENDPOINTS_H

#include <dfw/types.h>

#include "common/base/arena.h"

struct peer_addresses;

/* An address at which a member's dfwsyncd or an etcd server listens. */
struct cluster_endpoint {
	char name[64]; /* the cluster member's name, or "etcd" */
	struct dfw_addr address;
	uint16_t port; /* in host byte order; dfwsyncd also listens on port + 1 */
	bool etcd;
};

struct cluster_endpoints {
	LIST_OF(struct cluster_endpoint); /* malloc'd */
};

/* Replaces the list by dfwsyncd's report. URLs with a host name are left out. */
void cluster_endpoints_read(struct cluster_endpoints *endpoints,
			    const struct peer_addresses *report);

#endif
