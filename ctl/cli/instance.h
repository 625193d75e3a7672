/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_INSTANCE_H
#define DFWCTL_INSTANCE_H

/* Reads an instance without its daemon: from its pins and its state folder. */

#include <jansson.h>

#include "api/ops/instance.h"
#include "command.h"

/* Explains a negative errno of api/pins/view.h on stderr. `vport` may be NULL. */
enum exit_status view_failed(const struct invocation *call, const char *vport, int error);

/* Like state_json(), but complains. `missing` is the message for -ENOENT. */
enum exit_status state_json_or_complain(const struct invocation *call, const char *file,
					const char *missing, json_t **json);

#endif
