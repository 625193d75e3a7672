// SPDX-License-Identifier: GPL-2.0
/* Finds the VMs whose settings are not what one of their owners has said. */
#include "loader/vms/vm_notices.h"
#include "libdfw/model/vports/vm_record.h"
#include "libdfw/store/vports.h"

#define NOTICES_MAX	 1000 /* the vports or VMs that one list looks at */
#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+-_=:/.,"

static const char *quoted_for_shell(struct arena *arena, const char *word)
{
	const char *quoted = "'";

	if (word[0] && !word[strspn(word, PLAIN_CHARACTERS)])
		return word;
	for (; *word; word++) {
		if (*word == '\'')
			quoted = arena_printf(arena, "%s'\\''", quoted);
		else
			quoted = arena_printf(arena, "%s%c", quoted, *word);
	}
	return arena_printf(arena, "%s'", quoted);
}

static const char *option_of(const char *key)
{
	for (size_t i = 0; i < nr_vport_fields; i++)
		if (streq(vport_fields[i].key, key))
			return vport_fields[i].option;
	return "--tag";
}

/* Returns the options of `vport set` that give a setting this value, or that remove it for NULL. */
static const char *as_options(struct arena *arena, const char *key, const char *value)
{
	const char *tag = setting_tag_key(key);
	struct string_list words = {}, options = {};

	if (tag && value)
		*list_push(arena, &words) = arena_printf(arena, "+%s=%s", tag, value);
	else if (tag)
		*list_push(arena, &words) = arena_printf(arena, "-%s", tag);
	else if (value && setting_is_list(key))
		words = list_items(arena, value);
	else
		*list_push(arena, &words) = string_or(value, "");
	list_for_each (word, &words)
		*list_push(arena, &options) = arena_printf(arena, "%s %s", option_of(key),
							   quoted_for_shell(arena, *word));
	return strings_joined(arena, &options, " ");
}

/* Returns the VM's name, or its id if another VM has that name, too. */
static const char *unique_name(struct db *db, struct arena *arena, const struct vm_nic *nic)
{
	const struct vm_nics named = store_nics_named(db, arena, nic->vm);

	list_for_each (other, &named)
		if (!streq(other->vm_id, nic->vm_id))
			return nic->vm_id;
	return nic->vm;
}

/* ---- Overrides ------------------------------------------------------------------------------- */

static const char *describe_override(struct db *db, struct arena *arena,
				     const struct vport_spec *spec,
				     const struct vm_override *override)
{
	const struct vm_nic nic = vm_nic_of_spec(arena, spec);
	const char *tag = setting_tag_key(override->key), *target = unique_name(db, arena, &nic);
	const char *what = tag ? arena_printf(arena, "tag %s", tag) : override->key;

	if (setting_is_nics(override->key) || spec_is_host(spec))
		target = nic.vport;
	return arena_printf(arena,
			    "%s is %s by an operator's command, although %s says %s; `dfwctl vport "
			    "set %s %s` hands it back",
			    what, override->value, spec_follower(spec), override->platforms,
			    quoted_for_shell(arena, target),
			    as_options(arena, override->key, NULL));
}

struct string_map vm_notices_overridden(struct db *db, struct arena *arena)
{
	_cleanup_selection_ struct vport_selection selection = {.limit = NOTICES_MAX};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	_cleanup_dict_ struct string_set told = {};
	LIST_OF(struct vport_spec *) specs = {};
	struct string_map notices = {};

	select_with_overrides(&selection);
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor)) {
		if (!spec_follower(cursor.spec) || cursor.liveness == LIVENESS_ENDED)
			continue;
		arena_on_free(arena, spec_release, cursor.spec);
		*list_push(arena, &specs) = TAKE_PTR(cursor.spec);
	}
	list_for_each (spec, &specs) {
		const struct vm_record record = vm_record_of(arena, *spec);
		const struct vm_overrides overrides = vm_record_overrides(arena, &record);

		list_for_each (override, &overrides) {
			const char *text = describe_override(db, arena, *spec, override);

			if (string_set_add(&told, text))
				*list_push(arena, &notices) = (struct string_entry){
					vm_nic_of_spec(arena, *spec).vm, text};
		}
	}
	return notices;
}

/* ---- Settings that a VM has missed ----------------------------------------------------------- */

struct stored_nic {
	struct vm_nic nic;
	struct vm_record record;
	struct string_map in_force;
	const char *mac;
};

struct stored_nics {
	LIST_OF(struct stored_nic);
};

