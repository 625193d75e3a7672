// SPDX-License-Identifier: GPL-2.0
/* The daemons' event loop, on epoll. */
#include <errno.h>
#include <stdlib.h>

#include "common/base/arena.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/system/loop.h"
#include "common/system/notify.h"
#include "common/base/util.h"

#define EVENTS_AT_ONCE 32
#define LONGEST_MS     1000

struct loop_source {
	loop_ready *ready; /* NULL if the descriptor is not watched */
	void *data;
};

int loop_open(struct loop *loop)
{
	*loop = (struct loop){.epoll = epoll_create1(EPOLL_CLOEXEC)};
	loop->now_ms = monotonic_ms();
	if (loop->epoll < 0)
		return -errno;
	return 0;
}

void loop_close(struct loop *loop)
{
	cleanup_close(&loop->epoll);
	free(loop->sources);
	*loop = (struct loop){.epoll = -1};
}

static void make_space_for_fd(struct loop *loop, int fd)
{
	int nr = loop->nr_sources ? loop->nr_sources : 32;

	if (fd < loop->nr_sources)
		return;
	while (nr <= fd)
		nr *= 2;
	loop->sources = must_have(reallocarray(loop->sources, (size_t)nr, sizeof(*loop->sources)));
	for (int i = loop->nr_sources; i < nr; i++)
		loop->sources[i] = (struct loop_source){};
	loop->nr_sources = nr;
}

int loop_add(struct loop *loop, int fd, uint32_t events, loop_ready *ready, void *data)
{
	struct epoll_event event = {.events = events, .data.fd = fd};

	make_space_for_fd(loop, fd);
	if (epoll_ctl(loop->epoll, EPOLL_CTL_ADD, fd, &event) < 0)
		return -errno;
	loop->sources[fd] = (struct loop_source){ready, data};
	return 0;
}

int loop_change(struct loop *loop, int fd, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.fd = fd};

	if (epoll_ctl(loop->epoll, EPOLL_CTL_MOD, fd, &event) < 0)
		return -errno;
	return 0;
}

void loop_remove(struct loop *loop, int fd)
{
	epoll_ctl(loop->epoll, EPOLL_CTL_DEL, fd, NULL);
	if (fd >= 0 && fd < loop->nr_sources)
		loop->sources[fd] = (struct loop_source){};
}

static int loop_wait_ms(const struct loop *loop)
{
	int64_t now = monotonic_ms(), wait = loop->next_ms - now;

	if (wait < 0)
		return 0;
	return (int)wait;
}

int loop_run(struct loop *loop, void (*turn)(void *data), void *data)
{
	struct epoll_event events[EVENTS_AT_ONCE];

	loop->next_ms = loop->now_ms;
	while (!loop->stop) {
		int nr = epoll_wait(loop->epoll, events, EVENTS_AT_ONCE, loop_wait_ms(loop));

		if (nr < 0 && errno != EINTR)
			return fail_errno(-errno, "epoll_wait");
		loop->now_ms = monotonic_ms();
		loop->next_ms = loop->now_ms + LONGEST_MS;
		for (int i = 0; i < nr; i++) {
			/* Skip a source that an earlier callback has removed. */
			const struct loop_source source = loop->sources[events[i].data.fd];

			if (source.ready)
				source.ready(source.data, events[i].events);
		}
		turn(data);
		notify_alive();
	}
	return 0;
}
