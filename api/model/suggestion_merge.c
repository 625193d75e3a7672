// SPDX-License-Identifier: GPL-2.0
/* Places suggested rules in the active policy, after its denials. The files are edited in place, so
 * that the operator's comments and layout stay. */
#include <ctype.h>

#include "followed_files.h"
#include "json.h"
#include "log.h"
#include "policy/language/model.h"
#include "rule_edit.h"
#include "suggestion_merge.h"

/* Parses a bundle. `what` names it in the error. */
static int parse_or_explain(const json_t *bundle, const char *what, struct policy **policy)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	int r = bundle_parse_texts(bundle, policy, &errors);

	if (r < 0 && errors.nr)
		return fail(-EINVAL, "%s is not valid: %s", what, errors.list[0].text);
	return r;
}

/* ---- A policy as a single file --------------------------------------------------------------- */

/* Writes a model, which may hold only a part of a policy. Returns 0 or -ENOMEM. */
static int write_model(FILE *out, const struct policy *part)
{
	_cleanup_free_ char *text = NULL;
	int r = policy_to_text(part, &text);

	if (r == 0)
		fputs(text, out);
	return r;
}

/* Removes the definitions of dfw-follow from a list of groups, services or profiles. */
#define REMOVE_FOLLOWED(list)                                               \
	do {                                                                \
		size_t kept = 0;                                            \
                                                                            \
		for (size_t n = 0; n < (list).nr; n++)                      \
			if (!file_is_followed((list).items[n]->place.file)) \
				(list).items[kept++] = (list).items[n];     \
		(list).nr = kept;                                           \
	} while (0)

/* Writes the operator's tiers, and an include in the position of each file of dfw-follow. */
static int write_tiers_and_includes(FILE *out, struct tier **tiers, size_t nr)
{
	const char *previous_file = "";
	int r = 0;

	for (size_t i = 0; i < nr && r == 0; i++) {
		const char *file = tiers[i]->place.file;

		if (!file_is_followed(file))
			r = write_model(out,
					&(struct policy){.tiers = {.items = &tiers[i], .nr = 1}});
		else if (strcmp(file, previous_file) != 0)
			fprintf(out, "include \"%s\"\n", file);
		previous_file = file;
	}
	return r;
}

/* Returns the operator's files of a valid bundle as one string in the text form, without comments.
 * NULL: no memory. */
static json_t *flatten(const json_t *bundle)
{
	_cleanup_policy_ struct policy *policy = NULL;
	_cleanup_free_ char *text = NULL;
	struct policy defaults = {};
	size_t bytes, nr_tiers;
	_cleanup_fclose_ FILE *out = open_memstream(&text, &bytes);

	if (!out || parse_or_explain(bundle, "the policy", &policy) < 0)
		return NULL;
	REMOVE_FOLLOWED(policy->groups);
	REMOVE_FOLLOWED(policy->services);
	REMOVE_FOLLOWED(policy->profiles);
	nr_tiers = policy->tiers.nr;
	policy->tiers.nr = 0;
	memcpy(defaults.defaults, policy->defaults, sizeof(policy->defaults));
	memset(policy->defaults, 0, sizeof(policy->defaults));
	if (write_model(out, policy) < 0 ||
	    write_tiers_and_includes(out, policy->tiers.items, nr_tiers) < 0 ||
	    write_model(out, &defaults) < 0 || fflush(out) != 0)
		return NULL;
	return json_string(text);
}

/* ---- The position ---------------------------------------------------------------------------- */

/* An allow with a limit drops the flows beyond it, and one with `server-name` rejects QUIC. */
static bool rule_can_deny(const struct rule *rule)
{
	return rule->action == DFW_ACTION_DROP || rule->action == DFW_ACTION_REJECT ||
	       rule->limit || rule->max_flows || rule->server_name;
}

