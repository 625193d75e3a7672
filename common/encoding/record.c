// SPDX-License-Identifier: GPL-2.0
/* Encodes and decodes typed values by their descriptors, and enforces each field's visibility.
 *
 * The audience is the client that gets or has sent the JSON. A field or an object's name is hidden
 * if that client may not see it. */
#include "common/encoding/record.h"
#include "common/base/log.h"

/* The layout that all lists and maps share. It is accessed by memcpy(), since their item types
 * differ and a cast would break strict aliasing. */
struct any_list {
	char *items;
	size_t nr;
	size_t capacity;
};

static struct any_list list_at(const void *value)
{
	struct any_list list;

	memcpy(&list, value, sizeof(list));
	return list;
}

static void *pointer_at(const void *value)
{
	void *pointer;

	memcpy(&pointer, value, sizeof(pointer));
	return pointer;
}

static void set_pointer(void *value, const void *pointer)
{
	memcpy(value, &pointer, sizeof(pointer));
}

/* The enums that the datapath shares are packed into one byte. */
static int enum_at(const struct value_type *type, const void *value)
{
	if (type->size == 1)
		return *(const uint8_t *)value;
	return *(const int *)value;
}

static void set_enum(const struct value_type *type, void *value, int number)
{
	if (type->size == 1)
		*(uint8_t *)value = (uint8_t)number;
	else
		*(int *)value = number;
}

/* ---- Types ----------------------------------------------------------------------------------- */

const char *field_key(const struct record_field *field)
{
	return field->key ?: field->name;
}

const struct record_field *field_find(const struct value_type *record, const char *key)
{
	for_each_field (field, record) {
		if (field->embedded) {
			const struct record_field *inner = field_find(field->type, key);

			if (inner)
				return inner;
		} else if (strcmp(field_key(field), key) == 0) {
			return field;
		}
	}
	return NULL;
}

unsigned int type_json_types(const struct value_type *type)
{
	if (type->kind == TYPE_OPTIONAL)
		return type_json_types(type->element) | OR_NULL;
	if (type->kind == TYPE_ENUM && !type->names[0])
		return IS_STRING | OR_NULL;
	return type->json_types;
}

const char *enum_name(const struct value_type *type, int value)
{
	if (value < 0 || (size_t)value >= type->nr_names)
		return NULL;
	return type->names[value];
}

int enum_parse(const struct value_type *type, const char *name)
{
	for (size_t i = 0; name && i < type->nr_names; i++)
		if (type->names[i] && strcmp(type->names[i], name) == 0)
			return (int)i;
	return -1;
}

static bool is_empty(const struct value_type *type, const void *value)
{
	const char *bytes = value;

	if (type->is_empty)
		return type->is_empty(value);
	if (type->kind == TYPE_LIST || type->kind == TYPE_MAP)
		return list_at(value).nr == 0;
	if (type->kind == TYPE_RECORD) {
		for_each_field (field, type)
			if (!is_empty(field->type, bytes + field->offset))
				return false;
		return true;
	}
	for (size_t i = 0; i < type->size; i++)
		if (bytes[i])
			return false;
	return true;
}

/* ---- Visibility ------------------------------------------------------------------------------ */

static bool may_see_field(const struct audience *audience, const struct record_field *field)
{
	return !audience || field->visibility >= audience->role;
}

static bool hides_objects(const struct audience *audience)
{
	return audience && audience->may_see;
}

/* Whether `json`, a value of the field or an item of it, names an object that is hidden. */
static bool is_hidden_name(const struct audience *audience, const struct record_field *field,
			   const json_t *json)
{
	if (!field->refers_to || !hides_objects(audience) || !json_string_length(json))
		return false;
	return !audience->may_see(audience->data, field->refers_to, json_string_value(json));
}

/* ---- Encoding -------------------------------------------------------------------------------- */

/* The state of encoding one record, with its embedded records, into a JSON object. */
struct encoding {
	json_t *object;
	const struct audience *audience;
	bool is_request;
	bool has_subject;
	bool shows_subject;
};

static void set_member(json_t *object, const char *key, json_t *value)
{
	if (json_object_set_new_nocheck(object, key, value) < 0)
		out_of_memory();
}

