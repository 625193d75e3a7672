/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOCK_H
#define DFW_LOCK_H

/* Makes run_dir and takes the lock of `daemon` ("dfwd") there, so that an instance has only one.
 * The lock file holds the pid. Keep *lock open until exit. -EBUSY and other errors are logged. */
int daemon_lock(const char *run_dir, const char *daemon, const char *instance, int *lock);

#endif
