// SPDX-License-Identifier: GPL-2.0
/* The operations on uplinks. Their state and counters are read from the pinned maps. */
#include "ops/rpc/cluster_operation.h"
#include "libdfw/pins/view.h"
#include "libdfw/pins/view_device.h"
#include "common/system/device_name.h"
#include "ops/rpc/instance.h"
#include "ops/vports/uplink_records.h"

static const struct outcome {
	const char *name;
	const char *help;
} outcomes[] = {
#define OUTCOME(symbol, field, name, help) {name, help},
	DFW_OUTCOMES(OUTCOME)
#undef OUTCOME
};

static const char *const cause_texts[] = {
#define CAUSE(symbol, name, help) help,
	DFW_UPLINK_CAUSES(CAUSE)
#undef CAUSE
};

struct xdp_refusal xdp_refusal_of(enum dfw_xdp_blocker blocker)
{
	if (blocker == DFW_XDP_BLOCKER_NONE)
		return (struct xdp_refusal){};
	return (struct xdp_refusal){blocker, xdp_blocker_text(blocker)};
}

/* Returns the frames that had the outcome of this index. */
static uint64_t count_of(const struct dfw_outcome_counters *counters, size_t outcome)
{
	return ((const uint64_t *)counters)[outcome];
}

/* ---- Changing -------------------------------------------------------------------------------- */

