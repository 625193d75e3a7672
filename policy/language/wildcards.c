// SPDX-License-Identifier: GPL-2.0
/* Checks that the datapath can handle a policy's wildcard host names. It gives up on a name after a
 * fixed number of matching steps (bpf/names/names.h), and no rule would then deny that name. So a
 * policy is refused if some name might take that long.
 *
 * The patterns form a tree of their suffixes, label by label. In a label such as "api-*-eu", the
 * head is the text before the wildcard and the tail the text after it. At each label the datapath
 * tries a wildcard for each tail, and continues with each pattern that matches. The worst case
 * assumes the longest labels, and as many matching patterns as one label can have.
 *
 * The datapath also keeps only the DFW_NAME_MATCHES longest patterns that match a name, whichever
 * tiers they are in. A tenant's patterns could so displace the operator's. A policy with confined
 * tiers (`applied-to`) is therefore refused if more patterns might match one name.
 *
 * The datapath tries only the patterns of a vport's own rules. So the patterns of two tenants count
 * together only where both tiers apply to one vport, which the compiler checks. */
#include <ctype.h>

#include <dfw/name.h>

#include "policy/language/parser.h"
#include "common/base/util.h"
#include "policy/language/wildcards.h"

#define LABEL	     64 /* the longest DNS label in bytes, with its dot */
#define ONE_WILDCARD (LABEL * (LABEL + 5) / 2)

struct suffix {
	const char *text;
	struct suffix *parent; /* the suffix without its first label; NULL for a top-level domain */
	const struct name_pattern *pattern;
	/* These describe the children whose first label has a wildcard: how many of their heads and
	 * tails can match one name, and how many such children exist. */
	size_t nr_heads, nr_tails, nr_wildcarded;
	/* the worst-case steps of a child with and without a wildcard */
	size_t wildcarded_steps, plain_steps;
	/* the most patterns that can match one name, under a child with and without a wildcard */
	size_t wildcarded_names, plain_names;
	/* whether the policy has the name SUFFIX itself, and the pattern *.SUFFIX */
	bool whole, below;
};

struct suffix_tree {
	struct arena *arena;
	struct hash_table by_text, parts;
	LIST_OF(struct suffix *) all; /* parents first */
};

/* Whether a wildcard label before the suffix has this head or tail. With `adds`, it is recorded. */
static bool has_wildcard_part(struct suffix_tree *tree, const struct suffix *suffix, bool is_tail,
			      const char *text, size_t length, bool adds)
{
	const uintptr_t owner = (uintptr_t)suffix | is_tail;
	char key[sizeof(owner) + LABEL];
	uint32_t number;

	memcpy(key, &owner, sizeof(owner));
	memcpy(key + sizeof(owner), text, length);
	if (adds)
		hash_table_number(tree->arena, &tree->parts, key, sizeof(owner) + length, &number);
	return hash_table_find(&tree->parts, key, sizeof(owner) + length);
}

/* Finds or adds the node of a suffix. The text is not copied. */
static struct suffix *suffix_of(struct suffix_tree *tree, const char *text,
				const struct name_pattern *pattern)
{
	struct suffix *suffix = hash_table_find_name(&tree->by_text, text);
	const size_t length = strcspn(text, "."), head = strcspn(text, ".*");

	if (suffix)
		return suffix;
	suffix = arena_new(tree->arena, struct suffix, 1);
	*suffix = (struct suffix){.text = text, .pattern = pattern};
	if (text[length])
		suffix->parent = suffix_of(tree, text + length + 1, pattern);
	if (head < length && suffix->parent) {
		has_wildcard_part(tree, suffix->parent, false, text, head, true);
		has_wildcard_part(tree, suffix->parent, true, text + head + 1, length - head - 1,
				  true);
	}
	*list_push(tree->arena, &tree->all) = suffix;
	return hash_table_add_name(tree->arena, &tree->by_text, text, suffix);
}

static void raise_to(size_t *most, size_t value)
{
	if (value > *most)
		*most = value;
}

/* Returns how many of the suffix's wildcard children can match one name, at most. */
static size_t nr_fitting(const struct suffix *suffix)
{
	return (size_t)sooner_of((int64_t)(suffix->nr_heads * suffix->nr_tails),
				 (int64_t)suffix->nr_wildcarded);
}

/* Returns the worst-case number of matching steps from this suffix on, and updates its parent's
 * maximum. */
