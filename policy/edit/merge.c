// SPDX-License-Identifier: GPL-2.0
/* Makes a three-way merge of a part of the policy, by the outlines of its versions. */
#include "policy/edit/merge.h"
#include "policy/edit/outline.h"
#include "policy/language/syntax.h"
#include "common/base/util.h"

constexpr int RENAMED_BYTES = 55; /* of a rule's name, which leaves room for a number */

struct merger {
	struct arena *arena;
	const struct merge_sides *sides;
	struct outline base, ours, theirs;
	bool only_denials;
	/* The groups and services that some denial uses, and that a changed one uses. */
	struct hash_table denied, needed;
	struct string_list collisions;
};

/* The versions of one statement. Each may be nullptr. */
struct versions {
	const struct outline_item *base, *ours, *theirs;
};

/* ---- Comparing ------------------------------------------------------------------------------- */

static struct outline_item *find_item(const struct outline *outline, const char *key)
{
	struct outline_item *item = hash_table_find_name(&outline->by_key, key);

	/* It may have got another key. */
	return item && streq(item->key, key) ? item : nullptr;
}

static struct versions versions_of(const struct merger *merger, const struct outline_item *item)
{
	return (struct versions){find_item(&merger->base, item->key),
				 find_item(&merger->ours, item->key),
				 find_item(&merger->theirs, item->key)};
}

static bool have_same_words(const struct outline_item *a, const struct outline_item *b)
{
	if (!a || !b)
		return a == b;
	return streq(a->words, b->words);
}

/* Also compares the children. */
static bool are_same_items(const struct outline_item *a, const struct outline_item *b)
{
	if (!have_same_words(a, b) || (a && a->children.nr != b->children.nr))
		return false;
	for (size_t i = 0; a && i < a->children.nr; i++)
		if (!have_same_words(a->children.items[i], b->children.items[i]))
			return false;
	return true;
}

static void note_collision(struct merger *merger, const struct outline_item *item)
{
	const struct string_list *all = &merger->collisions;

	if (!all->nr || !streq(all->items[all->nr - 1], item->key))
		*list_push(merger->arena, &merger->collisions) = item->key;
}

/* A rule or an item of a service without a name that takes the place of another is its edit. It
 * gets the key of that one. */
static void find_edits(struct merger *merger, struct outline *side, struct outline_item *parent)
{
	const struct outline_item *before = find_item(&merger->base, parent->key);
	size_t place = 0; /* among the children of `before` */

	for (size_t i = 0; before && i < parent->children.nr; i++) {
		struct outline_item *item = parent->children.items[i];
		const struct outline_item *old = find_item(&merger->base, item->key);
		const bool may_be_edit =
			item->kind == OUTLINE_RULE || parent->kind == OUTLINE_SERVICE;

		find_edits(merger, side, item);
		if (old && old->parent == before)
			place = old->index + 1;
		if (old || item->name || !may_be_edit || place == before->children.nr)
			continue;
		old = before->children.items[place];
		if (old->name || old->kind != item->kind || find_item(side, old->key))
			continue;
		/* If both sides have added it, it stays one statement. */
		if (find_item(&merger->ours, item->key) && find_item(&merger->theirs, item->key))
			continue;
		item->key = old->key;
		hash_table_add_name(merger->arena, &side->by_key, item->key, item);
		place++;
	}
}

/* ---- Denials --------------------------------------------------------------------------------- */

/* Whether one of the words, outside of quotes, is `wanted`. */
static bool has_token(const char *words, const char *wanted)
{
	bool is_quoted = false;

	for (const char *at = words; *at; at++) {
		if (*at == '\\' && at[1])
			at++;
		else if (*at == '"')
			is_quoted = !is_quoted;
		else if (!is_quoted && *at == ' ' && begins_with(at + 1, wanted) &&
			 at[1 + strlen(wanted)] == ' ')
			return true;
	}
	return false;
}

