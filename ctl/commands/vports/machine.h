/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_MACHINE_H
#define DFWCTL_MACHINE_H

#include "ops/vports/machines.h"

/* Prints a line for each machine that has changed, or would. */
void machine_changes_print(const struct machine_outcome *outcome);
/* Says where a machine runs: outside, or as a VM. */
const char *machine_state_text(struct arena *arena, const struct machine_info *info);

#endif
