/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_ASK_H
#define DFWCTL_ASK_H

#include <jansson.h>

#include "ctl/cli/command.h"

/* Questions to the hosts of the cluster, through dfwsyncd. */

/* Asks `host`, or all live hosts if it is NULL. Takes the reference of `question`, an object of
 * arguments or NULL. *answers is an array of {"host", "answer"}. If a host fails, complains and
 * returns EXIT_FAILED, but still sets *answers. A host that is down is only named. */
enum exit_status ask_hosts(const struct invocation *call, const char *host, const char *what,
			   json_t *question, json_t **answers);

#endif
