/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_FOLLOWERS_H
#define SYNC_DAEMON_FOLLOWERS_H

#include "ops/rpc/server.h"

/* Checks whether a request is allowed on the socket for dfw-follow, the daemon that keeps dfw in
 * sync with a platform such as Kubernetes. Returns 0 or -EACCES. */
int syncd_admit_follower(const struct control_call *call);

#endif
