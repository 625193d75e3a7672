// SPDX-License-Identifier: GPL-2.0
/* Checks changes of the machines outside, saves them, and applies them to the groups. */
#include "loader/outside/machines.h"
#include "common/base/addr.h"
#include "libdfw/model/etag.h"
#include "libdfw/model/vports/claims.h"
#include "libdfw/store/machines.h"
#include "loader/change/vport_editor.h"
#include "loader/denials/change_gate.h"
#include "loader/realise/save.h"

int machines_open(struct realised *realised)
{
	_cleanup_arena_ struct arena arena = {};
	struct machine_list saved;
	const int r = saved_machines_read(realised->instance->db, &arena, &saved);

	if (r < 0)
		return r;
	realised->remote.machines = machine_set_new(&saved);
	return 0;
}

/* ---- Edits ----------------------------------------------------------------------------------- */

static bool has_sign(const char *text)
{
	return text[0] == '+' || text[0] == '-';
}

static int edit_addresses(struct arena *arena, struct machine *machine,
			  const struct string_list *given)
{
	const bool replaces = !given->nr || !has_sign(given->items[0]);
	struct string_list added = {}, removed = {}, ips = {};

	if (given->nr > 2 * (size_t)DFW_VPORT_ADDRESSES)
		return fail_invalid("machine %s: it has at most %d IP addresses", machine->name,
				    DFW_VPORT_ADDRESSES);
	list_for_each (text, given) {
		const char *address = machine_spell_address(arena, replaces ? *text : *text + 1);

		if (has_sign(*text) == replaces)
			return fail_invalid("machine %s: give either all its addresses, or only "
					    "+ADDRESS and -ADDRESS",
					    machine->name);
		if (**text != '-')
			*list_push(arena, &added) = address;
		else if (string_list_has(&machine->ips, address))
			*list_push(arena, &removed) = address;
		else
			return fail_invalid("machine %s does not have the address %.64s",
					    machine->name, address);
	}
	list_for_each (ip, &machine->ips)
		if (!replaces && !string_list_has(&removed, *ip) && !string_list_has(&added, *ip))
			*list_push(arena, &ips) = *ip;
	list_for_each (ip, &added)
		*list_push(arena, &ips) = *ip;
	machine->ips = ips;
	return 0;
}

static int compare_tag_keys(const void *a, const void *b)
{
	const struct string_entry *left = a, *right = b;

	return strcmp(left->key, right->key);
}

static struct string_map tags_after(struct arena *arena, const struct string_map *tags,
				    const struct string_map *changes)
{
	_cleanup_dict_ struct string_set changed = {};
	struct string_map after = {};

	list_for_each (change, changes)
		if (string_set_add(&changed, change->key) && change->value)
			*list_push(arena, &after) = *change;
	list_for_each (tag, tags)
		if (!dict_has(&changed, tag->key))
			*list_push(arena, &after) = *tag;
	list_sort(&after, compare_tag_keys);
	return after;
}

static int apply_settings(struct arena *arena, struct machine *machine,
			  const struct machine_settings *settings)
{
	if (settings->ips) {
		const int r = edit_addresses(arena, machine, settings->ips);

		if (r < 0)
			return r;
	}
	if (settings->network)
		machine->network = settings->network[0] ? settings->network : NULL;
	if (settings->tags)
		machine->tags = *settings->tags;
	machine->tags = tags_after(arena, &machine->tags, &settings->tag_changes);
	return machine_check(machine);
}

/* Sets change->after. */
static int apply_edit(struct arena *arena, const struct machine_edit *edit,
		      struct machine_change *change)
{
	_cleanup_json_ json_t *present = NULL;
	int r;

	if (change->before)
		present = record_encode(machine, change->before);
	r = etag_check(edit->if_match, present);
	if (r < 0)
		return r;
	if (change->before && edit->action == MACHINE_ADD)
		return fail_invalid("there is a machine %s already", change->name);
	if (!change->before && (edit->action == MACHINE_SET || edit->action == MACHINE_DEL))
		return fail_invalid("there is no machine \"%.80s\"", change->name);
	if (edit->action == MACHINE_DEL)
		return 0;
	change->after = arena_new(arena, struct machine, 1);
	change->after->name = change->name;
	if (change->before)
		*change->after = *change->before;
	return apply_settings(arena, change->after, &edit->settings);
}

/* Begins the text of the failure `r` with the place of the edit, if it has one. */
static int at_place(const struct machine_edit *edit, int r)
{
	if (!edit->place)
		return r;
	return fail_invalid("%.256s: %s", edit->place, failure_text(r));
}

/* ---- Checks ---------------------------------------------------------------------------------- */

struct machine_plan {
	struct arena *arena;
	const struct machine_list *before;
	struct machine_change_list changes;
	struct hash_table edits; /* maps the name of a machine to its struct machine_edit */
};

static int plan_edit(struct machine_plan *plan, struct machine_edit *edit)
{
	struct machine_change change = {.name = machine_plain_name(edit->settings.name)};
	int r;

	if (hash_table_add_name(plan->arena, &plan->edits, change.name, edit) != edit)
		return fail_invalid("machine %.80s is given twice", change.name);
	change.before = (struct machine *)machine_list_find(plan->before, change.name);
	r = apply_edit(plan->arena, edit, &change);
	if (r == 0 && !record_equal(optional_machine, &change.before, &change.after))
		*list_push(plan->arena, &plan->changes) = change;
	return r;
}

