// SPDX-License-Identifier: GPL-2.0
/* Restricts dfwsyncd to the system calls that it needs. */
#include <errno.h>
#include <linux/bpf.h>
#include <sched.h>
#include <stddef.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/system/syscall_rules.h"
#include "sync/daemon/seccomp.h"
#include "common/base/util.h"

static const struct syscall_rule filter[] = {
	/* Sockets and events. */
	ALLOW(read),
	ALLOW(write),
	ALLOW(readv),
	ALLOW(writev),
	ALLOW(recvmsg),
	ALLOW(sendmsg),
	ALLOW(recvfrom),
	ALLOW(sendto),
	ALLOW(sendmmsg),
	ALLOW(close),
	ALLOW(epoll_ctl),
	ALLOW(epoll_pwait),
	ALLOW(ppoll),
	ALLOW(futex),
	ALLOW(clock_gettime),
	ALLOW(accept),
	ALLOW(accept4),
	ALLOW(bind),
	ALLOW(connect),
	ALLOW(listen),
	ALLOW(shutdown),
	ALLOW(getsockname),
	ALLOW(getpeername),
	ALLOW(getsockopt),
	ALLOW(setsockopt),
	ALLOW(eventfd2),
	ALLOW(epoll_create1),
	ALLOW(timerfd_create),
	ALLOW(timerfd_settime),
	ALLOW(signalfd4),
	ALLOW(fcntl),
	ALLOW(dup),
	ALLOW(dup3),
	ALLOW(memfd_create),

	/* Files. The user's permissions limit which ones. */
	ALLOW(openat),
	ALLOW(newfstatat),
	ALLOW(fstat),
	ALLOW(statfs),
	ALLOW(lseek),
	ALLOW(pread64),
	ALLOW(pwrite64),
	ALLOW(fsync),
	ALLOW(fdatasync),
	ALLOW(ftruncate),
	ALLOW(fallocate),
	ALLOW(readlinkat),
	ALLOW(renameat),
	ALLOW(renameat2),
	ALLOW(unlinkat),
	ALLOW(mkdirat),
	ALLOW(faccessat),
	ALLOW(fchmod),
	ALLOW(fchmodat),
	ALLOW(fchown),
	ALLOW(getdents64),

	/* Memory, time, threads. */
	ALLOW(mmap),
	ALLOW(munmap),
	ALLOW(mremap),
	ALLOW(mprotect),
	ALLOW(madvise),
	ALLOW(brk),
	ALLOW(nanosleep),
	ALLOW(clock_nanosleep),
	ALLOW(gettimeofday),
	ALLOW(getrandom),
	ALLOW(restart_syscall),
	ALLOW(rt_sigaction),
	ALLOW(rt_sigprocmask),
	ALLOW(rt_sigreturn),
	ALLOW(set_robust_list),
	ALLOW(rseq),
	ALLOW(sched_yield),
	ALLOW(sched_getaffinity),
	ALLOW(getpid),
	ALLOW(gettid),
	ALLOW(getuid),
	ALLOW(geteuid),
	ALLOW(getgid),
	ALLOW(getegid),
	ALLOW(sysinfo),
	ALLOW(uname),
	ALLOW(tgkill),
	ALLOW(exit),
	ALLOW(exit_group),
#ifdef __x86_64__
	/* Legacy calls that the C library still uses on this architecture. */
	ALLOW(open),
	ALLOW(stat),
	ALLOW(lstat),
	ALLOW(readlink),
	ALLOW(access),
	ALLOW(poll),
	ALLOW(epoll_wait),
	ALLOW(rename),
	ALLOW(unlink),
	ALLOW(mkdir),
	ALLOW(rmdir),
	ALLOW(chmod),
	ALLOW(time),
#endif

	/* A filter cannot read clone3's flags, which are in memory. ENOSYS makes the C library fall
	 * back to clone, which is allowed for threads. */
	{.call = SYS_clone3, .error = ENOSYS},
	{.call = SYS_clone, .mask = CLONE_THREAD | CLONE_VM, .value = CLONE_THREAD | CLONE_VM},

	/* Socket pairs between our threads, and the number of readable bytes. */
	ALLOW_IF(socketpair, 0, AF_UNIX),
	ALLOW_IF(ioctl, 1, FIONREAD),

	ALLOW_IF(socket, 0, AF_UNIX),
	ALLOW_IF(socket, 0, AF_INET),
	ALLOW_IF(socket, 0, AF_INET6),

	/* Use of the maps and programs that dfwd has handed over. Nothing can be created. */
	ALLOW_IF(bpf, 0, BPF_MAP_LOOKUP_ELEM),
	ALLOW_IF(bpf, 0, BPF_MAP_UPDATE_ELEM),
	ALLOW_IF(bpf, 0, BPF_MAP_DELETE_ELEM),
	ALLOW_IF(bpf, 0, BPF_MAP_GET_NEXT_KEY),
	ALLOW_IF(bpf, 0, BPF_MAP_LOOKUP_AND_DELETE_ELEM),
	ALLOW_IF(bpf, 0, BPF_MAP_LOOKUP_BATCH),
	ALLOW_IF(bpf, 0, BPF_MAP_LOOKUP_AND_DELETE_BATCH),
	ALLOW_IF(bpf, 0, BPF_MAP_UPDATE_BATCH),
	ALLOW_IF(bpf, 0, BPF_MAP_DELETE_BATCH),
	ALLOW_IF(bpf, 0, BPF_PROG_TEST_RUN),
	ALLOW_IF(bpf, 0, BPF_OBJ_GET_INFO_BY_FD),
};

int seccomp_install(void)
{
	struct sock_fprog program;
	long r = syscall_rules_compile(filter, ARRAY_SIZE(filter), EPERM, &program);

	if (r < 0)
		return (int)r;
	/* Apply the filter to all threads, since nanomsg's are already running. */
	r = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_TSYNC, &program);
	if (r < 0)
		return -errno;
	if (r > 0)
		return -EBUSY;
	return 0;
}
