/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DAEMON_H
#define DFW_LOADER_DAEMON_H

#include "loader/change/watchdog.h"
#include "loader/serve/dfwd.h"

/* Starts the early block, which blocks the devices of vports until they are enforced. `configured`
 * is false if the configuration could not be read. Call it first. Errors are logged. */
int daemon_guard(struct dfwd *d, bool configured);
/* Loads or reopens the datapath, enforces every vport whose device exists, and opens the control
 * socket. Errors are logged. */
int daemon_start(struct dfwd *d);
/* Instead of all other functions here, after watchdog_wait(): activates the previous policy from
 * the watchdog's snapshot. The process must exit afterwards. Errors are logged. */
int daemon_revert(struct dfwd *d, struct watchdog *watchdog);
/* Serves until a signal or a request ends it. */
int daemon_run(struct dfwd *d);
/* Frees the process's resources, but not the early block's and the signalfd. Enforcement
 * continues. */
void daemon_stop(struct dfwd *d);

#endif
