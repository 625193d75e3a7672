// SPDX-License-Identifier: GPL-2.0
/* Gathers the report from the prover, the hosts' status, the flow log, the rules' hits and the
 * audit log. For a tenant, all other vports count as outside, and their rules are not asked. */
#include "ops/report/report.h"
#include "common/base/addr.h"
#include "common/base/dict.h"
#include "common/base/sorted.h"
#include "common/base/word_list.h"
#include "libdfw/control/audit_log.h"
#include "libdfw/model/vports/tag_label.h"
#include "ops/flows/filter.h"
#include "ops/flows/flow_log.h"
#include "ops/policy/analysis.h"
#include "ops/policy/rules.h"
#include "ops/status/problems.h"
#include "policy/analyse/unaddressed.h"
#include "policy/analyse/lookup.h"
#include "policy/language/text_write.h"

#define USUAL_PERIOD_MS	 (30 * 86400 * 1000ULL)
#define MAX_ZONES	 2000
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

struct reported_vport {
	const struct policy_vport *vport;
	const char *name, *vm_id, *host;
	const char *label; /* its values of the tags, or NULL */
	const char *zone_name;
	uint32_t zone;
	bool is_monitored;
};

struct reporting {
	const struct dfw_context *context;
	struct arena *arena;
	const struct report_arguments *arguments;
	struct segmentation_report *report;
	struct proof_inputs inputs;
	int64_t period_ms;
	LIST_OF(struct reported_vport) vports; /* those that the caller may see */
	struct hash_table by_name, by_label;
	struct report_traffic traffic;
};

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