static bool is_denying_rule(const struct outline_item *item)
{
	const char *action = item->words;

	if (item->kind == OUTLINE_DEFAULT)
		return strstr(action, " drop ") || strstr(action, " reject ");
	if (item->kind != OUTLINE_RULE)
		return false;
	if (item->name)
		action = strchr(action, ' ') + 1;
	return (begins_with(action, "drop ") || begins_with(action, "reject ")) &&
	       !has_token(action, "disabled");
}

/* Whether the item is a denial, has one, widens one, or narrows an allowance. */
static bool item_denies(const struct merger *merger, const struct outline_item *item)
{
	if (item && item->kind == OUTLINE_MEMBER) {
		const bool is_exception =
			begins_with(item->words, "not ") || begins_with(item->words, "only ");
		const bool is_denied = hash_table_find_name(&merger->denied, item->parent->name);

		return is_exception != is_denied;
	}
	for (size_t i = 0; item && item->kind == OUTLINE_TIER && i < item->children.nr; i++)
		if (is_denying_rule(item->children.items[i]))
			return true;
	return item && is_denying_rule(item);
}

struct name_search {
	struct arena *arena;
	struct hash_table *found;
	struct string_list unvisited;
};

/* Any word may be the name of a group or a service. */
static void add_used_names(struct name_search *search, const struct outline_item *item)
{
	char *words = arena_strdup(search->arena, item->words), *word;

	while ((word = strsep(&words, " \"")))
		if (*word && hash_table_add_name(search->arena, search->found, word, word) == word)
			*list_push(search->arena, &search->unvisited) = word;
}

static void add_names_of_denials(const struct merger *merger, struct name_search *search,
				 const struct outline_items *items, bool only_changed)
{
	list_for_each (at, items) {
		const struct outline_item *item = *at;
		const bool is_old = have_same_words(item, find_item(&merger->base, item->key));

		add_names_of_denials(merger, search, &item->children, only_changed);
		if (item->kind != OUTLINE_RULE || !is_denying_rule(item) ||
		    (only_changed && is_old))
			continue;
		add_used_names(search, item);
		add_used_names(search, item->parent);
	}
}

static void add_names_in_definition(struct name_search *search, const struct outline *side,
				    const char *keyword, const char *name)
{
	const struct outline_item *definition =
		find_item(side, arena_printf(search->arena, "%s %s", keyword, name));

	for (size_t i = 0; definition && i < definition->children.nr; i++)
		add_used_names(search, definition->children.items[i]);
}

/* Returns the names that the denials of both sides use, also through other groups and services. */
static struct hash_table names_of_denials(const struct merger *merger, bool only_changed)
{
	struct hash_table found = {};
	struct name_search search = {.arena = merger->arena, .found = &found};

	add_names_of_denials(merger, &search, &merger->ours.files, only_changed);
	add_names_of_denials(merger, &search, &merger->theirs.files, only_changed);
	while (search.unvisited.nr) {
		const char *name = search.unvisited.items[--search.unvisited.nr];

		add_names_in_definition(&search, &merger->ours, "group", name);
		add_names_in_definition(&search, &merger->theirs, "group", name);
		add_names_in_definition(&search, &merger->ours, "service", name);
		add_names_in_definition(&search, &merger->theirs, "service", name);
	}
	return found;
}

/* ---- Merging one statement ------------------------------------------------------------------- */

/* Each of these functions appends what stays of a statement to the children of `result`. */

static void merge_children(struct merger *merger, struct versions parents,
			   struct outline_item *result);

static struct outline_item *keep_item(struct merger *merger, const struct outline_item *item,
				      struct outline_item *result)
{
	struct outline_item *copy = arena_copy(merger->arena, item, sizeof(*item));

	*list_push(merger->arena, &result->children) = copy;
	return copy;
}

static const char *merged_piece(const char *base, const char *ours, const char *theirs)
{
	return streq(ours, base) ? theirs : ours;
}

