// SPDX-License-Identifier: GPL-2.0
/* Splits a process into a privileged monitor and an unprivileged worker. */
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/types.h>

#include "common/base/log.h"
#include "common/system/privsep.h"

struct privsep_head {
	int32_t number;
	uint32_t bytes;
};

/* Leaving root drops all capabilities, and no_new_privs keeps exec from regaining any. */
static int drop_rights(const struct passwd *user, pid_t monitor)
{
	const uid_t uid = user->pw_uid;
	const gid_t gid = user->pw_gid;

	if (setgroups(0, NULL) < 0 || setresgid(gid, gid, gid) < 0 ||
	    setresuid(uid, uid, uid) < 0 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 ||
	    prctl(PR_SET_PDEATHSIG, SIGTERM, 0, 0, 0) < 0)
		return fail_errno(-errno, "cannot drop privileges");
	if (getppid() != monitor)
		return -ESRCH;
	return 0;
}

int privsep_fork(const char *name, pid_t *worker, int *fd)
{
	const pid_t monitor = getpid();
	const struct passwd *user = getpwnam(name) ?: getpwnam("nobody");
	int ends[2];
	pid_t child;

	if (!user)
		return fail(-EINVAL, "there is no user \"%s\"", name);
	child = socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0 ? -1 : fork();
	if (child < 0)
		return fail_errno(-errno, "cannot split into two processes");
	*worker = child;
	if (child > 0) {
		*fd = ends[0];
		close(ends[1]);
		return 0;
	}
	*fd = ends[1];
	close(ends[0]);
	return drop_rights(user, monitor);
}

static int send_all(int fd, const void *data, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t sent = send(fd, (const char *)data + done, bytes - done, MSG_NOSIGNAL);

		if (sent < 0 && errno != EINTR)
			return -errno;
		done += sent > 0 ? (size_t)sent : 0;
	}
	return 0;
}

static int receive_all(int fd, void *data, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t got = recv(fd, (char *)data + done, bytes - done, 0);

		if (got == 0 || (got < 0 && errno == ECONNRESET))
			return -EPIPE;
		if (got < 0 && errno != EINTR)
			return -errno;
		done += got > 0 ? (size_t)got : 0;
	}
	return 0;
}

int privsep_send(int fd, int number, const char *text, size_t bytes)
{
	const struct privsep_head head = {number, (uint32_t)bytes};
	int r = send_all(fd, &head, sizeof(head));

	if (r != 0)
		return r;
	return send_all(fd, text, head.bytes);
}

int privsep_receive(int fd, size_t longest, int *number, char **text, size_t *bytes)
{
	_cleanup_free_ char *data = NULL;
	struct privsep_head head;
	int r = receive_all(fd, &head, sizeof(head));

	if (r < 0)
		return r;
	data = head.bytes <= longest ? malloc((size_t)head.bytes + 1) : NULL;
	if (!data) {
		/* The unread bytes would corrupt the next message, so end both processes. */
		shutdown(fd, SHUT_RDWR);
		if (head.bytes <= longest)
			return -EPIPE;
		return -EMSGSIZE;
	}
	r = receive_all(fd, data, head.bytes);
	if (r < 0)
		return r;
	data[head.bytes] = '\0';
	*number = head.number;
	*text = TAKE_PTR(data);
	*bytes = head.bytes;
	return 0;
}
