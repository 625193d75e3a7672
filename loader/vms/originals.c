// SPDX-License-Identifier: GPL-2.0
/* Lends a doubtful guest, or a copy in a rehearsal, the settings of its original. */
#include "loader/vms/originals.h"
#include "common/base/addr.h"
#include "common/base/word_list.h"
#include "libdfw/store/vm_facts.h"
#include "libdfw/store/vports.h"
#include "loader/vms/known_vms.h"
#include "loader/vms/vm_records.h"
#include "policy/followed.h"
#include "policy/identity_tags.h"
#include "policy/language/model.h"

static constexpr size_t ORIGINALS_MAX = 8;
static constexpr size_t DOUBTFUL_LISTED_MAX = 1000;

/* These settings place a NIC in production, which a rehearsal must stay out of. */
#define NEVER_REHEARSED "macs networks share mode"

struct borrower {
	const struct vport_editor *editor;
	struct arena *arena;
	struct recorded_nic nic;
	struct vm_original original;
	bool has_addresses_to_claim; /* an original has the right to an address */
};

static struct borrower borrower_of(const struct vport_editor *editor, struct arena *arena,
				   const struct vport_spec *spec)
{
	return (struct borrower){editor, arena, recorded_nic_of(arena, spec), .original = {}};
}

/* ---- Borrowing ------------------------------------------------------------------------------- */

static bool may_borrow(const struct borrower *guest, const struct string_entry *setting)
{
	const char *tag = setting_tag_key(setting->key);

	if (tag)
		return !begins_with(tag, OWN_PREFIX);
	if (guest->original.has_rights)
		return !word_listed(NEVER_REHEARSED, setting->key);
	return streq(setting->key, "mode") && streq(setting->value, MODE_ENFORCE);
}

/* One tag cannot have the denials of two values, so a doubtful guest with two is closed. */
static void borrow_setting(struct borrower *guest, const char *key, const char *value)
{
	const char *platforms = string_map_get(&guest->nic.record.platform, key);
	struct vm_original *original = &guest->original;
	const char *present = string_or(string_map_get(&original->settings, key), platforms);

	if (setting_is_list(key))
		value = list_changed(guest->arena, platforms, value);
	else if (!original->has_rights && present && !streq(present, value))
		original->conflicts |= !vm_record_get(&guest->nic.record, key);
	settings_put(guest->arena, &original->settings, key, value);
}

/* A copy in a rehearsal has no record, so it may take the addresses that its original holds. */
static void allow_held(struct arena *arena, struct vm_record *record)
{
	struct string_list allowed = list_items(arena, string_map_get(&record->vm, "allowed_ips"));
	struct dfw_addr address;

	list_for_each (held, &record->held)
		if (allowed.nr < DFW_VPORT_ADDRESSES && vm_held_address(held->key, &address) == 0)
			string_list_add(arena, &allowed,
					addr_format(&address, arena_alloc(arena, ADDR_TEXT_LEN)));
	if (allowed.nr)
		settings_put(arena, &record->vm, "allowed_ips",
			     strings_joined(arena, &allowed, ","));
}

static void borrow_from(struct borrower *guest, const struct facts *facts)
{
	struct arena *arena = guest->arena;
	const struct string_map ids = facts_below(arena, facts, FACT_BOUND_ID);
	const char *key = known_vm_nic_key(arena, facts, &guest->nic.keys, guest->nic.nic.id);
	struct vm_record record = vm_record_of_facts(arena, facts, key);

	list_for_each (id, &ids)
		string_list_add(arena, &guest->original.vms, id->key);
	guest->original.name = string_or(guest->original.name, ids.items[0].value);
	list_for_each (setting, &record.nic)
		settings_put(arena, &record.vm, setting->key, setting->value);
	guest->has_addresses_to_claim |= record.held.nr || vm_record_get(&record, "allowed_ips");
	allow_held(arena, &record);
	list_for_each (setting, &record.vm)
		if (may_borrow(guest, setting))
			borrow_setting(guest, setting->key, setting->value);
}

