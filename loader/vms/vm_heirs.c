// SPDX-License-Identifier: GPL-2.0
/* Hands the record of a known VM on to the guest that is that VM. */
#include "loader/vms/vm_heirs.h"
#include "common/base/log.h"
#include "libdfw/store/vm_facts.h"
#include "libdfw/store/vports.h"
#include "loader/realise/save.h"
#include "loader/state/vports.h"
#include "loader/vms/known_vms.h"
#include "policy/identity_tags.h"

/* ---- Writing a record ------------------------------------------------------------------------ */

static void put_value(struct vm_heir *heir, const char *key, const char *value)
{
	if (!streq(facts_value(&heir->own.facts, key), value))
		*list_push(heir->arena, &heir->values) = (struct string_entry){key, value};
}

/* What an operator has said of the heir itself stays. */
static void put_missing(struct vm_heir *heir, const char *prefix, const struct string_map *settings)
{
	list_for_each (setting, settings) {
		const char *key = arena_printf(heir->arena, "%s%s", prefix, setting->key);

		if (!facts_value(&heir->own.facts, key) && !string_map_get(&heir->values, key))
			put_value(heir, key, setting->value);
	}
}

/* Returns the key that the heir has for a NIC of the other VM, which may have had another MAC. */
static const char *heirs_key(const struct vm_heir *heir, const struct facts *facts, const char *key)
{
	list_for_each (nic, &heir->nics)
		if (streq(known_vm_nic_key(heir->arena, facts, &nic->keys, nic->nic.id), key))
			return nic->keys.items[0];
	return key;
}

void heir_inherit(struct vm_heir *heir, const struct facts *facts)
{
	struct arena *arena = heir->arena;
	const struct string_map vm = facts_below(arena, facts, FACT_VM);
	const struct string_map nics = facts_below(arena, facts, FACT_BOUND_NIC);
	const struct string_map held = facts_below(arena, facts, FACT_HELD);

	put_missing(heir, FACT_VM, &vm);
	put_missing(heir, FACT_HELD, &held);
	list_for_each (nic, &nics) {
		struct string_entry bound = {heirs_key(heir, facts, nic->key), nic->value};
		const struct string_map own =
			facts_below(arena, facts, nic_fact_prefix(arena, nic->key));

		put_missing(heir, FACT_BOUND_NIC, &(struct string_map){LIST_ITEMS(&bound, 1)});
		put_missing(heir, nic_fact_prefix(arena, bound.key), &own);
	}
}

void heir_bind(struct vm_heir *heir, struct db *db)
{
	struct arena *arena = heir->arena;
	struct vm_record record = vm_record_of_facts(arena, &heir->own.facts, nullptr);
	const struct identity *identity = &heir->identity;
	uint32_t floor = vm_facts_last_since(db, identity->id);

	list_for_each (nic, &heir->nics) {
		put_value(heir, arena_printf(arena, FACT_BOUND_NIC "%s", nic->keys.items[0]),
			  nic->nic.id);
		floor = MAX(floor, nic->record.version);
	}
	vm_record_advance(&record, floor);
	put_value(heir, FACT_VERSION, arena_printf(arena, "%u %u", record.version, record.since));
	put_value(heir, arena_printf(arena, FACT_BOUND_ID "%s", identity->id), identity->name);
	put_value(heir, FACT_VM_UUID, identity->uuid);
	put_value(heir, FACT_VM_OWNERS, identity->owners);
	put_value(heir, FACT_SETTLED, "yes");
}

void heir_write(struct vm_heir *heir, struct fact_writer *writer)
{
	if (!heir->own.ids.nr)
		*list_push(heir->arena, &heir->own.ids) = vm_facts_begin_record(
			writer, heir->identity.id, heir->nics.items[0].keys.items[0]);
	list_for_each (id, &heir->own.ids)
		fact_writer_put(writer, *id, &heir->values, fact_writer_stamp(writer));
}

/* The record of a VM that is gone moves to its heir, so that no stale settings can return. */
void heir_retire_record(struct fact_writer *writer, const char *id)
{
	struct string_entry all = {.key = FACT_CLEARS};

	fact_writer_put(writer, id, &(struct string_map){LIST_ITEMS(&all, 1)},
			fact_writer_stamp(writer));
}

