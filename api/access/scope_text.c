// SPDX-License-Identifier: GPL-2.0
/* An editor's view of the policy, and its way back into the policy's texts. */
#include <ctype.h>

#include "api/ops/revisions.h"
#include "scope.h"
#include "policy/language/model.h"
#include "utf8.h"

#define VIEW_FILE "policy.dfw"

/* The text of a group, a service or a tier. */
struct text_block {
	enum scope_kind kind;
	const char *name;
	const char *text;  /* its file */
	const char *begin; /* the comments right above it, or else `head` */
	const char *head;  /* its keyword */
	const char *end;   /* after its '}', and a comment on that line */
};

struct text_blocks {
	struct text_block *items;
	size_t nr, capacity;
};

/* Frees the list. */
static void text_blocks_free(struct text_blocks *blocks)
{
	free(blocks->items);
}

/* Returns the place after the next '}' that is in no string or comment, or NULL. */
static const char *after_brace(const char *at)
{
	for (bool quoted = false; *at; at++) {
		if (quoted && *at == '\\' && at[1])
			at++;
		else if (*at == '"')
			quoted = !quoted;
		else if (!quoted && *at == '#')
			at += strcspn(at, "\n") - 1;
		else if (!quoted && *at == '}')
			return at + 1;
	}
	return NULL;
}

/* Returns the start of the line that has `at`. */
static const char *start_of_line(const char *text, const char *at)
{
	while (at > text && at[-1] != '\n')
		at--;
	return at;
}

/* Finds the block whose name is at `place`. Returns false if the text has none there. */
static bool find_block(const json_t *files, const struct place *place, struct text_block *block)
{
	const char *keyword = enum_name(&type_scope_kind, block->kind);
	const size_t length = strlen(keyword);
	const char *text = place->file ? json_string_value(bundle_text(files, place->file)) : NULL;
	const char *line = text, *at;

	for (unsigned int i = 1; line && i < place->line; i++)
		line = strchr(line, '\n') ? strchr(line, '\n') + 1 : NULL;
	if (!line || place->path || !place->column || place->column > strcspn(line, "\n"))
		return false;
	for (at = line + place->column - 1; at > line && isspace((unsigned char)at[-1]);)
		at--;
	if ((size_t)(at - line) < length || strncmp(at - length, keyword, length) != 0)
		return false;
	block->text = text;
	block->begin = block->head = at - length;
	block->end = after_brace(at);
	if (block->end && block->end[strspn(block->end, " \t")] == '#')
		block->end += strcspn(block->end, "\n");
	for (bool above = line + strspn(line, " \t") == block->head; above && line > text;) {
		line = start_of_line(text, line - 1);
		above = line[strspn(line, " \t")] == '#';
		if (above)
			block->begin = line;
	}
	return block->end;
}

typedef bool object_test(const struct scope *scope, enum scope_kind kind, const char *name);

/* Adds a block of `texts` if `wanted` says so for `scope`. Returns 0 or fail(). */
static int add_text_block(const struct scope *texts, const struct scope *scope, object_test *wanted,
			  struct text_block block, const struct place *place,
			  struct text_blocks *blocks)
{
	if (!scope_declaration(texts, block.kind, block.name) ||
	    !wanted(scope, block.kind, block.name))
		return 0;
	if (!find_block(json_object_get(bundle_meant(texts->saved), "files"), place, &block))
		return fail(-EINVAL,
			    "%s %s is not written as a block of text; an editor cannot work on the "
			    "JSON form, or on rules outside of tiers",
			    enum_name(&type_scope_kind, block.kind), block.name);
	if (ARRAY_GROW(&blocks->items, blocks->nr, &blocks->capacity, 16) < 0)
		return -ENOMEM;
	blocks->items[blocks->nr++] = block;
	return 0;
}

/* Lists groups, services and tiers by add_text_block(). */
static int list_text_blocks(const struct scope *texts, const struct scope *scope,
			    object_test *wanted, struct text_blocks *blocks)
{
	const struct policy *policy = texts->policy;
	int r = 0;

#define ADD_BLOCKS(list, word)                                                                     \
	for (size_t i = 0; i < policy->list.nr && r == 0; i++)                                     \
	r = add_text_block(texts, scope, wanted,                                                   \
			   (struct text_block){.kind = word, .name = policy->list.items[i]->name}, \
			   &policy->list.items[i]->place, blocks)
	ADD_BLOCKS(groups, SCOPE_GROUP);
	ADD_BLOCKS(services, SCOPE_SERVICE);
	ADD_BLOCKS(tiers, SCOPE_TIER);
#undef ADD_BLOCKS
	return r;
}

/* Writes the bytes from `begin` up to `end`. */
static void write_between(FILE *out, const char *begin, const char *end)
{
	fwrite(begin, 1, (size_t)(end - begin), out);
}