/* A quarantine of the guest's own id covers it anyway. */
static void borrow_quarantine(struct borrower *guest)
{
	struct vm_original *original = &guest->original;
	const char *nic = original->has_rights ? guest->nic.nic.id : nullptr;

	list_for_each (vm_id, &original->vms)
		if (!streq(*vm_id, guest->nic.nic.vm_id))
			original->quarantined |=
				known_vm_is_quarantined(guest->editor, *vm_id, nic);
}

/* A record that this host has yet to hear of leaves the guest what it has borrowed before. */
static void borrow_all(struct borrower *guest)
{
	const struct vm_original *before = guest->nic.record.original;
	struct vm_original *original = &guest->original;
	bool lacks_record = false;

	list_for_each (id, &original->records) {
		const struct facts facts =
			saved_facts(guest->editor->instance->db, guest->arena, *id);

		if (facts_below(guest->arena, &facts, FACT_BOUND_ID).nr)
			borrow_from(guest, &facts);
		else
			lacks_record = true;
	}
	if (before && (lacks_record || !original->name))
		original->name = before->name;
	if (before && lacks_record) {
		original->conflicts |= before->conflicts;
		list_for_each (setting, &before->settings)
			borrow_setting(guest, setting->key, setting->value);
	}
	original->name = string_or(original->name, guest->nic.nic.vm);
	borrow_quarantine(guest);
}

/* Whether the guest would escape or miss anything without its original. */
static bool has_anything_to_keep(const struct borrower *guest)
{
	const struct vm_record *own = &guest->nic.record;

	list_for_each (setting, &guest->original.settings)
		if (!vm_record_get(own, setting->key) &&
		    !streq(string_map_get(&own->platform, setting->key), setting->value))
			return true;
	return guest->original.quarantined || guest->has_addresses_to_claim;
}

static int put_doubt(struct borrower *guest, struct vport_spec *spec)
{
	borrow_all(guest);
	if (!has_anything_to_keep(guest))
		return vm_record_put_original(spec, nullptr);
	return vm_record_put_original(spec, &guest->original);
}

/* ---- Rehearsals ------------------------------------------------------------------------------ */

static int put_rehearsal(struct borrower *guest, struct vport_spec *spec)
{
	const struct identity identity = identity_of_spec(guest->arena, spec);
	const struct known_vms known = known_vms_find(guest->editor, guest->arena, &identity);
	struct vm_original *original = &guest->original;
	const struct known_vm *best = known.items;

	list_for_each (vm, &known)
		if (vm->verdict > best->verdict)
			best = vm;
	original->is_copy = true;
	original->has_rights = !best || !identity.owners || best->verdict == IDENTITY_SAME;
	*list_push(guest->arena, &original->vms) = identity.id;
	if (best)
		*list_push(guest->arena, &original->records) = best->record;
	borrow_all(guest);
	return vm_record_put_original(spec, original);
}

/* ---- Doubts ---------------------------------------------------------------------------------- */

static void suspect_records(struct borrower *guest, const struct string_list *records)
{
	list_for_each (id, records)
		if (**id && guest->original.records.nr < ORIGINALS_MAX)
			string_list_add(guest->arena, &guest->original.records, *id);
}

static void keep_doubt(struct borrower *guest, const struct vm_original *doubt)
{
	suspect_records(guest, &doubt->records);
	list_for_each (vm_id, &doubt->vms)
		string_list_add(guest->arena, &guest->original.vms, *vm_id);
	guest->original.is_copy |= doubt->is_copy;
}

