// SPDX-License-Identifier: GPL-2.0
/* Gets, puts, moves and deletes the rules, groups, services and tiers of a draft: a parsed policy
 * that is being edited in its source text. */
#include "policy/edit/draft.h"
#include "policy/followed.h"
#include "policy/language/words.h"
#include "common/base/util.h"

#define SHORT_BODY_BYTES 60	   /* members up to this size are written on one line */
#define IMPLICIT_TIER	 "default" /* the tier of the rules that are written outside any tier */

static const char *const kind_words[DRAFT_KINDS] = {
	[SYNTAX_RULE] = "rule",
	[SYNTAX_GROUP] = "group",
	[SYNTAX_SERVICE] = "service",
	[SYNTAX_TIER] = "tier",
};

static bool has_members(enum syntax_kind kind)
{
	return kind == SYNTAX_GROUP || kind == SYNTAX_SERVICE;
}

/* ---- Reading --------------------------------------------------------------------------------- */

bool draft_entry_is_named(const struct draft_entry *entry, const char *name)
{
	if (entry->tier) {
		const size_t length = strlen(entry->tier);

		if (strncmp(name, entry->tier, length) == 0 && name[length] == '/')
			name += length + 1;
	}
	return streq(name, entry->name);
}

int draft_find(struct policy_draft *draft, enum syntax_kind kind, const char *name,
	       const struct draft_entry **entry)
{
	size_t nr = 0;

	*entry = NULL;
	list_for_each (candidate, &draft->entries[kind]) {
		if (draft_entry_is_named(candidate, name)) {
			*entry = candidate;
			nr++;
		}
	}
	if (nr > 1)
		return draft_refuse(draft, -EEXIST,
				    "%zu tiers have a rule \"%s\": name it as TIER/NAME", nr, name);
	return 0;
}

/* Returns the object, or NULL. `tier` is NULL for all kinds but rules. */
static const struct draft_entry *find_in(const struct policy_draft *draft, enum syntax_kind kind,
					 const char *tier, const char *name)
{
	list_for_each (entry, &draft->entries[kind])
		if (streq(entry->tier, tier) && draft_entry_is_named(entry, name))
			return entry;
	return NULL;
}

struct draft_object draft_get(struct arena *arena, const struct draft_entry *entry)
{
	struct draft_object object = {.kind = entry->kind,
				      .name = arena_strdup(arena, entry->name)};
	const struct syntax_node *node = entry->node;

	if (!node)
		return object;
	if (entry->tier)
		object.tier = arena_strdup(arena, entry->tier);
	if (node->value.end > node->value.begin)
		object.value = span_line(arena, node->file, node->value);
	if (has_members(entry->kind))
		list_for_each (member, &node->children)
			*list_push(arena, &object.members) =
				span_line(arena, node->file, (*member)->span);
	return object;
}

bool draft_entry_has_values(const struct draft_entry *entry, const struct draft_object *object)
{
	_cleanup_arena_ struct arena arena = {};
	const struct draft_object present = draft_get(&arena, entry);

	return streq(present.value, object->value) &&
	       record_equal(string_list, &present.members, &object->members);
}

/* ---- Committing a change --------------------------------------------------------------------- */

/* Returns the offset of an error in a text whose first line begins at `start`. */
static size_t offset_of_error(const struct policy_error *error, const char *text, size_t start)
{
	const char *line = text + start;

	for (unsigned int n = 1; n < error->line && strchr(line, '\n'); n++)
		line = strchr(line, '\n') + 1;
	return (size_t)(line - text) + strnlen(line, error->column - 1);
}

static void point_at_offset(struct policy_error *error, const struct syntax_file *file,
			    size_t offset)
{
	error->line = error->column = 1;
	for (size_t at = file->root.span.begin; at < offset; at++) {
		error->column++;
		if (file->text[at] == '\n') {
			error->line++;
			error->column = 1;
		}
	}
}

/* Looks for an occurrence of `value` in `text` that covers `offset` or ends there. Returns the
 * column of `offset` within that occurrence, counted from 1, or 0 if there is none. */
