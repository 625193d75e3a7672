/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_PLATFORM_JSON_H
#define DFW_FOLLOW_PLATFORM_JSON_H

/* Parses and walks the JSON of a platform's API. */

#include "common/base/json.h"

/* Returns the value at a path of keys in nested objects, or NULL if a key is missing. */
#define JSON_AT(object, ...) json_follow(object, (const char *const[]){__VA_ARGS__, NULL})
/* Returns the string at such a path, or "". */
#define TEXT_AT(object, ...) string_or(json_string_value(JSON_AT(object, __VA_ARGS__)), "")

static inline json_t *json_follow(const json_t *object, const char *const *keys)
{
	while (*keys)
		object = json_object_get(object, *keys++);
	return (json_t *)object;
}

/* Loops over the elements of an array, or the values of an object. Both may be NULL. */
#define EACH_ELEMENT(element, array)                                             \
	for (json_t *element##_all = (json_t *)(array), *element; element##_all; \
	     element##_all = NULL)                                               \
		for (size_t element##_at = 0;                                    \
		     (element = json_array_get(element##_all, element##_at)); element##_at++)
#define EACH_MEMBER(value, object)                                                              \
	for (json_t *value##_all = (json_t *)(object), *value; value##_all; value##_all = NULL) \
		for (void *value##_at = json_object_iter(value##_all);                          \
		     (value = json_object_iter_value(value##_at));                              \
		     value##_at = json_object_iter_next(value##_all, value##_at))
#define KEY_OF(value) json_object_iter_key(value##_at)

/* Parses JSON that tenants can influence. It first overwrites the parts of `text` that jansson
 * would reject, since one bad object would otherwise hide a whole list. Returns NULL for invalid
 * JSON. */
json_t *platform_json_parse(char *text, size_t bytes);

#endif
