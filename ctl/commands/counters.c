// SPDX-License-Identifier: GPL-2.0
/* sync counters: the counters of dfwsyncd. */
#include "ctl/cli/client.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "sync/daemon_counters.h"
#include "sync/secure/channels.h"
#include "sync/sync.h"
#include "ctl/cli/options.h"

static const struct counter_text {
	const char *part;
	const char *name;
	const char *help;
} texts[] = {
#define NETWORK_TEXT(name, help) {"network", #name, help},
	XPORT_COUNTERS(NETWORK_TEXT)
#undef NETWORK_TEXT
#define CORE_TEXT(name, help) {"core", #name, help},
		SYNC_COUNTERS(CORE_TEXT)
#undef CORE_TEXT
#define SYNCD_TEXT(name, field, help) {"core", #name, help},
			SYNCD_COUNTERS(SYNCD_TEXT)
#undef SYNCD_TEXT
};

static enum exit_status print_sync_counters(const struct invocation *call, const json_t *result)
{
	static const struct column columns[] = {
		COLUMN("PART"),
		COLUMN("COUNTER"),
		NUMBERS("COUNT"),
		COLUMN("MEANING"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		json_int_t count =
			json_number(json_object_get(result, texts[i].part), texts[i].name);

		if (!count)
			continue;
		table_cell(table, COLOR_NONE, "%s", texts[i].part);
		table_cell(table, COLOR_BOLD, "%s", texts[i].name);
		table_cell(table, COLOR_NONE, "%lld", count);
		table_cell(table, COLOR_NONE, "%s", texts[i].help);
	}
	return finish_table(table);
}

const struct command sync_counters_command = {
	.name = "sync counters",
	OPTIONS(host_options),
	.help = "counters of dfwsyncd",
	.details = "Shows the counters that are not 0, or all with -j. They count since dfwsyncd "
		   "became a member. Messages from outside the cluster are dropped and counted "
		   "here: see dfwsyncd(8).",
	.operation = "sync-counters",
	.print = print_sync_counters,
};
