// SPDX-License-Identifier: GPL-2.0
/*
 * Turns the tags of a Proxmox VE guest into those of its vports: "app-web" gives app=web and
 * app-web=yes. A key can have several values: "os-a;os-b" matches both `tag os=a` and `tag os=b`.
 *
 * datacenter.cfg decides which tags a guest's owner may add and remove. Those are the free tags,
 * and all others are protected. A free tag never changes, hides or imitates a protected one.
 */
#include "policy/tag_values.h"
#include "follow/proxmox/pve.h"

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

/* The values of one key. If any come from protected tags, those from free tags are left out. */
struct key_value {
	/* empty if the key occurs only as a whole tag, which gives KEY=yes */
	struct string_list values;
	bool is_protected;
};

struct key_values {
	DICT_OF(struct key_value);
};

static void offer_value(struct arena *arena, struct key_values *keys, const char *key,
			const char *value, bool protected)
{
	struct key_value *known = dict_ensure(keys, key, free);

	if (known->is_protected && !protected)
		return;
	if (protected && !known->is_protected)
		*known = (struct key_value){.is_protected = true};
	/* Stop collecting at TAG_VALUE_BYTES values, which are already too many to fit into a
	 * tag. */
	if (value && known->values.nr < TAG_VALUE_BYTES && !string_list_has(&known->values, value))
		strings_add(arena, &known->values, value);
}

static void offer_tag(struct arena *arena, const struct pve_tag_access *access,
		      struct key_values *keys, const char *tag)
{
	const bool protected = is_protected(access, tag);
	const char *dash = strchr(tag, '-'), *key;

	/* Skip a free tag that would imitate a protected one: "admin" matches `tag admin=yes`, as a
	 * registered "admin-yes" does. */
	if (protected || !string_list_has(&access->registered, arena_printf(arena, "%s-yes", tag)))
		offer_value(arena, keys, tag, NULL, protected);
	if (!dash || dash == tag)
		return;
	/* Likewise, the free tag "prod-x" must not match `tag prod` if "prod" is registered. */
	key = arena_copy(arena, tag, (size_t)(dash - tag));
	if (protected || !string_list_has(&access->registered, key))
		offer_value(arena, keys, key, dash + 1, protected);
}

/* Returns the text of a key's values, or NULL if it is too long for a tag. */
static const char *join_values(struct arena *arena, const struct string_list *values)
{
	const char *text;

	if (values->nr == 0)
		return "yes";
	text = values->items[0];
	for (size_t i = 1; i < values->nr; i++) {
		text = arena_printf(arena, "%s" TAG_VALUE_SEPARATOR "%s", text, values->items[i]);
		if (strlen(text) >= TAG_VALUE_BYTES)
			return NULL;
	}
	return text;
}

struct pve_tags pve_read_tags(struct arena *arena, const struct pve_tag_access *access,
			      const char *text)
{
	const struct string_list given = split_tags(arena, text);
	_cleanup_dict_ struct key_values keys = {};
	struct pve_tags result = {.tags = arena_new(arena, struct string_map, 1)};

	list_for_each (tag, &given)
		offer_tag(arena, access, &keys, *tag);
	dict_for_each (known, &keys) {
		const char *key = arena_strdup(arena, dict_key(known));
		const char *values = join_values(arena, &known->values);

		/* If the values do not fit into a tag, quarantine the guest. Omitting a value would
		 * let the guest escape the drop rules that match it. */
		if (values)
			tags_add(arena, result.tags, key, values);
		else
			result.fault = arena_printf(
				arena, "its tags give the key %.40s too many values: remove some",
				key);
	}
	return result;
}

/* ---- The group for `policy lint` ------------------------------------------------------------- */

struct follow_object *pve_tag_access_object(struct arena *arena,
					    const struct pve_tag_access *access, bool with_rules)
{
	struct follow_object *object = arena_new(arena, struct follow_object, 1);
	const struct string_list *tags = &access->registered;
	const char *group = with_rules ? PVE_REGISTERED_TAGS : PVE_DATACENTER_TAGS;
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
