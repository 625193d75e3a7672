// SPDX-License-Identifier: GPL-2.0
/* Converts the settings of a vport between JSON and a flat map, and compares lists. */
#include "libdfw/model/vports/settings.h"
#include "common/base/word_list.h"
#include "libdfw/model/vports/vport.h"
#include "policy/followed.h"
#include "policy/machine_tags.h"

#define KEY_OF_ROW(F, shape, kind, member, ...) " " #member
#define KEYS_OF_VM				VM_SETTINGS(KEY_OF_ROW, )
#define KEYS_OF_IDENTITY			"dev type" VM_NAMES(KEY_OF_ROW, )

/* ---- Keys ------------------------------------------------------------------------------------ */

static bool is_setting(const struct vport_field *field)
{
	return field->option && field->kind && !word_listed(KEYS_OF_IDENTITY, field->key);
}

static const struct vport_field *field_of_setting(const char *key)
{
	for (size_t i = 0; i < nr_vport_fields; i++)
		if (streq(vport_fields[i].key, key) && is_setting(&vport_fields[i]))
			return &vport_fields[i];
	return NULL;
}

static bool is_list_field(const struct vport_field *field)
{
	return field->max || field->kind->set;
}

static bool is_tag_of_dfw(const char *key)
{
	return begins_with(key, "dfw-") && !streq(key, SIBLINGS_TAG) && !streq(key, MACHINE_TAG);
}

const char *setting_tag_key(const char *key)
{
	if (!begins_with(key, SETTING_TAG))
		return NULL;
	return key + strlen(SETTING_TAG);
}

bool setting_is_vms(const char *key)
{
	if (setting_tag_key(key))
		return !is_tag_of_dfw(setting_tag_key(key));
	return field_of_setting(key) && word_listed(KEYS_OF_VM, key);
}

bool setting_is_nics(const char *key)
{
	return field_of_setting(key) && !word_listed(KEYS_OF_VM, key);
}

bool setting_is_list(const char *key)
{
	const struct vport_field *field = field_of_setting(key);

	return field && is_list_field(field);
}

bool setting_is_given(const json_t *request, const char *key)
{
	const json_t *value = json_object_get(request, setting_tag_key(key) ? "tags" : key);

	return value && !json_is_null(value);
}

/* ---- Maps ------------------------------------------------------------------------------------ */

void settings_put(struct arena *arena, struct string_map *settings, const char *key,
		  const char *value)
{
	size_t at = 0;

	while (at < settings->nr && !streq(settings->items[at].key, key))
		at++;
	if (at < settings->nr && value) {
		settings->items[at].value = value;
	} else if (at < settings->nr) {
		settings->nr--;
		memmove(&settings->items[at], &settings->items[at + 1],
			(settings->nr - at) * sizeof(*settings->items));
	} else if (value) {
		*list_push(arena, settings) = (struct string_entry){key, value};
	}
}

static const char *joined_or_null(struct arena *arena, const struct string_list *items)
{
	if (!items->nr)
		return NULL;
	return strings_joined(arena, items, ",");
}

static const char *text_of_field(struct arena *arena, const json_t *value)
{
	struct string_list items = {};
	const json_t *item;
	size_t i;

	if (json_string_length(value))
		return arena_strdup(arena, json_string_value(value));
	json_array_foreach (value, i, item) {
		const char *text = json_string_value(item);

		if (!text)
			text = arena_printf(arena, "%lld", (long long)json_integer_value(item));
		*list_push(arena, &items) = arena_strdup(arena, text);
	}
	return joined_or_null(arena, &items);
}

struct string_map settings_read(struct arena *arena, const json_t *vport)
{
	struct string_map settings = {};
	const char *key;
	json_t *value;

	for (size_t i = 0; i < nr_vport_fields; i++) {
		key = vport_fields[i].key;
		if (is_setting(&vport_fields[i]))
			settings_put(arena, &settings, key,
				     text_of_field(arena, json_object_get(vport, key)));
	}
	json_object_foreach (json_object_get(vport, "tags"), key, value)
		if (!is_tag_of_dfw(key) && json_is_string(value))
			*list_push(arena, &settings) = (struct string_entry){
				arena_printf(arena, SETTING_TAG "%s", key),
				arena_strdup(arena, json_string_value(value))};
	return settings;
}

static json_t *json_of_field(const struct vport_field *field, const char *text)
{
	_cleanup_arena_ struct arena arena = {};
	struct string_list items;

	if (!text && streq(field->key, "profile"))
		text = DEFAULT_PROFILE;
	if (!is_list_field(field))
		return record_encode(string, &text);
	items = list_items(&arena, text);
	return record_encode(string_list, &items);
}

/* The tags that stay keep their order. */
static void write_tags(const struct string_map *settings, json_t *tags)
{
	_cleanup_arena_ struct arena arena = {};
	const char *key;
	json_t *value;
	void *next;

	json_object_foreach_safe (tags, next, key, value)
		if (!is_tag_of_dfw(key) &&
		    !string_map_get(settings, arena_printf(&arena, SETTING_TAG "%s", key)))
			json_object_del(tags, key);
	list_for_each (setting, settings)
		if (setting_tag_key(setting->key))
			json_object_set_new(tags, setting_tag_key(setting->key),
					    record_encode(string, &setting->value));
}

void settings_write(const struct string_map *settings, json_t *vport)
{
	for (size_t i = 0; i < nr_vport_fields; i++) {
		const struct vport_field *field = &vport_fields[i];

		if (is_setting(field))
			json_object_set_new(
				vport, field->key,
				json_of_field(field, string_map_get(settings, field->key)));
	}
	write_tags(settings, json_object_get(vport, "tags"));
}

/* ---- Lists ----------------------------------------------------------------------------------- */

struct string_list list_items(struct arena *arena, const char *list)
{
	char *rest = list ? arena_strdup(arena, list) : NULL;
	struct string_list items = {};

	while (rest)
		*list_push(arena, &items) = strsep(&rest, ",");
	return items;
}

bool list_is_change(const char *value)
{
	return value && (value[0] == '+' || value[0] == '-');
}

const char *list_changed(struct arena *arena, const char *list, const char *value)
{
	const struct string_list changes = list_items(arena, value);
	const struct string_list items = list_items(arena, list);
	struct string_list result = {};

	if (!list_is_change(value))
		return value;
	list_for_each (item, &items)
		if (!string_list_has(&changes, arena_printf(arena, "-%s", *item)))
			*list_push(arena, &result) = *item;
	list_for_each (change, &changes)
		if (**change == '+')
			string_list_add(arena, &result, *change + 1);
	return joined_or_null(arena, &result);
}

/* Appends each item of `list` that `other` lacks, after the sign. */
static void add_lacking(struct arena *arena, struct string_list *changes, char sign,
			const char *list, const char *other)
{
	const struct string_list items = list_items(arena, list), others = list_items(arena, other);

	list_for_each (item, &items)
		if (!string_list_has(&others, *item))
			*list_push(arena, changes) = arena_printf(arena, "%c%s", sign, *item);
}

const char *list_difference(struct arena *arena, const char *from, const char *to)
{
	struct string_list changes = {};

	add_lacking(arena, &changes, '-', from, to);
	add_lacking(arena, &changes, '+', to, from);
	return joined_or_null(arena, &changes);
}

const char *list_additions(struct arena *arena, const char *from, const char *to)
{
	struct string_list changes = {};

	add_lacking(arena, &changes, '+', to, from);
	return joined_or_null(arena, &changes);
}