static unsigned int column_in_value(const char *text, size_t offset, const char *value)
{
	const size_t length = strlen(value), before = MIN(offset, length);
	const char *at = text + offset;
	const char *found = memmem(at - before, before + strnlen(at, length), value, length);

	if (!found)
		return 0;
	return (unsigned int)(at - found) + 1;
}

/* For an error in inserted text: sets its location to the object's value or member that has caused
 * it, if there is one. */
static void point_at_value(struct policy_error *error, const char *text, size_t offset,
			   const struct draft_object *object)
{
	_cleanup_arena_ struct arena arena = {};
	const char *origin = object->origin;
	unsigned int column = 0;

	if (object->value)
		column = MAX(column_in_value(text, offset, object->value), 1U);
	for (size_t i = 0; i < object->members.nr && !column; i++) {
		column = column_in_value(text, offset, object->members.items[i]);
		if (column)
			origin = arena_printf(&arena, "%s/%zu", origin, i);
	}
	if (!column)
		return;
	free(error->file);
	error->file = must_have(strdup(origin));
	error->line = 1;
	error->column = column;
}

/* Translates an error's location from the rejected new text (`failed`) to the original text, or to
 * a value of `object`. */
static void relocate_error(struct policy_error *error, const struct policy_draft *original,
			   const struct policy_draft *failed, const struct splices *splices,
			   const struct draft_object *object)
{
	list_for_each (file, &original->syntax) {
		const struct bundle_file *changed;
		size_t offset, old_offset;
		bool is_new;

		if (!error->line || !streq((*file)->name, error->file))
			continue;
		changed = hash_table_find_name(&failed->files, error->file);
		offset = offset_of_error(error, changed->text, (*file)->root.span.begin);
		old_offset = offset;
		is_new = splices_trace(splices, *file, &old_offset);
		point_at_offset(error, *file, old_offset);
		if (is_new && object && object->origin)
			point_at_value(error, changed->text, offset, object);
		return;
	}
}

/* Applies the changes if the policy stays valid and then contains `object`, which may be NULL. */
static int commit(struct policy_draft *draft, struct splices *splices,
		  const struct draft_object *object)
{
	const struct policy_bundle bundle = draft_spliced(draft, splices);
	_cleanup_draft_ struct policy_draft next = {};
	const int r = draft_open(&next, &bundle);
	const char *followed = draft_changed_followed(draft, &bundle);
	const struct tier *broken;

	if (r < 0) {
		draft_refuse(draft, r, "%s", next.refusal);
		for (size_t i = 0; i < next.errors.nr; i++)
			relocate_error(&next.errors.list[i], draft, &next, splices, object);
		draft->errors = next.errors;
		next.errors = (struct policy_errors){};
		return r;
	}
	if (followed)
		return draft_refuse(draft, -EINVAL, FOLLOWED_NO_EDIT, followed);
	broken = policy_new_fault(draft->policy, next.policy);
	if (broken)
		return draft_refuse(draft, -EINVAL, "%s", broken->fault);
	if (object) {
		const struct draft_entry *written =
			find_in(&next, object->kind, object->tier, object->name);

		if (!written || !draft_entry_has_values(written, object))
			return draft_refuse(
				draft, -EINVAL,
				"it would not read back as it was sent: give each rule or "
				"member by itself, on one line, without a # comment and "
				"without blanks around it");
	}
	draft_free(draft);
	*draft = next;
	next = (struct policy_draft){};
	return 0;
}

/* ---- Positions ------------------------------------------------------------------------------- */

static bool is_given(struct draft_position position)
{
	return position.before || position.after || position.first;
}

static int check_position(struct policy_draft *draft, enum syntax_kind kind,
			  struct draft_position position)
{
	const bool has_neighbour = position.before || position.after;

	if ((position.before && position.after) || (has_neighbour && position.first))
		return draft_refuse(draft, -EINVAL, "give only one of before, after and first");
	if (is_given(position) && has_members(kind))
		return draft_refuse(draft, -EINVAL, "only a rule or a tier has a position");
	return 0;
}

