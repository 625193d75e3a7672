// SPDX-License-Identifier: GPL-2.0
/* Reference counts, lists of strings, and sorted lists. */
#include <stdalign.h>

#include "common/base/sorted.h"
#include "follow/core/values.h"

struct counted {
	size_t references;
	struct arena arena;
	alignas(max_align_t) char value[];
};

static struct counted *header_of(const void *value)
{
	return (struct counted *)((char *)value - offsetof(struct counted, value));
}

void *counted_alloc(size_t bytes)
{
	struct counted *counted = must_have(calloc(1, sizeof(*counted) + bytes));

	counted->references = 1;
	return counted->value;
}

struct arena *counted_arena(void *value)
{
	return &header_of(value)->arena;
}

void *counted_take_reference(const void *value)
{
	header_of(value)->references++;
	return (void *)value;
}

void counted_unref(void *value)
{
	if (!value || --header_of(value)->references > 0)
		return;
	arena_free(counted_arena(value));
	free(header_of(value));
}

void counted_hold(struct arena *arena, const void *value)
{
	arena_on_free(arena, counted_unref, counted_take_reference(value));
}

void counted_cleanup(void *pointer)
{
	counted_unref(*(void **)pointer);
}

struct string_list *strings_new(struct arena *arena)
{
	return arena_new(arena, struct string_list, 1);
}

struct string_list *strings_of(struct arena *arena, const char *text)
{
	struct string_list *list = strings_new(arena);

	strings_add(arena, list, text);
	return list;
}

struct string_list *strings_split(struct arena *arena, const char *text)
{
	char *rest = arena_strdup(arena, string_or(text, "")), *word;
	struct string_list *words = strings_new(arena);

	while ((word = strsep(&rest, ","))) {
		for (size_t end = strlen(word); end > 0 && word[end - 1] == ' '; end--)
			word[end - 1] = '\0';
		if (*word)
			strings_add(arena, words, word + strspn(word, " "));
	}
	return words;
}

void strings_add(struct arena *arena, struct string_list *list, const char *text)
{
	if (text)
		*list_push(arena, list) = text;
}

void strings_extend(struct arena *arena, struct string_list *list, const struct string_list *more)
{
	for (size_t i = 0; i < strings_size(more); i++)
		strings_add(arena, list, more->items[i]);
}

size_t strings_size(const struct string_list *list)
{
	if (!list)
		return 0;
	return list->nr;
}

const char *strings_first(const struct string_list *list)
{
	if (strings_size(list) == 0)
		return NULL;
	return list->items[0];
}

bool strings_equal(const struct string_list *a, const struct string_list *b)
{
	if (a == b)
		return true;
	if (strings_size(a) != strings_size(b))
		return false;
	for (size_t i = 0; i < strings_size(a); i++)
		if (!streq(a->items[i], b->items[i]))
			return false;
	return true;
}

struct string_list *strings_pack(const struct string_list *list)
{
	size_t bytes = sizeof(*list);
	struct string_list *copy;
	char *text;

	list_for_each (item, list)
		bytes += sizeof(*item) + strlen(*item) + 1;
	copy = must_have(malloc(bytes));
	*copy = (struct string_list){(const char **)(copy + 1), list->nr, list->nr};
	text = (char *)(copy->items + list->nr);
	for (size_t i = 0; i < list->nr; i++) {
		copy->items[i] = text;
		text = stpcpy(text, list->items[i]) + 1;
	}
	return copy;
}

void tags_add(struct arena *arena, struct string_map *tags, const char *key, const char *value)
{
	*list_push(arena, tags) = (struct string_entry){key, value};
}

size_t keyed_sort_items(void *items, size_t nr, size_t item_bytes)
{
	char *const bytes = items;
	size_t kept = 0;

	if (nr < 2)
		return nr;
	sort_stably(items, nr, item_bytes, compare_strings);
	for (size_t i = 0; i < nr; i++) {
		const char *item = bytes + i * item_bytes;

		if (i + 1 == nr || compare_strings(item, item + item_bytes) != 0)
			memmove(bytes + kept++ * item_bytes, item, item_bytes);
	}
	return kept;
}

void *keyed_find_item(const void *items, size_t nr, size_t item_bytes, const char *key)
{
	if (nr == 0 || !key)
		return NULL;
	return bsearch(&key, items, nr, item_bytes, compare_strings);
}