/* Takes their comments and layout, where we have not changed these. */
static void merge_layout(struct versions all, struct outline_item *merged)
{
	if (!all.base || !all.ours || !all.theirs)
		return;
	merged->lead = merged_piece(all.base->lead, all.ours->lead, all.theirs->lead);
	merged->opening = merged_piece(all.base->opening, all.ours->opening, all.theirs->opening);
	merged->closing = merged_piece(all.base->closing, all.ours->closing, all.theirs->closing);
	merged->trail = merged_piece(all.base->trail, all.ours->trail, all.theirs->trail);
	if (streq(all.ours->body, all.base->body) && have_same_words(merged, all.theirs)) {
		merged->body = all.theirs->body;
		merged->column = all.theirs->column;
	}
	if (streq(all.ours->body, all.theirs->body))
		merged->column = MAX(all.ours->column, all.theirs->column);
}

static bool is_key_taken(const struct merger *merger, const char *key)
{
	return find_item(&merger->ours, key) || find_item(&merger->theirs, key);
}

/* Appends a number to the name of one of their rules. */
static void rename_rule(struct merger *merger, struct outline_item *rule)
{
	const int prefix_bytes = (int)(strlen(rule->key) - strlen(rule->name) - strlen(":"));
	const char *name, *key;
	unsigned int number = 2;

	do {
		name = arena_printf(merger->arena, "%.*s-%u", RENAMED_BYTES, rule->name, number++);
		key = arena_printf(merger->arena, "%.*s%s:", prefix_bytes, rule->key, name);
	} while (is_key_taken(merger, key));
	rule->body = arena_printf(merger->arena, "%s%s", name, rule->body + strlen(rule->name));
	rule->name = name;
	rule->key = key;
	hash_table_add_name(merger->arena, &merger->theirs.by_key, key, rule);
}

static bool has_generated_name(const struct outline_item *item)
{
	const char *number;

	if (item->kind != OUTLINE_RULE || !item->name || !begins_with(item->name, "rule-"))
		return false;
	number = item->name + strlen("rule-");
	return number[strspn(number, "0123456789")] == '\0';
}

/* On each side, `rule add` may have given a different rule the same name. */
static void separate_namesakes(struct merger *merger, const struct outline_items *theirs)
{
	list_for_each (item, theirs) {
		const struct versions all = versions_of(merger, *item);

		separate_namesakes(merger, &(*item)->children);
		if (has_generated_name(*item) && !all.base && all.ours &&
		    !have_same_words(all.ours, *item))
			rename_rule(merger, *item);
	}
}

static void keep_both(struct merger *merger, struct versions all, struct outline_item *result)
{
	struct outline_item *theirs;

	keep_item(merger, all.ours, result);
	theirs = keep_item(merger, all.theirs, result);
	if (theirs->name)
		rename_rule(merger, theirs);
}

static void settle_collision(struct merger *merger, struct versions all,
			     struct outline_item *result)
{
	const struct outline_item *any = all.ours ? all.ours : all.theirs;
	const bool we_deny = item_denies(merger, all.ours),
		   they_deny = item_denies(merger, all.theirs);
	const bool may_go = any->kind == OUTLINE_RULE || any->kind == OUTLINE_MEMBER;

	note_collision(merger, any);
	if (we_deny && they_deny && may_go)
		keep_both(merger, all, result);
	else if ((they_deny && !we_deny) || (any->kind == OUTLINE_INCLUDE && !all.base))
		keep_item(merger, all.theirs, result);
	else if (all.ours && (all.theirs || we_deny || !may_go))
		keep_item(merger, all.ours, result);
}

static void merge_statement(struct merger *merger, struct versions all, struct outline_item *result)
{
	const struct outline_item *kept = all.ours;

	if (!have_same_words(all.theirs, all.base) && !have_same_words(all.theirs, all.ours)) {
		if (merger->only_denials || !have_same_words(all.ours, all.base)) {
			settle_collision(merger, all, result);
			return;
		}
		kept = all.theirs;
	}
	if (kept)
		merge_layout(all, keep_item(merger, kept, result));
}

