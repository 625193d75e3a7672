// SPDX-License-Identifier: GPL-2.0
/* uplink add, set, del, list, stats */
#include <errno.h>
#include <string.h>

#include "ctl/cli/client.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "api/pins/view.h"
#include "options.h"

/* ---- Changing -------------------------------------------------------------------------------- */

static enum exit_status print_uplink_change(const struct invocation *call, const json_t *result)
{
	if (json_object_get(result, "deleted")) {
		printf("uplink %s deleted\n", given_argument(call));
		return EXIT_DONE;
	}
	printf("uplink %s %s", given_argument(call),
	       strcmp(call->command->name, "uplink add") == 0 ? "added" : "changed");
	if (!json_number(result, "ifindex"))
		printf(": no device");
	else if (json_text(result, "why"))
		printf(", without a fast path: %s", json_text(result, "why"));
	putchar('\n');
	return EXIT_DONE;
}

static enum exit_status run_uplink_change(const struct invocation *call)
{
	const char *fast = given_value(call, "--fast-path");

	return run_operation(call,
			     json_pack("{s:s, s:s*, s:o*}", "name", given_argument(call), "mode",
				       given_value(call, "--mode"), "fast_path",
				       fast ? json_boolean(strcmp(fast, "on") == 0) : NULL),
			     print_uplink_change);
}

static enum exit_status run_uplink_set(const struct invocation *call)
{
	if (given(call, "--mode") || given(call, "--fast-path"))
		return run_uplink_change(call);
	complain("uplink set: nothing to set; see `dfwctl uplink set --help`");
	return EXIT_INPUT;
}

/* ---- Looking --------------------------------------------------------------------------------- */

#define VPORTS_NAMED 5

/* Prints a line for each obstacle that vports have. */
static void print_excluded(json_t *excluded)
{
	for (enum dfw_obstacle obstacle = 0; obstacle < DFW_OBSTACLE_COUNT; obstacle++) {
		const char *vport;
		size_t nr = 0;
		json_t *one;

		json_object_foreach (excluded, vport, one)
			if (strcmp(json_text_or(one, "obstacle", ""), obstacle_name(obstacle)) ==
				    0 &&
			    nr++ < VPORTS_NAMED)
				printf("%s%s", nr == 1 ? "No fast path for vport " : ", ", vport);
		if (nr > VPORTS_NAMED)
			printf(" and %zu more", nr - VPORTS_NAMED);
		if (nr)
			printf(": %s.\n", obstacle_text(obstacle));
	}
}

static void uplink_row(struct table *table, const json_t *uplink)
{
	static const char *const counters[] = {"direct", "dropped", "normal"};
	const char *obstacle = json_text(uplink, "obstacle"), *in = json_text(uplink, "table");
	const bool attached = json_is_true(json_object_get(uplink, "attached"));
	char text[QUANTITY_TEXT_LEN];

	table_cell(table, COLOR_BOLD, "%s", json_text_or(uplink, "name", "?"));
	table_cell(table, attached ? COLOR_GREEN : COLOR_YELLOW, "%s",
		   attached ? "attached" : "no device");
	table_cell(table, COLOR_NONE, "%s%s", json_text_or(uplink, "hook", "?"),
		   json_is_true(json_object_get(uplink, "shared")) ? ", shared" : "");
	if (!obstacle || strcmp(obstacle, obstacle_name(DFW_OBSTACLE_OFF)) == 0)
		table_cell(table, COLOR_NONE, "%s", obstacle ? "off" : "on");
	else
		table_cell(table, COLOR_YELLOW, "no: %s%s%s%s", json_text_or(uplink, "why", "?"),
			   in ? " (table " : "", in ?: "", in ? ")" : "");
	for (size_t i = 0; i < ARRAY_SIZE(counters); i++)
		table_cell(table, COLOR_NONE, "%s",
			   quantity_text((uint64_t)json_number(uplink, counters[i]), text));
	table_cell(table, COLOR_NONE, "%s", json_text_or(uplink, "cause_text", ""));
}

