// SPDX-License-Identifier: GPL-2.0
/* Uplinks belong to one host, so these operations ask this host or the one that is named. */
#include "api/pins/view.h"
#include "device_name.h"
#include "instance.h"
#include "operation.h"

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

/* Returns the frames that took the way of this index. */
static uint64_t count_of(const struct dfw_way_counters *counters, size_t way)
{
	return ((const uint64_t *)counters)[way];
}

/* ---- Changing -------------------------------------------------------------------------------- */

static const struct field uplink_arguments[] = {
	{"name", IS_STRING | REQUIRED, "its network device"},
	{"mode", IS_STRING, "where XDP runs: auto, native or generic"},
	{"fast_path", IS_BOOLEAN, "packets may bypass the bridge"},
};

static const struct field uplink_change_fields[] = {
	{"name", IS_STRING, "its network device"},
	{"mode", IS_STRING, "the requested mode: auto, native or generic"},
	{"fast_path", IS_BOOLEAN, "true: packets may bypass the bridge"},
	{"obstacle", IS_STRING, "the name of the reason why they may not, see UPLINKS"},
	{"why", IS_STRING, "that reason in words"},
	{"configured", IS_BOOLEAN, "true: dfwd's configuration made it"},
	{"ifindex", IS_INTEGER, "index of the device; 0: it is not there"},
};

static const struct field uplink_del_fields[] = {
	{"deleted", IS_STRING, "name of the uplink"},
};

#define UPLINK_WRITE(own, text, nr, fields) \
	{.name = own,                       \
	 .help = text,                      \
	 .arguments = uplink_arguments,     \
	 .nr_arguments = nr,                \
	 RESULT(fields),                    \
	 .writes = true,                    \
	 .asker = OPERATOR_HOST,            \
	 .runner = IN_DFWD}

const struct operation operation_uplink_add =
	UPLINK_WRITE("uplink-add", "filter frames at the wire", 3, uplink_change_fields);
const struct operation operation_uplink_set =
	UPLINK_WRITE("uplink-set", "change an uplink", 3, uplink_change_fields);
const struct operation operation_uplink_del =
	UPLINK_WRITE("uplink-del", "remove an uplink", 1, uplink_del_fields);

/* ---- uplink-list ----------------------------------------------------------------------------- */

/* Enters a vport that has an obstacle of its own. */
static void add_excluded(const char *vport, enum dfw_obstacle obstacle, void *by_vport)
{
	json_object_set_new(by_vport, vport,
			    json_pack("{s:s, s:s}", "obstacle", obstacle_name(obstacle), "why",
				      obstacle_text(obstacle)));
}

/* Appends the uplink of this number to `list`. Returns as in view.h. */
static int add_listed_uplink(const char *instance, const struct dfw_uplink *uplink, uint32_t number,
			     json_t *list)
{
	const size_t cause = uplink->cause < ARRAY_SIZE(causes) ? uplink->cause : 0;
	_cleanup_json_ json_t *excluded = json_object();
	struct dfw_way_counters tc, xdp;
	char name[DEVICE_NAME_LEN];
	json_int_t normal = 0;
	const int obstacle = view_ways(instance, DFW_WAY_INDEX_UPLINK(number), &tc)
		?: view_ways(instance, DFW_WAY_INDEX_XDP(number), &xdp)
		?: view_excluded(instance, uplink, add_excluded, excluded)
		?: view_obstacle(instance, uplink);

	if (obstacle < 0)
		return obstacle;
	/* Frames that XDP passes on are counted in tc. */
	for (size_t i = 0; i < ARRAY_SIZE(ways); i++)
		if (ways[i].kind == DFW_WAY_KIND_NORMAL)
			normal += (json_int_t)count_of(&tc, i);
	json_array_append_new(
		list,
		json_pack("{s:s, s:b, s:s, s:s*, s:s*, s:b, s:b, s:s*, s:s*, s:O, s:I, s:I, s:I, "
			  "s:s*}",
			  "name", device_name_text(uplink->name, name), "attached",
			  uplink->ifindex != 0, "hook",
			  uplink->hook < ARRAY_SIZE(hook_names) ? hook_names[uplink->hook] : "?",
			  "cause", cause ? causes[cause].name : NULL, "cause_text",
			  cause ? causes[cause].help : NULL, "shared", uplink->shared, "fast_path",
			  !obstacle, "obstacle", obstacle ? obstacle_name(obstacle) : NULL, "why",
			  obstacle ? obstacle_text(obstacle) : NULL, "excluded", excluded, "direct",
			  (json_int_t)(tc.direct + xdp.direct), "dropped", (json_int_t)xdp.dropped,
			  "normal", normal, "table",
			  obstacle == uplink->obstacle && uplink->table[0] ? uplink->table : NULL));
	return 0;
}

/* Lists this host's uplinks. dfwd cannot wait for its own search for obstacles. */
static int list_uplinks(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	struct dfw_uplink uplinks[DFW_MAX_UPLINKS];
	int r;

	(void)arguments;
	if (!context->remote)
		view_await_obstacles(context->instance);
	*result = json_array();
	r = view_uplinks(context->instance, uplinks);
	for (uint32_t i = 0; i < DFW_MAX_UPLINKS && r == 0; i++)
		if (uplinks[i].name[0])
			r = add_listed_uplink(context->instance, &uplinks[i], i, *result);
	return r < 0 ? pins_fail(context->instance, NULL, r) : 0;
}

