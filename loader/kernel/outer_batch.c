// SPDX-License-Identifier: GPL-2.0
/* Batches updates of maps of maps, so that they share one RCU grace period. */
#include <pthread.h>

#include "loader/kernel/maps.h"
#include "loader/kernel/outer_batch.h"
#include "common/base/util.h"

void outer_batch_clear(struct outer_batch *batch)
{
	for (size_t i = 0; i < batch->nr; i++) {
		struct outer_queue *queue = &batch->queues[i];

		while (queue->nr > 0)
			cleanup_close(&queue->maps[--queue->nr]);
	}
	batch->nr = 0;
}

static void *put_queue(void *data)
{
	struct outer_queue *queue = data;

	if (queue->removes)
		queue->result = map_remove(queue->outer, &queue->keys[0]);
	else
		queue->result = map_put_batch(queue->outer, queue->keys, queue->maps,
					      sizeof(queue->maps[0]), queue->nr);
	return NULL;
}

/* Updates the outer maps in parallel threads, so that they wait for the same grace period. */
int outer_batch_put(struct outer_batch *batch)
{
	pthread_t threads[OUTER_BATCH_OUTERS];
	bool begun[OUTER_BATCH_OUTERS] = {};
	int r = 0;

	for (size_t i = 1; i < batch->nr; i++)
		begun[i] = pthread_create(&threads[i], NULL, put_queue, &batch->queues[i]) == 0;
	for (size_t i = 0; i < batch->nr; i++)
		if (!begun[i])
			put_queue(&batch->queues[i]);
	for (size_t i = 0; i < batch->nr; i++) {
		if (begun[i])
			pthread_join(threads[i], NULL);
		if (r == 0)
			r = batch->queues[i].result;
	}
	outer_batch_clear(batch);
	return r;
}

/* Returns a queue for `outer` with a free entry. A full batch is written first; *r gets the
 * result. The kernel cannot batch removals, so each one gets a queue of its own. */
static struct outer_queue *open_queue(struct outer_batch *batch, int outer, bool removes, int *r)
{
	struct outer_queue *queue = batch->queues;

	*r = 0;
	while (queue < &batch->queues[batch->nr] &&
	       (queue->outer != outer || queue->removes || removes))
		queue++;
	if (queue == &batch->queues[OUTER_BATCH_OUTERS] ||
	    (queue < &batch->queues[batch->nr] && queue->nr == OUTER_BATCH_MAPS)) {
		*r = outer_batch_put(batch);
		queue = batch->queues;
	}
	if (queue == &batch->queues[batch->nr]) {
		queue->outer = outer;
		queue->removes = removes;
		queue->nr = 0;
		batch->nr++;
	}
	return queue;
}

int outer_batch_add(struct outer_batch *batch, int outer, uint32_t key, int map)
{
	struct outer_queue *queue;
	int r;

	if (map < 0)
		return map;
	queue = open_queue(batch, outer, false, &r);
	queue->keys[queue->nr] = key;
	queue->maps[queue->nr++] = map;
	return r;
}

int outer_batch_remove(struct outer_batch *batch, int outer, uint32_t key)
{
	int r;
	struct outer_queue *queue = open_queue(batch, outer, true, &r);

	queue->keys[queue->nr] = key;
	queue->maps[queue->nr++] = -1;
	return r;
}