static size_t weigh_suffix(struct suffix_tree *tree, const struct suffix *suffix)
{
	const char *text = suffix->text;
	const size_t length = strcspn(text, "."), head = strcspn(text, ".*");
	/* The datapath also tries a wildcard with an empty tail at every label boundary that is
	 * marked for wildcards. */
	const bool tries_empty_tail = (head < length || suffix->nr_wildcarded) &&
				      !has_wildcard_part(tree, suffix, true, text, 0, false);
	const size_t tries = tries_empty_tail ? suffix->nr_tails + 1U : suffix->nr_tails;
	const size_t steps = LABEL + tries * ONE_WILDCARD +
			     nr_fitting(suffix) * suffix->wildcarded_steps +
			     (suffix->plain_steps ?: DFW_NAME_MAX);
	struct suffix *parent = suffix->parent;
	size_t heads = 0, tails = 0;

	if (!parent)
		return steps;
	raise_to(head < length ? &parent->wildcarded_steps : &parent->plain_steps, steps);
	for (size_t i = 0; head < length && i <= head; i++)
		heads += has_wildcard_part(tree, parent, false, text, i, false);
	for (size_t i = head + 1; i <= length; i++)
		tails += has_wildcard_part(tree, parent, true, text + i, length - i, false);
	if (head < length)
		parent->nr_wildcarded++;
	raise_to(&parent->nr_heads, heads);
	raise_to(&parent->nr_tails, tails);
	return steps;
}

/* Returns the most patterns that can match one name with this suffix, and updates its parent's
 * maximum. */
static size_t count_covering(const struct suffix *suffix)
{
	const bool has_wildcard = suffix->text[strcspn(suffix->text, ".*")] == '*';
	size_t nr =
		suffix->below + nr_fitting(suffix) * suffix->wildcarded_names + suffix->plain_names;

	raise_to(&nr, suffix->whole);
	if (suffix->parent)
		raise_to(has_wildcard ? &suffix->parent->wildcarded_names
				      : &suffix->parent->plain_names,
			 nr);
	return nr;
}

/* Builds the suffix tree of all names (`of_all`), or only of those with a wildcard other than a
 * leading "*.". */
static struct suffix_tree plant(struct arena *arena, const struct name_patterns *names, bool of_all)
{
	struct suffix_tree tree = {.arena = arena};

	list_for_each (name, names) {
		struct suffix *suffix;
		char *text;

		if (!of_all && !strchr(name->text, '*'))
			continue;
		text = arena_strdup(arena, name->text);
		for (char *at = text; *at; at++)
			*at = (char)tolower((unsigned char)*at);
		suffix = suffix_of(&tree, text, name);
		if (name->below)
			suffix->below = true;
		else
			suffix->whole = true;
	}
	return tree;
}

struct weighed_names {
	struct wildcard_cost cost;
	/* a suffix at which each limit is exceeded, or NULL */
	const struct suffix *too_slow, *too_many;
};

/* Estimates the worst case for one DNS name: the steps to match these patterns and, with
 * `counts_matches`, how many of them can match. Each estimate stops once it exceeds its limit. */
static struct weighed_names weigh_names(struct arena *arena, const struct name_patterns *names,
					bool counts_matches)
{
	struct suffix_tree tree = plant(arena, names, false);
	struct weighed_names result = {};

	for (size_t i = tree.all.nr; i-- > 0 && !result.too_slow;) {
		raise_to(&result.cost.steps, weigh_suffix(&tree, tree.all.items[i]));
		if (result.cost.steps > WILDCARD_MAX_STEPS)
			result.too_slow = tree.all.items[i];
	}
	if (!counts_matches)
		return result;
	tree = plant(arena, names, true);
	for (size_t i = tree.all.nr; i-- > 0 && !result.too_many;) {
		weigh_suffix(&tree, tree.all.items[i]); /* counts the heads and the tails */
		raise_to(&result.cost.matches, count_covering(tree.all.items[i]));
		if (result.cost.matches > DFW_NAME_MATCHES)
			result.too_many = tree.all.items[i];
	}
	return result;
}

/* ---- The names of some rules ----------------------------------------------------------------- */

struct name_collector {
	struct name_patterns names;
	struct hash_table seen_groups;
};

static void collect_names(struct arena *arena, struct name_collector *collector,
			  const struct operand_list *operands)
{
	list_for_each (operand, operands) {
		uint32_t number;

		if (operand->fqdn) {
			const bool below = strncmp(operand->fqdn, "*.", 2) == 0;

			*list_push(arena, &collector->names) = (struct name_pattern){
				below ? operand->fqdn + 2 : operand->fqdn, below, operand->place};
		} else if (operand->kind == OPERAND_GROUP && operand->group->has_names &&
			   hash_table_number(arena, &collector->seen_groups, operand->name,
					     strlen(operand->name), &number)) {
			collect_names(arena, collector, &operand->group->members);
		}
	}
}

static void collect_rule_names(struct arena *arena, struct name_collector *collector,
			       const struct rule *rule)
{
	collect_names(arena, collector, &rule->from);
	collect_names(arena, collector, &rule->to);
}

