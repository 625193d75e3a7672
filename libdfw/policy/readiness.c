// SPDX-License-Identifier: GPL-2.0
/* Tells what the vports in monitor mode would lose if they enforced. A diff judges them as if they
 * did, so this compares the active policy with itself, and sums the losses by application. */
#include "libdfw/policy/readiness.h"

#include "common/base/hash_table.h"
#include "libdfw/flows/flow_log.h"
#include "libdfw/model/vports/tag_label.h"
#include "libdfw/pins/view.h"
#include "libdfw/status/stats.h"
#include "libdfw/vports/vport_view.h"

RECORD_DEFINE(readiness_query, READINESS_QUERY_FIELDS);
ENUM_DEFINE(readiness, [READINESS_READY] = "ready", [READINESS_CHECK] = "check",
	    [READINESS_NOT_READY] = "not ready", [READINESS_UNKNOWN] = "unknown");
RECORD_DEFINE(application, APPLICATION_FIELDS);
RECORD_DEFINE(readiness_report, READINESS_REPORT_FIELDS);

struct application_dict {
	DICT_OF(struct application);
};

/* Groups the monitored vports of the query as the flow log does. Returns 0 or fail(). */
static int find_applications(const struct dfw_context *context, struct arena *arena,
			     const struct readiness_query *query, struct application_dict *by_name,
			     struct application_dict *by_vport)
{
	const struct flow_log_request grouping = {
		.query.selection = {.sum_by = string_or(query->sum_by, "tag"), .ago_ms = 1}};
	_cleanup_inventory_ struct inventory inventory = {};
	struct monitored_vport_list monitored;
	struct hash_table known = {};
	struct gathered_log log;
	int r = gather_flow_log(context, arena, &grouping, 0, &log);

	if (r == 0)
		r = inventory_ask(context, &inventory);
	if (r == 0)
		r = operation_invoke(monitored_vports, context, arena, NULL, &monitored);
	if (r < 0)
		return r;
	for (size_t i = 0; i < inventory.nr; i++)
		hash_table_add_name(arena, &known, inventory.vports[i].name, &inventory.vports[i]);
	for (size_t i = 0; query->vports && i < query->vports->nr; i++)
		if (!hash_table_find_name(&known, query->vports->items[i]))
			return fail_with(CODED(NO_VPORT, .vport = query->vports->items[i]));
	list_for_each (one, &monitored) {
		const struct policy_vport *vport = hash_table_find_name(&known, one->vport);
		const char *colon = strchr(log.sum_by, ':'), *name = one->vport;
		struct application *application;

		if (query->vports && !string_list_has(query->vports, one->vport))
			continue;
		if (vport && colon)
			name = string_or(tag_label(arena, vport, colon + 1), name);
		application = dict_ensure(by_name, name, free);
		application->name = arena_strdup(arena, name);
		*list_push(arena, &application->vports) = one->vport;
		/* It enforces meanwhile, and the replay skips what was really dropped. */
		if (one->confirm_left_s)
			application->state = READINESS_CHECK;
		dict_put(by_vport, one->vport, application);
	}
	return 0;
}

/* Counts the row once for each application that would block it. Returns whether there is one. */
static bool count_past_row(const struct application_dict *by_vport, const struct flow_log_row *row)
{
	_cleanup_dict_ struct string_set counted = {};

	list_for_each (vport, &row->blocked_at) {
		struct application *application = dict_get(by_vport, *vport);
		bool is_first;

		if (!application)
			continue;
		is_first = string_set_add(&counted, application->name);
		/* Multicast arrives at all vports of a network, whether they want it or not. */
		if (row->path.multicast ? streq(*vport, row->path.from.name) : is_first)
			application->past++;
		else if (is_first && !row->passes_elsewhere)
			application->multicast++;
	}
	return dict_size(&counted) > 0;
}

