// SPDX-License-Identifier: GPL-2.0
/* migrate and sync status: move a vport, and show which hosts have its flows. */
#include <inttypes.h>

#include "ops/cluster/migration_records.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/commands/vports/vport.h"
#include "ctl/cli/options.h"

/* ---- migrate --------------------------------------------------------------------------------- */

/* Runs a step of a migration. `done` is the text for its success, or NULL for the prepare step. */
static enum exit_status migration_step(const struct invocation *call, const char *done)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status = call_command(call, &result);
	struct migration_step step;

	if (status != EXIT_DONE)
		return status;
	status = decode_result(&type_migration_step, result, &arena, &step);
	if (status != EXIT_DONE)
		return status;
	if (step.open) {
		warn_of_open_vport(given_argument(call), NULL, open_reason_parse(step.open));
		done = "is here, but open";
	} else if (!done) {
		done = step.progress.safe ? "is ready to migrate" : "is being prepared";
	}
	if (call->json)
		status = print_json(TAKE_PTR(result));
	else
		printf("%s %s, %" PRIu64 " flow%s, %" PRId64 " ms\n", given_argument(call), done,
		       step.state.flows, plural(step.state.flows), step.took_us / 1000);
	if (step.open)
		return EXIT_FAILED;
	return status;
}

static enum exit_status run_migrate_prepare(const struct invocation *call)
{
	return migration_step(call, NULL);
}

static enum exit_status run_migrate_start(const struct invocation *call)
{
	return migration_step(call, "is handed over");
}

static enum exit_status run_migrate_activate(const struct invocation *call)
{
	return migration_step(call, "is active here");
}

static enum exit_status run_migrate_rollback(const struct invocation *call)
{
	return migration_step(call, "stays where it was");
}

/* ---- migrate status, sync status ------------------------------------------------------------- */

/* Adds the cells PEER, BEHIND, MS and TO MOVE. */
static void peer_cells(struct table *table, const struct replica_lag *peer)
{
	enum color color = COLOR_YELLOW;
	const char *readiness = "behind";

	if (peer->safe) {
		color = COLOR_GREEN;
		readiness = "safe";
	}
	if (!peer->has_space)
		readiness = "no space";
	text_cell(table, peer->host);
	table_cell(table, COLOR_NONE, "%" PRIu64, peer->changes);
	table_cell(table, COLOR_NONE, "%" PRId64, peer->ms);
	table_cell(table, color, "%s", readiness);
}

/* Adds the row for a vport and one host that replicates its flows. `peer` is NULL if there is no
 * such host. */
static void vport_row(struct table *table, const struct vport_replication *vport,
		      const struct replica_lag *peer)
{
	table_cell(table, COLOR_BOLD, "%s", vport->state.vport);
	text_cell(table, enum_name(&type_migration_role, vport->state.role));
	text_cell(table, enum_name(&type_migration_phase, vport->state.phase));
	table_cell(table, COLOR_NONE, "%" PRIu64, vport->state.flows);
	text_cell(table, !peer || peer->shares ? vport->share : NULL);
	if (peer) {
		peer_cells(table, peer);
	} else {
		for (int i = 0; i < 4; i++)
			text_cell(table, NULL);
	}
	table_cell(table, COLOR_NONE, "%s", string_or(vport->result, ""));
}

static enum exit_status print_replicas(const struct invocation *call,
				       const struct vport_replication *vports, size_t nr)
{
	static const struct column columns[] = {
		COLUMN("VPORT"), COLUMN("ROLE"), COLUMN("PHASE"),   NUMBERS("FLOWS"),
		COLUMN("SHARE"), COLUMN("PEER"), NUMBERS("BEHIND"), NUMBERS("MS"),
		COLUMN("READY"), COLUMN("LAST"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);

	for (size_t i = 0; i < nr; i++) {
		list_for_each (peer, &vports[i].peers)
			vport_row(table, &vports[i], peer);
		if (!vports[i].peers.nr)
			vport_row(table, &vports[i], NULL);
	}
	return finish_table(table);
}

static enum exit_status print_host(const struct invocation *call,
				   const struct host_replication *host)
{
	return print_replicas(call, host->vports.items, host->vports.nr);
}
RESULT_PRINTER(sync_status, print_host);

static enum exit_status print_migration(const struct invocation *call,
					const struct vport_replication *vport)
{
	return print_replicas(call, vport, 1);
}
RESULT_PRINTER(migrate_status, print_migration);

static const struct option_spec migrate_prepare_options[] = {
	{.name = "--to",
	 .argument = "HOST",
	 .help = "the destination host",
	 .check = check_vport,
	 .required = true},
	{.name = "--strict", .help = "refuse the migration if a flow would be lost"},
	SECONDS_OPTION(
		"--wait", "SECONDS",
		"wait up to this long until the VM can be paused (default: 60); 0: do not wait"),
};

const struct command sync_status_command = {
	.name = "sync status",
	OPTIONS(host_options),
	.help = "show the replication state of this host's flows",
	.details = "READY is \"safe\" when the VM could be paused now for a migration to PEER.",
	.operation = "sync-status",
	.print = print_host_stub,
};

const struct command migrate_prepare_command = {
	.name = "migrate prepare",
	.argument = VPORT_ARGUMENT("name of the vport"),
	OPTIONS(migrate_prepare_options),
	.help = "start migrating a vport while its VM is running",
	.details = "Run it on any host. The destination creates the vport and copies its flows, "
		   "but denies everything until it is activated.",
	.operation = "migrate-prepare",
	.run = run_migrate_prepare,
};

const struct command migrate_start_command = {
	.name = "migrate start",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "hand the vport over, while its VM is paused",
	.details = "The source denies everything from now on, and copies the last changes.",
	.operation = "migrate-start",
	.run = run_migrate_start,
};

const struct command migrate_activate_command = {
	.name = "migrate activate",
	.argument = VPORT_ARGUMENT("name of the vport"),
	OPTIONS(host_options),
	.help = "activate the vport on this host, where its VM runs",
	.details = "The VM's first frame does this, too. An unprepared vport fetches its flows "
		   "from its previous host or a replica. After 10 seconds without them, it adopts "
		   "the VM's connections.",
	.operation = "migrate-activate",
	.run = run_migrate_activate,
};

const struct command migrate_rollback_command = {
	.name = "migrate rollback",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "abort a migration, leaving the vport on its source host",
	.details = "This works until the destination has activated the vport.",
	.operation = "migrate-rollback",
	.run = run_migrate_rollback,
};

const struct command migrate_status_command = {
	.name = "migrate status",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "the state of a vport's migration",
	.operation = "migrate-status",
	.print = print_migration_stub,
};
