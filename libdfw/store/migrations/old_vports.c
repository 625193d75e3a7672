// SPDX-License-Identifier: GPL-2.0
/* Converts the vports that followers have made before release 0.8. Up to 0.6, only tags name their
 * VMs. Release 0.7 has no records, and marks an operator's settings by hashes in two tags. */
#include "libdfw/store/migrations/old_vports.h"
#include "common/base/hash.h"
#include "common/base/word_list.h"
#include "libdfw/model/vports/vm.h"
#include "libdfw/model/vports/vm_record.h"
#include "policy/followed.h"

/* Has a hash of each tag's key and each address that the operator has added to a platform's, and of
 * "=FIELD" for the fields below. */
#define KEPT_TAG "dfw-kept"
/* For a guest of which the platform says nothing: a hash of the default of each field below. A
 * setting that differs is the operator's, and so is every tag. */
#define DEFAULTS_TAG "dfw-defaults"

static const char *const hashed_fields[] = {"ips", "networks", "vlans", "profile"};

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

static void add_vm_id(json_t *vport)
{
	const json_t *tags = json_object_get(vport, "tags");
	vport_vm_id_storage vm_id = "";

	vm_id_of_nic(json_text(tags, FOLLOW_TAG), json_text(tags, FOLLOW_ID_TAG),
		     json_text(tags, FOLLOW_VM_TAG), vm_id);
	json_object_set_new(vport, "vm_id", json_string(vm_id));
}

bool old_vport_convert(json_t *vport)
{
	json_t *tags = json_object_get(vport, "tags");
	struct vm_record record = {.converted = true};
	_cleanup_arena_ struct arena arena = {};
	struct string_map settings;

	if (json_object_get(vport, "record") || !json_text(tags, FOLLOW_TAG))
		return false;
	if (streq(json_text_or(vport, "vm_id", ""), ""))
		add_vm_id(vport);
	settings = settings_read(&arena, vport);
	if (json_text(tags, KEPT_TAG))
		read_kept(&arena, json_text(tags, KEPT_TAG), &settings, &record);
	else if (json_text(tags, DEFAULTS_TAG))
		read_defaults(&arena, json_text(tags, DEFAULTS_TAG), &settings, &record);
	json_object_set_new(vport, "record", record_encode(vm_record, &record));
	json_object_del(tags, KEPT_TAG);
	json_object_del(tags, DEFAULTS_TAG);
	return true;
}

/* A damaged row stays as it is, for dfwd to report. */
int old_vports_convert(struct db *db)
{
	_cleanup_query_ struct db_query query = db_query(db, "SELECT id, entry FROM vports");

	while (db_next(&query)) {
		_cleanup_json_ json_t *vport = json_loads(db_text(&query, 1), 0, NULL);
		_cleanup_free_ char *text = NULL;

		if (!old_vport_convert(vport))
			continue;
		text = must_have(json_dumps(vport, JSON_COMPACT));
		db_run(db, "UPDATE vports SET entry = ? WHERE id = ?", DB_TEXT(text),
		       DB_INT(db_int(&query, 0)));
	}
	return query.error;
}
