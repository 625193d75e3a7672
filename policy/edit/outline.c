// SPDX-License-Identifier: GPL-2.0
/* Finds where the statements of a policy's text begin and end, by the rules of text_read.c. */
#include <ctype.h>

#include "policy/edit/outline.h"
#include "common/base/util.h"
#include "common/base/word_list.h"

#define BLANKS	    " \t\r"
#define PUNCTUATION "{}(),;"

/* It is empty at the end of the text. */
struct outline_token {
	const char *begin, *end;
	bool follows_newline;
};

struct outliner {
	struct arena *arena;
	struct outline *outline;
	const char *text;
	const char *at; /* the first byte that no item has yet */
};

/* ---- Tokens ---------------------------------------------------------------------------------- */

/* Returns the length of "NAME:" if the text begins with that, and is no IPv6 address; or 0. */
static size_t label_length(const char *text)
{
	size_t length = 0;

	while (isalnum((unsigned char)text[length]) ||
	       (text[length] && strchr("_.-", text[length])))
		length++;
	if (!length || text[length] != ':')
		return 0;
	if (text[length + 1 + strspn(text + length + 1, "0123456789abcdefABCDEF")] == ':')
		return 0;
	return length + 1;
}

static size_t string_length(const char *text)
{
	size_t length = 1;

	while (text[length] && !strchr("\"\n", text[length]))
		length += text[length] == '\\' && text[length + 1] ? 2 : 1;
	return text[length] == '"' ? length + 1 : length;
}

static size_t token_length(const char *text)
{
	if (!*text)
		return 0;
	if (strchr(PUNCTUATION, *text))
		return 1;
	if (*text == '"')
		return string_length(text);
	if (label_length(text))
		return label_length(text);
	return strcspn(text, BLANKS PUNCTUATION "\n\"#");
}

static struct outline_token token_after(const char *text)
{
	struct outline_token token = {};

	for (text += strspn(text, BLANKS); *text == '#' || *text == '\n';) {
		if (*text == '\n')
			token.follows_newline = true;
		text += *text == '\n' ? 1 : strcspn(text, "\n");
		text += strspn(text, BLANKS);
	}
	token.begin = text;
	token.end = text + token_length(text);
	return token;
}

/* `words` are separated by spaces. */
static bool token_is_one_of(struct outline_token token, const char *words)
{
	char word[16] = {};

	if (token.end == token.begin || token.end - token.begin >= (ptrdiff_t)sizeof(word))
		return false;
	memcpy(word, token.begin, (size_t)(token.end - token.begin));
	return word_listed(words, word);
}

static bool is_label_token(struct outline_token token)
{
	return label_length(token.begin) > 0;
}

static bool names_action(struct outline_token token)
{
	return token_is_one_of(token, "allow drop reject pass");
}

/* Columns count from 1. */
static size_t column_of_token(const struct outliner *outliner, struct outline_token token)
{
	const char *newline = memrchr(outliner->text, '\n', (size_t)(token.begin - outliner->text));

	return (size_t)(token.begin - (newline ? newline + 1 : outliner->text)) + 1;
}

/* ---- The end of a statement ------------------------------------------------------------------ */

/* The tokens of a statement so far. */
struct open_statement {
	enum outline_kind parent;
	struct outline_token first, last;
	size_t nr_parentheses;
	size_t column; /* of `first`; 0: not known yet */
};

static bool is_list_of_members(enum outline_kind kind)
{
	return kind == OUTLINE_GROUP || kind == OUTLINE_SERVICE || kind == OUTLINE_PROFILE;
}

static bool ends_at_newline(const struct outliner *outliner, struct open_statement *open,
			    struct outline_token next)
{
	const bool is_assertion = token_is_one_of(open->first, "assert");
	const bool is_rule =
		is_assertion || is_label_token(open->first) || names_action(open->first);

