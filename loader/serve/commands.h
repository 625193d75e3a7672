/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_COMMANDS_H
#define DFW_LOADER_COMMANDS_H

#include <jansson.h>

#include "dfwd.h"

/* Runs a request of the control protocol; returns the reply, NULL without memory. */
json_t *command_run(struct dfwd *d, const json_t *request);
/* Like command_run(), for another host whose role dfwsyncd has checked. It also runs the operations
 * that run in the caller here. */
json_t *command_run_for_host(struct dfwd *d, const json_t *request);

/* The control socket: requests in, replies out. control.h has the protocol. */
int control_open(struct dfwd *d);
void control_close(struct dfwd *d);
/* Serves the pending requests. */
void control_serve(struct dfwd *d);
/* Sends the replies that the flow log has ready, here or to dfwsyncd. */
void send_late_replies(struct dfwd *d);

#endif
