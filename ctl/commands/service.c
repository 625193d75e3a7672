// SPDX-License-Identifier: GPL-2.0
/* The command `service list`, which prints the named services. */
#include "ctl/cli/columns.h"

const struct command service_list_command = {
	.name = "service list",
	.argument = {.name = "WORD",
		     .help = "only services whose name or ports contain the word (all)",
		     .optional = true},
	.operation = "service-list",
	.print = print_columns,
};