/* Keeps a block or a file that one side lacks, but of their changes in it only the denials. */
static struct outline_item remains_of(struct merger *merger, struct versions all)
{
	struct outline_item remains = all.ours ? *all.ours : *all.theirs;
	const bool only_denials = merger->only_denials;

	if (!all.ours)
		merger->only_denials = true;
	merge_children(merger, all, &remains);
	merger->only_denials = only_denials;
	return remains;
}

/* One side has added the block, or the other has deleted it. */
static void merge_lone_block(struct merger *merger, struct versions all,
			     struct outline_item *result)
{
	const struct outline_item *block = all.ours ? all.ours : all.theirs;
	const bool is_needed = (block->kind == OUTLINE_GROUP || block->kind == OUTLINE_SERVICE) &&
			       hash_table_find_name(&merger->needed, block->name);
	struct outline_item remains;

	if (!all.base && (all.ours || !merger->only_denials)) {
		keep_item(merger, block, result);
		return;
	}
	if (are_same_items(block, all.base) && !is_needed && !(all.ours && merger->only_denials))
		return;
	note_collision(merger, block);
	if (is_needed || (all.ours && (block->kind != OUTLINE_TIER || merger->only_denials))) {
		keep_item(merger, block, result);
	} else if (block->kind == OUTLINE_TIER) {
		remains = remains_of(merger, all);
		if (remains.children.nr)
			keep_item(merger, &remains, result);
	}
}

/* Whether one side has made a tenant's part of the tier, which ends the rules that the other side
 * has written for it in the operator's text. */
static bool is_overridden(const struct merger *merger, struct versions all)
{
	const struct merge_sides *sides = merger->sides;
	const bool we_delegate = bundle_part_text(sides->ours, all.ours->name);
	const bool they_delegate = bundle_part_text(sides->theirs, all.ours->name);

	return all.ours->kind == OUTLINE_TIER && we_delegate != they_delegate &&
	       !are_same_items(all.base, we_delegate ? all.theirs : all.ours);
}

static void merge_block(struct merger *merger, struct versions all, struct outline_item *result)
{
	const bool has_other_head =
		!have_same_words(all.theirs, all.base) && !have_same_words(all.theirs, all.ours);
	const bool takes_head =
		has_other_head && have_same_words(all.ours, all.base) && !merger->only_denials;
	struct outline_item *merged = keep_item(merger, takes_head ? all.theirs : all.ours, result);

	if (has_other_head != takes_head || is_overridden(merger, all))
		note_collision(merger, all.ours);
	merge_layout(all, merged);
	merge_children(merger, all, merged);
}

/* Returns the version in whose file the statement stays. */
static const struct outline_item *home_of(const struct merger *merger, struct versions all)
{
	const bool we_have_moved =
		!all.base || !all.ours || !streq(all.ours->parent->key, all.base->parent->key);

	if (!all.ours || (all.theirs && !we_have_moved && !merger->only_denials))
		return all.theirs;
	return all.ours;
}

static void merge_item(struct merger *merger, const struct outline_item *item,
		       struct outline_item *result)
{
	const struct versions all = versions_of(merger, item);

	if (!streq(home_of(merger, all)->parent->key, item->parent->key))
		return;
	if (!outline_is_block(item))
		merge_statement(merger, all, result);
	else if (all.ours && all.theirs)
		merge_block(merger, all, result);
	else
		merge_lone_block(merger, all, result);
}

/* ---- The order ------------------------------------------------------------------------------- */

/* Returns the item's version among the children of `parent`, or nullptr. */
static const struct outline_item *version_within(const struct outline *side,
						 const struct outline_item *parent,
						 const struct outline_item *item)
{
	const struct outline_item *found = find_item(side, item->key);

	return found && parent && found->parent == parent ? found : nullptr;
}

