/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RECORD_H
#define DFW_RECORD_H

/*
 * Typed records: C structs that convert to and from JSON by a table with one row for each field.
 *
 *	#define COUNTER_FIELDS(F)                                                          \
 *		F(string, name, TENANT, "name of the counter", .column = "NAME")           \
 *		F(u64, packets, TENANT, "packets so far")                                  \
 *		F(string_list, hosts, VIEWER, "hosts that report it", .omit_empty = true)
 *	RECORD_DECLARE(counter, COUNTER_FIELDS);	in a header
 *	RECORD_DEFINE(counter, COUNTER_FIELDS);		in one .c file
 *
 * A row has the field's type, its name in both C and JSON, the least privileged role that sees it,
 * its documentation, and any options of struct record_field. The struct, the encoder, the decoder,
 * the JSON schema and dfwctl's columns all come from these rows.
 *
 * Each type has a one-word name N, a descriptor `type_N` and a C type `ctype_N`. The example
 * declares `counter` (struct counter), `counter_list` (struct counter_list, with the members of
 * LIST_OF) and `optional_counter` (struct counter *). The basic types are listed below.
 *
 * A zeroed value is valid and empty. A value does not own its strings and lists; those of a decoded
 * value live in an arena. Running out of memory ends in out_of_memory(), see <arena.h>.
 */

#include <dfw/types.h>

#include "common/base/arena.h"
#include "common/base/json.h"

/* The least privileged role that may see a field in a reply, or set it in a request. */
enum visibility {
	VISIBLE_TO_OPERATOR,
	VISIBLE_TO_VIEWER,
	VISIBLE_TO_TENANT,
};

/* The JSON types that a value may have; combine them with |. */
enum json_types {
	IS_STRING = 1 << 0,
	IS_INTEGER = 1 << 1,
	IS_NUMBER = 1 << 2,
	IS_BOOLEAN = 1 << 3,
	IS_ARRAY = 1 << 4,
	IS_OBJECT = 1 << 5,
	OR_NULL = 1 << 6,
};

enum type_kind {
	TYPE_SCALAR, /* converted by its own functions */
	TYPE_ENUM,
	TYPE_RECORD,
	TYPE_LIST,
	TYPE_MAP,      /* a list of {key, value} in C, and an object in JSON */
	TYPE_OPTIONAL, /* a pointer, which may be NULL */
};

struct value_type {
	enum type_kind kind;
	size_t size;		 /* the size of the C type */
	unsigned int json_types; /* with OR_NULL, the zeroed value is encoded as null */

	/* TYPE_SCALAR. `decode` gets JSON of one of `json_types`, but never null. It returns NULL,
	 * or a phrase that says what is wrong. `is_empty` may be NULL if the C type has no
	 * padding. */
	json_t *(*encode)(const void *value);
	const char *(*decode)(const json_t *json, struct arena *arena, void *value);
	bool (*is_empty)(const void *value);
	/* Optional, for deep copies: copies the data that the value points to into `arena`. */
	void (*detach)(struct arena *arena, void *value);
	const char *schema; /* optional: further keywords of its JSON schema, as a JSON object */

	/* TYPE_ENUM: the name of each value. If names[0] is NULL, 0 is encoded as null. A value
	 * named "unknown" stands for the names that a later version adds to its replies. */
	const char *const *names;
	size_t nr_names;

	/* TYPE_RECORD: returns the rows, which end with one that has no name. */
	const struct record_field *(*fields)(void);

	/* TYPE_LIST, TYPE_MAP and TYPE_OPTIONAL: the type of the contained values. */
	const struct value_type *element;
	size_t item_size;
	/* for a map, the offset of the value in a {key, value} item; otherwise 0 */
	size_t value_offset;
};

struct record_field {
	const char *name;
	const struct value_type *type;
	size_t offset;
	enum visibility visibility;
	const char *help;

	const char *key; /* its name in JSON, if that differs from its name in C */
	bool required;	 /* the decoder refuses a record without it */
	bool omit_empty; /* the encoder leaves it out if it is 0, false, NULL or has no items */
	bool embedded;	 /* it is a record, whose fields stand among the outer record's in JSON */
	/* If not 0, the string, or each string of the list, names an object of this kind, such as a
	 * vport. A client that may not see the object neither receives the name nor may send it.
	 * The numbers are only passed to audience.may_see(). */
	int refers_to;
	/* The field names the object that the whole record is about, so the record is hidden if the
	 * name is. A record with several subjects is shown if one of them is visible. An empty
	 * subject counts as hidden. */
	bool subject;

	const char *column; /* the header of its column in dfwctl; NULL: it has none */
	bool bold;	    /* the column is printed in bold */
};

