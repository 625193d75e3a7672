// SPDX-License-Identifier: GPL-2.0
/* The command `stats`: a table of each vport's passed packets, and of its drops by reason. */
#include "ops/status/stats.h"
#include "libdfw/model/reasons.h"
#include "ctl/cli/client.h"
#include "ctl/cli/options.h"
#include "ctl/cli/output.h"

static void add_row(struct table *table, const char *vport, const char *direction,
		    const struct reason_count *counter, bool would_drop)
{
	const struct reason_text *reason = &reason_texts[counter->reason];
	char text[QUANTITY_TEXT_LEN];

	table_cell(table, COLOR_BOLD, "%s", vport);
	table_cell(table, COLOR_NONE, "%s", direction);
	if (would_drop)
		table_cell(table, COLOR_YELLOW, "would drop: %s", reason->name);
	else if (counter->reason == DFW_REASON_PASSED)
		table_cell(table, COLOR_GREEN, "%s", reason->name);
	else
		table_cell(table, COLOR_RED, "%s", reason->name);
	table_cell(table, COLOR_NONE, "%s", quantity_text(counter->count.packets, text));
	table_cell(table, COLOR_NONE, "%s", quantity_text(counter->count.bytes, text));
	table_cell(table, COLOR_NONE, "%s", reason->help);
}

static void add_direction(struct table *table, const char *vport, const char *direction,
			  const struct direction_stats *stats)
{
	const struct reason_count passed = {DFW_REASON_PASSED, stats->passed};

	add_row(table, vport, direction, &passed, false);
	list_for_each (counter, &stats->reasons)
		add_row(table, vport, direction, counter, false);
	list_for_each (counter, &stats->would_drop)
		add_row(table, vport, direction, counter, true);
}

static enum exit_status print_stats(const struct invocation *call,
				    const struct vport_stats_list *vports)
{
	static const struct column columns[] = {
		COLUMN("VPORT"),    COLUMN("DIR"),    COLUMN("REASON"),
		NUMBERS("PACKETS"), NUMBERS("BYTES"), COLUMN("MEANING"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);

	list_for_each (stats, vports) {
		add_direction(table, stats->vport, "in", &stats->in);
		add_direction(table, stats->vport, "out", &stats->out);
	}
	return finish_table(table);
}
RESULT_RUNNER(stats, print_stats);

const struct command stats_command = {
	.name = "stats",
	.argument = {.name = "VPORT",
		     .help = "name of the vport (all)",
		     .check = check_vport,
		     .completion = COMPLETE_VPORT,
		     .optional = true},
	.operation = "stats",
	.run = run_print_stats,
};
