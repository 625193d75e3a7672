// SPDX-License-Identifier: GPL-2.0
/* Translates between the record of a VM and the two tags that release 0.7 has in its place. */
#include "libdfw/model/vports/release_0_7.h"
#include "common/base/hash.h"
#include "common/base/word_list.h"
#include "policy/followed.h"

/* Has a hash of each tag's key and each address that the operator has added to a platform's, and of
 * "=FIELD" for the fields below. */
#define KEPT_TAG "dfw-kept"
/* For a guest of which the platform says nothing: a hash of the default of each field below. A
 * setting that differs is the operator's, and so is every tag. */
#define DEFAULTS_TAG "dfw-defaults"

static const char *const hashed_fields[] = {"ips", "networks", "vlans", "profile"};

bool release_0_7_has_tag(const char *key)
{
	return streq(key, KEPT_TAG) || streq(key, DEFAULTS_TAG);
}

static unsigned int hash_of_text(const char *text)
{
	if (!text || !text[0])
		return 0;
	return (unsigned int)hash_bytes(0, text, strlen(text));
}

static unsigned int hash_of_field(struct arena *arena, const char *key, const char *value)
{
	const struct string_list items = list_items(arena, value);
	unsigned int hash = 0;

	list_for_each (item, &items) {
		const bool is_range = strchr(*item, '-');
		const int64_t vlan = is_range ? 0 : strtoll(*item, NULL, 10);

		if (!streq(key, "vlans") || is_range)
			hash += hash_of_text(*item);
		if (streq(key, "vlans"))
			hash = (unsigned int)hash_bytes(hash, &vlan, sizeof(vlan));
	}
	return hash;
}

static const char *kept_word(struct arena *arena, const char *item)
{
	return arena_printf(arena, "%x", hash_of_text(item));
}

/* Returns the word for a setting other than "ips", or NULL if release 0.7 keeps it unmarked. */
static const char *word_of_setting(struct arena *arena, const char *key)
{
	if (setting_tag_key(key))
		return kept_word(arena, setting_tag_key(key));
	if (word_listed("networks vlans profile", key))
		return kept_word(arena, arena_printf(arena, "=%s", key));
	return NULL;
}

/* ---- From release 0.7 ------------------------------------------------------------------------ */

static void read_kept_addresses(struct arena *arena, const char *words, const char *ips,
				struct vm_record *record)
{
	const struct string_list items = list_items(arena, ips);
	struct string_list platforms = {};
	const char *list = NULL;

	list_for_each (ip, &items)
		if (!word_listed(words, kept_word(arena, *ip)))
			*list_push(arena, &platforms) = *ip;
	if (platforms.nr == items.nr)
		return;
	if (platforms.nr)
		list = strings_joined(arena, &platforms, ",");
	settings_put(arena, &record->platform, "ips", list);
	settings_put(arena, &record->nic, "ips", list_additions(arena, list, ips));
}

static void read_kept(struct arena *arena, const char *words, const struct string_map *settings,
		      struct vm_record *record)
{
	list_for_each (setting, settings) {
		const char *word = word_of_setting(arena, setting->key);

		if (word && word_listed(words, word))
			*list_push(arena, &record->nic) = *setting;
	}
	read_kept_addresses(arena, words, string_map_get(settings, "ips"), record);
}

static void read_defaults(struct arena *arena, const char *hashes,
			  const struct string_map *settings, struct vm_record *record)
{
	list_for_each (setting, settings)
		if (setting_tag_key(setting->key))
			*list_push(arena, &record->nic) = *setting;
	for (size_t i = 0; i < ARRAY_SIZE(hashed_fields); i++) {
		const char *key = hashed_fields[i], *value = string_map_get(settings, key);
		char *end;

		if (strtoul(hashes, &end, 16) != hash_of_field(arena, key, value))
			settings_put(arena, &record->nic, key, value);
		hashes = end + strspn(end, "-");
	}
}

json_t *release_0_7_convert(const json_t *vport)
{
	const json_t *tags = json_object_get(vport, "tags");
	struct vm_record record = {.converted = true};
	_cleanup_arena_ struct arena arena = {};
	struct string_map settings;
	json_t *copy;

	if (json_object_get(vport, "record") || !json_text(tags, FOLLOW_TAG))
		return json_incref((json_t *)vport);
	settings = settings_read(&arena, vport);
	if (json_text(tags, KEPT_TAG))
		read_kept(&arena, json_text(tags, KEPT_TAG), &settings, &record);
	else if (json_text(tags, DEFAULTS_TAG))
		read_defaults(&arena, json_text(tags, DEFAULTS_TAG), &settings, &record);
	copy = must_have(json_deep_copy(vport));
	json_object_del(json_object_get(copy, "tags"), KEPT_TAG);
	json_object_del(json_object_get(copy, "tags"), DEFAULTS_TAG);
	json_object_set_new(copy, "record", record_encode(vm_record, &record));
	return copy;
}

int spec_from_json(const json_t *json, struct vport_spec **spec)
{
	_cleanup_json_ json_t *converted = release_0_7_convert(json);

	return spec_from_converted(converted, spec);
}

int spec_follow(struct vport_spec *spec, const json_t *before, const json_t *now)
{
	_cleanup_json_ json_t *converted_before = release_0_7_convert(before);
	_cleanup_json_ json_t *converted_now = release_0_7_convert(now);

	return spec_follow_converted(spec, converted_before, converted_now);
}

/* ---- To release 0.7 -------------------------------------------------------------------------- */

static struct string_list kept_words(struct arena *arena, const struct vm_record *record,
				     const struct string_map *settings)
{
	const struct string_list added =
		list_items(arena, list_additions(arena, string_map_get(&record->platform, "ips"),
						 string_map_get(settings, "ips")));
	struct string_list words = {};

	list_for_each (setting, settings)
		if (vm_record_get(record, setting->key))
			string_list_add(arena, &words, word_of_setting(arena, setting->key));
	list_for_each (ip, &added)
		string_list_add(arena, &words, kept_word(arena, *ip + strlen("+")));
	return words;
}

static const char *hashes_of_defaults(struct arena *arena, const struct vm_record *record)
{
	struct string_list hashes = {};

	for (size_t i = 0; i < ARRAY_SIZE(hashed_fields); i++) {
		const char *key = hashed_fields[i];

		*list_push(arena, &hashes) = arena_printf(
			arena, "%x",
			hash_of_field(arena, key, string_map_get(&record->platform, key)));
	}
	return strings_joined(arena, &hashes, "-");
}

/* Which of the tags a follower reads depends on the guest. It removes the other. */
json_t *release_0_7_tags(const json_t *vport)
{
	json_t *tags = json_object_get(vport, "tags");
	_cleanup_arena_ struct arena arena = {};
	struct string_map settings;
	struct vm_record record;
	struct string_list words;

	if (!json_text(tags, FOLLOW_TAG) || !json_object_size(json_object_get(vport, "record")))
		return NULL;
	record = vm_record_of_json(&arena, vport);
	settings = settings_read(&arena, vport);
	words = kept_words(&arena, &record, &settings);
	if (!words.nr)
		return NULL;
	tags = must_have(json_copy(tags));
	json_object_set_new(tags, KEPT_TAG, json_string(strings_joined(&arena, &words, " ")));
	json_object_set_new(tags, DEFAULTS_TAG, json_string(hashes_of_defaults(&arena, &record)));
	return tags;
}
