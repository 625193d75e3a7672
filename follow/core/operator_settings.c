// SPDX-License-Identifier: GPL-2.0
/* Keeps the settings that an operator gives to a vport whose platform has no place for them, as
 * when a cloud writes libvirt's domains. The platform's values are then only defaults.
 *
 * The tag DEFAULTS_TAG has a hash of each default, so a setting that differs is the operator's. The
 * tag is saved and migrates with the vport. An empty list always gets the default. */
#include "common/base/hash.h"
#include "follow/core/vports.h"

#define DEFAULTS_TAG	"dfw-defaults"
#define DEFAULTS_FORMAT "%x-%x-%x-%x"

/* The hash of an empty setting is 0. Later releases must compute the same ones. */
struct setting_hashes {
	unsigned int ips, networks, vlans, profile;
};

static unsigned int hash_setting(const char *text)
{
	if (!has_text(text))
		return 0;
	return (unsigned int)hash_bytes(0, text, strlen(text));
}

/* The order of the items does not count. */
static unsigned int hash_list(const struct string_list *list)
{
	unsigned int sum = 0;

	list_for_each (item, list)
		sum += hash_setting(*item);
	return sum;
}

static unsigned int hash_vlans(const struct vlan_item_list *vlans)
{
	unsigned int hash = 0;

	list_for_each (vlan, vlans)
		hash = (unsigned int)hash_bytes(hash + hash_setting(vlan->text), &vlan->id,
						sizeof(vlan->id));
	return hash;
}

/* Without the tag, the defaults are those of `vport add`. */
static struct setting_hashes read_defaults(const struct vport_info *vport)
{
	struct setting_hashes hashes = {.profile = hash_setting(DEFAULT_PROFILE)};
	const char *tag = existing_tag(vport, DEFAULTS_TAG);

	if (tag)
		sscanf(tag, DEFAULTS_FORMAT, &hashes.ips, &hashes.networks, &hashes.vlans,
		       &hashes.profile);
	return hashes;
}

static bool is_override(unsigned int hash, unsigned int of_default)
{
	return hash && hash != of_default;
}

static bool is_operators_tag(const char *key)
{
	return strncmp(key, "dfw-", strlen("dfw-")) != 0 || streq(key, SIBLINGS_TAG);
}

/* Puts the vport's overrides into `settings`, which must have a list of tags. */
static void copy_overrides(struct arena *arena, const struct vport_info *vport,
			   struct vport_update *settings)
{
	struct vport_settings *now = arena_copy(arena, &vport->status.settings, sizeof(*now));
	const struct setting_hashes defaults = read_defaults(vport);

	if (is_override(hash_list(&now->ips), defaults.ips))
		settings->ips = &now->ips;
	if (is_override(hash_list(&now->networks), defaults.networks))
		settings->networks = &now->networks;
	if (is_override(hash_vlans(&now->vlans), defaults.vlans))
		settings->vlans = &now->vlans;
	if (is_override(hash_setting(now->profile), defaults.profile))
		settings->profile = now->profile;
	list_for_each (tag, &now->tags)
		if (is_operators_tag(tag->key))
			tags_add(arena, settings->tags, tag->key, tag->value);
}

/* Another guest's settings do not count, and neither do those that a follower has taken from
 * metadata which is gone. */
static bool may_have_overrides(const struct vport_task *task, const struct vport_info *vport)
{
	if (!existing_tag(vport, FOLLOW_TAG))
		return true;
	if (!streq(existing_tag(vport, FOLLOW_ID_TAG), task->nic->wanted.id))
		return false;
	return existing_tag(vport, DEFAULTS_TAG) || task->pass->follow->hook_only;
}

/* A setting that is not given stays as it is, and so does its hash. */
static void hash_given(const struct vport_update *given, struct setting_hashes *hashes)
{
	if (given->ips)
		hashes->ips = hash_list(given->ips);
	if (given->networks)
		hashes->networks = hash_list(given->networks);
	if (given->vlans)
		hashes->vlans = hash_vlans(given->vlans);
	if (given->profile)
		hashes->profile = hash_setting(given->profile);
}

void operator_settings_apply(const struct vport_task *task, struct vport_update *settings)
{
	const struct vport_info *vport = task->vport ? task->vport : task->former;
	const bool keeps = vport && may_have_overrides(task, vport);
	struct setting_hashes defaults = {};

	/* A quarantine gives only some settings, and the others must not pass for overrides. */
	if (!keeps && !settings->profile)
		return;
	if (keeps)
		defaults = read_defaults(vport);
	hash_given(settings, &defaults);
	tags_add(task->arena, settings->tags, DEFAULTS_TAG,
		 arena_printf(task->arena, DEFAULTS_FORMAT, defaults.ips, defaults.networks,
			      defaults.vlans, defaults.profile));
	if (keeps)
		copy_overrides(task->arena, vport, settings);
}

bool operator_settings_exist(const struct vport_info *vport)
{
	_cleanup_arena_ struct arena arena = {};
	struct string_map tags = {};
	struct vport_update found = {.tags = &tags};

	if (!existing_tag(vport, DEFAULTS_TAG))
		return false;
	copy_overrides(&arena, vport, &found);
	return tags.nr || found.ips || found.networks || found.vlans || found.profile ||
	       vport->status.settings.shared_ips.nr;
}

bool operator_settings_have_ips(const struct vport_info *vport)
{
	return existing_tag(vport, DEFAULTS_TAG) &&
	       is_override(hash_list(&vport->status.settings.ips), read_defaults(vport).ips);
}
