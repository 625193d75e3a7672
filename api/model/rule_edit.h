/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RULE_EDIT_H
#define DFW_RULE_EDIT_H

/* Adds or removes one rule in the texts of a bundle (<bundle.h>). All other bytes of a text stay. A
 * JSON file keeps its order and its indentation. */

#include "bundle.h"

struct rule_edit {
	/* A rule in the language, with or without "NAME:". For removal also NAME or TIER/NAME. */
	const char *rule;
	const char *tier;	    /* NULL: the last tier; for removal, any */
	const char *before, *after; /* the name of the neighbour; both NULL: the end of the tier */
	bool first;		    /* the start of the tier */
	unsigned int number;	    /* a rule without a name becomes rule-NUMBER, or a higher one */

	/* The results. The caller frees both texts. */
	char *name;   /* TIER/NAME */
	char *text;   /* the rule as policy_rule_text() gives it */
	bool changed; /* false: the policy has this rule already */
};

/* Both change `bundle` in place. They return 0; -EINVAL, with *errors filled or by fail(); or
 * -ENOMEM. After an error the bundle must not be used. */
int rule_edit_add(json_t *bundle, struct rule_edit *edit, struct policy_errors *errors);
/* Like rule_edit_add, but removes the rule. */
int rule_edit_remove(json_t *bundle, struct rule_edit *edit, struct policy_errors *errors);

/* ---- For other edits of a valid text --------------------------------------------------------- */

#define BLANKS " \t\r"

struct place;
struct rule;

/* Whether `name` is the rule's NAME or TIER/NAME. */
bool rule_is_named(const struct rule *rule, const char *name);
/* Returns the byte of `text` at a place. */
const char *text_at(const char *text, const struct place *place);
/* Returns the start of the comment lines right above `line`. The head of a file is not one. */
const char *comment_above(const char *text, const char *line);
/* Replaces the bytes of `file` from `from` to before `to` by the string `with`, and takes its
 * reference. Returns 0 or -ENOMEM. */
int splice_text(json_t *file, const char *from, const char *to, json_t *with);
/* Returns the text of the bundle's file `name`, which may be changed; NULL: no memory. */
json_t *file_to_change(json_t *bundle, const char *name);
/* Returns the byte after the string, the comment or else the byte at `at`. */
const char *next_in_code(const char *at);
/* Returns the next such byte outside of strings and comments. There must be one. */
const char *find_in_code(const char *at, char wanted);

#endif
