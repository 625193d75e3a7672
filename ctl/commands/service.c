// SPDX-License-Identifier: GPL-2.0
/* service list */
#include <string.h>

#include "ctl/cli/output.h"
#include "policy/language/words.h"
#include "ctl/cli/options.h"

static enum exit_status run_service_list(const struct invocation *call)
{
	static const struct column columns[] = {COLUMN("SERVICE"), COLUMN("MEANS")};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	const char *word = given_argument(call);
	struct json_stream stream = {};

	if (!table)
		return no_memory();
	for (const struct built_in_service *service = built_in_services; service->name; service++) {
		if (word && !strstr(service->name, word) && !strstr(service->text, word))
			continue;
		if (call->json) {
			json_stream_add(&stream, json_pack("{s:s, s:s}", "name", service->name,
							   "means", service->text));
			continue;
		}
		table_cell(table, COLOR_NONE, "%s", service->name);
		table_cell(table, COLOR_NONE, "%s", service->text);
	}
	return call->json ? json_stream_end(&stream) : finish_table(table);
}

static const struct field_spec service_fields[] = {
	{"name", "name of the service"},
	{"means", "its protocols and ports, in the policy's language"},
};

const struct command service_list_command = {
	.name = "service list",
	.argument = {.name = "WORD",
		     .help = "only services whose name or ports contain the word (all)",
		     .optional = true},
	.help = "the services that every policy knows by name",
	.details = "Needs neither dfwd nor privileges. A policy may define others, and hide these.",
	.json = "An array of objects:",
	FIELDS(service_fields),
	.run = run_service_list,
};
