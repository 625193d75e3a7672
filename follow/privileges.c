// SPDX-License-Identifier: GPL-2.0
/* Drops the privileges of a dfw-follow process (a follower) that runs as a service.
 *
 * A follower that only reads a platform's files becomes the user dfwfollow, without capabilities. A
 * privileged helper process, the broker (common/system/broker.h), opens those files for it, and
 * also the daemons' sockets for followers. File modes cannot grant this access, since those in
 * /etc/pve are fixed, and the group that may read it can also read private keys.
 *
 * The other followers stay root, since a container engine's socket and the folder of CNI
 * configurations give root's power to whoever can write to them. */
#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>

#include "libdfw/control/control.h"
#include "libdfw/control/follower_socket.h"
#include "ops/status/followers.h"
#include "ops/rpc/instance.h"
#include "common/system/broker.h"
#include "common/system/capabilities.h"
#include "common/base/file.h"
#include "follow/core/loop.h"
#include "follow/privileges.h"

#define FOLLOW_USER "dfwfollow"
#define SPARE_ID    65528 /* the user and group ID if that user does not exist */

static int keep_only(unsigned int capability)
{
	if (!keep_capabilities(&capability, 1))
		return fail_errno(-errno, "cannot drop capabilities");
	return 0;
}

static int confine_broker(void)
{
	return keep_only(CAP_DAC_READ_SEARCH);
}

static int start_broker(const struct follow *follow)
{
	static const char *const run_files[] = {"dfwd.lock", "sync.lock", FOLLOWER_VPORTS_LOCK,
						FOLLOWER_SOCKET, FOLLOWER_SYNC_SOCKET};
	_cleanup_arena_ struct arena arena = {};
	LIST_OF(const char *) patterns = {};
	char path[PATH_MAX];

	for (const char *const *file = follow->reader->files(follow->state); *file; file++)
		*list_push(&arena, &patterns) = *file;
	for (size_t i = 0; i < ARRAY_SIZE(run_files); i++)
		*list_push(&arena, &patterns) =
			arena_strdup(&arena, run_path(follow->instance, run_files[i], path));
	/* The follower needs this host's name from the cluster settings, which hold no secret. */
	*list_push(&arena, &patterns) = state_path(follow->instance, CONTROL_CLUSTER_FILE, path);
	*list_push(&arena, &patterns) = NULL;
	return broker_start(patterns.items, confine_broker);
}

/* Lets all users traverse the folder. The files in it are protected by their own modes. */
static int allow_traversal(const char *folder)
{
	struct stat status;

	if (stat(folder, &status) < 0 || chmod(folder, (status.st_mode & 07777) | 0111) < 0)
		return fail_errno(-errno, "%s", folder);
	return 0;
}

/* Lets the group write the follower's report, and touch its lock file. */
static int share_files(const struct follow *follow, gid_t group)
{
	char folder[PATH_MAX];
	int r = directory_make(state_path(follow->instance, FOLLOWERS_FOLDER, folder),
			       FOLLOWERS_FOLDER_MODE);

	if (r < 0)
		return fail_errno(r, "%s", folder);
	if (chown(folder, 0, group) < 0 || fchown(follow->lock, 0, group) < 0 ||
	    fchmod(follow->lock, 0660) < 0)
		return fail_errno(-errno, "cannot give the follower's files to " FOLLOW_USER);
	r = allow_traversal(CONTROL_STATE_DIR);
	if (r < 0)
		return r;
	return allow_traversal(state_path(follow->instance, NULL, folder));
}

int follow_drop_privileges(const struct follow *follow)
{
	const struct passwd *user = getpwnam(FOLLOW_USER);
	const uid_t uid = user ? user->pw_uid : SPARE_ID;
	const gid_t gid = user ? user->pw_gid : SPARE_ID;
	int r;

	if (!follow->reader->files)
		return keep_only(CAP_DAC_OVERRIDE);
	r = share_files(follow, gid);
	if (r == 0)
		r = start_broker(follow);
	if (r < 0)
		return r;
	if (setgroups(0, NULL) < 0 || setresgid(gid, gid, gid) < 0 ||
	    setresuid(uid, uid, uid) < 0 || !keep_capabilities(NULL, 0))
		return fail_errno(-errno, "cannot become the user " FOLLOW_USER);
	return 0;
}
