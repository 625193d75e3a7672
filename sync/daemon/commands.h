/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_COMMANDS_H
#define SYNC_DAEMON_COMMANDS_H

#include "sync/daemon/control.h"

/* The notices that dfwd may send on the link. */
extern const struct rpc_service syncd_link_service;

/* Opens sync-control.sock in the run directory, before privileges are dropped. It is never closed,
 * since its file stays root's. Returns 0 or fail(). */
int syncd_control_open(struct syncd *d);
/* Runs dfwsyncd's handler of an admitted call. Returns as `run` of struct rpc_service. */
int syncd_run_here(struct control_call *call);

#endif
