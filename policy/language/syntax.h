/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_SYNTAX_H
#define POLICY_SYNTAX_H

/* The syntax tree: where each statement and member stands in the text. The parser records it on
 * request, for policy/edit/. It lives in the arena of the policy that it was parsed with. */

#include "policy/language/model.h"
#include "policy/policy.h"

enum syntax_kind {
	SYNTAX_RULE,
	SYNTAX_GROUP,
	SYNTAX_SERVICE,
	SYNTAX_TIER,
	SYNTAX_PROFILE,
	SYNTAX_DEFAULT,
	SYNTAX_INCLUDE,
	SYNTAX_ASSERTION,
	SYNTAX_MEMBER, /* one item in the braces of a group, a service or a profile */
	SYNTAX_FILE,
};

struct syntax_nodes {
	struct syntax_node **items;
	size_t nr, capacity;
};

struct syntax_node {
	enum syntax_kind kind;
	struct text_span span; /* from its first token to its last */
	/* The editable text: for a rule or a default, everything from the action on; for a tier,
	 * the operands of its `applied-to`. */
	struct text_span value;
	struct text_span head; /* for a tier, the text from its name or `delegated` to its '{' */
	struct text_span body; /* for a block, the text between its braces */
	const char *included;  /* the file name of an include */
	const struct syntax_file *file;
	struct syntax_nodes children; /* a file's statements, a tier's rules, or members */
};

struct syntax_file {
	const char *name;
	const char *text;
	struct syntax_node root;	    /* its span and body leave out a byte order mark */
	LIST_OF(struct text_span) comments; /* each from its '#' up to the line feed */
};

/* The files in the order in which the parser has opened them. A JSON file has no statements. */
struct syntax_files {
	struct syntax_file **items;
	size_t nr, capacity;
};

/* Parses one file without following its includes or resolving its names. Such a model can be
 * written, but not compiled. `syntax` may be NULL. Returns as parse_job_run(). */
int policy_parse_fragment(const char *name, const char *text, struct policy **policy,
			  const struct syntax_file **syntax, struct policy_errors *errors);

/* Whether the parser reads this text as JSON. */
bool policy_text_is_json(const char *text);

#endif
