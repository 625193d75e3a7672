// SPDX-License-Identifier: GPL-2.0
/* Gathers the report from the prover, the hosts' status, the flow log, the rules' hits and the
 * audit log. For a tenant, all other vports count as outside, and their rules are not asked. */
#include "ops/report/reporting.h"
#include "common/base/dict.h"
#include "common/base/sorted.h"
#include "common/base/word_list.h"
#include "libdfw/control/audit_log.h"
#include "libdfw/model/vports/tag_label.h"
#include "ops/flows/filter.h"
#include "ops/flows/flow_log.h"
#include "ops/policy/analysis.h"
#include "ops/policy/rules.h"
#include "ops/rpc/instance.h"
#include "ops/status/problems.h"
#include "policy/analyse/unaddressed.h"
#include "policy/compile/vport_bitmaps.h"

#define USUAL_PERIOD_MS	 (30 * 86400 * 1000ULL)
#define MAX_ZONES	 2000
#define MAX_KEYS	 64
#define MAX_UNSUMMED	 500 /* vports whose traffic is read one by one */
#define MAX_TRAFFIC_ROWS 100000
#define MAX_CHANGES	 1000 /* of the policy, and as many others */

ENUM_DEFINE(exposure, [EXPOSURE_UNPROTECTED] = "unprotected",
	    [EXPOSURE_UNCONFIRMED] = "unconfirmed", [EXPOSURE_MONITORED] = "monitored",
	    [EXPOSURE_NO_ADDRESS] = "no-address", [EXPOSURE_OUTSIDE] = "outside");
RECORD_DEFINE(report_arguments, REPORT_ARGUMENTS_FIELDS);
RECORD_DEFINE(report_zone, REPORT_ZONE_FIELDS);
RECORD_DEFINE(exposed_vm, EXPOSED_VM_FIELDS);
RECORD_DEFINE(unused_rule, UNUSED_RULE_FIELDS);
RECORD_DEFINE(quoted_rule, QUOTED_RULE_FIELDS);
RECORD_DEFINE(segmentation_report, SEGMENTATION_REPORT_FIELDS);

/* ---- Zones ----------------------------------------------------------------------------------- */

static void list_own_vports(struct reporting *work)
{
	const struct compile_input *input = &work->inputs.analysis.variants.items[0];
	const struct policy_view *view = work->context->view;

	for (size_t i = 0; i < work->inputs.inventory.nr; i++) {
		const struct policy_vport *vport = &input->vports[i];
		struct dfw_profile profile = {};

		if (view && !view->has_vport(view->data, vport->name))
			continue;
		profile_of_vport(input->policy, vport, &profile);
		*list_push(work->arena, &work->vports) = (struct reported_vport){
			vport, arena_strdup(work->arena, vport->name),
			inventory_nic(work->arena, &work->inputs.inventory, i).vm_id,
			.is_monitored = profile.flags & DFW_PROFILE_MONITOR};
	}
}

/* Lists the keys in the report. Returns `app` if a vport has that tag, or else the most common. */
static const char *survey_tag_keys(const struct reporting *work)
{
	struct string_list keys = {};
	const char *best = "vport";
	size_t most = 0, run = 0;

	list_for_each (own, &work->vports)
		for (size_t i = 0; i < own->vport->nr_tags; i++)
			if (!begins_with(own->vport->tags[i].key, OWN_PREFIX))
				*list_push(work->arena, &keys) = own->vport->tags[i].key;
	list_sort(&keys, compare_strings);
	for (size_t i = 0; i < keys.nr; i++) {
		if (i && !streq(keys.items[i - 1], keys.items[i]))
			run = 0;
		if (!run && work->report->keys.nr < MAX_KEYS)
			*list_push(work->arena, &work->report->keys) =
				arena_strdup(work->arena, keys.items[i]);
		if (++run > most) {
			most = run;
			best = keys.items[i];
		}
	}
	return string_list_has(&keys, "app") ? "app" : best;
}

static bool has_zone(const struct report_zone_list *zones, const char *name)
{
	list_for_each (zone, zones)
		if (streq(zone->name, name))
			return true;
	return false;
}

