// SPDX-License-Identifier: GPL-2.0
/* Gives the vports of all hosts the settings that the inventory has for their VMs. */
#include "loader/vms/vm_derive.h"
#include "common/base/addr.h"
#include "common/base/clock.h"
#include "libdfw/model/vports/packed_tags.h"
#include "libdfw/model/vports/vm_identity.h"
#include "libdfw/store/vm_facts.h"
#include "libdfw/store/vports.h"
#include "loader/outside/arrivals.h"
#include "loader/realise/save.h"
#include "loader/state/vports.h"
#include "loader/vms/originals.h"
#include "loader/vms/privileges.h"
#include "loader/vms/vm_records.h"
#include "policy/language/model.h"
#include "policy/machine_tags.h"

#define RETRY_NS (5 * SECOND_NS)

/* ---- One vport ------------------------------------------------------------------------------- */

/* One of the operator's two layers, as the vport has it and as it is to be. */
struct layer {
	const char *prefix; /* of its facts */
	const struct string_map *present;
	struct string_map *next;
};

struct deriving {
	struct vport_editor *editor;
	struct arena *arena;
	const struct vport_spec *spec;
	struct recorded_nic nic;
	struct vm_facts found;
	struct vm_record next;
	struct layer layers[2];
	bool withholds;
};

static struct deriving begin_deriving(struct vport_editor *editor, struct arena *arena,
				      const struct vport_spec *spec)
{
	struct deriving one = {.editor = editor,
			       .arena = arena,
			       .spec = spec,
			       .nic = recorded_nic_of(arena, spec)};

	one.found = vm_facts_of(editor->instance->db, arena, &one.nic);
	return one;
}

/* Sets one->next. Returns whether that differs from what the vport has. */
static bool read_next_record(struct deriving *one)
{
	const char *key = nic_key_bound(&one->found.facts, &one->nic.keys);
	const struct vm_record *present = &one->nic.record;
	struct vm_record *next = &one->next;
	struct string_map own = {};

	*next = vm_record_of_facts(one->arena, &one->found.facts, key);
	if (!one->found.ids.nr || next->version < present->version)
		return false;
	list_for_each (setting, key ? &next->nic : &present->nic)
		if (one->nic.is_followed || setting_is_vms(setting->key))
			*list_push(one->arena, &own) = *setting;
	next->nic = own;
	next->platform = present->platform;
	next->converted = present->converted;
	one->layers[0] = (struct layer){FACT_VM, &present->vm, &next->vm};
	one->layers[1] = (struct layer){nic_fact_prefix(one->arena, string_or(key, "")),
					&present->nic, &next->nic};
	return next->version != present->version || !vm_record_has_layers_of(next, present);
}

static void withhold(struct deriving *one, const struct layer *layer, const char *key)
{
	const char *value = string_map_get(layer->present, key);

	one->withholds |= !streq(string_map_get(layer->next, key), value);
	settings_put(one->arena, layer->next, key, value);
}

/* Withholds what hosts without the operator role have written: one setting, or all for NULL. */
static void withhold_plain(struct deriving *one, const char *setting)
{
	list_for_each (fact, &one->found.facts) {
		if (!fact->plain || fact_is_hidden(&one->found.facts, fact))
			continue;
		for (size_t i = 0; i < ARRAY_SIZE(one->layers); i++)
			if (begins_with(fact->key, one->layers[i].prefix) &&
			    (!setting || streq(fact_setting(fact->key), setting)))
				withhold(one, &one->layers[i], fact_setting(fact->key));
	}
}

/* The policy may have lost a profile while no vport had it. */
static void withhold_unknown_profile(struct deriving *one)
{
	const struct policy *policy = one->editor->realised->policy;
	struct dfw_profile profile;

	for (size_t i = 0; i < ARRAY_SIZE(one->layers); i++) {
		const char *name = string_map_get(one->layers[i].next, "profile");

		if (name && !streq(name, DEFAULT_PROFILE) &&
		    (!policy || profile_complete(policy, name, &profile) < 0))
			withhold(one, &one->layers[i], "profile");
	}
}

