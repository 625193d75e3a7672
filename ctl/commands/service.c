// SPDX-License-Identifier: GPL-2.0
/* service list */
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"

static enum exit_status print_services(const struct invocation *call, const json_t *services)
{
	static const struct json_column columns[] = {
		TEXT_COLUMN("SERVICE", "name"), TEXT_COLUMN("MEANS", "means"), {}};

	return print_rows_of(call, columns, services);
}

const struct command service_list_command = {
	.name = "service list",
	.argument = {.name = "WORD",
		     .help = "only services whose name or ports contain the word (all)",
		     .optional = true},
	.details = "Needs neither dfwd nor privileges. A policy may define others, and hide these.",
	.operation = "service-list",
	.print = print_services,
};
