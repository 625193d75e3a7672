// SPDX-License-Identifier: GPL-2.0
/* The operation report-path: one cell of the report's matrix with its rules and flows, and the
 * changes of a draft that close it. It makes a report whose zones are the two ends and the rest. */
#include "common/base/addr.h"
#include "libdfw/model/vports/tag_label.h"
#include "ops/report/reporting.h"
#include "policy/analyse/lookup.h"
#include "policy/compile/vport_bitmaps.h"
#include "policy/edit/draft.h"
#include "policy/followed.h"
#include "policy/language/text_write.h"

#define MAX_ENDS    1000
#define MAX_FLOWS   500
#define UNUSED_TIER "unused"
#define NO_ZONE	    UINT32_MAX

enum path_change { PATH_CLOSE_UNUSED, PATH_ASSERT_CLOSED };
ENUM_DECLARE(path_change);
OPTIONAL_DECLARE(path_change);
ENUM_DEFINE(
	path_change, [PATH_CLOSE_UNUSED] = "close-unused", [PATH_ASSERT_CLOSED] = "assert-closed");
OPTIONAL_DEFINE(path_change);

#define PATH_MEMBER_FIELDS(F)                                                         \
	F(traffic_end_kind, kind, TENANT,                                             \
	  "as for a zone of the report, or an end in the flow log", .required = true) \
	F(string, name, TENANT, "its name", .required = true)
RECORD_DECLARE(path_member, PATH_MEMBER_FIELDS);
RECORD_DEFINE(path_member, PATH_MEMBER_FIELDS);

#define REPORT_PATH_ARGUMENTS_FIELDS(F)                                                         \
	F(policy_choice, policy, TENANT, "the texts of a draft, in place of the active policy", \
	  .omit_empty = true)                                                                   \
	F(optional_string, sum_by, TENANT, "as for report")                                     \
	F(u64, ago_ms, TENANT, "the period of the traffic (30 days)")                           \
	F(path_member_list, sources, TENANT, "vports, or addresses, or one zone outside",       \
	  .required = true)                                                                     \
	F(path_member_list, destinations, TENANT, "likewise", .required = true)                 \
	F(optional_path_change, change, OPERATOR, "the change to make in the draft's texts",    \
	  .omit_empty = true)
RECORD_DECLARE(report_path_arguments, REPORT_PATH_ARGUMENTS_FIELDS);
RECORD_DEFINE(report_path_arguments, REPORT_PATH_ARGUMENTS_FIELDS);

#define REPORT_PATH_FIELDS(F)                                                                    \
	F(report_cell, cell, TENANT, "the cell; `from` and `to` are in the policy language")     \
	F(optional_string, doubt, TENANT, "the explanation of the cell's doubt")                 \
	F(string_list, senders, TENANT, "the vports or addresses of `from`")                     \
	F(string_list, receivers, TENANT, "those of `to`")                                       \
	F(optional_report_denial, denial, TENANT, "the attempts that are still denied")          \
	F(quoted_rule_list, rules, TENANT, "the rules that the cell and the flows name")         \
	F(flow_log_row_list, denied, TENANT, "these attempts by vport, the most frequent first") \
	F(flow_log_row_list, flows, TENANT, "the other logged flows, likewise")                  \
	F(boolean, more_flows, TENANT, "true: some are left out")                                \
	F(optional_flow_log_time, traffic_since, TENANT, "the start of the flow log")            \
	F(optional_string, unused, TENANT, "the open services without logged use")               \
	F(boolean, asserted, VIEWER, "the policy asserts that the path is closed")               \
	F(bundle_file_list, files, OPERATOR,                                                     \
	  "the draft's files after the change, of which all else tells", .omit_empty = true)     \
	F(string_list, edits, OPERATOR, "a phrase for each edit of the change", .omit_empty = true)
RECORD_DECLARE(report_path, REPORT_PATH_FIELDS);
RECORD_DEFINE(report_path, REPORT_PATH_FIELDS);

OPERATION_DECLARE(report_path, report_path_arguments, report_path);

struct path_side {
	const struct path_member_list *members;
	const char *zone_name; /* of its vports */
	struct string_list operands;
	uint32_t zone;
};

struct path_study {
	struct dfw_context context;
	struct report_arguments arguments;
	struct segmentation_report report;
	struct reporting work;
	struct path_side from, to;
	size_t cell; /* its index in the report */
};