static struct stored_nics read_nics_of_vm(struct arena *arena, struct vport_cursor stored,
					  const char *vm_id)
{
	_cleanup_cursor_ struct vport_cursor cursor = stored;
	struct stored_nics nics = {};

	while (vport_cursor_next(&cursor)) {
		struct stored_nic one = {.nic = vm_nic_of_spec(arena, cursor.spec),
					 .record = vm_record_of(arena, cursor.spec)};
		const struct string_list macs =
			list_items(arena, string_map_get(&one.record.platform, "macs"));

		one.in_force = vm_record_in_force(arena, &one.record, spec_follower(cursor.spec));
		if (macs.nr)
			one.mac = macs.items[0];
		if (streq(one.nic.vm_id, vm_id) && !spec_is_host(cursor.spec))
			*list_push(arena, &nics) = one;
	}
	return nics;
}

/* Returns the NIC that has taken the place of a former one, or NULL. */
static const struct stored_nic *find_successor(const struct stored_nics *present,
					       const struct stored_nic *former)
{
	list_for_each (nic, present)
		if (streq(nic->mac, former->mac))
			return nic;
	list_for_each (nic, present)
		if (streq(nic->nic.id, former->nic.id))
			return nic;
	return NULL;
}

static void add_lacking(struct arena *arena, struct string_map *missed,
			const struct string_map *settings, const struct stored_nic *nic)
{
	list_for_each (setting, settings)
		if (!vm_record_get(&nic->record, setting->key) &&
		    !streq(string_map_get(&nic->in_force, setting->key), setting->value))
			settings_put(arena, missed, setting->key, setting->value);
}

/* Whether an operator has changed the VM since the former vport went. Whoever describes a new VM by
 * hand under an old name misses nothing. */
static bool is_superseded(const struct stored_nic *former, const struct stored_nic *newest,
			  bool is_same_vm)
{
	if (is_same_vm)
		return newest->record.version > former->record.version;
	return begins_with(newest->nic.vm_id, VM_MANUAL) && vm_record_is_used(&newest->record);
}

static bool has_newer_version(const struct stored_nics *nics, const struct stored_nic *nic)
{
	list_for_each (other, nics)
		if (other->record.since == nic->record.since &&
		    other->record.version > nic->record.version)
			return true;
	return false;
}

/* Returns a sentence on what the present NICs lack of the former ones' settings, or NULL. */
static const char *describe_missed(struct arena *arena, const struct stored_nics *present,
				   const struct stored_nics *formers, const char *name)
{
	const struct stored_nic *newest = present->items;
	const char *why = "it has the id of an earlier VM, but another MAC, and so";
	struct string_list options = {};
	struct string_map missed = {};

	list_for_each (nic, present)
		if (nic->record.version > newest->record.version)
			newest = nic;
	list_for_each (former, formers) {
		const struct stored_nic *successor = find_successor(present, former);
		const bool has_mac = successor && streq(successor->mac, former->mac);
		const bool is_same_vm = has_mac || (former->record.since &&
						    former->record.since == newest->record.since);
		const size_t nr_before = missed.nr;

		if (is_superseded(former, newest, is_same_vm) || has_newer_version(formers, former))
			continue;
		add_lacking(arena, &missed, &former->record.vm, newest);
		if (successor || !is_same_vm)
			add_lacking(arena, &missed, &former->record.nic,
				    successor ? successor : newest);
		if (is_same_vm && missed.nr > nr_before)
			why = has_mac ? "it has returned, but"
				      : "a NIC of it has a new MAC, and so";
	}
	list_for_each (setting, &missed)
		*list_push(arena, &options) = as_options(arena, setting->key, setting->value);
	if (!options.nr)
		return NULL;
	return arena_printf(arena,
			    "%s has not got `%.600s`; give that by `dfwctl vport set %s`, or run "
			    "`dfwctl vm forget %s`",
			    why, strings_joined(arena, &options, " "), name, name);
}

struct string_map vm_notices_missed(struct db *db, struct arena *arena)
{
	const struct string_list ids = store_reused_ids(db, arena, NOTICES_MAX);
	struct string_map notices = {};

	list_for_each (id, &ids) {
		_cleanup_selection_ struct vport_selection selection = {};
		_cleanup_arena_ struct arena scratch = {};
		struct stored_nics present, formers;
		const struct vm_nic *first;
		const char *text;

		select_by_vm(&selection, *id);
		present = read_nics_of_vm(&scratch, store_select_vports(db, &selection), *id);
		if (!present.nr)
			continue;
		first = &present.items[0].nic;
		formers = read_nics_of_vm(&scratch, store_former_vports(db, *id), *id);
		text = describe_missed(
			&scratch, &present, &formers,
			quoted_for_shell(&scratch, unique_name(db, &scratch, first)));
		if (text)
			*list_push(arena, &notices) = (struct string_entry){
				arena_strdup(arena, first->vm), arena_strdup(arena, text)};
	}
	return notices;
}