/* Returns `app` if a vport has that tag, or else the most common key. */
static const char *usual_tag_key(const struct reporting *work)
{
	struct string_list keys = {};
	const char *best = "vport";
	size_t most = 0, run = 0;

	list_for_each (own, &work->vports)
		for (size_t i = 0; i < own->vport->nr_tags; i++)
			if (!begins_with(own->vport->tags[i].key, OWN_PREFIX))
				*list_push(work->arena, &keys) = own->vport->tags[i].key;
	if (string_list_has(&keys, "app"))
		return "app";
	list_sort(&keys, compare_strings);
	for (size_t i = 0; i < keys.nr; i++) {
		if (i && !streq(keys.items[i - 1], keys.items[i]))
			run = 0;
		if (++run > most) {
			most = run;
			best = keys.items[i];
		}
	}
	return best;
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
	/* A tenant's tag must not pass for "(internet)". */
	if (own->label && (own->label[0] == '(' || !own->label[0]))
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

static void number_zones(struct reporting *work)
{
	const struct compile_input *input = &work->inputs.analysis.variants.items[0];
	struct matrix_question *question = &work->inputs.analysis.question;
	struct report_zone_list *zones = &work->report->zones;
	struct arena *arena = work->arena;

	list_push(arena, zones)->name = "(internet)";
	list_push(arena, zones)->name = "(outside)";
	for (size_t i = 0; i < input->nr_vports; i++)
		*list_push(arena, &question->zones) = ZONE_OUTSIDE;
	list_for_each (own, &work->vports) {
		if (zones->nr >= MAX_ZONES)
			zones->items[zones->nr - 1].name = "(others)";
		else if (!streq(zones->items[zones->nr - 1].name, own->zone_name))
			list_push(arena, zones)->name = arena_strdup(arena, own->zone_name);
		own->zone = (uint32_t)zones->nr - 1;
		question->zones.items[own->vport - input->vports] = own->zone;
		*list_push(arena, &zones->items[own->zone].vports) = own->name;
		hash_table_add_name(arena, &work->by_name, own->name, own);
		if (own->label)
			hash_table_add_name(arena, &work->by_label, own->label, own);
	}
	question->nr_zones = (uint32_t)zones->nr;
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

static bool has_zone(const struct report_zone_list *zones, const char *name)
{
	list_for_each (zone, zones)
		if (streq(zone->name, name))
			return true;
	return false;
}

static int find_zones(struct reporting *work)
{
	const char *keys = work->arguments->sum_by;

	if (work->arguments->only.nr > MAX_ZONES)
		return fail_invalid("report: at most %d zones can be named", MAX_ZONES);
	list_own_vports(work);
	if (!keys || streq(keys, "tag"))
		keys = usual_tag_key(work);
	else if (begins_with(keys, "tag:"))
		keys += strlen("tag:");
	work->report->sum_by = arena_strdup(work->arena, keys);
	list_for_each (own, &work->vports)
		name_zone(work, own);
	list_sort(&work->vports, compare_by_zone);
	number_zones(work);
	count_zone_vms(work);
	if (work->vports.nr && !work->by_label.nr)
		return fail_invalid("report: no vport has the tag \"%.64s\"", keys);
	list_for_each (name, &work->arguments->only)
		if (!has_zone(&work->report->zones, *name))
			return fail_invalid("report: there is no zone \"%.64s\"", *name);
	return 0;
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
 * kernels may have other rules than the policy's. */
static int read_problems(struct reporting *work, struct string_list *differing)
{
	const struct host_status_arguments arguments = {.warnings = true, .skip_assertions = true};
	struct arena *arena = work->arena;
	struct host_status status;
	const int r = operation_invoke(host_status, work->context, arena, &arguments, &status);

	list_for_each (problem, &status.problems) {
		const char *text = problem->text;

		if (problem->name == PROBLEM_DRIFT || problem->name == PROBLEM_LAG ||
		    problem->name == PROBLEM_NOT_REALISED)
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

static int read_enforcement(struct reporting *work)
{
	struct string_list differing = {};
	struct vport_info_list listed;
	int r = read_problems(work, &differing);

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

/* ---- The period ------------------------------------------------------------------------------ */

/* Returns false if the end has no zone, as a deleted vport has none. */
static bool find_zone_of_end(const struct reporting *work, const struct traffic_path *path,
			     const struct traffic_end *end, uint32_t *zone)
{
	const struct reported_vport *own = NULL;
	struct dfw_addr address;

	if (end->kind == END_KIND_TAG)
		own = hash_table_find_name(&work->by_label, end->name);
	else if (end->kind == END_KIND_VPORT && !end->gone)
		own = hash_table_find_name(&work->by_name, end->name);
	*zone = own ? own->zone : ZONE_OUTSIDE;
	if (end->inside)
		return own != NULL;
	if (addr_parse(string_or(path->address, end->name), &address) == 0 &&
	    address_is_internet(&address))
		*zone = ZONE_INTERNET;
	return true;
}

/* The log does not tell the addresses of a flood, so these count for both zones outside. */
static bool is_flood(const struct traffic_end *end)
{
	return !end->inside && streq(end->name, "(many)");
}

static void add_zone_traffic(struct reporting *work, const struct flow_log_row *row)
{
	const struct traffic_path *path = &row->path;
	struct zone_traffic one = {.row = row};

	if (row->verdict == TRAFFIC_DENIED ||
	    !find_zone_of_end(work, path, &path->from, &one.from) ||
	    !find_zone_of_end(work, path, &path->to, &one.to))
		return;
	*list_push(work->arena, &work->traffic) = one;
	if (is_flood(&path->from))
		*list_push(work->arena, &work->traffic) =
			(struct zone_traffic){ZONE_INTERNET, one.to, row};
	if (is_flood(&path->to))
		*list_push(work->arena, &work->traffic) =
			(struct zone_traffic){one.from, ZONE_INTERNET, row};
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
	} else if (!streq(report->sum_by, "vport")) {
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

/* The kernel has a rule once for each direction, so the later hit counts. */
static int find_unused_rules(struct reporting *work)
{
	const struct rules_arguments arguments = {.only_hits = true};
	struct unused_rule_list joined = {};
	struct hash_table by_name = {};
	struct active_rule_list rules;
	const int r = operation_invoke(rules, work->context, work->arena, &arguments, &rules);

	list_for_each (rule, &rules) {
		struct optional_i64 *last;
		uint32_t id;

		if (rule->is_default || begins_with(rule->name, POLICY_FIRST_TIER "/"))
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
	if (r == 0)
		r = find_unused_rules(work);
	if (r == 0)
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

static void collect_rule_names(struct string_set *names, const struct report_service_list *services)
{
	list_for_each (service, services)
		list_for_each (name, &service->rules)
			string_set_add(names, *name);
}

static void quote_rules(struct reporting *work, const struct policy *policy)
{
	_cleanup_dict_ struct string_set named = {};

	list_for_each (cell, &work->report->cells) {
		collect_rule_names(&named, &cell->services);
		collect_rule_names(&named, &cell->possible);
	}
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];
		const char *name = arena_printf(work->arena, "%s/%s", rule->tier->name, rule->name);

		if (dict_has(&named, name))
			*list_push(work->arena, &work->report->rules) =
				(struct quoted_rule){name, model_rule_text(work->arena, rule)};
	}
}

static int prove_report(struct reporting *work)
{
	_cleanup_naming_ struct naming naming = {.instance = work->context->instance,
						 .is_offline = work->inputs.inventory.is_offline};
	struct analysis *analysis = &work->inputs.analysis;
	struct segmentation_report *report = work->report;
	struct matrix_cell_list cells = {};
	int r = analysis_matrix(analysis, work->arena, &cells);

	if (r == 0 && !work->context->view && analysis->variants.items[0].policy->assertions.nr)
		r = analysis_test(analysis, work->arena, &report->assertions);
	if (r < 0)
		return analysis_report_errors(work->context, r, &analysis->errors);
	report->cells =
		report_describe_cells(work->arena, &naming, &report->zones, &cells, &work->traffic);
	quote_rules(work, analysis->variants.items[0].policy);
	return 0;
}

static int gather_report(struct reporting *work)
{
	const struct policy_test_arguments given = {work->arguments->policy,
						    .vports = work->arguments->vports};
	struct dated_policy texts;
	int r;

	if (given.policy.generation || !given.policy.bundle != !given.vports)
		return fail_invalid("report: give both a policy file and --vports, or neither");
	r = policy_find_texts(work->context, work->arena, &given.policy, given.vports, &texts);
	if (r == 0)
		r = proof_inputs_read(work->context, &texts, &given, TEST_FOR_REPORT,
				      &work->inputs);
	if (r == 0)
		r = find_zones(work);
	if (r == 0 && !given.vports)
		r = ask_hosts(work);
	if (r < 0)
		return r;
	work->report->generation = texts.generation;
	if (given.vports)
		work->report->file = texts.bundle.main;
	judge_settings(work);
	return prove_report(work);
}

static int make_report(const struct dfw_context *context, struct arena *arena,
		       const struct report_arguments *arguments, struct segmentation_report *report)
{
	struct dfw_context whole = *context;
	struct reporting work = {&whole, arena, arguments, .report = report};
	int r;

	if (context->local || context->host)
		return fail_invalid("report: it always covers all hosts");
	whole.each = NULL;
	report->time = time(NULL);
	report->of_tenant = context->view != NULL;
	r = gather_report(&work);
	proof_inputs_free(&work.inputs);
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
