/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_ENDS_H
#define DFWCTL_POLICY_ENDS_H

/* The active flows that another policy would end. */

#include <jansson.h>

#include "ctl/cli/command.h"
#include "policy_world.h"

/* Calls `each` for all active flows of all hosts, as `flow list` has them. Complains as above. */
enum exit_status flows_each(const struct invocation *call, const struct policy_world *world,
			    void (*each)(void *data, const json_t *flow), void *data);

#endif
