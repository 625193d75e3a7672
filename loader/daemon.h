/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DAEMON_H
#define DFW_LOADER_DAEMON_H

#include "loader/change/watchdog.h"
#include "loader/serve/dfwd.h"

/* Starts the thread that blocks the devices of vports until the datapath is attached to them.
 * `configured` is false if the configuration could not be read. Call it first. Errors are
 * logged. */
int daemon_guard(struct dfwd *d, bool configured);
/* Loads or reopens the datapath, enforces every vport whose device exists, and opens the control
 * socket. Errors are logged. */
int daemon_start(struct dfwd *d);
/* Reverts an unconfirmed policy, from the watchdog's in-memory copy of dfwd's state. The watchdog
 * process calls it after watchdog_wait(), instead of all other functions here, and must exit
 * afterwards. Errors are logged. */
int daemon_revert(struct dfwd *d, struct watchdog *watchdog);
/* Serves until a signal or a request ends it. */
int daemon_run(struct dfwd *d);
/* Frees the process's resources, except the signalfd and what is needed to keep blocking new
 * devices. The kernel goes on filtering. */
void daemon_stop(struct dfwd *d);

#endif
