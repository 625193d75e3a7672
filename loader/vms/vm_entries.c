// SPDX-License-Identifier: GPL-2.0
/* Changes the records of VMs as a list of vports says. */
#include "loader/vms/vm_entries.h"
#include "loader/outside/arrivals.h"
#include "loader/state/vports.h"
#include "libdfw/store/vm_facts.h"
#include "loader/vms/originals.h"
#include "policy/followed.h"

/* A VM that has an entry in the list. */
struct listed_vm {
	struct vm_vports vports; /* those that it has on this host */
	struct vm_record before, next;
	uint32_t last_version;
	bool has_nics_elsewhere;
	const struct vm_entry *describer;
	struct string_map changes; /* those that the describer makes */
};

void vm_entries_free(struct vm_entries *entries)
{
	list_for_each (entry, entries)
		spec_free(entry->spec);
	dict_clear(&entries->vms);
	arena_free(&entries->arena);
}

static const struct vport_spec *present_spec(const struct vm_entries *entries,
					     const struct vm_entry *entry)
{
	const struct vport *vport = vports_find_described(entries->editor->vports, entry->spec);

	return vport ? vport->spec : NULL;
}

static const char *id_of(struct vm_entries *entries, const struct vport_spec *spec)
{
	return vm_nic_of_spec(&entries->arena, spec).vm_id;
}

/* Returns those settings of an entry or a vport that a VM can have, without the defaults. */
static struct string_map vms_settings(struct arena *arena, const struct string_map *settings)
{
	struct string_map kept = {};

	list_for_each (setting, settings)
		if (setting_is_vms(setting->key))
			*list_push(arena, &kept) = *setting;
	if (streq(string_map_get(&kept, "profile"), DEFAULT_PROFILE))
		settings_put(arena, &kept, "profile", NULL);
	return kept;
}

static struct string_map given_settings(struct arena *arena, const struct vm_entry *entry)
{
	const struct string_map settings = settings_read(arena, entry->json);

	return vms_settings(arena, &settings);
}

/* Returns the changes, in the form of vm_record_changes(), that turn `from` into `to`. */
static struct string_map differences(struct arena *arena, const struct string_map *from,
				     const struct string_map *to)
{
	struct string_map changes = {};

	list_for_each (setting, from)
		if (!string_map_get(to, setting->key))
			list_push(arena, &changes)->key = setting->key;
	list_for_each (setting, to)
		if (!streq(string_map_get(from, setting->key), setting->value))
			*list_push(arena, &changes) = *setting;
	return changes;
}

/* ---- The VMs --------------------------------------------------------------------------------- */

static bool is_replaced(const struct vm_entries *entries, const struct vport *vport)
{
	if (!vport->returned)
		return false;
	list_for_each (entry, entries)
		if (streq(entry->spec->name, vport->spec->name))
			return !present_spec(entries, entry);
	return false;
}

/* Returns the VM's vports on this host, without those that the list replaces. */
static struct vm_vports staying_vports(struct vm_entries *entries, const char *id)
{
	const struct vm_vports all = vm_vports_of(entries->editor, &entries->arena, id, NULL);
	struct vm_vports staying = {};

	list_for_each (vport, &all)
		if (!is_replaced(entries, *vport))
			*list_push(&entries->arena, &staying) = *vport;
	return staying;
}

static struct listed_vm *find_vm(struct vm_entries *entries, const struct vm_entry *entry)
{
	const char *id = id_of(entries, entry->spec);
	struct listed_vm *vm = dict_get(&entries->vms, id);
	struct vm_heritage heritage;

	if (!vm) {
		vm = arena_new(&entries->arena, struct listed_vm, 1);
		dict_put(&entries->vms, id, vm);
		vm->vports = staying_vports(entries, id);
		vm->before = vm_record_of_vports(&entries->arena, &vm->vports);
		vm->last_version = vm_facts_last_since(entries->editor->instance->db, id);
	}
	if (vm->vports.nr || vm_record_is_used(&vm->before))
		return vm;
	heritage = vm_find_heritage(entries->editor, &entries->arena, entry->spec, NULL);
	vm_record_join(&entries->arena, &vm->before, &heritage.record);
	vm->last_version = heritage.last_version;
	vm->has_nics_elsewhere = heritage.has_other_nics;
	return vm;
}

static bool has_name_of_vm(struct arena *arena, const struct vm_entry *entry)
{
	return streq(vm_nic_of_spec(arena, entry->spec).vm, entry->spec->name);
}