/* The rights of the client that a value is encoded for, or decoded from. */
struct audience {
	enum visibility role;
	/* Whether the client may see the object that a `refers_to` field names. If this is NULL, it
	 * sees every object. */
	bool (*may_see)(const void *data, int kind, const char *name);
	const void *data;
};

/* ---- Declaring types ------------------------------------------------------------------------- */

/* Declares the type `name`, whose descriptor one .c file defines. */
#define TYPE_DECLARE(name, c_type)           \
	typedef typeof(c_type) ctype_##name; \
	extern const struct value_type type_##name

#define LIST_DECLARE(name)           \
	struct name##_list {         \
		ctype_##name *items; \
		size_t nr;           \
		size_t capacity;     \
	};                           \
	TYPE_DECLARE(name##_list, struct name##_list)
#define LIST_DEFINE(name)                              \
	const struct value_type type_##name##_list = { \
		.kind = TYPE_LIST,                     \
		.size = sizeof(struct name##_list),    \
		.json_types = IS_ARRAY,                \
		.element = &type_##name,               \
		.item_size = sizeof(ctype_##name),     \
	}

#define MAP_DECLARE(name)                   \
	struct name##_entry {               \
		const char *key;            \
		ctype_##name value;         \
	};                                  \
	struct name##_map {                 \
		struct name##_entry *items; \
		size_t nr;                  \
		size_t capacity;            \
	};                                  \
	TYPE_DECLARE(name##_map, struct name##_map)
#define MAP_DEFINE(name)                                              \
	const struct value_type type_##name##_map = {                 \
		.kind = TYPE_MAP,                                     \
		.size = sizeof(struct name##_map),                    \
		.json_types = IS_OBJECT,                              \
		.element = &type_##name,                              \
		.item_size = sizeof(struct name##_entry),             \
		.value_offset = offsetof(struct name##_entry, value), \
	}

#define OPTIONAL_DECLARE(name) TYPE_DECLARE(optional_##name, ctype_##name *)
#define OPTIONAL_DEFINE(name)                            \
	const struct value_type type_optional_##name = { \
		.kind = TYPE_OPTIONAL,                   \
		.size = sizeof(void *),                  \
		.json_types = OR_NULL,                   \
		.element = &type_##name,                 \
	}

/* Makes a type of an existing `enum name`: ENUM_DEFINE(mode, [MODE_ON] = "on", ...). */
#define ENUM_DECLARE(name) TYPE_DECLARE(name, enum name)
#define ENUM_DEFINE(name, ...)                                      \
	static const char *const names_of_##name[] = {__VA_ARGS__}; \
	const struct value_type type_##name = {                     \
		.kind = TYPE_ENUM,                                  \
		.size = sizeof(ctype_##name),                       \
		.json_types = IS_STRING,                            \
		.names = names_of_##name,                           \
		.nr_names = ARRAY_SIZE(names_of_##name),            \
	}

#define RECORD_MEMBER(type_name, member, ...) ctype_##type_name member;
#define RECORD_ROW(type_name, member, role, text, ...) \
	{.name = #member,                              \
	 .type = &type_##type_name,                    \
	 .offset = offsetof(this_record, member),      \
	 .visibility = VISIBLE_TO_##role,              \
	 .help = text,                                 \
	 __VA_ARGS__},

#define RECORD_DECLARE(name, FIELDS)     \
	struct name {                    \
		FIELDS(RECORD_MEMBER)    \
	};                               \
	TYPE_DECLARE(name, struct name); \
	LIST_DECLARE(name);              \
	OPTIONAL_DECLARE(name)
#define RECORD_DEFINE(name, FIELDS)                                                 \
	static const struct record_field *fields_of_##name(void)                    \
	{                                                                           \
		typedef struct name this_record __attribute__((unused));            \
		static const struct record_field fields[] = {FIELDS(RECORD_ROW){}}; \
                                                                                    \
		return fields;                                                      \
	}                                                                           \
	LIST_DEFINE(name);                                                          \
	OPTIONAL_DEFINE(name);                                                      \
	const struct value_type type_##name = {                                     \
		.kind = TYPE_RECORD,                                                \
		.size = sizeof(struct name),                                        \
		.json_types = IS_OBJECT,                                            \
		.fields = fields_of_##name,                                         \
	}

/* ---- The basic types ------------------------------------------------------------------------- */

struct optional_i64 {
	bool set;
	int64_t value;
};

struct optional_boolean {
	bool set;
	bool value;
};

#define SOME_I64(number)    ((struct optional_i64){true, (int64_t)(number)})
#define SOME_BOOLEAN(truth) ((struct optional_boolean){true, (truth)})

TYPE_DECLARE(boolean, bool);
TYPE_DECLARE(u16, uint16_t);
TYPE_DECLARE(u32, uint32_t);
TYPE_DECLARE(u64, uint64_t); /* jansson's integers are signed, so it saturates at INT64_MAX */
TYPE_DECLARE(i64, int64_t);
TYPE_DECLARE(real, double);
/* NULL is encoded as "", and the decoder never leaves NULL. Bytes that are not UTF-8 become '?'. */
TYPE_DECLARE(string, const char *);
TYPE_DECLARE(optional_string, const char *); /* NULL is encoded as JSON's null */
TYPE_DECLARE(optional_i64, struct optional_i64);
TYPE_DECLARE(optional_boolean, struct optional_boolean);
TYPE_DECLARE(ip_address, struct dfw_addr);
TYPE_DECLARE(json, json_t *); /* arbitrary JSON: another program's document, or an opaque payload */
LIST_DECLARE(string);
LIST_DECLARE(u32);
LIST_DECLARE(i64);
LIST_DECLARE(ip_address);
MAP_DECLARE(string);
MAP_DECLARE(u64);
OPTIONAL_DECLARE(string_list);
OPTIONAL_DECLARE(string_map);
OPTIONAL_DECLARE(real);
#define NO_FIELDS(F)
RECORD_DECLARE(empty, NO_FIELDS);

/* Hands the reference of `json` to the arena, and returns `json`. */
json_t *arena_take_json(struct arena *arena, json_t *json);
/* Returns the value of `key`, or NULL. */
const char *string_map_get(const struct string_map *map, const char *key);
/* Returns the strings as one, with `separator` between them. */
const char *strings_joined(struct arena *arena, const struct string_list *list,
			   const char *separator);
/* Whether the list has this string. */
bool string_list_has(const struct string_list *list, const char *text);
/* Appends the text itself, unless it is NULL or the list has it already. */
void string_list_add(struct arena *arena, struct string_list *list, const char *text);

/* ---- Converting values ----------------------------------------------------------------------- */

/* These take a type's name, so that the compiler checks the pointer to the value. */
#define record_encode(name, value) value_encode(&type_##name, (const ctype_##name *){value}, NULL)
#define record_decode(name, json, arena, value) \
	value_decode(&type_##name, json, NULL, arena, (ctype_##name *){value})
#define record_copy(name, arena, to, from) \
	value_copy(&type_##name, arena, (ctype_##name *){to}, (const ctype_##name *){from})
#define record_equal(name, a, b) \
	value_equal(&type_##name, (const ctype_##name *){a}, (const ctype_##name *){b})

/*
 * Returns the value as JSON, a new reference, without all that `audience` may not see. A NULL
 * audience sees everything. Returns NULL if the value is a record whose subject is hidden.
 */
json_t *value_encode(const struct value_type *type, const void *value,
		     const struct audience *audience);
/* Encodes a request: a record without its empty fields, apart from the required ones. */
json_t *value_encode_request(const struct value_type *type, const void *value);

/*
 * Fills *value from `json`, and allocates from `arena`. Null or missing JSON gives the empty value.
 *
 * With an `author`, the JSON is a request: unknown members are refused, and so are fields and names
 * that the author may not see. Without one, unknown members are skipped, since a later version may
 * add fields to its replies and files.
 *
 * Returns 0, or by fail() with the place in its text: -EINVAL, or -EACCES for the author's rights.
 * After a failure, *value is empty.
 */
int value_decode(const struct value_type *type, const json_t *json, const struct audience *author,
		 struct arena *arena, void *value);

/* Makes the value empty, as the decoder would: no field of the type `string` is NULL. */
void value_clear(const struct value_type *type, void *value);
/* Makes a deep copy in `arena`. */
void value_copy(const struct value_type *type, struct arena *arena, void *to, const void *from);
/* Whether both values have the same JSON. The order of a map's entries does not count. */
bool value_equal(const struct value_type *type, const void *a, const void *b);

/* Returns the JSON schema of a request, or of a reply, of this type: a new reference. */
json_t *request_schema(const struct value_type *type);
json_t *reply_schema(const struct value_type *type);

/* ---- Looking at types ------------------------------------------------------------------------ */

#define for_each_field(field, record_type) \
	for (const struct record_field *field = (record_type)->fields(); field->name; field++)

/* Returns the field's name in JSON. */
const char *field_key(const struct record_field *field);
/* Returns the field of a record, or of one that it embeds, that has this name in JSON; or NULL. */
const struct record_field *field_find(const struct value_type *record, const char *key);
/* Returns the bits of enum json_types that a value of this type may have. */
unsigned int type_json_types(const struct value_type *type);
/* Returns the name of an enum's value, or NULL if it has none. */
const char *enum_name(const struct value_type *type, int value);
/* Returns the enum's value that has this name, or -1. */
int enum_parse(const struct value_type *type, const char *name);

#endif
