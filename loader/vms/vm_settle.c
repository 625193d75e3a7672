// SPDX-License-Identifier: GPL-2.0
/* Ends the doubt about a guest, by an operator's word or by its UUID, and hands records on. */
#include "loader/vms/vm_settle.h"
#include "common/base/log.h"
#include "libdfw/store/vm_facts.h"
#include "libdfw/store/vports.h"
#include "loader/change/vms.h"
#include "loader/realise/save.h"
#include "loader/state/vports.h"
#include "loader/vms/known_vms.h"
#include "loader/vms/vm_derive.h"
#include "policy/identity_tags.h"

/* A VM whose record is being written. */
struct heir {
	struct arena *arena;
	LIST_OF(struct recorded_nic) nics;
	struct identity identity;
	struct vm_facts own;
	struct string_map values; /* to be written; NULL removes a key */
};

/* ---- Writing a record ------------------------------------------------------------------------ */

static void put_value(struct heir *heir, const char *key, const char *value)
{
	if (!streq(facts_value(&heir->own.facts, key), value))
		*list_push(heir->arena, &heir->values) = (struct string_entry){key, value};
}

/* What an operator has said of the heir itself stays. */
static void put_missing(struct heir *heir, const char *prefix, const struct string_map *settings)
{
	list_for_each (setting, settings) {
		const char *key = arena_printf(heir->arena, "%s%s", prefix, setting->key);

		if (!facts_value(&heir->own.facts, key) && !string_map_get(&heir->values, key))
			put_value(heir, key, setting->value);
	}
}

/* Returns the key that the heir has for a NIC of the other VM, which may have had another MAC. */
static const char *heirs_key(const struct heir *heir, const struct facts *facts, const char *key)
{
	list_for_each (nic, &heir->nics)
		if (streq(known_vm_nic_key(heir->arena, facts, &nic->keys, nic->nic.id), key))
			return nic->keys.items[0];
	return key;
}

static void inherit(struct heir *heir, const struct facts *facts)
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

static void bind_heir(struct heir *heir, struct db *db)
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

static void write_heir(struct heir *heir, struct fact_writer *writer)
{
	if (!heir->own.ids.nr)
		*list_push(heir->arena, &heir->own.ids) = vm_facts_begin_record(
			writer, heir->identity.id, heir->nics.items[0].keys.items[0]);
	list_for_each (id, &heir->own.ids)
		fact_writer_put(writer, *id, &heir->values, fact_writer_stamp(writer));
}

/* The record of a VM that is gone moves to its heir, so that no stale settings can return. */
static void retire_record(struct fact_writer *writer, const char *id)
{
	struct string_entry all = {.key = FACT_CLEARS};

	fact_writer_put(writer, id, &(struct string_map){LIST_ITEMS(&all, 1)},
			fact_writer_stamp(writer));
}

/* With the same id and a common MAC, the heir would be bound to that record too. */
static void unbind_common_nics(const struct heir *heir, struct fact_writer *writer, const char *id,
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

int vm_settle_heir(const struct vport_editor *editor, const struct vport_spec *spec,
		   const struct platform_write *platform)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_arena_ struct arena arena = {};
	struct heir heir = {&arena, .identity = known_vms_guest(&arena, spec, platform)};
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
	inherit(&heir, &ancestor->facts);
	bind_heir(&heir, db);
	write_heir(&heir, &writer);
	/* The cluster takes a plain host's word only about the VMs that it has. */
	if (!editor->quarantines.plain)
		retire_record(&writer, ancestor->record);
	editor->vports->news.has_facts |= fact_writer_end(&writer);
	log_notice("VM %s has the UUID of the deleted VM %s, and gets its settings",
		   heir.identity.id, ancestor->identity.id);
	return db_commit(&transaction);
}

/* ---- By an operator's word ------------------------------------------------------------------- */

struct doubtful_vms {
	DICT_OF(struct heir); /* by their ids */
};

