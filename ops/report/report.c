// SPDX-License-Identifier: GPL-2.0
/* Makes the report: sorts the vports into zones, and has the prover decide the cells. For a tenant,
 * all other vports count as outside, and their rules are not asked. */
#include "ops/report/reporting.h"
#include "ops/policy/revisions.h"
#include "common/base/dict.h"
#include "common/base/sorted.h"
#include "libdfw/model/vports/tag_label.h"
#include "ops/policy/analysis.h"
#include "policy/compile/vport_bitmaps.h"

#define MAX_NAMED_ZONES 2000
#define MAX_KEYS	64
/* Beyond so many repeated cells, zones share rows: on a page or in the console, and else. */
#define MAX_REPEATED_SHOWN 20000
#define MAX_REPEATED	   200000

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

/* Lists the keys in the report. Returns the application's, or else the most common. */
static const char *survey_tag_keys(const struct reporting *work)
{
	struct string_list keys = {};
	const char *best = "vport";
	size_t most = 0, run = 0, rank;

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
		run++;
		rank = tag_names_application(keys.items[i]) ? keys.nr + run : run;
		if (rank > most) {
			most = rank;
			best = keys.items[i];
		}
	}
	return best;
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
		if (zones->nr == nr_outside ||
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

/* ---- VMs without rules ----------------------------------------------------------------------- */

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

/* ---- The operation --------------------------------------------------------------------------- */

/* Asks for the report's zones under the policy of `inputs`. */
static int prove_cells(struct reporting *work, struct proof_inputs *inputs,
		       struct matrix_result *matrix)
{
	const struct compile_input *input = &inputs->analysis.variants.items[0];
	struct matrix_question *question = &inputs->analysis.question;
	int r;

	*question = work->inputs.analysis.question;
	question->nr_zones = (uint32_t)work->report->zones.nr;
	question->zones = (struct u32_list){};
	for (size_t i = 0; i < input->nr_vports; i++) {
		const struct reported_vport *own = NULL;

		if (i < inputs->inventory.nr)
			own = hash_table_find_name(&work->by_name, input->vports[i].name);
		*list_push(work->arena, &question->zones) = own ? own->zone : ZONE_OUTSIDE;
	}
	r = analysis_matrix(&inputs->analysis, work->arena, matrix);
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

static enum test_purpose purpose_of(const struct reporting *work)
{
	return report_is_of_incident(work->arguments->sum_by) ? TEST_FOR_INCIDENT : TEST_FOR_REPORT;
}

static int read_active_policy(struct reporting *work, struct proof_inputs *inputs)
{
	const struct policy_test_arguments active = {};
	struct dated_policy texts;
	unsigned int generation;
	int r = policy_find_texts(work->context, work->arena, &active.policy, false, &texts);

	if (r == 0)
		r = revisions_active(work->context->instance, &generation);
	if (r < 0)
		return r;
	work->has_policy_changed = generation != work->checked_generation;
	work->report->generation = texts.generation;
	return proof_inputs_read(work->context, &texts, &active, purpose_of(work), inputs);
}

static int read_given_policy(struct reporting *work)
{
	const struct policy_test_arguments given = {work->arguments->policy,
						    .vports = work->arguments->vports};
	struct dated_policy texts;
	int r = policy_find_texts(work->context, work->arena, &given.policy, given.vports, &texts);

	if (r == 0)
		r = proof_inputs_read(work->context, &texts, &given, purpose_of(work),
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
	int r = 0;

	if (work->context->local || work->context->host)
		return fail_invalid("report: it always covers all hosts");
	if (arguments->policy.generation || (arguments->vports && !arguments->policy.bundle))
		return fail_invalid(
			"report: give a policy file, with or without --vports, or neither");
	if (arguments->only.nr > MAX_NAMED_ZONES)
		return fail_invalid("report: at most %d zones can be named", MAX_NAMED_ZONES);
	work->report->time = time(NULL);
	work->report->of_tenant = work->context->view != NULL;
	if (!arguments->vports)
		r = reporting_read_problems(work);
	if (r < 0)
		return r;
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
		r = reporting_ask_hosts(work);
	if (r < 0)
		return r;
	count_zone_vms(work);
	reporting_judge_settings(work);
	r = prove_cells(work, &work->inputs, &work->matrix);
	if (r == 0 && work->active.analysis.variants.nr)
		r = prove_cells(work, &work->active, &work->active_matrix);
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
	work.max_repeated = arguments->brief || arguments->page ? MAX_REPEATED_SHOWN : MAX_REPEATED;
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
