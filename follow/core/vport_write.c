// SPDX-License-Identifier: GPL-2.0
/* Gives a vport the settings that the followed platform wants, or quarantines it if dfwd refuses
 * them. The follower lifts only the quarantines that it has imposed itself, never an operator's. */
#include <inttypes.h>

#include "ops/vports/quarantine.h"
#include "libdfw/model/vports/vm.h"
#include "common/base/hash.h"
#include "libdfw/model/vports/packed_tags.h"
#include "follow/core/vports.h"

static void remove_tag(struct string_map *tags, const char *key)
{
	size_t kept = 0;

	list_for_each (tag, tags)
		if (!streq(tag->key, key))
			tags->items[kept++] = *tag;
	tags->nr = kept;
}

static void set_tag(struct arena *arena, struct string_map *tags, const char *key,
		    const char *value)
{
	remove_tag(tags, key);
	tags_add(arena, tags, key, value);
}

/* Only dfw says who a guest is. */
static void mark_identity(const struct vport_task *task, struct string_map *tags)
{
	static const char *const keys[] = {UUID_TAG, OWNERS_TAG, ORIGINAL_TAG, REHEARSAL_TAG,
					   DOUBT_TAG};
	const struct wanted_vport *wanted = &task->nic->wanted;
	const char *owners = wanted->owners;

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		remove_tag(tags, keys[i]);
	if (wanted->uuid)
		tags_add(task->arena, tags, UUID_TAG, wanted->uuid);
	if (owners && wanted->settings.tags &&
	    string_map_get(wanted->settings.tags, FOLLOW_OWNED_TAG))
		tags_add(task->arena, tags, OWNERS_TAG,
			 arena_printf(task->arena, "%016" PRIx64,
				      hash_bytes(0, owners, strlen(owners))));
}

const char *vport_task_vm_id(const struct vport_task *task)
{
	struct vport_update settings = {.tags = arena_new(task->arena, struct string_map, 1)};
	vport_vm_id_storage id = "";

	vm_id_of_nic(task->pass->follow->reader->name, task->nic->wanted.id, launcher_vm(task), id);
	settings.vm_id = arena_strdup(task->arena, id);
	clusters_mark(task, &settings);
	return settings.vm_id;
}

/* Sets *out to the given settings in the canonical form that dfwd reports, and adds the tags that
 * mark the vport as the follower's. Returns 0, or fail() for an invalid value. */
static int normalise(const struct vport_task *task, const struct vport_update *given,
		     struct vport_update *out)
{
	_cleanup_spec_ struct vport_spec *spec = must_have(spec_new());
	_cleanup_json_ json_t *json = record_encode(vport_update, given), *printed = NULL;
	int r = spec_read(spec, json);

	if (r < 0)
		return r;
	printed = must_have(spec_to_json(spec));
	json_object_update_existing(json, printed);
	r = record_decode(vport_update, json, task->arena, out);
	if (r < 0)
		return r;
	if (!out->tags)
		out->tags = arena_new(task->arena, struct string_map, 1);
	/* A guest's owner must neither begin nor end a quarantine by a tag. */
	remove_tag(out->tags, POLICY_QUARANTINE);
	remove_tag(out->tags, IP_OWNER_TAG);
	if (task->nic->ip_owner)
		tags_add(task->arena, out->tags, IP_OWNER_TAG, task->nic->ip_owner);
	remove_tag(out->tags, FOLLOW_OFFER_TAG);
	if (task->offer)
		tags_add(task->arena, out->tags, FOLLOW_OFFER_TAG, task->offer);
	remove_tag(out->tags, FOLLOW_VM_TAG);
	if (launcher_vm(task) && !task->nic->wanted.standby_for)
		tags_add(task->arena, out->tags, FOLLOW_VM_TAG, launcher_vm(task));
	set_tag(task->arena, out->tags, FOLLOW_TAG, task->pass->follow->reader->name);
	set_tag(task->arena, out->tags, FOLLOW_ID_TAG, task->nic->wanted.id);
	if (task->nic->wanted.ifindex)
		set_tag(task->arena, out->tags, FOLLOW_IFINDEX_TAG,
			arena_printf(task->arena, "%u", (unsigned int)task->nic->wanted.ifindex));
	vm_id_of_nic(task->pass->follow->reader->name, task->nic->wanted.id, launcher_vm(task),
		     spec->vm_id);
	out->vm_id = arena_strdup(task->arena, spec->vm_id);
	remove_tag(out->tags, FOLLOW_CLUSTER_TAG);
	remove_tag(out->tags, FOLLOW_MIGRATION_TAG);
	clusters_mark(task, out);
	mark_identity(task, out->tags);
	copies_mark(task, out);
	out->vm = task->nic->wanted.settings.vm;
	if (first_mac(out) && out->dev && device_is_found_by_mac(out->dev) &&
	    !task->nic->wanted.rehearsed)
		out->dev = "";
	return 0;
}

