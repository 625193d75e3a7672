// SPDX-License-Identifier: GPL-2.0
/* Edits a policy's text at the byte ranges (spans) that the parser has recorded for each node of
 * the syntax tree. A splice replaces one span by new text. This code never looks at a token, only
 * at the white space, separators and comments between two nodes. */
#include "policy/edit/splice.h"
#include "common/base/util.h"

#define BLANKS	   " \t\r"
#define SEPARATORS ";,"

struct splice {
	const struct syntax_file *file;
	struct text_span old;
	const char *text;
	bool own_lines; /* the text shares no line with its neighbours */
	bool has_rule;
	struct text_span written; /* where `text` has ended up in the output */
};

/* ---- Layout ---------------------------------------------------------------------------------- */

static uint32_t skip(const struct syntax_file *file, uint32_t at, const char *bytes)
{
	return at + (uint32_t)strspn(file->text + at, bytes);
}

static uint32_t skip_back(const struct syntax_file *file, uint32_t at, const char *bytes)
{
	while (at > file->root.span.begin && strchr(bytes, file->text[at - 1]))
		at--;
	return at;
}

static bool is_line_start(const struct syntax_file *file, uint32_t at)
{
	return at == file->root.span.begin || file->text[at - 1] == '\n';
}

static uint32_t line_start(const struct syntax_file *file, uint32_t at)
{
	while (!is_line_start(file, at))
		at--;
	return at;
}

static uint32_t next_line(const struct syntax_file *file, uint32_t at)
{
	at += (uint32_t)strcspn(file->text + at, "\n");
	return MIN(at + 1, file->root.span.end);
}

static bool is_empty_line(const struct syntax_file *file, uint32_t start)
{
	return file->text[skip(file, start, BLANKS)] == '\n';
}

static bool begins_line(const struct syntax_node *node)
{
	return is_line_start(node->file, skip_back(node->file, node->span.begin, BLANKS));
}

static uint32_t after_separators(const struct syntax_node *node)
{
	return skip(node->file, node->span.end, " \t" SEPARATORS);
}

static bool ends_line(const struct syntax_node *node)
{
	const char next = node->file->text[skip(node->file, node->span.end, BLANKS SEPARATORS)];

	return next == '#' || next == '\n' || next == '\0';
}

/* Returns the comment lines directly above a node. A string cannot span lines, so each line that
 * begins with '#' is a comment. */
static struct text_span comments_above(const struct syntax_node *node)
{
	const struct syntax_file *file = node->file;
	struct text_span lines = {node->span.begin, node->span.begin};

	if (!begins_line(node))
		return lines;
	lines.begin = lines.end = line_start(file, node->span.begin);
	while (lines.begin > file->root.span.begin) {
		const uint32_t previous = line_start(file, lines.begin - 1);

		if (file->text[skip(file, previous, BLANKS)] != '#')
			break;
		lines.begin = previous;
	}
	return lines;
}

/* Like comments_above(), but comments that begin a file are taken to be about the whole file. */
static struct text_span own_comments_above(const struct syntax_node *node)
{
	struct text_span lines = comments_above(node);

	if (lines.begin == node->file->root.span.begin)
		lines.begin = lines.end;
	return lines;
}

struct text_span node_end_comment(const struct syntax_node *node)
{
	const struct syntax_file *file = node->file;
	const uint32_t begin = skip(file, node->span.end, BLANKS SEPARATORS);

	if (file->text[begin] != '#')
		return (struct text_span){node->span.end, node->span.end};
	return (struct text_span){begin, skip_back(file, next_line(file, begin), "\r\n")};
}

/* ---- Reading --------------------------------------------------------------------------------- */

const char *span_text(struct arena *arena, const struct syntax_file *file, struct text_span span)
{
	return arena_copy(arena, file->text + span.begin, span.end - span.begin);
}

bool span_is_multiline(const struct syntax_file *file, struct text_span span)
{
	return memchr(file->text + span.begin, '\n', span.end - span.begin);
}

static int compare_ends(const void *offset, const void *span)
{
	return COMPARE(*(const uint32_t *)offset, ((const struct text_span *)span)->end);
}

/* Returns the end of the last token before the line feed at this offset. */
static uint32_t end_of_tokens(const struct syntax_file *file, uint32_t line_feed)
{
	const struct text_span *comment = NULL;

	if (file->comments.nr)
		comment = bsearch(&line_feed, file->comments.items, file->comments.nr,
				  sizeof(*comment), compare_ends);
	return skip_back(file, comment ? comment->begin : line_feed, BLANKS);
}

