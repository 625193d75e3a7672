/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_REMOTE_H
#define DFWCTL_REMOTE_H

/* dfwctl --server: runs operations remotely, through the HTTPS server dfw-api. */

#include <limits.h>

#include "ctl/cli/command.h"

/* Connects the later calls to the server that the command line or the environment names, if any.
 * Prints an error if the command cannot run there. */
enum exit_status remote_api_begin(const struct invocation *call);
void remote_api_end(void);
bool remote_api_in_use(void);

/* Like dfw_call(), but goes through the remote server if remote_api_begin() has selected one. */
enum dfw_status ctl_call(const struct dfw_context *context, const char *name, json_t *arguments,
			 json_t **reply);

/* Posts `body`, which may be NULL, to a path below /api/v1, and decodes the answer into *result.
 * Prints the error if that fails. */
enum exit_status remote_api_post(const char *path, const json_t *body,
				 const struct value_type *type, struct arena *arena, void *result);
/* Writes the path of the file for this user's session at the server. Returns false if the user has
 * no home. */
bool remote_api_session_file(char path[PATH_MAX]);
/* Ends the session in that file at the server. It is no error if it has ended already. */
enum exit_status remote_api_end_session(const char *file);

#endif