/* Leaves room for any name and mode, so that the result is the same on every host. */
static bool entry_fits(const struct vport_task *task, const struct vport_update *given)
{
	_cleanup_spec_ struct vport_spec *spec = must_have(spec_new());
	_cleanup_json_ json_t *json = NULL;
	struct vport_update settings;

	if (normalise(task, given, &settings) < 0)
		return false;
	settings.mode = MODE_MONITOR;
	json = record_encode(vport_update, &settings);
	memset(spec->name, 'x', sizeof(spec->name) - 1);
	return spec_read(spec, json) == 0 && spec_check_entry(spec, NULL) == 0;
}

/* ---- The difference -------------------------------------------------------------------------- */

/* For a device found by its MAC, dfwd reports the last known name, which is no difference. */
static bool changes_device(const char *wanted, const char *current)
{
	if (!wanted || (!has_text(wanted) && device_is_found_by_mac(current)))
		return false;
	return !streq(wanted, string_or(current, ""));
}

static bool has_same_items(struct arena *arena, const char *key, const struct string_map *wanted,
			   const struct string_map *current)
{
	return !list_difference(arena, string_map_get(wanted, key), string_map_get(current, key));
}

/* Whether the settings that the platform gives are those that it has written before. */
static bool is_written(struct arena *arena, const struct vport_update *settings,
		       const struct vport_settings *written)
{
	_cleanup_json_ json_t *wanted = value_encode_request(&type_vport_update, settings);
	_cleanup_json_ json_t *current = record_encode(vport_settings, written);
	const struct string_map wanted_lists = settings_read(arena, wanted);
	const struct string_map current_lists = settings_read(arena, current);
	const char *key;
	json_t *value;

	/* dfwd gives these tags, whatever tags are set. */
	json_object_del(json_object_get(current, "tags"), DOUBT_TAG);
	json_object_del(json_object_get(current, "tags"), ORIGINAL_TAG);
	json_object_del(json_object_get(current, "tags"), POLICY_HOST);
	json_object_del(json_object_get(current, "tags"), POLICY_QUARANTINE);
	json_object_foreach (wanted, key, value) {
		const bool is_same =
			setting_is_list(key)
				? has_same_items(arena, key, &wanted_lists, &current_lists)
				: json_equal(value, json_object_get(current, key));

		if (!is_same)
			return false;
	}
	return true;
}

/* In a converted record, what a guest's hook finds empty is left to the operator. */
static void omit_empty_settings(struct vport_update *settings)
{
	if (strings_size(settings->ips) == 0)
		settings->ips = NULL;
	if (strings_size(settings->shared_ips) == 0)
		settings->shared_ips = NULL;
	if (settings->vlans && settings->vlans->nr == 0)
		settings->vlans = NULL;
	if (strings_size(settings->networks) == 0)
		settings->networks = NULL;
	if (streq(settings->profile, DEFAULT_PROFILE))
		settings->profile = NULL;
}

/* ---- Writing --------------------------------------------------------------------------------- */

static void note_written(const struct vport_task *task, const struct vport_edit_result *result,
			 const char *how)
{
	struct vport_index *here = task->pass->here;
	struct vport_info *vport = arena_new(&here->arena, struct vport_info, 1);

	record_copy(vport_info, &here->arena, vport, &result->now.vport);
	vport_index_add(here, vport);
	log_notice("vport %s is %s", vport->name, how);
}

/* Returns the request that writes the platform's settings. */
static struct vport_edit_arguments request_of(const struct vport_task *task,
					      const struct vport_update *settings, bool closes)
{
	struct platform_write *platform = arena_new(task->arena, struct platform_write, 1);
	const struct wanted_vport *wanted = &task->nic->wanted;
	struct vport_edit_arguments edit = task->base;
	char guest[SPEC_TAG_BYTES];

	if (task->vport)
		edit = (struct vport_edit_arguments){.target.name = task->vport->name};
	/* The ids of these guests are never given to others, but their MACs change. */
	platform->has_lasting_id = wanted->in_launcher || (wanted->ifindex && !wanted->rehearsed) ||
				   task->pass->follow->reader->has_lasting_ids;
	if (!platform->has_lasting_id)
		strings_extend(task->arena, &platform->macs,
			       dict_get(&task->pass->macs, guest_of_id(wanted->id, guest)));
	platform->closes = closes;
	edit.platform = platform;
	edit.update = *settings;
	return edit;
}