static bool describes_vm(struct vm_entries *entries, const struct vm_entry *entry)
{
	const struct listed_vm *vm = entry->vm;
	const char *name = entry->spec->name;
	const bool names_no_vm = !json_string_length(json_object_get(entry->json, "vm"));
	const bool gives_settings = given_settings(&entries->arena, entry).nr > 0;
	const bool is_whole_vm = has_name_of_vm(&entries->arena, entry) && names_no_vm;
	bool is_alone = !vm->has_nics_elsewhere;

	list_for_each (vport, &vm->vports)
		is_alone &= streq((*vport)->spec->name, name);
	if (streq(vm->before.described_by, name))
		return true;
	if (is_alone)
		return is_whole_vm || gives_settings;
	if (vm->before.described_by || !has_name_of_vm(&entries->arena, entry))
		return false;
	return is_whole_vm || gives_settings;
}

/* Only what differs from the present vport is changed, so that a saved list changes nothing. */
static void describe_vm(struct vm_entries *entries, const struct vm_entry *entry)
{
	const struct vport_spec *present = present_spec(entries, entry);
	struct arena *arena = &entries->arena;
	const struct string_map given = given_settings(arena, entry);
	struct listed_vm *vm = entry->vm;
	struct string_map now = vm->before.vm;
	struct vm_record record = {};

	if (present && streq(id_of(entries, present), id_of(entries, entry->spec))) {
		record = vm_record_of(arena, present);
		now = vm_record_in_force(arena, &record, spec_follower(present));
	}
	now = vms_settings(arena, &now);
	vm->describer = entry;
	vm->changes = differences(arena, &now, &given);
	/* The platform's settings are not the list's to remove. */
	for (size_t i = vm->changes.nr; i > 0; i--) {
		const struct string_entry change = vm->changes.items[i - 1];

		if (!change.value && vm_record_beneath(&record, change.key) &&
		    !vm_record_get(&record, change.key) && !record.converted)
			settings_put(arena, &vm->changes, change.key, NULL);
	}
	if (!vm->changes.nr)
		return;
	vm_record_change(arena, &vm->next, &vm->changes, true);
	vm_record_advance(&vm->next, vm->last_version);
	if (!has_name_of_vm(arena, entry))
		vm->next.described_by = arena_strdup(arena, entry->spec->name);
}

/* A host's own vport is no VM, and a new one of a follower is that follower's to describe. */
static bool has_vm(const struct vm_entries *entries, const struct vm_entry *entry)
{
	const struct vport_spec *present = present_spec(entries, entry);

	if (spec_follower(entry->spec))
		return present && spec_follower(present);
	return !spec_is_host(entry->spec);
}

void vm_entries_plan(struct vm_entries *entries)
{
	list_for_each (entry, entries)
		if (has_vm(entries, entry))
			entry->vm = find_vm(entries, entry);
	dict_for_each (vm, &entries->vms)
		vm_record_join(&entries->arena, &vm->next, &vm->before);
	list_for_each (entry, entries)
		if (entry->vm && has_name_of_vm(&entries->arena, entry) && !entry->vm->describer &&
		    describes_vm(entries, entry))
			describe_vm(entries, entry);
	list_for_each (entry, entries)
		if (entry->vm && !entry->vm->describer && describes_vm(entries, entry))
			describe_vm(entries, entry);
}

/* ---- The NICs -------------------------------------------------------------------------------- */

/* What all NICs have had for themselves first becomes the VM's, and then changes with it. */
static void join_vm(struct arena *arena, struct vm_record *record, const struct listed_vm *vm)
{
	vm_record_join(arena, record, &vm->before);
	vm_record_join(arena, record, &vm->next);
}

/* Leaves to the NIC exactly what its entry says beyond its VM and its platform. */
static void describe_nic(struct arena *arena, const struct vm_entry *entry,
			 struct vm_record *record)
{
	const struct string_map own = vms_settings(arena, &record->nic);
	struct string_map given = given_settings(arena, entry), changes;

	settings_put(arena, &given, "profile", NULL);
	if (json_string_length(json_object_get(entry->json, "profile")))
		settings_put(arena, &given, "profile", entry->spec->profile);
	for (size_t i = given.nr; i > 0; i--) {
		const struct string_entry setting = given.items[i - 1];

		if (!vm_record_get(record, setting.key) &&
		    streq(vm_record_beneath(record, setting.key), setting.value))
			settings_put(arena, &given, setting.key, NULL);
	}
	if (!string_map_get(&given, "profile"))
		settings_put(arena, &record->nic, "profile", NULL);
	changes = differences(arena, &own, &given);
	vm_record_change(arena, record, &changes, false);
}