static int derive_copy(const struct deriving *one, struct vport_spec **spec)
{
	spec_free(*spec);
	*spec = spec_copy(one->spec);
	return vm_record_derive(&one->next, NULL, vm_record_derivation(one->spec), *spec);
}

static bool has_plain_facts(const struct deriving *one)
{
	list_for_each (fact, &one->found.facts)
		if (fact->plain)
			return true;
	return false;
}

static bool gains_privilege(const struct deriving *one, const struct vport_spec *next)
{
	const struct policy *policy = one->editor->realised->policy;

	return (spec_would_monitor(policy, next) && !spec_would_monitor(policy, one->spec)) ||
	       spec_lacks_grant(policy, next, NULL);
}

/* A host without the operator role must neither put a VM into monitor mode, nor give it anything
 * that the policy reserves (O6 in docs/dev/sync-design.md). `status` names what is withheld.
 */
static int derive_vetted(struct deriving *one, struct vport_spec **spec)
{
	static const char *const suspects[] = {"mode", NULL};
	int r;

	withhold_unknown_profile(one);
	r = derive_copy(one, spec);
	for (size_t i = 0; i < ARRAY_SIZE(suspects) && has_plain_facts(one); i++) {
		if (r == 0 && !gains_privilege(one, *spec))
			break;
		withhold_plain(one, suspects[i]);
		r = derive_copy(one, spec);
	}
	return r;
}

/* `status` looks only at these VMs for settings that they have missed. */
static void note_if_suspect(const struct deriving *one, size_t nr_records)
{
	bool is_suspect = one->withholds || nr_records > one->found.ids.nr;

	list_for_each (fact, &one->found.facts)
		is_suspect |= fact->value && (fact->plain || begins_with(fact->key, FACT_NIC) ||
					      streq(fact->key, FACT_VM "profile"));
	if (is_suspect)
		string_set_add(&one->editor->inventory.suspects, one->nic.nic.vm_id);
}

static size_t count_records(const struct vport_editor *editor, struct arena *arena,
			    const char *vm_id)
{
	return saved_facts_find(editor->instance->db, arena,
				arena_printf(arena, INDEX_VM_ID "%s", vm_id), VM_RECORDS_MAX)
		.nr;
}

/* ---- The vports of other hosts --------------------------------------------------------------- */

static bool entry_has(const json_t *entry, const char *flag)
{
	return json_is_true(json_object_get(entry, flag));
}

/* Returns a new entry with the inventory's settings, or NULL if it needs none. */
static json_t *derive_entry(struct vport_editor *editor, json_t *entry, size_t nr_records)
{
	_cleanup_spec_ struct vport_spec *spec = NULL, *next = NULL;
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *derived = NULL;
	struct vm_origin *origin;
	struct deriving one;
	json_t *copy;

	if (entry_has(entry, "by_pattern") || spec_from_json(entry, &spec) < 0 ||
	    !spec_has_vm_facts(spec))
		return NULL;
	one = begin_deriving(editor, &arena, spec);
	note_if_suspect(&one, nr_records);
	origin = arrival_newer_origin(editor->instance->db, &arena, spec);
	if (read_next_record(&one) && one.next.version != one.nic.record.version) {
		if (derive_vetted(&one, &next) < 0)
			return NULL;
	} else if (origin) {
		next = spec_copy(spec);
	}
	if (!next || (origin && vm_record_put_origin(next, origin) < 0))
		return NULL;
	derived = must_have(spec_to_json(next));
	copy = must_have(json_copy(entry));
	json_object_set(copy, "record", json_object_get(derived, "record"));
	for (size_t i = 0; i < nr_vport_fields; i++) {
		const char *key = vport_fields[i].key;

		if (!vport_fields[i].kind || setting_is_vms(key) || setting_is_nics(key))
			json_object_set(copy, key, json_object_get(derived, key));
	}
	return copy;
}

/* A host without the operator role speaks only for a VM that no other host has. */
static bool is_also_elsewhere(struct db *db, struct arena *arena, const struct recorded_nic *nic,
			      const char *host)
{
	const struct vm_nics named = store_nics_named(db, arena, nic->nic.vm_id);

	list_for_each (other, &named)
		if (streq(other->vm_id, nic->nic.vm_id) && !streq(other->host, host))
			return true;
	return false;
}