/* Returns the field's value without hidden names, or NULL if all of it is hidden. */
static json_t *encode_field(const struct record_field *field, const void *value,
			    const struct audience *audience)
{
	_cleanup_json_ json_t *json = value_encode(field->type, value, audience);

	if (is_hidden_name(audience, field, json))
		return NULL;
	for (size_t i = json_array_size(json); i > 0; i--)
		if (is_hidden_name(audience, field, json_array_get(json, i - 1)))
			json_array_remove(json, i - 1);
	/* Omit a list that has become empty, as one without items would be. An empty array would
	 * reveal that there are hidden items. */
	if (field->omit_empty && field->type->kind == TYPE_LIST && !json_array_size(json))
		return NULL;
	return TAKE_PTR(json);
}

static void encode_fields(struct encoding *encoding, const struct value_type *type,
			  const char *record)
{
	for_each_field (field, type) {
		const bool may_omit =
			field->omit_empty || (encoding->is_request && !field->required);
		const void *value = record + field->offset;
		json_t *json;

		if (field->subject)
			encoding->has_subject = true;
		if (!may_see_field(encoding->audience, field))
			continue;
		if (field->embedded) {
			if (field->omit_empty && is_empty(field->type, value))
				continue;
			encode_fields(encoding, field->type, value);
			continue;
		}
		if (may_omit && is_empty(field->type, value))
			continue;
		json = encode_field(field, value, encoding->audience);
		if (!json)
			continue;
		if (field->subject &&
		    (json_string_length(json) || json_array_size(json) || json_is_object(json)))
			encoding->shows_subject = true;
		set_member(encoding->object, field_key(field), json);
	}
}

static json_t *encode_record(const struct value_type *type, const void *record,
			     const struct audience *audience)
{
	_cleanup_json_ json_t *object = must_have(json_object());
	struct encoding encoding = {.object = object, .audience = audience};

	encode_fields(&encoding, type, record);
	if (hides_objects(audience) && encoding.has_subject && !encoding.shows_subject)
		return NULL;
	return TAKE_PTR(object);
}

static json_t *encode_list(const struct value_type *type, struct any_list list,
			   const struct audience *audience)
{
	json_t *array = must_have(json_array());

	for (size_t i = 0; i < list.nr; i++) {
		json_t *item =
			value_encode(type->element, list.items + i * type->item_size, audience);

		if (item && json_array_append_new(array, item) < 0)
			out_of_memory();
	}
	return array;
}

static json_t *encode_map(const struct value_type *type, struct any_list map,
			  const struct audience *audience)
{
	json_t *object = must_have(json_object());

	for (size_t i = 0; i < map.nr; i++) {
		const char *entry = map.items + i * type->item_size;
		_cleanup_json_ json_t *key = value_encode(&type_string, entry, NULL);
		json_t *value = value_encode(type->element, entry + type->value_offset, audience);

		if (value)
			set_member(object, json_string_value(key), value);
	}
	return object;
}

static json_t *encode_enum(const struct value_type *type, const void *value)
{
	const char *name = enum_name(type, enum_at(type, value));

	if (!name)
		return json_null();
	return must_have(json_string(name));
}

json_t *value_encode(const struct value_type *type, const void *value,
		     const struct audience *audience)
{
	if (type->json_types & OR_NULL && is_empty(type, value))
		return json_null();
	switch (type->kind) {
	case TYPE_SCALAR:
		return must_have(type->encode(value));
	case TYPE_ENUM:
		return encode_enum(type, value);
	case TYPE_RECORD:
		return encode_record(type, value, audience);
	case TYPE_LIST:
		return encode_list(type, list_at(value), audience);
	case TYPE_MAP:
		return encode_map(type, list_at(value), audience);
	case TYPE_OPTIONAL:
		return value_encode(type->element, pointer_at(value), audience);
	}
	abort();
}

json_t *value_encode_request(const struct value_type *type, const void *value)
{
	struct encoding encoding = {.object = must_have(json_object()), .is_request = true};

	encode_fields(&encoding, type, value);
	return encoding.object;
}

bool value_equal(const struct value_type *type, const void *a, const void *b)
{
	_cleanup_json_ json_t *left = value_encode(type, a, NULL);
	_cleanup_json_ json_t *right = value_encode(type, b, NULL);

	return json_equal(left, right);
}

/* ---- Decoding -------------------------------------------------------------------------------- */

/* The decoder at one value. The chain of parents gives the value's path for error messages. */
struct decoder {
	const struct audience *author;
	struct arena *arena;
	const struct decoder *parent;
	const char *key; /* NULL: an item of an array */
	size_t index;
};

