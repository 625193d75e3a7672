// SPDX-License-Identifier: GPL-2.0
/* The functions of the C library and of GnuTLS that dfwsyncd uses work under its filter. Each
 * architecture has other system calls for them, so packaging/arm64.sh runs this, too. */
#include <fcntl.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>

#include "selftests/support/check.h"
#include "selftests/cluster/secure_world.h"
#include "sync/daemon/seccomp.c"

static void use_files(const char *folder)
{
	char inner[64], one[80], other[80];
	struct stat status;

	snprintf(inner, sizeof(inner), "%s/inner", folder);
	snprintf(one, sizeof(one), "%s/one", inner);
	snprintf(other, sizeof(other), "%s/other", inner);
	CHECK(mkdir(inner, 0700) == 0);
	CHECK(close(open(one, O_WRONLY | O_CREAT, 0600)) == 0);
	CHECK(access(one, F_OK) == 0);
	CHECK(chmod(one, 0400) == 0);
	CHECK(stat(one, &status) == 0 && lstat(one, &status) == 0);
	CHECK(rename(one, other) == 0);
	CHECK(unlink(other) == 0);
	CHECK(rmdir(inner) == 0);
}

static int run_filtered(const char *folder)
{
	struct epoll_event event;

	TEST("the filter is installed, and refuses other sockets")
	{
		CHECK(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && seccomp_install() == 0);
		CHECK(socket(AF_NETLINK, SOCK_RAW, 0) < 0 && errno == EPERM);
	}
	TEST("files can be made, tested, changed and removed")
	use_files(folder);
	TEST("the clock and waiting work")
	{
		CHECK(time(NULL) > 0 && usleep(1) == 0 && poll(NULL, 0, 0) == 0);
		CHECK(epoll_wait(epoll_create1(0), &event, 1, 0) == 0);
	}
	TEST("two hosts make a session by TLS")
	{
		world_begin(1, 2);
		meet(1, 2);
		CHECK(COUNTER(2, sessions) == 1);
		world_end();
	}
	return check_done();
}

/* The filter is a child's, since the sanitizers need other calls at the end of a process. */
int main(void)
{
	char folder[] = "/tmp/dfw-seccomp.XXXXXX";
	int status = 1;

	if (!mkdtemp(folder))
		return EXIT_FAILURE;
	if (fork() == 0) {
		status = run_filtered(folder);
		fflush(stdout);
		syscall(SYS_exit_group, status);
	}
	wait(&status);
	rmdir(folder);
	return status ? EXIT_FAILURE : EXIT_SUCCESS;
}