static void name_zone(struct reporting *work, struct reported_vport *own)
{
	const struct string_list *only = &work->arguments->only;
	const char *keys = work->report->sum_by;

	if (streq(keys, "vport"))
		own->label = own->name;
	else
		own->label = tag_label(work->arena, own->vport, keys);
	own->zone_name = string_or(own->label, "(untagged)");
	/* A tenant's tag must not pass for "(internet)", or for a group. */
	if (own->label &&
	    (own->label[0] == '(' || !own->label[0] || has_zone(&work->report->zones, own->label)))
		own->zone_name = arena_printf(work->arena, "%s=%s", keys, own->label);
	if (only->nr && !string_list_has(only, own->zone_name))
		own->zone_name = "(others)";
}

static int compare_by_zone(const void *a, const void *b)
{
	const struct reported_vport *left = a, *right = b;
	const bool is_left_rest = left->zone_name[0] == '(',
		   is_right_rest = right->zone_name[0] == '(';

	if (is_left_rest != is_right_rest)
		return COMPARE(is_left_rest, is_right_rest);
	if (!streq(left->zone_name, right->zone_name))
		return strverscmp(left->zone_name, right->zone_name);
	return strverscmp(left->name, right->name);
}

static int number_zones(struct reporting *work)
{
	const bool by_vport = streq(work->report->sum_by, "vport");
	struct report_zone_list *zones = &work->report->zones;
	const size_t nr_outside = zones->nr;
	struct arena *arena = work->arena;

	list_sort(&work->vports, compare_by_zone);
	list_for_each (own, &work->vports) {
		if (zones->nr >= MAX_ZONES)
			zones->items[zones->nr - 1].name = "(others)";
		else if (zones->nr == nr_outside ||
			 !streq(zones->items[zones->nr - 1].name, own->zone_name))
			*list_push(arena, zones) = (struct report_zone){
				arena_strdup(arena, own->zone_name),
				.kind = by_vport ? END_KIND_VPORT : END_KIND_TAG};
		own->zone = (uint32_t)zones->nr - 1;
		*list_push(arena, &zones->items[own->zone].vports) = own->name;
		hash_table_add_name(arena, &work->by_name, own->name, own);
		if (own->label)
			hash_table_add_name(arena, &work->by_label, own->label, own);
	}
	if (work->vports.nr && !work->by_label.nr)
		return fail_invalid("report: no vport has the tag \"%.64s\"", work->report->sum_by);
	list_for_each (name, &work->arguments->only)
		if (!has_zone(zones, *name))
			return fail_invalid("report: there is no zone \"%.64s\"", *name);
	return 0;
}

/* A VM counts in each zone that has one of its NICs. */
static void count_zone_vms(struct reporting *work)
{
	_cleanup_dict_ struct string_set vms = {}, in_zone = {};

	list_for_each (own, &work->vports) {
		if (vport_is_machine(own->vport)) {
			work->report->zones.items[own->zone].machines++;
			continue;
		}
		string_set_add(&vms, own->vm_id);
		if (string_set_add(&in_zone,
				   arena_printf(work->arena, "%u %s", own->zone, own->vm_id)))
			work->report->zones.items[own->zone].vms++;
	}
	work->report->nr_vms = (uint32_t)dict_size(&vms);
}

/* A tenant gets no zones of groups, since it could tell from them where other tenants' VMs are. */
static void name_zones(struct reporting *work)
{
	const char *keys = work->arguments->sum_by, *usual;

	list_push(work->arena, &work->report->zones)->name = "(internet)";
	list_push(work->arena, &work->report->zones)->name = "(outside)";
	if (!work->context->view)
		reporting_add_groups(work);
	list_own_vports(work);
	usual = survey_tag_keys(work);
	if (!keys || streq(keys, "tag"))
		keys = usual;
	else if (begins_with(keys, "tag:"))
		keys += strlen("tag:");
	work->report->sum_by = arena_strdup(work->arena, keys);
	list_for_each (own, &work->vports)
		name_zone(work, own);
}

/* ---- VMs that are not protected -------------------------------------------------------------- */

static void add_exposed(struct reporting *work, const struct reported_vport *own,
			enum exposure kind, const char *text)
{
	*list_push(work->arena, &work->report->vms) =
		(struct exposed_vm){own->name, own->vm_id, own->host, kind, text};
	if (kind == EXPOSURE_UNPROTECTED || kind == EXPOSURE_UNCONFIRMED)
		*list_push(work->arena, &work->inputs.analysis.question.unenforced) = own->name;
}

/* Adds the devices without a vport, and the errors. `differing` gets the names of the hosts whose
 * kernels may have other rules than the policy's, and `lagging` those that lack a change. */
