// SPDX-License-Identifier: GPL-2.0
/* Saves the facts that other hosts have written, all in one transaction, and then brings the VMs
 * and the machines outside up to date. */
#include "loader/vms/inventory_intake.h"
#include "libdfw/store/vm_facts.h"
#include "loader/outside/machines.h"
#include "loader/realise/save.h"
#include "loader/state/vports.h"
#include "loader/vms/vm_derive.h"

/* What a host without the operator role may add to the inventory. */
#define PLAIN_HOST_BYTES   (8 << 20)
#define PLAIN_RECORD_FACTS 2048
#define PLAIN_CLOCK_MAX	   (UINT32_MAX * INT64_C(1000))

#define SETTING_FULL "inventory_full" /* as dfwsyncd has last said */

struct intake {
	struct vport_editor *editor;
	struct db *db;
	struct arena *arena;
	bool is_writable;
	bool has_anonymous; /* a submitted fact is older than its host's membership or release */
	struct machine_change_list machines;
};

static bool says_the_same(const struct facts *a, const struct facts *b)
{
	if (a->nr != b->nr)
		return false;
	for (size_t i = 0; i < a->nr; i++)
		if (!fact_is(&a->items[i], &b->items[i]))
			return false;
	return true;
}

static void note_vms(struct intake *intake, struct arena *arena, const struct facts *facts)
{
	const struct string_map ids = facts_below(arena, facts, FACT_BOUND_ID);

	list_for_each (id, &ids)
		vm_derive_note(intake->editor, id->key);
}

static void note_machine(struct intake *intake, struct machine_change change)
{
	record_copy(machine_change, intake->arena, list_push(intake->arena, &intake->machines),
		    &change);
}

/* Replaces a record by merged facts. */
static void replace_record(struct intake *intake, const char *id, const struct facts *present,
			   const struct facts *next, int64_t serial)
{
	_cleanup_arena_ struct arena arena = {};
	const struct machine *old = machine_of_facts(&arena, present);
	struct machine *new = machine_of_facts(&arena, next);

	if (intake->is_writable)
		saved_facts_put(intake->db, id, next, serial);
	if (says_the_same(present, next) && !intake->editor->inventory.machines_unsaved)
		return;
	note_vms(intake, &arena, present);
	note_vms(intake, &arena, next);
	if (old && (!new || !streq(old->name, new->name)))
		note_machine(intake, (struct machine_change){.name = old->name});
	if (new)
		note_machine(intake, (struct machine_change){new->name, .after = new});
}

/* ---- From the cluster log -------------------------------------------------------------------- */

static void take_logged_record(struct intake *intake, const char *id, const struct facts *logged,
			       bool is_whole)
{
	_cleanup_arena_ struct arena arena = {};
	const struct facts present = saved_facts(intake->db, &arena, id);
	struct facts next = {};

	facts_append(&arena, &next, logged);
	list_for_each (fact, &present)
		if (fact->unlogged || !is_whole)
			*list_push(&arena, &next) = *fact;
	facts_merge(&next);
	replace_record(intake, id, &present, &next, 0);
}

bool inventory_is_full(struct db *db)
{
	_cleanup_arena_ struct arena arena = {};
	bool is_full = false;

	state_get(db, SETTING_FULL, boolean, &arena, &is_full);
	return is_full;
}