/* Estimates the cost of the name patterns in these rules. There are two upper bounds: the estimate
 * for all patterns together, and the sum of the estimates for the operator and for each tenant.
 * Either may be the lower one, which is returned. */
static struct weighed_names weigh_rules(struct arena *arena, const struct rule *const *rules,
					size_t nr)
{
	LIST_OF(struct name_collector) authors = {};
	struct hash_table author_numbers = {};
	struct name_collector all = {};
	struct wildcard_cost sum = {};
	struct weighed_names result;

	for (size_t i = 0; i < nr; i++) {
		const char *author = tier_is_tenant(rules[i]->tier) ? rules[i]->tier->name : "";
		uint32_t number;

		if (hash_table_number(arena, &author_numbers, author, strlen(author), &number))
			list_push(arena, &authors);
		collect_rule_names(arena, &authors.items[number], rules[i]);
		collect_rule_names(arena, &all, rules[i]);
	}
	result = weigh_names(arena, &all.names, true);
	list_for_each (author, &authors) {
		const struct wildcard_cost cost = weigh_names(arena, &author->names, true).cost;

		sum.matches += cost.matches;
		sum.steps += cost.steps;
	}
	result.cost.matches = MIN(result.cost.matches, sum.matches);
	result.cost.steps = MIN(result.cost.steps, sum.steps);
	return result;
}

struct wildcard_cost wildcards_cost(struct arena *scratch, const struct rule *const *rules,
				    size_t nr)
{
	return weigh_rules(scratch, rules, nr).cost;
}

/* ---- The parser's check ---------------------------------------------------------------------- */

/* Returns whether the patterns are within both limits. If not, reports an error whose text begins
 * with `prefix`. */
static bool check_cost(struct parser *parser, const struct weighed_names *names, const char *prefix)
{
	if (names->cost.steps > WILDCARD_MAX_STEPS)
		parser_error(
			parser, &names->too_slow->pattern->place,
			"%stoo many patterns with a * that end in '.%.80s' can fit one name, so "
			"matching it could take too long: remove those that others cover",
			prefix, names->too_slow->text);
	else if (names->cost.matches > DFW_NAME_MATCHES)
		parser_error(parser, &names->too_many->pattern->place,
			     "%smore than %d names and patterns that end in '%.80s' can cover one "
			     "name, so they could hide each other from a confined tier: remove "
			     "those that others cover",
			     prefix, DFW_NAME_MATCHES, names->too_many->text);
	else
		return true;
	return false;
}

static void release_scratch(void *arena)
{
	arena_free(arena);
}

/* Checks the patterns of the tiers that apply to all vports, first alone and then together with
 * each tenant's tier in turn. */
static void check_each_tenant(struct parser *parser)
{
	const struct policy *policy = parser->policy;
	struct arena *arena = &parser->policy->arena, *scratch = arena_new(arena, struct arena, 1);
	LIST_OF(const struct rule *) rules = {};
	struct weighed_names names;
	size_t nr_common;

	arena_on_free(arena, release_scratch, scratch);
	for (size_t i = 0; i < policy->nr_rules; i++)
		if (policy->rules[i]->names && !policy->rules[i]->tier->applied_to.nr)
			*list_push(arena, &rules) = policy->rules[i];
	nr_common = rules.nr;
	names = weigh_rules(scratch, rules.items, rules.nr);
	if (!check_cost(parser, &names, ""))
		return;
	list_for_each (tier, &policy->tiers) {
		rules.nr = nr_common;
		list_for_each (rule, &(*tier)->rules)
			if ((*rule)->names && tier_is_tenant(*tier))
				*list_push(arena, &rules) = *rule;
		if (rules.nr == nr_common)
			continue;
		names = weigh_rules(scratch, rules.items, rules.nr);
		check_cost(parser, &names, arena_printf(scratch, "with tier %s, ", (*tier)->name));
		arena_free(scratch);
	}
}

static bool has_confined_tier(const struct policy *policy)
{
	list_for_each (tier, &policy->tiers)
		if ((*tier)->applied_to.nr)
			return true;
	return false;
}

void check_wildcards(struct parser *parser)
{
	struct policy *policy = parser->policy;
	const bool has_tenants = has_confined_tier(policy);
	const struct weighed_names all = weigh_names(&policy->arena, &parser->names, has_tenants);
	const bool is_resolved = !parser->errors->nr && !parser->errors->nr_unreported;

	if (!has_tenants) {
		check_cost(parser, &all, "");
		return;
	}
	policy->names_overlap = all.too_slow || all.too_many;
	if (policy->names_overlap && is_resolved)
		check_each_tenant(parser);
}