static void path_study_free(struct path_study *study)
{
	reporting_free(&study->work);
}
#define _cleanup_study_ _cleanup_(path_study_free)

/* ---- The ends -------------------------------------------------------------------------------- */

static const char *group_text(struct arena *arena, const char *name, bool negated)
{
	return model_operand_text(
		arena, &(struct operand){.kind = OPERAND_GROUP, .negated = negated, .name = name});
}

/* Returns the selector of all vports that have the same values of these tags. */
static const char *tags_text(struct arena *arena, const struct policy_vport *vport,
			     const char *keys)
{
	struct tag_expr all = {.kind = TAG_AND};
	char *rest = arena_strdup(arena, keys);

	while (rest && all.children.nr < MAX_LABEL_KEYS) {
		struct tag_expr *test = arena_new(arena, struct tag_expr, 2);
		const char *key = strsep(&rest, ",");
		const char *value = tag_value(vport, key, strlen(key));

		test[0] = (struct tag_expr){TAG_EQUALS, .key = key, .value = value};
		if (!value) {
			test[1] = (struct tag_expr){TAG_PRESENT, .key = key};
			test[0] = (struct tag_expr){.kind = TAG_NOT};
			*list_push(arena, &test[0].children) = &test[1];
		}
		*list_push(arena, &all.children) = test;
	}
	return model_operand_text(arena, &(struct operand){.kind = OPERAND_TAG, .tag = &all});
}

/* A tenant must not learn what the operator's groups contain. */
static const struct group *group_of_vports(const struct reporting *work,
					   const struct path_member *member)
{
	const struct group *group = policy_group(reported_policy(work), member->name);

	if (member->kind != END_KIND_GROUP || work->context->view || !group || !group->has_vports)
		return NULL;
	return group;
}

/* Returns the operand by which the member stands for this vport, or NULL if it does not. */
static const char *operand_for(const struct reporting *work, const struct path_member *member,
			       const struct reported_vport *own)
{
	const char *keys = work->report->sum_by;
	const bool is_zone = streq(own->zone_name, member->name) ||
			     (member->name[0] != '(' && streq(own->label, member->name));
	const struct group *group = group_of_vports(work, member);

	if (group && policy_group_holds(reported_policy(work), group,
					&(struct group_query){.vport = own->vport}))
		return group_text(work->arena, member->name, false);
	if (member->kind == END_KIND_TAG && is_zone && !streq(keys, "vport"))
		return tags_text(work->arena, own->vport, keys);
	if (member->kind == END_KIND_VPORT &&
	    (streq(own->name, member->name) || (is_zone && streq(keys, "vport"))))
		return model_operand_text(work->arena, &(struct operand){.kind = OPERAND_VPORT,
									 .pattern = own->name});
	return NULL;
}

static bool takes_vport(struct reporting *work, struct path_side *side,
			const struct reported_vport *own)
{
	list_for_each (member, side->members) {
		const char *operand = operand_for(work, member, own);

		if (operand) {
			string_list_add(work->arena, &side->operands, operand);
			return true;
		}
	}
	return false;
}

static void divide_vports(struct reporting *work, struct path_side *from, struct path_side *to)
{
	from->zone_name = to->zone_name = "from";
	list_for_each (own, &work->vports) {
		const bool sends = takes_vport(work, from, own);
		const bool receives = takes_vport(work, to, own);

		own->zone_name = "(others)";
		if (sends)
			own->zone_name = from->zone_name;
		else if (receives)
			own->zone_name = to->zone_name = "to";
	}
}

/* Chooses (internet) or (outside), which lack the addresses of all named zones. */
static void choose_rest(struct reporting *work, struct path_side *side, uint32_t zone)
{
	const struct report_zone_list *zones = &work->report->zones;

	side->zone = zone;
	if (zone == ZONE_INTERNET) {
		*list_push(work->arena, &side->operands) = POLICY_INTERNET;
	} else {
		*list_push(work->arena, &side->operands) = "not " POLICY_INTERNET;
		*list_push(work->arena, &side->operands) = "not any-vport";
	}
	for (size_t i = ZONE_FIRST_NAMED; i < zones->nr; i++)
		*list_push(work->arena, &side->operands) =
			group_text(work->arena, zones->items[i].name, true);
}

