/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOCK_H
#define DFW_LOCK_H

/* Creates run_dir and locks a pid file there, so that `daemon` (such as "dfwd") runs only once for
 * each instance of dfw. Keep *lock open until exit. Returns 0, -EBUSY if the daemon is running
 * already, or another negative errno. Errors are logged. */
int daemon_lock(const char *run_dir, const char *daemon, const char *instance, int *lock);

#endif
