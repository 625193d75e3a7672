// SPDX-License-Identifier: GPL-2.0
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/types.h>

#include "ask.h"
#include "lib/log.h"

/* Leaving root drops all capabilities, and no_new_privs keeps exec from regaining any. */
static int drop_rights(const struct passwd *user, pid_t monitor)
{
	const uid_t uid = user->pw_uid;
	const gid_t gid = user->pw_gid;

	if (setgroups(0, NULL) < 0 || setresgid(gid, gid, gid) < 0 ||
	    setresuid(uid, uid, uid) < 0 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 ||
	    prctl(PR_SET_PDEATHSIG, SIGTERM, 0, 0, 0) < 0)
		return fail_errno(-errno, "cannot drop privileges");
	return getppid() == monitor ? 0 : -ESRCH;
}

int privsep_fork(bool *worker, int *fd)
{
	const pid_t monitor = getpid();
	const struct passwd *user = getpwnam(EXPORT_USER) ?: getpwnam(EXPORT_USER_ELSE);
	int ends[2];
	pid_t child;

	if (!user)
		return fail(-EINVAL, "there is no user \"%s\"", EXPORT_USER);
	child = socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0 ? -1 : fork();
	if (child < 0)
		return fail_errno(-errno, "cannot split into two processes");
	*worker = child == 0;
	*fd = ends[*worker];
	close(ends[!*worker]);
	return *worker ? drop_rights(user, monitor) : 0;
}
