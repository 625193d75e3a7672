// SPDX-License-Identifier: GPL-2.0
/* Checks changes of the machines outside, and applies them to the groups. */
#include "loader/outside/machines.h"
#include "common/base/addr.h"
#include "libdfw/model/etag.h"
#include "libdfw/model/vports/claims.h"
#include "libdfw/store/machines.h"
#include "libdfw/store/vports.h"
#include "loader/change/vport_editor.h"
#include "loader/outside/arrivals.h"
#include "loader/state/vports.h"
#include "loader/vms/given_tags.h"
#include "policy/machine_tags.h"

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

/* One of a machine's two lists. */
struct machine_items {
	const char *noun;
	const char *placeholder;
	const char *(*spell)(struct arena *arena, const char *text);
};

static const struct machine_items address_items = {"address", "ADDRESS", machine_spell_address};
static const struct machine_items mac_items = {"MAC", "MAC", machine_spell_mac};

static int edit_items(struct arena *arena, const char *name, const struct machine_items *kind,
		      const struct string_list *given, struct string_list *items)
{
	const bool replaces = !given->nr || !has_sign(given->items[0]);
	struct string_list added = {}, removed = {}, next = {};

	if (given->nr > 2 * (size_t)MAX(DFW_VPORT_ADDRESSES, MACHINE_MACS_MAX))
		return fail_invalid("machine %s: it has at most %d IP addresses and %d MACs", name,
				    DFW_VPORT_ADDRESSES, MACHINE_MACS_MAX);
	list_for_each (text, given) {
		const char *item = kind->spell(arena, replaces ? *text : *text + 1);

		if (has_sign(*text) == replaces)
			return fail_invalid("machine %s: give either all its addresses, or only "
					    "+%s and -%s",
					    name, kind->placeholder, kind->placeholder);
		if (**text != '-')
			*list_push(arena, &added) = item;
		else if (string_list_has(items, item))
			*list_push(arena, &removed) = item;
		else
			return fail_invalid("machine %s does not have the %s %.64s", name,
					    kind->noun, item);
	}
	list_for_each (item, items)
		if (!replaces && !string_list_has(&removed, *item) &&
		    !string_list_has(&added, *item))
			*list_push(arena, &next) = *item;
	list_for_each (item, &added)
		*list_push(arena, &next) = *item;
	*items = next;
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
	int r = 0;

	if (settings->ips)
		r = edit_items(arena, machine->name, &address_items, settings->ips, &machine->ips);
	if (r == 0 && settings->macs)
		r = edit_items(arena, machine->name, &mac_items, settings->macs, &machine->macs);
	if (r < 0)
		return r;
	if (settings->wave)
		machine->wave = settings->wave[0] ? settings->wave : NULL;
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
	struct hash_table changes_by_name, changes_by_mac; /* those that leave a machine */
	struct hash_table copied; /* the machines' new addresses that their own VMs have */
	struct machine_set *after;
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

static int refuse_address(const struct machine_plan *plan, const char *name,
			  const struct dfw_addr *address, const char *owner)
{
	char text[ADDR_TEXT_LEN];

	return at_place(hash_table_find_name(&plan->edits, name),
			fail_invalid("machine %s: address %s belongs to %s", name,
				     addr_format(address, text), owner));
}

static int check_candidate(const struct machine_plan *plan, const struct candidate *candidate)
{
	const struct policy_vport *machine = candidate->vport;

	for (size_t i = 0; i < machine->nr_addresses; i++) {
		const struct dfw_addr *address = &machine->addresses[i];
		const char *owner = "another vport or machine";

		if (vport_keeps(machine, i) || had_address(plan, machine, address))
			continue;
		if (hash_table_find(&plan->copied, address, sizeof(*address)))
			continue;
		if (candidate->address == address)
			owner = conflict_party(candidate_conflict(candidate).vport, plan->arena);
		return refuse_address(plan, machine_plain_name(machine->name), address, owner);
	}
	return 0;
}

/* A vport of any host. */
struct known_vport {
	struct policy_vport vport;
	struct string_list macs;
	bool runs;
};

static bool is_copy_of(const struct known_vport *known, const struct machine *machine)
{
	list_for_each (mac, &known->macs)
		if (string_list_has(&machine->macs, *mac))
			return true;
	return streq(vport_machine_name(&known->vport), machine->name);
}

/* Refuses a machine's new address that the vport has, unless its VM is a copy of that machine. */
static int check_vports_address(struct machine_plan *plan, const struct known_vport *known,
				uint64_t space, const struct dfw_addr *address)
{
	const struct remote_vport *owner = machine_set_owner(plan->after, space, address);
	const struct machine_change *change;

	if (!owner || had_address(plan, &owner->vport, address))
		return 0;
	change = hash_table_find_name(&plan->changes_by_name, vport_vm_name(&owner->vport));
	if (!is_copy_of(known, change->after))
		return refuse_address(plan, change->name, address,
				      conflict_party(known->vport.name, plan->arena));
	hash_table_add(plan->arena, &plan->copied, address, sizeof(*address), plan);
	return 0;
}

/* Refuses a change that would put the vport's running VM into quarantine for its MAC. */
static int check_vports_mac(const struct machine_plan *plan, const struct known_vport *known,
			    const char *mac)
{
	const struct machine_change *change = hash_table_find_name(&plan->changes_by_mac, mac);
	const struct machine *before;

	if (!change || change->after->wave || !known->runs)
		return 0;
	before = change->before;
	if (before && !before->wave && string_list_has(&before->macs, mac))
		return 0;
	return at_place(hash_table_find_name(&plan->edits, change->name),
			fail_invalid("machine %s: VM %s runs with its MAC %s, and would be in "
				     "quarantine unless the machine is in a wave",
				     change->name, vport_vm_name(&known->vport), mac));
}

static int check_vport(struct machine_plan *plan, const struct known_vport *known)
{
	const struct policy_vport *vport = &known->vport;
	int r = 0;

	for (size_t i = 0; i < known->macs.nr && r == 0; i++)
		r = check_vports_mac(plan, known, known->macs.items[i]);
	for (size_t k = 0; k < vport_nr_spaces(vport); k++)
		for (size_t i = 0; i < vport->nr_addresses && r == 0; i++)
			r = check_vports_address(plan, known, vport_space(vport, k),
						 &vport->addresses[i]);
	return r;
}

static struct string_list remote_macs(struct arena *arena, const struct remote_vport *remote)
{
	_cleanup_json_ json_t *json = remote_vport_decode(remote);
	struct string_list given = {}, macs = {};

	record_decode(string_list, json_object_get(json, "macs"), arena, &given);
	list_for_each (mac, &given)
		*list_push(arena, &macs) = arena_strdup(arena, *mac);
	return macs;
}

static int check_vports(struct machine_plan *plan)
{
	const struct remote_vports *remote = &plan->realised->remote;
	const struct vports *own = plan->realised->vports;
	struct arena *arena = plan->arena;
	int r = 0;

	for (size_t i = 0; i < own->nr && r == 0; i++) {
		const struct vport_spec *spec = own->list[i]->spec;
		const struct known_vport known = {vport_of_spec(spec), spec_mac_texts(arena, spec),
						  spec->attached && !spec->no_carrier};

		r = check_vport(plan, &known);
	}
	for (size_t i = 0; i < remote->nr && r == 0; i++) {
		const struct remote_vport *other = remote->list[i];
		struct known_vport known = {other->vport,
					    .runs = other->liveness == LIVENESS_DEVICE};

		if (plan->changes_by_mac.nr)
			known.macs = remote_macs(arena, other);
		if (other->liveness != LIVENESS_ENDED)
			r = check_vport(plan, &known);
	}
	return r;
}

/* A guest must be one machine. Replicas outside may have their original's MAC. */
static int check_wave(const struct machine_plan *plan, const struct machine *machine,
		      const char *mac, struct hash_table *announced)
{
	const struct machine_list sharers =
		saved_machines_with_mac(plan->realised->instance->db, plan->arena, mac);
	const struct machine *other =
		hash_table_add_name(plan->arena, announced, mac, (void *)machine);

	list_for_each (sharer, &sharers)
		if (sharer->wave && !hash_table_find_name(&plan->edits, sharer->name))
			other = sharer;
	if (other == machine)
		return 0;
	return fail_invalid("machine %s has the MAC %s, and so has %s of wave %s: only one of them "
			    "can be in a wave",
			    machine->name, mac, other->name, other->wave);
}

static int index_changes(struct machine_plan *plan)
{
	struct hash_table announced = {};

	list_for_each (change, &plan->changes) {
		const struct machine *machine = change->after;

		if (!machine)
			continue;
		hash_table_add_name(plan->arena, &plan->changes_by_name, change->name, change);
		list_for_each (mac, &machine->macs) {
			const int r =
				machine->wave ? check_wave(plan, machine, *mac, &announced) : 0;

			if (r < 0)
				return r;
			hash_table_add_name(plan->arena, &plan->changes_by_mac, *mac, change);
		}
	}
	return 0;
}

/* Refuses a new address of a machine that would not count for it. */
static int check_new_addresses(const struct machine_plan *plan)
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
	remote.machines = plan->after;
	r = inventory_list(&listing, realised->policy, specs, own->nr, &remote);
	if (r < 0)
		return fail_errno(r, "cannot list the vports");
	for (size_t i = 0; i < listing.nr_candidates && r == 0; i++)
		if (vport_is_machine(&listing.vports[i]))
			r = check_candidate(plan, &listing.candidates[i]);
	return r;
}

