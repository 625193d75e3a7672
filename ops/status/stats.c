// SPDX-License-Identifier: GPL-2.0
/* Reads the vports' packet counters from the pinned maps. */
#include <bpf/bpf.h>

#include "ops/rpc/cluster_operation.h"
#include "ops/status/stats.h"
#include "libdfw/pins/flow_table.h"
#include "libdfw/pins/view_pins.h"
#include "ops/rpc/instance.h"
#include "common/encoding/record_packed.h"

RECORD_DEFINE(stats_arguments, STATS_ARGUMENTS_FIELDS);
RECORD_DEFINE(packet_count, PACKET_COUNT_FIELDS);
RECORD_DEFINE(reason_count, REASON_COUNT_FIELDS);
RECORD_DEFINE(direction_stats, DIRECTION_STATS_FIELDS);
RECORD_DEFINE(vport_stats, VPORT_STATS_FIELDS);
PACKED_DEFINE(vport_stats_list);
RECORD_DEFINE(drop_total, DROP_TOTAL_FIELDS);
RECORD_DEFINE(vport_totals, VPORT_TOTALS_FIELDS);

/* Lists the drop reasons that have occurred. */
static struct reason_count_list list_reasons(struct arena *arena,
					     const struct dfw_direction_counters *counters)
{
	const struct dfw_reason_counter *by_reason = (const void *)counters;
	struct reason_count_list reasons = {};

	for (enum dfw_reason reason = DFW_REASON_PASSED + 1; reason < DFW_REASON_COUNT; reason++) {
		const struct packet_count count = {by_reason[reason].packets,
						   by_reason[reason].bytes};

		if (count.packets)
			*list_push(arena, &reasons) = (struct reason_count){reason, count};
	}
	return reasons;
}

/* `would_drop` counts the packets that monitor mode has let pass. */
static struct direction_stats summarise_direction(struct arena *arena,
						  const struct dfw_direction_counters *counters,
						  const struct dfw_direction_counters *would_drop)
{
	struct direction_stats stats = {
		.passed = {counters->passed.packets, counters->passed.bytes},
		.reasons = list_reasons(arena, counters),
		.would_drop = list_reasons(arena, would_drop),
	};

	list_for_each (reason, &stats.reasons) {
		if (reason->reason == DFW_REASON_FOR_OTHERS)
			continue;
		stats.dropped.packets += reason->count.packets;
		stats.dropped.bytes += reason->count.bytes;
	}
	return stats;
}

struct stats_reader {
	struct arena *arena;
	struct vport_stats_list *vports;
	bool any_would_drop;
	struct config_reader configs;
};

/* Whether monitor mode may have passed any packet that the policy denies. The map of those counters
 * is empty until then. */
static bool has_would_drops(const char *instance)
{
	_cleanup_close_ int fd =
		instance_map_open(instance, "would_drops", sizeof(struct dfw_direction_counters));
	uint32_t first;

	return fd < 0 || bpf_map_get_next_key(fd, NULL, &first) != -ENOENT;
}

static int read_would_drops(struct config_reader *configs, const char *vport,
			    struct dfw_direction_counters would_drop[DFW_DIRECTIONS])
{
	struct dfw_vport_config config;
	const int r = view_config_reader_get(configs, vport, &config);

	if (r < 0)
		return r;
	return view_would_drops(configs->instance, config.slot, would_drop);
}

/* Appends one vport's counters to the list of a struct stats_reader. */
static int add_vport_stats(const char *instance, const char *vport, void *data)
{
	struct dfw_direction_counters counters[DFW_DIRECTIONS], would_drop[DFW_DIRECTIONS] = {};
	struct stats_reader *reader = data;
	int r;

	r = view_counters(instance, vport, counters);
	if (r == 0 && reader->any_would_drop)
		r = read_would_drops(&reader->configs, vport, would_drop);
	if (r < 0)
		return r;
	*list_push(reader->arena, reader->vports) = (struct vport_stats){
		.vport = arena_strdup(reader->arena, vport),
		.in = summarise_direction(reader->arena, &counters[DFW_IN], &would_drop[DFW_IN]),
		.out = summarise_direction(reader->arena, &counters[DFW_OUT], &would_drop[DFW_OUT]),
	};
	return 0;
}

/* Reads the counters of this host's vports. */
static int read_stats(const struct dfw_context *context, struct arena *arena,
		      const struct stats_arguments *arguments, struct vport_stats_list *result)
{
	struct stats_reader reader = {
		.arena = arena,
		.vports = result,
		.any_would_drop = has_would_drops(context->instance),
		.configs.instance = context->instance,
	};
	const int r =
		each_pinned_vport(context->instance, arguments->vport, add_vport_stats, &reader);

	view_config_reader_close(&reader.configs);
	return r;
}
OPERATION_RUNS(stats, read_stats);

static int compare_vports(const void *a, const void *b)
{
	const struct vport_stats *left = a, *right = b;

	return strcmp(left->vport, right->vport);
}

/* Concatenates the hosts' lists, and sorts them by vport name. */
static int merge_stats(const struct dfw_context *context, struct arena *arena,
		       const struct stats_arguments *arguments, const struct stats_answers *answers,
		       struct vport_stats_list *result)
{
	(void)context, (void)arguments;
	join_by_host(arena, answers, result);
	list_sort(result, compare_vports);
	return 0;
}
OPERATION_MERGES(stats, merge_stats);

struct totals_reader {
	struct arena *arena;
	struct vport_totals_list *vports;
};

/* Appends one vport's counters to the list of a struct totals_reader. */
static int add_vport_totals(const char *instance, const char *vport, void *data)
{
	struct dfw_direction_counters counters[DFW_DIRECTIONS];
	const struct totals_reader *reader = data;
	struct arena *arena = reader->arena;
	struct vport_totals *totals;
	struct dfw_vport_state state;
	int r = vport_read_state(instance, vport, &state);

	if (r < 0)
		return r;
	r = view_counters(instance, vport, counters);
	if (r < 0)
		return r;
	totals = list_push(arena, reader->vports);
	totals->vport = arena_strdup(arena, vport);
	totals->flows = confirmed_count(&state);
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const struct reason_count_list drops = list_reasons(arena, &counters[direction]);

		totals->passed.packets += counters[direction].passed.packets;
		totals->passed.bytes += counters[direction].passed.bytes;
		list_for_each (drop, &drops)
			if (drop->reason != DFW_REASON_FOR_OTHERS)
				*list_push(arena, &totals->drops) = (struct drop_total){
					direction, drop->reason, drop->count.packets};
	}
	return 0;
}

static int read_host_counters(const struct dfw_context *context, struct arena *arena,
			      const struct empty *arguments, struct vport_totals_list *result)
{
	struct totals_reader reader = {arena, result};

	(void)arguments;
	return each_pinned_vport(context->instance, NULL, add_vport_totals, &reader);
}
OPERATION_RUNS(host_counters, read_host_counters);

CLUSTER_OPERATION(CALLER, stats, READS, "stats", "packets passed, and dropped by reason",
		  .returns = "An array of objects, even for one vport:", .vport = "vport",
		  .answer = &type_packed_vport_stats_list);

const struct operation operation_host_counters = {
	.name = "host-counters",
	.signature = signature_of_host_counters,
	.route = ROUTE_ALL,
	.allowed_hosts = ANY_HOST,
	.run = stub_host_counters,
};
