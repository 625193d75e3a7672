// SPDX-License-Identifier: GPL-2.0
/* The commands `uplink add`, `set`, `del`, `list` and `stats`. */
#include "libdfw/vports/uplink_records.h"
#include "hash_table.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "libdfw/pins/view.h"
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
		printf(", without a bridge bypass: %s", result->refusal.why);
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
	if (given(call, "--mode") || given(call, "--fast-path"))
		return run_operation(call, given_arguments(call, "uplink-set"),
				     print_uplink_change_stub);
	return input_error("uplink set: nothing to set; see `dfwctl uplink set --help`");
}

/* ---- Looking --------------------------------------------------------------------------------- */

#define VPORTS_NAMED 5

/* Prints the vports that `blocker` keeps from using the bridge bypass, in which packets are
 * redirected past the bridge. Each is printed once, although several uplinks may list it. */
static void print_excluded(const struct uplink_status_list *uplinks,
			   enum dfw_bypass_blocker blocker)
{
	_cleanup_arena_ struct arena arena = {};
	struct hash_table seen = {};

	list_for_each (uplink, uplinks) {
		list_for_each (vport, &uplink->excluded) {
			if (vport->value.blocker != blocker ||
			    hash_table_find_name(&seen, vport->key))
				continue;
			hash_table_add_name(&arena, &seen, vport->key, vport);
			if (seen.nr == 1)
				printf("No bridge bypass for vport %s", vport->key);
			else if (seen.nr <= VPORTS_NAMED)
				printf(", %s", vport->key);
		}
	}
	if (seen.nr > VPORTS_NAMED)
		printf(" and %zu more", seen.nr - VPORTS_NAMED);
	if (seen.nr)
		printf(": %s.\n", bypass_blocker_text(blocker));
}

static void bypass_cell(struct table *table, const struct uplink_status *uplink)
{
	const char *why = string_or(uplink->refusal.why, "?");

	if (uplink->refusal.blocker == DFW_BYPASS_BLOCKER_NONE)
		text_cell(table, uplink->fast_path ? "on" : NULL);
	else if (uplink->refusal.blocker == DFW_BYPASS_BLOCKER_OFF)
		text_cell(table, "off");
	else if (uplink->table)
		table_cell(table, COLOR_YELLOW, "no: %s (table %s)", why, uplink->table);
	else
		table_cell(table, COLOR_YELLOW, "no: %s", why);
}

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
	bypass_cell(table, uplink);
	quantity_cell(table, uplink->direct);
	quantity_cell(table, uplink->dropped);
	quantity_cell(table, uplink->normal);
	table_cell(table, COLOR_NONE, "%s", string_or(uplink->cause_text, ""));
}

static enum exit_status print_uplinks(const struct invocation *call,
				      const struct uplink_status_list *uplinks)
{
	static const struct column columns[] = {
		COLUMN("HOST"),	    COLUMN("NAME"),    COLUMN("STATE"),
		COLUMN("HOOK"),	    COLUMN("BYPASS"),  NUMBERS("DIRECT"),
		NUMBERS("DROPPED"), NUMBERS("NORMAL"), COLUMN("WHY NO XDP"),
	};
	const bool hosts = uplinks->nr && uplinks->items[0].host;
	_cleanup_table_ struct table *table =
		host_table_new(call, columns, ARRAY_SIZE(columns), hosts);
	enum exit_status status;

	list_for_each (uplink, uplinks) {
		if (hosts)
			text_cell(table, uplink->host);
		uplink_cells(table, uplink);
	}
	status = finish_table(table);
	for (enum dfw_bypass_blocker blocker = 0; blocker < DFW_BYPASS_BLOCKER_COUNT; blocker++)
		print_excluded(uplinks, blocker);
	return status;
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
		COLUMN("HOST"),	   COLUMN("FROM"),    COLUMN("HOOK"),	 COLUMN("KIND"),
		COLUMN("OUTCOME"), NUMBERS("FRAMES"), COLUMN("MEANING"),
	};
	static const enum color colors[] = {
		[DFW_OUTCOME_KIND_TAKEN] = COLOR_GREEN,
		[DFW_OUTCOME_KIND_NORMAL] = COLOR_YELLOW,
		[DFW_OUTCOME_KIND_LEARNT] = COLOR_NONE,
	};
	const bool hosts = has_row_with_host(hooks);
	_cleanup_table_ struct table *table =
		host_table_new(call, columns, ARRAY_SIZE(columns), hosts);

	list_for_each (hook, hooks) {
		list_for_each (count, &hook->outcomes) {
			if (hosts)
				text_cell(table, hook->host);
			table_cell(table, COLOR_BOLD, "%s", string_or(hook->uplink, "vports"));
			text_cell(table, enum_name(&type_counting_hook, hook->hook));
			text_cell(table, enum_name(&type_dfw_outcome_kind, count->kind));
			table_cell(table, colors[count->kind], "%s", count->outcome);
			quantity_cell(table, count->frames);
			text_cell(table, count->meaning);
		}
	}
	return finish_table(table);
}
RESULT_PRINTER(uplink_stats, print_outcomes);

