/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_NOTIFY_H
#define DFW_NOTIFY_H

/* sd_notify(3) without libsystemd: sends e.g. "READY=1" to $NOTIFY_SOCKET; nothing without one. */
void notify(const char *state);

/* The next two serve systemd's watchdog (WatchdogSec=), and do nothing if the unit has none. */

/* Tells the watchdog that the main loop is running. Call it at least every NOTIFY_ALIVE_MS, from
 * the main thread. */
#define NOTIFY_ALIVE_MS 1000
void notify_alive(void);

/* Starts a thread that also reports while the calling thread uses CPU time, so that a long compile
 * does not count as a hang. An endless loop does: the reports end 15 minutes after the last
 * notify_alive(). Errors are logged. */
void notify_alive_while_busy(void);

#endif
