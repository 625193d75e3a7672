// SPDX-License-Identifier: GPL-2.0
/* Ends the doubt about a guest, by an operator's word. */
#include "loader/vms/vm_settle.h"
#include "common/base/log.h"
#include "libdfw/store/vm_facts.h"
#include "libdfw/store/vports.h"
#include "loader/change/vms.h"
#include "loader/realise/save.h"
#include "loader/state/vports.h"
#include "loader/vms/known_vms.h"
#include "loader/vms/vm_derive.h"
#include "loader/vms/vm_heirs.h"
#include "policy/identity_tags.h"

struct doubtful_vms {
	DICT_OF(struct vm_heir); /* by their ids */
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
		struct vm_heir *heir;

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

static const struct vm_original *original_of(const struct vm_heir *heir)
{
	return heir->nics.items[0].record.original;
}

static void settle_one(const struct vport_editor *editor, struct fact_writer *writer,
		       struct vm_heir *heir, bool is_same)
{
	const struct string_list *records = &original_of(heir)->records;
	struct arena *arena = heir->arena;

	list_for_each (nic, &heir->nics)
		if (!heir->own.ids.nr)
			heir->own = vm_facts_of(writer->db, arena, nic);
	list_for_each (id, records) {
		const struct facts facts = saved_facts(writer->db, arena, *id);

		if (is_same)
			heir_inherit(heir, &facts);
	}
	heir_bind(heir, writer->db);
	heir_write(heir, writer);
	list_for_each (id, records) {
		const struct facts facts = saved_facts(writer->db, arena, *id);

		if (is_same && known_vm_presence(editor, &facts) == PRESENCE_GONE)
			heir_retire_record(writer, *id);
		else
			heir_unbind_common_nics(heir, writer, *id, &facts);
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
		const struct vm_heir *heir = dict_get(vms, id);
		const struct vm_nic *nic = &heir->nics.items[0].nic;

		list_for_each (one, &editor->quarantines.list) {
			struct quarantine own;

			if (one->ended || streq(one->vm_id, id) ||
			    !string_list_has(&original_of(heir)->vms, one->vm_id))
				continue;
			own = quarantine_new(arena, nic);
			own.by_name = false;
			own.reason = one->reason ? arena_strdup(arena, one->reason) : nullptr;
			own.incident = one->incident ? arena_strdup(arena, one->incident) : nullptr;
			own.strict = one->strict;
			own.untrusted = one->untrusted || one->editor;
			*list_push(arena, &next) = own;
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
		struct vm_heir *heir = dict_get(&vms, *id);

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