void vm_derive_adopt(struct fact_writer *writer, const json_t *entry, const struct vport_spec *spec)
{
	_cleanup_arena_ struct arena arena = {};
	const struct recorded_nic nic = recorded_nic_of(&arena, spec);
	const struct vm_facts found = vm_facts_of(writer->db, &arena, &nic);
	const bool plain = entry_has(entry, "plain");

	if (entry_has(entry, "revoked") || entry_has(entry, "ended") ||
	    entry_has(entry, "by_pattern"))
		return;
	if (!vm_facts_are_behind(&arena, &found, &nic))
		return;
	/* The facts of a live host are on their way, and its vport may lack some of ours. */
	if (found.ids.nr && !entry_has(entry, "lost"))
		return;
	if (plain && is_also_elsewhere(writer->db, &arena, &nic, json_text(entry, "host")))
		return;
	vm_facts_write(writer, NULL, spec, FROM_VPORT, plain);
}

void vm_derive_reported(struct vport_editor *editor, json_t *vports)
{
	json_t *entry;
	size_t i;

	json_array_foreach (vports, i, entry) {
		_cleanup_arena_ struct arena arena = {};
		const size_t nr =
			count_records(editor, &arena, vm_nic_of_json(&arena, entry).vm_id);
		const bool has_origin = json_object_get(json_object_get(entry, "record"), "origin");
		json_t *derived = nr || has_origin ? derive_entry(editor, entry, nr) : NULL;

		if (derived)
			json_array_set_new(vports, i, derived);
	}
}

/* ---- The vports of this host ----------------------------------------------------------------- */

struct round {
	struct vport_editor *editor;
	struct arena arena;
	struct spec_changes own;
	json_t *entries; /* the changed vports of other hosts */
	int error;
};

static void note_failure(struct round *round, const struct vport_spec *spec, const char *why)
{
	const char *vm_id = vm_nic_of_spec(&round->arena, spec).vm_id;
	struct vport_editor *editor = round->editor;
	const char *text = arena_printf(&round->arena, "vport %s lacks a change of its VM: %s",
					spec->name, why);

	dict_put_owned(&editor->inventory.failed, vm_id, must_have(strdup(text)), free);
	editor->inventory.retry_ns = monotonic_ns() + RETRY_NS;
	round->error = fail_quietly(-EIO, "%s", text);
}

static void derive_own(struct round *round, struct vport *vport, struct deriving *one)
{
	_cleanup_spec_ struct vport_spec *next = NULL;
	int r = 0;

	if (vport_speaks_for_vm(vport) && vm_facts_are_behind(one->arena, &one->found, &one->nic))
		vports_touch(round->editor->vports, vport, true);
	if (read_next_record(one))
		r = derive_vetted(one, &next);
	else if (original_may_change(vport->spec) || arrival_is_due(round->editor, vport->spec))
		next = spec_copy(vport->spec);
	else
		return;
	if (r == 0 && original_may_change(next))
		r = original_renew(round->editor, next);
	if (r == 0)
		r = arrival_derive(round->editor, next, NULL);
	if (r == 0 && round->editor->cluster_member)
		r = spec_check_entry(next, vport->spec);
	if (r < 0)
		note_failure(round, vport->spec, failure_text(r));
	else if (!spec_equal(next, vport->spec))
		*list_push(&round->arena, &round->own) =
			(struct spec_change){vport, TAKE_PTR(next)};
}

/* A follower gives a VM's vports to another guest of its number one after the other. */
static bool are_of_one_guest(const struct deriving *one, const struct deriving *other)
{
	const struct identity known = identity_of_spec(one->arena, one->spec);
	const struct identity seen = identity_of_spec(one->arena, other->spec);

	return !one->nic.record.original == !other->nic.record.original &&
	       identity_judge(&known, PRESENCE_DEFINED, &seen) != IDENTITY_STRANGER;
}