/* The guest's vports include the one that this NIC takes over. */
static void keep_doubts_of_vports(struct borrower *guest, const struct identity *identity)
{
	const struct vm_vports vports =
		vm_vports_of(guest->editor, guest->arena, guest->nic.nic.vm_id, nullptr);

	list_for_each (vport, &vports) {
		const struct vm_original *doubt = vm_original_of(guest->arena, (*vport)->spec);
		const struct identity before = identity_of_spec(guest->arena, (*vport)->spec);

		if (doubt &&
		    identity_judge(&before, PRESENCE_DEFINED, identity) != IDENTITY_STRANGER)
			keep_doubt(guest, doubt);
	}
}

/* Of the records with one id, the latest has what the operator has said last. A copy that is itself
 * in doubt is nobody's original. */
static void suspect_known(struct borrower *guest, const struct known_vms *known, bool is_described)
{
	_cleanup_dict_ struct string_set ids = {};

	list_for_each (vm, known) {
		const bool is_held =
			known_vm_is_quarantined(guest->editor, vm->identity.id, nullptr);
		const bool is_own = streq(vm->identity.id, guest->nic.nic.vm_id);

		if ((is_described && !is_held) || (!is_own && facts_doubt(&vm->facts)))
			continue;
		if (!string_set_add(&ids, vm->identity.id) ||
		    guest->original.records.nr == ORIGINALS_MAX)
			continue;
		string_list_add(guest->arena, &guest->original.records, vm->record);
		guest->original.is_copy |= vm->verdict == IDENTITY_COPY;
	}
}

/* Nothing but its name is left of a quarantined VM that has neither a record nor a live host. */
static void suspect_namesakes(struct borrower *guest)
{
	struct db *db = guest->editor->instance->db;
	struct arena *arena = guest->arena;

	list_for_each (one, &guest->editor->quarantines.list) {
		const char *key = arena_printf(arena, INDEX_VM_ID "%s", one->vm_id);

		if (one->ended || !one->by_name || !vm_is_called(guest->nic.nic.vm, one->vm) ||
		    quarantine_covers(one, &guest->nic.nic))
			continue;
		if (!saved_facts_find(db, arena, key, 1).nr &&
		    !store_nics_named(db, arena, one->vm_id).nr)
			string_list_add(arena, &guest->original.vms, one->vm_id);
	}
}

static const struct known_vm *find_own_record(const struct borrower *guest,
					      const struct known_vms *known)
{
	list_for_each (vm, known)
		if (vm->verdict == IDENTITY_SAME && streq(vm->identity.id, guest->nic.nic.vm_id))
			return vm;
	return nullptr;
}

int original_find(const struct vport_editor *editor, struct vport_spec *spec,
		  const struct platform_write *platform, bool is_described)
{
	_cleanup_arena_ struct arena arena = {};
	const struct known_vm *own;
	struct identity identity;
	struct borrower guest;
	struct known_vms known;

	if (!spec_has_vm_facts(spec))
		return 0;
	guest = borrower_of(editor, &arena, spec);
	if (spec_is_rehearsed(spec))
		return put_rehearsal(&guest, spec);
	identity = known_vms_guest(&arena, spec, platform);
	known = known_vms_find(editor, &arena, &identity);
	own = find_own_record(&guest, &known);
	if (own) {
		const struct string_list doubts = list_items(&arena, facts_doubt(&own->facts));

		suspect_records(&guest, &doubts);
	} else {
		keep_doubts_of_vports(&guest, &identity);
		suspect_known(&guest, &known, is_described);
		if (identity.macs.nr && !known.nr)
			suspect_namesakes(&guest);
	}
	return put_doubt(&guest, spec);
}

bool original_may_change(const struct vport_spec *spec)
{
	return json_object_get(spec->record, "original") || spec_is_rehearsed(spec) ||
	       tags_get(spec->tags, spec->nr_tags, DOUBT_TAG);
}

