// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the machines outside in the inventory of state.db. */
#include "libdfw/store/machines.h"
#include "common/base/log.h"
#include "libdfw/store/vports.h"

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
