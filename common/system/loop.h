/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOOP_H
#define DFW_LOOP_H

#include <stdint.h>
#include <sys/epoll.h>

/* A daemon's event loop. Times are milliseconds of CLOCK_MONOTONIC: it does not jump when the
 * wall clock does. */

typedef void loop_ready(void *data, uint32_t events);

struct loop {
	int epoll;
	struct loop_source *sources; /* the callbacks, indexed by file descriptor */
	int nr_sources;
	int64_t now_ms;	 /* when this iteration of the loop began */
	int64_t next_ms; /* deadline of the next iteration */
	bool stop;
};

int loop_open(struct loop *loop);
void loop_close(struct loop *loop);

/* Calls `ready` when the descriptor has one of `events` (EPOLLIN, ...). 0 or a negative errno. */
int loop_add(struct loop *loop, int fd, uint32_t events, loop_ready *ready, void *data);
int loop_change(struct loop *loop, int fd, uint32_t events);
/* Stops watching a descriptor. Call it before closing the descriptor. */
void loop_remove(struct loop *loop, int fd);

/* Makes the loop run its next iteration no later than `at_ms`. */
static inline void loop_wake(struct loop *loop, int64_t at_ms)
{
	if (at_ms < loop->next_ms)
		loop->next_ms = at_ms;
}

/* Runs the loop. `turn` is called after each batch of events, and schedules itself by loop_wake. */
int loop_run(struct loop *loop, void (*turn)(void *data), void *data);

#endif
