/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_COMMANDS_H
#define SYNC_DAEMON_COMMANDS_H

#include "sync/daemon/control.h"

/* Handles the notifications that dfwd sends over its socket to dfwsyncd. */
extern const struct rpc_service syncd_link_service;

/* Opens sync-control.sock in the run directory, before privileges are dropped. It is never closed,
 * since its file stays root's. Returns 0 or fail(). */
int syncd_control_open(struct syncd *d);
/* Runs dfwsyncd's handler for an authorised call. Returns a negative errno, or 0 if the handler
 * answers the call, now or later. */
int syncd_run_here(struct control_call *call);

#endif
