// SPDX-License-Identifier: GPL-2.0
/* The command `quota`: a table of each tenant's use and share of the limits. */
#include "ctl/cli/columns.h"

const struct command quota_command = {
	.name = "quota",
	.argument = {.name = "TIER", .help = "name of the tier (all tenants)", .optional = true},
	.operation = "quota",
	.print = print_columns,
};