static int choose_addresses(struct reporting *work, struct path_side *side)
{
	struct zone_prefix_list prefixes = {};

	list_for_each (member, side->members) {
		struct zone_prefix *prefix = list_push(work->arena, &prefixes);

		if (prefix_parse(member->name, &prefix->address, &prefix->bits) < 0)
			return fail_invalid("report: \"%.64s\" is not an address", member->name);
	}
	/* To a tenant, the rest has other tenants' VMs, which it must not tell from machines. */
	if (work->context->view) {
		choose_rest(work, side,
			    address_is_internet(&prefixes.items[0].address) ? ZONE_INTERNET
									    : ZONE_OUTSIDE);
		return 0;
	}
	side->zone = reporting_add_outside(work, "(addresses)", prefixes);
	list_for_each (address, &work->report->zones.items[side->zone].addresses)
		*list_push(work->arena, &side->operands) = *address;
	return 0;
}

/* A group that is no zone, such as one of host names, is shown as the zone around it. */
static int choose_zone_around(struct reporting *work, struct path_side *side, const char *name)
{
	const struct group *group = policy_group(reported_policy(work), name);

	if (work->context->view) {
		choose_rest(work, side, ZONE_OUTSIDE);
		return 0;
	}
	if (!group || group->has_vports)
		return fail_invalid("report: there is no zone \"%.64s\"", name);
	if (group->has_public_names || group->is_unspecific)
		choose_rest(work, side, ZONE_INTERNET);
	else
		choose_rest(work, side, ZONE_OUTSIDE);
	return 0;
}

static int choose_outside(struct reporting *work, struct path_side *side)
{
	const struct path_member *first = side->members->items;
	const struct report_zone_list *zones = &work->report->zones;

	if (first->kind == END_KIND_ADDRESS)
		return choose_addresses(work, side);
	for (uint32_t zone = 0; zone < zones->nr && side->members->nr == 1; zone++) {
		if (zones->items[zone].kind != first->kind ||
		    !streq(zones->items[zone].name, first->name))
			continue;
		if (zone < ZONE_FIRST_NAMED) {
			choose_rest(work, side, zone);
			return 0;
		}
		side->zone = zone;
		*list_push(work->arena, &side->operands) =
			group_text(work->arena, first->name, false);
		*list_push(work->arena, &side->operands) = "not any-vport";
		return 0;
	}
	if (first->kind == END_KIND_GROUP)
		return choose_zone_around(work, side, first->name);
	return fail_invalid("report: there is no zone \"%.64s\"", first->name);
}

static int choose_ends(struct reporting *work, struct path_side *from, struct path_side *to)
{
	divide_vports(work, from, to);
	if (!from->operands.nr && !to->operands.nr)
		return fail_invalid("report: neither end of the path has a vport");
	if (!from->operands.nr)
		return choose_outside(work, from);
	if (!to->operands.nr)
		return choose_outside(work, to);
	return 0;
}

static void find_zone_of_side(const struct reporting *work, struct path_side *side)
{
	list_for_each (own, &work->vports)
		if (side->zone == NO_ZONE && streq(own->zone_name, side->zone_name))
			side->zone = own->zone;
}

/* ---- The cell -------------------------------------------------------------------------------- */

/* A row's last cell stands for those that it does not list. */
static size_t index_of_cell(const struct matrix_cell_list *cells, uint32_t from, uint32_t to)
{
	list_for_each (cell, cells)
		if (cell->from == from && (cell->to == to || cell->to == MATRIX_OTHER_ZONES))
			return (size_t)(cell - cells->items);
	return 0;
}

static int study_path(const struct dfw_context *context, struct arena *arena,
		      const struct report_path_arguments *arguments, struct path_study *study)
{
	struct reporting *work = &study->work;
	int r;

	study->context = *context;
	study->context.each = NULL;
	study->arguments = (struct report_arguments){arguments->policy, .sum_by = arguments->sum_by,
						     .ago_ms = arguments->ago_ms, .brief = true};
	*work = (struct reporting){&study->context, arena, &study->arguments, &study->report,
				   .reads_each_vport = true};
	study->from = (struct path_side){&arguments->sources, .zone = NO_ZONE};
	study->to = (struct path_side){&arguments->destinations, .zone = NO_ZONE};
	r = reporting_begin(work);
	if (r == 0)
		r = choose_ends(work, &study->from, &study->to);
	if (r == 0)
		r = reporting_finish(work);
	if (r < 0)
		return r;
	find_zone_of_side(work, &study->from);
	find_zone_of_side(work, &study->to);
	study->cell = index_of_cell(&work->cells, study->from.zone, study->to.zone);
	return 0;
}

