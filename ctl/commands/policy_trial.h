/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_CONFIRM_H
#define DFWCTL_POLICY_CONFIRM_H

#include <jansson.h>

#include "ctl/cli/command.h"

/* Adds the user's name and --comment to a bundle. With --confirm, also adds the texts to roll back
 * to. Complains. */
enum exit_status confirm_notes(const struct invocation *call, json_t *bundle);

/* With --confirm, prints when the policy will be rolled back. */
void confirm_print(const struct invocation *call);

#endif