static bool is_doubtful(const struct recorded_nic *nic)
{
	return nic->record.original && !nic->record.original->has_rights;
}

static void list_doubtful(struct db *db, struct arena *arena, struct doubtful_vms *vms)
{
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_cursor_ struct vport_cursor cursor = {};

	select_by_tag_key(&selection, DOUBT_TAG);
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor)) {
		struct recorded_nic nic = recorded_nic_of(arena, cursor.spec);
		struct heir *heir;

		if (!is_doubtful(&nic) || cursor.liveness == LIVENESS_ENDED ||
		    vm_id_is_rehearsed(nic.nic.vm_id))
			continue;
		if (cursor.host)
			nic.nic.host = arena_strdup(arena, cursor.host);
		heir = dict_ensure(vms, nic.nic.vm_id, free);
		heir->arena = arena;
		heir->identity = identity_of_spec(arena, cursor.spec);
		*list_push(arena, &heir->nics) = nic;
	}
}

static const struct vm_original *original_of(const struct heir *heir)
{
	return heir->nics.items[0].record.original;
}

static void settle_one(const struct vport_editor *editor, struct fact_writer *writer,
		       struct heir *heir, bool is_same)
{
	const struct string_list *records = &original_of(heir)->records;
	struct arena *arena = heir->arena;

	list_for_each (nic, &heir->nics)
		if (!heir->own.ids.nr)
			heir->own = vm_facts_of(writer->db, arena, nic);
	list_for_each (id, records) {
		const struct facts facts = saved_facts(writer->db, arena, *id);

		if (is_same)
			inherit(heir, &facts);
	}
	bind_heir(heir, writer->db);
	write_heir(heir, writer);
	list_for_each (id, records) {
		const struct facts facts = saved_facts(writer->db, arena, *id);

		if (is_same && known_vm_presence(editor, &facts) == PRESENCE_GONE)
			retire_record(writer, *id);
		else
			unbind_common_nics(heir, writer, *id, &facts);
	}
}

/* Adds the ids of the doubtful VMs with this name or id, or with a vport of this name. */
static int choose_named(const struct doubtful_vms *vms, const char *name, struct string_set *chosen)
{
	const char *found = nullptr;

	if (dict_has(vms, name)) {
		string_set_add(chosen, name);
		return 0;
	}
	dict_for_each (heir, vms) {
		bool is_meant = vm_is_called(heir->identity.name, name);

		list_for_each (nic, &heir->nics)
			is_meant |= streq(nic->nic.vport, name);
		if (is_meant && found)
			return fail_invalid(
				"the name %s is ambiguous: give one of the ids %s and %s", name,
				found, heir->identity.id);
		if (is_meant)
			found = heir->identity.id;
	}
	if (!found)
		return fail_invalid("no doubtful VM is called %s; `dfwctl status` lists them",
				    name);
	string_set_add(chosen, found);
	return 0;
}

static int choose(const struct doubtful_vms *vms, const struct vm_settle_arguments *arguments,
		  struct string_set *chosen)
{
	if (arguments->same == arguments->new)
		return fail_invalid("give either --same or --new");
	if (arguments->all == (arguments->names.nr > 0))
		return fail_invalid("give either the names of VMs, or --all");
	dict_for_each_key (id, vms)
		if (arguments->all)
			string_set_add(chosen, id);
	list_for_each (name, &arguments->names) {
		const int r = choose_named(vms, *name, chosen);

		if (r < 0)
			return r;
	}
	return 0;
}

