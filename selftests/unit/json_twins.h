/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_JSON_TWINS_H
#define SELFTESTS_JSON_TWINS_H

/* Holds json_fast.h against jansson. */

#include "common/encoding/json_fast.h"

static inline bool dumps_like_jansson(const json_t *json, size_t flags)
{
	_cleanup_free_ char *slow = json_dumps(json, flags | JSON_COMPACT | JSON_ENCODE_ANY);
	size_t bytes;
	_cleanup_free_ char *fast = json_fast_dump(json, flags, &bytes);

	return streq(slow, fast) && bytes == strlen(slow);
}

/* Whether both refuse the text, or both read it alike and write that alike. */
static inline bool converts_like_jansson(const char *text, size_t bytes, size_t flags)
{
	_cleanup_json_ json_t *slow = json_loadb(text, bytes, flags, NULL);
	_cleanup_json_ json_t *fast = json_fast_load(text, bytes, flags);

	if (!slow || !fast)
		return slow == fast;
	return json_equal(slow, fast) && dumps_like_jansson(slow, 0) &&
	       dumps_like_jansson(slow, JSON_SORT_KEYS);
}

#endif