static bool changes_identities(const struct machine_change_list *changes)
{
	list_for_each (change, changes) {
		const struct machine *before = change->before, *after = change->after;

		if (after && (!before || !streq(before->network, after->network) ||
			      !record_equal(string_list, &before->ips, &after->ips) ||
			      !record_equal(string_list, &before->macs, &after->macs) ||
			      (before->wave && !after->wave)))
			return true;
	}
	return false;
}

int machines_plan(const struct realised *realised, struct given_tags *tags,
		  const struct machine_edit_list *edits, struct machine_change_list *changes)
{
	_cleanup_machine_set_ struct machine_set *after = NULL;
	const struct machine_set *before = realised->remote.machines;
	struct machine_plan plan = {.arena = tags->arena, .realised = realised, .tags = tags};
	int r;

	list_for_each (edit, edits) {
		r = plan_edit(&plan, edit);
		if (r < 0)
			return at_place(edit, r);
	}
	*changes = plan.changes;
	if (!changes->nr)
		return 0;
	plan.after = after = machine_set_after(before, changes);
	if (machine_set_size(after) > MAX(machine_set_size(before), (size_t)MACHINES_MAX))
		return fail_invalid("there can be at most %d machines outside", MACHINES_MAX);
	r = index_changes(&plan);
	if (r < 0 || !changes_identities(changes))
		return r;
	r = check_vports(&plan);
	if (r < 0)
		return r;
	return check_new_addresses(&plan);
}