/* Whether this is the tier of the rules outside any tier. It has the place of its first rule. */
static bool tier_is_implicit(const struct tier *tier)
{
	return tier->rules.nr && tier->place.line &&
	       tier->place.line == tier->rules.items[0]->place.line &&
	       tier->place.column == tier->rules.items[0]->place.column;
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

/* Whether the files can be edited in place. JSON cannot hold the suggestion's comments, and rules
 * outside any tier cannot be followed by a new tier, if one is needed. */
static bool is_editable(const struct merge_plan *plan)
{
	const struct policy *policy = plan->policy;
	const json_t *file;
	size_t i;

	json_array_foreach (json_object_get(plan->bundle, "files"), i, file) {
		const char *start = text_at(json_text_or(file, "text", ""),
					    &(struct place){.line = 1, .column = 1});

		if (start[strspn(start, BLANKS "\n")] == '{' &&
		    !file_is_followed(json_text(file, "name")))
			return false;
	}
	for (i = 0; i < policy->tiers.nr; i++)
		if (tier_is_implicit(policy->tiers.items[i]))
			return policy->tiers.nr == 1 && !plan->confined &&
			       !tier_can_be_skipped(policy->tiers.items[i]);
	return true;
}

/* Sets the plan's position to just after the last denial or tier of dfw-follow. Returns the number
 * of rules after that position in the same tier. */
static size_t find_last_denial(struct merge_plan *plan)
{
	size_t nr_rules = 0, tier_end = 0;

	for (size_t i = 0; i < plan->policy->tiers.nr; i++) {
		const struct tier *tier = plan->policy->tiers.items[i];
		const bool followed = file_is_followed(tier->place.file);
		size_t kept = tier->rules.nr;

		while (!followed && kept && !rule_can_deny(tier->rules.items[kept - 1]))
			kept--;
		if (followed || kept) {
			plan->nr_tiers_before = i + 1;
			plan->nr_rules_before = nr_rules + kept;
			tier_end = nr_rules + tier->rules.nr;
		}
		nr_rules += tier->rules.nr;
	}
	return tier_end - plan->nr_rules_before;
}

/* Fills in the plan's position. */
static void choose_position(struct merge_plan *plan)
{
	const struct policy *policy = plan->policy;
	const size_t rest_of_tier = find_last_denial(plan);
	const bool replaces_all_rules = plan->all_vports && !plan->nr_rules_before;

	if (policy->tiers.nr && tier_is_implicit(policy->tiers.items[0]) && !replaces_all_rules) {
		plan->untiered = plan->joins_tier = true;
		plan->nr_tiers_before = 1;
		return;
	}
	if (plan->all_vports || !rest_of_tier)
		return;
	if (plan->confined || tier_can_be_skipped(policy->tiers.items[plan->nr_tiers_before - 1]))
		plan->nr_rules_before += rest_of_tier;
	else
		plan->joins_tier = true;
}

/* Gives the plan the operator's files of `own`, and those of dfw-follow in `active`. */
static int load_plan(struct merge_plan *plan, const json_t *own, const json_t *active)
{
	merge_plan_free(plan);
	plan->bundle = bundle_with_followed(own, active);
	if (!plan->bundle)
		return -ENOMEM;
	return parse_or_explain(plan->bundle, "the active policy", &plan->policy);
}

int merge_plan_make(const json_t *active, bool all_vports, struct merge_plan *plan)
{
	int r = load_plan(plan, active, active);

	if (r < 0)
		return r;
	plan->confined = uses_host_names(plan->policy);
	if (!is_editable(plan)) {
		_cleanup_json_ json_t *flat = bundle_of_text("policy.dfw", flatten(active));

		if (!flat)
			return -ENOMEM;
		r = load_plan(plan, flat, active);
		if (r < 0)
			return r;
	}
	plan->all_vports = all_vports;
	choose_position(plan);
	return 0;
}

void merge_plan_free(struct merge_plan *plan)
{
	json_decref(TAKE_PTR(plan->bundle));
	policy_free(TAKE_PTR(plan->policy));
}

bool merge_keeps_tier(const struct merge_plan *plan, size_t index)
{
	const struct tier *tier = plan->policy->tiers.items[index];

	if (!plan->all_vports || index < plan->nr_tiers_before)
		return true;
	for (size_t i = 0; i < tier->rules.nr; i++)
		if (tier->rules.items[i]->resolver)
			return true;
	/* A tier for some vports stays even without rules: it may be the scope of an editor. */
	for (size_t i = 0; i < tier->applied_to.nr; i++)
		if (tier->applied_to.items[i].kind != OPERAND_ANY_VPORT)
			return true;
	return false;
}

/* ---- Editing a file -------------------------------------------------------------------------- */

/* Replaces the bytes from `from` to before `to`. */
struct text_edit {
	const char *from, *to, *with;
	size_t order; /* among insertions at one position */
};

/* The edits of one file. They are applied together, since the model's places refer to the original
 * text. */
struct file_editor {
	const char *name; /* as bundle_resolve() gives it */
	const char *text;
	struct text_edit *edits;
	size_t nr, capacity;
	bool no_memory;
};

/* Frees the list of edits. */
static void file_editor_free(struct file_editor *file)
{
	free(file->edits);
}

/* Records an edit. Edits must not overlap. */
static void replace_bytes(struct file_editor *file, const char *from, const char *to,
			  const char *with)
{
	if (ARRAY_GROW(&file->edits, file->nr, &file->capacity, 16) < 0) {
		file->no_memory = true;
		return;
	}
	file->edits[file->nr] = (struct text_edit){from, to, with, file->nr};
	file->nr++;
}

/* Inserts whole lines. The newline before them ends a statement or comment at that position. */
static void insert_lines(struct file_editor *file, const char *at, const char *lines)
{
	const bool after_empty_line = at - file->text >= 2 && strncmp(at - 2, "\n\n", 2) == 0;
	const bool after_insertion = file->nr && file->edits[file->nr - 1].from == at;

	if (!lines[0])
		return;
	if (!after_empty_line || after_insertion)
		replace_bytes(file, at, at, "\n");
	replace_bytes(file, at, at, lines);
}

/* Whether the place is in this file. */
static bool file_has(const struct file_editor *file, const struct place *place)
{
	return strcmp(place->file, file->name) == 0;
}

/* Steps back over blanks. */
static const char *before_blanks(const char *text, const char *at)
{
	while (at > text && strchr(BLANKS, at[-1]))
		at--;
	return at;
}

/* Returns the start of the statement at `at`, with its indentation and the comment above it. */
static const char *statement_start(const char *text, const char *at)
{
	at = before_blanks(text, at);
	if (at > text && at[-1] == '\n')
		return comment_above(text, at);
	return at;
}

/* Like statement_start(), for a rule. */
static const char *rule_start(const char *text, const struct rule *rule)
{
	return statement_start(text, text_at(text, &rule->place));
}

/* Like statement_start(), for a tier. A tier's place is that of its name, after the keyword. */
static const char *tier_start(const char *text, const struct tier *tier)
{
	const char *at = before_blanks(text, text_at(text, &tier->place));

	while (at > text && isalpha((unsigned char)at[-1]))
		at--;
	return statement_start(text, at);
}

/* Removes a statement, and its newline if it has its lines to itself. */
static void remove_statement(struct file_editor *file, const char *from, const char *to)
{
	const bool begins_line = from == file->text || from[-1] == '\n';

	if (begins_line && *to == '\n')
		to++;
	replace_bytes(file, from, to, "");
}

/* Removes the rules and tiers that a suggestion for all vports replaces. */
static void remove_replaced(struct file_editor *file, const struct merge_plan *plan)
{
	size_t nr_rules = 0;

	for (size_t i = 0; i < plan->policy->tiers.nr; i++) {
		const struct tier *tier = plan->policy->tiers.items[i];
		const bool whole_tier = !merge_keeps_tier(plan, i) && !tier_is_implicit(tier);

		if (whole_tier && file_has(file, &tier->place)) {
			const char *start = tier_start(file->text, tier);

			remove_statement(file, start, find_in_code(start, '}') + 1);
		}
		for (size_t k = 0; k < tier->rules.nr; k++, nr_rules++) {
			const struct rule *rule = tier->rules.items[k];
			const bool replaced = nr_rules >= plan->nr_rules_before && !rule->resolver;

			if (!whole_tier && replaced && file_has(file, &rule->place))
				remove_statement(file, rule_start(file->text, rule),
						 text_at(file->text, &rule->end));
		}
	}
}

/* Turns each `default allow` into `default drop log`. */
static void close_defaults(struct file_editor *file, const struct policy *policy)
{
	const char *previous = NULL;

	for (int i = 0; i < DFW_DIRECTIONS; i++) {
		const struct default_rule *rule = &policy->defaults[i];
		const char *action;

		if (!rule->given || rule->action != DFW_ACTION_ALLOW ||
		    !file_has(file, &rule->place))
			continue;
		action = strstr(text_at(file->text, &rule->place), "allow");
		/* One statement can set both directions. */
		if (action != previous)
			replace_bytes(file, action, action + strlen("allow"),
				      rule->log ? "drop" : "drop log");
		previous = action;
	}
}

/* Returns the end of the text, or the start of the lines with defaults that it ends with. */
static const char *end_of_rules(const char *text)
{
	const char *end = text + strlen(text);

	while (end > text) {
		const char *newline = memrchr(text, '\n', (size_t)(end - 1 - text));
		const char *line = newline ? newline + 1 : text;

		if (strncmp(line, "default ", strlen("default ")) != 0 ||
		    memchr(line, ';', (size_t)(end - line)))
			break;
		end = comment_above(text, line);
	}
	return end;
}

/* Inserts the parts of the suggestion that belong into this file. */
static void insert_suggestion(struct file_editor *file, bool is_main, const struct merge_plan *plan,
			      const struct suggested_texts *texts)
{
	const struct policy *policy = plan->policy;
	const bool before_rules = !plan->all_vports && plan->nr_rules_before < policy->nr_rules;
	const struct rule *next = before_rules ? policy->rules[plan->nr_rules_before] : NULL;
	const char *end = end_of_rules(file->text);

	if (next && file_has(file, &next->place)) {
		const char *rule = rule_start(file->text, next);
		const char *tier = plan->untiered ? rule : tier_start(file->text, next->tier);

		insert_lines(file, tier, texts->groups);
		insert_lines(file, plan->joins_tier ? rule : tier, texts->rules);
	}
	if (!next && is_main) {
		insert_lines(file, end, texts->groups);
		insert_lines(file, end, texts->rules);
	}
	if (is_main)
		insert_lines(file, end, texts->last);
}

/* Orders edits by their position, for qsort(). */
static int compare_edits(const void *left, const void *right)
{
	const struct text_edit *a = left, *b = right;

	if (a->from != b->from) {
		if (a->from < b->from)
			return -1;
		return 1;
	}
	if (a->order < b->order)
		return -1;
	return 1;
}

/* Returns the edited text as a string. NULL: no memory. */
static json_t *apply_edits(struct file_editor *file)
{
	_cleanup_free_ char *text = NULL;
	const char *at = file->text;
	size_t bytes;
	_cleanup_fclose_ FILE *out = open_memstream(&text, &bytes);

	if (!out || file->no_memory)
		return NULL;
	if (file->nr)
		qsort(file->edits, file->nr, sizeof(*file->edits), compare_edits);
	for (size_t i = 0; i < file->nr; i++) {
		const struct text_edit *edit = &file->edits[i];

		if (edit->from > at)
			fwrite(at, 1, (size_t)(edit->from - at), out);
		fputs(edit->with, out);
		at = edit->to;
	}
	fputs(at, out);
	if (fflush(out) != 0)
		return NULL;
	return json_string(text);
}

/* Edits a copy of one of the plan's files, {"name", "text"}. Returns 0 or -ENOMEM. */
static int merge_into_file(json_t *copy, const struct merge_plan *plan,
			   const struct suggested_texts *texts)
{
	_cleanup_free_ char *name = bundle_resolve(NULL, json_text_or(copy, "name", ""));
	_cleanup_free_ char *main_name = bundle_resolve(NULL, json_text(plan->bundle, "main"));
	_cleanup_(file_editor_free) struct file_editor file = {.name = name,
							       .text = json_text(copy, "text")};

	if (!name || !main_name)
		return -ENOMEM;
	/* If several files have one name, the parser has read only the first. */
	if (!json_equal(json_object_get(copy, "text"),
			bundle_text(json_object_get(plan->bundle, "files"), name)))
		return 0;
	if (plan->all_vports)
		remove_replaced(&file, plan);
	close_defaults(&file, plan->policy);
	insert_suggestion(&file, strcmp(name, main_name) == 0, plan, texts);
	if (json_object_set_new(copy, "text", apply_edits(&file)) < 0)
		return -ENOMEM;
	return 0;
}

int merge_suggestion(const struct merge_plan *plan, const struct suggested_texts *texts,
		     json_t **merged)
{
	_cleanup_json_ json_t *bundle = json_deep_copy(plan->bundle);
	_cleanup_policy_ struct policy *policy = NULL;
	json_t *files = json_object_get(bundle, "files"), *file, *text;
	size_t i;
	int r;

	if (!bundle)
		return -ENOMEM;
	json_array_foreach (files, i, file) {
		r = merge_into_file(file, plan, texts);
		if (r < 0)
			return r;
	}
	r = bundle_fix_followed_order(bundle);
	if (r < 0)
		return r;
	r = bundle_check_followed(bundle, plan->bundle);
	if (r < 0)
		return r;
	r = parse_or_explain(bundle, "the policy with the suggested rules", &policy);
	if (r < 0)
		return r;
	if (json_array_size(files) - bundle_nr_followed(bundle) == 1)
		text = json_incref(file_to_change(bundle, json_text(bundle, "main")));
	else
		text = flatten(bundle);
	if (json_object_set_new(bundle, "text", text) < 0)
		return -ENOMEM;
	*merged = TAKE_PTR(bundle);
	return 0;
}
