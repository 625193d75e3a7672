// SPDX-License-Identifier: GPL-2.0
/* sync status --counters: the counters of dfwsyncd. */
#include <inttypes.h>

#include "ops/cluster/cluster_records.h"
#include "ctl/cli/client.h"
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

static enum exit_status print_sync_counters(const struct invocation *call,
					    const struct dfwsyncd_counters *result)
{
	static const struct column columns[] = {
		COLUMN("PART"),
		COLUMN("COUNTER"),
		NUMBERS("COUNT"),
		COLUMN("MEANING"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		const struct u64_map *part =
			streq(texts[i].part, "core") ? &result->core : &result->network;
		const uint64_t count = counter_by_name(part, texts[i].name);

		if (!count)
			continue;
		table_cell(table, COLOR_NONE, "%s", texts[i].part);
		table_cell(table, COLOR_BOLD, "%s", texts[i].name);
		table_cell(table, COLOR_NONE, "%" PRIu64, count);
		table_cell(table, COLOR_NONE, "%s", texts[i].help);
	}
	return finish_table(table);
}
RESULT_PRINTER(sync_counters, print_sync_counters);

const struct command sync_counters_command = {
	.name = "sync status --counters",
	OPTIONS(host_options),
	.help = "counters of dfwsyncd",
	.operation = "sync-counters",
	.print = print_sync_counters_stub,
};
