// SPDX-License-Identifier: GPL-2.0
/* Starts and runs the process that reverts an unconfirmed policy for a dead or hung dfwd. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "libdfw/control/request.h"
#include "libdfw/pins/view.h"
#include "common/base/file.h"
#include "loader/state/commit_confirm.h"
#include "common/base/log.h"
#include "loader/change/watchdog.h"

#define POLL_MS	     1000
#define GRACE_MS     2000   /* the time that dfwd gets to revert by itself */
#define BUSY_US	     100000 /* a dfwd that used this much CPU time gets another GRACE_MS */
#define GRACE_MAX_MS 30000  /* the longest total wait for a busy dfwd */
#define MAX_WORDS    32
#define TICKET_LEN   64
#define FENCE_SIGNAL SIGUSR2
#define REVERT_LOCK  "revert.lock"

static struct {
	int argc;
	char **argv;
} own;

/* Returns the path of the file that names the watchdog responsible for a generation. A watchdog
 * exits once the file no longer holds its id (ticket). */
static const char *ticket_path(const struct instance *instance, uint32_t generation, char *path)
{
	snprintf(path, PATH_MAX, "%s/unconfirmed.%" PRIu32, instance->run_dir, generation);
	return path;
}

/* ---- In dfwd --------------------------------------------------------------------------------- */

static void restart_dfwd(int signal)
{
	(void)signal;
	execv("/proc/self/exe", own.argv);
	_exit(EXIT_FAILURE);
}

void watchdog_init(int argc, char **argv)
{
	/* Without SA_NODEFER the restarted dfwd would inherit the signal as blocked. */
	const struct sigaction action = {.sa_handler = restart_dfwd, .sa_flags = SA_NODEFER};

	own.argc = argc;
	own.argv = argv;
	sigaction(FENCE_SIGNAL, &action, NULL);
	/* A restart through /proc/self/exe names the process "exe", so restore its name. */
	prctl(PR_SET_NAME, program_invocation_short_name, 0, 0, 0);
}

