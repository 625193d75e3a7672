// SPDX-License-Identifier: GPL-2.0
/* Escapes and unescapes the long strings of JSON. jansson sees a placeholder for each: a NUL, and
 * the string's number. JSON with NULs of its own is left to jansson as a whole. */
#include <stdlib.h>

#include "common/base/arena.h"
#include "common/base/json.h"
#include "common/base/utf8.h"
#include "common/encoding/long_json.h"

#define ESCAPED_NUL "\\u0000"

/* The characters that are escaped here, and the letters that stand for them. */
static const char special[] = "\n\t\"\\\r";
static const char letters[] = "nt\"\\r";

struct long_strings {
	LIST_OF(json_t *); /* malloc'd, and each holds a reference */
	bool has_nul;
};

static void long_strings_free(struct long_strings *strings)
{
	list_for_each (string, strings)
		json_decref(*string);
	free(strings->items);
}

/* Returns how many bytes from `text` on stand for themselves in a JSON string. */
static size_t plain_bytes(const char *text, const char *end)
{
	constexpr uint64_t ones = 0x0101010101010101;
	const char *at = text;

	/* A subtraction borrows from the top bit of each byte that is below the subtrahend. */
	for (uint64_t word; end - at >= (ptrdiff_t)sizeof(word); at += sizeof(word)) {
		memcpy(&word, at, sizeof(word));
		const uint64_t below = (word - ' ' * ones) | ((word ^ '"' * ones) - ones) |
				       ((word ^ '\\' * ones) - ones);

		if (below & ~word & 0x80 * ones)
			break;
	}
	while (at < end && (unsigned char)*at >= ' ' && *at != '"' && *at != '\\')
		at++;
	return (size_t)(at - text);
}

/* ---- Writing --------------------------------------------------------------------------------- */

static json_t *set_string_aside(json_t *string, struct long_strings *strings)
{
	const size_t bytes = json_string_length(string);
	char placeholder[32] = "";
	int digits;

	if (strlen(json_string_value(string)) != bytes)
		strings->has_nul = true;
	if (bytes < LONG_JSON_STRING_BYTES || !utf8_valid(json_string_value(string), bytes))
		return nullptr;
	digits = snprintf(placeholder + 1, sizeof(placeholder) - 1, "%zu", strings->nr);
	*list_push(nullptr, strings) = json_incref(string);
	return must_have(json_stringn(placeholder, 1 + (size_t)digits));
}

/* Returns a copy with placeholders, or nullptr if the value has no long string. */
static json_t *set_aside(json_t *value, struct long_strings *strings)
{
	json_t *copy = nullptr, *item, *changed;
	const char *key;
	size_t index;

	if (json_is_string(value))
		return set_string_aside(value, strings);
	json_object_foreach (value, key, item) {
		changed = set_aside(item, strings);
		if (changed && !copy)
			copy = must_have(json_copy(value));
		if (changed)
			json_object_set_new(copy, key, changed);
	}
	json_array_foreach (value, index, item) {
		changed = set_aside(item, strings);
		if (changed && !copy)
			copy = must_have(json_copy(value));
		if (changed)
			json_array_set_new(copy, index, changed);
	}
	return copy;
}

/* A text that grows. */
struct json_output {
	char *data; /* malloc'd */
	size_t bytes, capacity;
};

static void put_bytes(struct json_output *out, const char *data, size_t bytes)
{
	if (out->bytes + bytes >= out->capacity) {
		out->capacity = 2 * (out->bytes + bytes) + 1;
		out->data = must_have(realloc(out->data, out->capacity));
	}
	*(char *)mempcpy(out->data + out->bytes, data, bytes) = '\0';
	out->bytes += bytes;
}

static void put_escape(struct json_output *out, char character)
{
	const char *known = strchr(special, character);
	_cleanup_json_ json_t *string = nullptr;
	char quoted[sizeof("\"" ESCAPED_NUL "\"")];
	size_t bytes;

	if (known) {
		put_bytes(out, (char[]){'\\', letters[known - special]}, 2);
		return;
	}
	string = must_have(json_stringn(&character, 1));
	bytes = json_dumpb(string, quoted, sizeof(quoted), JSON_ENCODE_ANY);
	put_bytes(out, quoted + 1, bytes - 2);
}

static void put_escaped(struct json_output *out, const json_t *string)
{
	const char *at = json_string_value(string), *end = at + json_string_length(string);

	while (at < end) {
		const size_t bytes = plain_bytes(at, end);

		put_bytes(out, at, bytes);
		at += bytes;
		if (at < end)
			put_escape(out, *at++);
	}
}

/* Returns the next placeholder in a dump, after its quote; or nullptr. */
static const char *find_placeholder(const char *text)
{
	const char *found = strstr(text, "\"" ESCAPED_NUL);

	return found ? found + 1 : nullptr;
}

