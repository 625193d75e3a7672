// SPDX-License-Identifier: GPL-2.0
/* service list */
#include "ctl/cli/client.h"
#include "ctl/cli/output.h"
#include "json.h"
#include "ctl/cli/options.h"

static enum exit_status print_services(const struct invocation *call, const json_t *services)
{
	static const struct column columns[] = {COLUMN("SERVICE"), COLUMN("MEANS")};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	const json_t *service;
	size_t i;

	if (!table)
		return no_memory();
	json_array_foreach (services, i, service) {
		table_cell(table, COLOR_NONE, "%s", json_text(service, "name"));
		table_cell(table, COLOR_NONE, "%s", json_text(service, "means"));
	}
	return finish_table(table);
}

static enum exit_status run_service_list(const struct invocation *call)
{
	return run_operation(call, json_pack("{s:s?}", "word", given_argument(call)),
			     print_services);
}

const struct command service_list_command = {
	.name = "service list",
	.argument = {.name = "WORD",
		     .help = "only services whose name or ports contain the word (all)",
		     .optional = true},
	.help = "the services that every policy knows by name",
	.details = "Needs neither dfwd nor privileges. A policy may define others, and hide these.",
	.operation = "service-list",
	.run = run_service_list,
};