static const struct field uplink_fields[] = {
	{"host", IS_STRING, "the host, in a cluster"},
	{"name", IS_STRING, "its network device"},
	{"attached", IS_BOOLEAN, "true: the device is there"},
	{"hook", IS_STRING,
	 "native (XDP at the driver, and tc), generic (XDP on skbs, and tc), tc (alone), or "
	 "none: no device"},
	{"cause", IS_STRING, "why auto does not use XDP, see UPLINKS; with hook tc only"},
	{"cause_text", IS_STRING, "that cause in words"},
	{"shared", IS_BOOLEAN, "true: other XDP programs can share the device"},
	{"fast_path", IS_BOOLEAN, "true: packets may bypass the bridge"},
	{"obstacle", IS_STRING, "the name of the reason why they may not, see UPLINKS"},
	{"why", IS_STRING, "that reason in words"},
	{"table", IS_STRING, "the table of nftables that is the obstacle"},
	{"excluded", IS_OBJECT,
	 "obstacle and why, by the name of each vport on its bridge that has one"},
	{"direct", IS_INTEGER, "frames that came in here and went straight to a vport's device"},
	{"dropped", IS_INTEGER, "frames that XDP dropped for their vport"},
	{"normal", IS_INTEGER, "frames that came in here and took the bridge"},
};

const struct operation operation_uplink_list = {
	.name = "uplink-list",
	.help = "the uplinks of all hosts",
	RESULT_ARRAY(uplink_fields),
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.run = list_uplinks,
	.merge = merge_by_host,
};

/* ---- uplink-stats ---------------------------------------------------------------------------- */

/* Appends the ways of one hook to `list`. `uplink` is NULL for the frames from vports. */
static int add_ways(const char *instance, uint32_t index, const char *uplink, const char *hook,
		    json_t *list)
{
	_cleanup_json_ json_t *taken = json_array();
	struct dfw_way_counters counters;
	int r = view_ways(instance, index, &counters);

	for (size_t i = 0; i < ARRAY_SIZE(ways) && r == 0; i++)
		if (count_of(&counters, i))
			json_array_append_new(taken,
					      json_pack("{s:s, s:s, s:I, s:s}", "way", ways[i].name,
							"kind", kind_names[ways[i].kind], "frames",
							(json_int_t)count_of(&counters, i),
							"meaning", ways[i].help));
	json_array_append_new(
		list, json_pack("{s:s*, s:s, s:O}", "uplink", uplink, "hook", hook, "ways", taken));
	return r;
}

/* Reads this host's frames by their ways. */
static int read_ways(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	const char *only = json_text(arguments, "name"), *instance = context->instance;
	struct dfw_uplink uplinks[DFW_MAX_UPLINKS];
	int r = view_uplinks(instance, uplinks);

	*result = json_array();
	for (uint32_t i = 0; i < DFW_MAX_UPLINKS && r == 0; i++) {
		char text[DEVICE_NAME_LEN];
		const char *name = device_name_text(uplinks[i].name, text);

		if (name[0] && (!only || strcmp(name, only) == 0))
			r = add_ways(instance, DFW_WAY_INDEX_XDP(i), name, "xdp", *result)
				    ?: add_ways(instance, DFW_WAY_INDEX_UPLINK(i), name, "tc",
						*result);
	}
	if (r == 0 && !only)
		r = add_ways(instance, DFW_WAY_INDEX_VPORTS, NULL, "tc", *result);
	return r < 0 ? pins_fail(instance, NULL, r) : 0;
}

/* Joins the hosts' ways. It is wrong input if no host has the uplink. */
static int merge_ways(const struct dfw_context *context, const json_t *arguments, json_t *answers,
		      json_t **result)
{
	int r = merge_by_host(context, arguments, answers, result);

	if (r < 0 || json_array_size(*result))
		return r;
	return fail(-EINVAL, "there is no uplink '%s' in instance '%s'",
		    json_text_or(arguments, "name", ""), context->instance);
}

static const struct field uplink_stats_arguments[] = {
	{"name", IS_STRING, "only this uplink"},
};

static const struct field uplink_stats_fields[] = {
	{"host", IS_STRING, "the host, in a cluster"},
	{"uplink", IS_STRING,
	 "name of the uplink where the frames came in; none: they came from vports"},
	{"hook", IS_STRING,
	 "the hook that counted: xdp or tc. Frames that XDP passes on also reach tc"},
	{"ways", IS_ARRAY, "array of the ways that frames took"},
	{"ways[].way", IS_STRING, "name of the way, see UPLINKS"},
	{"ways[].kind", IS_STRING,
	 "taken: the frame bypassed the bridge; normal: the frame took the bridge, and the way's "
	 "name says why; learnt: the result of learning its path where it left the bridge"},
	{"ways[].meaning", IS_STRING, "the way in words"},
	{"ways[].frames", IS_INTEGER, "number of frames; merged frames count once"},
};

const struct operation operation_uplink_stats = {
	.name = "uplink-stats",
	.help = "frames by the path that they took",
	ARGUMENTS(uplink_stats_arguments),
	RESULT_ARRAY(uplink_stats_fields),
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.run = read_ways,
	.merge = merge_ways,
};
