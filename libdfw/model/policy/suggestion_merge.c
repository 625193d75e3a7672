// SPDX-License-Identifier: GPL-2.0
/* Places suggested rules in the active policy, after its denials. The files are edited in place, so
 * that the operator's comments and layout stay. */
#include "policy/edit/part_text.h"
#include "libdfw/model/policy/suggestion_merge.h"
#include "libdfw/model/policy/followed_files.h"
#include "common/base/log.h"
#include "policy/language/text_write.h"
#include "common/base/util.h"

/* Explains by fail() why the draft of `what` could not be opened. */
static int explain(const struct policy_draft *draft, int r, const char *what)
{
	if (draft->errors.nr)
		return fail(r, "%s is not valid: line %u: %s", what, draft->errors.list[0].line,
			    draft->errors.list[0].text);
	return fail(r, "%s: %s", what, draft->refusal);
}

bool is_suggested_rest(const struct rule *rule)
{
	return (streq(rule->name, "rest") || begins_with(rule->name, "rest-")) &&
	       rule->action == DFW_ACTION_DROP && rule->log && rule->from.nr &&
	       rule_acts_as_default(rule) &&
	       (rule->applied_to.nr || begins_with(rule->tier->name, "seen"));
}

/* ---- A policy as a single file --------------------------------------------------------------- */

/* Returns the operator's groups, services and profiles. */
static struct policy own_definitions(struct arena *arena, const struct policy *policy)
{
	struct policy own = {};

	list_for_each (group, &policy->groups)
		if (!file_is_followed((*group)->place.file))
			*list_push(arena, &own.groups) = *group;
	list_for_each (service, &policy->services)
		if (!file_is_followed((*service)->place.file))
			*list_push(arena, &own.services) = *service;
	list_for_each (profile, &policy->profiles)
		if (!file_is_followed((*profile)->place.file))
			*list_push(arena, &own.profiles) = *profile;
	return own;
}

static const char *text_of_tier(struct arena *arena, struct tier *tier)
{
	return model_text(arena, &(struct policy){.tiers = {LIST_ITEMS(&tier, 1)}});
}

/* Returns the rules outside any tier as a tier. Those after an earlier suggestion get a second one,
 * so that the next suggestion can go before them. */
static const char *untiered_text(struct arena *arena, struct tier *tier)
{
	struct tier first = *tier, second = {.name = "unsegmented"};

	list_for_each (rule, &tier->rules) {
		if ((*rule)->action == DFW_ACTION_PASS)
			return text_of_tier(arena, tier);
		if (is_suggested_rest(*rule))
			first.rules.nr = (size_t)(rule - tier->rules.items) + 1;
	}
	for (size_t i = first.rules.nr; i < tier->rules.nr; i++)
		*list_push(arena, &second.rules) = tier->rules.items[i];
	return arena_printf(arena, "%s%s", text_of_tier(arena, &first),
			    second.rules.nr ? text_of_tier(arena, &second) : "");
}

/* Returns the operator's files as one text without comments. It has an include in the position of
 * each file of dfw-follow. */
static const char *flatten(struct arena *arena, const struct policy *policy)
{
	const struct policy definitions = own_definitions(arena, policy);
	const char *previous_file = NULL;
	struct policy defaults = {.assertions = policy->assertions};
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);

	fputs(model_text(arena, &definitions), out);
	list_for_each (tier, &policy->tiers) {
		const char *file = (*tier)->place.file;

		if (policy->tiers.nr == 1 && !(*tier)->node)
			fputs(untiered_text(arena, *tier), out);
		else if (!file_is_followed(file))
			fputs(text_of_tier(arena, *tier), out);
		else if (!streq(file, previous_file))
			fprintf(out, "include \"%s\"\n", file);
		previous_file = file;
	}
	memcpy(defaults.defaults, policy->defaults, sizeof(policy->defaults));
	fputs(model_text(arena, &defaults), out);
	return memory_stream_close(&stream, arena);
}

/* ---- The position ---------------------------------------------------------------------------- */

/* Whether the rule can deny a packet. Even an allow rule can: with a limit it drops the flows
 * beyond the limit, and with `server-name` it rejects QUIC. A rule with `mirror` or `inspect`
 * counts too, since it must be neither replaced nor shadowed. */