/* Whether the children that both parents have are in different orders. */
static bool differs_in_order(const struct outline_item *parent, const struct outline *side,
			     const struct outline_item *other)
{
	size_t next = 0;

	for (size_t i = 0; parent && i < parent->children.nr; i++) {
		const struct outline_item *found =
			version_within(side, other, parent->children.items[i]);

		if (found && found->index < next)
			return true;
		if (found)
			next = found->index + 1;
	}
	return false;
}

/* Some children of one side that the other lacks. */
struct item_run {
	struct outline_item **next, **end;
	size_t nr_denials; /* the new ones among them */
};

static bool is_new_denial(const struct merger *merger, const struct outline_item *item)
{
	return !find_item(&merger->base, item->key) && item_denies(merger, item);
}

/* Returns the children from number `first` up to one that `other` has too. */
static struct item_run run_from(const struct merger *merger, const struct outline_item *parent,
				size_t first, const struct outline *side,
				const struct outline_item *other)
{
	struct item_run run = {};

	if (!parent || first >= parent->children.nr)
		return run;
	run.next = run.end = parent->children.items + first;
	for (size_t i = first; i < parent->children.nr && !version_within(side, other, *run.end);
	     i++, run.end++)
		if (is_new_denial(merger, *run.end))
			run.nr_denials++;
	return run;
}

/* Chooses the run whose next item comes first, so that no new allowance precedes a new denial of
 * the other side. */
static struct item_run *leading_run(struct merger *merger, struct item_run *ours,
				    struct item_run *theirs)
{
	if (ours->next == ours->end)
		return theirs;
	if (!theirs->nr_denials || is_new_denial(merger, *ours->next))
		return ours;
	if (!ours->nr_denials || is_new_denial(merger, *theirs->next))
		return theirs;
	if ((*ours->next)->kind == OUTLINE_RULE && (*theirs->next)->kind == OUTLINE_RULE)
		note_collision(merger, *theirs->next);
	return ours;
}

/* Merges what the sides have inserted at one place: after these children, or at the beginning. */
static void merge_runs(struct merger *merger, struct versions parents, struct versions after,
		       struct outline_item *result)
{
	struct item_run ours =
		run_from(merger, parents.ours, after.ours ? after.ours->index + 1 : 0,
			 &merger->theirs, parents.theirs);
	struct item_run theirs =
		run_from(merger, parents.theirs, after.theirs ? after.theirs->index + 1 : 0,
			 &merger->ours, parents.ours);

	while (ours.next != ours.end || theirs.next != theirs.end) {
		struct item_run *run = leading_run(merger, &ours, &theirs);
		const struct outline_item *item = *run->next++;

		if (is_new_denial(merger, item))
			run->nr_denials--;
		merge_item(merger, item, result);
	}
}

static bool adds_denial(const struct merger *merger, const struct outline_item *parent)
{
	list_for_each (item, &parent->children)
		if ((*item)->kind != OUTLINE_MEMBER && is_new_denial(merger, *item))
			return true;
	return false;
}

/* Returns the version whose order holds. A move collides with another one, and with a new denial,
 * which might end up behind an allowance. */
static const struct outline_item *choose_order(struct merger *merger, struct versions parents)
{
	bool we_move, they_move;

	if (!parents.ours || !differs_in_order(parents.ours, &merger->theirs, parents.theirs))
		return parents.ours;
	we_move = !parents.base || differs_in_order(parents.ours, &merger->base, parents.base);
	they_move = differs_in_order(parents.theirs, &merger->base, parents.base);
	if (they_move && !we_move && !merger->only_denials && !adds_denial(merger, parents.ours))
		return parents.theirs;
	if (parents.ours->kind == OUTLINE_TIER || parents.ours->kind == OUTLINE_FILE)
		if (they_move || !parents.base || adds_denial(merger, parents.theirs))
			note_collision(merger, parents.ours);
	return parents.ours;
}

/* Replaces the children of `result`. */
static void merge_children(struct merger *merger, struct versions parents,
			   struct outline_item *result)
{
	const struct outline_item *ordered = choose_order(merger, parents);

