// SPDX-License-Identifier: GPL-2.0
/* Dictionaries: chained hash tables whose entries also form a list, in the order of insertion. */
#include <sys/auxv.h>

#include "common/base/dict.h"
#include "common/base/hash.h"
#include "common/base/sorted.h"

struct dict_entry {
	struct dict_entry *next, *previous;
	struct dict_entry *next_in_bucket;
	void *value;
	void (*release)(void *value);
	uint64_t hash;
	char key[];
};

/* The seed differs for each process, so that nobody can choose keys that share a bucket. */
static uint64_t hash_key(const char *key)
{
	static thread_local uint64_t seed;

	if (!seed)
		seed = hash_bytes(0, (const void *)getauxval(AT_RANDOM), 16);
	return hash_bytes(seed, key, strlen(key));
}

static struct dict_entry **bucket_of(const struct dict *dict, uint64_t hash)
{
	return &dict->buckets[hash & (dict->nr_buckets - 1)];
}

static struct dict_entry *find_entry(const struct dict *dict, const char *key)
{
	struct dict_entry *entry;
	uint64_t hash;

	if (!key || dict_base_size(dict) == 0)
		return NULL;
	hash = hash_key(key);
	for (entry = *bucket_of(dict, hash); entry; entry = entry->next_in_bucket)
		if (entry->hash == hash && strcmp(entry->key, key) == 0)
			break;
	return entry;
}

static void add_to_bucket(struct dict *dict, struct dict_entry *entry)
{
	struct dict_entry **bucket = bucket_of(dict, entry->hash);

	entry->next_in_bucket = *bucket;
	*bucket = entry;
}

static void double_buckets(struct dict *dict)
{
	const size_t nr = MAX(2, 2 * dict->nr_buckets);
	struct dict_entry **buckets = must_have(calloc(nr, sizeof(struct dict_entry *)));

	free(dict->buckets);
	dict->buckets = buckets;
	dict->nr_buckets = nr;
	for (struct dict_entry *entry = dict->first; entry; entry = entry->next)
		add_to_bucket(dict, entry);
}

static struct dict_entry *add_entry(struct dict *dict, const char *key)
{
	const size_t key_bytes = strlen(key) + 1;
	struct dict_entry *entry;

	if (dict->nr == dict->nr_buckets)
		double_buckets(dict);
	entry = must_have(calloc(1, sizeof(*entry) + key_bytes));
	memcpy(entry->key, key, key_bytes);
	entry->hash = hash_key(key);
	add_to_bucket(dict, entry);
	entry->previous = dict->last;
	if (dict->last)
		dict->last->next = entry;
	else
		dict->first = entry;
	dict->last = entry;
	dict->nr++;
	return entry;
}

static void release_value(const struct dict_entry *entry)
{
	if (entry->release)
		entry->release(entry->value);
}

size_t dict_base_size(const struct dict *dict)
{
	if (!dict)
		return 0;
	return dict->nr;
}

bool dict_base_has(const struct dict *dict, const char *key)
{
	return find_entry(dict, key) != NULL;
}

void *dict_base_get(const struct dict *dict, const char *key)
{
	const struct dict_entry *entry = find_entry(dict, key);

	if (!entry)
		return NULL;
	return entry->value;
}

bool dict_base_put(struct dict *dict, const char *key, const void *value, void (*release)(void *))
{
	struct dict_entry *entry = find_entry(dict, key);
	const bool is_new = !entry;

	if (is_new)
		entry = add_entry(dict, key);
	else
		release_value(entry);
	entry->value = (void *)value;
	entry->release = release;
	return is_new;
}

bool string_set_add(struct string_set *set, const char *text)
{
	return dict_put(set, text, NULL);
}

void *dict_base_ensure(struct dict *dict, const char *key, size_t bytes, void (*release)(void *))
{
	void *value = dict_base_get(dict, key);

	if (!value) {
		value = must_have(calloc(1, bytes));
		dict_base_put(dict, key, value, release);
	}
	return value;
}

bool dict_base_remove(struct dict *dict, const char *key)
{
	struct dict_entry *entry = find_entry(dict, key), **link;

	if (!entry)
		return false;
	link = bucket_of(dict, entry->hash);
	while (*link != entry)
		link = &(*link)->next_in_bucket;
	*link = entry->next_in_bucket;
	if (entry->previous)
		entry->previous->next = entry->next;
	else
		dict->first = entry->next;
	if (entry->next)
		entry->next->previous = entry->previous;
	else
		dict->last = entry->previous;
	dict->nr--;
	release_value(entry);
	free(entry);
	return true;
}

bool dict_base_remove_inner(struct dict *dict, const char *outer, const char *key)
{
	struct dict *inner = dict_base_get(dict, outer);

	if (!dict_base_remove(inner, key))
		return false;
	if (inner->nr == 0)
		dict_base_remove(dict, outer);
	return true;
}

void dict_clear(void *any_dict)
{
	struct dict *dict = any_dict;
	struct dict_entry *next;

	for (struct dict_entry *entry = dict->first; entry; entry = next) {
		next = entry->next;
		release_value(entry);
		free(entry);
	}
	free(dict->buckets);
	*dict = (struct dict){};
}

void dict_free(void *dict)
{
	dict_clear(dict);
	free(dict);
}

struct dict_cursor dict_begin(const struct dict *dict)
{
	if (!dict)
		return (struct dict_cursor){};
	return (struct dict_cursor){.next = dict->first};
}

bool dict_next(struct dict_cursor *cursor)
{
	const struct dict_entry *entry = cursor->next;

	if (!entry)
		return false;
	*cursor =
		(struct dict_cursor){.next = entry->next, .key = entry->key, .item = entry->value};
	return true;
}

struct string_list dict_base_sorted_keys(struct arena *arena, const struct dict *dict)
{
	struct dict_cursor cursor = dict_begin(dict);
	struct string_list keys = {};

	while (dict_next(&cursor))
		*list_push(arena, &keys) = arena_strdup(arena, cursor.key);
	list_sort(&keys, compare_strings);
	return keys;
}

bool dict_base_same_keys(const struct dict *a, const struct dict *b)
{
	struct dict_cursor cursor = dict_begin(a);

	while (dict_next(&cursor))
		if (!dict_base_has(b, cursor.key))
			return false;
	return dict_base_size(a) == dict_base_size(b);
}
