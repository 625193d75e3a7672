// SPDX-License-Identifier: GPL-2.0
/* uplink add, set, del, list, stats */
#include <errno.h>
#include <string.h>

#include "ctl/cli/client.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "api/pins/view.h"
#include "options.h"

static const struct way {
	const char *name;
	enum dfw_way_kind kind;
	const char *help;
} ways[] = {
#define WAY(symbol, field, name, kind, help) {name, DFW_WAY_KIND_##kind, help},
	DFW_WAYS(WAY)
#undef WAY
};

static const char *const kind_names[] = {
	[DFW_WAY_KIND_TAKEN] = "taken",
	[DFW_WAY_KIND_NORMAL] = "normal",
	[DFW_WAY_KIND_LEARNT] = "learnt",
};

static const char *const hook_names[] = {
	[DFW_UPLINK_NONE] = "none",
	[DFW_UPLINK_TC] = "tc",
	[DFW_UPLINK_NATIVE] = "native",
	[DFW_UPLINK_GENERIC] = "generic",
};

static const struct {
	const char *name;
	const char *help;
} causes[] = {
#define CAUSE(symbol, name, help) {name, help},
	DFW_UPLINK_CAUSES(CAUSE)
#undef CAUSE
};

static uint64_t count_of(const struct dfw_way_counters *counters, size_t way)
{
	return ((const uint64_t *)counters)[way];
}

/* ---- Changing -------------------------------------------------------------------------------- */

static enum exit_status change_uplink(const struct invocation *call, const char *command,
				      const char *done)
{
	const char *mode = given_value(call, "--mode"), *fast = given_value(call, "--fast-path");
	_cleanup_json_ json_t *arguments = json_pack("{s:s}", "name", given_argument(call));
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status;

	if (!arguments)
		return no_memory();
	if (mode)
		json_object_set_new(arguments, "mode", json_string(mode));
	if (fast)
		json_object_set_new(arguments, "fast_path", json_boolean(strcmp(fast, "on") == 0));
	status = client_call(call, command, json_incref(arguments), &result);
	if (status != EXIT_DONE)
		return status;
	if (call->json)
		return print_json(json_incref(result));
	printf("uplink %s %s", given_argument(call), done);
	if (!json_number(result, "ifindex"))
		printf(": no device");
	else if (json_text(result, "why"))
		printf(", without a fast path: %s", json_text(result, "why"));
	putchar('\n');
	return EXIT_DONE;
}

static enum exit_status run_uplink_add(const struct invocation *call)
{
	return change_uplink(call, "uplink-add", "added");
}

static enum exit_status run_uplink_set(const struct invocation *call)
{
	if (given(call, "--mode") || given(call, "--fast-path"))
		return change_uplink(call, "uplink-set", "changed");
	complain("uplink set: nothing to set; see `dfwctl uplink set --help`");
	return EXIT_INPUT;
}

static enum exit_status run_uplink_del(const struct invocation *call)
{
	const char *name = given_argument(call);
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status =
		client_call(call, "uplink-del", json_pack("{s:s}", "name", name), &result);

	if (status != EXIT_DONE)
		return status;
	if (call->json)
		return print_json(json_pack("{s:s}", "deleted", name));
	printf("uplink %s deleted\n", name);
	return EXIT_DONE;
}

/* ---- Looking --------------------------------------------------------------------------------- */

/* The counters of one uplink, summed over tc and XDP. */
struct sums {
	uint64_t direct;
	uint64_t dropped;
	uint64_t normal;
};

static int read_sums(const char *instance, uint32_t number, struct sums *sums)
{
	struct dfw_way_counters tc, xdp;
	int r = view_ways(instance, DFW_WAY_INDEX_UPLINK(number), &tc);

	if (r == 0)
		r = view_ways(instance, DFW_WAY_INDEX_XDP(number), &xdp);
	if (r < 0)
		return r;
	*sums = (struct sums){.direct = tc.direct + xdp.direct, .dropped = xdp.dropped};
	/* Frames that XDP passes on are counted in tc. */
	for (size_t i = 0; i < ARRAY_SIZE(ways); i++)
		if (ways[i].kind == DFW_WAY_KIND_NORMAL)
			sums->normal += count_of(&tc, i);
	return 0;
}

static const char *hook_name(const struct dfw_uplink *uplink)
{
	return uplink->hook < ARRAY_SIZE(hook_names) ? hook_names[uplink->hook] : "?";
}

static size_t cause_of(const struct dfw_uplink *uplink)
{
	return uplink->cause < ARRAY_SIZE(causes) ? uplink->cause : 0;
}

