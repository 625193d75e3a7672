// SPDX-License-Identifier: GPL-2.0
/* Converts the records of VMs and the machines outside of release 0.8 into facts. Each keeps its
 * version as its clock, so the newest of the hosts' copies counts, whichever is upgraded first. */
#include "libdfw/store/migrations/migrations.h"
#include "common/base/log.h"
#include "libdfw/store/machines.h"
#include "libdfw/store/vm_facts.h"

#define RECORDS_PER_SERIAL 1000

static void count_record(struct fact_writer *writer)
{
	if (writer->nr_written < RECORDS_PER_SERIAL)
		return;
	writer->nr_written = 0;
	writer->serial++;
}

/* A damaged row is skipped. dfwd reports it if it is that of a present vport. */
static int convert_vports(struct fact_writer *writer, const char *sql)
{
	_cleanup_query_ struct db_query query = db_query(writer->db, sql);

	while (db_next(&query)) {
		_cleanup_json_ json_t *entry = json_loads(db_text(&query, 0), 0, NULL);
		const bool plain = json_is_true(json_object_get(entry, "plain")) ||
				   json_is_true(json_object_get(entry, "revoked"));
		_cleanup_spec_ struct vport_spec *spec = NULL;

		if (!entry || spec_from_json(entry, &spec) < 0 || spec->arriving ||
		    json_is_true(json_object_get(entry, "by_pattern")))
			continue;
		vm_facts_write(writer, NULL, spec, FROM_RELEASE_0_8, plain);
		count_record(writer);
	}
	return query.error;
}

/* Any entry of the cluster log about a machine is newer than these. */
static int convert_machines(struct fact_writer *writer)
{
	_cleanup_query_ struct db_query query =
		db_query(writer->db, "SELECT value FROM settings WHERE key GLOB 'machine/*'");
	struct machine machine;

	writer->now_ms = 1;
	while (db_next(&query) && db_record(&query, 0, machine, writer->arena, &machine) == 0) {
		saved_machine_write(writer,
				    &(struct machine_change){machine.name, .after = &machine});
		count_record(writer);
	}
	return query.error;
}

#define OWN_VPORTS "SELECT entry FROM vports WHERE remote = 0"

int migrate_vports_to_inventory(struct db *db)
{
	_cleanup_arena_ struct arena arena = {};
	struct fact_writer writer = fact_writer_begin(db, &arena, false);

	return convert_vports(&writer, OWN_VPORTS);
}

#define VALID_ENTRY(table) "iif(json_valid(" table ".entry), " table ".entry, '{}')"

int migrate_to_inventory(struct db *db)
{
	_cleanup_arena_ struct arena arena = {};
	struct fact_writer writer = fact_writer_begin(db, &arena, false);
	/* A NIC that has returned has what it has. An older record must not change its verdicts. */
	int r = convert_vports(
		&writer, "SELECT entry FROM former_vports AS f WHERE NOT EXISTS (SELECT 1"
			 " FROM vport_keys CROSS JOIN vports AS v ON id = vport"
			 " WHERE key IN ('v' || vm_id || char(10), 'v' || vm || char(10), 'n' || "
			 "vm || char(10))"
			 " AND coalesce(json_extract(" VALID_ENTRY("v") ", '$.macs[0]'), '') = mac)"
									" ORDER BY rowid");

	if (r == 0)
		r = convert_vports(&writer, OWN_VPORTS);
	if (r == 0)
		r = convert_machines(&writer);
	return r;
}
