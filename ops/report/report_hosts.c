// SPDX-License-Identifier: GPL-2.0
/* Gathers the report's view of the live cluster: the hosts' status, the flow log, the rules' hits
 * and the audit log. */
#include "ops/report/reporting.h"
#include "common/base/sorted.h"
#include "common/base/word_list.h"
#include "libdfw/control/audit_log.h"
#include "libdfw/model/vports/tag_label.h"
#include "ops/flows/filter.h"
#include "ops/flows/flow_log.h"
#include "ops/policy/revisions.h"
#include "ops/policy/rules.h"
#include "ops/rpc/instance.h"
#include "ops/status/problems.h"
#include "policy/analyse/unaddressed.h"

#define USUAL_PERIOD_MS (30 * 86400 * 1000ULL)
#define MAX_UNSUMMED	500  /* vports whose traffic is read one by one */
#define MAX_CHANGES	1000 /* of the policy, and as many others */

/* ---- VMs that are not protected -------------------------------------------------------------- */

static void add_exposed(struct reporting *work, const struct reported_vport *own,
			enum exposure kind, const char *text)
{
	*list_push(work->arena, &work->report->vms) =
		(struct exposed_vm){own->name, own->vm_id, own->host, kind, text};
	if (kind == EXPOSURE_UNPROTECTED || kind == EXPOSURE_UNCONFIRMED)
		*list_push(work->arena, &work->inputs.analysis.question.unenforced) = own->name;
}

int reporting_read_problems(struct reporting *work)
{
	const struct host_status_arguments arguments = {.warnings = true, .skip_assertions = true};
	struct host_status status;
	int r = revisions_active(work->context->instance, &work->checked_generation);

	if (r == 0)
		r = operation_invoke(host_status, work->context, work->arena, &arguments, &status);
	if (r == 0)
		work->problems = status.problems;
	return r;
}

/* Adds the devices without a vport, and the errors. `differing` gets the names of the hosts whose
 * kernels may have other rules than the policy's, and `lagging` those that lack a change. */
static void add_problems(struct reporting *work, struct string_list *differing,
			 struct string_list *lagging)
{
	struct arena *arena = work->arena;

	list_for_each (problem, &work->problems) {
		const bool lags =
			problem->name == PROBLEM_LAG || problem->name == PROBLEM_NOT_REALISED;
		const char *text = problem->text;

		if (lags)
			string_list_add(arena, lagging, string_or(problem->host, ""));
		if (lags || problem->name == PROBLEM_DRIFT)
			string_list_add(arena, differing, string_or(problem->host, ""));
		if (problem->name == PROBLEM_UNGUARDED && !work->context->view)
			*list_push(arena, &work->report->vms) =
				(struct exposed_vm){string_or(problem->subject, "(more)"), NULL,
						    problem->host, EXPOSURE_UNPROTECTED, text};
		if (!problem_kinds[problem->name].is_error || problem->name == PROBLEM_VPORT_OPEN)
			continue;
		if (problem->subject)
			text = arena_printf(arena, "%s: %s", problem->subject, text);
		if (problem->host)
			text = arena_printf(arena, "host %s: %s", problem->host, text);
		*list_push(arena, &work->report->notes) = text;
	}
}

/* The report is about this host's policy and its list of vports. If it lags, the other hosts may
 * already enforce newer ones. */
static int read_enforcement(struct reporting *work)
{
	_cleanup_free_ char *own_host = own_host_name(work->context->instance);
	struct string_list differing = {}, lagging = {};
	struct vport_info_list listed;
	int r;

	add_problems(work, &differing, &lagging);
	r = operation_invoke(vport_list, work->context, work->arena, NULL, &listed);
	list_for_each (info, &listed) {
		struct reported_vport *own = hash_table_find_name(&work->by_name, info->name);
		const struct vport_status *status = &info->status;

		if (!own)
			continue;
		own->host = status->host;
		if (status->state == VPORT_STATE_OPEN)
			add_exposed(work, own, EXPOSURE_UNPROTECTED,
				    open_reason_text(status->open));
		else if (status->state == VPORT_STATE_NOT_REALISED)
			add_exposed(work, own, EXPOSURE_UNPROTECTED,
				    "the vport is not in the kernel");
		else if (status->state == VPORT_STATE_UNKNOWN)
			add_exposed(work, own, EXPOSURE_UNCONFIRMED, "the host does not answer");
		else if (string_list_has(&differing, string_or(own->host, "")))
			add_exposed(work, own, EXPOSURE_UNCONFIRMED,
				    "the host's kernel may have other rules");
		else if (own_host && string_list_has(&lagging, own_host))
			add_exposed(work, own, EXPOSURE_UNCONFIRMED,
				    "the reporting host lags, so this one may have newer rules");
		else if (work->has_policy_changed)
			add_exposed(work, own, EXPOSURE_UNCONFIRMED,
				    "the policy has changed while the report was made");
	}
	return r;
}