bool original_is_among(const struct vport_spec *spec, const struct string_set *vm_ids)
{
	_cleanup_arena_ struct arena arena = {};
	const struct vm_original *original = vm_original_of(&arena, spec);

	/* Its original may get its first record. */
	if (!original || !original->records.nr)
		return true;
	list_for_each (vm_id, &original->vms)
		if (dict_has(vm_ids, *vm_id))
			return true;
	return false;
}

int original_renew(const struct vport_editor *editor, struct vport_spec *spec)
{
	_cleanup_arena_ struct arena arena = {};
	struct borrower guest = borrower_of(editor, &arena, spec);
	const struct vm_original *doubt = guest.nic.record.original;
	struct vm_facts own;

	if (spec_is_rehearsed(spec))
		return put_rehearsal(&guest, spec);
	/* A host of release 0.9 passes the tags on, but not the layer. */
	if (!doubt)
		return original_find(editor, spec, nullptr, false);
	own = vm_facts_of(editor->instance->db, &arena, &guest.nic);
	if (own.ids.nr && !facts_doubt(&own.facts))
		return vm_record_put_original(spec, nullptr);
	keep_doubt(&guest, doubt);
	return put_doubt(&guest, spec);
}

/* ---- Status ---------------------------------------------------------------------------------- */

static const char *describe_doubt(struct arena *arena, const struct vm_nic *nic,
				  const struct vm_original *original)
{
	const char *what = original->is_copy ? "is a copy of" : "may be";
	const char *effect = "has that VM's denials and none of its rights";

	if (original->quarantined)
		effect = "shares that VM's quarantine";
	else if (original->conflicts)
		effect = "is closed, since their tags differ";
	return arena_printf(
		arena,
		"it %s %s (%s), so it %s; run `dfwctl vm settle --same %s` if it is that "
		"VM, or else `dfwctl vm settle --new %s`; --all takes every such VM",
		what, original->name, strings_joined(arena, &original->vms, ", "), effect,
		nic->vm_id, nic->vm_id);
}

/* A replica that is only defined, for the day when it is needed, is no problem. */
static bool is_idle_copy(const struct vport_cursor *cursor, const struct vm_original *original)
{
	if (!original->is_copy)
		return false;
	return cursor->spec->vm_stopped || cursor->liveness <= LIVENESS_VM_STOPPED;
}

/* Its follower closes a duplicate, and a copy for a rehearsal that is beside production. */
static const char *describe_closed_copy(struct arena *arena, const struct vport_cursor *cursor)
{
	const struct vport_spec *spec = cursor->spec;

	if (!streq(spec_quarantine_tag(spec), FOLLOW_FAULT))
		return nullptr;
	return arena_printf(arena,
			    "vport %s is a copy that could disturb its original, and is closed: "
			    "stop it, or give it a bridge that the follower's rehearsal= names",
			    spec->name);
}

struct string_map originals_doubtful(struct db *db, struct arena *arena)
{
	_cleanup_selection_ struct vport_selection selection = {.only_own = true};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	_cleanup_dict_ struct string_set told = {};
	struct string_map notices = {};

	select_by_tag_key(&selection, DOUBT_TAG);
	select_by_tag(&selection, POLICY_QUARANTINE "=" FOLLOW_FAULT);
	cursor = store_select_vports(db, &selection);
	while (notices.nr < DOUBTFUL_LISTED_MAX && vport_cursor_next(&cursor)) {
		const struct vm_original *original = vm_original_of(arena, cursor.spec);
		const struct vm_nic nic = vm_nic_of_spec(arena, cursor.spec);
		const char *text;

		if (!original || cursor.spec->arriving || cursor.liveness == LIVENESS_ENDED ||
		    is_idle_copy(&cursor, original))
			continue;
		if (spec_is_rehearsed(cursor.spec))
			text = describe_closed_copy(arena, &cursor);
		else
			text = describe_doubt(arena, &nic, original);
		if (text && string_set_add(&told, nic.vm_id))
			*list_push(arena, &notices) = (struct string_entry){nic.vm, text};
	}
	return notices;
}