const char *span_line(struct arena *arena, const struct syntax_file *file, struct text_span span)
{
	char *line = arena_alloc(arena, span.end - span.begin + 1), *to = line;

	while (span_is_multiline(file, span)) {
		const uint32_t next = next_line(file, span.begin);
		const uint32_t end = end_of_tokens(file, next - 1);

		if (end > span.begin) {
			to = mempcpy(to, file->text + span.begin, end - span.begin);
			*to++ = ' ';
		}
		span.begin = skip(file, next, BLANKS);
	}
	memcpy(to, file->text + span.begin, span.end - span.begin);
	return line;
}

/* Returns a node's text together with the comment lines `above` it and the comment at its end. If
 * all that is a single line, its indentation is left out. */
static const char *commented_text(struct arena *arena, const struct syntax_node *node,
				  struct text_span above)
{
	struct text_span all = {above.begin, node_end_comment(node).end};

	if (!span_is_multiline(node->file, all))
		all.begin = node->span.begin;
	return span_text(arena, node->file, all);
}

const char *node_text(struct arena *arena, const struct syntax_node *node)
{
	return commented_text(arena, node, comments_above(node));
}

/* ---- Collecting changes ---------------------------------------------------------------------- */

void splices_free(struct splices *splices)
{
	arena_free(&splices->arena);
	*splices = (struct splices){};
}

static struct splice *add_splice(struct splices *splices, const struct syntax_file *file,
				 uint32_t begin, uint32_t end, const char *text)
{
	struct splice *splice = list_push(&splices->arena, &splices->list);

	splice->file = file;
	splice->old = (struct text_span){begin, end};
	splice->text = arena_strdup(&splices->arena, text);
	return splice;
}

void splice_span(struct splices *splices, const struct syntax_file *file, struct text_span span,
		 const char *text)
{
	add_splice(splices, file, span.begin, span.end, text);
}

/* Returns the indentation for a rule or a member at this point. */
static const char *indentation_at(struct arena *arena, struct insertion_point point)
{
	const struct syntax_node *sibling = point.anchor;
	struct text_span blanks;

	if (sibling->kind == SYNTAX_FILE)
		return "";
	if (point.relation == INSERT_AT_END_OF) {
		if (!sibling->children.nr)
			return "\t";
		sibling = sibling->children.items[sibling->children.nr - 1];
	}
	if (!begins_line(sibling))
		return "\t";
	blanks.end = sibling->span.begin;
	blanks.begin = line_start(sibling->file, blanks.end);
	return span_text(arena, sibling->file, blanks);
}

static uint32_t offset_for_lines(struct insertion_point point)
{
	const struct syntax_node *anchor = point.anchor;

	if (point.relation == INSERT_BEFORE)
		return own_comments_above(anchor).begin;
	if (point.relation == INSERT_AT_END_OF) {
		const uint32_t before_blanks = skip_back(anchor->file, anchor->body.end, BLANKS);

		if (is_line_start(anchor->file, before_blanks))
			return before_blanks;
		return anchor->body.end;
	}
	if (ends_line(anchor))
		return next_line(anchor->file, anchor->span.end);
	return after_separators(anchor);
}

void splice_insert(struct splices *splices, struct insertion_point point, enum syntax_kind kind,
		   const char *text)
{
	const struct syntax_node *anchor = point.anchor;
	const char *separator = kind == SYNTAX_MEMBER ? ", " : "; ";
	const bool can_share_line = !strpbrk(text, "#\n");
	const bool is_indented = kind == SYNTAX_RULE || kind == SYNTAX_MEMBER;
	struct arena *arena = &splices->arena;
	bool own_lines = false;
	struct splice *splice;
	uint32_t at;

	if (can_share_line && point.relation == INSERT_BEFORE && !begins_line(anchor)) {
		at = anchor->span.begin;
		text = arena_printf(arena, "%s%s", text, separator);
	} else if (can_share_line && point.relation == INSERT_AFTER && !ends_line(anchor)) {
		at = anchor->span.end;
		text = arena_printf(arena, "%s%s", separator, text);
	} else {
		at = offset_for_lines(point);
		own_lines = true;
		if (is_indented && !strchr(text, '\n'))
			text = arena_printf(arena, "%s%s", indentation_at(arena, point), text);
	}
	splice = add_splice(splices, anchor->file, at, at, text);
	splice->own_lines = own_lines;
	splice->has_rule = kind == SYNTAX_RULE;
}

/* Returns the bytes to delete for a node: its whole lines if it shares none, or else the node and
 * the separator on one side. */