static int add_vport(const struct vport_task *task, const struct vport_edit_arguments *edit)
{
	struct vport_edit_result result;
	const int r = follow_query(task->pass->follow, vport_add, task->arena, edit, &result);

	if (r == 0)
		note_written(task, &result,
			     result.restored ? "added, with its earlier settings" : "added");
	return r;
}

/* `reopens` says that the follower is about to end its quarantine of the vport. */
static int change_vport(const struct vport_task *task, struct vport_edit_arguments *edit,
			bool reopens)
{
	const struct vport_settings written = existing_platform_settings(task->arena, task->vport);
	const struct vm_record *record = task->vport->status.record;
	const bool converts = record && record->converted && !edit->platform->closes;
	struct vport_update *settings = &edit->update;
	struct vport_edit_result result;
	const bool changes_mac =
		settings->macs &&
		list_difference(task->arena, strings_joined(task->arena, settings->macs, ","),
				strings_joined(task->arena, &written.macs, ","));
	bool is_unchanged;
	int r;

	if (!changes_device(settings->dev, written.dev))
		settings->dev = NULL;
	/* dfwd takes what the first write omits for the operator's. */
	if (!changes_mac && string_map_get(&written.tags, FOLLOW_TAG))
		settings->macs = NULL;
	if (converts && task->pass->follow->hook_only && !changes_mac)
		omit_empty_settings(settings);
	is_unchanged =
		!converts && !(reopens && record) && is_written(task->arena, settings, &written);
	if (is_unchanged &&
	    (edit->platform->closes ||
	     labels_are_sent(task->pass->follow, task->vport->name, &edit->platform->labels)))
		return 0;
	/* With another MAC it may be another guest, which must inherit no address. */
	if (changes_mac && !task->nic->wanted.in_launcher)
		edit->forget = strings_of(task->arena, "all");
	r = follow_query(task->pass->follow, vport_set, task->arena, edit, &result);
	if (r == 0 && !is_unchanged)
		note_written(task, &result, "changed");
	return r;
}

/* Adds or changes the vport with these settings and withheld labels. With `is_faulty`, also
 * quarantines it. */
static int write_settings(const struct vport_task *task, const struct vport_update *given,
			  struct string_map withheld, bool is_faulty)
{
	enum quarantine_owner quarantine = NO_QUARANTINE;
	struct vport_edit_arguments edit;
	struct vport_update settings;
	const int r = normalise(task, given, &settings);

	if (r < 0)
		return r;
	if (task->vport)
		quarantine = existing_quarantine(task->vport);
	if (is_faulty && quarantine == NO_QUARANTINE)
		tags_add(task->arena, settings.tags, POLICY_QUARANTINE, FOLLOW_FAULT);
	edit = request_of(task, &settings, is_faulty);
	edit.platform->labels = withheld;
	if (!task->vport)
		return add_vport(task, &edit);
	return change_vport(task, &edit, !is_faulty && quarantine == FOLLOWERS_QUARANTINE);
}

static int write_closed(const struct vport_task *task, const struct vport_update *given)
{
	return write_settings(task, given, (struct string_map){}, true);
}

/* Writes these settings, and then ends the follower's own quarantine if the vport is in it. */
static int write_and_release(const struct vport_task *task, const struct vport_update *given,
			     const char **warning)
{
	struct vport_update settings = *given;
	struct string_map withheld = {};
	struct vport_info *vport;
	int r = labels_select(task, &settings, entry_fits, &withheld, warning);

	if (r == 0)
		r = write_settings(task, &settings, withheld, false);
	if (r < 0)
		return r;
	labels_note_sent(task->pass->follow, task->base.target.name, &withheld);
	vport = dict_get(&task->pass->here->by_name, task->base.target.name);
	if (!vport || existing_quarantine(vport) != FOLLOWERS_QUARANTINE)
		return 0;
	r = follow_command(task->pass->follow, unquarantine,
			   (&(struct vm_target){.target.name = vport->name, .nic = true}));
	if (r < 0)
		return r;
	remove_tag(&vport->status.settings.tags, POLICY_QUARANTINE);
	vport_index_add(task->pass->here, vport);
	return 0;
}

/* Returns those of the vport's addresses that are still wanted, or NULL to leave them as they
 * are. */
static struct string_list *remaining_ips(const struct vport_task *task,
					 const struct string_list *wanted)
{
	struct string_list *remaining = strings_new(task->arena);
	struct vport_settings written;

	if (!task->vport || !wanted)
		return NULL;
	written = existing_platform_settings(task->arena, task->vport);
	list_for_each (ip, &written.ips)
		if (string_list_has(wanted, *ip))
			strings_add(task->arena, remaining, *ip);
	return remaining;
}