	if (open->nr_parentheses || token_is_one_of(open->last, ", and or not"))
		return false;
	if (!is_rule || is_list_of_members(open->parent) || is_label_token(next))
		return true;
	if (names_action(next) && !is_label_token(open->last) &&
	    !token_is_one_of(open->last, "assert"))
		return true;
	if (!open->column)
		open->column = column_of_token(outliner, open->first);
	return column_of_token(outliner, next) <= open->column;
}

/* In a service, a comma may also stand between ports, or between types of ICMP. */
static bool ends_at_comma(const struct open_statement *open, struct outline_token comma)
{
	const char next = *token_after(comma.end).begin;

	if (open->parent != OUTLINE_SERVICE)
		return is_list_of_members(open->parent);
	if (next == '}')
		return true;
	return !isdigit((unsigned char)next) && !token_is_one_of(open->first, "icmp icmp6");
}

static bool ends_before(const struct outliner *outliner, struct open_statement *open,
			struct outline_token next)
{
	if (!*next.begin || *next.begin == '}' || *next.begin == ';')
		return true;
	if (open->parent == OUTLINE_FILE && *open->last.begin == '{')
		return true;
	if (next.follows_newline && ends_at_newline(outliner, open, next))
		return true;
	return *next.begin == ',' && ends_at_comma(open, next);
}

/* Returns the end of the statement's last token. */
static const char *end_of_body(const struct outliner *outliner, enum outline_kind parent,
			       struct outline_token first)
{
	struct open_statement open = {.parent = parent, .first = first, .last = first};

	for (;;) {
		const struct outline_token next = token_after(open.last.end);

		if (ends_before(outliner, &open, next))
			return open.last.end;
		if (*next.begin == '(')
			open.nr_parentheses++;
		if (*next.begin == ')' && open.nr_parentheses)
			open.nr_parentheses--;
		open.last = next;
	}
}

static const char *end_of_trail(const char *text)
{
	const char *end = text, *next = text + strspn(text, BLANKS);

	if (*next == ';' || *next == ',') {
		end = next + 1;
		next = end + strspn(end, BLANKS);
	}
	if (*next == '#')
		end = next = strchrnul(next, '\n');
	return *next == '\n' ? next + 1 : end;
}

/* ---- Items ----------------------------------------------------------------------------------- */

static const char *take_up_to(struct outliner *outliner, const char *end)
{
	const char *begin = outliner->at;

	outliner->at = end;
	return arena_copy(outliner->arena, begin, (size_t)(end - begin));
}

static const char *words_of_body(struct arena *arena, const char *body)
{
	char *words = arena_alloc(arena, 2 * strlen(body) + 1), *end = words;

	for (struct outline_token token = token_after(body); *token.begin;
	     token = token_after(token.end)) {
		end = mempcpy(end, token.begin, (size_t)(token.end - token.begin));
		*end++ = ' ';
	}
	return words;
}

/* Returns the token without its quotes or its colon. */
static const char *name_in_token(struct arena *arena, struct outline_token token)
{
	if (*token.begin == '"')
		token.begin++;
	if (token.end > token.begin && strchr("\":", token.end[-1]))
		token.end--;
	return arena_copy(arena, token.begin, (size_t)(token.end - token.begin));
}

static enum outline_kind kind_of_item(const struct outline_item *item, struct outline_token first)
{
	const bool has_brace = item->body[strlen(item->body) - 1] == '{';

	if (item->parent->kind == OUTLINE_PROFILE)
		return OUTLINE_OTHER;
	if (is_list_of_members(item->parent->kind))
		return OUTLINE_MEMBER;
	if (item->parent->kind == OUTLINE_FILE && has_brace) {
		if (token_is_one_of(first, "tier"))
			return OUTLINE_TIER;
		if (token_is_one_of(first, "group"))
			return OUTLINE_GROUP;
		return token_is_one_of(first, "service") ? OUTLINE_SERVICE : OUTLINE_PROFILE;
	}
	if (is_label_token(first) || names_action(first))
		return OUTLINE_RULE;
	if (token_is_one_of(first, "default"))
		return OUTLINE_DEFAULT;
	return token_is_one_of(first, "include") ? OUTLINE_INCLUDE : OUTLINE_OTHER;
}

