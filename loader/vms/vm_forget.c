// SPDX-License-Identifier: GPL-2.0
/* Deletes the records of VMs that are gone, which nothing else does. */
#include "loader/vms/vm_forget.h"
#include "libdfw/store/vm_facts.h"
#include "libdfw/store/vports.h"
#include "loader/realise/save.h"
#include "loader/state/vports.h"
#include "loader/vms/known_vms.h"
#include "loader/vms/vm_settle.h"

static struct string_list ids_by_name(struct db *db, struct arena *arena, const char *name)
{
	const struct string_list records = saved_facts_find(
		db, arena, arena_printf(arena, INDEX_VM_NAME "%s", name), INVENTORY_RECORDS_MAX);
	struct string_list ids = {};

	list_for_each (record, &records) {
		const struct facts facts = saved_facts(db, arena, *record);
		const struct string_map bound = facts_below(arena, &facts, FACT_BOUND_ID);

		list_for_each (id, &bound) {
			if (!streq(id->value, name))
				continue;
			string_list_add(arena, &ids, id->key);
			break;
		}
	}
	return ids;
}

/* The name of a present VM means its id. Otherwise the name is that of a former one. */
static int find_id(struct db *db, struct arena *arena, const char *name, const char **id)
{
	const struct vm_nics known = store_nics_named(db, arena, name);
	struct string_list ids = {};
	struct vm_selection vm;
	const int r = vm_select(arena, &known, name, false, &vm);

	if (r < 0)
		return r;
	*id = vm.nics.nr ? vm.nics.items[0].vm_id : name;
	if (!vm.nics.nr)
		ids = ids_by_name(db, arena, name);
	if (ids.nr > 1)
		return fail_invalid("the name %s is ambiguous: give the id of one of its VMs (%s)",
				    name, strings_joined(arena, &ids, ", "));
	if (ids.nr)
		*id = ids.items[0];
	return 0;
}

struct present_nics {
	LIST_OF(struct recorded_nic);
};

static struct present_nics read_present(struct db *db, struct arena *arena, const char *vm_id)
{
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	struct present_nics nics = {};

	select_by_vm(&selection, vm_id);
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor)) {
		const struct recorded_nic nic = recorded_nic_of(arena, cursor.spec);

		if (streq(nic.nic.vm_id, vm_id))
			*list_push(arena, &nics) = nic;
	}
	return nics;
}

static void remove_key(struct arena *arena, struct string_map *removals, const char *prefix,
		       const char *key)
{
	list_push(arena, removals)->key = arena_printf(arena, "%s%s", prefix, key);
}

/* Removes the settings that are withheld from a vport, although it has the record's version. */
static void remove_withheld(struct arena *arena, struct string_map *removals,
			    const struct facts *facts, const char *key,
			    const struct recorded_nic *nic)
{
	const struct vm_record record = vm_record_of_facts(arena, facts, key);

	if (record.version != nic->record.version)
		return;
	list_for_each (setting, &record.vm)
		if (!vm_record_get(&nic->record, setting->key))
			remove_key(arena, removals, FACT_VM, setting->key);
	list_for_each (setting, &record.nic)
		if (!vm_record_get(&nic->record, setting->key))
			remove_key(arena, removals, nic_fact_prefix(arena, key), setting->key);
}

/* Returns what the record of a present VM has beyond its vports. */
static struct string_map find_unused(struct arena *arena, const struct facts *facts,
				     const struct present_nics *present)
{
	const struct string_map bound = facts_below(arena, facts, FACT_BOUND_NIC);
	struct string_map removals = {};

	list_for_each (key, &bound) {
		const struct recorded_nic *owner = NULL;

		list_for_each (nic, present)
			if (string_list_has(&nic->keys, key->key))
				owner = nic;
		if (owner) {
			remove_withheld(arena, &removals, facts, key->key, owner);
			continue;
		}
		remove_key(arena, &removals, FACT_BOUND_NIC, key->key);
		remove_key(arena, &removals, FACT_CLEARS, nic_fact_prefix(arena, key->key));
	}
	return removals;
}

/* What tells a quarantined VM from others stays, so that it cannot return free under another id. */
static void remove_settings(struct arena *arena, struct string_map *removals)
{
	remove_key(arena, removals, FACT_CLEARS, FACT_VM);
	remove_key(arena, removals, FACT_CLEARS, FACT_NIC);
}

static void forget_record(struct fact_writer *writer, const char *id, const char *vm_id,
			  const struct present_nics *present, bool is_quarantined)
{
	_cleanup_arena_ struct arena arena = {};
	const struct facts facts = saved_facts(writer->db, &arena, id);
	const struct vm_nics bound = vm_facts_vports(writer->db, &arena, &facts);
	struct string_map removals = {};

	if (!bound.nr && is_quarantined)
		remove_settings(&arena, &removals);
	else if (!bound.nr)
		remove_key(&arena, &removals, FACT_CLEARS, "");
	else if (!streq(bound.items[0].vm_id, vm_id))
		remove_key(&arena, &removals, FACT_BOUND_ID, vm_id);
	else
		removals = find_unused(&arena, &facts, present);
	fact_writer_put(writer, id, &removals, fact_writer_stamp(writer));
}

int vm_forget(struct vport_editor *editor, struct arena *arena, const char *name,
	      struct forgotten_vm_list *result)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct db *db = editor->instance->db;
	struct present_nics present;
	struct fact_writer writer;
	struct string_list records;
	const char *vm_id = NULL;
	int r = vports_save(editor->realised);

	if (r == 0)
		r = find_id(db, arena, name, &vm_id);
	if (r == 0)
		r = db_begin(db, DB_WRITE, &transaction);
	if (r < 0)
		return r;
	writer = vports_fact_writer(editor->vports, arena);
	r = vm_settle_forgotten(editor, &writer, vm_id);
	if (r < 0)
		return r;
	present = read_present(db, arena, vm_id);
	records = saved_facts_find(db, arena, arena_printf(arena, INDEX_VM_ID "%s", vm_id),
				   INVENTORY_RECORDS_MAX);
	list_for_each (id, &records)
		forget_record(&writer, *id, vm_id, &present,
			      known_vm_is_quarantined(editor, vm_id, NULL));
	if (!fact_writer_end(&writer))
		return 0;
	*list_push(arena, result) = (struct forgotten_vm){
		.id = vm_id, .fact = writer.is_alone ? NULL : saved_facts_latest(db, arena)};
	editor->vports->news.has_facts = true;
	return db_commit(&transaction);
}
