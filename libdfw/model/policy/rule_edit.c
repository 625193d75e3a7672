// SPDX-License-Identifier: GPL-2.0
/* Adds or removes a rule that is given on the command line: chooses its name and its tier, or finds
 * it by its name or its words. */
#include "libdfw/model/policy/rule_edit.h"
#include "policy/followed.h"
#include "policy/language/text_write.h"
#include "policy/language/words.h"
#include "common/base/util.h"

#define BLANKS " \t\r"
#define ORIGIN "rule" /* the file name in errors of the given rule */

/* ---- Finding rules --------------------------------------------------------------------------- */

/* A member that is NULL matches all rules. */
struct rule_query {
	const char *tier, *name;
	const char *text; /* the rule's canonical text, from model_rule_text() */
};

/* Counts the rules that match. *found is one of them. */
static size_t match_rules(const struct policy_draft *draft, struct rule_query query,
			  const struct rule **found)
{
	_cleanup_arena_ struct arena arena = {};
	size_t nr = 0;

	for (size_t i = 0; i < draft->policy->nr_rules; i++) {
		const struct draft_entry *entry = &draft->entries[SYNTAX_RULE].items[i];
		const struct rule *rule = draft->policy->rules[i];

		if (query.tier && !streq(entry->tier, query.tier))
			continue;
		if (query.name && !draft_entry_is_named(entry, query.name))
			continue;
		if (query.text && !streq(model_rule_text(&arena, rule), query.text))
			continue;
		*found = rule;
		nr++;
	}
	return nr;
}

/* Returns the only rule that matches. Otherwise returns NULL, with an error message in
 * draft->refusal. */
static const struct rule *match_one_rule(struct policy_draft *draft, struct rule_query query)
{
	const char *wanted = string_or(query.text, query.name);
	const struct rule *rule = NULL;
	const size_t nr = match_rules(draft, query, &rule);

	if (nr == 1)
		return rule;
	if (rule)
		draft_refuse(draft, -EINVAL, "%zu rules are '%s': name one, such as %s/%s", nr,
			     wanted, rule->tier->name, rule->name);
	else if (query.tier)
		draft_refuse(draft, -EINVAL, "tier %s has no rule '%s'", query.tier, wanted);
	else
		draft_refuse(draft, -EINVAL, "the policy has no rule '%s'", wanted);
	return NULL;
}

static bool has_rule_named(const struct policy_draft *draft, const char *tier, const char *name)
{
	const struct rule *rule;

	return match_rules(draft, (struct rule_query){.tier = tier, .name = name}, &rule) > 0;
}

/* ---- The given rule -------------------------------------------------------------------------- */

struct given_rule {
	struct draft_object object; /* its name is NULL if it was given none */
	const char *text;	    /* the rule's canonical text, from model_rule_text() */
	/* where the rule's body starts in the argument, for the columns of errors */
	int value_offset;
};

/* Corrects the columns of the errors in the given rule. */
static void shift_errors(struct policy_errors *errors, int columns)
{
	for (size_t i = 0; i < errors->nr; i++) {
		struct policy_error *error = &errors->list[i];

		if (streq(error->file, ORIGIN) && error->line == 1)
			error->column = (unsigned int)MAX((int)error->column + columns, 1);
	}
}

static int parse_given(struct arena *arena, struct policy_draft *draft, const char *argument,
		       struct given_rule *given)
{
	const bool has_name = argument[strcspn(argument, BLANKS ":")] == ':';
	const char *label = has_name ? "" : "unnamed: ";
	_cleanup_policy_ struct policy *model = NULL;
	const struct syntax_file *file;
	const struct rule *rule;
	struct text_span comment;
	int r;

	draft_refuse(draft, -EINVAL, "give one rule on one line; `policy edit` changes more");
	r = policy_parse_fragment(ORIGIN, arena_printf(arena, "%s%s", label, argument), &model,
				  &file, &draft->errors);
	shift_errors(&draft->errors, -(int)strlen(label));
	if (r < 0)
		return r;
	if (strchr(argument, '\n') || file->root.children.nr != 1 ||
	    file->root.children.items[0]->kind != SYNTAX_RULE)
		return -EINVAL;

