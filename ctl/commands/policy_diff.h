/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_DIFF_H
#define DFWCTL_POLICY_DIFF_H

#include <jansson.h>

#include "ctl/cli/command.h"

/* Prints the differences between two policies, and takes the references of both. Each is an
 * argument of the operation policy-diff. */
enum exit_status print_policy_diff(const struct invocation *call, json_t *before, json_t *after);

/* The same for policies that an operator names: a file, a generation's number, or "active". `file`
 * forces `after` to be a file. */
enum exit_status diff_policies(const struct invocation *call, const char *before, const char *after,
			       bool file);

#endif