static int compare_exposed(const void *a, const void *b)
{
	const struct exposed_vm *left = a, *right = b;

	if (left->kind != right->kind)
		return COMPARE(left->kind, right->kind);
	return strcmp(string_or(left->host, ""), string_or(right->host, ""));
}

void reporting_judge_settings(struct reporting *work)
{
	list_for_each (mode, &work->inputs.inventory.modes) {
		struct reported_vport *own = hash_table_find_name(&work->by_name, mode->key);

		if (own)
			own->is_monitored = streq(mode->value, "monitor");
	}
	list_for_each (own, &work->vports) {
		if (vport_is_machine(own->vport))
			add_exposed(work, own, EXPOSURE_OUTSIDE,
				    "it has no vport: only its peers' ends are filtered");
		else if (own->is_monitored)
			add_exposed(work, own, EXPOSURE_MONITORED,
				    "what the rules deny is logged, but passes");
		if (vport_lacks_address(own->vport))
			add_exposed(work, own, EXPOSURE_NO_ADDRESS,
				    "no address is configured or learned");
	}
	list_sort(&work->report->vms, compare_exposed);
}

/* ---- The period ------------------------------------------------------------------------------ */

/* The traffic of a deleted VM counts for the zone that has its tags now. */
static const char *label_of_deleted(const struct reporting *work, const struct traffic_end *end)
{
	struct policy_tag *tags = arena_new(work->arena, struct policy_tag, end->tags.nr);
	struct policy_vport vport = {.tags = tags};

	list_for_each (tag, &end->tags)
		tags[vport.nr_tags++] = (struct policy_tag){tag->key, string_or(tag->value, "")};
	return tag_label(work->arena, &vport, work->report->sum_by);
}

static const struct reported_vport *vport_of_end(const struct reporting *work,
						 const struct traffic_end *end)
{
	const char *label = end->name;

	if (!end->inside || (end->gone && work->context->view))
		return NULL;
	if (end->gone)
		label = label_of_deleted(work, end);
	else if (end->kind != END_KIND_TAG)
		return hash_table_find_name(&work->by_name, end->name);
	return label ? hash_table_find_name(&work->by_label, label) : NULL;
}

static struct u32_list zones_of_end(const struct reporting *work, const struct traffic_path *path,
				    const struct traffic_end *end)
{
	const struct reported_vport *own = vport_of_end(work, end);
	struct u32_list zones = {};

	if (!end->inside)
		return reporting_zones_outside(work, path, end);
	if (own)
		*list_push(work->arena, &zones) = own->zone;
	return zones;
}

static void add_zone_traffic(struct reporting *work, const struct flow_log_row *row)
{
	const struct u32_list senders = zones_of_end(work, &row->path, &row->path.from);
	const struct u32_list receivers = zones_of_end(work, &row->path, &row->path.to);

	if (!row->path.from.inside && !row->path.to.inside)
		return;
	list_for_each (from, &senders)
		list_for_each (to, &receivers)
			*list_push(work->arena, &work->traffic) = (struct zone_traffic){
				*from, *to, .row = row,
				.sender = vport_of_end(work, &row->path.from),
				.receiver = vport_of_end(work, &row->path.to)};
}

/* Returns what the logs of the hosts cover. */
static struct host_coverage_list read_traffic(struct reporting *work)
{
	struct flow_log_arguments query = {.selection.ago_ms = (uint64_t)work->period_ms,
					   .limit = INT32_MAX};
	struct segmentation_report *report = work->report;
	struct arena *arena = work->arena;
	struct string_list names = {};
	struct flow_log_result log;
	int r;

	if (work->context->view) {
		list_for_each (own, &work->vports)
			*list_push(arena, &names) = own->name;
		query.at = &names;
		if (filter_names_fit(&names))
			query.selection.ends = names;
	} else if (!work->reads_each_vport && work->vports.nr > MAX_UNSUMMED &&
		   !streq(report->sum_by, "vport")) {
		query.selection.sum_by = arena_printf(arena, "tag:%s", report->sum_by);
	}
	r = read_flow_log(work->context, arena, &query, 0, &log);
	if (r < 0) {
		*list_push(arena, &report->notes) = arena_strdup(arena, failure_text(r));
		failure_forget();
		return (struct host_coverage_list){};
	}
	list_for_each (row, &log.rows)
		add_zone_traffic(work, row);
	list_for_each (note, &log.coverage.notes)
		*list_push(arena, &report->notes) = *note;
	note_stateless_rules(work->context, arena, work->inputs.analysis.variants.items[0].policy,
			     NULL, &report->notes);
	work->traffic.is_whole = !log.more && !json_object_get(work->context->reply, "missing");
	report->traffic_since = log.coverage.since;
	report->traffic_complete = log.coverage.complete;
	return log.coverage.hosts;
}

/* The kernel has a rule once for each direction, so the later hit counts. A denial without hits is
 * not unused: it holds whether or not anyone tries. */