static struct text_span extent_of(const struct syntax_node *node)
{
	const struct syntax_file *file = node->file;
	const struct text_span span = node->span;
	const uint32_t before = skip_back(file, span.begin, " \t" SEPARATORS);
	const bool separator_precedes = before < skip_back(file, span.begin, " \t");
	const bool separator_follows = after_separators(node) > skip(file, span.end, " \t");

	if (begins_line(node) && ends_line(node))
		return (struct text_span){line_start(file, span.begin), next_line(file, span.end)};
	if (separator_precedes && !separator_follows)
		return (struct text_span){before, span.end};
	return (struct text_span){span.begin, after_separators(node)};
}

void splice_delete(struct splices *splices, const struct syntax_node *node)
{
	splice_span(splices, node->file, extent_of(node), "");
}

/* Deletes a node with the comments `above` and at its end. Returns the end of the deletion. */
static uint32_t delete_commented(struct splices *splices, const struct syntax_node *node,
				 struct text_span above)
{
	struct text_span extent = extent_of(node);

	extent.end = MAX(extent.end, node_end_comment(node).end);
	splice_span(splices, node->file, above, "");
	splice_span(splices, node->file, extent, "");
	return extent.end;
}

static void delete_paragraph(struct splices *splices, const struct syntax_node *node,
			     struct text_span above)
{
	const struct syntax_file *file = node->file;
	const uint32_t end = delete_commented(splices, node, above);

	if (!is_line_start(file, end) || !is_empty_line(file, end))
		return;
	/* If there are empty lines both before and after the deleted text, remove one. */
	if (above.begin == file->root.span.begin ||
	    is_empty_line(file, line_start(file, above.begin - 1)))
		add_splice(splices, file, end, next_line(file, end), "");
}

void splice_delete_with_comments(struct splices *splices, const struct syntax_node *node)
{
	delete_paragraph(splices, node, own_comments_above(node));
}

void splice_replace(struct splices *splices, const struct syntax_node *node, const char *text)
{
	if (!*text) {
		delete_paragraph(splices, node, comments_above(node));
		return;
	}
	if (streq(text, node_text(&splices->arena, node)))
		return;
	add_splice(splices, node->file, node->span.begin, node->span.begin, text)->own_lines = true;
	delete_commented(splices, node, comments_above(node));
}

void splice_move(struct splices *splices, const struct syntax_node *node,
		 struct insertion_point point)
{
	splice_insert(splices, point, node->kind,
		      commented_text(&splices->arena, node, own_comments_above(node)));
	splice_delete_with_comments(splices, node);
}

/* ---- Applying changes ------------------------------------------------------------------------ */

#define NO_RULE SIZE_MAX

/* One pass over a file, which copies its text and makes the changes. */
struct rewriter {
	const struct syntax_file *file;
	bool crlf;
	LIST_OF(struct splice *) splices; /* the changes to this file, sorted by offset */
	size_t nr_done;
	uint32_t read; /* bytes of the original that are copied or deleted */
	LIST_OF(char) out;
	size_t line; /* the offset of the last line in `out` */
	/* the column, from 0, of the previous statement if that is a rule; otherwise NO_RULE */
	size_t rule_column;
};

static size_t column_of(const struct rewriter *rewriter)
{
	return rewriter->out.nr - rewriter->line;
}

static void write_byte(struct rewriter *rewriter, char byte)
{
	if (ARRAY_GROW(&rewriter->out.items, rewriter->out.nr, &rewriter->out.capacity, 4096) < 0)
		out_of_memory();
	rewriter->out.items[rewriter->out.nr++] = byte;
	if (byte == '\n')
		rewriter->line = rewriter->out.nr;
}

static void copy_up_to(struct rewriter *rewriter, uint32_t end)
{
	for (; rewriter->read < end; rewriter->read++)
		write_byte(rewriter, rewriter->file->text[rewriter->read]);
}

/* Writes new text with the line ends of the file. */
static void write_text(struct rewriter *rewriter, const char *text)
{
	for (; *text; text++) {
		if (text[0] == '\r' && text[1] == '\n')
			continue;
		if (*text == '\n' && rewriter->crlf)
			write_byte(rewriter, '\r');
		write_byte(rewriter, *text);
	}
}

/* Returns the length of the output without the blanks that end it. */
static size_t trimmed_length(const struct rewriter *rewriter)
{
	size_t length = rewriter->out.nr;

	while (length > rewriter->line && strchr(BLANKS, rewriter->out.items[length - 1]))
		length--;
	return length;
}

static void go_to_first_column(struct rewriter *rewriter)
{
	rewriter->out.nr = trimmed_length(rewriter);
	if (column_of(rewriter) > 0)
		write_text(rewriter, "\n");
}

