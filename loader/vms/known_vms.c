// SPDX-License-Identifier: GPL-2.0
/* Looks a guest's id, UUID and MACs up in the inventory, and has each record judged. */
#include "loader/vms/known_vms.h"
#include "libdfw/store/vm_facts.h"
#include "libdfw/store/vports.h"
#include "loader/state/vports.h"
#include "policy/identity_tags.h"

struct identity known_vms_guest(struct arena *arena, const struct vport_spec *spec,
				const struct platform_write *platform)
{
	struct identity guest = identity_of_spec(arena, spec);

	if (!platform)
		return guest;
	guest.id_lasts = platform->has_lasting_id;
	list_for_each (mac, &platform->macs)
		string_list_add(arena, &guest.macs, *mac);
	return guest;
}

static enum presence presence_of_vport(const struct vport_editor *editor,
				       const struct vport_cursor *cursor)
{
	const struct remote_vport *remote;

	if (!cursor->host)
		return cursor->spec->released ? PRESENCE_GONE : PRESENCE_DEFINED;
	remote = remote_vports_find(&editor->realised->remote, cursor->spec->uuid);
	if (!remote || remote->revoked || remote->liveness == LIVENESS_ENDED)
		return PRESENCE_GONE;
	return remote->lost ? PRESENCE_LOST : PRESENCE_DEFINED;
}

enum presence known_vm_presence(const struct vport_editor *editor, const struct facts *facts)
{
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	_cleanup_arena_ struct arena arena = {};
	const struct string_map ids = facts_below(&arena, facts, FACT_BOUND_ID);
	enum presence presence = PRESENCE_GONE;

	list_for_each (id, &ids)
		select_by_vm(&selection, id->key);
	cursor = store_select_vports(editor->instance->db, &selection);
	while (vport_cursor_next(&cursor)) {
		const struct recorded_nic nic = recorded_nic_of(&arena, cursor.spec);

		if (vm_facts_have_nic(&arena, facts, &nic))
			presence = MAX(presence, presence_of_vport(editor, &cursor));
	}
	return presence;
}

static void add_records(struct db *db, struct arena *arena, struct string_list *records,
			const char *index, const char *value)
{
	struct string_list found = {};

	if (value)
		found = saved_facts_find(db, arena, arena_printf(arena, "%s%s", index, value),
					 VM_RECORDS_MAX);
	list_for_each (record, &found)
		string_list_add(arena, records, *record);
}

static int latest_first(const void *left, const void *right)
{
	const struct known_vm *a = left, *b = right;

	return COMPARE(b->version, a->version);
}

struct known_vms known_vms_find(const struct vport_editor *editor, struct arena *arena,
				const struct identity *guest)
{
	struct db *db = editor->instance->db;
	struct string_list records = {};
	struct known_vms found = {};

	add_records(db, arena, &records, INDEX_VM_ID, guest->id);
	add_records(db, arena, &records, INDEX_VM_UUID, guest->uuid);
	list_for_each (mac, &guest->macs)
		add_records(db, arena, &records, INDEX_VM_MAC, *mac);
	list_for_each (record, &records) {
		struct known_vm vm = {.record = *record, .facts = saved_facts(db, arena, *record)};

		vm.identity = identity_of_facts(arena, &vm.facts, guest->id);
		if (!vm.identity.id)
			continue;
		vm.version = vm_record_of_facts(arena, &vm.facts, nullptr).version;
		vm.presence = known_vm_presence(editor, &vm.facts);
		vm.verdict = identity_judge(&vm.identity, vm.presence, guest);
		if (vm.verdict != IDENTITY_STRANGER)
			*list_push(arena, &found) = vm;
	}
	list_sort(&found, latest_first);
	return found;
}

bool known_vm_is_quarantined(const struct vport_editor *editor, const char *vm_id, const char *nic)
{
	list_for_each (one, &editor->quarantines.list)
		if (!one->ended && streq(one->vm_id, vm_id) &&
		    (!nic || !one->nic || streq(one->nic, nic)))
			return true;
	return false;
}

const char *known_vm_nic_key(struct arena *arena, const struct facts *facts,
			     const struct string_list *keys, const char *nic_id)
{
	const struct string_map bound = facts_below(arena, facts, FACT_BOUND_NIC);
	const char *key = nic_key_bound(facts, keys);

	list_for_each (nic, &bound)
		if (!key && streq(nic->value, nic_id))
			key = nic->key;
	return key;
}
