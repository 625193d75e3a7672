// SPDX-License-Identifier: GPL-2.0
/* Extracts an editor's view, the part of the policy that this tenant may read, and merges an edited
 * view back into the policy's files. */
#include "api/ops/revisions.h"
#include "policy/language/text_write.h"
#include "scope.h"
#include "utf8.h"

#define VIEW_FILE "policy.dfw"

/* Returns 0, or fail() if the editor owns the implicit tier, which has no `tier` block to
 * extract. */
static int check_blocks(const struct scope *scope)
{
	list_for_each (object, &scope->objects)
		if ((*object)->is_own_tier && !(*object)->node)
			return fail_invalid(
				"tier %s is not written as a block; an editor cannot work on "
				"rules outside of tiers",
				(*object)->name);
	return 0;
}

/* Joins texts, with an empty line between two. */
static const char *join_paragraphs(struct arena *arena, const struct string_list *paragraphs)
{
	size_t bytes = 1;
	char *text, *to;

	list_for_each (paragraph, paragraphs)
		bytes += strlen(*paragraph) + 2;
	text = to = arena_alloc(arena, bytes);
	list_for_each (paragraph, paragraphs) {
		if (to > text)
			to = stpcpy(to, "\n\n");
		to = stpcpy(to, *paragraph);
	}
	return text;
}

static struct policy defaults_of(const struct scope *scope)
{
	struct policy model = {};

	memcpy(model.defaults, scope->draft.policy->defaults, sizeof(model.defaults));
	return model;
}

int scope_view_text(const struct scope *scope, struct arena *arena, const char **text)
{
	const struct policy defaults = defaults_of(scope);
	const int r = check_blocks(scope);
	struct string_list blocks = {};

	if (r < 0)
		return r;
	list_for_each (object, &scope->objects) {
		const struct syntax_node *node = (*object)->node;
		const char *block;

		if (!node || !(*object)->visible)
			continue;
		if (scope_owns(scope, (*object)->kind, (*object)->name))
			block = node_text(arena, node);
		else
			block = arena_printf(arena, "%s # only an operator changes this",
					     span_text(arena, node->file, node->span));
		*list_push(arena, &blocks) = block;
	}
	*list_push(arena, &blocks) = model_text(arena, &defaults);
	*text = join_paragraphs(arena, &blocks);
	return 0;
}

int scope_view(const struct scope *scope, json_t **view)
{
	_cleanup_arena_ struct arena arena = {};
	const char *text = NULL;
	const int r = scope_view_text(scope, &arena, &text);

	if (r < 0)
		return r;
	*view = must_have(bundle_of_text(VIEW_FILE, json_string(text)));
	json_object_set(*view, "generation", json_object_get(scope->saved, "generation"));
	return 0;
}

/* ---- The way back ---------------------------------------------------------------------------- */

/* Adds an object's declaration, if any, to the policy `model`. The rules of the editor's own tiers
 * are left out, so that comparisons ignore them. */
static void add_declaration(struct arena *arena, struct policy *model,
			    const struct scope_object *object)
{
	if (object->group)
		*list_push(arena, &model->groups) = object->group;
	if (object->service)
		*list_push(arena, &model->services) = object->service;
	if (object->tier) {
		struct tier *tier = arena_copy(arena, object->tier, sizeof(*tier));

		if (object->is_own_tier)
			tier->rules.nr = 0;
		*list_push(arena, &model->tiers) = tier;
	}
}

/* Whether both are declared alike, apart from the rules of an editor's tier. */
static bool have_same_declaration(const struct scope_object *a, const struct scope_object *b)
{
	_cleanup_arena_ struct arena arena = {};
	struct policy left = {}, right = {};

	add_declaration(&arena, &left, a);
	add_declaration(&arena, &right, b);
	return streq(model_text(&arena, &left), model_text(&arena, &right));
}

/* Returns the canonical text of all that the editor may not change. */
static const char *text_of_rest(struct arena *arena, const struct scope *scope)
{
	struct policy rest = defaults_of(scope);

	rest.profiles = scope->draft.policy->profiles;
	list_for_each (object, &scope->objects)
		if ((*object)->tier || !scope_owns(scope, (*object)->kind, (*object)->name))
			add_declaration(arena, &rest, *object);
	return model_text(arena, &rest);
}

/* Refuses an object of an edited view that the editor may not use or define in this way. No message
 * tells whether a hidden object exists. */
static int check_edited_object(const struct scope *scope, const struct scope_object *edited)
{
	const struct scope_object *old = scope_find(scope, edited->kind, edited->name);
	const bool is_declared = edited->node || edited->tier;
	const char *kind = enum_name(&type_scope_kind, edited->kind);
	const bool was_visible = old && old->visible;
	const bool is_unchanged = was_visible && have_same_declaration(edited, old);
	const bool is_reserved_group = edited->kind == SCOPE_GROUP &&
				       strncmp(edited->name, OWN_PREFIX, strlen(OWN_PREFIX)) == 0;

	if (is_declared && !is_unchanged && !scope_owns(scope, edited->kind, edited->name))
		return forbid("%s %s is not yours: an editor changes the rules of the own tiers, "
			      "and the groups and services \"TIER-...\" that only they use",
			      kind, edited->name);
	if (edited->tier && !is_unchanged)
		return forbid("%s %s: only an operator changes its applied-to", kind, edited->name);
	/* Built-in groups need no declaration, and nesting one in the editor's own group would
	 * reveal its members. */
	if (is_reserved_group && edited->visible && !was_visible)
		return forbid("only an operator uses the group %s", edited->name);
	return 0;
}

