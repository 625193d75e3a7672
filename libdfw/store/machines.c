// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the machines outside in the inventory of state.db. */
#include "libdfw/store/machines.h"
#include "common/base/hash_table.h"
#include "common/base/log.h"
#include "libdfw/store/vports.h"
#include "policy/machine_tags.h"

#define SHARERS_MAX 16 /* of one MAC; replicas may have that of their original */

RECORD_DEFINE(machine_guest, MACHINE_GUEST_FIELDS);

int saved_machines_read(struct db *db, struct arena *arena, struct machine_list *list)
{
	_cleanup_query_ struct db_query query = saved_facts_below(db, INDEX_MACHINE);
	struct facts facts;

	*list = (struct machine_list){};
	while (saved_facts_next(&query, arena, &facts)) {
		const struct machine *machine = machine_of_facts(arena, &facts);

		if (machine)
			*list_push(arena, list) = *machine;
	}
	if (query.error < 0)
		return fail(-EIO, "cannot read the machines outside: %s",
			    failure_text(query.error));
	return 0;
}

const char *saved_machine_id(struct db *db, struct arena *arena, const char *name)
{
	const struct string_list ids =
		saved_facts_find(db, arena, arena_printf(arena, INDEX_MACHINE "%s", name), 1);

	return ids.nr ? ids.items[0] : NULL;
}

struct machine *saved_machine(struct db *db, struct arena *arena, const char *name)
{
	const char *id = saved_machine_id(db, arena, name);
	struct facts facts = {};

	if (id)
		facts = saved_facts(db, arena, id);
	return machine_of_facts(arena, &facts);
}

struct machine_list saved_machines_with_mac(struct db *db, struct arena *arena, const char *mac)
{
	const struct string_list ids =
		saved_facts_find(db, arena, arena_printf(arena, INDEX_MAC "%s", mac), SHARERS_MAX);
	struct machine_list machines = {};

	list_for_each (id, &ids) {
		const struct facts facts = saved_facts(db, arena, *id);
		const struct machine *machine = machine_of_facts(arena, &facts);

		if (machine)
			*list_push(arena, &machines) = *machine;
	}
	return machines;
}

static void add_guest(struct arena *arena, struct hash_table *guests,
		      const struct vport_cursor *cursor)
{
	const struct vport_spec *spec = cursor->spec;
	const char *unannounced = tags_get(spec->tags, spec->nr_tags, UNANNOUNCED_TAG);
	const char *name = string_or(unannounced, tags_get(spec->tags, spec->nr_tags, MACHINE_TAG));
	struct machine_guest *guest;
	struct vm_nic nic;

	if (!name || cursor->liveness == LIVENESS_ENDED)
		return;
	guest = hash_table_add_name(arena, guests, arena_strdup(arena, name),
				    arena_new(arena, struct machine_guest, 1));
	if (guest->runs)
		return;
	nic = vm_nic_of_spec(arena, spec);
	*guest = (struct machine_guest){.vm = nic.vm,
					.id = nic.vm_id,
					.runs = cursor->liveness > LIVENESS_VM_STOPPED,
					.unannounced = unannounced != NULL};
	if (cursor->host)
		guest->host = arena_strdup(arena, cursor->host);
}

struct hash_table saved_machine_guests(struct db *db, struct arena *arena, const char *name)
{
	static const char *const keys[] = {MACHINE_TAG, UNANNOUNCED_TAG};
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	struct hash_table guests = {};

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		if (name)
			select_by_tag(&selection, arena_printf(arena, "%s=%s", keys[i], name));
		else
			select_by_tag_key(&selection, keys[i]);
	}
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor))
		add_guest(arena, &guests, &cursor);
	return guests;
}

static struct string_map changed_values(struct arena *arena, const struct machine_change *change,
					const struct facts *facts)
{
	const struct string_map before = machine_as_facts(arena, change->before, facts);
	const struct string_map after = machine_as_facts(arena, change->after, facts);
	struct string_map values = {};

	list_for_each (value, &before)
		if (!string_map_get(&after, value->key))
			list_push(arena, &values)->key = value->key;
	list_for_each (value, &after)
		if (!streq(facts_value(facts, value->key), value->value))
			*list_push(arena, &values) = *value;
	return values;
}

void saved_machine_write(struct fact_writer *writer, const struct machine_change *change)
{
	_cleanup_arena_ struct arena arena = {};
	const char *id = saved_machine_id(writer->db, &arena, change->name);
	struct string_map values = {};
	struct facts facts;

	if (!id)
		id = fact_writer_new_id(writer,
					arena_printf(&arena, POLICY_MACHINE "%s", change->name));
	facts = saved_facts(writer->db, &arena, id);
	if (change->before && change->after)
		values = changed_values(&arena, change, &facts);
	else if (change->after)
		values = machine_as_facts(&arena, change->after, &(struct facts){});
	/* A new machine must not get a change that has crossed with its namesake's deletion. */
	if (!change->after || (!change->before && facts.nr))
		list_push(&arena, &values)->key = FACT_CLEARS;
	fact_writer_put(writer, id, &values, fact_writer_stamp(writer));
}

int saved_machine_conflict(struct db *db, const char *name, struct arena *arena,
			   struct vport_conflict **conflict)
{
	char text[UUID_TEXT_LEN];
	uint8_t uuid[16];

	machine_uuid(name, uuid);
	return store_get_conflict(db, uuid_format(uuid, text), arena, conflict);
}

static void leave_out_lost(struct policy_vport *vport, uint32_t lost)
{
	struct dfw_addr *addresses = (struct dfw_addr *)vport->addresses;
	size_t nr_kept = 0;

	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (!(lost >> i & 1))
			addresses[nr_kept++] = addresses[i];
	vport->nr_addresses = nr_kept;
}

int saved_machines_as_vports(struct db *db, struct arena *arena, struct machine_vports *vports)
{
	struct machine_list machines;
	int r = saved_machines_read(db, arena, &machines);

	*vports = (struct machine_vports){};
	if (r < 0)
		return r;
	list_for_each (machine, &machines) {
		struct policy_vport *vport = list_push(arena, vports);
		struct vport_conflict *conflict;

		*vport = machine_as_vport(arena, machine);
		r = saved_machine_conflict(db, machine->name, arena, &conflict);
		if (r < 0)
			return r;
		if (conflict)
			leave_out_lost(vport, conflict->lost_addresses);
	}
	return 0;
}