static bool rule_can_deny(const struct rule *rule)
{
	if (is_suggested_rest(rule))
		return false;
	return rule->action == DFW_ACTION_DROP || rule->action == DFW_ACTION_REJECT ||
	       rule->limit || rule->max_flows || rule->server_name || rule_steers(rule);
}

/* Whether this is the tier of the rules outside any tier. */
static bool tier_is_implicit(const struct tier *tier)
{
	return !tier->node;
}

/* Whether a packet can bypass a rule that is added to the tier. */
static bool tier_can_be_skipped(const struct tier *tier)
{
	for (size_t i = 0; i < tier->rules.nr; i++)
		if (tier->rules.items[i]->action == DFW_ACTION_PASS)
			return true;
	return tier->applied_to.nr > 0;
}

/* Whether a rule has host names, or names a trusted resolver. */
static bool uses_host_names(const struct policy *policy)
{
	for (size_t i = 0; i < policy->nr_rules; i++)
		if (policy->rules[i]->names || policy->rules[i]->resolver)
			return true;
	return false;
}

/* Whether the files can be edited in place. Rules outside any tier cannot be followed by a new
 * tier, if one is needed. */
static bool is_editable(const struct merge_plan *plan)
{
	const struct policy *policy = plan->draft.policy;

	for (size_t i = 0; i < policy->tiers.nr; i++)
		if (tier_is_implicit(policy->tiers.items[i]))
			return policy->tiers.nr == 1 && !plan->confined &&
			       !tier_can_be_skipped(policy->tiers.items[i]);
	return true;
}

static const struct syntax_node *find_include(const struct policy_draft *draft, const char *name)
{
	list_for_each (file, &draft->syntax)
		list_for_each (node, &(*file)->root.children)
			if ((*node)->kind == SYNTAX_INCLUDE && streq((*node)->included, name))
				return *node;
	return NULL;
}

/* Whether the tier has a platform's defaults, which decide all traffic of its vports. */
static bool is_platform_default(const struct tier *tier)
{
	return file_is_followed(tier->place.file) &&
	       streq(strrchr(tier->place.file, '.'), FOLLOWED_LAST);
}

/* Whether a rule in this file mirrors or inspects. */
static bool file_steers(const struct policy *policy, const char *file)
{
	for (size_t i = 0; i < policy->nr_rules; i++)
		if (rule_steers(policy->rules[i]) && streq(policy->rules[i]->place.file, file))
			return true;
	return false;
}

/* Sets the plan's position to just after the last denial or tier of another part. Returns the
 * number of rules after that position in the same tier. */
static size_t find_last_denial(struct merge_plan *plan)
{
	size_t nr_rules = 0, tier_end = 0;

	for (size_t i = 0; i < plan->draft.policy->tiers.nr; i++) {
		const struct tier *tier = plan->draft.policy->tiers.items[i];
		const bool is_foreign = file_is_followed(tier->place.file) || tier->has_part;
		size_t kept = tier->rules.nr;

		if (is_platform_default(tier) &&
		    !file_steers(plan->draft.policy, tier->place.file)) {
			if (!plan->open_end)
				plan->open_end = find_include(&plan->draft, tier->place.file);
			if (plan->open_end) {
				nr_rules += tier->rules.nr;
				continue;
			}
		}
		while (!is_foreign && kept && !rule_can_deny(tier->rules.items[kept - 1]))
			kept--;
		if (is_foreign || kept) {
			plan->open_end = NULL;
			plan->nr_tiers_before = i + 1;
			plan->nr_rules_before = nr_rules + kept;
			tier_end = nr_rules + tier->rules.nr;
		}
		nr_rules += tier->rules.nr;
	}
	return tier_end - plan->nr_rules_before;
}

static bool has_only_resolvers(const struct tier *tier)
{
	list_for_each (rule, &tier->rules)
		if (!(*rule)->resolver)
			return false;
	return tier->rules.nr > 0;
}

/* Moves the position past the tiers that only name trusted resolvers, or `rest` would hide them. */
static void skip_resolvers(struct merge_plan *plan)
{
	const struct policy *policy = plan->draft.policy;

	while (plan->nr_tiers_before < policy->tiers.nr) {
		const struct tier *tier = policy->tiers.items[plan->nr_tiers_before];

		if (file_is_followed(tier->place.file) || !has_only_resolvers(tier))
			return;
		plan->nr_tiers_before++;
		plan->nr_rules_before += tier->rules.nr;
	}
}

