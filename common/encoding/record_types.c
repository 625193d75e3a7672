// SPDX-License-Identifier: GPL-2.0
/* The basic types from which records are built: numbers, strings, addresses, and lists of them. */
#include <math.h>

#include "common/base/addr.h"
#include "common/encoding/record.h"
#include "common/base/utf8.h"

/* Defines the type `name`, which is converted by encode_CODEC() and decode_CODEC(). */
#define SCALAR_DEFINE(name, codec, types, ...)                               \
	const struct value_type type_##name = {.kind = TYPE_SCALAR,          \
					       .size = sizeof(ctype_##name), \
					       .json_types = (types),        \
					       .encode = encode_##codec,     \
					       .decode = decode_##codec,     \
					       __VA_ARGS__}

/* ---- Numbers and truth values ---------------------------------------------------------------- */

#define UNSIGNED_DEFINE(name, max)                                                             \
	static json_t *encode_##name(const void *value)                                        \
	{                                                                                      \
		return encode_unsigned(*(const ctype_##name *)value);                          \
	}                                                                                      \
	static const char *decode_##name(const json_t *json, struct arena *arena, void *value) \
	{                                                                                      \
		(void)arena;                                                                   \
		*(ctype_##name *)value = (ctype_##name)json_integer_value(json);               \
		return check_unsigned(json_integer_value(json), max);                          \
	}                                                                                      \
	SCALAR_DEFINE(name, name, IS_INTEGER, .schema = "{\"minimum\": 0}")

static json_t *encode_unsigned(uint64_t number)
{
	if (number > INT64_MAX)
		number = INT64_MAX;
	return json_integer((json_int_t)number);
}

static const char *check_unsigned(int64_t number, int64_t max)
{
	if (number < 0)
		return "must not be negative";
	if (number > max)
		return "the number is too large";
	return NULL;
}

UNSIGNED_DEFINE(u16, UINT16_MAX);
UNSIGNED_DEFINE(u32, UINT32_MAX);
UNSIGNED_DEFINE(u64, INT64_MAX);

static json_t *encode_i64(const void *value)
{
	return json_integer(*(const int64_t *)value);
}

static const char *decode_i64(const json_t *json, struct arena *arena, void *value)
{
	(void)arena;
	*(int64_t *)value = json_integer_value(json);
	return NULL;
}

SCALAR_DEFINE(i64, i64, IS_INTEGER);

static json_t *encode_optional_i64(const void *value)
{
	return json_integer(((const struct optional_i64 *)value)->value);
}

static const char *decode_optional_i64(const json_t *json, struct arena *arena, void *value)
{
	(void)arena;
	*(struct optional_i64 *)value = SOME_I64(json_integer_value(json));
	return NULL;
}

/* Serves struct optional_i64 and struct optional_boolean, which both begin with `bool set`. */
static bool is_unset(const void *value)
{
	return !*(const bool *)value;
}

SCALAR_DEFINE(optional_i64, optional_i64, IS_INTEGER | OR_NULL, .is_empty = is_unset);

static json_t *encode_real(const void *value)
{
	const double number = *(const double *)value;

	/* JSON has neither infinity nor NaN. */
	if (!isfinite(number))
		return json_real(0);
	return json_real(number);
}

static const char *decode_real(const json_t *json, struct arena *arena, void *value)
{
	(void)arena;
	*(double *)value = json_number_value(json);
	return NULL;
}

SCALAR_DEFINE(real, real, IS_NUMBER);

static json_t *encode_boolean(const void *value)
{
	return json_boolean(*(const bool *)value);
}

static const char *decode_boolean(const json_t *json, struct arena *arena, void *value)
{
	(void)arena;
	*(bool *)value = json_is_true(json);
	return NULL;
}

SCALAR_DEFINE(boolean, boolean, IS_BOOLEAN);

static json_t *encode_optional_boolean(const void *value)
{
	return json_boolean(((const struct optional_boolean *)value)->value);
}

static const char *decode_optional_boolean(const json_t *json, struct arena *arena, void *value)
{
	(void)arena;
	*(struct optional_boolean *)value = SOME_BOOLEAN(json_is_true(json));
	return NULL;
}

SCALAR_DEFINE(optional_boolean, optional_boolean, IS_BOOLEAN | OR_NULL, .is_empty = is_unset);

/* ---- Strings --------------------------------------------------------------------------------- */

static json_t *encode_repaired(const char *text)
{
	_cleanup_free_ char *copy = must_have(strdup(text));

	utf8_repair(copy);
	return json_string(copy);
}

static json_t *encode_string(const void *value)
{
	const char *text = *(const char *const *)value;

	if (!text)
		return json_string("");
	if (!utf8_valid(text, strlen(text)))
		return encode_repaired(text);
	return json_string_nocheck(text);
}

static const char *decode_string(const json_t *json, struct arena *arena, void *value)
{
	const char *text = json_string_value(json);

	if (strlen(text) != json_string_length(json))
		return "must not contain a NUL character";
	*(const char **)value = arena_strdup(arena, text);
	return NULL;
}

static bool is_empty_string(const void *value)
{
	const char *text = *(const char *const *)value;

	return !text || !*text;
}

static void detach_string(struct arena *arena, void *value)
{
	const char **text = value;

	if (*text)
		*text = arena_strdup(arena, *text);
}

SCALAR_DEFINE(string, string, IS_STRING, .is_empty = is_empty_string, .detach = detach_string);
SCALAR_DEFINE(optional_string, string, IS_STRING | OR_NULL, .detach = detach_string);

const char *string_map_get(const struct string_map *map, const char *key)
{
	list_for_each (entry, map)
		if (strcmp(entry->key, key) == 0)
			return entry->value;
	return NULL;
}

const char *strings_joined(struct arena *arena, const struct string_list *list,
			   const char *separator)
{
	size_t bytes = 1;
	char *text, *end;

	list_for_each (item, list)
		bytes += strlen(*item) + strlen(separator);
	text = end = arena_alloc(arena, bytes);
	list_for_each (item, list) {
		if (item != list->items)
			end = stpcpy(end, separator);
		end = stpcpy(end, *item);
	}
	return text;
}

bool string_list_has(const struct string_list *list, const char *text)
{
	list_for_each (item, list)
		if (strcmp(*item, text) == 0)
			return true;
	return false;
}

void string_list_add(struct arena *arena, struct string_list *list, const char *text)
{
	if (text && !string_list_has(list, text))
		*list_push(arena, list) = text;
}

/* ---- Addresses and foreign JSON -------------------------------------------------------------- */

static json_t *encode_ip_address(const void *value)
{
	char text[ADDR_TEXT_LEN];

	return json_string(addr_format(value, text));
}

static const char *decode_ip_address(const json_t *json, struct arena *arena, void *value)
{
	(void)arena;
	if (addr_parse(json_string_value(json), value) < 0)
		return "must be an IP address";
	return NULL;
}

SCALAR_DEFINE(ip_address, ip_address, IS_STRING);

static void release_json(void *json)
{
	json_decref(json);
}

json_t *arena_take_json(struct arena *arena, json_t *json)
{
	arena_on_free(arena, release_json, json);
	return json;
}

static json_t *encode_json(const void *value)
{
	return json_incref(*(json_t *const *)value);
}

static const char *decode_json(const json_t *json, struct arena *arena, void *value)
{
	*(json_t **)value = arena_take_json(arena, json_incref((json_t *)json));
	return NULL;
}

static void detach_json(struct arena *arena, void *value)
{
	decode_json(*(json_t **)value, arena, value);
}

SCALAR_DEFINE(json, json, IS_STRING | IS_NUMBER | IS_BOOLEAN | IS_ARRAY | IS_OBJECT | OR_NULL,
	      .detach = detach_json);

LIST_DEFINE(string);
LIST_DEFINE(u32);
LIST_DEFINE(i64);
LIST_DEFINE(ip_address);
MAP_DEFINE(string);
MAP_DEFINE(u64);
OPTIONAL_DEFINE(string_list);
OPTIONAL_DEFINE(string_map);
OPTIONAL_DEFINE(real);
RECORD_DEFINE(empty, NO_FIELDS);
