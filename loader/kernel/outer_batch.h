/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_OUTER_BATCH_H
#define DFW_LOADER_OUTER_BATCH_H

#include <stddef.h>
#include <stdint.h>

/*
 * Batched updates of maps of maps. Each update from user space waits for a grace period, about 10
 * ms. All updates of a batch share one grace period, even in different outer maps.
 */

#define OUTER_BATCH_OUTERS 12  /* outer maps per batch; enough for a policy or a vport */
#define OUTER_BATCH_MAPS   128 /* updates per outer map, which bounds the open fds */

struct outer_queue {
	int outer;
	bool removes; /* this queue removes an inner map instead of adding some */
	size_t nr;
	uint32_t keys[OUTER_BATCH_MAPS];
	int maps[OUTER_BATCH_MAPS];
	int result;
};

struct outer_batch {
	struct outer_queue queues[OUTER_BATCH_OUTERS];
	size_t nr;
};

/* Queues outer[key] = map, and takes ownership of the fd. A full batch is written first. A negative
 * `map` is returned as the error. */
int outer_batch_add(struct outer_batch *batch, int outer, uint32_t key, int map);
/* Queues the removal of outer[key]. Use it sparingly: each removal takes a thread. */
int outer_batch_remove(struct outer_batch *batch, int outer, uint32_t key);
/* Writes the batch. After an error, the updates that succeeded remain. */
int outer_batch_put(struct outer_batch *batch);
/* Closes the maps that are still queued. */
void outer_batch_clear(struct outer_batch *batch);
#define _cleanup_outer_batch_ _cleanup_(outer_batch_clear)

#endif
