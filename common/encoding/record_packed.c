// SPDX-License-Identifier: GPL-2.0
/* The binary form of records, for a sandbox's messages and for long lists.
 *
 * A field has the length of its value, a hash of its name, and the value. As in JSON, a missing
 * field is empty, and an unknown one is skipped. Scalars and enums pass through their JSON
 * decoders, so both forms admit the same values.
 *
 * The decoder may allocate only a limited amount of memory, its budget. */
#include <endian.h>

#include "common/encoding/record_packed.h"
#include "common/encoding/codec_text.h"

/* Each byte of embedded JSON is charged to the budget as this many bytes, which is about the memory
 * that it takes once parsed. */
#define JSON_COST 16
/* The memory that a packed value may take: this much for each byte, and some more. */
#define BUDGET_PER_BYTE 64
#define BUDGET_BASE	65536

enum scalar_form { AS_NULL, AS_FALSE, AS_TRUE, AS_INTEGER, AS_STRING, AS_JSON_TEXT };

/* The layout that all lists and maps share. */
struct item_array {
	char *items;
	size_t nr;
	size_t capacity;
};

/* Returns the FNV-1a hash of the field's name, in little-endian byte order. */
static uint32_t field_tag(const struct record_field *field)
{
	uint32_t hash = 2166136261U;

	for (const char *at = field_key(field); *at; at++)
		hash = (hash ^ (uint8_t)*at) * 16777619U;
	return htole32(hash);
}

static bool is_zeroed(const char *bytes, size_t nr)
{
	return !nr || (!bytes[0] && memcmp(bytes, bytes + 1, nr - 1) == 0);
}

/* ---- Writing --------------------------------------------------------------------------------- */

static void pack_number(struct codec *codec, uint64_t number)
{
	codec_value(codec, number, UINT64_MAX);
}

static void pack_text(struct codec *codec, enum scalar_form form, const char *text, size_t bytes)
{
	pack_number(codec, form);
	pack_number(codec, bytes);
	codec_bytes(codec, text, bytes);
}

static void pack_scalar(struct codec *codec, const struct value_type *type, const void *value)
{
	_cleanup_json_ json_t *json = value_encode(type, value, NULL);
	_cleanup_free_ char *text = NULL;

	if (json_is_string(json)) {
		pack_text(codec, AS_STRING, json_string_value(json), json_string_length(json));
	} else if (json_is_integer(json)) {
		pack_number(codec, AS_INTEGER);
		pack_number(codec, (uint64_t)json_integer_value(json));
	} else if (json_is_boolean(json)) {
		pack_number(codec, json_is_true(json) ? AS_TRUE : AS_FALSE);
	} else if (json_is_null(json)) {
		pack_number(codec, AS_NULL);
	} else {
		text = must_have(json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY));
		pack_text(codec, AS_JSON_TEXT, text, strlen(text));
	}
}

static void pack_value(struct codec *codec, const struct value_type *type, const char *value);

/* Writes a field: its length, the hash of its name, and its value. The length is known only once
 * the value is written, so the first two are appended and then moved in front of the value. */
static void pack_field(struct codec *codec, const struct record_field *field, const char *value)
{
	struct encoded *message = &codec->message;
	const uint32_t tag = field_tag(field);
	const size_t begin = message->bytes;
	size_t value_bytes, head_bytes;
	uint8_t head[16];

	pack_value(codec, field->type, value);
	value_bytes = message->bytes - begin;
	pack_number(codec, value_bytes);
	codec_plain(codec, tag);
	head_bytes = message->bytes - begin - value_bytes;
	memcpy(head, message->data + begin + value_bytes, head_bytes);
	memmove(message->data + begin + head_bytes, message->data + begin, value_bytes);
	memcpy(message->data + begin, head, head_bytes);
}

static bool can_omit(const struct value_type *type, const char *value)
{
	if (type->kind == TYPE_LIST || type->kind == TYPE_MAP)
		return is_zeroed(value + offsetof(struct item_array, nr), sizeof(size_t));
	return is_zeroed(value, type->size);
}

static void pack_record(struct codec *codec, const struct value_type *type, const char *record)
{
	for_each_field (field, type)
		if (!can_omit(field->type, record + field->offset))
			pack_field(codec, field, record + field->offset);
	pack_number(codec, 0);
}

static void pack_items(struct codec *codec, const struct value_type *type, const void *value)
{
	struct item_array array;

	memcpy(&array, value, sizeof(array));
	pack_number(codec, array.nr);
	for (size_t i = 0; i < array.nr; i++) {
		const char *item = array.items + i * type->item_size;

		if (type->kind == TYPE_MAP)
			pack_scalar(codec, &type_string, item);
		pack_value(codec, type->element, item + type->value_offset);
	}
}

/* Writes a value of any type. That takes at least one byte, so a field's length is never the zero
 * that ends a record. */
static void pack_value(struct codec *codec, const struct value_type *type, const char *value)
{
	const char *target;

	switch (type->kind) {
	case TYPE_SCALAR:
	case TYPE_ENUM:
		pack_scalar(codec, type, value);
		break;
	case TYPE_RECORD:
		pack_record(codec, type, value);
		break;
	case TYPE_LIST:
	case TYPE_MAP:
		pack_items(codec, type, value);
		break;
	case TYPE_OPTIONAL:
		memcpy(&target, value, sizeof(target));
		if (codec_value(codec, target != NULL, 1))
			pack_value(codec, type->element, target);
		break;
	}
}

/* ---- Reading --------------------------------------------------------------------------------- */

