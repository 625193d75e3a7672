/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_REMOTE_H
#define DFWCTL_REMOTE_H

/* dfwctl --server: runs operations remotely, through the HTTPS server dfw-api. */

#include "command.h"

/* Connects the later calls to the server that the command line or the environment names, if any.
 * Prints an error if the command cannot run there. */
enum exit_status remote_begin(const struct invocation *call);
void remote_end(void);
bool remote_in_use(void);

/* Like dfw_call(), but goes through the remote server if remote_begin() has selected one. */
enum dfw_status ctl_call(const struct dfw_context *context, const char *name, json_t *arguments,
			 json_t **reply);

#endif