/* Closes a stream of open_memstream(), frees its text, and returns that as a string. */
static json_t *closed_text(FILE *out, char **text)
{
	json_t *string = fclose(out) == 0 ? json_string(*text) : NULL;

	free(*text);
	return string;
}

int scope_view(const struct scope *scope, json_t **view)
{
	_cleanup_(text_blocks_free) struct text_blocks blocks = {};
	int r = list_text_blocks(scope, scope, scope_sees, &blocks);
	const char *direction;
	char *text = NULL;
	json_t *rule;
	size_t bytes;
	FILE *out;

	if (r < 0)
		return r;
	out = must_have(open_memstream(&text, &bytes));
	for (size_t i = 0; i < blocks.nr; i++) {
		const struct text_block *block = &blocks.items[i];

		if (scope_owns(scope, block->kind, block->name)) {
			write_between(out, block->begin, block->end);
		} else {
			write_between(out, block->head, after_brace(block->head));
			fputs(" # only an operator changes this", out);
		}
		fputs("\n\n", out);
	}
	json_object_foreach (json_object_get(scope->model, "defaults"), direction, rule)
		fprintf(out, "default %s %s%s\n", direction, json_text_or(rule, "action", "drop"),
			json_object_get(rule, "log") ? " log" : "");
	*view = bundle_of_text(VIEW_FILE, closed_text(out, &text));
	json_object_set(*view, "generation", json_object_get(scope->saved, "generation"));
	if (*view)
		return 0;
	return -ENOMEM;
}

/* ---- The way back ---------------------------------------------------------------------------- */

/* Whether two members are equal, or both missing. */
static bool has_equal(const json_t *a, const json_t *b, const char *key)
{
	return json_object_get(a, key) == json_object_get(b, key) ||
	       json_equal(json_object_get(a, key), json_object_get(b, key));
}

/* Refuses an object of an edited view that the editor may not use or define in this way. No message
 * tells whether a hidden object exists. */
static int check_edited_object(const struct dfw_context *context, const struct scope *scope,
			       const struct scope_object *edited)
{
	const struct scope_object *old = scope_find(scope, edited->kind, edited->name);
	const json_t *old_declaration = scope_declaration(scope, edited->kind, edited->name);
	const char *kind = enum_name(&type_scope_kind, edited->kind);
	const bool was_visible = old && old->visible;
	const bool is_unchanged = was_visible && json_equal(edited->declaration, old_declaration);
	const bool is_reserved_group = edited->kind == SCOPE_GROUP &&
				       strncmp(edited->name, OWN_PREFIX, strlen(OWN_PREFIX)) == 0;

	if (edited->declaration && !is_unchanged && !scope_owns(scope, edited->kind, edited->name))
		return forbid(context,
			      "%s %s is not yours: an editor changes the rules of the own tiers, "
			      "and the groups and services \"TIER-...\" that only they use",
			      kind, edited->name);
	if (edited->declaration && !has_equal(edited->declaration, old_declaration, "applied_to"))
		return forbid(context, "%s %s: only an operator changes its applied-to", kind,
			      edited->name);
	/* dfw's own groups need no declaration, and a group around one would show its members. */
	if (is_reserved_group && edited->visible && !was_visible)
		return forbid(context, "only an operator uses the group %s", edited->name);
	return 0;
}

/* Refuses an edited view that changes more than the editor's scope. */
static int check_edited_view(const struct dfw_context *context, const struct scope *scope,
			     const struct scope *edited)
{
	list_for_each (object, &edited->objects) {
		int r = check_edited_object(context, scope, *object);

		if (r < 0)
			return r;
	}
	list_for_each (object, &scope->objects)
		if ((*object)->is_own_tier &&
		    !scope_declaration(edited, SCOPE_TIER, (*object)->name))
			return forbid(context, "tier %s is missing: only an operator removes it",
				      (*object)->name);
	for (int i = 0; i < DFW_DIRECTIONS; i++)
		if (edited->policy->defaults[i].given &&
		    !has_equal(json_object_get(edited->model, "defaults"),
			       json_object_get(scope->model, "defaults"),
			       i == DFW_IN ? "in" : "out"))
			return forbid(context, "only an operator changes the defaults");
	if (json_array_size(json_object_get(edited->model, "profiles")))
		return forbid(context, "only an operator defines profiles");
	return 0;
}

/* Returns the block of the list with the kind and name of `like`, or NULL. */
static const struct text_block *same_block(const struct text_blocks *blocks,
					   const struct text_block *like)
{
	for (size_t i = 0; i < blocks->nr; i++)
		if (strcmp(blocks->items[i].name, like->name) == 0 &&
		    blocks->items[i].kind == like->kind)
			return &blocks->items[i];
	return NULL;
}

