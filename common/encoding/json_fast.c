// SPDX-License-Identifier: GPL-2.0
/* Converts compact JSON, and copies the plain stretches of its strings whole. The reader leaves all
 * else to jansson: white space, real numbers, \u, deep nesting and every error. */
#include <ctype.h>

#include "common/base/arena.h"
#include "common/encoding/json_fast.h"

#define MAX_DEPTH  32
#define MAX_DIGITS 18 /* so many always fit into json_int_t */

#define EACH_BYTE(value) (0x0101010101010101ULL * (value))

/* The characters that have a short escape, and the letters that stand for them. */
static const char escaped[] = "\n\t\"\\\r\b\f", escape_letters[] = "nt\"\\rbf";

struct buffer {
	char *text; /* malloc'd */
	size_t bytes;
	size_t capacity;
};

static void append_bytes(struct buffer *buffer, const char *text, size_t bytes)
{
	if (buffer->bytes + bytes >= buffer->capacity) {
		buffer->capacity = 2 * (buffer->bytes + bytes) + 256;
		buffer->text = must_have(realloc(buffer->text, buffer->capacity));
	}
	memcpy(buffer->text + buffer->bytes, text, bytes);
	buffer->bytes += bytes;
}

static void append_byte(struct buffer *buffer, char byte)
{
	append_bytes(buffer, &byte, 1);
}

static bool has_byte_below(uint64_t word, uint8_t limit)
{
	return (word - EACH_BYTE(limit)) & ~word & EACH_BYTE(0x80);
}

/* Returns the number of leading bytes that need no escape. */
static size_t plain_bytes(const char *text, size_t bytes)
{
	uint64_t word;
	size_t nr = 0;

	for (; bytes - nr >= sizeof(word); nr += sizeof(word)) {
		memcpy(&word, text + nr, sizeof(word));
		if (has_byte_below(word, ' ') || has_byte_below(word ^ EACH_BYTE('"'), 1) ||
		    has_byte_below(word ^ EACH_BYTE('\\'), 1))
			break;
	}
	while (nr < bytes && (unsigned char)text[nr] >= ' ' && text[nr] != '"' && text[nr] != '\\')
		nr++;
	return nr;
}

json_t *json_fast_string(const char *text, size_t bytes)
{
	uint64_t word, all = 0;
	size_t nr = 0;

	for (; bytes - nr >= sizeof(word); nr += sizeof(word)) {
		memcpy(&word, text + nr, sizeof(word));
		all |= word;
	}
	for (; nr < bytes; nr++)
		all |= (unsigned char)text[nr];
	if (all & EACH_BYTE(0x80))
		return json_stringn(text, bytes);
	return json_stringn_nocheck(text, bytes);
}

/* ---- Reading --------------------------------------------------------------------------------- */

struct json_reader {
	const char *at, *end;
	struct buffer string;
};

/* Skips the token if it comes next, and returns whether it does. */
static bool skip_token(struct json_reader *reader, const char *token)
{
	const size_t bytes = strlen(token);

	if (bytes > (size_t)(reader->end - reader->at) || memcmp(reader->at, token, bytes) != 0)
		return false;
	reader->at += bytes;
	return true;
}

/* Skips the bytes that need no escape, and returns their number. */
static size_t skip_plain(struct json_reader *reader)
{
	const size_t bytes = plain_bytes(reader->at, (size_t)(reader->end - reader->at));

	reader->at += bytes;
	return bytes;
}

/* These begin after the opening quote or bracket. NULL means that jansson must decide. */
static json_t *load_value(struct json_reader *reader, unsigned int depth);

static json_t *load_string(struct json_reader *reader)
{
	reader->string.bytes = 0;
	for (;;) {
		const char *begin = reader->at, *letter;

		append_bytes(&reader->string, begin, skip_plain(reader));
		if (skip_token(reader, "\""))
			return json_fast_string(reader->string.text, reader->string.bytes);
		if (!skip_token(reader, "\\") || reader->at == reader->end)
			return NULL;
		letter = memchr(escape_letters, *reader->at++, strlen(escape_letters));
		if (!letter)
			return NULL;
		append_byte(&reader->string, escaped[letter - escape_letters]);
	}
}

static json_t *load_integer(struct json_reader *reader)
{
	const bool is_negative = skip_token(reader, "-");
	const char *begin = reader->at;
	json_int_t number = 0;

	if (skip_token(reader, "0"))
		return json_integer(0);
	while (reader->at < reader->end && isdigit((unsigned char)*reader->at) &&
	       reader->at - begin < MAX_DIGITS)
		number = 10 * number + (*reader->at++ - '0');
	if (reader->at == begin)
		return NULL;
	return json_integer(is_negative ? -number : number);
}

static json_t *load_array(struct json_reader *reader, unsigned int depth)
{
	_cleanup_json_ json_t *array = json_array();

	if (skip_token(reader, "]"))
		return TAKE_PTR(array);
	do {
		if (json_array_append_new(array, load_value(reader, depth)) < 0)
			return NULL;
	} while (skip_token(reader, ","));
	if (!skip_token(reader, "]"))
		return NULL;
	return TAKE_PTR(array);
}

static bool load_member(struct json_reader *reader, json_t *object, unsigned int depth)
{
	const char *key;
	size_t bytes;

	if (!skip_token(reader, "\""))
		return false;
	key = reader->at;
	bytes = skip_plain(reader);
	if (!skip_token(reader, "\":"))
		return false;
	return json_object_setn_new(object, key, bytes, load_value(reader, depth)) == 0;
}