/* Fills in the plan's position. */
static void choose_position(struct merge_plan *plan)
{
	const struct policy *policy = plan->draft.policy;
	const size_t rest_of_tier = find_last_denial(plan);
	const bool replaces_all_rules = plan->all_vports && !plan->nr_rules_before;

	plan->nr_rules_fixed = plan->nr_rules_before;
	for (size_t i = 0; i < plan->nr_tiers_before; i++)
		if (is_platform_default(policy->tiers.items[i]))
			plan->hidden_by = policy->tiers.items[i]->place.file;
	if (policy->tiers.nr && tier_is_implicit(policy->tiers.items[0]) && !replaces_all_rules) {
		plan->untiered = plan->joins_tier = true;
		plan->nr_tiers_before = 1;
		return;
	}
	if (plan->all_vports)
		return;
	if (!rest_of_tier) {
		skip_resolvers(plan);
		return;
	}
	if (plan->confined || tier_can_be_skipped(policy->tiers.items[plan->nr_tiers_before - 1]))
		plan->nr_rules_before += rest_of_tier;
	else
		plan->joins_tier = true;
}

/* Opens the plan's draft. */
static int load_plan(struct merge_plan *plan, const struct policy_bundle *bundle)
{
	int r;

	merge_plan_free(plan);
	r = draft_open(&plan->draft, bundle);
	if (r < 0)
		return explain(&plan->draft, r, "the policy");
	return 0;
}

/* Includes the followers' files in the main file, so that suggested rules can stand after them. */
static struct policy_bundle with_includes(struct arena *arena, const struct policy_bundle *active)
{
	struct policy_bundle bundle = bundle_without_followed(arena, active);

	list_for_each (file, &active->files)
		if (file_is_followed(file->name))
			*list_push(arena, &bundle.files) = *file;
	list_for_each (file, &bundle.files)
		if (file->text == bundle_text(&bundle, bundle_path(arena, NULL, bundle.main)))
			file->text = bundle_main_with_includes(arena, &bundle, "");
	return bundle;
}

int merge_plan_make(const struct policy_bundle *active, bool all_vports, struct merge_plan *plan)
{
	_cleanup_arena_ struct arena arena = {};
	const struct policy_bundle bundle = with_includes(&arena, active);
	int r = load_plan(plan, &bundle);

	if (r < 0)
		return r;
	plan->confined = uses_host_names(plan->draft.policy);
	if (!is_editable(plan)) {
		struct policy_bundle flat =
			bundle_of_text(&arena, "policy.dfw", flatten(&arena, plan->draft.policy));

		list_for_each (file, &active->files)
			if (file_is_followed(file->name))
				*list_push(&arena, &flat.files) = *file;
		r = load_plan(plan, &flat);
		if (r < 0)
			return r;
	}
	plan->all_vports = all_vports;
	choose_position(plan);
	return 0;
}

void merge_plan_free(struct merge_plan *plan)
{
	draft_free(&plan->draft);
}

/* Returns a member of an `applied-to` as the plan's `selection` would have it. */
static const char *selector_text(struct arena *arena, const struct operand *operand)
{
	if (operand->kind == OPERAND_VPORT && !operand->negated)
		return arena_printf(arena, "vport \"%s\"", operand->pattern);
	return model_operand_text(arena, operand);
}

/* Whether this `applied-to` is that of the suggestion. */
static bool is_selection(const struct merge_plan *plan, const struct operand_list *applied_to)
{
	_cleanup_arena_ struct arena arena = {};

	if (!applied_to->nr || applied_to->nr != plan->selection.nr)
		return false;
	for (size_t i = 0; i < applied_to->nr; i++)
		if (!streq(selector_text(&arena, &applied_to->items[i]), plan->selection.items[i]))
			return false;
	return true;
}

/* Whether an earlier suggestion has made the tier to keep other vports open, and the new rules
 * come before it. */
static bool is_unsegmented(const struct merge_plan *plan, const struct tier *tier)
{
	list_for_each (operand, &tier->applied_to)
		if (operand->negated)
			return false;
	return begins_with(tier->name, "unsegmented") && tier->applied_to.nr && !tier->delegated &&
	       tier->index >= plan->nr_tiers_before && !file_is_followed(tier->place.file);
}

static struct string_list others_than_selection(struct arena *arena, const struct merge_plan *plan,
						const struct tier *tier)
{
	struct string_list others = {};

	list_for_each (operand, &tier->applied_to) {
		const char *text = selector_text(arena, operand);

		if (!string_list_has(&plan->selection, text))
			*list_push(arena, &others) = text;
	}
	return others;
}

