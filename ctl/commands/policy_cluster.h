/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_CLUSTER_H
#define DFWCTL_POLICY_CLUSTER_H

#include <jansson.h>

#include "ctl/cli/command.h"

/* Policies in a cluster: given to dfwsyncd, and waited for on all hosts. */

/* Makes a bundle the next generation. `cause` appears in the history. With --wait, fails if a host
 * has not realised it in time. `from` is the generation that a rollback restores, or 0. */
enum exit_status cluster_apply(const struct invocation *call, const json_t *bundle,
			       const char *cause, json_int_t from);

#endif