static void add_excluded(const char *vport, enum dfw_obstacle obstacle, void *by_vport)
{
	json_object_set_new(by_vport, vport,
			    json_pack("{s:s, s:s}", "obstacle", obstacle_name(obstacle), "why",
				      obstacle_text(obstacle)));
}

static json_t *uplink_json(const struct dfw_uplink *uplink, const struct sums *sums,
			   enum dfw_obstacle obstacle, json_t *excluded)
{
	size_t cause = cause_of(uplink);
	char name[DEVICE_NAME_LEN];
	json_t *json =
		json_pack("{s:s, s:b, s:s, s:s*, s:b, s:b, s:s*, s:s*, s:O, s:I, s:I, s:I}", "name",
			  device_name_text(uplink->name, name), "attached", uplink->ifindex != 0,
			  "hook", hook_name(uplink), "cause", cause ? causes[cause].name : NULL,
			  "shared", uplink->shared, "fast_path", !obstacle, "obstacle",
			  obstacle ? obstacle_name(obstacle) : NULL, "why",
			  obstacle ? obstacle_text(obstacle) : NULL, "excluded", excluded, "direct",
			  (json_int_t)sums->direct, "dropped", (json_int_t)sums->dropped, "normal",
			  (json_int_t)sums->normal);

	if (obstacle == uplink->obstacle && uplink->table[0])
		json_object_set_new(json, "table", json_string(uplink->table));
	return json;
}

#define VPORTS_NAMED 5

/* Prints a line for each obstacle that vports have. */
static void print_excluded(json_t *excluded)
{
	for (enum dfw_obstacle obstacle = 0; obstacle < DFW_OBSTACLE_COUNT; obstacle++) {
		const char *vport;
		size_t nr = 0;
		json_t *one;

		json_object_foreach (excluded, vport, one)
			if (strcmp(json_text(one, "obstacle"), obstacle_name(obstacle)) == 0 &&
			    nr++ < VPORTS_NAMED)
				printf("%s%s", nr == 1 ? "No fast path for vport " : ", ", vport);
		if (nr > VPORTS_NAMED)
			printf(" and %zu more", nr - VPORTS_NAMED);
		if (nr)
			printf(": %s.\n", obstacle_text(obstacle));
	}
}

static void uplink_row(struct table *table, const struct dfw_uplink *uplink,
		       const struct sums *sums, enum dfw_obstacle obstacle)
{
	const bool has_table = obstacle == uplink->obstacle && uplink->table[0];
	char text[QUANTITY_TEXT_LEN], name[DEVICE_NAME_LEN];

	table_cell(table, COLOR_BOLD, "%s", device_name_text(uplink->name, name));
	table_cell(table, uplink->ifindex ? COLOR_GREEN : COLOR_YELLOW, "%s",
		   uplink->ifindex ? "attached" : "no device");
	table_cell(table, COLOR_NONE, "%s%s", hook_name(uplink), uplink->shared ? ", shared" : "");
	if (obstacle == DFW_OBSTACLE_NONE || obstacle == DFW_OBSTACLE_OFF)
		table_cell(table, COLOR_NONE, "%s", obstacle ? "off" : "on");
	else
		table_cell(table, COLOR_YELLOW, "no: %s%s%s%s", obstacle_text(obstacle),
			   has_table ? " (table " : "", has_table ? uplink->table : "",
			   has_table ? ")" : "");
	table_cell(table, COLOR_NONE, "%s", quantity_text(sums->direct, text));
	table_cell(table, COLOR_NONE, "%s", quantity_text(sums->dropped, text));
	table_cell(table, COLOR_NONE, "%s", quantity_text(sums->normal, text));
	table_cell(table, COLOR_NONE, "%s", causes[cause_of(uplink)].help);
}

static enum exit_status run_uplink_list(const struct invocation *call)
{
	static const struct column columns[] = {
		COLUMN("NAME"),	   COLUMN("STATE"),    COLUMN("HOOK"),	  COLUMN("FAST PATH"),
		NUMBERS("DIRECT"), NUMBERS("DROPPED"), NUMBERS("NORMAL"), COLUMN("WHY NO XDP"),
	};
	_cleanup_table_ struct table *table =
		call->json ? NULL : table_new(columns, ARRAY_SIZE(columns), call->color);
	struct dfw_uplink uplinks[DFW_MAX_UPLINKS];
	_cleanup_json_ json_t *all_excluded = json_object();
	struct json_stream stream = {};
	enum exit_status status;
	int r;

