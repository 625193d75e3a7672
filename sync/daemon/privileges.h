/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_PRIVILEGES_H
#define SYNC_DAEMON_PRIVILEGES_H

struct syncd;

#define SYNCD_USER "dfwsync"
/* Debian and systemd give this id to no user, so no other process can read the host's key. */
#define SYNCD_SPARE_ID 65529

/* Looks up the user to run as. NULL means SYNCD_USER if it exists, else SYNCD_SPARE_ID. Refuses the
 * user "nobody", whose id many services share. Errors are logged. */
int privileges_find_user(struct syncd *d, const char *user);

/* Makes sure that no dropped capability can be regained. Call it before there are threads. */
int privileges_bound(void);
/* Changes the user, drops all groups and capabilities, and installs the seccomp filter. */
int privileges_drop(const struct syncd *d);

#endif
