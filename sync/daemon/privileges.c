// SPDX-License-Identifier: GPL-2.0
/* Drops dfwsyncd's root privileges after its start. */
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "common/system/capabilities.h"
#include "common/base/log.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/privileges.h"
#include "sync/daemon/seccomp.h"

#define NOBODY_ID 65534

int privileges_find_user(struct syncd *d, const char *user)
{
	const struct passwd *found = getpwnam(user ? user : SYNCD_USER);

	if (!found && user)
		return fail(-EINVAL, "there is no user \"%s\"", user);
	d->uid = found ? found->pw_uid : SYNCD_SPARE_ID;
	d->gid = found ? found->pw_gid : SYNCD_SPARE_ID;
	if (d->uid == NOBODY_ID)
		return fail(-EINVAL, "user \"%s\": other services could read this host's key",
			    user ?: SYNCD_USER);
	return 0;
}

static int drop_bounding_set(void)
{
	for (int capability = 0; prctl(PR_CAPBSET_READ, capability, 0, 0, 0) >= 0; capability++)
		if (prctl(PR_CAPBSET_DROP, capability, 0, 0, 0) < 0)
			return -errno;
	return 0;
}

/* A container's manager may fill the inheritable set, and a change of the user keeps it. */
static int drop_inheritable_set(void)
{
	if (capng_get_caps_process() < 0)
		return -errno;
	for (unsigned int capability = 0; capability <= CAP_LAST_CAP; capability++)
		capng_update(CAPNG_DROP, CAPNG_INHERITABLE, capability);
	return capng_apply(CAPNG_SELECT_CAPS) < 0 ? -errno : 0;
}

/* Empties the bounding and inheritable capability sets, and sets no_new_privs. All are per thread
 * and are inherited, so this must run before any other thread is created. */
int privileges_bound(void)
{
	int r = drop_bounding_set();

	if (r == 0)
		r = drop_inheritable_set();
	if (r == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0)
		r = -errno;
	if (r < 0)
		return fail_errno(r, "cannot bound privileges");
	return 0;
}

/* The C library changes the user of all threads. The kernel then clears their capabilities. */
int privileges_drop(const struct syncd *d)
{
	int r = 0;

	if (setgroups(0, NULL) < 0 || setresgid(d->gid, d->gid, d->gid) < 0 ||
	    setresuid(d->uid, d->uid, d->uid) < 0 || !keep_capabilities(NULL, 0))
		r = -errno;
	if (r == 0)
		r = seccomp_install();
	if (r < 0)
		return fail_errno(r, "cannot drop privileges");
	return 0;
}
