// SPDX-License-Identifier: GPL-2.0
/* Drops the privileges of a follower that runs as a service.
 *
 * A follower that only reads a platform's files becomes the user dfwfollow, and keeps the right to
 * read. Connecting to a socket takes the right to write, so root's control sockets are closed to
 * it. The other followers stay root, since an engine's socket and the folder of CNI configurations
 * give root's power to whoever can write to them. */
#include <grp.h>
#include <linux/capability.h>
#include <linux/securebits.h>
#include <pwd.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "api/ops/followers.h"
#include "api/ops/instance.h"
#include "file.h"
#include "follow/core/loop.h"
#include "privileges.h"

#define FOLLOW_USER "dfwfollow"
#define SPARE_ID    65528 /* the user and group ID if that user does not exist */

static int keep_only(unsigned int capability)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct kept[_LINUX_CAPABILITY_U32S_3] = {
		{.effective = CAP_TO_MASK(capability), .permitted = CAP_TO_MASK(capability)}};

	if (syscall(SYS_capset, &header, kept) < 0 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0)
		return fail_errno(-errno, "cannot drop capabilities");
	return 0;
}

/* Lets the group write the follower's report, and touch its lock file. */
static int share_files(const struct follow *follow, gid_t group)
{
	char folder[PATH_MAX];
	const int r = directory_make(state_path(follow->instance, FOLLOWERS_FOLDER, folder),
				     FOLLOWERS_FOLDER_MODE);

	if (r < 0)
		return fail_errno(r, "%s", folder);
	if (chown(folder, 0, group) < 0 || fchown(follow->lock, 0, group) < 0 ||
	    fchmod(follow->lock, 0660) < 0)
		return fail_errno(-errno, "cannot give the follower's files to " FOLLOW_USER);
	return 0;
}

int follow_drop_privileges(const struct follow *follow)
{
	const struct passwd *user = getpwnam(FOLLOW_USER);
	const uid_t uid = user ? user->pw_uid : SPARE_ID;
	const gid_t gid = user ? user->pw_gid : SPARE_ID;
	int r;

	if (follow->reader != &libvirt_follower && follow->reader != &proxmox_follower)
		return keep_only(CAP_DAC_OVERRIDE);
	r = share_files(follow, gid);
	if (r < 0)
		return r;
	/* With this bit the capabilities outlast the change of user, and count for access(2). */
	if (prctl(PR_SET_SECUREBITS, SECBIT_NO_SETUID_FIXUP, 0, 0, 0) < 0 ||
	    setgroups(0, NULL) < 0 || setresgid(gid, gid, gid) < 0 || setresuid(uid, uid, uid) < 0)
		return fail_errno(-errno, "cannot become the user " FOLLOW_USER);
	return keep_only(CAP_DAC_READ_SEARCH);
}
