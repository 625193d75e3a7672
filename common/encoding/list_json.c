// SPDX-License-Identifier: GPL-2.0
/* Reads an address list from JSON or JSON Lines of any schema. */
#include "common/base/addr.h"
#include "common/base/log.h"
#include "common/encoding/api_pages.h"
#include "common/encoding/list_reader.h"

/* The limit for one JSON value, which takes many times its length in memory. */
#define JSON_MAX_MIB 16U

static size_t count_character(const char *text, size_t bytes, char wanted)
{
	size_t nr = 0;

	for (size_t i = 0; i < bytes; i++)
		if (text[i] == wanted)
			nr++;
	return nr;
}

/* Every publisher has its own schema. A first pass therefore finds the fields that hold addresses,
 * and a second one requires each value of these fields to be an address. A field is identified by
 * its name and its depth. Unless the user names the fields, each IP version may have only one. */
struct json_walk {
	struct list_file *file;
	json_t *address_fields;	   /* an object that serves as a set */
	const char *text;	   /* the current top-level value, which begins in file->line */
	unsigned int met;	   /* the conditions that the enclosing objects meet */
	struct list_fields fields; /* those of file->field */
	char found[2]
		  [LIST_WORD_BYTES]; /* otherwise the names of the fields with IPv4 and with IPv6 */
	struct api_pages pages;
	int (*visit)(struct json_walk *walk, const char *field, const json_t *value);
};

/* jansson keeps no positions, so the line is that of the string's first occurrence. */
static int refuse_string(struct json_walk *walk, const char *string, const char *fault)
{
	char quoted[LIST_WORD_BYTES];
	const char *found;

	snprintf(quoted, sizeof(quoted), "\"%.100s\"", string);
	found = strstr(walk->text, quoted);
	if (found)
		walk->file->line += count_character(walk->text, (size_t)(found - walk->text), '\n');
	return list_refuse(walk->file, string, fault);
}

static void set_json_flag(json_t *object, const char *key, bool value)
{
	if (json_object_set_new_nocheck(object, key, json_boolean(value)) < 0)
		out_of_memory();
}

static int find_named_field(struct json_walk *walk, const char *field, const json_t *value)
{
	const char *text = string_or(json_string_value(value), ""), *name = strchr(field, ' ') + 1;
	struct list_field *wanted = list_fields_find(&walk->fields, name);

	if (wanted && list_resembles_address(text + strspn(text, " ["))) {
		wanted->is_used = true;
		set_json_flag(walk->address_fields, field, true);
	}
	return 0;
}

/* Fails if another field has addresses of the same IP version, since the two may differ in
 * meaning. */
static int note_only_field(struct json_walk *walk, const char *field, const char *address)
{
	char *found = walk->found[strchr(address, ':') != NULL], both[3 * LIST_WORD_BYTES];
	const char *name = strchr(field, ' ') + 1;

	if (*found && !streq(found, name)) {
		snprintf(both, sizeof(both), "%s' and '%s", found, name);
		return list_refuse(walk->file, both, "both hold addresses: choose with --field");
	}
	snprintf(found, LIST_WORD_BYTES, "%s", name);
	set_json_flag(walk->address_fields, field, true);
	return 0;
}

static int find_address_field(struct json_walk *walk, const char *field, const json_t *value)
{
	const char *text = string_or(json_string_value(value), ""), *key;
	json_t *member;

	if (list_resembles_address(text + strspn(text, " ")) &&
	    note_only_field(walk, field, text) < 0)
		return -EINVAL;
	json_object_foreach ((json_t *)value, key, member)
		if (list_resembles_address(key))
			return refuse_string(walk, key, "is a key, but addresses must be values");
	return 0;
}

/* Refuses an array of two values that may be a range or a network. */
static int check_pair(struct json_walk *walk, const json_t *array)
{
	const char *first = string_or(json_string_value(json_array_get(array, 0)), "");
	struct dfw_addr single;

	if (json_array_size(array) == 2 && addr_parse(first, &single) == 0 &&
	    list_may_widen(first, json_array_get(array, 1)))
		return refuse_string(walk, first,
				     "may form a range or a network with the next value");
	return 0;
}

/* Checks the arrays within a field with addresses, and the field itself if its name is "range". */
static int check_pairs(struct json_walk *walk, const char *name, const json_t *value)
{
	const struct list_field *field = list_fields_find(&walk->fields, name);
	json_t *member;
	size_t i;

	if (field && field->form == LIST_FIELD_HOST)
		return 0;
	if (strcasestr(name, "range") && check_pair(walk, value) < 0)
		return -EINVAL;
	json_array_foreach (value, i, member)
		if (check_pair(walk, member) < 0)
			return -EINVAL;
	return 0;
}

