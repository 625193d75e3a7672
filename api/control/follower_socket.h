/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CONTROL_FOLLOWER_SOCKET_H
#define DFW_CONTROL_FOLLOWER_SOCKET_H

/* The files by which a follower (dfw-follow) that is not root reaches the daemons. */

#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "request.h"

#define FOLLOWER_SYNC_SOCKET "sync-follower.sock"
#define FOLLOWER_VPORTS_LOCK FOLLOWER_RUN_FOLDER "/vports.lock"

/* Opens a socket to whoever can enter the run directory, whose mode is 0700: root, and a follower
 * through its broker (lib/broker.h). After a failure only root can connect. */
static inline void follower_socket_permit(const char *run_dir, const char *name)
{
	char path[PATH_MAX];

	if (snprintf(path, sizeof(path), "%s/%s", run_dir, name) < (int)sizeof(path))
		chmod(path, 0666);
}

#endif