static const struct option_spec uplink_options[] = {
	{.name = "--mode",
	 .argument = "MODE",
	 .help = "where XDP runs: at the driver (native), on skbs (generic), or at the driver if "
		 "that costs nothing (auto, the default)",
	 .check = check_uplink_mode,
	 .completion = COMPLETE_MODE},
	{.name = "--fast-path",
	 .argument = "on|off",
	 .help = "whether packets may bypass the bridge (\"on\"). Packets between vports do so "
		 "only "
		 "while an uplink on their bridge has a bridge bypass",
	 .check = check_switch,
	 .completion = COMPLETE_SWITCH},
	HOST_OPTION,
};

const struct command uplink_add_command = {
	.name = "uplink add",
	.argument = DEVICE_ARGUMENT("IF", "the device that connects to the physical network"),
	OPTIONS(uplink_options),
	.help = "filter frames at the wire, and let packets bypass the bridge",
	.details =
		"The device need not exist yet. An uplink enforces only the policy of the "
		"vports, and never changes a verdict. It has no bridge bypass where other software "
		"would miss packets, and the command says so: see UPLINKS.",
	.operation = "uplink-add",
	.print = print_uplink_change_stub,
};

const struct command uplink_set_command = {
	.name = "uplink set",
	.argument = DEVICE_ARGUMENT("IF", "the uplink"),
	OPTIONS(uplink_options),
	.details = "Options that are not given keep their values. If dfwd's configuration defines "
		   "the uplink, change it there.",
	.operation = "uplink-set",
	.run = run_uplink_set,
};

static const struct option_spec uplink_del_options[] = {LOCKOUT_OPTION, HOST_OPTION};

const struct command uplink_del_command = {
	.name = "uplink del",
	.argument = DEVICE_ARGUMENT("IF", "the uplink"),
	OPTIONS(uplink_del_options),
	.help = "let all packets take the bridge again",
	.details = "Guards trust all uplinks. The command is refused if a guard would block the "
		   "device afterwards: first add it to that guard's --trust.",
	.operation = "uplink-del",
	.print = print_deletion_stub,
};

const struct command uplink_list_command = {
	.name = "uplink list",
	OPTIONS(host_options),
	.help = "uplinks, and how much traffic bypasses the bridge, or why none does",
	.operation = "uplink-list",
	.print = print_uplinks_stub,
};

const struct command uplink_stats_command = {
	.name = "uplink stats",
	.argument = DEVICE_ARGUMENT("IF", "the uplink (all uplinks, and the frames from vports)",
				    .optional = true),
	OPTIONS(host_options),
	.help = "frames by the path that they took, and why",
	.operation = "uplink-stats",
	.print = print_outcomes_stub,
};