static int read_problems(struct reporting *work, struct string_list *differing,
			 struct string_list *lagging)
{
	const struct host_status_arguments arguments = {.warnings = true, .skip_assertions = true};
	struct arena *arena = work->arena;
	struct host_status status;
	const int r = operation_invoke(host_status, work->context, arena, &arguments, &status);

	list_for_each (problem, &status.problems) {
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
	return r;
}

/* The report is about this host's policy and its list of vports. If it lags, the other hosts may
 * already enforce newer ones. */
static int read_enforcement(struct reporting *work)
{
	_cleanup_free_ char *own_host = own_host_name(work->context->instance);
	struct string_list differing = {}, lagging = {};
	struct vport_info_list listed;
	int r = read_problems(work, &differing, &lagging);

	if (r < 0)
		return r;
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

static void judge_settings(struct reporting *work)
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

static void mark_selected(struct vport_bitmaps *bitmaps, const struct operand_list *operands,
			  uint64_t *selected)
{
	list_for_each (operand, operands) {
		const bool is_specific_group =
			operand->kind == OPERAND_GROUP && !operand->group->is_unspecific;

		if (!operand->negated && (operand_is_selector(operand) || is_specific_group))
			vport_bitmaps_add(bitmaps, operand, selected);
	}
}

/* Such a VM is new to the policy: it has only what the rules give to all. */
static void find_vports_without_rules(struct reporting *work)
{
	const struct compile_input *input = &work->inputs.analysis.variants.items[0];
	_cleanup_arena_ struct arena arena = {};
	_cleanup_dict_ struct string_set known = {};
	struct vport_bitmaps bitmaps;
	uint64_t *selected;

	vport_bitmaps_init(&bitmaps, &arena, input->policy, input->vports, input->nr_vports);
	selected = arena_new(&arena, uint64_t, bitmaps.words);
	list_for_each (tier, &input->policy->tiers)
		mark_selected(&bitmaps, &(*tier)->applied_to, selected);
	for (size_t i = 0; i < input->policy->nr_rules; i++) {
		const struct rule *rule = input->policy->rules[i];

		if (rule->action != DFW_ACTION_ALLOW || rule->disabled)
			continue;
		mark_selected(&bitmaps, &rule->from, selected);
		mark_selected(&bitmaps, &rule->to, selected);
		mark_selected(&bitmaps, &rule->applied_to, selected);
	}
	list_for_each (own, &work->vports)
		if (bitmap_test(selected, (size_t)(own->vport - input->vports)) ||
		    tags_get(own->vport->tags, own->vport->nr_tags, POLICY_HOST))
			string_set_add(&known, own->vm_id);
	list_for_each (own, &work->vports)
		if (!vport_is_machine(own->vport) && string_set_add(&known, own->vm_id))
			*list_push(work->arena, &work->report->without_rules) = own->name;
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

static void read_traffic(struct reporting *work)
{
	struct flow_log_arguments query = {.selection.ago_ms = (uint64_t)work->period_ms,
					   .limit = MAX_TRAFFIC_ROWS};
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
		return;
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

static int ask_hosts(struct reporting *work)
{
	struct segmentation_report *report = work->report;
	const uint64_t wanted_ms =
		work->arguments->ago_ms ? work->arguments->ago_ms : USUAL_PERIOD_MS;
	const json_t *missing;
	size_t i;
	int r;

	work->period_ms = (int64_t)MIN(wanted_ms, (uint64_t)(report->time - 1) * 1000);
	report->since = report->time - work->period_ms / 1000;
	read_traffic(work);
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
	return r;
}

/* ---- The operation --------------------------------------------------------------------------- */

/* Asks for the report's zones under the policy of `inputs`. */
static int prove_cells(struct reporting *work, struct proof_inputs *inputs,
		       struct matrix_cell_list *cells)
{
	const struct compile_input *input = &inputs->analysis.variants.items[0];
	struct matrix_question *question = &inputs->analysis.question;
	int r;

	*question = work->inputs.analysis.question;
	question->nr_zones = (uint32_t)work->report->zones.nr;
	question->is_sparse = work->arguments->brief || question->nr_zones > REPORT_WHOLE_ZONES;
	question->zones = (struct u32_list){};
	for (size_t i = 0; i < input->nr_vports; i++) {
		const struct reported_vport *own = NULL;

		if (i < inputs->inventory.nr)
			own = hash_table_find_name(&work->by_name, input->vports[i].name);
		*list_push(work->arena, &question->zones) = own ? own->zone : ZONE_OUTSIDE;
	}
	r = analysis_matrix(&inputs->analysis, work->arena, cells);
	if (r < 0)
		return analysis_report_errors(work->context, r, &inputs->analysis.errors);
	return 0;
}

static int add_rules_and_assertions(struct reporting *work)
{
	struct analysis *analysis = &work->inputs.analysis;
	struct segmentation_report *report = work->report;
	_cleanup_dict_ struct string_set named = {};
	int r;

	list_for_each (cell, &report->cells)
		report_cell_rules(cell, &named);
	report->rules = report_quote_rules(work->arena, reported_policy(work), &named);
	if (work->context->view || !reported_policy(work)->assertions.nr)
		return 0;
	r = analysis_test(analysis, work->arena, &report->assertions);
	if (r < 0)
		return analysis_report_errors(work->context, r, &analysis->errors);
	return 0;
}

static int read_active_policy(struct reporting *work, struct proof_inputs *inputs)
{
	const struct policy_test_arguments active = {};
	struct dated_policy texts;
	const int r = policy_find_texts(work->context, work->arena, &active.policy, false, &texts);

	if (r < 0)
		return r;
	work->report->generation = texts.generation;
	return proof_inputs_read(work->context, &texts, &active, TEST_FOR_REPORT, inputs);
}

static int read_given_policy(struct reporting *work)
{
	const struct policy_test_arguments given = {work->arguments->policy,
						    .vports = work->arguments->vports};
	struct dated_policy texts;
	int r = policy_find_texts(work->context, work->arena, &given.policy, given.vports, &texts);

	if (r == 0)
		r = proof_inputs_read(work->context, &texts, &given, TEST_FOR_REPORT,
				      &work->inputs);
	if (r < 0)
		return r;
	work->report->file = texts.bundle.main;
	if (given.vports)
		return 0;
	return read_active_policy(work, &work->active);
}

int reporting_begin(struct reporting *work)
{
	const struct report_arguments *arguments = work->arguments;
	int r;

	if (work->context->local || work->context->host)
		return fail_invalid("report: it always covers all hosts");
	if (arguments->policy.generation || (arguments->vports && !arguments->policy.bundle))
		return fail_invalid(
			"report: give a policy file, with or without --vports, or neither");
	if (arguments->only.nr > MAX_ZONES)
		return fail_invalid("report: at most %d zones can be named", MAX_ZONES);
	work->report->time = time(NULL);
	work->report->of_tenant = work->context->view != NULL;
	if (arguments->policy.bundle)
		r = read_given_policy(work);
	else
		r = read_active_policy(work, &work->inputs);
	if (r == 0)
		name_zones(work);
	return r;
}

int reporting_finish(struct reporting *work)
{
	int r = number_zones(work);

	if (r == 0 && !work->arguments->vports)
		r = ask_hosts(work);
	if (r < 0)
		return r;
	count_zone_vms(work);
	judge_settings(work);
	r = prove_cells(work, &work->inputs, &work->cells);
	if (r == 0 && work->active.analysis.variants.nr)
		r = prove_cells(work, &work->active, &work->active_cells);
	if (r == 0)
		r = reporting_judge_attempts(work);
	if (r < 0)
		return r;
	reporting_describe_cells(work);
	return 0;
}

void reporting_free(struct reporting *work)
{
	proof_inputs_free(&work->inputs);
	proof_inputs_free(&work->active);
}

static int make_report(const struct dfw_context *context, struct arena *arena,
		       const struct report_arguments *arguments, struct segmentation_report *report)
{
	struct dfw_context whole = *context;
	struct reporting work = {&whole, arena, arguments, .report = report};
	int r;

	if (arguments->brief && arguments->page)
		return fail_invalid("report: a page cannot be brief");
	whole.each = NULL;
	r = reporting_begin(&work);
	if (r == 0)
		r = reporting_finish(&work);
	if (r == 0 && !context->view)
		find_vports_without_rules(&work);
	if (r == 0 && !arguments->brief)
		r = add_rules_and_assertions(&work);
	reporting_free(&work);
	if (r < 0 || !arguments->page)
		return r;
	/* A tenant's page is written after the redaction, in server/access/redact.c. */
	report->html = context->view ? "-" : report_page(arena, report);
	return 0;
}
OPERATION_RUNS(report, make_report);

const struct operation operation_report = {
	.name = "report",
	.help = "a report for an auditor: who can reach whom, and who has changed what",
	.signature = signature_of_report,
	.run = stub_report,
};