/* The author of a change may not have known a NIC that was plugged in just then. */
static void join_siblings(struct deriving *nics, const struct vm_vports *vports)
{
	const struct deriving *bound = nullptr;

	for (size_t i = 0; i < vports->nr; i++)
		if (nics[i].found.ids.nr && vport_speaks_for_vm(vports->items[i]))
			bound = &nics[i];
	for (size_t i = 0; bound && i < vports->nr; i++)
		if (!nics[i].found.ids.nr && !nics[i].nic.record.version &&
		    are_of_one_guest(bound, &nics[i]))
			nics[i].found = bound->found;
}

static void add_remote(struct round *round, const struct vport_spec *spec, size_t nr_records)
{
	const struct remote_vport *remote =
		remote_vports_find(&round->editor->realised->remote, spec->uuid);
	_cleanup_json_ json_t *entry = remote ? remote_vport_decode(remote) : NULL;
	json_t *derived = entry ? derive_entry(round->editor, entry, nr_records) : NULL;

	if (derived)
		json_array_append_new(round->entries, derived);
}

static void derive_vm(struct round *round, const char *vm_id, bool has_changed)
{
	struct vport_editor *editor = round->editor;
	_cleanup_selection_ struct vport_selection selection = {.only_own = !has_changed};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	_cleanup_arena_ struct arena arena = {};
	const size_t nr_records = count_records(editor, &arena, vm_id);
	const size_t nr_changes = round->own.nr;
	struct vm_vports own = {};
	struct deriving *nics;
	int r = 0;

	dict_remove(&editor->inventory.failed, vm_id);
	select_by_vm(&selection, vm_id);
	cursor = store_select_vports(editor->instance->db, &selection);
	while (vport_cursor_next(&cursor)) {
		struct vport *vport = vports_find(editor->vports, cursor.spec->name);

		if (!streq(vm_nic_of_spec(&arena, cursor.spec).vm_id, vm_id))
			continue;
		if (cursor.host)
			add_remote(round, cursor.spec, nr_records);
		else if (vport && spec_has_vm_facts(vport->spec) && !vport->spec->released)
			*list_push(&arena, &own) = vport;
	}
	nics = arena_new(&arena, struct deriving, own.nr);
	for (size_t i = 0; i < own.nr; i++)
		nics[i] = begin_deriving(editor, &arena, own.items[i]->spec);
	if (has_changed)
		join_siblings(nics, &own);
	for (size_t i = 0; i < own.nr; i++) {
		derive_own(round, own.items[i], &nics[i]);
		note_if_suspect(&nics[i], nr_records);
	}
	/* A VM that changes in this round is saved, and so comes again in the next. */
	if (round->own.nr == nr_changes)
		r = arrival_settle(editor, &round->arena, &own, &round->own);
	if (r < 0)
		note_failure(round, own.items[0]->spec, failure_text(r));
}

/* Finds the vports that fail by bisection. */
static void set_vports(struct round *round, struct spec_change *items, size_t nr)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	const char *why;
	const int r =
		vports_set(round->editor, &(struct spec_changes){LIST_ITEMS(items, nr)}, &errors);

	/* A vport that has taken its spec enforces it. Saving it is tried again. */
	if (r == 0 || !items->spec)
		return;
	if (nr > 1 && (r == -EINVAL || r == -EEXIST)) {
		set_vports(round, items, nr / 2);
		set_vports(round, items + nr / 2, nr - nr / 2);
		return;
	}
	why = arena_strdup(&round->arena, errors.nr ? errors.list[0].text : failure_text(r));
	for (size_t i = 0; i < nr; i++)
		note_failure(round, items[i].vport->spec, why);
}

/* Most vports belong to a VM that has no record. */
static void add_saved_vports(struct round *round, struct string_set *vm_ids)
{
	struct vports *vports = round->editor->vports;

	slot_set_foreach (&vports->news.underived, slot) {
		const struct vport *vport = vports->slots[slot];
		const char *vm_id;

		slot_set_put(&vports->news.underived, slot, false);
		if (!vport)
			continue;
		vm_id = vm_nic_of_spec(&round->arena, vport->spec).vm_id;
		if (vport->spec->record || count_records(round->editor, &round->arena, vm_id) ||
		    arrival_is_due(round->editor, vport->spec))
			string_set_add(vm_ids, vm_id);
	}
}

