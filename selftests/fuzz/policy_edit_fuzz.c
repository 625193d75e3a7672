// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the editor of policy text. The input's first byte chooses an object of each kind. The rest
 * is a policy, and after a NUL a value for those objects. Each change is undone by another one,
 * which must succeed and must restore the model. So no change may affect anything else.
 */
#include "policy/edit/draft.h"
#include "policy/language/text_write.h"
#include "common/base/util.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool condition)
{
	if (!condition)
		abort();
}

static const struct draft_entry *find(struct policy_draft *draft, const struct draft_object *object)
{
	list_for_each (entry, &draft->entries[object->kind])
		if (streq(entry->name, object->name) && streq(entry->tier, object->tier))
			return entry;
	abort();
}

static void change_and_undo(struct arena *arena, struct policy_draft *draft, enum syntax_kind kind,
			    size_t index, const char *value)
{
	const struct draft_entry *entry = &draft->entries[kind].items[index];
	const struct draft_object object = draft_get(arena, entry);
	const struct draft_position first = {.first = true};
	struct draft_object changed = draft_get(arena, entry);
	const bool is_ordered = kind == SYNTAX_RULE || kind == SYNTAX_TIER;
	struct draft_position position = {};

	if (is_ordered && index > 0 && streq(entry[-1].tier, entry->tier))
		position.after = arena_strdup(arena, entry[-1].name);
	else
		position.first = is_ordered;

	changed.origin = "value";
	if (is_ordered)
		changed.value = value;
	else if (changed.members.nr > 1)
		changed.members.items[1] = value;
	else
		*list_push(arena, &changed.members) = value;
	if (draft_put(draft, &changed, position) == 0)
		require(draft_put(draft, &object, position) == 0);
	if (!is_ordered)
		return;
	require(draft_move(draft, find(draft, &object), NULL, first) == 0);
	require(draft_move(draft, find(draft, &object), NULL, position) == 0);
	if (draft_delete(draft, find(draft, &object)) == 0)
		require(draft_put(draft, &object, position) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_draft_ struct policy_draft draft = {};
	_cleanup_arena_ struct arena arena = {};
	struct bundle_file files[] = {{"main", ""}, {"more", "tier more { m: drop } # last"}};
	const char *value = "drop", *model;

	if (size == 0)
		return 0;
	files[0].text = arena_copy(&arena, data + 1, size - 1);
	if (strlen(files[0].text) < size - 1)
		value = strchr(files[0].text, '\0') + 1;
	if (draft_open(&draft, &(struct policy_bundle){"main", {.items = files, .nr = 2}}) < 0)
		return 0;
	model = model_text(&arena, draft.policy);
	for (enum syntax_kind kind = 0; kind < DRAFT_KINDS; kind++) {
		if (draft.entries[kind].nr)
			change_and_undo(&arena, &draft, kind, data[0] % draft.entries[kind].nr,
					value);
		require(streq(model, model_text(&arena, draft.policy)));
	}
	return 0;
}