static int refuse_implicit_tier(struct policy_draft *draft)
{
	return draft_refuse(draft, -ENOTSUP,
			    "tier \"" IMPLICIT_TIER "\" has rules outside of braces");
}

/* dfw-follow rewrites its files, so a new statement must not go there. */
static bool is_followed(const struct draft_entry *entry)
{
	return entry->node && file_is_followed(entry->node->file->name);
}

static const struct draft_entry *first_own_tier(const struct policy_draft *draft)
{
	list_for_each (tier, &draft->entries[SYNTAX_TIER])
		if (!is_followed(tier))
			return tier;
	return NULL;
}

/* Returns the object next to which to insert: the one that `before` or `after` names, the first
 * one, or by default the last one that dfw-follow has not written. NULL if there is none. */
static const struct draft_entry *find_neighbour(const struct policy_draft *draft,
						enum syntax_kind kind, const char *tier,
						struct draft_position position)
{
	const char *name = string_or(position.before, position.after);
	const struct draft_entry *last = NULL;

	if (name)
		return find_in(draft, kind, tier, name);
	list_for_each (entry, &draft->entries[kind]) {
		if (!streq(entry->tier, tier))
			continue;
		if (position.first)
			return entry;
		if (has_members(kind) && tenant_of_file(entry->node->file->name))
			continue;
		if (!is_followed(entry))
			last = entry;
	}
	return last;
}

static const struct syntax_node *block_of_rules(const struct policy_draft *draft, const char *tier)
{
	return tier_rules_node(hash_table_find_name(&draft->policy->tiers_by_name, tier));
}

/* Finds where to insert the first object of its kind, or the first rule of a tier. */
static int find_first_point(struct policy_draft *draft, const char *tier,
			    struct insertion_point *point)
{
	const struct draft_entry *own_tier = first_own_tier(draft), *block;

	*point = (struct insertion_point){INSERT_AT_END_OF, &draft->syntax.items[0]->root};
	if (!tier) {
		if (own_tier && own_tier->node)
			*point = (struct insertion_point){INSERT_BEFORE, own_tier->node};
		return 0;
	}
	block = find_in(draft, SYNTAX_TIER, NULL, tier);
	if (!block && (own_tier || !name_valid(tier)))
		return draft_refuse(draft, -EINVAL,
				    "the policy has no tier '%.80s'; `policy edit` can add one",
				    tier);
	if (block && block->node)
		point->anchor = block_of_rules(draft, tier);
	return 0;
}

static int find_point(struct policy_draft *draft, enum syntax_kind kind, const char *tier,
		      struct draft_position position, struct insertion_point *point)
{
	const struct draft_entry *neighbour = find_neighbour(draft, kind, tier, position);
	const char *name = string_or(position.before, position.after);

	if (name && !neighbour && tier)
		return draft_refuse(draft, -EINVAL, "tier %.80s has no rule '%.160s'", tier, name);
	if (name && !neighbour)
		return draft_refuse(draft, -EINVAL, "there is no tier \"%.80s\"", name);
	if (!neighbour)
		return find_first_point(draft, tier, point);
	if (!neighbour->node)
		return refuse_implicit_tier(draft);
	*point = (struct insertion_point){INSERT_AFTER, neighbour->node};
	if (position.before || position.first)
		point->relation = INSERT_BEFORE;
	return 0;
}

/* ---- Writing objects ------------------------------------------------------------------------- */

/* Returns the text between the braces of a group or a service. */
static const char *body_text(struct arena *arena, const struct string_list *members)
{
	const char *opening = " ", *separator = ", ", *closing = " ";
	size_t bytes = 0;
	char *body, *to;

	list_for_each (member, members)
		bytes += strlen(*member) + strlen(separator);
	if (bytes > SHORT_BODY_BYTES) {
		opening = separator = "\n\t";
		closing = "\n";
	}
	body = to = arena_alloc(arena, bytes + strlen(closing) + 1);
	for (size_t i = 0; i < members->nr; i++) {
		to = stpcpy(to, i == 0 ? opening : separator);
		to = stpcpy(to, members->items[i]);
	}
	stpcpy(to, closing);
	return body;
}