int reporting_find_unused_rules(struct reporting *work)
{
	const struct rules_arguments arguments = {.only_hits = true};
	struct unused_rule_list joined = {};
	struct hash_table by_name = {};
	struct active_rule_list rules;
	const int r = operation_invoke(rules, work->context, work->arena, &arguments, &rules);

	list_for_each (rule, &rules) {
		struct optional_i64 *last;
		uint32_t id;

		if (rule->is_default || rule->action != DFW_ACTION_ALLOW ||
		    begins_with(rule->name, POLICY_FIRST_TIER "/"))
			continue;
		if (hash_table_number(work->arena, &by_name, rule->name, strlen(rule->name), &id))
			*list_push(work->arena, &joined) = (struct unused_rule){
				rule->name, rule->text, .is_new = rule->since_ms < work->period_ms};
		last = &joined.items[id].last_hit_ms;
		if (rule->last_hit_ms.set && (!last->set || rule->last_hit_ms.value < last->value))
			*last = rule->last_hit_ms;
	}
	list_for_each (rule, &joined)
		if (!rule->last_hit_ms.set || rule->last_hit_ms.value >= work->period_ms)
			*list_push(work->arena, &work->report->unused_rules) = *rule;
	return r;
}

/* Whether two actions differ only in the VM or vport that they name. */
static bool repeats_action(const struct audit_action *first, const struct audit_action *next)
{
	_cleanup_json_ json_t *left = json_copy(first->entry.arguments);
	_cleanup_json_ json_t *right = json_copy(next->entry.arguments);
	const struct audit_entry *last = &first->entry;

	if (first->steps.nr > 0)
		last = &first->steps.items[first->steps.nr - 1];
	if (!streq(first->name, next->name) || !streq(first->entry.who, next->entry.who) ||
	    audit_is_pause(last, &next->entry))
		return false;
	if (json_object_del(left, "name") < 0 || json_object_del(right, "name") < 0)
		return false;
	return json_equal(left, right);
}

/* One command for many VMs is one change, although it leaves an action for each. */
static void add_change(struct reporting *work, const struct audit_action *action)
{
	struct audit_action_list *changes = &work->report->changes;
	struct audit_action *last = changes->nr > 0 ? &changes->items[changes->nr - 1] : NULL;

	if (!last || !word_listed("vport-set vport-confirm", action->name) ||
	    !repeats_action(last, action)) {
		*list_push(work->arena, changes) = *action;
		return;
	}
	*list_push(work->arena, &last->steps) = action->entry;
	list_for_each (step, &action->steps)
		*list_push(work->arena, &last->steps) = *step;
}

/* Adds the newest changes whose operation has this prefix, unless they are later than `before`. */
static int add_changes(struct reporting *work, const char *operation, const char *before,
		       struct audit_action_list *actions)
{
	struct audit_arguments arguments = {
		.last = MAX_CHANGES, .ago_ms = work->period_ms, .operation = operation};
	int r;

	if (work->context->view) {
		arguments.who = arena_printf(work->arena, "%s@", work->context->user->name);
		arguments.match = strrchr(work->context->user->who, '/');
		arguments.max_bytes = AUDIT_SEARCH_BYTES;
	}
	r = operation_invoke(audit, work->context, work->arena, &arguments, actions);
	list_for_each (action, actions)
		if (action->entry.outcome == AUDIT_DONE &&
		    (!before || strcmp(action->entry.time, before) < 0))
			add_change(work, action);
	return r;
}

static int compare_change_times(const void *a, const void *b)
{
	const struct audit_action *left = a, *right = b;

	return strcmp(left->entry.time, right->entry.time);
}

/* The coming and going of VMs must not displace the changes of the policy. */
static int read_changes(struct reporting *work)
{
	struct audit_action_list newest, older;
	int r = add_changes(work, "", NULL, &newest);

	if (r < 0 || newest.nr < MAX_CHANGES)
		return r;
	work->report->more_changes = true;
	r = add_changes(work, "policy", newest.items[0].entry.time, &older);
	list_sort(&work->report->changes, compare_change_times);
	return r;
}

int reporting_ask_hosts(struct reporting *work)
{
	struct segmentation_report *report = work->report;
	const uint64_t wanted_ms =
		work->arguments->ago_ms ? work->arguments->ago_ms : USUAL_PERIOD_MS;
	struct host_coverage_list logs;
	const json_t *missing;
	size_t i;
	int r;

	work->period_ms = (int64_t)MIN(wanted_ms, (uint64_t)(report->time - 1) * 1000);
	report->since = report->time - work->period_ms / 1000;
	logs = read_traffic(work);
	r = read_enforcement(work);
	if (r == 0 && !work->arguments->brief)
		r = reporting_find_unused_rules(work);
	if (r == 0 && !work->arguments->brief)
		r = read_changes(work);
	json_array_foreach (json_object_get(work->context->reply, "missing"), i, missing) {
		const char *host =
			arena_strdup(work->arena, json_text_or(missing, "host", "(all others)"));

		if (reply_code(missing) == ERROR_TRUNCATED)
			report->more_changes = true;
		else
			string_list_add(work->arena, &report->missing_hosts, host);
	}
	reply_lacks_removed_hosts(work->context, &logs);
	return r;
}