static void take_losses(struct arena *arena, const struct application_dict *by_vport,
			const struct policy_diff_result *diff, uint64_t ago_ms,
			struct readiness_report *report)
{
	list_for_each (ending, diff->flows) {
		struct application *application = dict_get(by_vport, ending->flow.vport);

		if (application)
			*list_push(arena, &report->ending.flows) = *ending;
		if (application && ending->flow.packets.reply)
			application->flows++;
	}
	report->ending.ends = report->ending.flows.nr;
	report->flows_complete = diff->flows_complete;
	report->past = diff->past;
	report->past.rows = (struct flow_log_row_list){};
	list_for_each (row, &diff->past.rows) {
		const bool is_old = ago_ms && time(NULL) - row->last > (int64_t)(ago_ms / 1000);

		if (!is_old && count_past_row(by_vport, row))
			*list_push(arena, &report->past.rows) = *row;
	}
}

/* Adds the reasons that a replay of the rules does not find. Leaves out those that any network has:
 * flooded frames, STP, and connections that are older than the vport. */
static void add_reasons(struct arena *arena, struct application *application,
			const struct reason_count_list *counts)
{
	list_for_each (count, counts) {
		const char *name = reason_name(count->reason);

		if (count->reason <= DFW_REASON_REJECT_SILENT || count->reason == DFW_REASON_LLC ||
		    count->reason == DFW_REASON_DESTINATION_MAC ||
		    count->reason == DFW_REASON_TCP_NO_FLOW)
			continue;
		if (application)
			string_list_add(arena, &application->reasons, name);
	}
}

static enum readiness readiness_of(const struct application *application,
				   const struct readiness_report *report)
{
	if (application->flows || application->past)
		return READINESS_NOT_READY;
	if (!report->flows_complete || report->past.more || !report->past.hosts.nr)
		return READINESS_UNKNOWN;
	list_for_each (host, &report->past.hosts)
		list_for_each (gap, &host->gaps)
			if (gap->reason == LOSS_OFF || gap->reason == LOSS_SILENT)
				return READINESS_UNKNOWN;
	if (application->state == READINESS_CHECK || application->multicast ||
	    application->reasons.nr)
		return READINESS_CHECK;
	return READINESS_READY;
}

static int report_readiness(const struct dfw_context *context, struct arena *arena,
			    const struct readiness_query *query, struct readiness_report *report)
{
	_cleanup_dict_ struct application_dict by_name = {}, by_vport = {};
	struct policy_diff_result diff;
	struct vport_stats_list stats;
	struct string_list names;
	int r;

	if (streq(query->sum_by, "group"))
		return fail_invalid("\"group\" is not one of vport, tag and tag:KEY");
	r = find_applications(context, arena, query, &by_name, &by_vport);
	report->flows_complete = !json_object_get(context->reply, "missing");
	report->past.complete = report->flows_complete;
	if (r < 0 || !dict_size(&by_name))
		return r;
	r = operation_invoke(stats, context, arena, NULL, &stats);
	if (r == 0)
		r = operation_invoke(policy_diff, context, arena, &(struct policy_diff_arguments){},
				     &diff);
	if (r < 0)
		return r;

	take_losses(arena, &by_vport, &diff, query->ago_ms, report);
	report->flows_complete &= diff.complete;
	list_for_each (one, &stats) {
		add_reasons(arena, dict_get(&by_vport, one->vport), &one->in.would_drop);
		add_reasons(arena, dict_get(&by_vport, one->vport), &one->out.would_drop);
	}
	names = dict_sorted_keys(arena, &by_name);
	list_for_each (name, &names) {
		struct application *application = dict_get(&by_name, *name);

		application->state = readiness_of(application, report);
		*list_push(arena, &report->applications) = *application;
	}
	return 0;
}
OPERATION_RUNS(vport_readiness, report_readiness);

const struct operation operation_vport_readiness = {
	.name = "vport-readiness",
	.help = "which applications can leave monitor mode, and what they would lose",
	.signature = signature_of_vport_readiness,
	.run = stub_vport_readiness,
};
