/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_FOLLOWERS_H
#define SYNC_DAEMON_FOLLOWERS_H

#include "api/ops/server.h"

/* The `admit` of dfwsyncd's socket for followers. */
int syncd_admit_follower(const struct control_call *call);

#endif