char *long_json_dump(const json_t *json, size_t flags, size_t *bytes)
{
	_cleanup_(long_strings_free) struct long_strings strings = {};
	_cleanup_json_ json_t *brief = set_aside((json_t *)json, &strings);
	const bool has_placeholders = brief && !strings.has_nul;
	_cleanup_free_ char *text = json_dumps(has_placeholders ? brief : json, flags);
	struct json_output out = {};
	char *rest = text;

	*bytes = text ? strlen(text) : 0;
	if (!text || !has_placeholders)
		return TAKE_PTR(text);
	for (const char *placeholder; (placeholder = find_placeholder(rest));) {
		put_bytes(&out, rest, (size_t)(placeholder - rest));
		put_escaped(&out,
			    strings.items[strtoul(placeholder + strlen(ESCAPED_NUL), &rest, 10)]);
	}
	put_bytes(&out, rest, strlen(rest));
	*bytes = out.bytes;
	return out.data;
}

/* ---- Reading --------------------------------------------------------------------------------- */

/* Returns the closing quote of the string whose contents begin at `at`, or `end`. */
static const char *find_closing_quote(const char *at, const char *end)
{
	for (const char *quote; (quote = memchr(at, '"', (size_t)(end - at))); at = quote + 1) {
		const char *backslashes = quote;

		while (backslashes > at && backslashes[-1] == '\\')
			backslashes--;
		if ((quote - backslashes) % 2 == 0)
			return quote;
	}
	return end;
}

static bool is_followed_by_colon(const char *at, const char *end)
{
	while (at < end && (unsigned char)*at <= ' ')
		at++;
	return at < end && *at == ':';
}

/* Returns the string with these contents, or nullptr if they are unusual or wrong. */
static json_t *unescape(const char *at, const char *end)
{
	_cleanup_free_ char *text = malloc((size_t)(end - at));
	char *out = text;

	while (text && at < end) {
		const size_t bytes = plain_bytes(at, end);
		const char *letter;

		out = mempcpy(out, at, bytes);
		at += bytes;
		if (at == end)
			break;
		letter = *at == '\\' ? memchr(letters, at[1], strlen(letters)) : nullptr;
		if (!letter)
			return nullptr;
		*out++ = special[letter - letters];
		at += 2;
	}
	if (!text || !utf8_valid(text, (size_t)(out - text)))
		return nullptr;
	return json_stringn_nocheck(text, (size_t)(out - text));
}

/* Returns the text with placeholders. Its data is nullptr if there is no long string. */
static struct json_output take_out(const char *text, const char *end, struct long_strings *strings)
{
	struct json_output brief = {};
	const char *at = text;

	while (at < end && (at = memchr(at, '"', (size_t)(end - at)))) {
		const char *contents = at + 1, *quote = find_closing_quote(contents, end);
		char placeholder[32];
		json_t *string = nullptr;

		if (quote == end)
			break;
		at = quote + 1;
		if (quote - contents >= (ptrdiff_t)LONG_JSON_STRING_BYTES &&
		    !is_followed_by_colon(at, end))
			string = unescape(contents, quote);
		if (!string)
			continue;
		if (memmem(text, (size_t)(contents - text), ESCAPED_NUL, strlen(ESCAPED_NUL)))
			strings->has_nul = true;
		snprintf(placeholder, sizeof(placeholder), ESCAPED_NUL "%zu", strings->nr);
		*list_push(nullptr, strings) = string;
		put_bytes(&brief, text, (size_t)(contents - text));
		put_bytes(&brief, placeholder, strlen(placeholder));
		text = quote;
	}
	if (!strings->nr)
		return brief;
	if (memmem(text, (size_t)(end - text), ESCAPED_NUL, strlen(ESCAPED_NUL)))
		strings->has_nul = true;
	put_bytes(&brief, text, (size_t)(end - text));
	return brief;
}

/* Returns the long string for a placeholder, and otherwise the value with its placeholders
 * replaced. The result is a new reference. */
static json_t *put_back(json_t *value, const struct long_strings *strings)
{
	const char *key;
	size_t index;
	json_t *item;

	if (json_string_length(value) && !json_string_value(value)[0])
		return json_incref(
			strings->items[strtoul(json_string_value(value) + 1, nullptr, 10)]);
	json_object_foreach (value, key, item)
		json_object_set_new_nocheck(value, key, put_back(item, strings));
	json_array_foreach (value, index, item)
		json_array_set_new(value, index, put_back(item, strings));
	return json_incref(value);
}

json_t *long_json_load(const char *text, size_t bytes, size_t flags)
{
	_cleanup_(long_strings_free) struct long_strings strings = {};
	_cleanup_free_ char *data = nullptr;
	_cleanup_json_ json_t *json = nullptr;
	struct json_output brief;

	/* An empty message may have no buffer. */
	if (!bytes)
		return nullptr;
	brief = take_out(text, text + bytes, &strings);
	data = brief.data;
	if (!data || strings.has_nul)
		return json_loadb(text, bytes, flags, nullptr);
	json = json_loadb(data, brief.bytes, flags | JSON_ALLOW_NUL, nullptr);
	return put_back(json, &strings);
}
