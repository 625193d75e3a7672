// SPDX-License-Identifier: GPL-2.0
/* Finds the edits of a policy that a third version would undo, as a three-way merge does. */
#include "policy/edit/statements.h"
#include "common/base/util.h"
#include "policy/edit/covering.h"
#include "policy/language/text_write.h"

constexpr size_t MOST_COMPARISONS = 100'000; /* of rules; later edits count as undone */

struct statement {
	const char *key; /* equal statements have equal keys */
	const char *text;
	const struct rule *rule;   /* NULL: it is no rule */
	const struct group *group; /* for a member of a group, with `member` */
	const struct operand *member;
	size_t order; /* among the rules and the tiers, from 1; 0 for the others */
};

struct statements {
	struct arena *arena;
	const struct hash_table *ignored_tiers;
	LIST_OF(struct statement *) list;
	struct hash_table by_key;
};

static struct statement *add_statement(struct statements *all, const char *key)
{
	struct statement *statement = arena_new(all->arena, struct statement, 1);

	*statement = (struct statement){.key = key, .text = key};
	if (hash_table_add_name(all->arena, &all->by_key, key, statement) == statement)
		*list_push(all->arena, &all->list) = statement;
	return statement;
}

static bool is_of_ignored_tier(const struct statements *all, const struct policy *policy,
			       const char *name)
{
	const struct tier *tier = policy_tier_of_name(policy, name);

	return tier && hash_table_find_name(all->ignored_tiers, tier->name);
}

static void add_group(struct statements *all, const struct group *group)
{
	add_statement(all, arena_printf(all->arena, "group %s", group->name));
	for (size_t i = 0; i < group->members.nr + group->exceptions.nr; i++) {
		const struct operand *member = group_operand(group, i);
		struct statement *statement =
			add_statement(all, arena_printf(all->arena, "group %s { %s }", group->name,
							model_operand_text(all->arena, member)));

		statement->group = group;
		statement->member = member;
	}
}

static void add_service(struct statements *all, const struct service *service)
{
	list_for_each (item, &service->items)
		add_statement(all, arena_printf(all->arena, "service %s { %s }", service->name,
						model_item_text(all->arena, item)));
}

static void add_tier(struct statements *all, const struct tier *tier)
{
	const char *head = model_tier_head_text(all->arena, tier);
	struct statement *statement =
		add_statement(all, arena_copy(all->arena, head, strlen(head) - strlen(" {\n")));

	statement->order = all->list.nr;
	if (hash_table_find_name(all->ignored_tiers, tier->name))
		return;
	list_for_each (rule, &tier->rules) {
		const char *text = model_rule_text(all->arena, *rule);

		statement = add_statement(all, arena_printf(all->arena, "%s/%s", tier->name, text));
		statement->text =
			arena_printf(all->arena, "%s/%s: %s", tier->name, (*rule)->name, text);
		statement->rule = *rule;
		statement->order = all->list.nr;
	}
}

/* Adds each line of the text of some profiles, defaults or assertions. */
static void add_settings(struct statements *all, const struct policy *settings)
{
	char *text = arena_strdup(all->arena, model_text(all->arena, settings)), *line;
	const char *head = "";

	while ((line = strsep(&text, "\n"))) {
		if (line[0] == '\t')
			add_statement(all, arena_printf(all->arena, "%s %s }", head, line + 1));
		else if (begins_with(line, "profile "))
			head = line;
		else if (line[0] && line[0] != '}')
			add_statement(all, line);
	}
}

static struct statements list_statements(struct arena *arena, const struct policy *policy,
					 const struct hash_table *ignored_tiers)
{
	struct statements all = {.arena = arena, .ignored_tiers = ignored_tiers};
	struct policy settings = {};

	if (!policy)
		return all;
	list_for_each (group, &policy->groups)
		if (!(*group)->built_in && !is_of_ignored_tier(&all, policy, (*group)->name))
			add_group(&all, *group);
	list_for_each (service, &policy->services)
		if (!(*service)->built_in && !is_of_ignored_tier(&all, policy, (*service)->name))
			add_service(&all, *service);
	list_for_each (tier, &policy->tiers)
		add_tier(&all, *tier);
	settings.profiles = policy->profiles;
	settings.assertions = policy->assertions;
	/* A default that is left out drops. */
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
		if (policy->defaults[direction].action != DFW_ACTION_DROP ||
		    policy->defaults[direction].log)
			settings.defaults[direction] = policy->defaults[direction];
	add_settings(&all, &settings);
	return all;
}