/* Refuses an edited view that changes more than the editor's scope. */
static int check_edited_view(const struct scope *scope, const struct scope *edited)
{
	list_for_each (object, &edited->objects) {
		int r = check_edited_object(scope, *object);

		if (r < 0)
			return r;
	}
	list_for_each (object, &scope->objects)
		if ((*object)->is_own_tier &&
		    !scope_declaration(edited, SCOPE_TIER, (*object)->name))
			return forbid("tier %s is missing: only an operator removes it",
				      (*object)->name);
	for (int i = 0; i < DFW_DIRECTIONS; i++) {
		const struct default_rule *old = &scope->draft.policy->defaults[i];
		const struct default_rule *new = &edited->draft.policy->defaults[i];

		if (new->given &&
		    (!old->given || new->action != old->action || new->log != old->log))
			return forbid("only an operator changes the defaults");
	}
	if (edited->draft.policy->profiles.nr)
		return forbid("only an operator defines profiles");
	return 0;
}

/* Replaces the editor's blocks by those of `edited`. New ones precede the editor's last tier. */
static void splice_blocks(struct splices *splices, const struct scope *scope,
			  const struct scope *edited)
{
	struct arena *arena = &splices->arena;
	const struct scope_object *last_tier = NULL;
	struct string_list added = {};

	list_for_each (new, &edited->objects)
		if ((*new)->node && !scope_declaration(scope, (*new)->kind, (*new)->name))
			*list_push(arena, &added) = node_text(arena, (*new)->node);
	list_for_each (old, &scope->objects)
		if ((*old)->is_own_tier)
			last_tier = *old;
	list_for_each (object, &scope->objects) {
		const struct scope_object *old = *object;
		const struct scope_object *new = scope_declaration(edited, old->kind, old->name);

		if (!old->node || !scope_owns(scope, old->kind, old->name))
			continue;
		if (!new) {
			splice_replace(splices, old->node, "");
		} else if (old == last_tier) {
			*list_push(arena, &added) = node_text(arena, new->node);
			splice_replace(splices, old->node, join_paragraphs(arena, &added));
		} else {
			splice_replace(splices, old->node, node_text(arena, new->node));
		}
	}
}

/* Whether a text has a control character other than a tab or the end of a line. */
static bool steers_terminal(const char *text)
{
	for (const char *at = text; *at; at++)
		if (control_length(at) && !strchr("\t\n", *at) && strncmp(at, "\r\n", 2) != 0)
			return true;
	return false;
}

/* Parses `view`, the policy text that a tenant's editor has sent back, into *edited. Checks that it
 * changes only what `scope` lets that editor change. Returns 0, or a negative errno with a message;
 * syntax errors go into the context's reply. */
static int read_edited_view(const struct dfw_context *context, const struct scope *scope,
			    const json_t *view, struct scope *edited)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *texts = NULL;
	struct policy_bundle bundle;
	int r;

	if (record_decode(policy_bundle, view, &arena, &bundle) < 0)
		return fail_invalid(BUNDLE_FORM_TEXT);
	texts = record_encode(policy_bundle, &bundle);
	if (json_dumpb(texts, NULL, 0, JSON_COMPACT) > SCOPE_TEXT_MAX)
		return forbid("an editor's policy has at most %d bytes", SCOPE_TEXT_MAX);
	r = scope_read(edited, texts);
	/* `dfwctl policy show` prints comments verbatim, so a terminal escape sequence in one could
	 * hide a rule. A JSON policy has been converted to text by now, so it is checked too. */
	list_for_each (file, &edited->draft.bundle.files)
		if (steers_terminal(file->text))
			return forbid("an editor's policy cannot have control characters");
	if (r < 0)
		return policy_errors_fail(context, r, &edited->draft.errors);
	r = check_edited_view(scope, edited);
	if (r < 0)
		return r;
	return check_blocks(edited);
}

int scope_merge(const struct dfw_context *context, const struct scope *scope, const json_t *view,
		json_t **whole)
{
	_cleanup_scope_ struct scope edited = {.user = scope->user}, after = edited;
	_cleanup_splices_ struct splices splices = {};
	_cleanup_json_ json_t *spliced = NULL;
	struct policy_bundle bundle;
	int r = check_blocks(scope);

	if (r < 0)
		return r;
	r = read_edited_view(context, scope, view, &edited);
	if (r < 0)
		return r;
	splice_blocks(&splices, scope, &edited);
	bundle = draft_spliced(&scope->draft, &splices);
	spliced = record_encode(policy_bundle, &bundle);
	/* As a last line of defence, verify that the merged policy is unchanged outside the
	 * editor's scope. */
	if (scope_read(&after, spliced) < 0 ||
	    !streq(text_of_rest(&splices.arena, scope), text_of_rest(&splices.arena, &after)))
		return forbid("the change collides with the rest of the policy; try other "
			      "names, or ask an operator");
	*whole = TAKE_PTR(spliced);
	return 0;
}
