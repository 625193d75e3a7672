// SPDX-License-Identifier: GPL-2.0
/* The commands `uplink add`, `set`, `del`, `list` and `stats`. */
#include "ops/vports/uplink_records.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"

/* ---- Changing -------------------------------------------------------------------------------- */

static enum exit_status print_uplink_change(const struct invocation *call,
					    const struct uplink_change *result)
{
	const bool added = streq(call->command->name, "uplink add");

	printf("uplink %s %s", given_argument(call), added ? "added" : "changed");
	if (!result->ifindex)
		printf(": no device");
	else if (result->refusal.why)
		printf(", but XDP is suspended: %s", result->refusal.why);
	putchar('\n');
	return EXIT_DONE;
}
RESULT_PRINTER(uplink_add, print_uplink_change);

static enum exit_status print_deletion(const struct invocation *call,
				       const struct uplink_deletion *result)
{
	(void)call;
	printf("uplink %s deleted\n", result->deleted);
	return EXIT_DONE;
}
RESULT_PRINTER(uplink_del, print_deletion);

static enum exit_status run_uplink_set(const struct invocation *call)
{
	if (given(call, "--hook"))
		return run_operation(call, given_arguments(call, "uplink-set"),
				     print_uplink_change_stub);
	return input_error("uplink set: nothing to set; see `dfwctl uplink set --help`");
}

/* ---- Looking --------------------------------------------------------------------------------- */

static void uplink_cells(struct table *table, const struct uplink_status *uplink)
{
	table_cell(table, COLOR_BOLD, "%s", uplink->name);
	if (uplink->attached)
		table_cell(table, COLOR_GREEN, "attached");
	else if (uplink->fault)
		table_cell(table, COLOR_RED, "detached");
	else
		table_cell(table, COLOR_YELLOW, "no device");
	table_cell(table, COLOR_NONE, "%s%s", enum_name(&type_dfw_uplink_hook, uplink->hook),
		   uplink->shared ? ", shared" : "");
	quantity_cell(table, uplink->dropped);
	quantity_cell(table, uplink->normal);
	if (uplink->refusal.why)
		table_cell(table, COLOR_YELLOW, "%s", uplink->refusal.why);
	else
		table_cell(table, COLOR_NONE, "%s", string_or(uplink->cause_text, ""));
}

static enum exit_status print_uplinks(const struct invocation *call,
				      const struct uplink_status_list *uplinks)
{
	static const struct column columns[] = {
		COLUMN("HOST"),	    COLUMN("NAME"),    COLUMN("STATE"),	     COLUMN("HOOK"),
		NUMBERS("DROPPED"), NUMBERS("NORMAL"), COLUMN("WHY NO XDP"),
	};
	const bool hosts = uplinks->nr && uplinks->items[0].host;
	_cleanup_table_ struct table *table =
		host_table_new(call, columns, ARRAY_SIZE(columns), hosts);

	list_for_each (uplink, uplinks) {
		if (hosts)
			text_cell(table, uplink->host);
		uplink_cells(table, uplink);
	}
	return finish_table(table);
}
RESULT_PRINTER(uplink_list, print_uplinks);

static bool has_row_with_host(const struct hook_stats_list *hooks)
{
	list_for_each (hook, hooks)
		if (hook->outcomes.nr && hook->host)
			return true;
	return false;
}

static enum exit_status print_outcomes(const struct invocation *call,
				       const struct hook_stats_list *hooks)
{
	static const struct column columns[] = {
		COLUMN("HOST"),	   COLUMN("FROM"),    COLUMN("OUTCOME"),
		NUMBERS("FRAMES"), COLUMN("MEANING"),
	};
	const bool hosts = has_row_with_host(hooks);
	_cleanup_table_ struct table *table =
		host_table_new(call, columns, ARRAY_SIZE(columns), hosts);

	list_for_each (hook, hooks) {
		list_for_each (count, &hook->outcomes) {
			if (hosts)
				text_cell(table, hook->host);
			table_cell(table, COLOR_BOLD, "%s", hook->uplink);
			text_cell(table, count->outcome);
			quantity_cell(table, count->frames);
			text_cell(table, count->meaning);
		}
	}
	return finish_table(table);
}
RESULT_PRINTER(uplink_stats, print_outcomes);

static const struct option_spec uplink_options[] = {
	{.name = "--hook",
	 .key = "mode",
	 .argument = "HOOK",
	 .help = "where XDP runs: at the driver (native), on skbs (generic), or at the driver if "
		 "that costs nothing (auto, the default)",
	 .check = check_uplink_mode,
	 .completion = COMPLETE_HOOK},
	HOST_OPTION,
};

const struct command uplink_add_command = {
	.name = "uplink add",
	.argument = DEVICE_ARGUMENT("IF", "the device that connects to the physical network"),
	OPTIONS(uplink_options),
	.help = "drop denied frames and floods in the driver, by XDP",
	.operation = "uplink-add",
	.print = print_uplink_change_stub,
};

const struct command uplink_set_command = {
	.name = "uplink set",
	.argument = DEVICE_ARGUMENT("IF", "the uplink"),
	OPTIONS(uplink_options),
	.operation = "uplink-set",
	.run = run_uplink_set,
};

static const struct option_spec uplink_del_options[] = {LOCKOUT_OPTION, HOST_OPTION};

const struct command uplink_del_command = {
	.name = "uplink del",
	.argument = DEVICE_ARGUMENT("IF", "the uplink"),
	OPTIONS(uplink_del_options),
	.help = "leave all frames to the vports again",
	.details = "If a guard would then block the device, first add it to that guard's --trust.",
	.operation = "uplink-del",
	.print = print_deletion_stub,
};

const struct command uplink_list_command = {
	.name = "uplink list",
	OPTIONS(host_options),
	.help = "uplinks, and how many frames XDP drops, or why it drops none",
	.operation = "uplink-list",
	.print = print_uplinks_stub,
};

const struct command uplink_stats_command = {
	.name = "uplink list --counters",
	.argument = DEVICE_ARGUMENT("IF", "the uplink (all uplinks)", .optional = true),
	OPTIONS(host_options),
	.help = "what XDP has done with frames, and why",
	.operation = "uplink-stats",
	.print = print_outcomes_stub,
};
