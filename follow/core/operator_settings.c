// SPDX-License-Identifier: GPL-2.0
/* Keeps the settings that an operator gives to a vport whose platform has no place for them, as
 * when a cloud writes libvirt's domains. The platform's values are then only defaults.
 *
 * The tag DEFAULTS_TAG has a hash of each default, so a setting that differs is the operator's. The
 * tag is saved and migrates with the vport. An empty list always gets the default.
 *
 * Where the platform does describe the guest, a vport that is taken over still keeps what the
 * operator has added to that description. The tag KEPT_TAG lists these additions. Each stays until
 * the operator removes it, or the vport goes to another guest. Pinned addresses count, too. */
#include "common/base/hash.h"
#include "common/base/word_list.h"
#include "libdfw/model/vports/kept_settings.h"
#include "libdfw/model/vports/vm.h"
#include "follow/core/vports.h"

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

static void apply_overrides(const struct vport_task *task, struct vport_update *settings)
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

/* The operator's additions to one vport, while they are copied to its next settings. */
struct additions {
	struct arena *arena;
	const struct vport_info *vport;
	const char *words; /* the next value of KEPT_TAG, after a blank */
};

bool operator_has_added(struct arena *arena, const struct vport_info *vport, const char *item)
{
	return word_listed(string_or(existing_tag(vport, KEPT_TAG), ""), kept_word(arena, item));
}

static void note_addition(struct additions *kept, const char *item)
{
	kept->words = arena_printf(kept->arena, "%s %s", kept->words, kept_word(kept->arena, item));
}

/* Returns whether an item of the vport is an addition, and notes it if so. */
static bool keep_addition(struct additions *kept, const char *item, bool platform_has_it)
{
	bool is_addition = !platform_has_it;

	if (existing_tag(kept->vport, FOLLOW_TAG))
		is_addition = operator_has_added(kept->arena, kept->vport, item);
	if (is_addition)
		note_addition(kept, item);
	return is_addition;
}

static bool has_address(const struct vport_update *settings, const char *ip)
{
	return (settings->ips && string_list_has(settings->ips, ip)) ||
	       (settings->shared_ips && string_list_has(settings->shared_ips, ip));
}

/* A guest's owner must not replace the operator's tag by one of the same key. The other settings
 * yield once the platform has a value. A quarantine gives no profile, and gets no address. */
static void copy_additions(struct additions *kept, struct vport_update *settings)
{
	struct vport_settings *now =
		arena_copy(kept->arena, &kept->vport->status.settings, sizeof(*now));
	const bool has_profile = settings->profile && !streq(settings->profile, DEFAULT_PROFILE);
	const bool has_vlans = settings->vlans && settings->vlans->nr > 0;

	list_for_each (tag, &now->tags)
		if (is_operators_tag(tag->key) &&
		    keep_addition(kept, tag->key, string_map_get(settings->tags, tag->key)))
			tags_add(kept->arena, settings->tags, tag->key, tag->value);
	list_for_each (ip, &now->ips)
		if (!has_address(settings, *ip) && keep_addition(kept, *ip, false) &&
		    settings->ips && settings->profile)
			strings_add(kept->arena, settings->ips, *ip);
	if (!has_profile && !streq(now->profile, DEFAULT_PROFILE) &&
	    keep_addition(kept, "=profile", false))
		settings->profile = now->profile;
	if (!strings_size(settings->networks) && now->networks.nr &&
	    keep_addition(kept, "=networks", false))
		settings->networks = &now->networks;
	if (!has_vlans && now->vlans.nr && keep_addition(kept, "=vlans", false))
		settings->vlans = &now->vlans;
}

/* A platform may give a deleted guest's id to the next one, but not its MAC. */
static bool is_vport_of(const struct vport_info *vport, const struct nic *nic)
{
	const char *id = existing_tag(vport, FOLLOW_ID_TAG);
	const char *mac = first_mac(&nic->wanted.settings);

	if (id && !streq(id, nic->wanted.id))
		return false;
	return !mac || !existing_mac(vport) || string_list_has(&vport->status.settings.macs, mac);
}

void operator_settings_apply(const struct vport_task *task, struct vport_update *settings)
{
	struct additions kept = {task->arena, task->vport ? task->vport : task->former, ""};

	list_for_each (tag, &task->guests_tags) {
		tags_add(task->arena, settings->tags, tag->key, tag->value);
		note_addition(&kept, tag->key);
	}
	if (task->nic->wanted.overridable) {
		apply_overrides(task, settings);
		return;
	}
	if (kept.vport && is_vport_of(kept.vport, task->nic))
		copy_additions(&kept, settings);
	if (!*kept.words)
		return;
	tags_add(task->arena, settings->tags, KEPT_TAG, kept.words + 1);
	keyed_sort(settings->tags);
}

static bool is_id_of_same_guest(const struct wanted_vport *wanted, const char *id)
{
	return strncmp(id, wanted->id, followed_guest_length(wanted->id) + 1) == 0;
}

/* Whether `vport adopt` has made the vport for a NIC that the task's guest still has. */
static bool is_adopted_nic(const struct vport_task *task, const struct vport_info *vport,
			   const char *vm_id)
{
	if (!streq(vport->status.settings.vm_id, vm_id))
		return false;
	dict_for_each (nic, &task->pass->nics)
		if (is_id_of_same_guest(&task->nic->wanted, nic->wanted.id) &&
		    is_vport_of(vport, nic))
			return true;
	return false;
}

/* Whether the vport is that of another NIC of the task's guest. A vport with overrides outlasts its
 * NIC. */
static bool is_of_same_guest(const struct vport_task *task, const struct vport_info *vport,
			     const char *vm_id)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const char *id = existing_id(task->pass->here, vport);
	const struct nic *nic;

	if (!id)
		return is_adopted_nic(task, vport, vm_id);
	if (!is_id_of_same_guest(wanted, id))
		return false;
	nic = dict_get(&task->pass->nics, id);
	if (!nic)
		return wanted->overridable;
	return is_vport_of(vport, nic);
}

static bool operator_has_set(const struct vport_task *task, const struct vport_info *vport,
			     const struct string_entry *tag)
{
	const struct string_map *platforms = task->nic->wanted.settings.tags;

	if (!is_operators_tag(tag->key) || !streq(existing_tag(vport, tag->key), tag->value))
		return false;
	if (!existing_tag(vport, FOLLOW_TAG))
		return !platforms || !string_map_get(platforms, tag->key);
	if (task->nic->wanted.overridable)
		return existing_tag(vport, DEFAULTS_TAG) != NULL;
	return operator_has_added(task->arena, vport, tag->key);
}

void operator_settings_inherit(struct vport_task *task)
{
	const struct string_map *candidates = NULL;
	const char *mode = NULL;
	vport_vm_id_storage vm_id;

	vm_id_of_nic(task->pass->follow->reader->name, task->nic->wanted.id, NULL, vm_id);
	dict_for_each (vport, &task->pass->here->by_name) {
		struct string_map common = {};

		if (!is_of_same_guest(task, vport, vm_id))
			continue;
		if (!candidates) {
			candidates = &vport->status.settings.tags;
			mode = vport->status.settings.mode;
		}
		if (!streq(mode, vport->status.settings.mode))
			mode = NULL;
		list_for_each (tag, candidates)
			if (operator_has_set(task, vport, tag))
				tags_add(task->arena, &common, tag->key, tag->value);
		task->guests_tags = common;
		candidates = &task->guests_tags;
	}
	if (has_text(mode))
		task->base.update.mode = mode;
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