/* Whether the tier keeps only the selection open, and so becomes needless. */
static bool is_segmented_now(const struct merge_plan *plan, const struct tier *tier)
{
	_cleanup_arena_ struct arena arena = {};

	return is_unsegmented(plan, tier) && !others_than_selection(&arena, plan, tier).nr;
}

bool merge_keeps_rule(const struct merge_plan *plan, const struct rule *rule)
{
	if (rule->order < plan->nr_rules_fixed || rule->resolver ||
	    file_is_followed(rule->tier->place.file))
		return true;
	return !plan->all_vports && !is_selection(plan, &rule->applied_to) &&
	       !is_selection(plan, &rule->tier->applied_to) && !is_segmented_now(plan, rule->tier);
}

bool merge_keeps_tier(const struct merge_plan *plan, size_t index)
{
	const struct tier *tier = plan->draft.policy->tiers.items[index];

	if (index < plan->nr_tiers_before || file_is_followed(tier->place.file))
		return true;
	if (is_segmented_now(plan, tier))
		return false;
	if (!plan->all_vports && !is_selection(plan, &tier->applied_to))
		return true;
	for (size_t i = 0; i < tier->rules.nr; i++)
		if (tier->rules.items[i]->resolver)
			return true;
	if (!tier->delegated && tier->rules.nr &&
	    is_suggested_rest(tier->rules.items[tier->rules.nr - 1]) &&
	    begins_with(tier->name, "seen"))
		return false;
	/* Another tier with applied-to stays even if it is empty, since it may define an editor's
	 * scope. */
	for (size_t i = 0; i < tier->applied_to.nr; i++)
		if (tier->applied_to.items[i].kind != OPERAND_ANY_VPORT)
			return true;
	return false;
}

/* ---- Editing the texts ----------------------------------------------------------------------- */

/* Takes the selection out of the tier that has kept it open. */
static void narrow_unsegmented(struct splices *splices, const struct merge_plan *plan,
			       const struct tier *tier)
{
	const struct string_list others = others_than_selection(&splices->arena, plan, tier);

	if (others.nr < tier->applied_to.nr)
		splice_span(splices, tier->node->file, tier->node->value,
			    strings_joined(&splices->arena, &others, ",\n\t\t"));
}

/* Removes the rules and tiers that the suggestion replaces. */
static void remove_replaced(struct splices *splices, const struct merge_plan *plan)
{
	for (size_t i = 0; i < plan->draft.policy->tiers.nr; i++) {
		const struct tier *tier = plan->draft.policy->tiers.items[i];

		if (file_is_followed(tier->place.file))
			continue;
		if (!merge_keeps_tier(plan, i) && !tier_is_implicit(tier)) {
			splice_delete_with_comments(splices, tier->node);
			continue;
		}
		if (is_unsegmented(plan, tier))
			narrow_unsegmented(splices, plan, tier);
		list_for_each (rule, &tier->rules)
			if (!merge_keeps_rule(plan, *rule))
				splice_delete_with_comments(splices, (*rule)->node);
	}
}

/* Turns each `default allow` into `default drop log`. */
static void close_defaults(struct splices *splices, const struct policy *policy)
{
	const struct syntax_node *previous = NULL;

	for (int i = 0; i < DFW_DIRECTIONS; i++) {
		const struct syntax_node *node = policy->defaults[i].node;

		/* One statement can set both directions. */
		if (node && node != previous && policy->defaults[i].action == DFW_ACTION_ALLOW)
			splice_span(splices, node->file, node->value, "drop log");
		previous = node;
	}
}

/* Returns the end of the file, or the start of the defaults that it ends with. */
static struct insertion_point end_of_rules(const struct syntax_file *file)
{
	const struct syntax_nodes *statements = &file->root.children;
	struct insertion_point point = {INSERT_AT_END_OF, &file->root};

	for (size_t n = statements->nr; n && statements->items[n - 1]->kind == SYNTAX_DEFAULT; n--)
		point = (struct insertion_point){INSERT_BEFORE, statements->items[n - 1]};
	return point;
}

/* Inserts whole lines, after an empty one. */
static void insert_paragraph(struct splices *splices, struct insertion_point point,
			     enum syntax_kind kind, const char *lines)
{
	if (*lines)
		splice_insert(splices, point, kind, arena_printf(&splices->arena, "\n%s", lines));
}