/* ---- What the gate sees ---------------------------------------------------------------------- */

/* Whether no packet can have the machine's tags but by a VM that keeps its denials. */
static bool has_moved_in(const struct realised *realised, struct arena *arena,
			 const struct machine *machine)
{
	const struct hash_table guests =
		saved_machine_guests(realised->instance->db, arena, machine->name);
	const struct machine_guest *guest = hash_table_find_name(&guests, machine->name);
	const struct vport_conflict *conflict;
	uint8_t uuid[16];

	if (guest)
		return !guest->unannounced && (guest->runs || !machine->ips.nr);
	machine_uuid(machine->name, uuid);
	conflict = conflicts_find(&realised->conflicts, uuid);
	return conflict && !conflict->disputed_addresses &&
	       (size_t)__builtin_popcount(conflict->lost_addresses) == machine->ips.nr;
}

static const struct policy_vport *kept_vport(struct arena *arena, struct vport_spec *spec)
{
	const struct policy_vport vport = vport_of_spec(spec);

	arena_on_free(arena, spec_release, spec);
	return arena_copy(arena, &vport, sizeof(vport));
}

static void propose_guests(struct db *db, struct arena *arena, const struct machine *machine,
			   struct proposed_retags *retagged)
{
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_cursor_ struct vport_cursor cursor = {};