static bool ends_with_empty_line(const struct rewriter *rewriter)
{
	const char *ending = rewriter->crlf ? "\n\r\n" : "\n\n";
	const size_t bytes = strlen(ending);

	return rewriter->out.nr >= bytes &&
	       memcmp(rewriter->out.items + rewriter->out.nr - bytes, ending, bytes) == 0;
}

/* Applies one change. Deleted ranges may overlap each other and an insertion point. */
static void write_splice(struct rewriter *rewriter, struct splice *splice)
{
	const char *text = splice->text;

	copy_up_to(rewriter, splice->old.begin);
	if (splice->own_lines)
		go_to_first_column(rewriter);
	if (splice->own_lines && *text == '\n' && ends_with_empty_line(rewriter))
		text++;
	splice->written.begin = (uint32_t)rewriter->out.nr;
	write_text(rewriter, text);
	if (splice->own_lines && column_of(rewriter) > 0)
		write_text(rewriter, "\n");
	splice->written.end = (uint32_t)rewriter->out.nr;
	rewriter->read = MAX(rewriter->read, splice->old.end);
	if (splice->has_rule)
		rewriter->rule_column = 0;
}

static void write_up_to(struct rewriter *rewriter, uint32_t offset)
{
	for (; rewriter->nr_done < rewriter->splices.nr; rewriter->nr_done++) {
		struct splice *splice = rewriter->splices.items[rewriter->nr_done];

		if (splice->old.begin > offset)
			break;
		write_splice(rewriter, splice);
	}
	copy_up_to(rewriter, offset);
}

/* Whether the statement would be parsed differently in the output's current column. */
static bool is_indented_too_far(const struct rewriter *rewriter, const struct syntax_node *node)
{
	const uint32_t begin = node->span.begin;

	/* A line that is indented deeper than a rule's name continues that rule. So a rule that
	 * moves right could lose its continuation lines, and any other statement could become
	 * one. */
	if (node->kind == SYNTAX_RULE)
		return span_is_multiline(node->file, node->span) &&
		       column_of(rewriter) > begin - line_start(node->file, begin);
	return trimmed_length(rewriter) == rewriter->line &&
	       column_of(rewriter) > rewriter->rule_column;
}

static void write_statement(struct rewriter *rewriter, const struct syntax_node *node)
{
	write_up_to(rewriter, node->span.begin);
	if (rewriter->read > node->span.begin)
		return; /* the statement has been deleted */
	if (rewriter->nr_done > 0 && is_indented_too_far(rewriter, node))
		go_to_first_column(rewriter);
	if (node->kind == SYNTAX_RULE) {
		rewriter->rule_column = column_of(rewriter);
		return;
	}
	if (node->kind == SYNTAX_TIER) {
		list_for_each (rule, &node->children)
			write_statement(rewriter, *rule);
		write_up_to(rewriter, node->body.end);
	}
	rewriter->rule_column = NO_RULE;
}

static int by_offset(const void *left, const void *right)
{
	const struct splice *a = left, *b = right;

	if (a->old.begin != b->old.begin)
		return COMPARE(a->old.begin, b->old.begin);
	return COMPARE(a->old.end, b->old.end);
}

const char *splices_apply(struct splices *splices, const struct syntax_file *file)
{
	const char *line_feed = strchr(file->text, '\n');
	struct rewriter rewriter = {
		.file = file,
		.crlf = line_feed && line_feed > file->text && line_feed[-1] == '\r',
		.rule_column = NO_RULE,
	};

	list_sort(&splices->list, by_offset);
	list_for_each (splice, &splices->list)
		if (splice->file == file)
			*list_push(&splices->arena, &rewriter.splices) = splice;
	if (!rewriter.splices.nr)
		return file->text;

	copy_up_to(&rewriter, file->root.span.begin);
	rewriter.line = rewriter.out.nr;
	list_for_each (statement, &file->root.children)
		write_statement(&rewriter, *statement);
	write_up_to(&rewriter, file->root.span.end);
	write_byte(&rewriter, '\0');
	arena_on_free(&splices->arena, free, rewriter.out.items);
	return rewriter.out.items;
}

bool splices_trace(const struct splices *splices, const struct syntax_file *file, size_t *offset)
{
	size_t old_end = 0, new_end = 0;

	list_for_each (splice, &splices->list) {
		if (splice->file != file || splice->written.begin > *offset)
			continue;
		if (*splice->text && *offset <= splice->written.end) {
			*offset = splice->old.begin;
			return true;
		}
		old_end = MAX(old_end, splice->old.end);
		new_end = splice->written.end;
	}
	*offset = MIN(*offset - new_end + old_end, file->root.span.end);
	return false;
}