/* Returns the first rule that stays after the suggested ones, or NULL. */
static const struct rule *next_kept_rule(const struct merge_plan *plan)
{
	const struct policy *policy = plan->draft.policy;

	for (size_t i = plan->nr_rules_before; i < policy->nr_rules; i++)
		if (merge_keeps_rule(plan, policy->rules[i]))
			return policy->rules[i];
	return NULL;
}

static void insert_suggestion(struct splices *splices, const struct merge_plan *plan,
			      const struct suggested_texts *texts)
{
	const struct insertion_point end = end_of_rules(plan->draft.syntax.items[0]);
	struct insertion_point for_groups = end, for_rules = end;
	const struct rule *next = NULL;

	if (plan->open_end)
		for_groups = for_rules = (struct insertion_point){INSERT_BEFORE, plan->open_end};
	if (!plan->all_vports)
		next = next_kept_rule(plan);
	if (next && !file_is_followed(next->tier->place.file)) {
		for_groups = for_rules = (struct insertion_point){INSERT_BEFORE, next->node};
		if (!plan->untiered)
			for_groups.anchor = next->tier->node;
		if (!plan->joins_tier)
			for_rules = for_groups;
	}
	if (plan->joins_tier && !plan->untiered) {
		const struct tier *joined =
			plan->draft.policy->tiers.items[plan->nr_tiers_before - 1];

		for_groups = (struct insertion_point){INSERT_BEFORE, joined->node};
		if (!next || next->tier != joined)
			for_rules = (struct insertion_point){INSERT_AT_END_OF, joined->node};
	}
	insert_paragraph(splices, for_groups, SYNTAX_GROUP, texts->groups);
	insert_paragraph(splices, for_rules, SYNTAX_RULE, texts->rules);
	insert_paragraph(splices, end, SYNTAX_RULE, texts->last);
}

int merge_splices(struct arena *arena, const struct merge_plan *plan, struct splices *splices,
		  struct merged_policy *merged)
{
	_cleanup_draft_ struct policy_draft result = {};
	const struct policy_bundle bundle = draft_spliced(&plan->draft, splices);
	const char *followed;
	int r;

	followed = draft_changed_followed(&plan->draft, &bundle);
	if (followed)
		return fail(-EINVAL, FOLLOWED_NO_EDIT, followed);
	r = draft_open(&result, &bundle);
	if (r < 0)
		return explain(&result, r, "the policy with the suggested rules");
	record_copy(policy_bundle, arena, &merged->bundle, &bundle);
	if (bundle_of_operator(arena, &bundle).files.nr - bundle_nr_followed(&bundle) == 1)
		merged->text = draft_inline_parts(arena, &result).files.items[0].text;
	else
		merged->text = flatten(arena, result.policy);
	return 0;
}

int merge_suggestion(struct arena *arena, const struct merge_plan *plan,
		     const struct suggested_texts *texts, struct merged_policy *merged)
{
	_cleanup_splices_ struct splices splices = {};

	remove_replaced(&splices, plan);
	close_defaults(&splices, plan->draft.policy);
	insert_suggestion(&splices, plan, texts);
	return merge_splices(arena, plan, &splices, merged);
}

/* ---- Missing rules --------------------------------------------------------------------------- */

static bool is_operators_tier(const struct tier *tier)
{
	return !file_is_followed(tier->place.file) && !tier->has_part && !tier->delegated &&
	       !streq(tier->name, POLICY_FIRST_TIER);
}

bool merge_can_precede(const struct rule *denial)
{
	if (is_platform_default(denial->tier))
		return true;
	return is_operators_tier(denial->tier) && denial->node;
}

const struct rule *merge_place_of(const struct merge_plan *plan, const struct rule *denial)
{
	const struct policy *policy = plan->draft.policy;

	if (!denial || !is_platform_default(denial->tier))
		return denial;
	for (size_t i = 0; i < policy->nr_rules; i++)
		if (streq(policy->rules[i]->place.file, denial->place.file))
			return policy->rules[i];
	return denial;
}

/* Whether a rule at the tier's end sees all packets that no earlier rule has decided. If the policy
 * uses host names, the tier must be confined, or a DNS rule would name a trusted resolver. */