	select_by_tag(&selection, arena_printf(arena, MACHINE_TAG "=%s", machine->name));
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor)) {
		struct vport_spec *next = spec_copy(cursor.spec);

		vm_record_put_origin(next, arrival_origin_of(arena, machine));
		*list_push(arena, retagged) = (struct proposed_retag){
			kept_vport(arena, TAKE_PTR(cursor.spec)), kept_vport(arena, next)};
	}
}

struct machine_set *machines_propose(const struct realised *realised, struct arena *arena,
				     const struct machine_change_list *changes,
				     struct proposed_retags *retagged)
{
	struct machine_change_list proposed = {};

	list_for_each (change, changes) {
		const struct machine *before = change->before, *after = change->after;

		if (after || !has_moved_in(realised, arena, before))
			*list_push(arena, &proposed) = *change;
		if (before && after && !record_equal(string_map, &before->tags, &after->tags))
			propose_guests(realised->instance->db, arena, after, retagged);
	}
	return machine_set_after(realised->remote.machines, &proposed);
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

static struct vm_nic nic_with_uuid(const struct realised *realised, struct arena *arena,
				   const uint8_t uuid[16])
{
	const struct vport *own = vports_find_uuid(realised->vports, uuid);
	const struct remote_vport *remote = remote_vports_find(&realised->remote, uuid);

	if (own)
		return vm_nic_of_spec(arena, own->spec);
	if (remote)
		return remote_vport_nic(arena, remote);
	return (struct vm_nic){};
}

static const char *describe_unannounced(struct db *db, struct arena *arena,
					const struct vm_nic *nic,
					const struct vport_conflict *conflict)
{
	const struct machine *machine = saved_machine(db, arena, conflict->vport);
	const char *what = "MAC", *remedy;
	char text[ADDR_TEXT_LEN];

	if (addr_is_unicast(&conflict->address))
		what = arena_printf(arena, "address %s", addr_format(&conflict->address, text));
	if (addr_is_unicast(&conflict->address) || (machine && machine->wave))
		remedy = arena_printf(arena, "vm set %s --tag +" MACHINE_TAG "=%s", nic->vm_id,
				      conflict->vport);
	else
		remedy = arena_printf(arena, "wave add late %s", conflict->vport);
	return arena_printf(
		arena,
		"VM %s has its %s, but came unannounced, and is in quarantine; if it is "
		"this machine, run `dfwctl %s`",
		nic->vm, what, remedy);
}

static void add_unannounced(const struct realised *realised, struct arena *arena,
			    struct string_map *texts)
{
	const struct string_list uuids = conflicts_unannounced(&realised->conflicts, arena);
	_cleanup_dict_ struct string_set told = {};

	list_for_each (text, &uuids) {
		const struct vport_conflict *conflict;
		struct vm_nic nic;
		uint8_t uuid[16];

		uuid_parse(*text, uuid);
		conflict = conflicts_find(&realised->conflicts, uuid);
		nic = nic_with_uuid(realised, arena, uuid);
		if (nic.vm_id && string_set_add(&told, nic.vm_id))
			*list_push(arena, texts) = (struct string_entry){
				conflict->vport, describe_unannounced(realised->instance->db, arena,
								      &nic, conflict)};
	}
}

struct string_map machines_in_conflict(const struct realised *realised, struct arena *arena)
{
	struct string_map texts = {};

	list_for_each (machine, &realised->remote.machines->vports) {
		const struct vport_conflict *conflict =
			conflicts_find(&realised->conflicts, (*machine)->uuid);

		if (conflict && conflict->loss != LOSS_NONE)
			*list_push(arena, &texts) =
				(struct string_entry){machine_plain_name((*machine)->vport.name),
						      conflict_text_of_machine(conflict, arena)};
	}
	add_unannounced(realised, arena, &texts);
	return texts;
}
