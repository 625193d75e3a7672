/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_JSON_H
#define DFW_JSON_H

#include <jansson.h>
#include <string.h>

#include "common/base/util.h"

#define _cleanup_json_ _cleanup_(cleanup_json)

static inline void cleanup_json(json_t **json)
{
	json_decref(*json);
}

/* Returns a string member, or NULL if it is missing or not a string. */
static inline const char *json_text(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

/* Like json_text(), but returns `other` instead of NULL. */
static inline const char *json_text_or(const json_t *object, const char *key, const char *other)
{
	const char *text = json_text(object, key);

	return text ? text : other;
}

/* Returns an integer member, or 0 if it is missing. */
static inline json_int_t json_number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

/* Returns the value as a malloc'd text of *bytes, with a NUL behind them. NULL: no memory. */
static inline char *json_compact(const json_t *value, size_t *bytes)
{
	char *text = json_dumps(value, JSON_COMPACT);

	*bytes = text ? strlen(text) : 0;
	return text;
}

#endif