int inventory_take_logged(struct vport_editor *editor, struct arena *arena,
			  const struct inventory_delivery *delivery, const char **error)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct intake intake = {.editor = editor, .db = editor->instance->db, .arena = arena};
	struct facts rest = {};
	int r = facts_parse(arena, delivery->facts, &rest);

	if (r < 0)
		return r;
	r = db_begin(intake.db, DB_URGENT | DB_LEAVES_EIGHTH, &transaction);
	intake.is_writable = r == 0;
	list_for_each (id, &delivery->records) {
		struct facts logged = {};

		if (rest.nr && streq(rest.items->record, *id))
			facts_next_record(&rest, &logged);
		take_logged_record(&intake, *id, &logged, delivery->is_whole);
	}
	if (r == 0 && delivery->is_full != inventory_is_full(intake.db))
		state_set(intake.db, SETTING_FULL, boolean, &delivery->is_full);
	if (r == 0)
		r = db_commit(&transaction);
	/* What the cluster has decided of machines takes effect even if it cannot be saved. */
	if (r < 0) {
		editor->inventory.machines_unsaved = true;
		machines_enforce(editor->realised, &intake.machines);
		return fail_errno(r, "a change of the inventory is not saved");
	}
	if (editor->inventory.machines_unsaved)
		editor->inventory.machines_unsaved = machines_reload(editor->realised) < 0;
	else
		machines_enforce(editor->realised, &intake.machines);
	vm_derive_note_machines(editor, &intake.machines);
	r = vm_derive_due(editor);
	if (r < 0)
		*error = arena_strdup(arena, failure_text(r));
	else if (realised_lags(editor->realised))
		*error = arena_printf(arena, "the change is saved, but not enforced yet: %s",
				      editor->realised->failure);
	/* Readers of state.db see the outcome at once. A tick repeats this. */
	vports_save(editor->realised);
	return 0;
}

/* ---- From a host without the operator role --------------------------------------------------- */

static bool is_only_on(struct db *db, struct arena *arena, const struct facts *facts,
		       const char *host)
{
	const struct vm_nics nics = vm_facts_vports(db, arena, facts);

	list_for_each (nic, &nics)
		if (!streq(nic->host, host))
			return false;
	return !facts_find(facts, FACT_MACHINE);
}

/* Returns false if the record is refused. */
static bool take_submitted_record(struct intake *intake, const char *host,
				  const struct facts *submitted, int64_t serial)
{
	_cleanup_arena_ struct arena arena = {};
	const char *id = submitted->items->record;
	const struct facts present = saved_facts(intake->db, &arena, id);
	struct facts next = {};

	if (present.nr + submitted->nr > PLAIN_RECORD_FACTS)
		return false;
	facts_append(&arena, &next, &present);
	list_for_each (fact, submitted) {
		if (fact->clock > PLAIN_CLOCK_MAX)
			return false;
		if (fact->host[0])
			fact->host = host;
		else
			intake->has_anonymous = true;
		fact->plain = fact->unlogged = true;
		if (!facts_cover(&present, fact))
			*list_push(&arena, &next) = *fact;
	}
	if (next.nr == present.nr)
		return true;
	facts_merge(&next);
	if (!is_only_on(intake->db, &arena, &present, host) ||
	    !is_only_on(intake->db, &arena, &next, host))
		return false;
	replace_record(intake, id, &present, &next, serial);
	return true;
}

int inventory_take_submitted(struct vport_editor *editor, struct arena *arena, const char *host,
			     struct facts *facts, struct string_list *refused)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct intake intake = {editor, editor->instance->db, arena, .is_writable = true};
	struct fact_writer writer;
	struct facts record;
	int r = db_begin(intake.db, DB_WRITE, &transaction);

	if (r < 0)
		return r;
	writer = vports_fact_writer(editor->vports, arena);
	facts_sort_by_record(facts);
	while (facts_next_record(facts, &record))
		if (!take_submitted_record(&intake, host, &record, writer.serial))
			*list_push(arena, refused) = record.items->record;
	if (saved_facts_bytes(intake.db, arena_printf(arena, INDEX_PLAIN "%s", host)) >
		    PLAIN_HOST_BYTES ||
	    (intake.has_anonymous &&
	     saved_facts_bytes(intake.db, INDEX_PLAIN) > 4 * PLAIN_HOST_BYTES))
		return fail(-ENOSPC,
			    "host %s lacks the operator role, and has used up its %d MiB of the "
			    "inventory: run `dfwctl vm forget` on an operator host",
			    host, PLAIN_HOST_BYTES >> 20);
	r = db_commit(&transaction);
	editor->vports->news.has_facts = true;
	return r;
}