static const struct statement *find_equal(const struct statements *all,
					  const struct statement *statement)
{
	return hash_table_find_name(&all->by_key, statement->key);
}

/* Whether the version has both statements, but `first` after `second`. */
static bool has_reversed(const struct statements *all, const struct statement *first,
			 const struct statement *second)
{
	const struct statement *its_first = find_equal(all, first);
	const struct statement *its_second = find_equal(all, second);

	return its_first && its_second && its_first->order > its_second->order;
}

/* A move shows as two neighbours that had the opposite order. */
static void add_undone_moves(const struct statements *base, const struct statements *edited,
			     const struct statements *next, struct policy_edits *undone)
{
	const struct statement *previous = NULL;
	struct arena *arena = edited->arena;

	list_for_each (at, &edited->list) {
		const struct statement *statement = *at;

		if (!statement->order || !find_equal(base, statement))
			continue;
		if (previous && has_reversed(base, previous, statement) &&
		    has_reversed(next, previous, statement))
			list_push(arena, undone)->line = arena_printf(
				arena, "~ %s, before %s", previous->text, statement->text);
		previous = statement;
	}
}

static bool has_ended(const struct policy *policy, const struct rule *rule)
{
	return rule && policy->zones && rule_end(rule) <= policy->now;
}

/* A tier comes and goes with its rules, unless the edit is about its `applied-to`. */
static bool is_plain_tier(const struct statement *statement)
{
	return statement->order && !statement->rule && !strstr(statement->key, " applied-to ");
}

/* The statements that only the next version has. */
struct novelties {
	const struct policy *policy;
	LIST_OF(const struct statement *) list;
	size_t nr_compared;
};

/* Whether the rule stands in a tier after the one with this name. */
static bool is_in_later_tier(const struct policy *policy, const struct rule *rule, const char *name)
{
	const struct tier *tier = hash_table_find_name(&policy->tiers_by_name, name);

	return tier && tier->index < rule->tier->index;
}

static bool says_no_less(const struct novelties *novelties, const struct statement *wide,
			 const struct statement *narrow)
{
	_cleanup_arena_ struct arena scratch = {};

	if (wide->member && narrow->member)
		return streq(wide->group->name, narrow->group->name) &&
		       covering_has_operand(&scratch,
					    &(struct operand_list){
						    LIST_ITEMS((struct operand *)wide->member, 1)},
					    narrow->member);
	if (!wide->rule || !narrow->rule)
		return false;
	/* The tiers between may take a denial's packets, and that would count as meant. */
	if (rule_denies(narrow->rule) &&
	    is_in_later_tier(novelties->policy, wide->rule, narrow->rule->tier->name))
		return false;
	return covering_has_rule(&scratch, wide->rule, narrow->rule);
}

/* Whether the next version has taken an added statement over, in other words or as part of more. */
static bool is_taken_over(struct novelties *novelties, const struct statement *added)
{
	list_for_each (statement, &novelties->list) {
		if (++novelties->nr_compared > MOST_COMPARISONS)
			return false;
		if (says_no_less(novelties, *statement, added))
			return true;
	}
	return false;
}

struct policy_edits statements_undone(struct arena *arena, const struct policy *base,
				      const struct policy *edited, const struct policy *next,
				      const struct hash_table *ignored_tiers)
{
	const struct statements of_base = list_statements(arena, base, ignored_tiers);
	const struct statements of_edited = list_statements(arena, edited, ignored_tiers);
	const struct statements of_next =
		next == base ? of_base : list_statements(arena, next, ignored_tiers);
	struct novelties novelties = {.policy = next};
	struct policy_edits undone = {};

	list_for_each (at, &of_next.list)
		if (!find_equal(&of_base, *at) && !find_equal(&of_edited, *at))
			*list_push(arena, &novelties.list) = *at;
	list_for_each (at, &of_base.list)
		if (!find_equal(&of_edited, *at) && find_equal(&of_next, *at) &&
		    !is_plain_tier(*at))
			*list_push(arena, &undone) =
				(struct policy_edit){arena_printf(arena, "- %s", (*at)->text),
						     .removed_rule = (*at)->rule};
	list_for_each (at, &of_edited.list)
		if (!find_equal(&of_base, *at) && !find_equal(&of_next, *at) &&
		    !is_plain_tier(*at) && !has_ended(edited, (*at)->rule) &&
		    !is_taken_over(&novelties, *at))
			*list_push(arena, &undone) =
				(struct policy_edit){arena_printf(arena, "+ %s", (*at)->text),
						     .added_rule = (*at)->rule};
	add_undone_moves(&of_base, &of_edited, &of_next, &undone);
	return undone;
}