/* A VM that is a quarantined one stays in quarantine, now under its own id. */
static int hand_quarantines_on(struct vport_editor *editor, struct arena *arena,
			       const struct doubtful_vms *vms, const struct string_set *chosen)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	struct quarantine_list next;
	size_t nr_before;

	record_copy(quarantine_list, arena, &next, &editor->quarantines.list);
	nr_before = next.nr;
	dict_for_each_key (id, chosen) {
		const struct heir *heir = dict_get(vms, id);
		const struct vm_nic *nic = &heir->nics.items[0].nic;

		list_for_each (one, &editor->quarantines.list) {
			struct quarantine own;

			if (one->ended || streq(one->vm_id, id) ||
			    !string_list_has(&original_of(heir)->vms, one->vm_id))
				continue;
			own = quarantine_new(arena, nic);
			own.by_name = false;
			own.reason = one->reason ? arena_strdup(arena, one->reason) : nullptr;
			*list_push(arena, &next) = own;
			break;
		}
	}
	if (next.nr == nr_before)
		return 0;
	if (next.nr > QUARANTINES_MAX)
		return fail_invalid("there is room for %d quarantines: end some first",
				    QUARANTINES_MAX);
	editor->quarantines.untold = true;
	return vms_set_quarantines(editor, &next, &errors);
}

int vm_settle(struct vport_editor *editor, struct arena *arena,
	      const struct vm_settle_arguments *arguments, struct settled_vm_list *result)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_dict_ struct doubtful_vms vms = {};
	_cleanup_dict_ struct string_set chosen = {};
	struct db *db = editor->instance->db;
	struct fact_writer writer;
	struct string_list ids;
	int r = vports_save(editor->realised);

	if (r < 0)
		return r;
	list_doubtful(db, arena, &vms);
	r = choose(&vms, arguments, &chosen);
	if (r == 0 && arguments->same)
		r = hand_quarantines_on(editor, arena, &vms, &chosen);
	if (r == 0)
		r = db_begin(db, DB_WRITE, &transaction);
	if (r < 0)
		return r;
	writer = vports_fact_writer(editor->vports, arena);
	ids = dict_sorted_keys(arena, &chosen);
	list_for_each (id, &ids) {
		struct heir *heir = dict_get(&vms, *id);

		settle_one(editor, &writer, heir, arguments->same);
		vm_derive_note(editor, *id);
		*list_push(arena, result) = (struct settled_vm){
			.name = heir->identity.name,
			.id = heir->identity.id,
			.original = original_of(heir)->name,
			.same = arguments->same,
			.quarantined = arguments->same && original_of(heir)->quarantined};
	}
	r = fact_writer_check_size(&writer);
	if (r < 0 || !fact_writer_end(&writer))
		return r;
	if (!writer.is_alone)
		result->items[0].fact = saved_facts_latest(db, arena);
	editor->vports->news.has_facts = true;
	r = db_commit(&transaction);
	if (r < 0)
		return r;
	return vm_derive_due(editor);
}

int vm_settle_forgotten(struct vport_editor *editor, struct fact_writer *writer, const char *vm_id)
{
	_cleanup_dict_ struct doubtful_vms vms = {};

	list_doubtful(writer->db, writer->arena, &vms);
	dict_for_each (heir, &vms)
		if (!streq(heir->identity.id, vm_id) &&
		    string_list_has(&original_of(heir)->vms, vm_id))
			return fail_invalid(
				"VM %s may be %s, and would lose its denials: first run "
				"`dfwctl vm settle` for it",
				heir->identity.id, vm_id);
	if (!dict_has(&vms, vm_id))
		return 0;
	settle_one(editor, writer, dict_get(&vms, vm_id), false);
	vm_derive_note(editor, vm_id);
	return 0;
}

/* ---- Quarantined VMs ------------------------------------------------------------------------- */

/* A failure leaves the VM to be known by its name, and must not hold the quarantine up. */
void vm_settle_remember(const struct vport_editor *editor, const char *vm_id)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	_cleanup_arena_ struct arena arena = {};
	LIST_OF(struct vport_spec *) specs = {};
	struct db *db = editor->instance->db;
	struct fact_writer writer;

	select_by_vm(&selection, vm_id);
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor)) {
		const struct recorded_nic nic = recorded_nic_of(&arena, cursor.spec);

		if (!streq(nic.nic.vm_id, vm_id) || cursor.by_pattern ||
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
