// SPDX-License-Identifier: GPL-2.0
/* uplink add, set, del, list, stats */
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "api/pins/view.h"
#include "ctl/cli/options.h"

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

static enum exit_status run_uplink_set(const struct invocation *call)
{
	if (given(call, "--mode") || given(call, "--fast-path"))
		return run_operation(call, given_arguments(call, "uplink-set"),
				     print_uplink_change);
	return complain_input("uplink set: nothing to set; see `dfwctl uplink set --help`");
}

/* ---- Looking --------------------------------------------------------------------------------- */

#define VPORTS_NAMED 5

/* Prints a line for each obstacle that vports have. */
static void print_excluded(const json_t *uplinks)
{
	_cleanup_json_ json_t *excluded = json_object();
	json_t *one;
	size_t i;

	json_array_foreach (uplinks, i, one)
		json_object_update(excluded, json_object_get(one, "excluded"));
	for (enum dfw_obstacle obstacle = 0; obstacle < DFW_OBSTACLE_COUNT; obstacle++) {
		const char *vport;
		size_t nr = 0;

		json_object_foreach (excluded, vport, one)
			if (strcmp(json_text_or(one, "obstacle", "?"), obstacle_name(obstacle)) ==
				    0 &&
			    nr++ < VPORTS_NAMED)
				printf("%s%s", nr == 1 ? "No fast path for vport " : ", ", vport);
		if (nr > VPORTS_NAMED)
			printf(" and %zu more", nr - VPORTS_NAMED);
		if (nr)
			printf(": %s.\n", obstacle_text(obstacle));
	}
}

static void cell_attached(struct table *table, const json_t *uplink, const char *key)
{
	const bool attached = json_is_true(json_object_get(uplink, key));

	table_cell(table, attached ? COLOR_GREEN : COLOR_YELLOW,
		   attached ? "attached" : "no device");
}

static void cell_hook(struct table *table, const json_t *uplink, const char *key)
{
	table_cell(table, COLOR_NONE, "%s%s", json_text_or(uplink, key, "?"),
		   json_is_true(json_object_get(uplink, "shared")) ? ", shared" : "");
}

static void cell_fast_path(struct table *table, const json_t *uplink, const char *key)
{
	const char *obstacle = json_text(uplink, key), *name = json_text(uplink, "table");

	if (!obstacle || strcmp(obstacle, obstacle_name(DFW_OBSTACLE_OFF)) == 0)
		table_cell(table, COLOR_NONE, obstacle ? "off" : "on");
	else
		table_cell(table, COLOR_YELLOW, "no: %s%s%s%s", json_text_or(uplink, "why", "?"),
			   name ? " (table " : "", name ?: "", name ? ")" : "");
}

static void cell_cause(struct table *table, const json_t *uplink, const char *key)
{
	table_cell(table, COLOR_NONE, "%s", json_text_or(uplink, key, ""));
}

static enum exit_status print_uplinks(const struct invocation *call, const json_t *uplinks)
{
	static const struct json_column columns[] = {
		HOST_COLUMN,
		LEFT_COLUMN("NAME", "name", cell_bold),
		LEFT_COLUMN("STATE", "attached", cell_attached),
		LEFT_COLUMN("HOOK", "hook", cell_hook),
		LEFT_COLUMN("FAST PATH", "obstacle", cell_fast_path),
		RIGHT_COLUMN("DIRECT", "direct", cell_quantity),
		RIGHT_COLUMN("DROPPED", "dropped", cell_quantity),
		RIGHT_COLUMN("NORMAL", "normal", cell_quantity),
		LEFT_COLUMN("WHY NO XDP", "cause_text", cell_cause),
		{},
	};
	const enum exit_status status = print_rows_of(call, columns, uplinks);

	print_excluded(uplinks);
	return status;
}

static void cell_way_source(struct table *table, const json_t *way, const char *key)
{
	table_cell(table, COLOR_BOLD, "%s", json_text_or(way, key, "vports"));
}

static void cell_way(struct table *table, const json_t *way, const char *key)
{
	const char *kind = json_text_or(way, "kind", "");

	table_cell(table,
		   strcmp(kind, "taken") == 0	 ? COLOR_GREEN
		   : strcmp(kind, "normal") == 0 ? COLOR_YELLOW
						 : COLOR_NONE,
		   "%s", json_text_or(way, key, "?"));
}

static enum exit_status print_ways(const struct invocation *call, const json_t *hooks)
{
	static const struct json_column columns[] = {
		HOST_COLUMN,
		LEFT_COLUMN("FROM", "uplink", cell_way_source),
		TEXT_COLUMN("HOOK", "hook"),
		TEXT_COLUMN("KIND", "kind"),
		LEFT_COLUMN("WAY", "way", cell_way),
		RIGHT_COLUMN("FRAMES", "frames", cell_quantity),
		TEXT_COLUMN("MEANING", "meaning"),
		{},
	};
	struct rows rows = {.call = call, .columns = columns};
	json_t *hook, *way;
	size_t i, k;

	json_array_foreach (hooks, i, hook) {
		json_array_foreach (json_object_get(hook, "ways"), k, way) {
			_cleanup_json_ json_t *row = json_copy(hook);

			json_object_update(row, way);
			print_row_of(row, &rows);
		}
	}
	return rows_end(&rows);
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

const struct command uplink_add_command = {
	.name = "uplink add",
	.argument = DEVICE_ARGUMENT("IF", "the device that leads to the wire"),
	OPTIONS(uplink_options),
	.help = "filter frames at the wire, and let packets bypass the bridge",
	.details = "The device need not exist yet. An uplink enforces only the policy of the "
		   "vports, and never changes a verdict. It has no fast path where other software "
		   "would miss packets, and the command says so: see UPLINKS.",
	.operation = "uplink-add",
	.print = print_uplink_change,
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

const struct command uplink_del_command = {
	.name = "uplink del",
	.argument = DEVICE_ARGUMENT("IF", "the uplink"),
	OPTIONS(host_options),
	.help = "let all packets take the bridge again",
	.operation = "uplink-del",
	.print = print_uplink_change,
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
	.argument = DEVICE_ARGUMENT("IF", "the uplink (all uplinks, and the frames from vports)",
				    .optional = true),
	OPTIONS(host_options),
	.help = "frames by the path that they took, and why",
	.operation = "uplink-stats",
	.print = print_ways,
};