/* Returns the first block of the file that begins at `from` or later, or NULL. */
static const struct text_block *next_block(const struct text_blocks *blocks, const char *text,
					   const char *from)
{
	const struct text_block *next = NULL;

	for (const struct text_block *one = blocks->items; one < blocks->items + blocks->nr; one++)
		if (one->text == text && one->head >= from && (!next || one->head < next->head))
			next = one;
	return next;
}

/* Returns a file's text with the `new` blocks in place of the `old` ones. Those without a
 * predecessor come before the editor's last tier. */
static json_t *spliced_text(const char *text, const struct text_blocks *old,
			    const struct text_blocks *new)
{
	const char *at = text;
	char *spliced = NULL;
	size_t bytes;
	FILE *out = open_memstream(&spliced, &bytes);

	if (!out)
		return NULL;
	for (const struct text_block *block; (block = next_block(old, text, at));) {
		const struct text_block *successor = same_block(new, block);

		write_between(out, at, block->begin);
		for (size_t i = 0; block == &old->items[old->nr - 1] && i < new->nr; i++)
			if (!same_block(old, &new->items[i])) {
				write_between(out, new->items[i].begin, new->items[i].end);
				fputs("\n\n", out);
			}
		at = block->end;
		if (!successor) {
			if (block->begin == start_of_line(text, block->begin))
				at += strspn(at, "\n");
			continue;
		}
		write_between(out, successor->begin, successor->end);
		if (successor->end != after_brace(successor->head) && *at != '\n')
			fputc('\n', out);
	}
	fputs(at, out);
	return closed_text(out, &spliced);
}

/* Sets *whole to the bundle of `scope` with the editor's blocks of `edited`. */
static int splice_blocks(const struct scope *scope, const struct scope *edited, json_t **whole)
{
	_cleanup_(text_blocks_free) struct text_blocks old = {}, new = {};
	const json_t *bundle = bundle_meant(scope->saved);
	_cleanup_json_ json_t *files = json_array();
	int r = list_text_blocks(scope, scope, scope_owns, &old);
	json_t *file;
	size_t i;

	if (r == 0)
		r = list_text_blocks(edited, scope, scope_owns, &new);
	json_array_foreach (json_object_get(bundle, "files"), i, file)
		if (r == 0 && json_array_append_new(
				      files, json_pack("{s:O, s:o}", "name",
						       json_object_get(file, "name"), "text",
						       spliced_text(json_text_or(file, "text", ""),
								    &old, &new))) < 0)
			r = -ENOMEM;
	if (r == 0)
		*whole = json_pack("{s:O, s:O}", "main", json_object_get(bundle, "main"), "files",
				   files);
	if (r == 0 && !*whole)
		return -ENOMEM;
	return r;
}

/* Whether a text has a control character other than a tab or the end of a line. */
static bool steers_terminal(const char *text)
{
	for (const char *at = text; *at; at++)
		if (control_length(at) && !strchr("\t\n", *at) && strncmp(at, "\r\n", 2) != 0)
			return true;
	return false;
}

int scope_merge(const struct dfw_context *context, const struct scope *scope, const json_t *view,
		json_t **whole)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_scope_ struct scope edited = {.user = scope->user}, after = edited;
	_cleanup_json_ json_t *texts =
		json_pack("{s:O*, s:O*}", "main", json_object_get(view, "main"), "files",
			  json_object_get(view, "files"));
	_cleanup_json_ json_t *spliced = NULL, *rest_before = NULL, *rest_after = NULL;
	const json_t *file;
	size_t i;
	int r;

	if (json_dumpb(texts, NULL, 0, JSON_COMPACT) > SCOPE_TEXT_MAX)
		return forbid(context, "an editor's policy has at most %d bytes", SCOPE_TEXT_MAX);
	/* `dfwctl policy show` prints comments as they are, so one could hide a rule there. */
	json_array_foreach (json_object_get(texts, "files"), i, file)
		if (steers_terminal(json_text_or(file, "text", "")))
			return forbid(context, "an editor's policy cannot have control characters");
	r = scope_read(&edited, texts, &errors);
	if (r < 0)
		return policy_errors_fail(context, r, &errors);
	r = check_edited_view(context, scope, &edited);
	if (r < 0)
		return r;
	r = splice_blocks(scope, &edited, &spliced);
	if (r < 0)
		return r;
	/* This check alone must keep the editor in the scope, with any text. */
	if (scope_read(&after, spliced, &errors) == 0) {
		rest_before = scope_rest(scope);
		rest_after = scope_rest(&after);
	}
	if (!json_equal(rest_before, rest_after))
		return forbid(context, "the change collides with the rest of the policy; try other "
				       "names, or ask an operator");
	*whole = TAKE_PTR(spliced);
	return 0;
}
