/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CONTROL_FOLLOWER_SOCKET_H
#define DFW_CONTROL_FOLLOWER_SOCKET_H

/* The files by which a follower (dfw-follow) that is not root reaches the daemons. */

#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "libdfw/control/request.h"

/* A container mounts this folder, since the socket is new after each start of dfwsyncd. */
#define FOLLOWER_SYNC_FOLDER "sync-follower"
#define FOLLOWER_SYNC_SOCKET FOLLOWER_SYNC_FOLDER "/dfwsyncd.sock"
#define FOLLOWER_VPORTS_LOCK FOLLOWER_RUN_FOLDER "/vports.lock"

/* Makes the socket file `name` world-writable. The run directory's mode of 0700 still limits access
 * to root, and to a follower, whose privileged helper process opens files for it
 * (common/system/broker.h). If the chmod fails, only root can connect. */
static inline void follower_socket_permit(const char *run_dir, const char *name)
{
	char path[PATH_MAX];

	if (snprintf(path, sizeof(path), "%s/%s", run_dir, name) < (int)sizeof(path))
		chmod(path, 0666);
}

#endif