/* Returns the clauses `from` and `to` of a rule for the path. */
static const char *path_clauses(const struct path_study *study)
{
	struct arena *arena = study->work.arena;

	return arena_printf(arena, "from %s to %s",
			    strings_joined(arena, &study->from.operands, ", "),
			    strings_joined(arena, &study->to.operands, ", "));
}

static bool is_asserted(const struct path_study *study)
{
	const char *wanted = arena_printf(study->work.arena, "drop %s", path_clauses(study));

	list_for_each (assertion, &reported_policy(&study->work)->assertions)
		if (streq(model_rule_text(study->work.arena, *assertion), wanted))
			return true;
	return false;
}

static int compare_path_flows(const void *a, const void *b)
{
	const struct flow_log_row *left = a, *right = b;

	if (left->flows != right->flows)
		return COMPARE(right->flows, left->flows);
	return strcmp(left->path.from.name, right->path.from.name);
}

static void keep_busiest(struct report_path *path, struct flow_log_row_list *rows)
{
	list_sort(rows, compare_path_flows);
	path->more_flows |= rows->nr > MAX_FLOWS;
	rows->nr = MIN(rows->nr, (size_t)MAX_FLOWS);
}

static void list_path_flows(const struct path_study *study, struct report_path *path)
{
	list_for_each (one, &study->work.traffic)
		if (one->from == study->from.zone && one->to == study->to.zone)
			*list_push(study->work.arena,
				   one->is_denied ? &path->denied : &path->flows) = *one->row;
	path->more_flows = !study->work.traffic.is_whole;
	keep_busiest(path, &path->denied);
	keep_busiest(path, &path->flows);
}

static void add_deciding_rules(const struct flow_log_row_list *rows, struct string_set *names)
{
	list_for_each (row, rows)
		list_for_each (name, &row->rules)
			string_set_add(names, *name);
}

static struct string_list members_of_zone(const struct report_zone *zone)
{
	return zone->vports.nr ? zone->vports : zone->addresses;
}

static void describe_path(struct path_study *study, struct report_path *path)
{
	const struct report_zone *from = &study->report.zones.items[study->from.zone];
	const struct report_zone *to = &study->report.zones.items[study->to.zone];
	struct arena *arena = study->work.arena;
	_cleanup_dict_ struct string_set rules = {};

	path->cell = study->report.cells.items[study->cell];
	path->cell.from = strings_joined(arena, &study->from.operands, ", ");
	path->cell.to = strings_joined(arena, &study->to.operands, ", ");
	path->doubt = report_doubt_text(path->cell.doubt);
	path->senders = members_of_zone(from);
	path->receivers = members_of_zone(to);
	list_for_each (denial, &study->report.denials) {
		if (denial->from != from->name || denial->to != to->name)
			continue;
		path->denial = arena_copy(arena, denial, sizeof(*denial));
		path->denial->from = path->cell.from;
		path->denial->to = path->cell.to;
	}
	list_path_flows(study, path);
	report_cell_rules(&path->cell, &rules);
	add_deciding_rules(&path->denied, &rules);
	add_deciding_rules(&path->flows, &rules);
	path->rules = report_quote_rules(arena, reported_policy(&study->work), &rules);
	path->traffic_since = study->report.traffic_since;
	path->unused = reporting_unused_services(&study->work, study->cell).text;
	path->asserted = is_asserted(study);
}

/* ---- Changes --------------------------------------------------------------------------------- */

static int fail_by_draft(const struct policy_draft *draft)
{
	if (draft->errors.nr)
		return fail_invalid("%s", draft->errors.list[0].text);
	return fail_invalid("%s", draft->refusal);
}

static bool is_operators(const struct draft_entry *entry)
{
	const char *file = entry->node ? entry->node->file->name : "";

	return !file_is_followed(file) && !tenant_of_file(file);
}

/* Whether the rule opens only this path, and there only what has not been used. */
static bool serves_nothing(const struct path_study *study, const struct string_set *elsewhere,
			   const char *rule)
{
	bool opens = false;

	list_for_each (service, &study->report.cells.items[study->cell].services) {
		if (!string_list_has(&service->rules, rule))
			continue;
		if (!service->flows.set || service->flows.value)
			return false;
		opens = true;
	}
	return opens && !dict_has(elsewhere, rule);
}

