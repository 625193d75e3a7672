// SPDX-License-Identifier: GPL-2.0
/* One process runs at a time. When it waits, the clock jumps to the earliest turn of any process.
 * See <world.h>. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>

#include "selftests/support/kernel_sim/kernel.h"
#include "selftests/support/world/world.h"

#define BOOT_NS		(1800000000 * SECOND) /* since 1970 */
#define PREEMPT_ONE_IN	16
#define SLEEPY_FROM_MS	25
#define SLEEPY_SYNCD_MS 200
#define SLEEPY_DFWD_MS	1000
#define MAX_BUSY_TURNS	20000 /* about five seconds */

int64_t world_ns = 1000 * SECOND;
bool world_is_sleepy;

/* ---- Turns ----------------------------------------------------------------------------------- */

void turn_take(void)
{
	while (sem_wait(&self->turn) < 0)
		;
}

static void turn_give(void)
{
	struct process *next = processes;

	for (struct process *one = processes; one < processes + MAX_PROCESSES; one++)
		if (one->pid && !one->ended && !one->stopped && one->turn_ns < next->turn_ns)
			next = one;
	if (next->turn_ns == NEVER)
		world_fail("all processes wait for ever");
	world_ns = MAX(world_ns, next->turn_ns);
	sem_post(&next->turn);
}

void turn_wake(struct process *process, int64_t at_ns)
{
	if (process->listens)
		process->turn_ns = MIN(process->turn_ns, at_ns);
}

static void wake_soon(struct process *process)
{
	if (process->listens)
		turn_wake(process, world_ns + world_delay());
	process->listens = false;
}

/* Gives a turn to each process that waits for a descriptor that is ready now. */
static void show_work(void)
{
	struct epoll_event ready[2 * MAX_PROCESSES];
	const int nr = REAL(epoll_wait)(WAITERS_FD, ready, 2 * MAX_PROCESSES, 0);
	bool has_work[MAX_PROCESSES] = {};

	fflush(stdout); /* all processes share its buffer */
	for (int i = 0; i < nr; i++)
		has_work[ready[i].data.u32] = true;
	for (size_t i = 0; i < MAX_PROCESSES; i++)
		if (has_work[i])
			wake_soon(&processes[i]);
}

void turn_leave(void)
{
	for (size_t i = 0; i < MAX_PROCESSES; i++)
		wake_soon(&processes[i]);
	turn_give();
}

bool turn_wait(bool (*holds)(void *data), void *data, int64_t deadline_ns)
{
	int64_t next_ns;
	bool held;

	show_work();
	next_ns = nanomsg_work();
	held = holds && holds(data);
	do {
		const int64_t soon = world_ns + world_delay();

		self->turn_ns = held ? soon : MAX(soon, MIN(deadline_ns, next_ns));
		self->listens = holds && !held;
		turn_give();
		turn_take();
		process_take_signal();
		next_ns = nanomsg_work();
		held = holds && holds(data);
	} while (!held && world_ns < deadline_ns);
	self->listens = false;
	process_load_statics();
	world_trace("runs", NULL, 0);
	return held;
}

/* A program may lose its turn before any bpf(2), so the others see its work half done. */
REPLACE(kernel_lock, void, void)
{
	if (self->program &&
	    world_below(world_is_sleepy ? 16 * PREEMPT_ONE_IN : PREEMPT_ONE_IN) == 0)
		turn_wait(NULL, NULL, world_ns);
	REAL(kernel_lock)();
}

/* ---- Calls that wait ------------------------------------------------------------------------- */

struct polled {
	struct pollfd *fds;
	nfds_t nr;
};

static bool is_ready(void *data)
{
	const struct polled *polled = data;

	return ppoll(polled->fds, polled->nr, &(struct timespec){}, NULL) != 0;
}

static void announce(int operation, int fd, uint32_t events)
{
	epoll_ctl(WAITERS_FD, operation, fd,
		  &(struct epoll_event){events, {.u32 = (uint32_t)(self - processes)}});
}

static int64_t deadline_in(int ms)
{
	return ms < 0 ? NEVER : world_ns + ms * MILLISECOND;
}