	if (!call->json && !table)
		return no_memory();
	view_await_obstacles(call->instance);
	r = view_uplinks(call->instance, uplinks);
	for (uint32_t i = 0; i < DFW_MAX_UPLINKS && r >= 0; i++) {
		_cleanup_json_ json_t *excluded = json_object();
		struct sums sums;

		if (!uplinks[i].name[0])
			continue;
		r = read_sums(call->instance, i, &sums);
		if (r == 0)
			r = view_excluded(call->instance, &uplinks[i], add_excluded, excluded);
		if (r == 0)
			r = view_obstacle(call->instance, &uplinks[i]);
		if (r >= 0 && table)
			uplink_row(table, &uplinks[i], &sums, r);
		else if (r >= 0)
			json_stream_add(&stream, uplink_json(&uplinks[i], &sums, r, excluded));
		json_object_update(all_excluded, excluded);
	}
	if (r < 0)
		return view_failed(call, NULL, r);
	if (!table)
		return json_stream_end(&stream);
	status = finish_table(table);
	print_excluded(all_excluded);
	return status;
}

/* ---- Ways ------------------------------------------------------------------------------------ */

static json_t *ways_json(const struct dfw_way_counters *counters)
{
	json_t *list = json_array();

	for (size_t i = 0; i < ARRAY_SIZE(ways); i++)
		if (count_of(counters, i))
			json_array_append_new(list,
					      json_pack("{s:s, s:s, s:I}", "way", ways[i].name,
							"kind", kind_names[ways[i].kind], "frames",
							(json_int_t)count_of(counters, i)));
	return list;
}

static void ways_rows(struct table *table, const char *from, const char *hook,
		      const struct dfw_way_counters *counters)
{
	static const enum color colors[] = {
		[DFW_WAY_KIND_TAKEN] = COLOR_GREEN,
		[DFW_WAY_KIND_NORMAL] = COLOR_YELLOW,
		[DFW_WAY_KIND_LEARNT] = COLOR_NONE,
	};
	char text[QUANTITY_TEXT_LEN];

	for (size_t i = 0; i < ARRAY_SIZE(ways); i++) {
		if (!count_of(counters, i))
			continue;
		table_cell(table, COLOR_BOLD, "%s", from);
		table_cell(table, COLOR_NONE, "%s", hook);
		table_cell(table, COLOR_NONE, "%s", kind_names[ways[i].kind]);
		table_cell(table, colors[ways[i].kind], "%s", ways[i].name);
		table_cell(table, COLOR_NONE, "%s", quantity_text(count_of(counters, i), text));
		table_cell(table, COLOR_NONE, "%s", ways[i].help);
	}
}

static int show_ways(const struct invocation *call, uint32_t index, const char *from,
		     const char *hook, struct table *table, struct json_stream *stream)
{
	struct dfw_way_counters counters;
	int r = view_ways(call->instance, index, &counters);

	if (r < 0)
		return r;
	if (table)
		ways_rows(table, from, hook, &counters);
	else
		json_stream_add(stream, json_pack("{s:s*, s:s, s:o}", "uplink",
						  index == DFW_WAY_INDEX_VPORTS ? NULL : from,
						  "hook", hook, "ways", ways_json(&counters)));
	return 0;
}

static int show_uplink(const struct invocation *call, const char *name, uint32_t number,
		       struct table *table, struct json_stream *stream)
{
	int r = show_ways(call, DFW_WAY_INDEX_XDP(number), name, "xdp", table, stream);

	return r < 0 ? r : show_ways(call, DFW_WAY_INDEX_UPLINK(number), name, "tc", table, stream);
}

static enum exit_status run_uplink_stats(const struct invocation *call)
{
	static const struct column columns[] = {
		COLUMN("FROM"), COLUMN("HOOK"),	   COLUMN("KIND"),
		COLUMN("WAY"),	NUMBERS("FRAMES"), COLUMN("MEANING"),
	};
	_cleanup_table_ struct table *table =
		call->json ? NULL : table_new(columns, ARRAY_SIZE(columns), call->color);
	const char *asked_for = given_argument(call);
	struct dfw_uplink uplinks[DFW_MAX_UPLINKS];
	struct json_stream stream = {};
	bool found = !asked_for;
	int r = view_uplinks(call->instance, uplinks);