static bool takes_last_rules(const struct merge_plan *plan, const struct tier *tier)
{
	const struct operand_list *scope = &tier->applied_to;

	if (!is_operators_tier(tier))
		return false;
	list_for_each (rule, &tier->rules)
		if ((*rule)->action == DFW_ACTION_PASS)
			return false;
	if (!scope->nr)
		return !plan->confined;
	return scope->nr == 1 && scope->items[0].kind == OPERAND_ANY_VPORT &&
	       !scope->items[0].negated;
}

/* Inserts rules after all others; or before the platform's defaults, if these have `denial`. */
static void insert_last_rules(struct splices *splices, const struct merge_plan *plan,
			      const struct rule *denial, const char *new_tier,
			      const struct string_list *rules)
{
	const struct policy *policy = plan->draft.policy;
	const size_t nr_tiers = denial ? denial->tier->index : policy->tiers.nr;
	const struct tier *last = nr_tiers ? policy->tiers.items[nr_tiers - 1] : NULL;
	struct insertion_point point = end_of_rules(plan->draft.syntax.items[0]);
	const struct syntax_node *include = NULL;
	struct arena *arena = &splices->arena;

	if (last && takes_last_rules(plan, last)) {
		if (!tier_is_implicit(last))
			point = (struct insertion_point){INSERT_AT_END_OF, last->node};
		list_for_each (rule, rules)
			splice_insert(splices, point, SYNTAX_RULE, *rule);
		return;
	}
	if (denial)
		include = find_include(&plan->draft, denial->tier->place.file);
	if (include)
		point = (struct insertion_point){INSERT_BEFORE, include};
	insert_paragraph(splices, point, SYNTAX_TIER,
			 arena_printf(arena, "tier %s%s {\n\t%s\n}\n", new_tier,
				      plan->confined ? " applied-to any-vport" : "",
				      strings_joined(arena, rules, "\n\t")));
}

/* Returns the place after the main file's last group, or else its start. Groups of most vports
 * stay last, since the flow history shows each vport under the first group that contains it. */
static struct insertion_point end_of_groups(const struct policy *policy,
					    const struct syntax_file *file)
{
	const struct syntax_node *last = NULL;

	list_for_each (item, &policy->groups) {
		const struct group *group = *item;
		const bool is_wide =
			group->has_vports && (group->is_unspecific || group->excepts_vports);

		if (group->node && group->node->file == file && !is_wide)
			last = group->node;
	}
	list_for_each (statement, &file->root.children)
		if (!last || (*statement)->span.begin > last->span.begin)
			return (struct insertion_point){INSERT_BEFORE, *statement};
	return (struct insertion_point){INSERT_AT_END_OF, &file->root};
}

/* Inserts all rules that go before this denial, which may be NULL. */
static void insert_rules_before(struct splices *splices, const struct merge_plan *plan,
				const struct policy_additions *additions, const struct rule *denial)
{
	const char *tier = additions->tier;
	struct string_list rules = {};

	list_for_each (rule, &additions->rules)
		if (rule->denial == denial)
			*list_push(&splices->arena, &rules) = rule->text;
	if (!rules.nr)
		return;
	if (denial && !is_platform_default(denial->tier)) {
		list_for_each (rule, &rules)
			splice_insert(splices,
				      (struct insertion_point){INSERT_BEFORE, denial->node},
				      SYNTAX_RULE, *rule);
		return;
	}
	if (denial)
		tier = arena_printf(&splices->arena, "%s-%.40s", tier, denial->tier->name);
	insert_last_rules(splices, plan, denial, tier, &rules);
}

int merge_additions(struct arena *arena, const struct merge_plan *plan,
		    const struct policy_additions *additions, struct merged_policy *merged)
{
	const struct syntax_file *main_file = plan->draft.syntax.items[0];
	const struct policy *policy = plan->draft.policy;
	_cleanup_splices_ struct splices splices = {};

	insert_paragraph(&splices, end_of_groups(policy, main_file), SYNTAX_GROUP,
			 additions->groups);
	for (size_t i = 0; i < policy->nr_rules; i++)
		if (rule_denies(policy->rules[i]) || is_platform_default(policy->rules[i]->tier))
			insert_rules_before(&splices, plan, additions, policy->rules[i]);
	insert_rules_before(&splices, plan, additions, NULL);
	list_for_each (assertion, &additions->assertions)
		splice_insert(&splices, end_of_rules(main_file), SYNTAX_ASSERTION, *assertion);
	return merge_splices(arena, plan, &splices, merged);
}