static void wait_ready(struct pollfd *fds, nfds_t nr, int ms)
{
	for (nfds_t i = 0; i < nr; i++)
		announce(EPOLL_CTL_ADD, fds[i].fd, (uint32_t)fds[i].events);
	turn_wait(nr ? is_ready : NULL, &(struct polled){fds, nr}, deadline_in(ms));
	for (nfds_t i = 0; i < nr; i++)
		announce(EPOLL_CTL_DEL, fds[i].fd, 0);
}

REPLACE(poll, int, struct pollfd *fds, nfds_t nr, int ms)
{
	/* The guard's thread would wait for ever. It ends, and dfwd's own thread does its work. */
	if (self->in_helper && ms < 0)
		return errno = EINVAL, -1;
	if (ms)
		wait_ready(fds, nr, ms);
	return REAL(poll)(fds, nr, 0);
}

struct events {
	int epoll;
	struct epoll_event *list;
	int capacity, nr;
	bool was_empty;
};

static bool has_events(void *data)
{
	struct events *events = data;

	events->nr = REAL(epoll_wait)(events->epoll, events->list, events->capacity, 0);
	events->was_empty |= events->nr == 0;
	return events->nr != 0;
}

/* Only a daemon's main loop waits here, so its descriptor stays announced until it is closed. */
REPLACE(epoll_wait, int, int epoll, struct epoll_event *list, int capacity, int ms)
{
	static thread_local unsigned int busy_turns;
	struct events events = {epoll, list, capacity, 0, false};

	if (ms && self->loop_fd != epoll) {
		announce(EPOLL_CTL_ADD, epoll, EPOLLIN);
		self->loop_fd = epoll;
	}
	if (world_is_sleepy && ms >= SLEEPY_FROM_MS)
		ms = MAX(ms, strstr(self->name, "dfwsyncd") ? SLEEPY_SYNCD_MS : SLEEPY_DFWD_MS);
	turn_wait(has_events, &events, deadline_in(ms));
	if (ms && events.was_empty)
		busy_turns = 0;
	else if (++busy_turns > MAX_BUSY_TURNS)
		world_fail("a daemon spins: its main loop never waits");
	return events.nr;
}

/* No caller blocks without MSG_WAITALL. */
REPLACE(recv, ssize_t, int fd, void *data, size_t bytes, int flags)
{
	if (!(flags & MSG_WAITALL))
		return REAL(recv)(fd, data, bytes, flags);
	for (size_t done = 0; done < bytes;) {
		ssize_t got;

		wait_ready(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, -1);
		got = REAL(recv)(fd, (char *)data + done, bytes - done, MSG_DONTWAIT);
		if (got <= 0)
			return got;
		done += (size_t)got;
	}
	return (ssize_t)bytes;
}

static int64_t ns_of(const struct timespec *time)
{
	return time->tv_sec * SECOND + time->tv_nsec;
}

REPLACE(nanosleep, int, const struct timespec *time, struct timespec *left UNUSED)
{
	turn_wait(NULL, NULL, world_ns + ns_of(time));
	return 0;
}

REPLACE(usleep, int, useconds_t us)
{
	turn_wait(NULL, NULL, world_ns + us * MICROSECOND);
	return 0;
}

/* ---- The clock ------------------------------------------------------------------------------- */

/* Each reading takes time, so a loop that watches the clock ends. */
static struct timespec read_clock(clockid_t clock)
{
	const int64_t ns =
		world_ns + (clock == CLOCK_REALTIME
				    ? BOOT_NS + (world ? world->clock_offset_s * SECOND : 0)
				    : 0);

	world_ns += MICROSECOND;
	return (struct timespec){ns / SECOND, ns % SECOND};
}

REPLACE(clock_gettime, int, clockid_t clock, struct timespec *now)
{
	*now = read_clock(clock);
	return 0;
}

REPLACE(time, time_t, time_t *copy)
{
	const time_t now = read_clock(CLOCK_REALTIME).tv_sec;

	if (copy)
		*copy = now;
	return now;
}

/* The daemons read the times of their files. */
REPLACE(write, ssize_t, int fd, const void *data, size_t bytes)
{
	const struct timespec now = read_clock(CLOCK_REALTIME);
	const ssize_t written = REAL(write)(fd, data, bytes);

	if (written > 0)
		futimens(fd, (struct timespec[]){now, now});
	return written;
}
