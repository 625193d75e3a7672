// SPDX-License-Identifier: GPL-2.0
/* Checks that the datapath can handle a policy's wildcard host names. It gives up on a name after a
 * fixed number of matching steps (bpf/names.h), and no rule would then deny that name. So a policy
 * is refused if some name might take that long.
 *
 * The patterns form a tree of their suffixes, label by label. In a label such as "api-*-eu", the
 * head is the text before the wildcard and the tail the text after it. At each label the datapath
 * tries a wildcard for each tail, and continues with each pattern that matches. The worst case
 * assumes the longest labels, and as many matching patterns as one label can have.
 *
 * The datapath also keeps only the DFW_NAME_MATCHES longest patterns that match a name, whichever
 * tiers they are in. One tenant's patterns could so displace another's. A policy with tenant tiers
 * (`applied-to`) is therefore refused if more patterns might match one name. */
#include <ctype.h>

#include <dfw/name.h>

#include "parser.h"
#include "util.h"

#define MOST_STEPS   (1 << 16) /* must equal NAME_WILDCARD_STEPS in bpf/names.h */
#define LABEL	     64	       /* the longest DNS label in bytes, with its dot */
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
		table_number(tree->arena, &tree->parts, key, sizeof(owner) + length, &number);
	return table_find(&tree->parts, key, sizeof(owner) + length);
}

/* Finds or adds the node of a suffix. The text is not copied. */
static struct suffix *suffix_of(struct suffix_tree *tree, const char *text,
				const struct name_pattern *pattern)
{
	struct suffix *suffix = table_find_name(&tree->by_text, text);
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
	return table_add_name(tree->arena, &tree->by_text, text, suffix);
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

/* Builds the suffix tree of all the policy's names (`of_all`), or only of those with a wildcard
 * other than a leading "*.". */
static void plant(struct suffix_tree *tree, const struct parser *parser, bool of_all)
{
	*tree = (struct suffix_tree){.arena = &parser->policy->arena};
	for (size_t i = 0; i < parser->names.nr; i++) {
		const struct name_pattern *name = &parser->names.items[i];
		struct suffix *suffix;
		char *text;

		if (!of_all && !strchr(name->text, '*'))
			continue;
		text = arena_strdup(tree->arena, name->text);
		for (char *at = text; *at; at++)
			*at = (char)tolower((unsigned char)*at);
		suffix = suffix_of(tree, text, name);
		if (name->below)
			suffix->below = true;
		else
			suffix->whole = true;
	}
}

static bool has_tenants(const struct policy *policy)
{
	for (size_t i = 0; i < policy->tiers.nr; i++)
		if (policy->tiers.items[i]->applied_to.nr)
			return true;
	return false;
}

void check_wildcards(struct parser *parser)
{
	struct suffix_tree tree;

	plant(&tree, parser, false);
	for (size_t i = tree.all.nr; i-- > 0;) {
		const struct suffix *suffix = tree.all.items[i];

		if (weigh_suffix(&tree, suffix) <= MOST_STEPS)
			continue;
		parser_error(parser, &suffix->pattern->place,
			     "too many patterns with a * that end in '.%.80s' can fit one name, so "
			     "matching it could take too long: remove those "
			     "that others cover",
			     suffix->text);
		return;
	}
	if (!has_tenants(parser->policy))
		return;
	plant(&tree, parser, true);
	for (size_t i = tree.all.nr; i-- > 0;) {
		const struct suffix *suffix = tree.all.items[i];

		weigh_suffix(&tree, suffix); /* counts the heads and the tails */
		if (count_covering(suffix) <= DFW_NAME_MATCHES)
			continue;
		parser_error(parser, &suffix->pattern->place,
			     "more than %d names and patterns that end in '%.80s' can cover one "
			     "name, so they could hide each other from a confined tier: remove "
			     "those that others cover",
			     DFW_NAME_MATCHES, suffix->text);
		return;
	}
}
