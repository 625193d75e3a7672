/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CTL_BRIDGE_H
#define DFW_CTL_BRIDGE_H

#include <jansson.h>

#include "ctl/cli/table.h"

/* Adds the guards in dfwd's status, and their drops, to a table of two columns. */
void guard_lines(struct table *table, const json_t *status);

#endif