static struct decoder at_member(const struct decoder *parent, const char *key)
{
	return (struct decoder){parent->author, parent->arena, parent, key, 0};
}

static struct decoder at_item(const struct decoder *parent, size_t index)
{
	return (struct decoder){parent->author, parent->arena, parent, NULL, index};
}

/* Returns a path such as "vports[2].name". */
static const char *path_of(const struct decoder *at)
{
	if (!at->parent)
		return "";
	if (!at->key)
		return arena_printf(at->arena, "%s[%zu]", path_of(at->parent), at->index);
	if (!at->parent->parent)
		return at->key;
	return arena_printf(at->arena, "%s.%s", path_of(at->parent), at->key);
}

static int refuse(const struct decoder *at, int r, const char *reason)
{
	if (!at->parent)
		return fail(r, "%s", reason);
	return fail(r, "%s: %s", path_of(at), reason);
}

static bool has_type(const json_t *json, const struct value_type *type)
{
	static const unsigned int admitted_by[] = {
		[JSON_OBJECT] = IS_OBJECT, [JSON_ARRAY] = IS_ARRAY,
		[JSON_STRING] = IS_STRING, [JSON_INTEGER] = IS_INTEGER | IS_NUMBER,
		[JSON_REAL] = IS_NUMBER,   [JSON_TRUE] = IS_BOOLEAN,
		[JSON_FALSE] = IS_BOOLEAN, [JSON_NULL] = OR_NULL,
	};

	return admitted_by[json_typeof(json)] & type_json_types(type);
}

/* Sets the strings of a zeroed value to "", since a decoded `string` is never NULL. */
static void fill_empty(const struct value_type *type, void *value)
{
	if (type == &type_string)
		set_pointer(value, "");
	if (type->kind == TYPE_RECORD)
		for_each_field (field, type)
			fill_empty(field->type, (char *)value + field->offset);
}

static int decode(const struct decoder *at, const struct value_type *type, const json_t *json,
		  void *value);

static bool has_hidden_name(const struct audience *author, const struct record_field *field,
			    const json_t *json)
{
	for (size_t i = 0; i < json_array_size(json); i++)
		if (is_hidden_name(author, field, json_array_get(json, i)))
			return true;
	return is_hidden_name(author, field, json);
}

static int decode_member(const struct decoder *at, const struct record_field *field,
			 const json_t *json, void *value)
{
	if (!json || json_is_null(json)) {
		if (field->required)
			return refuse(at, -EINVAL, "a value is required");
		fill_empty(field->type, value);
		return 0;
	}
	if (has_hidden_name(at->author, field, json))
		return refuse(at, -EACCES, "there is no such object in your scope");
	return decode(at, field->type, json, value);
}

static int decode_fields(const struct decoder *at, const struct value_type *type,
			 const json_t *object, char *record)
{
	for_each_field (field, type) {
		const struct decoder member = at_member(at, field_key(field));
		void *value = record + field->offset;
		int r;

		if (field->embedded)
			r = decode_fields(at, field->type, object, value);
		else
			r = decode_member(&member, field, json_object_get(object, member.key),
					  value);
		if (r < 0)
			return r;
		if (!may_see_field(at->author, field) && !is_empty(field->type, value))
			return refuse(&member, -EACCES, "your role cannot set this");
	}
	return 0;
}

static int decode_record(const struct decoder *at, const struct value_type *type,
			 const json_t *object, void *record)
{
	const json_t *member;
	const char *key;

	if (!at->author)
		return decode_fields(at, type, object, record);
	json_object_foreach ((json_t *)object, key, member) {
		const struct decoder unknown = at_member(at, key);

		if (!field_find(type, key))
			return refuse(&unknown, -EINVAL, "there is no such field");
	}
	return decode_fields(at, type, object, record);
}

/* Makes *value a list or map of `nr` zeroed items, and returns them. */
static char *make_items(const struct value_type *type, struct arena *arena, size_t nr, void *value)
{
	const struct any_list list = {arena_alloc(arena, nr * type->item_size), nr, nr};

	memcpy(value, &list, sizeof(list));
	return list.items;
}

static int decode_list(const struct decoder *at, const struct value_type *type, const json_t *array,
		       void *value)
{
	char *items = make_items(type, at->arena, json_array_size(array), value);
	const json_t *json;
	size_t i;

	json_array_foreach (array, i, json) {
		const struct decoder item = at_item(at, i);
		int r = decode(&item, type->element, json, items + i * type->item_size);

		if (r < 0)
			return r;
	}
	return 0;
}

