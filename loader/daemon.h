/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DAEMON_H
#define DFW_LOADER_DAEMON_H

#include "loader/serve/dfwd.h"

/* Loads or adopts the datapath, enforces every vport whose device exists, and opens the control
 * socket. Errors are logged. */
int daemon_start(struct dfwd *d);
/* Serves until a signal or a request ends it. */
int daemon_run(struct dfwd *d);
/* Frees the process's resources. Enforcement continues. */
void daemon_stop(struct dfwd *d);

#endif