	result->children = (struct outline_items){};
	merge_runs(merger, parents, (struct versions){}, result);
	for (size_t i = 0; ordered && i < ordered->children.nr; i++) {
		const struct outline_item *item = ordered->children.items[i];
		const struct versions shared = {
			.ours = version_within(&merger->ours, parents.ours, item),
			.theirs = version_within(&merger->theirs, parents.theirs, item)};

		if (!shared.ours || !shared.theirs)
			continue;
		merge_item(merger, item, result);
		merge_runs(merger, parents, shared, result);
	}
}

/* ---- Texts ----------------------------------------------------------------------------------- */

struct item_writer {
	FILE *out;
	size_t line_bytes; /* so far */
};

static void write_piece(struct item_writer *writer, const char *piece)
{
	const char *newline = strrchr(piece, '\n');

	fputs(piece, writer->out);
	if (newline)
		writer->line_bytes = strlen(newline + 1);
	else
		writer->line_bytes += strlen(piece);
}

/* An item that was the last of its block may have no separator. */
static const char *missing_separator(const struct outline_item *parent, size_t index)
{
	const struct outline_item *item = parent->children.items[index];
	const bool is_last = index + 1 == parent->children.nr;
	const bool ends_in_comment = strchr(item->trail, '#') && !strchr(item->trail, '\n');

	if (ends_in_comment && (!is_last || *parent->closing))
		return "\n";
	if (*item->trail || is_last)
		return "";
	return item->kind == OUTLINE_MEMBER ? "," : "\n";
}

static void write_item(struct item_writer *writer, const struct outline_item *item)
{
	write_piece(writer, item->lead);
	/* The further lines of a rule must stay deeper than its first. */
	if (item->column && writer->line_bytes >= item->column)
		write_piece(writer, "\n");
	write_piece(writer, item->body);
	write_piece(writer, item->opening);
	for (size_t i = 0; i < item->children.nr; i++) {
		write_item(writer, item->children.items[i]);
		write_piece(writer, missing_separator(item, i));
	}
	write_piece(writer, item->closing);
	write_piece(writer, item->trail);
}

/* Returns the length of the main file's folder, with its slash. */
static size_t folder_length(const char *main_path)
{
	const char *slash = strrchr(main_path, '/');

	return slash ? (size_t)(slash + 1 - main_path) : 0;
}

/* The main file is "", and the others have their names within its folder, if they are there. So it
 * does not matter from which folder a side has applied them. */
static const char *name_in_outline(struct arena *arena, const struct policy_bundle *bundle,
				   const char *name)
{
	const char *main_path = bundle_path(arena, nullptr, bundle->main);
	const char *path = bundle_path(arena, nullptr, name);

	if (tenant_of_file(name) || streq(path, main_path))
		return "";
	if (strncmp(path, main_path, folder_length(main_path)) == 0)
		return path + folder_length(main_path);
	return path;
}

static bool is_file_of_part(const struct bundle_file *file, const char *part)
{
	return streq(string_or(tenant_of_file(file->name), OPERATOR_PART), part);
}

/* Returns false if the bundle lacks the part, or has it as JSON. */
static bool read_outline(struct arena *arena, const struct policy_bundle *bundle, const char *part,
			 struct outline *outline)
{
	list_for_each (file, &bundle->files) {
		if (!is_file_of_part(file, part))
			continue;
		if (policy_text_is_json(file->text))
			return false;
		outline_add_file(arena, outline, name_in_outline(arena, bundle, file->name),
				 file->text);
	}
	return find_item(outline, "file ");
}

/* Adds the merged file to `files`, whose first is the main file. Returns false if they have deleted
 * a file in which we have added something. */
static bool merge_file(struct merger *merger, struct versions all, struct outline_item *files)
{
	struct outline_item remains, *file;
	const bool is_deleted = all.base && (!all.ours || (!all.theirs && !merger->only_denials));

	if (!is_deleted) {
		file = keep_item(merger, all.ours ? all.ours : all.theirs, files);
		merge_layout(all, file);
		merge_children(merger, all, file);
		return true;
	}
	remains = remains_of(merger, all);
	if (all.ours)
		return !remains.children.nr;
	/* Nothing includes the file any more, so their denials go to the top of the main file. */
	file = files->children.items[0];
	list_for_each (item, &file->children)
		*list_push(merger->arena, &remains.children) = *item;
	file->children = remains.children;
	return true;
}

