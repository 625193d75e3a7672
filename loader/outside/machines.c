// SPDX-License-Identifier: GPL-2.0
/* Checks changes of the machines outside, and applies them to the groups. */
#include "loader/outside/machines.h"
#include "common/base/addr.h"
#include "libdfw/model/etag.h"
#include "libdfw/model/vports/claims.h"
#include "libdfw/store/machines.h"
#include "loader/change/vport_editor.h"
#include "loader/state/vports.h"
#include "loader/vms/given_tags.h"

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

static int read_given_tags(struct given_tags *tags, const struct machine *machine,
			   struct machine_settings *settings)
{
	const struct policy_vport present = machine_as_vport(tags->arena, machine);
	const json_t *request = arena_take_json(
		tags->arena, value_encode_request(&type_machine_settings, settings));
	const int r = given_tags_read(tags, &present, &request);

	if (r < 0)
		return fail_invalid("machine \"%.80s\": %s", machine->name, failure_text(r));
	return record_decode(machine_settings, request, tags->arena, settings);
}

/* Sets change->after. */
static int apply_edit(struct given_tags *tags, const struct machine_edit *edit,
		      struct machine_change *change)
{
	struct machine_settings settings = edit->settings;
	_cleanup_json_ json_t *present = NULL;
	struct arena *arena = tags->arena;
	int r;

	if (change->before && edit->if_match)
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
	r = read_given_tags(tags, change->after, &settings);
	if (r < 0)
		return r;
	return apply_settings(arena, change->after, &settings);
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
	const struct realised *realised;
	struct given_tags *tags;
	struct machine_change_list changes;
	struct hash_table edits; /* maps the name of a machine to its struct machine_edit */
};

static int plan_edit(struct machine_plan *plan, struct machine_edit *edit)
{
	struct machine_change change = {.name = machine_plain_name(edit->settings.name)};
	int r;

	if (hash_table_add_name(plan->arena, &plan->edits, change.name, edit) != edit)
		return fail_invalid("machine %.80s is given twice", change.name);
	change.before = saved_machine(plan->realised->instance->db, plan->arena, change.name);
	r = apply_edit(plan->tags, edit, &change);
	if (r == 0 && !record_equal(optional_machine, &change.before, &change.after))
		*list_push(plan->arena, &plan->changes) = change;
	return r;
}

/* Whether the machine had the address before the change, in the same address space. */
static bool had_address(const struct machine_plan *plan, const struct policy_vport *machine,
			const struct dfw_addr *address)
{
	const struct remote_vport *old;
	uint8_t uuid[16];

	machine_uuid(machine_plain_name(machine->name), uuid);
	old = machine_set_find(plan->realised->remote.machines, uuid);
	return old && vports_meet(&old->vport, machine) &&
	       addr_listed(old->vport.addresses, old->vport.nr_addresses, address);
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
static int check_new_addresses(const struct machine_plan *plan, struct machine_set *after)
{
	const struct realised *realised = plan->realised;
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

static bool changes_addresses(const struct machine_change_list *changes)
{
	list_for_each (change, changes) {
		const struct machine *before = change->before, *after = change->after;

		if (after && (!before || !streq(before->network, after->network) ||
			      !record_equal(string_list, &before->ips, &after->ips)))
			return true;
	}
	return false;
}

int machines_plan(const struct realised *realised, struct given_tags *tags,
		  const struct machine_edit_list *edits, struct machine_change_list *changes,
		  struct machine_set **after)
{
	const struct machine_set *before = realised->remote.machines;
	struct machine_plan plan = {.arena = tags->arena, .realised = realised, .tags = tags};

	list_for_each (edit, edits) {
		const int r = plan_edit(&plan, edit);

		if (r < 0)
			return at_place(edit, r);
	}
	*changes = plan.changes;
	if (!changes->nr)
		return 0;
	*after = machine_set_after(before, changes);
	if (machine_set_size(*after) > MAX(machine_set_size(before), (size_t)MACHINES_MAX))
		return fail_invalid("there can be at most %d machines outside", MACHINES_MAX);
	if (!changes_addresses(changes))
		return 0;
	return check_new_addresses(&plan, *after);
}

/* ---- Applying -------------------------------------------------------------------------------- */

void machines_enforce(struct realised *realised, const struct machine_change_list *changes)
{
	struct remote_vports *remote = &realised->remote;
	struct machine_set *after;

	if (!changes->nr)
		return;
	after = machine_set_after(remote->machines, changes);
	dict_for_each (old, &after->replaced)
		remote_vport_note(remote, old);
	list_for_each (new, &after->added)
		remote_vport_note(remote, *new);
	machine_set_commit(remote->machines, after);
	vports_realise_pending(realised);
}

int machines_reload(struct realised *realised)
{
	struct machine_set *old = realised->remote.machines;
	const int r = machines_open(realised);

	if (r < 0)
		return r;
	machine_set_free(old);
	remote_vports_track(&realised->remote, false);
	vports_realise_pending(realised);
	return 0;
}

struct string_map machines_in_conflict(const struct realised *realised, struct arena *arena)
{
	struct string_map texts = {};

	list_for_each (machine, &realised->remote.machines->vports) {
		const struct vport_conflict *conflict =
			conflicts_find(&realised->conflicts, (*machine)->uuid);

		if (conflict)
			*list_push(arena, &texts) =
				(struct string_entry){machine_plain_name((*machine)->vport.name),
						      conflict_text_of_machine(conflict, arena)};
	}
	return texts;
}
