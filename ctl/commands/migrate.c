// SPDX-License-Identifier: GPL-2.0
/* migrate and sync status: move a vport, and show which hosts have its flows. */
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "vport.h"
#include "ctl/cli/options.h"

/* ---- migrate --------------------------------------------------------------------------------- */

/* Runs a step of a migration. `done` describes the vport after it; NULL: the step prepares. */
static enum exit_status migration_step(const struct invocation *call, const char *done)
{
	_cleanup_json_ json_t *move = NULL;
	enum exit_status status = call_command(call, &move);
	const char *open = json_text(move, "open");

	if (status != EXIT_DONE)
		return status;
	if (!done)
		done = json_is_true(json_object_get(move, "safe")) ? "is ready to be moved"
								   : "is being prepared";
	if (open)
		complain_open(given_argument(call), NULL, open_reason_parse(open));
	if (call->json)
		status = print_json(json_incref(move));
	else
		printf("%s %s, %lld flow%s, %lld ms\n", given_argument(call),
		       open ? "is here, but open" : done, json_number(move, "flows"),
		       plural(json_number(move, "flows")), json_number(move, "took_us") / 1000);
	return open ? EXIT_FAILED : status;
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

/* `peer` is NULL if no other host has the vport's flows. */
static void vport_row(struct table *table, const json_t *vport, const json_t *peer)
{
	const bool safe = json_is_true(json_object_get(peer, "safe"));
	const bool fits = json_is_true(json_object_get(peer, "room"));

	cell_bold(table, vport, "vport");
	cell_text(table, vport, "role");
	cell_text(table, vport, "phase");
	cell_number(table, vport, "flows");
	cell_text(table, !peer || json_is_true(json_object_get(peer, "shares")) ? vport : NULL,
		  "share");
	cell_text(table, peer, "host");
	cell_number(table, peer, "changes");
	cell_number(table, peer, "ms");
	if (peer)
		table_cell(table, safe ? COLOR_GREEN : COLOR_YELLOW,
			   !fits  ? "no space"
			   : safe ? "safe"
				  : "behind");
	else
		table_cell(table, COLOR_NONE, "-");
	table_cell(table, COLOR_NONE, "%s", json_text_or(vport, "result", ""));
}

static enum exit_status print_replicas(const struct invocation *call, const json_t *result)
{
	static const struct column columns[] = {
		COLUMN("VPORT"),   COLUMN("ROLE"), COLUMN("PHASE"),   NUMBERS("FLOWS"),
		COLUMN("SHARE"),   COLUMN("PEER"), NUMBERS("BEHIND"), NUMBERS("MS"),
		COLUMN("TO MOVE"), COLUMN("LAST"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	/* `migrate status` has one vport as its result. */
	_cleanup_json_ json_t *one = json_pack("[O]", result);
	const json_t *vports = json_object_get(result, "vports") ?: one, *vport, *peer;
	size_t i, k;

	json_array_foreach (vports, i, vport) {
		const json_t *peers = json_object_get(vport, "peers");

		json_array_foreach (peers, k, peer)
			vport_row(table, vport, peer);
		if (json_array_size(peers) == 0)
			vport_row(table, vport, NULL);
	}
	return finish_table(table);
}

static const struct option_spec migrate_prepare_options[] = {
	{.name = "--to",
	 .argument = "HOST",
	 .help = "the destination host",
	 .check = check_vport,
	 .required = true},
	{.name = "--strict", .help = "refuse the move if a flow would be lost"},
	SECONDS_OPTION("--wait", "SECONDS",
		       "wait up to this long (60) until the VM could be paused; 0: only begin"),
};

const struct command sync_status_command = {
	.name = "sync status",
	OPTIONS(host_options),
	.help = "state of the copies of this host's flows",
	.details = "TO MOVE is \"safe\" when the vport could be paused for a move to PEER now: "
		   "copying the rest takes some milliseconds. SHARE is the vport's share group, "
		   "if PEER has another member of it.",
	.operation = "sync-status",
	.print = print_replicas,
};

const struct command migrate_prepare_command = {
	.name = "migrate prepare",
	.argument = VPORT_ARGUMENT("name of the vport"),
	OPTIONS(migrate_prepare_options),
	.help = "begin to move a vport, while its VM runs",
	.details = "The destination makes the vport, and the flows are copied there. The new "
		   "vport denies everything until it is activated. The command works on every "
		   "host of the cluster. It fails if the destination still lacks the cluster's "
		   "policy after 10 seconds.",
	.operation = "migrate-prepare",
	.run = run_migrate_prepare,
};

const struct command migrate_start_command = {
	.name = "migrate start",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "hand the vport over, while its VM is paused",
	.details = "From now on the source denies everything. It copies the last changes. Both "
		   "hosts then compare number and hash of all flows.",
	.operation = "migrate-start",
	.run = run_migrate_start,
};

const struct command migrate_activate_command = {
	.name = "migrate activate",
	.argument = VPORT_ARGUMENT("name of the vport"),
	OPTIONS(host_options),
	.help = "activate the vport on this host, where its VM runs",
	.details = "Not needed when the VM announces itself (RARP, gratuitous ARP, neighbour "
		   "advertisement) or sends anything else: that activates it. If the vport was "
		   "not prepared, its flows are pulled from the host that had it, or from a copy.",
	.operation = "migrate-activate",
	.run = run_migrate_activate,
};

const struct command migrate_rollback_command = {
	.name = "migrate rollback",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "end a move: the vport stays where it was",
	.details =
		"Works after `migrate start` too, until the destination has activated the vport.",
	.operation = "migrate-rollback",
	.run = run_migrate_rollback,
};

const struct command migrate_status_command = {
	.name = "migrate status",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "state of a move",
	.operation = "migrate-status",
	.print = print_replicas,
};
