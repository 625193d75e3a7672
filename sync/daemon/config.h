/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_CONFIG_H
#define SYNC_DAEMON_CONFIG_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "sync/daemon/peers.h"
#include "sync/wire.h"

#define CLUSTER_SEEDS 16

/*
 * cluster.json, which dfwctl writes when a host becomes a member:
 *
 *	{"name": "a", "address": "10.0.0.1:7472", "seeds": ["10.0.0.2:7472"], "replicas": 1,
 *	 "writer": true, "store": "local" or {"etcd": ["http://10.0.0.9:2379"]}}
 *
 * "seeds", "replicas" (1), "writer" (false) and "store" ("local") are optional. Only the first host
 * has "writer", and it counts only until a manifest names the writer.
 */
struct cluster_config {
	json_t *json; /* owns the strings */
	const char *name;
	const char *address;
	/* the configured seeds, and the peers from before this start */
	const char *seeds[CLUSTER_SEEDS + PEERS_KEPT];
	size_t nr_seeds;
	uint32_t replicas;
	bool writer;
	const json_t *etcd; /* NULL: the local store */
};

/* Errors are logged, except -ENOENT for a missing file. */
int syncd_config_read(const char *path, struct cluster_config *config);
void syncd_config_free(struct cluster_config *config);

#endif