/* Returns the next `bytes` of the message, and moves past them. */
static const char *skip_bytes(struct codec *codec, size_t bytes)
{
	const char *skipped = (const char *)codec->message.data + codec->position;

	codec_require(codec, bytes <= codec->message.bytes - codec->position);
	codec->position += bytes;
	return skipped;
}

/* Returns a new reference, or NULL if the text is malformed. */
static json_t *unpack_text(struct codec *codec, enum scalar_form form)
{
	const size_t cost = form == AS_STRING ? 1 : JSON_COST;
	const size_t bytes = codec_value(codec, 0, codec->budget / cost);
	const char *text = skip_bytes(codec, bytes);

	codec->budget -= bytes * cost;
	if (form == AS_STRING)
		return json_stringn(text, bytes);
	return json_loadb(text, bytes, JSON_DECODE_ANY, NULL);
}

static void unpack_scalar(struct codec *codec, const struct value_type *type, void *value)
{
	const enum scalar_form form = (enum scalar_form)codec_value(codec, 0, AS_JSON_TEXT);
	json_t *json;
	int r;

	if (form == AS_NULL)
		json = json_null();
	else if (form == AS_FALSE || form == AS_TRUE)
		json = json_boolean(form == AS_TRUE);
	else if (form == AS_INTEGER)
		json = json_integer((json_int_t)codec_value(codec, 0, UINT64_MAX));
	else
		json = unpack_text(codec, form);
	codec_require(codec, json);
	r = value_decode(type, json, NULL, codec->arena, value);
	json_decref(json);
	codec_require(codec, r == 0);
}

/* Returns the field with this tag, at `first` or after it; or NULL. */
static const struct record_field *find_tagged(const struct record_field *first, uint32_t tag)
{
	for (const struct record_field *field = first; field->name; field++)
		if (field_tag(field) == tag)
			return field;
	return NULL;
}

/* Whether the record, or one that it embeds, has null in a field that requires a value. */
static bool lacks_required(const struct value_type *type, const char *record)
{
	for_each_field (field, type) {
		const char *value = record + field->offset;

		if (field->embedded && lacks_required(field->type, value))
			return true;
		if (field->required && type_json_types(field->type) & OR_NULL &&
		    is_zeroed(value, field->type->size))
			return true;
	}
	return false;
}

static void unpack_value(struct codec *codec, const struct value_type *type, char *value);

static void unpack_record(struct codec *codec, const struct value_type *type, char *record)
{
	const struct record_field *next = type->fields();

	for (size_t bytes; (bytes = codec_count(codec, 0)) > 0;) {
		const struct record_field *field;
		uint32_t tag = 0;
		size_t end;

		codec_plain(codec, tag);
		end = codec->position + bytes;
		/* The fields come in their order, unless another version has sent them. */
		field = find_tagged(next, tag);
		if (!field)
			field = find_tagged(type->fields(), tag);
		if (!field) {
			skip_bytes(codec, bytes);
			continue;
		}
		unpack_value(codec, field->type, record + field->offset);
		codec_require(codec, codec->position == end);
		next = field + 1;
	}
	codec_require(codec, !lacks_required(type, record));
}

static void unpack_items(struct codec *codec, const struct value_type *type, void *value)
{
	const size_t nr = codec_count(codec, 0);
	const struct item_array array = {codec_alloc(codec, nr, MAX(type->item_size, 1U)), nr, nr};

	memcpy(value, &array, sizeof(array));
	for (size_t i = 0; i < nr; i++) {
		char *item = array.items + i * type->item_size;

		if (type->kind == TYPE_MAP)
			unpack_scalar(codec, &type_string, item);
		codec_record(codec, type->element, item + type->value_offset);
	}
}

/* Fills a value that value_clear() has emptied. */
static void unpack_value(struct codec *codec, const struct value_type *type, char *value)
{
	char *target;

	switch (type->kind) {
	case TYPE_SCALAR:
	case TYPE_ENUM:
		unpack_scalar(codec, type, value);
		break;
	case TYPE_RECORD:
		unpack_record(codec, type, value);
		break;
	case TYPE_LIST:
	case TYPE_MAP:
		unpack_items(codec, type, value);
		break;
	case TYPE_OPTIONAL:
		if (!codec_value(codec, 0, 1))
			break;
		target = codec_alloc(codec, 1, MAX(type->element->size, 1U));
		memcpy(value, &target, sizeof(target));
		codec_record(codec, type->element, target);
		break;
	}
}

void codec_record(struct codec *codec, const struct value_type *type, void *value)
{
	if (codec->decoding) {
		value_clear(type, value);
		unpack_value(codec, type, value);
	} else {
		pack_value(codec, type, value);
	}
}

/* ---- Packed values --------------------------------------------------------------------------- */

struct typed_value {
	const struct value_type *type;
	void *value;
};

static void code_typed_value(struct codec *codec, void *data)
{
	const struct typed_value *typed = data;

	codec_record(codec, typed->type, typed->value);
}

json_t *value_pack(const struct value_type *type, const void *value)
{
	_cleanup_(encoded_free) struct encoded message = {};
	struct typed_value typed = {type, (void *)value};

	if (codec_encode(code_typed_value, &typed, &message) < 0)
		out_of_memory();
	return encoded_to_text(&message);
}

const char *value_unpack(const struct value_type *type, const json_t *json, struct arena *arena,
			 void *value)
{
	_cleanup_(encoded_free) struct encoded message = {};
	struct typed_value typed = {type, value};

	if (!encoded_from_text(json_string_value(json), json_string_length(json), &message))
		return "must be base64";
	if (codec_decode(code_typed_value, &typed, &message, arena,
			 BUDGET_BASE + BUDGET_PER_BYTE * message.bytes) < 0)
		return "the packed value is malformed";
	return NULL;
}
