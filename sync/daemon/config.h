/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_CONFIG_H
#define SYNC_DAEMON_CONFIG_H

#include <stddef.h>
#include <stdint.h>

#include "libdfw/model/cluster_settings.h"
#include "sync/daemon/transport/peers.h"
#include "sync/wire.h"

#define CLUSTER_SEEDS 16

/* The checked content of cluster.json; see struct cluster_settings. */
struct cluster_config {
	struct arena arena; /* owns the strings */
	const char *name;
	const char *site; /* "": none */
	const char *address;
	/* addresses to contact for joining: the configured ones, and those of peers known before
	 * the restart */
	const char *seeds[CLUSTER_SEEDS + PEERS_KEPT];
	size_t nr_seeds;
	uint32_t replicas;
	bool writer;
	struct string_list etcd; /* etcd's URLs; empty if the cluster has no etcd */
};

/* Reads and validates cluster.json. Errors are logged, except -ENOENT for a missing file. */
int syncd_config_read(const char *path, struct cluster_config *config);
void syncd_config_free(struct cluster_config *config);

#endif