static enum exit_status print_uplinks(const struct invocation *call, const json_t *uplinks)
{
	static const struct column columns[] = {
		COLUMN("NAME"),	   COLUMN("STATE"),    COLUMN("HOOK"),	  COLUMN("FAST PATH"),
		NUMBERS("DIRECT"), NUMBERS("DROPPED"), NUMBERS("NORMAL"), COLUMN("WHY NO XDP"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	_cleanup_json_ json_t *excluded = json_object();
	enum exit_status status;
	const json_t *uplink;
	size_t i;

	if (!table)
		return no_memory();
	json_array_foreach (uplinks, i, uplink) {
		uplink_row(table, uplink);
		json_object_update(excluded, json_object_get(uplink, "excluded"));
	}
	status = finish_table(table);
	print_excluded(excluded);
	return status;
}

/* ---- Ways ------------------------------------------------------------------------------------ */

static void way_row(struct table *table, const json_t *hook, const json_t *way)
{
	const char *kind = json_text_or(way, "kind", "?");
	char text[QUANTITY_TEXT_LEN];

	table_cell(table, COLOR_BOLD, "%s", json_text_or(hook, "uplink", "vports"));
	table_cell(table, COLOR_NONE, "%s", json_text_or(hook, "hook", "?"));
	table_cell(table, COLOR_NONE, "%s", kind);
	table_cell(table,
		   strcmp(kind, "taken") == 0	 ? COLOR_GREEN
		   : strcmp(kind, "normal") == 0 ? COLOR_YELLOW
						 : COLOR_NONE,
		   "%s", json_text_or(way, "way", "?"));
	table_cell(table, COLOR_NONE, "%s",
		   quantity_text((uint64_t)json_number(way, "frames"), text));
	table_cell(table, COLOR_NONE, "%s", json_text_or(way, "meaning", ""));
}

static enum exit_status print_uplink_ways(const struct invocation *call, const json_t *hooks)
{
	static const struct column columns[] = {
		COLUMN("FROM"), COLUMN("HOOK"),	   COLUMN("KIND"),
		COLUMN("WAY"),	NUMBERS("FRAMES"), COLUMN("MEANING"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	const json_t *hook, *way;
	size_t i, k;

	if (!table)
		return no_memory();
	json_array_foreach (hooks, i, hook)
		json_array_foreach (json_object_get(hook, "ways"), k, way)
			way_row(table, hook, way);
	return finish_table(table);
}

static enum exit_status run_uplink_stats(const struct invocation *call)
{
	return run_operation(call, json_pack("{s:s?}", "name", given_argument(call)),
			     print_uplink_ways);
}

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
		 "while an uplink on their bridge has a fast path",
	 .check = check_switch,
	 .completion = COMPLETE_SWITCH},
	HOST_OPTION,
};

#define UPLINK_ARGUMENT(described) \
	{.name = "IF", .help = described, .check = check_device, .completion = COMPLETE_DEVICE}

const struct command uplink_add_command = {
	.name = "uplink add",
	.argument = UPLINK_ARGUMENT("the device that leads to the wire"),
	OPTIONS(uplink_options),
	.help = "filter frames at the wire, and let packets bypass the bridge",
	.details = "The device need not exist yet. An uplink enforces only the policy of the "
		   "vports, and never changes a verdict. It has no fast path where other software "
		   "would miss packets, and the command says so: see UPLINKS.",
	.operation = "uplink-add",
	.run = run_uplink_change,
};

const struct command uplink_set_command = {
	.name = "uplink set",
	.argument = UPLINK_ARGUMENT("the uplink"),
	OPTIONS(uplink_options),
	.help = "change an uplink",
	.details = "Options that are not given keep their values. If dfwd's configuration defines "
		   "the uplink, change it there.",
	.operation = "uplink-set",
	.run = run_uplink_set,
};

const struct command uplink_del_command = {
	.name = "uplink del",
	.argument = UPLINK_ARGUMENT("the uplink"),
	OPTIONS(host_options),
	.help = "let all packets take the bridge again",
	.operation = "uplink-del",
	.run = run_uplink_change,
};

const struct command uplink_list_command = {
	.name = "uplink list",
	OPTIONS(host_options),
	.help = "uplinks, and how much traffic bypasses the bridge, or why none does",
	.operation = "uplink-list",
	.print = print_uplinks,
};

const struct command uplink_stats_command = {
	.name = "uplink stats",
	.argument = {.name = "IF",
		     .help = "the uplink (all uplinks, and the frames from vports)",
		     .check = check_device,
		     .completion = COMPLETE_DEVICE,
		     .optional = true},
	OPTIONS(host_options),
	.help = "frames by the path that they took, and why",
	.operation = "uplink-stats",
	.run = run_uplink_stats,
};