static bool merge_files(struct merger *merger, struct outline_item *files)
{
	const struct outline_item *main_file = find_item(&merger->ours, "file ");

	*files = (struct outline_item){};
	merge_file(merger, versions_of(merger, main_file), files);
	list_for_each (file, &merger->ours.files)
		if (*file != main_file && !merge_file(merger, versions_of(merger, *file), files))
			return false;
	list_for_each (file, &merger->theirs.files)
		if (!find_item(&merger->ours, (*file)->key))
			merge_file(merger, versions_of(merger, *file), files);
	return true;
}

/* Returns the name that a merged file has in the bundle. */
static const char *name_in_bundle(struct arena *arena, const struct policy_bundle *ours,
				  const char *part, const struct outline_item *merged)
{
	list_for_each (file, &ours->files)
		if (is_file_of_part(file, part) &&
		    streq(name_in_outline(arena, ours, file->name), merged->name))
			return file->name;
	return bundle_path(arena, ours->main, merged->name);
}

static struct policy_bundle bundle_of_merged(struct arena *arena, const struct policy_bundle *ours,
					     const char *part, const struct outline_item *files)
{
	const struct string_list parts = {LIST_ITEMS(&part, 1)};
	struct policy_bundle merged = {.main = ours->main};

	list_for_each (file, &files->children) {
		_cleanup_arena_ struct arena scratch = {};
		struct bundle_file *added = list_push(arena, &merged.files);
		struct memory_stream text;

		write_item(&(struct item_writer){.out = memory_stream_open(&text)}, *file);
		added->text = memory_stream_close(&text, arena);
		added->name = arena_strdup(arena, name_in_bundle(&scratch, ours, part, *file));
	}
	return bundle_take_parts(arena, ours, &merged, &parts);
}

/* Returns false if the texts cannot be merged at all. */
static bool read_sides(struct merger *merger, const char *part)
{
	const struct merge_sides *sides = merger->sides;
	struct arena *arena = merger->arena;

	if (!read_outline(arena, sides->ours, part, &merger->ours) ||
	    !read_outline(arena, sides->theirs, part, &merger->theirs))
		return false;
	if (!read_outline(arena, sides->base, part, &merger->base)) {
		merger->base = (struct outline){};
		merger->only_denials = true;
	}
	list_for_each (file, &merger->ours.files)
		find_edits(merger, &merger->ours, *file);
	list_for_each (file, &merger->theirs.files)
		find_edits(merger, &merger->theirs, *file);
	separate_namesakes(merger, &merger->theirs.files);
	merger->denied = names_of_denials(merger, false);
	merger->needed = names_of_denials(merger, true);
	return true;
}

struct merged_part merge_part(struct arena *arena, const struct merge_sides *sides,
			      const char *part)
{
	_cleanup_arena_ struct arena scratch = {};
	struct merger merger = {
		.arena = &scratch, .sides = sides, .only_denials = sides->only_denials};
	struct merged_part merged = {.bundle = *sides->ours};
	struct outline_item files;

	if (!read_sides(&merger, part)) {
		*list_push(arena, &merged.collisions) = "the whole part";
		return merged;
	}
	if (!merge_files(&merger, &files)) {
		merger.only_denials = true;
		merger.collisions.nr = 0;
		merge_files(&merger, &files);
	}
	/* Without a base, it is unknown what they have deleted. */
	if (!merger.base.files.nr)
		*list_push(&scratch, &merger.collisions) = "the whole part";
	merged.bundle = bundle_of_merged(arena, sides->ours, part, &files);
	record_copy(string_list, arena, &merged.collisions, &merger.collisions);
	return merged;
}
