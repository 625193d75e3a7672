// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/file.h>
#include <fcntl.h>
#include <sys/wait.h>

#include "file.h"
#include "watchdog.h"
#include "loader/state/commit_confirm.h"
#include "log.h"
#include "api/pins/view.h"

#define LOOK_MS	    1000 /* between checks that the commit-confirm still runs */
#define PATIENCE_MS 2000 /* time for a running or restarting dfwd to revert */
#define MAX_WORDS   32

static struct {
	int argc;
	char **argv;
} own;

void watchdog_arguments(int argc, char **argv)
{
	own.argc = argc;
	own.argv = argv;
}

static int spawn(char **argv, pid_t *pid)
{
	posix_spawnattr_t attributes;
	sigset_t none;
	int r;

	sigemptyset(&none);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setsigmask(&attributes, &none);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSID);
	r = posix_spawn(pid, "/proc/self/exe", NULL, &attributes, argv, environ);
	posix_spawnattr_destroy(&attributes);
	return -r;
}

void watchdog_start(uint32_t generation, uint64_t until_ms)
{
	char option[] = "--" WATCHDOG_OPTION, value[48], *argv[MAX_WORDS + 3] = {};
	int nr = own.argc < MAX_WORDS ? own.argc : MAX_WORDS, r;
	pid_t pid;

	if (!nr)
		return;
	memcpy(argv, own.argv, (size_t)nr * sizeof(*argv));
	snprintf(value, sizeof(value), "%" PRIu32 ":%" PRIu64, generation, until_ms);
	argv[nr] = option;
	argv[nr + 1] = value;
	r = spawn(argv, &pid);
	/* The watchdog forks at once, so this wait is short. */
	if (r == 0 && waitpid(pid, NULL, 0) < 0)
		r = -errno;
	if (r < 0)
		log_errno(r, "if dfwd dies now, the policy will not be rolled back");
}

/* ---- In the watchdog ------------------------------------------------------------------------- */

static bool still_runs(const char *instance, const char *state_dir, uint32_t generation)
{
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	size_t bytes;

	if (access(pin_path(instance, NULL, path), F_OK) < 0)
		return false;
	snprintf(path, sizeof(path), "%s/policy/active", state_dir);
	return file_read(path, 64, &text, &bytes) == 0 && strtoul(text, NULL, 10) == generation;
}

static bool is_served(const char *run_dir)
{
	_cleanup_close_ int fd = -1;
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/dfwd.lock", run_dir);
	fd = open(path, O_RDWR | O_CLOEXEC);
	return fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) < 0;
}

static void watchdog_sleep_ms(uint64_t ms)
{
	const struct timespec time = {(time_t)(ms / 1000), (long)(ms % 1000) * 1000000};

	nanosleep(&time, NULL);
}

bool watchdog_wait(const char *instance, const char *run_dir, const char *state_dir,
		   const char *value)
{
	uint32_t generation;
	uint64_t until, now;

	if (sscanf(value, "%" SCNu32 ":%" SCNu64, &generation, &until) != 2)
		return false;
	if (daemon(0, 1) < 0)
		log_errno(-errno, "if dfwd dies now, the policy will not be rolled back");
	while ((now = boot_ms()) < until) {
		watchdog_sleep_ms(until - now < LOOK_MS ? until - now : LOOK_MS);
		if (!still_runs(instance, state_dir, generation))
			return false;
	}
	if (is_served(run_dir))
		watchdog_sleep_ms(PATIENCE_MS);
	if (is_served(run_dir) || !still_runs(instance, state_dir, generation))
		return false;
	log_notice("dfwd does not run, and nobody has confirmed policy generation %" PRIu32
		   ": taking it back",
		   generation);
	return true;
}
