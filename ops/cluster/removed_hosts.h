/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_REMOVED_HOSTS_H
#define DFW_REMOVED_HOSTS_H

/* Finds the hosts that were revoked or forgotten, and whose logs nobody reads any more. */

#include "ops/cluster/cluster_log_records.h"

struct removed_host {
	uint32_t id;
	const char *name;
	const char *at; /* RFC 3339, UTC */
};

struct removed_host_list {
	LIST_OF(struct removed_host);
};

/* Returns the former members that these entries of the cluster log name. */
struct removed_host_list removed_hosts_in(struct arena *arena,
					  const struct listed_decision_list *entries);
/* Whether the list has the host with this id. */
bool removed_hosts_have(const struct removed_host_list *hosts, uint32_t id);

#endif
