// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the machines outside in state.db. */
#include "libdfw/store/machines.h"
#include "common/base/log.h"
#include "libdfw/store/vports.h"

int saved_machines_read(struct db *db, struct arena *arena, struct machine_list *list)
{
	_cleanup_query_ struct db_query query = {};

	*list = (struct machine_list){};
	if (db)
		query = db_query(db, "SELECT value FROM settings WHERE key GLOB '" POLICY_MACHINE
				     "*' ORDER BY key");
	while (db_next(&query))
		db_record(&query, 0, machine, arena, list_push(arena, list));
	if (query.error < 0)
		return fail(-EIO, "cannot read the machines outside: %s",
			    failure_text(query.error));
	list_for_each (machine, list) {
		const int r = machine_check(machine);

		if (r < 0)
			return fail(-EBADMSG, STATE_DB_FILE " is damaged: %s", failure_text(r));
	}
	return 0;
}

int saved_machines_of(const char *instance, struct arena *arena, struct machine_list *list)
{
	_cleanup_db_ struct db *db = NULL;
	const int r = store_open_vports(instance, &db);

	if (r < 0)
		return r;
	return saved_machines_read(db, arena, list);
}

void saved_machines_change(struct db *db, const struct machine_change_list *changes)
{
	list_for_each (change, changes) {
		char key[DFW_VPORT_NAME_LEN];

		snprintf(key, sizeof(key), POLICY_MACHINE "%s", change->name);
		if (change->after)
			state_set(db, key, machine, change->after);
		else
			state_unset(db, key);
	}
	state_db_count_change(db);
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
