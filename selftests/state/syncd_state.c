// SPDX-License-Identifier: GPL-2.0
/* Tests dfwsyncd with state that no sound cluster has: folders whose system calls fail, and
 * generations with arbitrary disputes. */
#include <errno.h>
#include <grp.h>
#include <sys/stat.h>

#include "common/base/file.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/recorded.h"
#include "sync/core.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/privileges.h"

static struct syncd d;

/* ---- Folders --------------------------------------------------------------------------------- */

static int calls_until_failure;

/* The following calls change nothing, and one of them fails. */
static int next_result(void)
{
	if (--calls_until_failure != 0)
		return 0;
	errno = EIO;
	return -1;
}

int fchown(int fd, uid_t user, gid_t group)
{
	(void)fd, (void)user, (void)group;
	return next_result();
}

int fchownat(int folder, const char *path, uid_t user, gid_t group, int flags)
{
	(void)folder, (void)path, (void)user, (void)group, (void)flags;
	return next_result();
}

int fchmod(int fd, mode_t mode)
{
	(void)fd, (void)mode;
	return next_result();
}

int chmod(const char *path, mode_t mode)
{
	(void)path, (void)mode;
	return next_result();
}

int lstat(const char *path, struct stat *status)
{
	(void)path;
	*status = (struct stat){.st_mode = S_IFDIR | 0700};
	return next_result();
}

int setgroups(size_t nr, const gid_t *groups)
{
	(void)nr, (void)groups;
	return next_result();
}

int setresgid(gid_t real, gid_t effective, gid_t saved)
{
	(void)real, (void)effective, (void)saved;
	return next_result();
}

int setresuid(uid_t real, uid_t effective, uid_t saved)
{
	(void)real, (void)effective, (void)saved;
	return next_result();
}

static void fail_each_call(void)
{
	int number = 0;

	strcpy(d.state_dir, "/tmp/dfw-syncd.XXXXXX");
	CHECK(mkdtemp(d.state_dir));
	CHECK_EQ(disk_make(&d), 0);
	put_file(TEXT("%s/sync/file", d.state_dir), "");
	do {
		calls_until_failure = ++number;
		CHECK_EQ(disk_make(&d), calls_until_failure > 0 ? 0 : -EIO);
	} while (calls_until_failure <= 0);
	CHECK_GT(number, 7);
	calls_until_failure = 0;
	directory_remove(d.state_dir);
}

/* ---- Disputes -------------------------------------------------------------------------------- */

static void try_disputes(struct arena *arena)
{
	static const char *const parts[] = {NULL, "a", "b", "c"};
	struct policy_generation latest = {}, next = {};
	uint32_t written[ARRAY_SIZE(parts)] = {}, open = 0, passed = 0;

	for (size_t part = 1; part < ARRAY_SIZE(parts); part++) {
		written[part] = 1 + below(4);
		*part_rank(arena, &next.ranks, parts[part]) = written[part];
	}
	for (uint32_t i = below(6); i; i--) {
		const uint32_t part = below(ARRAY_SIZE(parts)), lost = 1 + below(4);
		struct policy_fork *dispute = list_push(arena, &latest.disputes);

		*dispute = (struct policy_fork){.host = "h",
						.applied_at = "",
						.object = "",
						.part = parts[part],
						.was = part};
		dispute->generation.value = lost;
		if (parts[part] && written[part] <= lost)
			open |= 1U << part;
	}
	revisions_pass_disputes(&d, arena, &latest, &next);
	list_for_each (dispute, &next.disputes)
		passed += 1U << dispute->was;
	CHECK_EQ(passed, open);
}

int main(void)
{
	TEST("the start fails if any call fails that gives the daemon its folders")
	{
		fail_each_call();
	}
	TEST("...or any of the three that change its user")
	{
		for (int number = 1; number <= 3; number++) {
			calls_until_failure = number;
			CHECK_EQ(privileges_drop(&d), -EIO);
		}
	}
	TEST("a generation inherits one dispute for each part that nobody has written since")
	{
		static struct sync sync = {.log.ancestry.manifest.active.number = 1};

		d.cluster.sync = &sync;
		for (int round = 0; round < 200; round++)
			try_disputes(&recorded_arena);
	}
	return check_done();
}