const struct operation operation_uplink_add = {
	.name = "uplink-add",
	.help = "filter frames at the wire",
	.signature = signature_of_uplink_add,
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_uplink_set = {
	.name = "uplink-set",
	.help = "change an uplink",
	.signature = signature_of_uplink_set,
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_uplink_del = {
	.name = "uplink-del",
	.help = "remove an uplink",
	.signature = signature_of_uplink_del,
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

/* ---- uplink-list ----------------------------------------------------------------------------- */

/* Fills in the frame counters of uplink `number`. Returns 0 or a negative errno. */
static int count_frames(const char *instance, uint32_t number, struct uplink_status *status)
{
	struct dfw_outcome_counters counters;
	const int r = view_outcomes(instance, number, &counters);

	if (r < 0)
		return r;
	status->dropped = counters.dropped;
	for (size_t i = 0; i < ARRAY_SIZE(outcomes); i++)
		if (i != DFW_OUTCOME_DROPPED && i != DFW_OUTCOME_ASKED)
			status->normal += count_of(&counters, i);
	return 0;
}

/* Returns what the uplink's device lacks of the programs that dfwd has attached, or NULL. */
static const char *find_uplink_fault(struct device_probe *probe, const struct dfw_uplink *uplink,
				     uint32_t ifindex)
{
	const int fault = hook_check(&probe->hooks, ifindex, HOOKS_UPLINK);

	if (probe->error || fault < 0)
		return "its device cannot be examined";
	if (fault != HOOK_OK)
		return hook_fault_text(fault);
	if (uplink->hook != DFW_UPLINK_TC && xdp_is_lost(ifindex, uplink->shared))
		return "dfw's XDP program is not attached";
	return NULL;
}

/* Corrects the status by a look at the device. The map has only what dfwd did last. */
static void inspect_uplink(const char *instance, const struct dfw_uplink *uplink,
			   struct uplink_status *status)
{
	_cleanup_probe_ struct device_probe probe = {};
	uint32_t ifindex;

	device_probe_open(&probe, instance);
	ifindex = links_index(status->name);
	if (ifindex || probe.error)
		status->fault = find_uplink_fault(&probe, uplink, ifindex);
	status->attached = ifindex && !status->fault;
	if (!status->attached)
		status->hook = DFW_UPLINK_NONE;
}

/* Fills in the status of uplink `number`. Returns 0 or a negative errno. */
static int read_uplink(const char *instance, struct arena *arena, const struct dfw_uplink *uplink,
		       uint32_t number, struct uplink_status *status)
{
	const int blocker = view_blocker(instance, number);
	char name[DEVICE_NAME_LEN];

	if (blocker < 0)
		return blocker;
	*status = (struct uplink_status){
		.name = arena_strdup(arena, device_name_text(uplink->name, name)),
		.hook = uplink->hook,
		.shared = uplink->shared,
	};
	if (uplink->cause && uplink->cause < ARRAY_SIZE(cause_texts)) {
		status->cause = uplink->cause;
		status->cause_text = cause_texts[uplink->cause];
	}
	inspect_uplink(instance, uplink, status);
	if (status->hook == DFW_UPLINK_NATIVE || status->hook == DFW_UPLINK_GENERIC)
		status->refusal = xdp_refusal_of(blocker);
	return count_frames(instance, number, status);
}

static int list_uplinks(const struct dfw_context *context, struct arena *arena,
			const struct empty *arguments, struct uplink_status_list *result)
{
	struct dfw_uplink uplinks[DFW_MAX_UPLINKS];
	int r;

	(void)arguments;
	r = view_uplinks(context->instance, uplinks);
	for (uint32_t i = 0; i < DFW_MAX_UPLINKS && r == 0; i++)
		if (uplinks[i].name[0])
			r = read_uplink(context->instance, arena, &uplinks[i], i,
					list_push(arena, result));
	if (r < 0)
		return pins_fail(context->instance, NULL, r);
	return 0;
}
OPERATION_RUNS(uplink_list, list_uplinks);

OPERATION_JOINS(uplink_list);

CLUSTER_OPERATION(CALLER, uplink_list, READS, "uplink-list", "the uplinks of all hosts");

/* ---- uplink-stats ---------------------------------------------------------------------------- */

static int add_outcomes(const char *instance, struct arena *arena, uint32_t number,
			const char *uplink, struct hook_stats_list *list)
{
	struct hook_stats stats = {.uplink = uplink, .hook = "xdp"};
	struct dfw_outcome_counters counters;
	int r = view_outcomes(instance, number, &counters);

	if (r < 0)
		return r;
	for (size_t i = 0; i < ARRAY_SIZE(outcomes); i++) {
		const uint64_t frames = count_of(&counters, i);

		if (frames)
			*list_push(arena, &stats.outcomes) =
				(struct path_count){outcomes[i].name, frames, outcomes[i].help};
	}
	*list_push(arena, list) = stats;
	return 0;
}

/* Reads this host's frames by their outcomes. */
static int read_outcomes(const struct dfw_context *context, struct arena *arena,
			 const struct uplink_stats_arguments *arguments,
			 struct hook_stats_list *result)
{
	const char *instance = context->instance;
	struct dfw_uplink uplinks[DFW_MAX_UPLINKS];
	int r = view_uplinks(instance, uplinks);

	for (uint32_t i = 0; i < DFW_MAX_UPLINKS && r == 0; i++) {
		char text[DEVICE_NAME_LEN];
		const char *name = arena_strdup(arena, device_name_text(uplinks[i].name, text));

		if (!name[0] || (arguments->name && !streq(name, arguments->name)))
			continue;
		r = add_outcomes(instance, arena, i, name, result);
	}
	if (r < 0)
		return pins_fail(instance, NULL, r);
	return 0;
}
OPERATION_RUNS(uplink_stats, read_outcomes);

/* Joins the hosts' outcomes. It is wrong input if no host has the uplink. */
static int merge_outcomes(const struct dfw_context *context, struct arena *arena,
			  const struct uplink_stats_arguments *arguments,
			  const struct uplink_stats_answers *answers,
			  struct hook_stats_list *result)
{
	join_by_host(arena, answers, result);
	if (arguments->name && !result->nr)
		return fail(-EINVAL, "there is no uplink '%s' in instance '%s'", arguments->name,
			    context->instance);
	return 0;
}
OPERATION_MERGES(uplink_stats, merge_outcomes);

CLUSTER_OPERATION(CALLER, uplink_stats, READS, "uplink-stats", "what XDP has done with frames");
