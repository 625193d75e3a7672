// SPDX-License-Identifier: GPL-2.0
/* A root process of dfw-api cannot reach the CA's key. Each attempt succeeds before the isolation,
 * and must fail after it. The test has mounts of its own. It needs root, or a user namespace. */
#include <fcntl.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "selftests/support/check.h"
#include "common/base/file.h"
#include "server/isolation.h"

#define STATE "/var/lib/dfw/t"
#define KEY   STATE "/ca/ca.key"

static int outer_mounts;

static bool opens(const char *path)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);

	return fd >= 0;
}

static bool opens_after_unmounting(const char *path)
{
	umount2(STATE "/ca", MNT_DETACH);
	return opens(path);
}

static bool opens_in_outer_mounts(const char *path)
{
	return setns(outer_mounts, 0) == 0 && opens(path);
}

static bool opens_through_parent(const char *path)
{
	char longer[PATH_MAX];

	snprintf(longer, sizeof(longer), "/proc/%d/root%s", getppid(), path);
	return opens(longer);
}

static bool clones_mount(const char *path)
{
	return syscall(SYS_open_tree, AT_FDCWD, path, OPEN_TREE_CLONE) >= 0;
}

/* Whether an ioctl that differs from an allowed one in a single bit gets past the filter. */
static bool makes_other_ioctl(const char *path)
{
	(void)path;
	for (int bit = 0; bit < 32; bit++)
		if (ioctl(-1, FIONREAD ^ (1UL << bit), NULL) < 0 && errno != EPERM)
			return true;
	return false;
}

static bool asks_for_size(const char *path)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	int bytes;

	return ioctl(fd, FIONREAD, &bytes) == 0;
}

enum outcome { SUCCEEDS, FAILS, NO_ISOLATION };

static enum outcome try_in_child(bool (*attempt)(const char *), const char *path, bool isolated)
{
	const pid_t child = fork();
	int status;

	if (child == 0) {
		if (isolated && (enter_own_mounts() < 0 || isolate_server("t") < 0 ||
				 isolate_connection("t", -1) < 0))
			_exit(NO_ISOLATION);
		_exit(attempt(path) ? SUCCEEDS : FAILS);
	}
	if (waitpid(child, &status, 0) < 0 || !WIFEXITED(status))
		return NO_ISOLATION;
	return WEXITSTATUS(status);
}

static bool is_stopped(bool (*attempt)(const char *), const char *path)
{
	return try_in_child(attempt, path, false) == SUCCEEDS &&
	       try_in_child(attempt, path, true) == FAILS;
}

static const char *new_file(const char *path)
{
	_cleanup_free_ char *folder = strndup(path, (size_t)(strrchr(path, '/') - path));

	CHECK(directory_make(folder, 0700) == 0 && file_replace(path, "x", 1) == 0);
	return path;
}

static bool write_setting(const char *path, const char *format, unsigned int id)
{
	_cleanup_close_ int fd = open(path, O_WRONLY | O_CLOEXEC);

	return fd >= 0 && dprintf(fd, format, id) > 0;
}

static bool become_root(void)
{
	const uid_t user = geteuid();
	const gid_t group = getegid();

	if (user == 0)
		return true;
	return unshare(CLONE_NEWUSER) == 0 && write_setting("/proc/self/uid_map", "0 %u 1", user) &&
	       write_setting("/proc/self/setgroups", "deny", 0) &&
	       write_setting("/proc/self/gid_map", "0 %u 1", group);
}

int main(void)
{
	if (!become_root() || unshare(CLONE_NEWNS) < 0 ||
	    mount(NULL, "/", NULL, MS_PRIVATE | MS_REC, NULL) < 0 ||
	    mount("var", "/var", "tmpfs", 0, NULL) < 0 ||
	    mount("run", "/run", "tmpfs", 0, NULL) < 0) {
		puts("ok - the isolation of dfw-api # SKIP needs root or a user namespace");
		return 0;
	}
	outer_mounts = open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC);
	TEST("the keys and other services' sockets are hidden, and dfwd's files are not")
	{
		CHECK(is_stopped(opens, new_file(KEY)));
		CHECK(is_stopped(opens, new_file(STATE "/api/api-ca.key")));
		CHECK(is_stopped(opens, new_file(STATE "/before-restore/ca/ca.key")));
		CHECK(is_stopped(opens, new_file("/run/systemd/private")));
		CHECK(try_in_child(opens, new_file(STATE "/state.db"), true) == SUCCEEDS);
		CHECK(try_in_child(opens, new_file("/run/dfw/t/drops"), true) == SUCCEEDS);
		setenv("NOTIFY_SOCKET", new_file("/run/systemd/notify"), 1);
		CHECK(try_in_child(opens, "/run/systemd/notify", true) == SUCCEEDS);
	}
	TEST("a connection cannot undo that")
	{
		CHECK(is_stopped(opens_after_unmounting, KEY));
		CHECK(is_stopped(opens_in_outer_mounts, KEY));
		CHECK(is_stopped(opens_through_parent, KEY));
		CHECK(is_stopped(clones_mount, STATE));
	}
	TEST("only the listed ioctls are allowed")
	{
		CHECK(is_stopped(makes_other_ioctl, NULL));
		CHECK(try_in_child(asks_for_size, STATE "/state.db", true) == SUCCEEDS);
	}
	if (!kernel_has_landlock())
		return check_done();
	TEST("with Landlock, backups and other instances are closed, too")
	{
		CHECK(is_stopped(opens, new_file("/var/backups/dfw.tar.gz")));
		CHECK(is_stopped(opens, new_file("/var/lib/dfw/other/ca/ca.key")));
	}
	return check_done();
}
