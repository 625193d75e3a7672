/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_EDIT_OUTLINE_H
#define POLICY_EDIT_OUTLINE_H

/*
 * Cuts the texts of a policy into statements, whose pieces give each file back byte for byte.
 *
 * This needs no parser, and so no sandbox: it only looks for the ends of statements. It accepts any
 * text, but is meaningful only for one that has parsed.
 */

#include "common/base/hash_table.h"

enum outline_kind : unsigned char {
	OUTLINE_RULE,
	OUTLINE_DEFAULT,
	OUTLINE_INCLUDE,
	OUTLINE_OTHER,	/* an assertion, or a setting of a profile */
	OUTLINE_MEMBER, /* of a group or a service */
	/* These have children. */
	OUTLINE_FILE,
	OUTLINE_TIER,
	OUTLINE_GROUP,
	OUTLINE_SERVICE,
	OUTLINE_PROFILE,
};

struct outline_items {
	LIST_OF(struct outline_item *);
};

/* Its text is `lead`, `body`, `opening`, the children, `closing` and `trail`. */
struct outline_item {
	enum outline_kind kind;
	const char *lead;    /* the comments and white space before it */
	const char *body;    /* of a block, up to its '{' */
	const char *opening; /* of a block: like a trail, after its '{' */
	const char *closing; /* of a block or a file: what follows its last child */
	const char *trail;   /* its separator, and a comment or newline right after it */
	const char *words;   /* the tokens of `body`, with one space after each */
	const char *name;    /* nullptr: it has none */
	/* Equal in all versions, and unique in one: "tier app/web". Without a name, its words. */
	const char *key;
	size_t column;	       /* from 1, where a body of several lines begins; 0 for one line */
	size_t nr_repetitions; /* later items that would have this key */
	struct outline_item *parent;
	size_t index; /* among the parent's children */
	struct outline_items children;
};

/* One version of a part of the policy. A zeroed one is empty. */
struct outline {
	struct outline_items files;
	struct hash_table by_key; /* all items, also the files */
};

/* Adds a file, whose key is "file NAME". The strings are copied. */
void outline_add_file(struct arena *arena, struct outline *outline, const char *name,
		      const char *text);

static inline bool outline_is_block(const struct outline_item *item)
{
	return item->kind > OUTLINE_FILE;
}

#endif
