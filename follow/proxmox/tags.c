// SPDX-License-Identifier: GPL-2.0
/*
 * Turns the tags of a Proxmox VE guest into those of its vports: "app-web" gives app=web and
 * app-web=yes.
 *
 * datacenter.cfg decides which tags a guest's owner may add and remove. Those are the free tags,
 * and all others are protected. A free tag never changes, hides or imitates a protected one.
 */
#include "pve.h"

#define TAG_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_+.-"

/* Leaves out the tags "dfw-*". They have a meaning for dfw, which an owner must not choose. */
static struct string_list split_tags(struct arena *arena, const char *text)
{
	char *rest = arena_strdup(arena, string_or(text, "")), *tag;
	struct string_list tags = {};

	while ((tag = strsep(&rest, ";, ")))
		if (*tag && strncmp(tag, "dfw-", 4) != 0)
			strings_add(arena, &tags, tag);
	return tags;
}

struct pve_tag_access pve_read_tag_access(struct firewall *scratch, const char *text)
{
	const char *users = string_or(proxmox_setting(scratch, text, "user-tag-access"), "");
	const char *mode = nic_setting(scratch, users, "user-allow");
	struct arena *arena = &scratch->arena;
	const struct string_list listed =
		split_tags(arena, nic_setting(scratch, users, "user-allow-list"));
	struct pve_tag_access access = {
		.registered = split_tags(arena, proxmox_setting(scratch, text, "registered-tags")),
		.only_listed = streq(mode, "list") || streq(mode, "none"),
	};

	list_for_each (tag, &listed)
		if (streq(mode, "list") && !string_list_has(&access.registered, *tag))
			strings_add(arena, &access.listed, *tag);
	return access;
}

static bool is_protected(const struct pve_tag_access *access, const char *tag)
{
	if (access->only_listed)
		return !string_list_has(&access->listed, tag);
	return string_list_has(&access->registered, tag);
}

/* ---- A guest's tags -------------------------------------------------------------------------- */

/* The value of one key. */
struct key_value {
	/* NULL if the key occurs only as a whole tag, which gives KEY=yes */
	const char *value;
	const char *conflicting; /* a second value from an equally protected tag, or NULL */
	bool is_protected;
};

struct key_values {
	DICT_OF(struct key_value);
};

static void offer_value(struct key_values *keys, const char *key, const char *value, bool protected)
{
	struct key_value *known = dict_ensure(keys, key, free);

	if (known->is_protected && !protected)
		return;
	if (protected && !known->is_protected)
		*known = (struct key_value){.is_protected = true};
	if (!known->value)
		known->value = value;
	else if (value && !streq(value, known->value))
		known->conflicting = value;
}

static void offer_tag(struct arena *arena, const struct pve_tag_access *access,
		      struct key_values *keys, const char *tag)
{
	const bool protected = is_protected(access, tag);
	const char *dash = strchr(tag, '-'), *key;

	/* The free tag "admin" would match `tag admin=yes`, like a registered "admin-yes". */
	if (protected || !string_list_has(&access->registered, arena_printf(arena, "%s-yes", tag)))
		offer_value(keys, tag, NULL, protected);
	if (!dash || dash == tag)
		return;
	/* The free tag "prod-x" would match `tag prod`, like a registered "prod". */
	key = arena_copy(arena, tag, (size_t)(dash - tag));
	if (protected || !string_list_has(&access->registered, key))
		offer_value(keys, key, dash + 1, protected);
}

struct pve_tags pve_read_tags(struct arena *arena, const struct pve_tag_access *access,
			      const char *text)
{
	const bool protects_any = access->only_listed || access->registered.nr > 0;
	const struct string_list given = split_tags(arena, text);
	_cleanup_dict_ struct key_values keys = {};
	struct pve_tags result = {.tags = arena_new(arena, struct string_map, 1)};

	list_for_each (tag, &given)
		offer_tag(arena, access, &keys, *tag);
	dict_for_each (known, &keys) {
		const char *key = arena_strdup(arena, dict_key(known));

		/* A key with two values is left out, so the guest escapes deny rules for either
		 * value. Quarantine it, unless these are free tags and the datacenter has protected
		 * ones to rely on. */
		if (!known->conflicting)
			tags_add(arena, result.tags, key, string_or(known->value, "yes"));
		else if (known->is_protected || !protects_any)
			result.fault = arena_printf(arena,
						    "its tags give the key %.40s the values %.40s "
						    "and %.40s: remove one, "
						    "or register only the one that counts",
						    key, known->value, known->conflicting);
	}
	return result;
}

/* ---- The group for `policy lint` ------------------------------------------------------------- */

struct follow_object *pve_tag_access_object(struct arena *arena,
					    const struct pve_tag_access *access)
{
	struct follow_object *object = arena_new(arena, struct follow_object, 1);
	const struct string_list *tags = &access->registered;
	const char *group = PVE_REGISTERED_TAGS;
	json_t *members;

	if (access->only_listed) {
		tags = &access->listed;
		group = PVE_FREE_TAGS;
	} else if (tags->nr == 0) {
		return object;
	}
	members = json_array();
	list_for_each (tag, tags)
		if (strspn(*tag, TAG_LETTERS) == strlen(*tag))
			json_array_append_new(members, json_pack("{s:{s:s}}", "tag", "key", *tag));
	object->policy = arena_take_json(
		arena, json_pack("{s:[{s:s, s:o}]}", "groups", "name", group, "members", members));
	return object;
}