/* Whether the settings themselves were rejected. After any other failure the next round offers the
 * same settings again, since lesser ones would disturb the guest for no reason. */
static bool is_refusal(int r)
{
	return r < 0 && r != -ECONNREFUSED && r != -EAGAIN;
}

/* Quarantines the vport with only the settings that identify its device. Even the MACs may be what
 * dfwd has refused. The vport releases its former MACs and addresses, or two guests that swap
 * theirs would wait for each other forever. */
static int write_quarantine(const struct vport_task *task, const struct vport_update *given)
{
	struct vport_update settings = {
		.dev = given->dev, .macs = given->macs, .ips = remaining_ips(task, given->ips)};
	struct string_list none = {};
	int r;

	if (task->nic->wanted.rehearsed)
		settings.networks = task->nic->wanted.settings.networks;

	/* An empty list means that the vport gives up its MAC, as to a restored copy of its guest.
	 * Release the addresses too, since the copy needs them. */
	if (given->macs && given->macs->nr == 0) {
		settings.ips = &none;
		settings.shared_ips = &none;
	}
	r = write_closed(task, &settings);
	settings.macs = &none;
	if (is_refusal(r) && !device_is_found_by_mac(given->dev))
		r = write_closed(task, &settings);
	if (is_refusal(r))
		r = write_closed(task, &(struct vport_update){.dev = given->dev});
	return r;
}

int vport_task_close(const struct vport_task *task)
{
	const char *dev = task->nic->wanted.settings.dev;
	const uint32_t hash = (uint32_t)hash_bytes(0, dev, strlen(dev));
	/* A vport without a MAC would pass ARP from any MAC, so it gets one that is not in use. */
	const char *mac = arena_printf(task->arena, "02:df:%02x:%02x:%02x:%02x", hash >> 24,
				       hash >> 16 & 0xff, hash >> 8 & 0xff, hash & 0xff);
	const struct vport_update settings = {
		.dev = dev, .macs = strings_of(task->arena, mac), .ips = strings_new(task->arena)};

	return write_quarantine(task, &settings);
}

int vport_release_addresses(const struct vport_task *task, struct vport_info *vport)
{
	const struct nic nic = {.wanted.id = existing_id(task->pass->here, vport),
				.wanted.uuid = existing_tag(vport, UUID_TAG)};
	const struct vport_task other = {
		.pass = task->pass, .arena = task->arena, .nic = &nic, .vport = vport};
	struct string_list none = {};
	const struct vport_update settings = {.macs = &none, .ips = &none, .shared_ips = &none};

	return write_closed(&other, &settings);
}

/* A guest works without its routes, so they are no reason for a quarantine. Sets *warning if dfwd
 * has refused them. */
static int write_with_routes(const struct vport_task *task, const struct wanted_vport *wanted,
			     const char **warning)
{
	if (wanted->routes.nr > 0) {
		struct vport_update routed = wanted->settings;
		int r;

		routed.ips = strings_new(task->arena);
		strings_extend(task->arena, routed.ips, wanted->settings.ips);
		strings_extend(task->arena, routed.ips, &wanted->routes);
		r = write_and_release(task, &routed, warning);
		if (!is_refusal(r))
			return r;
		*warning = arena_printf(task->arena, "%s; its vport does without its routes",
					failure_text(r));
	}
	return write_and_release(task, &wanted->settings, warning);
}

int vport_task_write(const struct vport_task *task, const struct wanted_vport *wanted)
{
	const char *why = NULL;
	int r;

	if (wanted->fault)
		r = fail(-EINVAL, "%s", wanted->fault);
	else
		r = write_with_routes(task, wanted, &why);
	if (r == 0 && why)
		return fail(-ECANCELED, "%s", why);
	if (!is_refusal(r) || filters_host(&wanted->settings))
		return r;

	why = arena_strdup(task->arena, failure_text(r));
	if (!wanted->fault && wanted->ips_optional) {
		struct vport_update without_ips = wanted->settings;

		without_ips.ips = strings_new(task->arena);
		r = write_and_release(task, &without_ips, &why);
		if (r == 0)
			return fail(-ECANCELED, "%s; its vport does without", why);
		if (!is_refusal(r))
			return r;
	}
	r = write_quarantine(task, &wanted->settings);
	if (r == 0)
		return fail(-EINVAL, "%s; its vport is in quarantine", why);
	return fail(r, "%s; it is not filtered as wanted", why);
}