/* The hits of the rules also cover what the flow log lacks. */
static int delete_needless_rules(struct path_study *study, struct policy_draft *draft,
				 struct string_list *edits)
{
	_cleanup_dict_ struct string_set elsewhere = {};
	struct arena *arena = study->work.arena;
	const int r = reporting_find_unused_rules(&study->work);

	if (r < 0)
		return r;
	for (size_t i = 0; i < study->report.cells.nr; i++)
		if (i != study->cell || !study->report.cells.items[i].to)
			report_cell_rules(&study->report.cells.items[i], &elsewhere);
	list_for_each (rule, &study->report.unused_rules) {
		const struct draft_entry *entry;

		if (!serves_nothing(study, &elsewhere, rule->name) ||
		    draft_find(draft, SYNTAX_RULE, rule->name, &entry) < 0 || !entry ||
		    !is_operators(entry))
			continue;
		if (draft_delete(draft, entry) < 0)
			return fail_by_draft(draft);
		*list_push(arena, edits) = arena_printf(arena, "deletes the rule %s", rule->name);
	}
	return 0;
}

static const struct draft_entry *first_own_tier(const struct policy_draft *draft)
{
	list_for_each (entry, &draft->entries[SYNTAX_TIER])
		if (!entry->node || !file_is_followed(entry->node->file->name))
			return entry;
	return NULL;
}

static int add_first_tier(struct arena *arena, struct policy_draft *draft, const char *name)
{
	const struct draft_entry *next = first_own_tier(draft);
	const struct draft_position position = {.before = next ? arena_strdup(arena, next->name)
							       : NULL};

	if (draft_put(draft, &(struct draft_object){.kind = SYNTAX_TIER, .name = name}, position) <
	    0)
		return fail_by_draft(draft);
	return 0;
}

/* Returns PREFIX-N for the first N that no such object has. */
static const char *free_name(struct arena *arena, struct policy_draft *draft, enum syntax_kind kind,
			     const char *prefix)
{
	for (unsigned int n = 1;; n++) {
		const char *name = arena_printf(arena, "%s-%u", prefix, n);
		const struct draft_entry *entry;

		draft_find(draft, kind, name, &entry);
		if (!entry)
			return name;
	}
}

static int add_first_rule(struct arena *arena, struct policy_draft *draft, struct draft_object rule,
			  struct string_list *edits)
{
	rule.kind = SYNTAX_RULE;
	if (draft_put(draft, &rule, (struct draft_position){.first = true}) < 0)
		return fail_by_draft(draft);
	*list_push(arena, edits) =
		arena_printf(arena, "adds the rule %s/%s: %s", rule.tier, rule.name, rule.value);
	return 0;
}

/* `services` is NULL for all. Rules outside of braces can get no tier before them. */
static int deny_services(const struct path_study *study, struct policy_draft *draft,
			 const char *services, struct string_list *edits)
{
	const struct draft_entry *first = first_own_tier(draft);
	struct arena *arena = study->work.arena;
	struct draft_object rule = {.name = free_name(arena, draft, SYNTAX_RULE, "closed"),
				    .tier = UNUSED_TIER};
	int r = 0;

	if (first && !first->node)
		rule.tier = arena_strdup(arena, first->name);
	else if (!hash_table_find_name(&draft->policy->tiers_by_name, UNUSED_TIER))
		r = add_first_tier(arena, draft, UNUSED_TIER);
	if (r < 0)
		return r;
	rule.value = arena_printf(arena, "drop %s service %s log", path_clauses(study),
				  string_or(services, "any"));
	return add_first_rule(arena, draft, rule, edits);
}

/* The exception needs a tier of its own, since `pass` skips the rest of a tier. */
static int deny_all_but(const struct path_study *study, struct policy_draft *draft,
			const char *services, struct string_list *edits)
{
	struct arena *arena = study->work.arena;
	const char *tier = free_name(arena, draft, SYNTAX_TIER, UNUSED_TIER);
	const char *clauses = path_clauses(study);
	const struct draft_object rest = {.name = "closed",
					  .tier = tier,
					  .value = arena_printf(arena, "drop %s log", clauses)};
	const struct draft_object used = {
		.name = "used",
		.tier = tier,
		.value = arena_printf(arena, "pass %s service %s", clauses, services)};
	int r = add_first_tier(arena, draft, tier);

	if (r == 0)
		r = add_first_rule(arena, draft, rest, edits);
	if (r == 0)
		r = add_first_rule(arena, draft, used, edits);
	return r;
}

