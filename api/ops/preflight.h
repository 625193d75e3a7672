/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PREFLIGHT_H
#define DFW_PREFLIGHT_H

/* Asks the other hosts before a policy is written, and reads back that they try it. */

#include "operation.h"

#define DISK_FULL_BYTES	 (1 << 20) /* a disk with less space counts as full */
#define CLOCK_DIFFERS_MS 3000	   /* a clock with a larger offset counts as wrong */

/* Appends to `obstacles` a {"host", "text"} for each other host that cannot follow the bundle, and
 * gives each to the context's `each`. Hosts that do not answer are left out. Returns 0; or, if
 * `strict`, -EINVAL by fail() for a host that can never read the bundle. */
int preflight_policy(const struct dfw_context *context, const json_t *bundle, bool strict,
		     json_t *obstacles);
/* Marks in `written`, a result of policy_write(), the hosts that have skipped its commit-confirm.
 * It cannot have ended anywhere before `end_ns`, of CLOCK_MONOTONIC. */
void preflight_confirm(const struct dfw_context *context, uint64_t end_ns, json_t *written);

#endif