/* Joins the members of an object that form one entry. The object is the value of `name`. */
static int join_members(struct json_walk *walk, const char *name, json_t *object)
{
	struct list_fault fault;
	struct dfw_addr single;
	const char *key;
	json_t *member;

	if (!list_row_join(object, &walk->fields, &fault))
		return refuse_string(walk, fault.value, fault.phrase);
	json_object_foreach (object, key, member) {
		const struct list_field *field = list_fields_find(&walk->fields, key);
		const bool is_plain = field ? field->form == LIST_FIELD_PLAIN : !walk->fields.nr;
		const char *text = string_or(json_string_value(member), "");

		if (is_plain && addr_parse(text, &single) == 0 &&
		    list_column_kind(name) == LIST_COLUMN_FIRST)
			return refuse_string(walk, text,
					     "may begin a range that ends in another object");
	}
	return 0;
}

static int take_json_value(struct json_walk *walk, const char *field, const json_t *value)
{
	const char *fault;

	if (!json_object_get(walk->address_fields, field))
		return 0;
	if (!list_filter_accepts(walk->file, walk->met))
		return 0;
	if (check_pairs(walk, strchr(field, ' ') + 1, value) < 0)
		return -EINVAL;
	if (json_is_number(value) || json_is_boolean(value))
		return list_refuse(walk->file, strchr(field, ' ') + 1,
				   "has a value that is not an address or prefix");
	if (!json_string_length(value))
		return 0;
	fault = list_push_value(walk->file, json_string_value(value));
	if (fault)
		return refuse_string(walk, json_string_value(value), fault);
	return 0;
}

/* jansson limits the depth. */
static int walk_json(struct json_walk *walk, const char *name, unsigned int depth, json_t *value)
{
	char field[LIST_WORD_BYTES];
	const unsigned int met_outside = walk->met;
	const char *key;
	json_t *inner;
	size_t i;

	snprintf(field, sizeof(field), "%u %.100s", depth, name);
	if (walk->visit(walk, field, value) < 0)
		return -EINVAL;
	walk->met |= list_conditions_met(walk->file, value);
	if (json_is_object(value) && join_members(walk, name, value) < 0)
		return -EINVAL;
	json_array_foreach (value, i, inner)
		if (walk_json(walk, name, depth, inner) < 0)
			return -EINVAL;
	json_object_foreach (value, key, inner)
		if (walk_json(walk, key, depth + 1, inner) < 0)
			return -EINVAL;
	walk->met = met_outside;
	return 0;
}

/* Walks each top-level value of the text. */
static int walk_json_text(struct json_walk *walk, const char *text, const char *end)
{
	const size_t blanks = strspn(text, " \t\r\n");
	struct list_file *file = walk->file;

	walk->pages = (struct api_pages){};
	file->line = 1 + count_character(text, blanks, '\n');
	for (text += blanks; text < end;) {
		size_t bytes = MIN((size_t)(end - text), JSON_MAX_MIB << 20);
		json_error_t error;
		_cleanup_json_ json_t *value = json_loadb(
			text, bytes, JSON_DISABLE_EOF_CHECK | JSON_REJECT_DUPLICATES, &error);

		bytes = (size_t)error.position;
		if (!value && bytes >= JSON_MAX_MIB << 20)
			return fail(-EINVAL, "%s:%u: the JSON value is longer than %u MiB",
				    file->name, file->line, JSON_MAX_MIB);
		if (!value) {
			file->line += count_character(text, bytes, '\n');
			return list_refuse(file, error.text, "makes this invalid JSON");
		}
		walk->text = text;
		api_pages_add(&walk->pages, value);
		if (walk_json(walk, "[]", 0, value) < 0)
			return -EINVAL;
		bytes += strspn(text + bytes, " \t\r\n");
		file->line += count_character(text, bytes, '\n');
		text += bytes;
	}
	return api_pages_check(&walk->pages, file->name);
}

int list_json_read(struct list_file *file, const char *text, const char *end)
{
	_cleanup_json_ json_t *fields = must_have(json_object());
	struct json_walk walk = {file, fields, .visit = find_address_field};

	if (file->field) {
		if (list_fields_parse(file->field, &walk.fields) < 0)
			return -EINVAL;
		walk.visit = find_named_field;
	}
	if (walk_json_text(&walk, text, end) < 0)
		return -EINVAL;
	for (size_t i = 0; i < walk.fields.nr; i++)
		if (!walk.fields.items[i].is_used)
			return list_refuse(file, walk.fields.items[i].name,
					   "is not a field with addresses");
	walk.visit = take_json_value;
	return walk_json_text(&walk, text, end);
}
