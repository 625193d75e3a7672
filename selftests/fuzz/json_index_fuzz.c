// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the index of a JSON list against jansson. A search must give each object that has the
 * word, and all searches together must give each object once. */
#include <stdlib.h>

#include "json_index.h"

static int keep(json_t *object, void *given)
{
	return json_array_append(given, object);
}

/* Searches for each string in `value`, which is a part of `object`. */
static void find_by_strings(struct json_index *index, json_t *given, json_t *object, json_t *value)
{
	const char *key;
	json_t *inner;
	size_t i;

	json_object_foreach (value, key, inner)
		find_by_strings(index, given, object, inner);
	json_array_foreach (value, i, inner)
		find_by_strings(index, given, object, inner);
	if (!json_is_string(value))
		return;
	if (json_index_each(index, json_string_value(value), keep, given) < 0)
		abort();
	json_array_foreach (given, i, inner)
		if (json_equal(inner, object))
			return;
	abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	char *text = strndup((const char *)data, bytes);
	_cleanup_json_ json_t *whole = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
	_cleanup_json_ json_t *given = json_array();
	_cleanup_json_index_ struct json_index index = {};
	json_t *list = NULL, *one;
	size_t i, objects = 0;
	const char *key;

	if (json_index_make(&index, text) < 0 && json_is_object(whole))
		abort();
	json_object_foreach (whole, key, one)
		list = list ?: json_is_array(one) ? one : NULL;
	json_array_foreach (list, i, one) {
		if (!json_is_object(one) && !json_is_array(one))
			continue;
		objects++;
		find_by_strings(&index, given, one, one);
	}
	json_index_each(&index, NULL, keep, given);
	json_array_clear(list);
	if (list && (json_array_size(given) != objects || !json_equal(index.rest, whole)))
		abort();
	return 0;
}