	if (!call->json && !table)
		return no_memory();
	for (uint32_t i = 0; i < DFW_MAX_UPLINKS && r == 0; i++) {
		char text[DEVICE_NAME_LEN];
		const char *name = device_name_text(uplinks[i].name, text);

		if (!name[0] || (asked_for && strcmp(name, asked_for) != 0))
			continue;
		found = true;
		r = show_uplink(call, name, i, table, &stream);
	}
	if (r == 0 && !asked_for)
		r = show_ways(call, DFW_WAY_INDEX_VPORTS, "vports", "tc", table, &stream);
	if (r < 0)
		return view_failed(call, NULL, r);
	if (!found) {
		complain("there is no uplink '%s' in instance '%s'", asked_for, call->instance);
		return EXIT_INPUT;
	}
	return table ? finish_table(table) : json_stream_end(&stream);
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
};

#define UPLINK_ARGUMENT(described) \
	{.name = "IF", .help = described, .check = check_device, .completion = COMPLETE_DEVICE}

static const struct field_spec uplink_change_fields[] = {
	{"name", "its network device"},
	{"mode", "the requested mode: auto, native or generic"},
	{"fast_path", "true: packets may bypass the bridge"},
	{"obstacle", "the name of the reason why they may not, see UPLINKS"},
	{"why", "that reason in words"},
	{"configured", "true: dfwd's configuration made it"},
	{"ifindex", "index of the device; 0: it is not there"},
};

static const struct field_spec uplink_fields[] = {
	{"name", "its network device"},
	{"attached", "true: the device is there"},
	{"hook",
	 "native (XDP at the driver, and tc), generic (XDP on skbs, and tc), tc (alone), or "
	 "none: no device"},
	{"cause", "why auto does not use XDP, see UPLINKS; with hook tc only"},
	{"shared", "true: other XDP programs can share the device"},
	{"fast_path", "true: packets may bypass the bridge"},
	{"obstacle", "the name of the reason why they may not, see UPLINKS"},
	{"why", "that reason in words"},
	{"table", "the table of nftables that is the obstacle"},
	{"excluded", "obstacle and why, by the name of each vport on its bridge that has one"},
	{"direct", "frames that came in here and went straight to a vport's device"},
	{"dropped", "frames that XDP dropped for their vport"},
	{"normal", "frames that came in here and took the bridge"},
};

static const struct field_spec uplink_stats_fields[] = {
	{"uplink", "name of the uplink where the frames came in; none: they came from vports"},
	{"hook", "the hook that counted: xdp or tc. Frames that XDP passes on also reach tc"},
	{"ways", "array of the ways that frames took"},
	{"ways[].way", "name of the way, see UPLINKS"},
	{"ways[].kind",
	 "taken: the frame bypassed the bridge; normal: the frame took the bridge, and the way's "
	 "name says why; learnt: the result of learning its path where it left the bridge"},
	{"ways[].frames", "number of frames; merged frames count once"},
};

static const struct field_spec uplink_del_fields[] = {
	{"deleted", "name of the uplink"},
};

const struct command uplink_add_command = {
	.name = "uplink add",
	.argument = UPLINK_ARGUMENT("the device that leads to the wire"),
	OPTIONS(uplink_options),
	.help = "filter frames at the wire, and let packets bypass the bridge",
	.details = "The device need not exist yet. An uplink enforces only the policy of the "
		   "vports, and never changes a verdict. It has no fast path where other software "
		   "would miss packets, and the command says so: see UPLINKS.",
	.json = "An object:",
	FIELDS(uplink_change_fields),
	.run = run_uplink_add,
};

const struct command uplink_set_command = {
	.name = "uplink set",
	.argument = UPLINK_ARGUMENT("the uplink"),
	OPTIONS(uplink_options),
	.help = "change an uplink",
	.details = "Options that are not given keep their values. If dfwd's configuration defines "
		   "the uplink, change it there.",
	.json = "The object of `uplink add`.",
	.run = run_uplink_set,
};

const struct command uplink_del_command = {
	.name = "uplink del",
	.argument = UPLINK_ARGUMENT("the uplink"),
	.help = "let all packets take the bridge again",
	.json = "An object:",
	FIELDS(uplink_del_fields),
	.run = run_uplink_del,
};

const struct command uplink_list_command = {
	.name = "uplink list",
	.help = "uplinks, and how much traffic bypasses the bridge, or why none does",
	.json = "An array of objects:",
	FIELDS(uplink_fields),
	.run = run_uplink_list,
};

const struct command uplink_stats_command = {
	.name = "uplink stats",
	.argument = {.name = "IF",
		     .help = "the uplink (all uplinks, and the frames from vports)",
		     .check = check_device,
		     .completion = COMPLETE_DEVICE,
		     .optional = true},
	.help = "frames by the path that they took, and why",
	.json = "An array of objects:",
	FIELDS(uplink_stats_fields),
	.run = run_uplink_stats,
};
