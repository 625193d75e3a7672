/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_SOURCE_H
#define POLICY_SOURCE_H

/* One file of the text form while it is read: text_read.c stands between lexer.l and grammar.y. */

#include "policy/language/model.h"
#include "policy/language/parser.h"
#include "policy/language/words.h"

#define SOURCE_MAX_PARENTHESES 64

struct token {
	int kind;	  /* a token of grammar.y, '\n' at the end of a line */
	const char *text; /* the token's text, if any; strings without their quotes */
	struct place place;
};

struct source {
	struct parser *parser;
	const char *file;
	void *scanner;
	struct token token; /* the lexer's last token */
	struct token ahead; /* read but not given to the grammar yet */
	bool has_ahead;
	int given;		/* the kind of the last token passed to the grammar */
	const char *token_text; /* that token's text, or NULL */
	unsigned int line;	/* the lexer's line */
	unsigned int column;
	uint32_t offset;
	unsigned int braces; /* the number of open braces */
	unsigned int brace_line;
	unsigned int parentheses;
	unsigned int rule_column; /* the column of the current rule's name, 0: none */
	/* after an error: the rest of the statement and its block are skipped */
	bool bad_statement;
	struct tier *tier; /* the tier, profile and rule being parsed */
	struct profile *profile;
	struct rule *rule;
	const struct header_field *field; /* the field whose values are being read */
	/* ICMP or ICMPv6, whichever the types being read belong to */
	uint8_t icmp;
	/* a bit for each enum clause that the current rule already has */
	unsigned int clauses;
	struct tag_keys *keys; /* the list of `same` or `different` that is being read */
	bool in_keys;	       /* the last token belongs to such a clause */

	struct syntax_file *syntax;   /* NULL: no syntax tree is recorded */
	struct syntax_nodes children; /* the members or rules read so far in the current block */
	uint32_t action_begin;	      /* the offset of the current rule's action */
	uint32_t tier_name_end;
	struct text_span tier_applied_to;
};

enum clause {
	CLAUSE_DIRECTION,
	CLAUSE_FROM,
	CLAUSE_TO,
	CLAUSE_SAME,
	CLAUSE_DIFFERENT,
	CLAUSE_SERVICE,
	CLAUSE_APPLIED_TO,
	CLAUSE_LOG,
	CLAUSE_STATELESS,
	CLAUSE_DISABLED,
	CLAUSE_SERVER_NAME,
	CLAUSE_PRIVATE_ADDRESSES,
	CLAUSE_ON_CHANGE,
	CLAUSE_LIMIT,
	CLAUSE_BURST,
	CLAUSE_PER,
	CLAUSE_MAX_FLOWS,
	CLAUSE_MIRROR,
	CLAUSE_INSPECT,
	CLAUSE_FIRST,
	CLAUSE_FAIL,
	CLAUSE_UNTIL,
	CLAUSE_FOR,
	CLAUSE_SCHEDULE,
	CLAUSE_COMMENT,
	/* the first of several values, one for each header field (DSCP, VLAN, ...) */
	CLAUSE_FIELDS,
};

/* Looks up a keyword; its value is the grammar's token. Returns NULL for other words. */
const struct word *source_keyword(const char *word);

/* After an error, skips the rest of the statement and its block, if it has one. */
void source_skip_statement(struct source *source);

/* Adds a node to the syntax tree. A block is added after its members or rules, which then become
 * its children. Returns NULL if no tree is recorded. */
const struct syntax_node *source_add_node(struct source *source, struct syntax_node node);
void source_add_comment(struct source *source, struct text_span span);

#endif
