/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_COMMANDS_H
#define DFW_LOADER_COMMANDS_H

#include "loader/serve/dfwd.h"

/* The operations that the cluster daemon dfwsyncd may request on its socket to dfwd, for itself and
 * for other hosts. */
extern const struct rpc_service dfwd_link_service;

/* Opens the control socket, which only root can reach. Returns 0 or fail(). */
int control_open(struct dfwd *d);
void control_close(struct dfwd *d);
/* Serves the pending requests. */
void control_serve(struct dfwd *d);
/* Sends the replies to the writes that have changed vports. Call it in each turn of the loop, once
 * dfwsyncd is told of these changes. */
void control_send_replies(struct dfwd *d);

#endif