void watchdog_wait_for_revert(const struct instance *instance)
{
	char path[PATH_MAX];
	_cleanup_close_ int lock =
		open(run_dir_path(instance, REVERT_LOCK, path), O_RDONLY | O_CLOEXEC);

	if (lock >= 0)
		flock(lock, LOCK_EX);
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

void watchdog_start(const struct instance *instance, uint32_t generation, uint64_t until_ms)
{
	char option[] = "--" WATCHDOG_OPTION, ticket[TICKET_LEN], *argv[MAX_WORDS + 3] = {};
	int nr = own.argc < MAX_WORDS ? own.argc : MAX_WORDS, r;
	char path[PATH_MAX];
	pid_t pid;

	if (!nr)
		return;
	memcpy(argv, own.argv, (size_t)nr * sizeof(*argv));
	snprintf(ticket, sizeof(ticket), "%" PRIu32 ":%" PRIu64 ":%" PRIu64, generation, until_ms,
		 boot_ms());
	argv[nr] = option;
	argv[nr + 1] = ticket;
	r = spawn(argv, &pid);
	/* The child exits once the watchdog is ready and has registered itself in its ticket
	 * file. */
	if (r == 0 && waitpid(pid, NULL, 0) < 0)
		r = -errno;
	if (r == 0 && access(ticket_path(instance, generation, path), F_OK) < 0)
		r = -errno;
	if (r < 0)
		log_errno(r, "if dfwd dies now, the policy will not be rolled back");
}

void watchdog_cancel(const struct instance *instance, uint32_t generation)
{
	char path[PATH_MAX];

	unlink(ticket_path(instance, generation, path));
}

/* ---- In the watchdog ------------------------------------------------------------------------- */

/* Returns the process that holds dfwd's lock, or 0. */
static pid_t running_dfwd(const struct instance *instance)
{
	char path[PATH_MAX], text[16] = "";
	_cleanup_close_ int fd =
		open(run_dir_path(instance, "dfwd.lock", path), O_RDONLY | O_CLOEXEC);
	pid_t pid;

	if (fd < 0 || read(fd, text, sizeof(text) - 1) <= 0)
		return 0;
	/* Check the pid first: probing the lock could make a starting dfwd give up. */
	pid = (pid_t)strtol(text, NULL, 10);
	if (pid <= 0 || kill(pid, 0) < 0 || flock(fd, LOCK_SH | LOCK_NB) == 0)
		return 0;
	return pid;
}

/* Whether the unconfirmed policy is in the kernel, or dfwd may still put it there. */
static bool is_needed(struct watchdog *watchdog)
{
	const struct instance *instance = watchdog->instance;
	_cleanup_free_ char *ticket = NULL;
	struct dfw_revision active;
	char path[PATH_MAX];
	size_t bytes;

	ticket_path(instance, watchdog->generation, path);
	if (file_read(path, TICKET_LEN, &ticket, &bytes) < 0 ||
	    strcmp(ticket, watchdog->ticket) != 0)
		return false;
	if (view_active(instance->name, &active) < 0)
		return false;
	if (active.generation == watchdog->generation) {
		watchdog->was_active = true;
		return true;
	}
	if (!watchdog->was_active && running_dfwd(instance))
		return true;
	unlink(path);
	return false;
}

/* Gives a running dfwd the chance to revert by itself, even if it was stopped by a signal. */
static void wait_for_dfwd(struct watchdog *watchdog)
{
	for (long waited = 0; waited < GRACE_MAX_MS && is_needed(watchdog); waited += GRACE_MS) {
		const pid_t pid = running_dfwd(watchdog->instance);
		const int64_t before_us = process_cpu_us(pid);

		if (!pid)
			return;
		kill(pid, SIGCONT);
		sleep_ms(GRACE_MS);
		if (process_cpu_us(pid) - before_us < BUSY_US)
			return;
	}
}

/* Stops dfwd from changing the kernel's maps during the revert: takes the lock for which a starting
 * dfwd waits, and signals a running dfwd to restart. Returns false if there is nothing to revert
 * any more, or if the lock cannot be taken. */
static bool fence_dfwd(struct watchdog *watchdog)
{
	char path[PATH_MAX];
	pid_t pid;
	/* The lock is held until the process exits. */
	const int lock = open(run_dir_path(watchdog->instance, REVERT_LOCK, path),
			      O_RDONLY | O_CREAT | O_CLOEXEC, 0600);

	if (lock < 0 || flock(lock, LOCK_EX) < 0) {
		log_errno(-errno, "cannot revert the unconfirmed policy: %s", path);
		return false;
	}
	if (!is_needed(watchdog))
		return false;
	pid = running_dfwd(watchdog->instance);
	watchdog->fenced = pid && tgkill(pid, pid, FENCE_SIGNAL) == 0;
	return true;
}

/* Reads all that the revert needs from the disk, including the program itself, and detaches. */
static int become_ready(struct watchdog *watchdog)
{
	char path[PATH_MAX];
	int r = snapshot_update(&watchdog->snapshot, watchdog->instance);

	if (r < 0)
		return r;
	mlockall(MCL_CURRENT);
	r = file_replace(ticket_path(watchdog->instance, watchdog->generation, path),
			 watchdog->ticket, strlen(watchdog->ticket));
	if (r < 0)
		return r;
	if (daemon(1, 1) < 0)
		return -errno;
	mlockall(MCL_CURRENT); /* a child inherits no memory locks */
	return 0;
}

bool watchdog_wait(struct watchdog *watchdog)
{
	uint64_t until_ms;
	int r;

	if (sscanf(watchdog->ticket, "%" SCNu32 ":%" SCNu64, &watchdog->generation, &until_ms) != 2)
		return false;
	r = become_ready(watchdog);
	if (r < 0) {
		log_errno(r, "the commit-confirm watchdog cannot start");
		return false;
	}
	while (boot_ms() < until_ms || !watchdog->was_active) {
		sleep_ms(POLL_MS);
		if (!is_needed(watchdog))
			return false;
		snapshot_update(&watchdog->snapshot, watchdog->instance);
	}
	wait_for_dfwd(watchdog);
	if (!is_needed(watchdog) || !fence_dfwd(watchdog))
		return false;
	snapshot_finish(&watchdog->snapshot, watchdog->instance);
	return true;
}
