// SPDX-License-Identifier: GPL-2.0
/* Every user is root in the simulated kernel. Calls that drop privileges succeed, and are noted.
 * There is one namespace of each kind: calls that enter another, and mounts, change nothing. */
#include <grp.h>
#include <linux/capability.h>
#include <sched.h>
#include <stdarg.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "selftests/support/kernel_sim/calls.h"
#include "selftests/support/kernel_sim/kernel.h"

uid_t geteuid(void)
{
	return world ? 0 : NEXT(geteuid)();
}

int setgroups(size_t nr, const gid_t *groups)
{
	return world ? 0 : NEXT(setgroups)(nr, groups);
}

int setresgid(gid_t real, gid_t effective, gid_t saved)
{
	if (world)
		world->last_group = effective;
	return world ? 0 : NEXT(setresgid)(real, effective, saved);
}

int setresuid(uid_t real, uid_t effective, uid_t saved)
{
	if (world)
		world->last_user = effective;
	return world ? 0 : NEXT(setresuid)(real, effective, saved);
}

/* Without `data`, libcap-ng asks for the version of the interface. */
int capget(cap_user_header_t header, cap_user_data_t data)
{
	if (!world || !data)
		return NEXT(capget)(header, data);
	data[0].effective = data[1].effective = UINT32_MAX;
	return 0;
}

int capset(cap_user_header_t header, cap_user_data_t data)
{
	return world ? 0 : NEXT(capset)(header, data);
}

int chown(const char *path, uid_t user, gid_t group)
{
	return world ? 0 : NEXT(chown)(path, user, group);
}

int lchown(const char *path, uid_t user, gid_t group)
{
	return world ? 0 : NEXT(lchown)(path, user, group);
}

int fchown(int fd, uid_t user, gid_t group)
{
	return world ? 0 : NEXT(fchown)(fd, user, group);
}

int fchownat(int folder, const char *path, uid_t user, gid_t group, int flags)
{
	return world ? 0 : NEXT(fchownat)(folder, path, user, group, flags);
}

int unshare(int flags)
{
	return world ? 0 : NEXT(unshare)(flags);
}

int setns(int fd, int kind)
{
	return world ? 0 : NEXT(setns)(fd, kind);
}

int mount(const char *source, const char *target, const char *type, unsigned long flags,
	  const void *options)
{
	return world ? 0 : NEXT(mount)(source, target, type, flags, options);
}

int prctl(int option, ...)
{
	unsigned long a[4];
	va_list list;

	va_start(list, option);
	for (int i = 0; i < 4; i++)
		a[i] = va_arg(list, unsigned long);
	va_end(list);
	return world && option == PR_CAPBSET_DROP ? 0 : NEXT(prctl)(option, a[0], a[1], a[2], a[3]);
}