	rule = model->tiers.items[0]->rules.items[0];
	*given = (struct given_rule){
		.object.kind = SYNTAX_RULE,
		.object.value = span_text(arena, file, rule->node->value),
		.object.origin = ORIGIN,
		.text = model_rule_text(arena, rule),
		.value_offset = (int)(rule->node->value.begin - strlen(label)),
	};
	if (has_name)
		given->object.name = arena_strdup(arena, rule->name);
	comment = node_end_comment(rule->node);
	if (comment.end > comment.begin)
		given->object.comment = span_text(arena, file, comment);
	return 0;
}

/* ---- Adding and removing --------------------------------------------------------------------- */

/* Returns the tier for a new rule, or NULL with an error message in draft->refusal. */
static const char *choose_tier(struct policy_draft *draft, const struct rule_edit *edit)
{
	const char *neighbour = string_or(edit->position.before, edit->position.after);
	const char *chosen = NULL;
	bool has_own_tier = false;

	if (neighbour) {
		const struct rule *rule = match_one_rule(
			draft, (struct rule_query){.tier = edit->tier, .name = neighbour});

		if (!rule)
			return NULL;
		return rule->tier->name;
	}
	if (edit->tier)
		return edit->tier;
	list_for_each (tier, &draft->policy->tiers) {
		if (file_is_followed((*tier)->place.file))
			continue;
		has_own_tier = true;
		if (!(*tier)->applied_to.nr && !(chosen && edit->position.first))
			chosen = (*tier)->name;
	}
	if (!has_own_tier)
		return "default";
	if (!chosen)
		draft_refuse(draft, -EINVAL, "every tier is confined to some vports: name one");
	return chosen;
}

static const char *free_name(struct arena *arena, const struct policy_draft *draft,
			     unsigned int number)
{
	const char *name;

	do
		name = arena_printf(arena, "rule-%u", number++);
	while (has_rule_named(draft, NULL, name));
	return name;
}

int rule_edit_add(struct arena *arena, struct policy_draft *draft, struct rule_edit *edit)
{
	const char *tier = choose_tier(draft, edit);
	const struct rule *same = NULL;
	struct given_rule given = {};
	int r;

	if (!tier)
		return -EINVAL;
	r = parse_given(arena, draft, edit->rule + strspn(edit->rule, BLANKS), &given);
	if (r < 0)
		return r;
	edit->text = given.text;
	if (match_rules(draft, (struct rule_query){tier, given.object.name, given.text}, &same)) {
		edit->name = arena_printf(arena, "%s/%s", tier, same->name);
		if (rule_end(same) > draft->policy->now)
			return 0;
		return draft_refuse(draft, -EINVAL,
				    "rule %s is the same, but has ended: delete it first",
				    edit->name);
	}
	if (!given.object.name)
		given.object.name = free_name(arena, draft, edit->number);
	if (has_rule_named(draft, tier, given.object.name))
		return draft_refuse(draft, -EINVAL,
				    "tier %s has another rule '%s': delete it first", tier,
				    given.object.name);

	given.object.tier = tier;
	edit->name = arena_printf(arena, "%s/%s", tier, given.object.name);
	edit->changed = true;
	r = draft_put(draft, &given.object, edit->position);
	shift_errors(&draft->errors, given.value_offset);
	return r;
}

int rule_edit_remove(struct arena *arena, struct policy_draft *draft, struct rule_edit *edit)
{
	const char *argument = edit->rule + strspn(edit->rule, BLANKS);
	struct rule_query query = {.tier = edit->tier, .name = argument};
	/* A bare action such as "drop" is read as a complete rule, unless a rule has that name. */
	const bool is_action =
		word_value(action_words, argument) >= 0 && !has_rule_named(draft, NULL, argument);
	const struct rule *rule;

	if (is_action || strpbrk(argument, BLANKS)) {
		struct given_rule given = {};
		const int r = parse_given(arena, draft, argument, &given);

		if (r < 0)
			return r;
		query.name = given.object.name;
		query.text = given.text;
	}
	rule = match_one_rule(draft, query);
	if (!rule)
		return -EINVAL;
	edit->name = arena_printf(arena, "%s/%s", rule->tier->name, rule->name);
	edit->text = model_rule_text(arena, rule);
	edit->changed = true;
	return draft_delete(draft, &draft->entries[SYNTAX_RULE].items[rule->order]);
}