/* Returns the text between a block's name and its brace. */
static const char *head_text(struct arena *arena, const char *applied_to)
{
	if (!applied_to)
		return " ";
	return arena_printf(arena, " applied-to %s ", applied_to);
}

static const char *block_text(struct arena *arena, const struct draft_object *object,
			      const char *body)
{
	const char *name = object->name;

	if (!name_plain(name))
		name = arena_printf(arena, "\"%s\"", name);
	return arena_printf(arena, "%s %s%s{%s}", kind_words[object->kind], name,
			    head_text(arena, object->value), body);
}

static const char *statement_text(struct arena *arena, const struct draft_object *object)
{
	if (object->kind == SYNTAX_RULE)
		return arena_printf(arena, "%s: %s", object->name, object->value);
	if (object->kind == SYNTAX_TIER)
		return block_text(arena, object, "\n");
	return block_text(arena, object, body_text(arena, &object->members));
}

static int add_object(struct policy_draft *draft, const struct draft_object *object,
		      struct draft_position position)
{
	_cleanup_splices_ struct splices splices = {};
	struct arena *arena = &splices.arena;
	const char *text = statement_text(arena, object);
	const struct tier *owner = policy_tier_of_name(draft->policy, object->name);
	struct insertion_point point = {};
	const int r = find_point(draft, object->kind, object->tier, position, &point);

	if (r < 0)
		return r;
	if (has_members(object->kind) && owner && owner->part_node)
		point = (struct insertion_point){INSERT_BEFORE, owner->part_node};
	if (object->comment)
		text = arena_printf(arena, "%s %s", text, object->comment);
	if (object->tier && !streq(object->tier, IMPLICIT_TIER) &&
	    !find_in(draft, SYNTAX_TIER, NULL, object->tier)) {
		const struct draft_object tier = {.kind = SYNTAX_TIER, .name = object->tier};

		text = block_text(arena, &tier, arena_printf(arena, "\n\t%s\n", text));
	}
	splice_insert(&splices, point, object->kind, text);
	return commit(draft, &splices, object);
}

/* Returns, for each of the `members`, the node of the block that has its text, or NULL. Deletes
 * the other nodes. */
static const struct syntax_node **match_members(struct splices *splices,
						const struct syntax_node *block,
						const struct string_list *members)
{
	struct arena *arena = &splices->arena;
	const struct syntax_node **nodes =
		arena_new(arena, const struct syntax_node *, members->nr);
	struct hash_table slots = {};

	for (size_t i = 0; i < members->nr; i++)
		hash_table_add_name(arena, &slots, members->items[i], &nodes[i]);
	list_for_each (child, &block->children) {
		const struct syntax_node **slot =
			hash_table_find_name(&slots, span_line(arena, block->file, (*child)->span));

		if (slot && !*slot)
			*slot = *child;
		else
			splice_delete(splices, *child);
	}
	return nodes;
}

/* Changes a block member by member, so that each keeps its comments. */
static void change_members(struct splices *splices, const struct syntax_node *block,
			   const struct string_list *members)
{
	const struct syntax_node **nodes = match_members(splices, block, members);
	uint32_t settled = 0; /* the offset of the last member that stays in its place */

	for (size_t next = 0; next < members->nr; next++) {
		struct insertion_point point = {INSERT_AT_END_OF, block};
		size_t stays = next;

		while (stays < members->nr && (!nodes[stays] || nodes[stays]->span.begin < settled))
			stays++;
		if (stays < members->nr) {
			point = (struct insertion_point){INSERT_BEFORE, nodes[stays]};
			settled = nodes[stays]->span.begin;
		}
		for (; next < stays; next++) {
			if (nodes[next])
				splice_move(splices, nodes[next], point);
			else
				splice_insert(splices, point, SYNTAX_MEMBER, members->items[next]);
		}
	}
}