static int decode_map(const struct decoder *at, const struct value_type *type, const json_t *object,
		      void *value)
{
	char *entry = make_items(type, at->arena, json_object_size(object), value);
	const json_t *json;
	const char *key;

	json_object_foreach ((json_t *)object, key, json) {
		const struct decoder member = at_member(at, key);
		int r = decode(&member, type->element, json, entry + type->value_offset);

		if (r < 0)
			return r;
		set_pointer(entry, arena_strdup(at->arena, key));
		entry += type->item_size;
	}
	return 0;
}

static int decode_enum(const struct decoder *at, const struct value_type *type, const json_t *json,
		       void *value)
{
	int number = enum_parse(type, json_string_value(json));
	const char *reason = "must be one of";
	const char *separator = " ";

	if (number < 0 && !at->author)
		number = enum_parse(type, "unknown");
	if (number >= 0) {
		set_enum(type, value, number);
		return 0;
	}
	for (size_t i = 0; i < type->nr_names; i++) {
		if (!type->names[i])
			continue;
		reason = arena_printf(at->arena, "%s%s%s", reason, separator, type->names[i]);
		separator = ", ";
	}
	return refuse(at, -EINVAL, reason);
}

static int decode_scalar(const struct decoder *at, const struct value_type *type,
			 const json_t *json, void *value)
{
	const char *reason = type->decode(json, at->arena, value);

	if (reason)
		return refuse(at, -EINVAL, reason);
	return 0;
}

/* Fills the zeroed *value. */
static int decode(const struct decoder *at, const struct value_type *type, const json_t *json,
		  void *value)
{
	if (!has_type(json, type))
		return refuse(at, -EINVAL, "the value has the wrong type");
	if (json_is_null(json))
		return 0;
	switch (type->kind) {
	case TYPE_SCALAR:
		return decode_scalar(at, type, json, value);
	case TYPE_ENUM:
		return decode_enum(at, type, json, value);
	case TYPE_RECORD:
		return decode_record(at, type, json, value);
	case TYPE_LIST:
		return decode_list(at, type, json, value);
	case TYPE_MAP:
		return decode_map(at, type, json, value);
	case TYPE_OPTIONAL:
		set_pointer(value, arena_alloc(at->arena, type->element->size));
		return decode(at, type->element, json, pointer_at(value));
	}
	abort();
}

void value_clear(const struct value_type *type, void *value)
{
	memset(value, 0, type->size);
	fill_empty(type, value);
}

int value_decode(const struct value_type *type, const json_t *json, const struct audience *author,
		 struct arena *arena, void *value)
{
	const struct decoder top = {.author = author, .arena = arena};
	int r = 0;

	value_clear(type, value);
	if (json && !json_is_null(json))
		r = decode(&top, type, json, value);
	else if (type->kind == TYPE_RECORD)
		r = decode_fields(&top, type, NULL, value);
	if (r < 0)
		value_clear(type, value);
	return r;
}

/* ---- Copying --------------------------------------------------------------------------------- */

/* Replaces all that *value points to by copies in `arena`. A NULL `string` becomes "". */
static void detach(const struct value_type *type, struct arena *arena, void *value)
{
	if (type == &type_string && !pointer_at(value)) {
		set_pointer(value, "");
	} else if (type->kind == TYPE_SCALAR && type->detach) {
		type->detach(arena, value);
	} else if (type->kind == TYPE_RECORD) {
		for_each_field (field, type)
			detach(field->type, arena, (char *)value + field->offset);
	} else if (type->kind == TYPE_OPTIONAL && pointer_at(value)) {
		set_pointer(value, arena_copy(arena, pointer_at(value), type->element->size));
		detach(type->element, arena, pointer_at(value));
	} else if (type->kind == TYPE_LIST || type->kind == TYPE_MAP) {
		const struct any_list old = list_at(value);
		char *item = make_items(type, arena, old.nr, value);

		for (size_t i = 0; i < old.nr; i++, item += type->item_size) {
			memcpy(item, old.items + i * type->item_size, type->item_size);
			if (type->kind == TYPE_MAP)
				detach(&type_string, arena, item);
			detach(type->element, arena, item + type->value_offset);
		}
	}
}

void value_copy(const struct value_type *type, struct arena *arena, void *to, const void *from)
{
	memmove(to, from, type->size);
	detach(type, arena, to);
}
