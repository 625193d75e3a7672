/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_COMMANDS_H
#define SYNC_DAEMON_COMMANDS_H

#include "sync/daemon/control.h"

/* Runs a request of the control protocol. Returns 0 if the call is or will be answered. Otherwise
 * logs and returns a negative errno, and the caller must answer. */
int syncd_command_run(struct syncd *d, struct control_call *call, const json_t *request);
/* Like syncd_command_run(), for another host whose role has been checked. It never
 * passes the request on. */
int command_run_here(struct syncd *d, struct control_call *call, const json_t *request);

#endif
