// SPDX-License-Identifier: GPL-2.0
/* Tells systemd that a daemon is ready, and that it does not hang. */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/system/notify.h"
#include "common/base/util.h"

#define ALIVE_NS    (NOTIFY_ALIVE_MS * 1000000ULL)
#define BUSY_MAX_NS (15 * 60 * 1000000000ULL)

static _Atomic uint64_t last_turn_ns;
static clockid_t main_thread_clock;

void notify(const char *state)
{
	const char *path = getenv("NOTIFY_SOCKET");
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	_cleanup_close_ int fd = -1;
	size_t length;

	if (!path || (path[0] != '/' && path[0] != '@'))
		return;
	length = strlen(path);
	if (length >= sizeof(address.sun_path))
		return;
	memcpy(address.sun_path, path, length);
	if (path[0] == '@') /* the abstract name space */
		address.sun_path[0] = '\0';

	fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || sendto(fd, state, strlen(state), MSG_NOSIGNAL, (struct sockaddr *)&address,
			     (socklen_t)(offsetof(struct sockaddr_un, sun_path) + length)) < 0)
		log_warning("cannot notify %s: %m", path);
}

/* See sd_watchdog_enabled(3). */
static bool has_watchdog(void)
{
	const char *pid = getenv("WATCHDOG_PID");

	return getenv("WATCHDOG_USEC") && (!pid || strtol(pid, NULL, 10) == getpid());
}

void notify_alive(void)
{
	if (!has_watchdog() || monotonic_ns() - last_turn_ns < ALIVE_NS / 2)
		return;
	last_turn_ns = monotonic_ns();
	notify("WATCHDOG=1");
}

static void *report_while_busy(void *unused)
{
	struct timespec before = {}, used;

	while (clock_gettime(main_thread_clock, &used) == 0) {
		const bool has_run = used.tv_sec != before.tv_sec || used.tv_nsec != before.tv_nsec;
		const uint64_t turn_ns = last_turn_ns;
		const uint64_t busy_ns = monotonic_ns() - turn_ns;

		if (has_run && busy_ns > ALIVE_NS && busy_ns < BUSY_MAX_NS)
			notify("WATCHDOG=1");
		before = used;
		usleep(NOTIFY_ALIVE_MS * 1000 / 2);
	}
	return unused;
}

void notify_alive_while_busy(void)
{
	sigset_t all, previous;
	pthread_t thread;
	int error;

	if (!has_watchdog())
		return;
	notify_alive();
	/* The thread inherits the mask, and so leaves all signals to the main thread. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &previous);
	error = pthread_getcpuclockid(pthread_self(), &main_thread_clock);
	if (!error)
		error = pthread_create(&thread, NULL, report_while_busy, NULL);
	pthread_sigmask(SIG_SETMASK, &previous, NULL);
	if (error)
		log_errno(-error, "systemd's watchdog may take long work for a hang");
	else
		pthread_detach(thread);
}