/* Whether the machine had the address before the change, in the same address space. */
static bool had_address(const struct machine_plan *plan, const struct policy_vport *machine,
			const struct dfw_addr *address)
{
	const struct machine *old =
		machine_list_find(plan->before, machine_plain_name(machine->name));
	struct policy_vport before;

	if (!old)
		return false;
	before = machine_as_vport(plan->arena, old);
	return vports_meet(&before, machine) &&
	       addr_listed(before.addresses, before.nr_addresses, address);
}

static int check_candidate(const struct machine_plan *plan, const struct candidate *candidate)
{
	const struct policy_vport *machine = candidate->vport;
	const char *name = machine_plain_name(machine->name);
	char text[ADDR_TEXT_LEN];

	for (size_t i = 0; i < machine->nr_addresses; i++) {
		const struct dfw_addr *address = &machine->addresses[i];
		const char *owner = "another vport or machine";

		if (vport_keeps(machine, i) || had_address(plan, machine, address))
			continue;
		if (candidate->address == address)
			owner = conflict_party(candidate_conflict(candidate).vport, plan->arena);
		return at_place(hash_table_find_name(&plan->edits, name),
				fail_invalid("machine %s: address %s belongs to %s", name,
					     addr_format(address, text), owner));
	}
	return 0;
}

/* Refuses a new address of a machine that would not count for it. */
static int check_new_addresses(const struct machine_plan *plan, const struct realised *realised,
			       struct machine_set *after)
{
	const struct vports *own = realised->vports;
	const struct vport_spec **specs =
		arena_new(plan->arena, const struct vport_spec *, own->nr);
	_cleanup_(listing_free) struct listing listing = {};
	struct remote_vports remote = realised->remote;
	int r;

	for (size_t i = 0; i < own->nr; i++)
		specs[i] = own->list[i]->spec;
	remote.machines = after;
	r = inventory_list(&listing, realised->policy, specs, own->nr, &remote);
	if (r < 0)
		return fail_errno(r, "cannot list the vports");
	for (size_t i = 0; i < listing.nr_candidates && r == 0; i++)
		if (vport_is_machine(&listing.vports[i]))
			r = check_candidate(plan, &listing.candidates[i]);
	return r;
}

int machines_plan(const struct vport_editor *editor, struct arena *arena,
		  const struct machine_apply_arguments *arguments,
		  struct machine_change_list *changes, struct machine_list *after)
{
	struct machine_plan plan = {arena, .before = &editor->realised->remote.machines->records};
	_cleanup_machine_set_ struct machine_set *set = NULL;
	struct force force = arguments->options.force;
	int r;

	list_for_each (edit, &arguments->machines) {
		r = plan_edit(&plan, edit);
		if (r < 0)
			return at_place(edit, r);
	}
	*after = machine_list_after(arena, plan.before, &plan.changes);
	if (after->nr > MACHINES_MAX && after->nr > plan.before->nr)
		return fail_invalid("there can be at most %d machines outside", MACHINES_MAX);
	set = machine_set_new(after);
	r = check_new_addresses(&plan, editor->realised, set);
	force_spend(&force, CHECK_LOCKOUT);
	if (r == 0)
		r = change_gate(editor, &(struct proposed_change){.machines = set}, force);
	/* The changes must outlive the present set, which applying them frees. */
	record_copy(machine_change_list, arena, changes, &plan.changes);
	return r;
}

/* ---- Applying -------------------------------------------------------------------------------- */

/* Compares with the database, which is behind after a failure to write it. */
static int save_machines(struct db *db, const struct machine_list *list)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_arena_ struct arena arena = {};
	struct machine_change_list changes;
	struct machine_list saved;
	int r = saved_machines_read(db, &arena, &saved);

	if (r < 0)
		return r;
	changes = machine_list_compare(&arena, &saved, list);
	if (!changes.nr)
		return 0;
	r = db_begin(db, DB_URGENT, &transaction);
	if (r < 0)
		return r;
	saved_machines_change(db, &changes);
	return db_commit(&transaction);
}

static void enforce_machines(struct realised *realised, const struct machine_list *list)
{
	struct remote_vports *remote = &realised->remote;
	_cleanup_machine_set_ struct machine_set *old = remote->machines;
	_cleanup_arena_ struct arena arena = {};
	const struct machine_change_list changes =
		machine_list_compare(&arena, &old->records, list);

	remote->machines = machine_set_new(list);
	list_for_each (change, &changes) {
		uint8_t uuid[16];

		machine_uuid(change->name, uuid);
		remote_vport_note(remote,
				  machine_set_find(change->after ? remote->machines : old, uuid));
	}
	vports_realise_pending(realised);
}

int machines_replace(struct realised *realised, const struct machine_list *list, bool decided)
{
	const int r = save_machines(realised->instance->db, list);

	if (r < 0 && !decided)
		return r;
	enforce_machines(realised, list);
	if (r < 0)
		return fail_errno(r, "the machines outside are enforced, but not saved");
	/* Readers of state.db see the outcome of conflicts at once. A tick repeats this. */
	vports_save(realised);
	if (realised_lags(realised))
		return fail(-EIO, "the machines outside are saved, but not enforced yet: %s",
			    realised->failure);
	return 0;
}

struct string_map machines_in_conflict(const struct realised *realised, struct arena *arena)
{
	struct string_map texts = {};

	list_for_each (machine, &realised->remote.machines->records) {
		const struct vport_conflict *conflict;
		uint8_t uuid[16];

		machine_uuid(machine->name, uuid);
		conflict = conflicts_find(&realised->conflicts, uuid);
		if (conflict)
			*list_push(arena, &texts) = (struct string_entry){
				machine->name, conflict_text_of_machine(conflict, arena)};
	}
	return texts;
}