void vm_derive_note(struct vport_editor *editor, const char *vm_id)
{
	string_set_add(&editor->inventory.due, vm_id);
}

void vm_derive_note_borrowers(struct vport_editor *editor, const struct string_set *vm_ids)
{
	_cleanup_arena_ struct arena arena = {};
	const struct vports *own = editor->vports;

	for (size_t i = 0; i < own->nr; i++) {
		const struct vport_spec *spec = own->list[i]->spec;

		if (original_may_change(spec) && (!vm_ids || original_is_among(spec, vm_ids)))
			vm_derive_note(editor, vm_nic_of_spec(&arena, spec).vm_id);
	}
}

static bool has_mac_among(const struct vport_spec *spec, const struct string_set *macs)
{
	char text[MAC_TEXT_LEN];

	for (size_t i = 0; i < spec->nr_macs; i++)
		if (dict_has(macs, mac_format(spec->macs[i].bytes, text)))
			return true;
	return false;
}

void vm_derive_note_machines(struct vport_editor *editor, const struct machine_change_list *changes)
{
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_dict_ struct string_set macs = {}, expected = {};
	_cleanup_arena_ struct arena arena = {};
	const struct vports *own = editor->vports;
	struct vm_nics guests;

	if (!changes->nr)
		return;
	list_for_each (change, changes) {
		select_by_tag(&selection, arena_printf(&arena, MACHINE_TAG "=%s", change->name));
		select_by_tag(&selection,
			      arena_printf(&arena, UNANNOUNCED_TAG "=%s", change->name));
		for (size_t i = 0; change->after && i < change->after->macs.nr; i++)
			string_set_add(&macs, change->after->macs.items[i]);
		if (change->after && machine_import_of(change->after).expected)
			string_set_add(&expected, change->name);
	}
	guests = store_select_nics(editor->instance->db, &arena, &selection);
	list_for_each (nic, &guests)
		vm_derive_note(editor, nic->vm_id);
	for (size_t i = 0; (dict_size(&macs) || dict_size(&expected)) && i < own->nr; i++) {
		const struct vm_nic nic = vm_nic_of_spec(&arena, own->list[i]->spec);

		if (has_mac_among(own->list[i]->spec, &macs) || dict_has(&expected, nic.vm))
			vm_derive_note(editor, nic.vm_id);
	}
}

int vm_derive_due(struct vport_editor *editor)
{
	struct string_set *due = &editor->inventory.due;
	_cleanup_dict_ struct string_set saved = {};
	struct round round = {.editor = editor};

	if (dict_size(&editor->inventory.failed) && monotonic_ns() >= editor->inventory.retry_ns)
		dict_for_each_key (vm_id, &editor->inventory.failed)
			vm_derive_note(editor, vm_id);
	if (!dict_size(due) && !editor->vports->news.underived.nr)
		return 0;
	/* The VMs' vports are looked up in state.db. */
	if (dict_size(due))
		vports_save(editor->realised);
	round.entries = arena_take_json(&round.arena, must_have(json_array()));
	add_saved_vports(&round, &saved);
	vm_derive_note_borrowers(editor, due);
	vm_derive_note_borrowers(editor, &saved);
	dict_for_each_key (vm_id, due)
		derive_vm(&round, vm_id, true);
	dict_for_each_key (vm_id, &saved)
		if (!dict_has(due, vm_id))
			derive_vm(&round, vm_id, false);
	dict_clear(due);

	if (remote_vports_put(&editor->realised->remote, round.entries) > 0)
		vports_realise_pending(editor->realised);
	if (round.own.nr)
		set_vports(&round, round.own.items, round.own.nr);
	spec_changes_free(&round.own);
	arena_free(&round.arena);
	return round.error;
}

void vm_derive_start(struct vport_editor *editor)
{
	struct vports *vports = editor->vports;

	for (size_t i = 0; i < vports->nr; i++)
		slot_set_put(&vports->news.underived, vports->list[i]->slot, true);
}

void vm_derive_stop(struct vport_editor *editor)
{
	dict_clear(&editor->inventory.due);
	dict_clear(&editor->inventory.failed);
	dict_clear(&editor->inventory.suspects);
}