/* Returns the record with which an entry's vport begins. */
static struct vm_record begin_record(struct vm_entries *entries, const struct vm_entry *entry)
{
	const struct vport_spec *present = present_spec(entries, entry);
	struct arena *arena = &entries->arena;
	struct listed_vm *vm = entry->vm;
	struct vm_record record = vm_record_of(arena, present ? present : entry->spec);
	const bool stays = present && streq(id_of(entries, present), id_of(entries, entry->spec));

	if (present) {
		_cleanup_json_ json_t *json = must_have(spec_to_json(entry->spec));

		vm_record_change_nic(arena, &record, present, entry->spec, json);
	}
	if (!stays) {
		record = (struct vm_record){.platform = record.platform};
		if (!vm->next.version && vm_record_is_used(&vm->next))
			vm_record_advance(&vm->next, vm->last_version);
	}
	if (!stays || vm->changes.nr)
		join_vm(arena, &record, vm);
	return record;
}

int vm_entries_derive(struct vm_entries *entries, struct vm_entry *entry)
{
	const struct vport_spec *present = present_spec(entries, entry);
	const struct listed_vm *vm = entry->vm;
	struct arena *arena = &entries->arena;
	struct vm_record record;
	int r;

	if (!vm) {
		record = vm_record_of(arena, entry->spec);
		record.converted = spec_follower(entry->spec);
	} else if (vm->describer == entry) {
		record = begin_record(entries, entry);
		vm_record_change(arena, &record, &vm->changes, true);
	} else {
		record = begin_record(entries, entry);
		describe_nic(arena, entry, &record);
	}
	r = vm_record_derive(&record, NULL, DERIVE_ALL, entry->spec);
	if (r == 0 && present)
		r = vm_record_put_origin(entry->spec, vm_origin_of(arena, present));
	if (r == 0 && present)
		r = vm_record_put_original(entry->spec, vm_original_of(arena, present));
	else if (r == 0 && vm)
		r = original_find(entries->editor, entry->spec, NULL,
				  vm->vports.nr || vm->changes.nr);
	if (r == 0)
		r = arrival_derive(entries->editor, entry->spec, NULL);
	if (r == 0 && present && !(vm && vm->changes.nr) &&
	    spec_has_settings_of(entry->spec, present) &&
	    streq(id_of(entries, present), id_of(entries, entry->spec)))
		spec_take_record(entry->spec, present);
	return r;
}

struct vm_vports vm_entries_unlisted(struct vm_entries *entries)
{
	_cleanup_dict_ struct string_set listed = {};
	struct vm_vports unlisted = {};

	list_for_each (entry, entries)
		string_set_add(&listed, json_text(entry->json, "name"));
	dict_for_each (vm, &entries->vms)
		list_for_each (vport, &vm->vports)
			if (vm->changes.nr && !dict_has(&listed, (*vport)->spec->name))
				*list_push(&entries->arena, &unlisted) = *vport;
	return unlisted;
}

int vm_entries_derive_unlisted(struct vm_entries *entries, struct vport_spec *spec)
{
	struct vm_record record = vm_record_of(&entries->arena, spec);

	join_vm(&entries->arena, &record, dict_get(&entries->vms, id_of(entries, spec)));
	return vm_record_derive(&record, NULL, DERIVE_ALL, spec);
}

bool vm_entries_keep_nic(const struct vport_spec *old, const struct vport_spec *spec)
{
	_cleanup_json_ json_t *before = must_have(spec_to_json(old));
	_cleanup_json_ json_t *after = must_have(spec_to_json(spec));

	for (size_t i = 0; i < nr_vport_fields; i++) {
		const char *key = vport_fields[i].key;

		if (vport_fields[i].kind && !setting_is_vms(key) &&
		    !json_equal(json_object_get(before, key), json_object_get(after, key)))
			return false;
	}
	return true;
}

int vm_entry_read_tags(struct given_tags *given, const struct vports *vports, const char *name,
		       const json_t **json)
{
	const struct vport *vport = vports_find(vports, string_or(name, ""));
	struct policy_vport present = {};

	/* A saved list may have a follower's vport, with its platform's tags. */
	if (json_text(json_object_get(*json, "tags"), FOLLOW_TAG))
		return 0;
	if (vport)
		present = vport_of_spec(vport->spec);
	return given_tags_read(given, &present, json);
}