static json_t *load_object(struct json_reader *reader, unsigned int depth)
{
	_cleanup_json_ json_t *object = json_object();

	if (skip_token(reader, "}"))
		return TAKE_PTR(object);
	do {
		if (!load_member(reader, object, depth))
			return NULL;
	} while (skip_token(reader, ","));
	if (!skip_token(reader, "}"))
		return NULL;
	return TAKE_PTR(object);
}

static json_t *load_value(struct json_reader *reader, unsigned int depth)
{
	if (depth == MAX_DEPTH)
		return NULL;
	if (skip_token(reader, "{"))
		return load_object(reader, depth + 1);
	if (skip_token(reader, "["))
		return load_array(reader, depth + 1);
	/* A scalar by itself depends on the caller's flags. */
	if (depth == 0)
		return NULL;
	if (skip_token(reader, "\""))
		return load_string(reader);
	if (skip_token(reader, "true"))
		return json_true();
	if (skip_token(reader, "false"))
		return json_false();
	if (skip_token(reader, "null"))
		return json_null();
	return load_integer(reader);
}

json_t *json_fast_load(const char *text, size_t bytes, size_t flags)
{
	struct json_reader reader = {.at = text, .end = text + bytes};
	json_t *json = load_value(&reader, 0);

	free(reader.string.text);
	if (json && reader.at == reader.end)
		return json;
	json_decref(json);
	return json_loadb(text, bytes, flags, NULL);
}

/* ---- Writing --------------------------------------------------------------------------------- */

struct json_writer {
	const json_t *root;
	bool sorts_keys;
	struct buffer out;
};

static void dump_value(struct json_writer *writer, const json_t *json);

static void dump_escape(struct buffer *out, char byte)
{
	const char *known = memchr(escaped, byte, strlen(escaped));
	char code[sizeof("u0000")];

	append_byte(out, '\\');
	if (known) {
		append_byte(out, escape_letters[known - escaped]);
		return;
	}
	snprintf(code, sizeof(code), "u%04X", (unsigned char)byte);
	append_bytes(out, code, strlen(code));
}

static void dump_string(struct buffer *out, const char *text, size_t bytes)
{
	const char *end = text + bytes;

	append_byte(out, '"');
	while (text < end) {
		const size_t plain = plain_bytes(text, (size_t)(end - text));

		append_bytes(out, text, plain);
		text += plain;
		if (text < end)
			dump_escape(out, *text++);
	}
	append_byte(out, '"');
}

static void dump_array(struct json_writer *writer, const json_t *array)
{
	append_byte(&writer->out, '[');
	for (size_t i = 0; i < json_array_size(array); i++) {
		if (i)
			append_byte(&writer->out, ',');
		dump_value(writer, json_array_get(array, i));
	}
	append_byte(&writer->out, ']');
}

struct json_member {
	const char *key;
	const json_t *value;
};

static int by_member_key(const void *a, const void *b)
{
	const struct json_member *left = a, *right = b;

	return strcmp(left->key, right->key);
}

static void dump_object(struct json_writer *writer, const json_t *object)
{
	_cleanup_free_ struct json_member *members =
		must_have(calloc(json_object_size(object) + 1, sizeof(*members)));
	const json_t *value;
	const char *key;
	size_t nr = 0;

	json_object_foreach ((json_t *)object, key, value)
		members[nr++] = (struct json_member){key, value};
	if (writer->sorts_keys)
		qsort(members, nr, sizeof(*members), by_member_key);
	append_byte(&writer->out, '{');
	for (size_t i = 0; i < nr; i++) {
		if (i)
			append_byte(&writer->out, ',');
		dump_string(&writer->out, members[i].key, strlen(members[i].key));
		append_byte(&writer->out, ':');
		dump_value(writer, members[i].value);
	}
	append_byte(&writer->out, '}');
}

static void dump_scalar(struct buffer *out, const json_t *json)
{
	char text[64] = "null";

	if (json_is_integer(json))
		snprintf(text, sizeof(text), "%" JSON_INTEGER_FORMAT, json_integer_value(json));
	else if (json_is_boolean(json))
		strcpy(text, json_is_true(json) ? "true" : "false");
	else if (json_is_real(json))
		text[json_dumpb(json, text, sizeof(text) - 1, JSON_ENCODE_ANY)] = '\0';
	append_bytes(out, text, strlen(text));
}

static void dump_value(struct json_writer *writer, const json_t *json)
{
	if (json_is_object(json))
		dump_object(writer, json);
	else if (json_is_array(json))
		dump_array(writer, json);
	else if (json_is_string(json))
		dump_string(&writer->out, json_string_value(json), json_string_length(json));
	else
		dump_scalar(&writer->out, json);
}

static int dump_root(void *data)
{
	struct json_writer *writer = data;

	dump_value(writer, writer->root);
	writer->out.text[writer->out.bytes] = '\0';
	return 0;
}

char *json_fast_dump(const json_t *json, size_t flags, size_t *bytes)
{
	struct json_writer writer = {.root = json, .sorts_keys = flags & JSON_SORT_KEYS};

	*bytes = 0;
	if (!json || arena_try(dump_root, &writer) < 0) {
		free(writer.out.text);
		return NULL;
	}
	*bytes = writer.out.bytes;
	return writer.out.text;
}
