// SPDX-License-Identifier: GPL-2.0
/* The operations on uplinks. Their state and counters are read from the pinned maps.
 *
 * An uplink's frames can bypass the bridge, unless a blocker such as an nftables rule prevents
 * that. Frames are counted by outcome: the path that they took, and why. */
#include "libdfw/rpc/cluster_operation.h"
#include "libdfw/pins/view.h"
#include "libdfw/pins/view_device.h"
#include "libdfw/system/device_name.h"
#include "libdfw/rpc/instance.h"
#include "uplink_records.h"

static const struct outcome {
	const char *name;
	enum dfw_outcome_kind kind;
	const char *help;
} outcomes[] = {
#define OUTCOME(symbol, field, name, kind, help) {name, DFW_OUTCOME_KIND_##kind, help},
	DFW_OUTCOMES(OUTCOME)
#undef OUTCOME
};

static const char *const cause_texts[] = {
#define CAUSE(symbol, name, help) help,
	DFW_UPLINK_CAUSES(CAUSE)
#undef CAUSE
};

struct bypass_refusal bypass_refusal_of(enum dfw_bypass_blocker blocker)
{
	if (blocker == DFW_BYPASS_BLOCKER_NONE)
		return (struct bypass_refusal){};
	return (struct bypass_refusal){blocker, bypass_blocker_text(blocker)};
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

/* Collects the vports that cannot bypass the bridge for a reason of their own. */
struct excluded_vports {
	struct arena *arena;
	struct bypass_refusal_map by_name;
};

static void add_excluded(const char *vport, enum dfw_bypass_blocker blocker, void *data)
{
	struct excluded_vports *excluded = data;
	struct bypass_refusal_entry *entry = list_push(excluded->arena, &excluded->by_name);

	entry->key = arena_strdup(excluded->arena, vport);
	entry->value = bypass_refusal_of(blocker);
}

/* Fills in the frame counters of uplink `number`. Returns 0 or a negative errno. */
static int count_frames(const char *instance, uint32_t number, struct uplink_status *status)
{
	struct dfw_outcome_counters tc, xdp;
	int r = view_outcomes(instance, DFW_OUTCOME_INDEX_UPLINK(number), &tc);

	if (r < 0)
		return r;
	r = view_outcomes(instance, DFW_OUTCOME_INDEX_XDP(number), &xdp);
	if (r < 0)
		return r;
	status->direct = tc.direct + xdp.direct;
	status->dropped = xdp.dropped;
	/* Frames that XDP passes on are counted in tc. */
	for (size_t i = 0; i < ARRAY_SIZE(outcomes); i++)
		if (outcomes[i].kind == DFW_OUTCOME_KIND_NORMAL)
			status->normal += count_of(&tc, i);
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
	if (status->attached)
		return;
	status->hook = DFW_UPLINK_NONE;
	status->fast_path = false;
}

/* Fills in the status of uplink `number`. Returns 0 or a negative errno. */
static int read_uplink(const char *instance, struct arena *arena, const struct dfw_uplink *uplink,
		       uint32_t number, struct uplink_status *status)
{
	struct excluded_vports excluded = {.arena = arena};
	char name[DEVICE_NAME_LEN];
	int blocker;
	int r = view_excluded(instance, uplink, add_excluded, &excluded);

	if (r < 0)
		return r;
	blocker = view_blocker(instance, uplink);
	if (blocker < 0)
		return blocker;
	*status = (struct uplink_status){
		.name = arena_strdup(arena, device_name_text(uplink->name, name)),
		.hook = uplink->hook,
		.shared = uplink->shared,
		.fast_path = blocker == DFW_BYPASS_BLOCKER_NONE,
		.refusal = bypass_refusal_of(blocker),
		.excluded = excluded.by_name,
	};
	if (uplink->cause && uplink->cause < ARRAY_SIZE(cause_texts)) {
		status->cause = uplink->cause;
		status->cause_text = cause_texts[uplink->cause];
	}
	if (blocker == uplink->blocker && uplink->table[0])
		status->table = arena_copy(arena, uplink->table, sizeof(uplink->table));
	inspect_uplink(instance, uplink, status);
	return count_frames(instance, number, status);
}

/* Lists this host's uplinks, after waiting for dfwd to finish any scan for blockers. A request from
 * another host runs inside dfwd, and so cannot wait. */
static int list_uplinks(const struct dfw_context *context, struct arena *arena,
			const struct empty *arguments, struct uplink_status_list *result)
{
	struct dfw_uplink uplinks[DFW_MAX_UPLINKS];
	int r;

	(void)arguments;
	if (!context->remote)
		view_await_blockers(context->instance);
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

/* Appends the outcomes of one hook to `list`. `uplink` is NULL for the frames from vports. */
static int add_outcomes(const char *instance, struct arena *arena, uint32_t index,
			const char *uplink, enum counting_hook hook, struct hook_stats_list *list)
{
	struct hook_stats stats = {.uplink = uplink, .hook = hook};
	struct dfw_outcome_counters counters;
	int r = view_outcomes(instance, index, &counters);

	if (r < 0)
		return r;
	for (size_t i = 0; i < ARRAY_SIZE(outcomes); i++) {
		const uint64_t frames = count_of(&counters, i);

		if (frames)
			*list_push(arena, &stats.outcomes) = (struct path_count){
				outcomes[i].name, outcomes[i].kind, frames, outcomes[i].help};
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
		r = add_outcomes(instance, arena, DFW_OUTCOME_INDEX_XDP(i), name, COUNTED_IN_XDP,
				 result);
		if (r == 0)
			r = add_outcomes(instance, arena, DFW_OUTCOME_INDEX_UPLINK(i), name,
					 COUNTED_IN_TC, result);
	}
	if (r == 0 && !arguments->name)
		r = add_outcomes(instance, arena, DFW_OUTCOME_INDEX_VPORTS, NULL, COUNTED_IN_TC,
				 result);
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
	if (!result->nr)
		return fail(-EINVAL, "there is no uplink '%s' in instance '%s'",
			    string_or(arguments->name, ""), context->instance);
	return 0;
}
OPERATION_MERGES(uplink_stats, merge_outcomes);

CLUSTER_OPERATION(CALLER, uplink_stats, READS, "uplink-stats", "frames by the path that they took");
