/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_EDIT_SPLICE_H
#define POLICY_EDIT_SPLICE_H

/*
 * Reads, inserts, moves and deletes the nodes of a syntax tree in their text. Changes are collected
 * and then applied together, so all of them refer to the original text.
 *
 * All other statements keep their meaning, their comments and their bytes. The one exception is
 * white space where the language makes it significant: a line that is indented deeper than a rule's
 * name continues that rule.
 *
 * A node's comments are the comment lines directly above it and the comment that ends its line.
 */

#include "policy/language/syntax.h"

/* ---- Reading --------------------------------------------------------------------------------- */

/* Returns the bytes of a span. */
const char *span_text(struct arena *arena, const struct syntax_file *file, struct text_span span);
/* Returns a span as a single line without comments. */
const char *span_line(struct arena *arena, const struct syntax_file *file, struct text_span span);
/* Returns a node with its comments. */
const char *node_text(struct arena *arena, const struct syntax_node *node);
/* Returns the comment that ends the node's line. If there is none, the span is empty. */
struct text_span node_end_comment(const struct syntax_node *node);
/* Whether a span has a line break. */
bool span_is_multiline(const struct syntax_file *file, struct text_span span);

/* ---- Changing -------------------------------------------------------------------------------- */

/* A set of changes to any number of files. It begins zeroed. */
struct splices {
	struct arena arena;
	LIST_OF(struct splice) list;
};

void splices_free(struct splices *splices);
#define _cleanup_splices_ __attribute__((cleanup(splices_free)))

/* Where to insert. The same set of changes must not delete or move the anchor. */
struct insertion_point {
	enum { INSERT_BEFORE, INSERT_AFTER, INSERT_AT_END_OF } relation;
	const struct syntax_node *anchor;
};

/* Replaces a span within a statement. */
void splice_span(struct splices *splices, const struct syntax_file *file, struct text_span span,
		 const char *text);
/* Inserts nodes of this kind. A single line adopts the layout of its neighbour, and several lines
 * keep their own. Insertions at one point keep the order of the calls. */
void splice_insert(struct splices *splices, struct insertion_point point, enum syntax_kind kind,
		   const char *text);
/* Replaces a block together with its comments. An empty text deletes them. */
void splice_replace(struct splices *splices, const struct syntax_node *node, const char *text);
/* Moves a node with its comments. Comment lines that begin a file stay there. */
void splice_move(struct splices *splices, const struct syntax_node *node,
		 struct insertion_point point);
/* Deletes a node. The comments above it stay, since they may be the heading of several nodes. */
void splice_delete(struct splices *splices, const struct syntax_node *node);
/* Deletes a node with its comments. Comment lines that begin a file stay. */
void splice_delete_with_comments(struct splices *splices, const struct syntax_node *node);

/* Returns a file's text with the changes applied. It is valid as long as both arguments are. */
const char *splices_apply(struct splices *splices, const struct syntax_file *file);
/* After splices_apply(), maps *offset from the changed text back to the original. If it lies in
 * inserted text or at its end, it becomes the position of that insertion, and the result is
 * true. */
bool splices_trace(const struct splices *splices, const struct syntax_file *file, size_t *offset);

#endif