/* With the same id and a common MAC, the heir would be bound to that record too. */
void heir_unbind_common_nics(const struct vm_heir *heir, struct fact_writer *writer, const char *id,
			     const struct facts *facts)
{
	struct arena *arena = heir->arena;
	struct string_map removals = {};

	if (!facts_value(facts, arena_printf(arena, FACT_BOUND_ID "%s", heir->identity.id)))
		return;
	list_for_each (nic, &heir->nics)
		if (nic_key_bound(facts, &nic->keys))
			list_push(arena, &removals)->key = arena_printf(
				arena, FACT_BOUND_NIC "%s", nic_key_bound(facts, &nic->keys));
	fact_writer_put(writer, id, &removals, fact_writer_stamp(writer));
}

/* ---- By the UUID ----------------------------------------------------------------------------- */

/* Returns the deleted VM that the guest is, unless it has a record itself, or may be another. */
static const struct known_vm *find_ancestor(const struct vport_editor *editor,
					    const struct identity *guest,
					    const struct known_vms *known)
{
	list_for_each (vm, known)
		if (vm->verdict != IDENTITY_SAME || streq(vm->identity.id, guest->id) ||
		    facts_doubt(&vm->facts) ||
		    known_vm_is_quarantined(editor, vm->identity.id, nullptr))
			return nullptr;
	return known->nr ? known->items : nullptr;
}

int heir_find_by_uuid(const struct vport_editor *editor, const struct vport_spec *spec,
		      const struct platform_write *platform)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_arena_ struct arena arena = {};
	struct vm_heir heir = {&arena, .identity = known_vms_guest(&arena, spec, platform)};
	struct db *db = editor->instance->db;
	const struct known_vm *ancestor;
	struct fact_writer writer;
	struct known_vms known;
	int r;

	if (!heir.identity.uuid || spec_is_rehearsed(spec))
		return 0;
	known = known_vms_find(editor, &arena, &heir.identity);
	ancestor = find_ancestor(editor, &heir.identity, &known);
	if (!ancestor)
		return 0;
	r = db_begin(db, DB_WRITE, &transaction);
	if (r < 0)
		return r;
	writer = vports_fact_writer(editor->vports, &arena);
	*list_push(&arena, &heir.nics) = recorded_nic_of(&arena, spec);
	heir_inherit(&heir, &ancestor->facts);
	heir_bind(&heir, db);
	heir_write(&heir, &writer);
	/* The cluster takes a plain host's word only about the VMs that it has. */
	if (!editor->quarantines.plain)
		heir_retire_record(&writer, ancestor->record);
	editor->vports->news.has_facts |= fact_writer_end(&writer);
	log_notice("VM %s has the UUID of the deleted VM %s, and gets its settings",
		   heir.identity.id, ancestor->identity.id);
	return db_commit(&transaction);
}

/* ---- Quarantined VMs ------------------------------------------------------------------------- */

/* A failure leaves the VM to be known by its name, and must not hold the quarantine up. */
void heir_remember_quarantined(const struct vport_editor *editor, const struct string_set *vm_ids)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	_cleanup_arena_ struct arena arena = {};
	LIST_OF(struct vport_spec *) specs = {};
	struct db *db = editor->instance->db;
	struct fact_writer writer;

	if (!dict_size(vm_ids))
		return;
	dict_for_each_key (vm_id, vm_ids)
		select_by_vm(&selection, vm_id);
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor)) {
		const struct recorded_nic nic = recorded_nic_of(&arena, cursor.spec);

		if (!dict_has(vm_ids, nic.nic.vm_id) || cursor.by_pattern ||
		    vm_facts_of(db, &arena, &nic).ids.nr)
			continue;
		arena_on_free(&arena, spec_release, cursor.spec);
		*list_push(&arena, &specs) = TAKE_PTR(cursor.spec);
	}
	if (!specs.nr || db_begin(db, DB_WRITE, &transaction) < 0)
		return;
	writer = vports_fact_writer(editor->vports, &arena);
	list_for_each (spec, &specs)
		vm_facts_write(&writer, nullptr, *spec, FROM_QUARANTINE, false);
	if (fact_writer_end(&writer) && db_commit(&transaction) == 0)
		editor->vports->news.has_facts = true;
}