/* Sets the item's name, and returns its key among its siblings. */
static const char *name_item(struct arena *arena, struct outline_item *item,
			     struct outline_token first)
{
	const struct outline_token second = token_after(first.end);
	const bool is_setting = item->parent->kind == OUTLINE_PROFILE;
	const bool has_keyword =
		outline_is_block(item) ||
		(is_setting && token_is_one_of(first, "timeout ethertype")) ||
		(item->kind == OUTLINE_DEFAULT && token_is_one_of(second, "in out"));

	if (has_keyword) {
		item->name = name_in_token(arena, second);
		return arena_printf(arena, "%s %s", name_in_token(arena, first), item->name);
	}
	if (is_setting || item->kind == OUTLINE_DEFAULT ||
	    (item->kind == OUTLINE_RULE && is_label_token(first))) {
		item->name = name_in_token(arena, first);
		return arena_printf(arena, "%s%s", item->name,
				    item->kind == OUTLINE_RULE ? ":" : "");
	}
	return arena_copy(arena, item->words, strlen(item->words) - 1);
}

/* Equal statements are told apart by a number. */
static void enter_item(struct outliner *outliner, struct outline_item *item, const char *key)
{
	struct hash_table *by_key = &outliner->outline->by_key;
	struct arena *arena = outliner->arena;
	struct outline_item *first;

	if (item->parent && item->parent->kind != OUTLINE_FILE)
		key = arena_printf(arena, "%s/%s", item->parent->key, key);
	item->key = key;
	first = hash_table_add_name(arena, by_key, key, item);
	if (first == item)
		return;
	item->key = arena_printf(arena, "%s #%zu", key, ++first->nr_repetitions);
	hash_table_add_name(arena, by_key, item->key, item);
}

static void read_children(struct outliner *outliner, struct outline_item *parent);

static void read_item(struct outliner *outliner, struct outline_item *parent,
		      struct outline_token first)
{
	struct outline_item *item = arena_new(outliner->arena, struct outline_item, 1);

	*item = (struct outline_item){
		.opening = "", .closing = "", .parent = parent, .index = parent->children.nr};
	*list_push(outliner->arena, &parent->children) = item;
	item->lead = take_up_to(outliner, first.begin);
	item->body = take_up_to(outliner, end_of_body(outliner, parent->kind, first));
	if (strchr(item->body, '\n'))
		item->column = column_of_token(outliner, first);
	item->words = words_of_body(outliner->arena, item->body);
	item->kind = kind_of_item(item, first);
	enter_item(outliner, item, name_item(outliner->arena, item, first));
	if (outline_is_block(item)) {
		item->opening = take_up_to(outliner, end_of_trail(outliner->at));
		read_children(outliner, item);
	}
	item->trail = take_up_to(outliner, end_of_trail(outliner->at));
}

/* Reads up to the end of the block or file. */
static void read_children(struct outliner *outliner, struct outline_item *parent)
{
	struct outline_token next = token_after(outliner->at);

	while (*next.begin && (*next.begin != '}' || parent->kind == OUTLINE_FILE)) {
		if (*next.begin == ';' || *next.begin == ',') {
			next = token_after(next.end);
			continue;
		}
		read_item(outliner, parent, next);
		next = token_after(outliner->at);
	}
	parent->closing = take_up_to(outliner, next.end);
}

void outline_add_file(struct arena *arena, struct outline *outline, const char *name,
		      const char *text)
{
	struct outliner outliner = {.arena = arena, .outline = outline, .text = text, .at = text};
	struct outline_item *file = arena_new(arena, struct outline_item, 1);

	*file = (struct outline_item){.kind = OUTLINE_FILE,
				      .lead = "",
				      .body = "",
				      .opening = "",
				      .trail = "",
				      .words = "",
				      .name = arena_strdup(arena, name)};
	*list_push(arena, &outline->files) = file;
	enter_item(&outliner, file, arena_printf(arena, "file %s", name));
	read_children(&outliner, file);
}
