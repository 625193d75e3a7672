// SPDX-License-Identifier: GPL-2.0
#include "api/pins/view.h"
#include "instance.h"
#include "operation.h"

/* Returns {"packets", "bytes"}. */
static json_t *counter_json(const struct dfw_reason_counter *counter)
{
	return json_pack("{s:I, s:I}", "packets", (json_int_t)counter->packets, "bytes",
			 (json_int_t)counter->bytes);
}

/* Lists the reasons that have occurred, and adds them to *drops. */
static json_t *reasons_json(const struct dfw_direction_counters *counters,
			    struct dfw_reason_counter *drops)
{
	const struct dfw_reason_counter *each = (const void *)counters;
	json_t *reasons = json_array();

	for (int i = DFW_REASON_PASSED + 1; i < DFW_REASON_COUNT; i++) {
		if (!each[i].packets)
			continue;
		drops->packets += each[i].packets;
		drops->bytes += each[i].bytes;
		json_array_append_new(reasons,
				      json_pack("{s:s, s:I, s:I}", "reason", reason_name(i),
						"packets", (json_int_t)each[i].packets, "bytes",
						(json_int_t)each[i].bytes));
	}
	return reasons;
}

/* Returns "in" or "out" of the result. `spared` has the counts of monitor mode. */
static json_t *direction_json(const struct dfw_direction_counters *counters,
			      const struct dfw_direction_counters *spared)
{
	struct dfw_reason_counter drops = {}, would = {};
	json_t *reasons = reasons_json(counters, &drops);
	_cleanup_json_ json_t *would_drop = reasons_json(spared, &would);

	return json_pack("{s:o, s:o, s:o, s:O*}", "passed", counter_json(&counters->passed),
			 "dropped", counter_json(&drops), "reasons", reasons, "would_drop",
			 would.packets ? would_drop : NULL);
}

/* Appends the vport's counters to the array `list`. */
static int add_vport_stats(const char *instance, const char *vport, void *list)
{
	struct dfw_direction_counters counters[DFW_DIRECTIONS], spared[DFW_DIRECTIONS];
	struct view_vport view;
	int r = view_counters(instance, vport, counters) ?: view_vport(instance, vport, &view)
		?: view_would_drops(instance, view.config.slot, spared);

	if (r < 0)
		return r;
	r = json_array_append_new(
		list, json_pack("{s:s, s:o, s:o}", "vport", vport, "in",
				direction_json(&counters[DFW_IN], &spared[DFW_IN]), "out",
				direction_json(&counters[DFW_OUT], &spared[DFW_OUT])));
	return r < 0 ? -ENOMEM : 0;
}

/* Reads the counters of this host's vports. */
static int read_stats(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	*result = json_array();
	return each_pinned_vport(context->instance, json_text(arguments, "vport"), add_vport_stats,
				 *result);
}

/* Joins the hosts' vports, by name. */
static int merge_stats(const struct dfw_context *context, const json_t *arguments, json_t *answers,
		       json_t **result)
{
	return merge_by_host(context, arguments, answers, result) ?: json_sort_by(*result, "vport");
}

/* Appends the counters of a vport to the array `list`, as `top` needs them. */
static int add_brief_counters(const char *instance, const char *name, void *list)
{
	struct dfw_direction_counters counters[DFW_DIRECTIONS];
	const struct dfw_reason_counter *in = &counters[DFW_IN].passed;
	const struct dfw_reason_counter *out = &counters[DFW_OUT].passed;
	struct view_vport vport;
	json_t *drops;
	int r = view_vport(instance, name, &vport) ?: view_counters(instance, name, counters);

	if (r < 0)
		return r;
	drops = json_array();
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const struct dfw_reason_counter *each = (const void *)&counters[direction];

		for (int i = DFW_REASON_PASSED + 1; i < DFW_REASON_COUNT; i++)
			if (each[i].packets)
				json_array_append_new(drops,
						      json_pack("{s:s, s:s, s:I}", "direction",
								direction_name(direction), "reason",
								reason_name(i), "packets",
								(json_int_t)each[i].packets));
	}
	r = json_array_append_new(list,
				  json_pack("{s:s, s:I, s:I, s:I, s:o}", "vport", name, "flows",
					    (json_int_t)vport.state.flows, "packets",
					    (json_int_t)(in->packets + out->packets), "bytes",
					    (json_int_t)(in->bytes + out->bytes), "drops", drops));
	return r < 0 ? -ENOMEM : 0;
}

/* Returns [{"vport", "flows", "packets", "bytes", "drops": [{"direction", "reason", "packets"}]}]
 * for this host. */
static int read_host_counters(const struct dfw_context *context, const json_t *arguments,
			      json_t **result)
{
	(void)arguments;
	*result = json_array();
	return each_pinned_vport(context->instance, NULL, add_brief_counters, *result);
}

static const struct field stats_arguments[] = {
	{"vport", IS_STRING, "only this vport"},
};

static const struct field stats_fields[] = {
	{"vport", IS_STRING, "name of the vport"},
	{"host", IS_STRING, "its host, in a cluster"},
	{"in", IS_OBJECT, "packets to the VM"},
	{"in.passed.packets", IS_INTEGER, "passed"},
	{"in.passed.bytes", IS_INTEGER, "their IP bytes"},
	{"in.dropped.packets", IS_INTEGER, "dropped, for all reasons"},
	{"in.dropped.bytes", IS_INTEGER, "their IP bytes"},
	{"in.reasons", IS_ARRAY, "array of the reasons that occurred"},
	{"in.reasons[].reason", IS_STRING, "name of the reason, see REASONS"},
	{"in.reasons[].packets", IS_INTEGER, "packets dropped for this reason"},
	{"in.reasons[].bytes", IS_INTEGER, "their IP bytes"},
	{"in.would_drop", IS_ARRAY,
	 "like reasons, for passed packets that would have been dropped, "
	 "but for monitor mode; missing if there were none"},
	{"in.would_drop[].reason", IS_STRING, "name of the reason"},
	{"in.would_drop[].packets", IS_INTEGER, "packets; a denied connection counts once"},
	{"in.would_drop[].bytes", IS_INTEGER, "their IP bytes"},
	{"out", IS_OBJECT, "packets from the VM, with the same members"},
};

const struct operation operation_stats = {
	.name = "stats",
	.help = "packets passed, and dropped by reason",
	ARGUMENTS(stats_arguments),
	.returns = "An array of objects, even for one vport:",
	RESULT_ARRAY(stats_fields),
	.route = ROUTE_ALL,
	.vport = "vport",
	.asker = ANY_HOST,
	.run = read_stats,
	.merge = merge_stats,
};

const struct operation operation_host_counters = {
	.name = "host-counters",
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.run = read_host_counters,
};
