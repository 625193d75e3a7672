/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STATE_FILE_H
#define DFW_STATE_FILE_H

#include <jansson.h>

#define UPLINKS_FILE "uplinks.json"
#define BRIDGES_FILE "bridges.json"

/* Reads a JSON state file. -ENOENT: it is missing; -EBADMSG: it is not JSON. All errors but -ENOENT
 * are logged. */
int state_file_read(const char *path, json_t **json);

#endif
