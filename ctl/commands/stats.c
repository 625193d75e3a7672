// SPDX-License-Identifier: GPL-2.0
#include "api/pins/view.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "json.h"
#include "ctl/cli/options.h"
#include "api/model/reasons.h"

static void reason_row(struct table *table, const char *vport, const char *direction,
		       const char *reason, const json_t *counter, bool spared)
{
	const uint32_t i = reason_parse(reason);

	table_cell(table, COLOR_BOLD, "%s", vport);
	table_cell(table, COLOR_NONE, "%s", direction);
	table_cell(table,
		   i == DFW_REASON_PASSED ? COLOR_GREEN
		   : spared		  ? COLOR_YELLOW
					  : COLOR_RED,
		   "%s%s", spared ? "would drop: " : "", reason);
	cell_quantity(table, counter, "packets");
	cell_quantity(table, counter, "bytes");
	table_cell(table, COLOR_NONE, "%s", reason_texts[i].help);
}

/* `passed` always, drops when there were some. */
static void vport_rows(struct table *table, const json_t *vport)
{
	const char *name = json_text_or(vport, "vport", "?");

	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const json_t *counters = json_object_get(vport, direction_name(direction)), *drops;
		size_t i;

		reason_row(table, name, direction_name(direction),
			   reason_texts[DFW_REASON_PASSED].name,
			   json_object_get(counters, "passed"), false);
		json_array_foreach (json_object_get(counters, "reasons"), i, drops)
			reason_row(table, name, direction_name(direction),
				   json_text_or(drops, "reason", "?"), drops, false);
		json_array_foreach (json_object_get(counters, "would_drop"), i, drops)
			reason_row(table, name, direction_name(direction),
				   json_text_or(drops, "reason", "?"), drops, true);
	}
}

static enum exit_status print_stats(const struct invocation *call, const json_t *vports)
{
	static const struct column columns[] = {
		COLUMN("VPORT"),    COLUMN("DIR"),    COLUMN("REASON"),
		NUMBERS("PACKETS"), NUMBERS("BYTES"), COLUMN("MEANING"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	const json_t *vport;
	size_t i;

	json_array_foreach (vports, i, vport)
		vport_rows(table, vport);
	return finish_table(table);
}

const struct command stats_command = {
	.name = "stats",
	.argument = {.name = "VPORT",
		     .help = "name of the vport (all)",
		     .check = check_vport,
		     .completion = COMPLETE_VPORT,
		     .optional = true},
	.operation = "stats",
	.print = print_stats,
};
