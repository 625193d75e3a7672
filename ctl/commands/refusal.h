/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_REFUSAL_H
#define DFWCTL_REFUSAL_H

/* Returns a policy's errors as the object that `policy check -j` prints. */

#include <jansson.h>

#include "api/model/bundle.h"
#include "ctl/cli/command.h"

json_t *refusal_json(const struct policy_errors *errors);

/* With -j, prints that object for the policy errors in a daemon's `reply`, which may be NULL. These
 * errors depend on the vports and have no line, so they name the main `file`. */
void show_refusal(const struct invocation *call, const json_t *reply, const char *file);

#endif
