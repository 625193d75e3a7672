/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_DIFF_H
#define DFWCTL_POLICY_DIFF_H

#include "ctl/cli/command.h"
#include "policy/policy.h"

/* Reads a policy that an operator names: a file, a generation's number, or "active". Complains. */
enum exit_status policy_named(const struct invocation *call, const char *name,
			      struct policy **policy);

/* Prints the differences between two policies. Each is a file, a generation's number, or "active";
 * `file` forces `after` to be a file. If `before` is "active", also prints the active flows of all
 * hosts that would end. */
enum exit_status diff_policies(const struct invocation *call, const char *before, const char *after,
			       bool file);

#endif