static int change_object(struct policy_draft *draft, const struct syntax_node *node,
			 const struct draft_object *object)
{
	_cleanup_splices_ struct splices splices = {};
	struct arena *arena = &splices.arena;

	/* A rule without a name would get another one with its new text. */
	if (node->kind == SYNTAX_RULE && node->value.begin == node->span.begin)
		splice_span(&splices, node->file, node->span, statement_text(arena, object));
	else if (node->kind == SYNTAX_RULE)
		splice_span(&splices, node->file, node->value, object->value);
	else if (node->kind == SYNTAX_TIER)
		splice_span(&splices, node->file, node->head, head_text(arena, object->value));
	else if (span_is_multiline(node->file, node->body))
		change_members(&splices, node, &object->members);
	else
		splice_span(&splices, node->file, node->body, body_text(arena, &object->members));
	return commit(draft, &splices, object);
}

static int refuse_object_name(struct policy_draft *draft)
{
	return draft_refuse(draft, -EINVAL, "a name has up to %d letters, digits, '_', '.' and '-'",
			    MODEL_MAX_NAME);
}

int draft_put(struct policy_draft *draft, const struct draft_object *object,
	      struct draft_position position)
{
	const struct draft_entry *present =
		find_in(draft, object->kind, object->tier, object->name);
	const int r = check_position(draft, object->kind, position);

	if (r < 0)
		return r;
	if (!name_valid(object->name))
		return refuse_object_name(draft);
	if (object->comment && (object->comment[0] != '#' || strchr(object->comment, '\n')))
		return draft_refuse(draft, -EINVAL, "a comment is one line that begins with #");
	if (!present)
		return add_object(draft, object, position);
	if (draft_entry_has_values(present, object))
		return 0;
	if (!present->node)
		return refuse_implicit_tier(draft);
	return change_object(draft, present->node, object);
}

/* Whether a move within the object's tier, or among the tiers, would leave the order as it is. */
static bool is_in_position(const struct policy_draft *draft, const struct draft_entry *entry,
			   struct draft_position position)
{
	const struct draft_entry *neighbour =
		find_neighbour(draft, entry->kind, entry->tier, position);

	if (!is_given(position) || neighbour == entry)
		return true;
	if (!neighbour)
		return false;
	if (position.after)
		return neighbour + 1 == entry;
	return entry + 1 == neighbour;
}

int draft_move(struct policy_draft *draft, const struct draft_entry *entry, const char *tier,
	       struct draft_position position)
{
	_cleanup_splices_ struct splices splices = {};
	struct draft_object moved = draft_get(&splices.arena, entry);
	struct insertion_point point = {};
	int r = check_position(draft, entry->kind, position);

	if (r < 0)
		return r;
	if (entry->kind == SYNTAX_RULE && tier)
		moved.tier = tier;
	if (streq(moved.tier, entry->tier) && is_in_position(draft, entry, position))
		return 0;
	if (!entry->node)
		return refuse_implicit_tier(draft);
	r = find_point(draft, entry->kind, moved.tier, position, &point);
	if (r < 0)
		return r;
	splice_move(&splices, entry->node, point);
	return commit(draft, &splices, &moved);
}

int draft_rename(struct policy_draft *draft, const struct draft_entry *entry, const char *name)
{
	_cleanup_splices_ struct splices splices = {};
	struct draft_object renamed = draft_get(&splices.arena, entry);
	struct text_span label;

	if (entry->kind != SYNTAX_RULE)
		return draft_refuse(draft, -ENOTSUP, "only a rule can be renamed");
	if (!name_valid(name))
		return refuse_object_name(draft);
	renamed.name = name;
	label.begin = entry->node->span.begin;
	label.end = label.begin + (uint32_t)strlen(entry->name);
	splice_span(&splices, entry->node->file, label, name);
	return commit(draft, &splices, &renamed);
}

int draft_delete(struct policy_draft *draft, const struct draft_entry *entry)
{
	_cleanup_splices_ struct splices splices = {};

	if (entry->kind == SYNTAX_TIER &&
	    (!entry->node || block_of_rules(draft, entry->name)->children.nr))
		return draft_refuse(draft, -ENOTSUP, "tier \"%s\" has rules: delete them first",
				    entry->name);
	splice_delete(&splices, entry->node);
	return commit(draft, &splices, NULL);
}
