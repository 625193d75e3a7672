// SPDX-License-Identifier: GPL-2.0
/*
 * The datapath gives up on a name after so many steps for stars (bpf/names.h), and no rule would
 * deny that name. So a policy is refused if some name might take that long.
 *
 * The patterns make a tree of their suffixes, label by label. In the label before a suffix, the
 * datapath tries a star for each text that follows one there, and goes on with each pattern that
 * fits. The bound takes the longest labels, and lets as many patterns fit as one label can.
 */
#include <ctype.h>

#include <dfw/name.h>

#include "parser.h"
#include "util.h"

#define MOST_STEPS (1 << 16) /* NAME_STAR_STEPS */
#define LABEL	   64	     /* bytes, with the dot */
#define ONE_STAR   (LABEL * (LABEL + 5) / 2)

struct suffix {
	const char *text;
	struct suffix *parent; /* without the first label; NULL: that is the last one */
	const struct star_pattern *pattern;
	/* About the labels with a star before it: the most of their heads and tails that fit one
	 * name, and their number. A head is the text before the star, and a tail the text after
	 * it. */
	size_t nr_heads, nr_tails, nr_starred;
	size_t starred_steps, plain_steps; /* the most that such a child takes */
};

struct suffix_tree {
	struct arena *arena;
	struct hash_table by_text, parts;
	LIST_OF(struct suffix *) all; /* parents first */
};

/* Whether a label before the suffix has this head or tail. With `adds` it has from now on. */
static bool has_star_part(struct suffix_tree *tree, const struct suffix *suffix, bool is_tail,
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

/* Returns the node of the text, which must last. */
static struct suffix *suffix_of(struct suffix_tree *tree, const char *text,
				const struct star_pattern *pattern)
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
		has_star_part(tree, suffix->parent, false, text, head, true);
		has_star_part(tree, suffix->parent, true, text + head + 1, length - head - 1, true);
	}
	*list_push(tree->arena, &tree->all) = suffix;
	return table_add_name(tree->arena, &tree->by_text, text, suffix);
}

static void raise_to(size_t *most, size_t value)
{
	*most = value > *most ? value : *most;
}

/* Returns the most steps from this suffix on, and tells them to its parent. */
static size_t weigh_suffix(struct suffix_tree *tree, const struct suffix *suffix)
{
	const char *text = suffix->text;
	const size_t length = strcspn(text, "."), head = strcspn(text, ".*");
	const size_t fitting = (size_t)sooner_of((int64_t)(suffix->nr_heads * suffix->nr_tails),
						 (int64_t)suffix->nr_starred);
	/* A label with a star is a mark itself, and each mark has a try without a text after it. */
	const size_t tries =
		suffix->nr_tails + ((head < length || suffix->nr_starred) &&
				    !has_star_part(tree, suffix, true, text, 0, false));
	const size_t steps = LABEL + tries * ONE_STAR + fitting * suffix->starred_steps +
			     (suffix->plain_steps ?: DFW_NAME_MAX);
	struct suffix *parent = suffix->parent;
	size_t heads = 0, tails = 0;

	if (!parent)
		return steps;
	raise_to(head < length ? &parent->starred_steps : &parent->plain_steps, steps);
	for (size_t i = 0; head < length && i <= head; i++)
		heads += has_star_part(tree, parent, false, text, i, false);
	for (size_t i = head + 1; i <= length; i++)
		tails += has_star_part(tree, parent, true, text + i, length - i, false);
	parent->nr_starred += head < length;
	raise_to(&parent->nr_heads, heads);
	raise_to(&parent->nr_tails, tails);
	return steps;
}

void check_stars(struct parser *parser)
{
	struct suffix_tree tree = {.arena = &parser->policy->arena};

	for (size_t i = 0; i < parser->stars.nr; i++) {
		char *text = arena_strdup(tree.arena, parser->stars.items[i].text);

		for (char *at = text; *at; at++)
			*at = (char)tolower((unsigned char)*at);
		suffix_of(&tree, text, &parser->stars.items[i]);
	}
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
}