/* Replaces the study by one of these texts. */
static int study_again(struct path_study *study, struct report_path_arguments *arguments,
		       const struct policy_bundle *texts)
{
	const struct dfw_context context = study->context;
	struct arena *arena = study->work.arena;

	arguments->policy.bundle = arena_new(arena, struct policy_bundle, 1);
	record_copy(policy_bundle, arena, arguments->policy.bundle, texts);
	path_study_free(study);
	*study = (struct path_study){};
	return study_path(&context, arena, arguments, study);
}

/* A deleted rule may uncover another one, so each step is followed by a proof. */
static int close_unused(struct path_study *study, struct report_path_arguments *arguments,
			struct string_list *edits)
{
	_cleanup_draft_ struct policy_draft draft = {};
	struct unused_services unused = reporting_unused_services(&study->work, study->cell);
	int r;

	if (!unused.text)
		return fail_invalid("report: no service of this path is known to be unused");
	if (draft_open(&draft, arguments->policy.bundle) < 0)
		return fail_by_draft(&draft);
	r = delete_needless_rules(study, &draft, edits);
	if (r == 0 && edits->nr)
		r = study_again(study, arguments, &draft.bundle);
	if (r < 0)
		return r;
	unused = reporting_unused_services(&study->work, study->cell);
	if (!unused.text)
		return 0;
	if (unused.is_all_but && unused.items)
		r = deny_all_but(study, &draft, unused.items, edits);
	else
		r = deny_services(study, &draft, unused.items, edits);
	if (r == 0)
		r = study_again(study, arguments, &draft.bundle);
	if (r < 0)
		return r;
	unused = reporting_unused_services(&study->work, study->cell);
	if (unused.text)
		return fail_invalid("report: an earlier tier keeps %s open: close it there",
				    unused.text);
	return 0;
}

static int assert_closed(struct path_study *study, struct report_path_arguments *arguments,
			 struct string_list *edits)
{
	_cleanup_draft_ struct policy_draft draft = {};
	struct arena *arena = study->work.arena;
	const char *assertion = arena_printf(arena, "assert drop %s", path_clauses(study));

	if (study->report.cells.items[study->cell].state == CELL_OPEN)
		return fail_invalid("report: the path is open, so the assertion would be broken");
	if (is_asserted(study))
		return fail_invalid("report: the policy has this assertion already");
	if (draft_open(&draft, arguments->policy.bundle) < 0)
		return fail_by_draft(&draft);
	list_for_each (file, &draft.bundle.files) {
		const size_t length = strlen(file->text);
		const bool ends_line = !length || file->text[length - 1] == '\n';

		if (streq(file->name, draft.bundle.main))
			file->text = arena_printf(arena, "%s%s%s\n", file->text,
						  ends_line ? "" : "\n", assertion);
	}
	*list_push(arena, edits) = arena_printf(arena, "adds %s", assertion);
	return study_again(study, arguments, &draft.bundle);
}

static int run_report_path(const struct dfw_context *context, struct arena *arena,
			   const struct report_path_arguments *given, struct report_path *path)
{
	struct report_path_arguments arguments = *given;
	_cleanup_study_ struct path_study study = {};
	int r;

	if (!given->sources.nr || !given->destinations.nr ||
	    MAX(given->sources.nr, given->destinations.nr) > MAX_ENDS)
		return fail_invalid("report: each end of a path needs 1 to %d members", MAX_ENDS);
	if (given->change && !given->policy.bundle)
		return fail_invalid("report: a change needs the texts of a draft");
	r = study_path(context, arena, &arguments, &study);
	if (r == 0 && given->change && *given->change == PATH_CLOSE_UNUSED)
		r = close_unused(&study, &arguments, &path->edits);
	if (r == 0 && given->change && *given->change == PATH_ASSERT_CLOSED)
		r = assert_closed(&study, &arguments, &path->edits);
	if (r < 0)
		return r;
	describe_path(&study, path);
	if (given->change)
		path->files = arguments.policy.bundle->files;
	return 0;
}
OPERATION_RUNS(report_path, run_report_path);

const struct operation operation_report_path = {
	.name = "report-path",
	.help = "one cell of the report with its rules and flows; or close it in the given draft",
	.signature = signature_of_report_path,
	.run = stub_report_path,
};
