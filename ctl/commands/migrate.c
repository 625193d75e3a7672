// SPDX-License-Identifier: GPL-2.0
/* migrate and sync status: move a vport, and show which hosts have its flows. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <dfw/migrate.h>

#include "ctl/cli/client.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "vport.h"
#include "options.h"

#define PREPARE_SECONDS 60
#define FOLLOW_MS	500

/* ---- migrate --------------------------------------------------------------------------------- */

static enum exit_status moved_print_json(const struct invocation *call, const struct dfw_move *move)
{
	return print_json(json_pack(
		"{s:s, s:s, s:s, s:s, s:b, s:I, s:I, s:I, s:I}", "vport", given_argument(call),
		"role", move->role, "phase", move->phase, "peer", move->peer, "safe", move->safe,
		"flows", (json_int_t)move->flows, "behind", (json_int_t)move->behind, "behind_ms",
		(json_int_t)move->behind_ms, "took_us", (json_int_t)move->took_us));
}

static enum exit_status migration_failed(const struct invocation *call, int r,
					 const struct dfw_move *move)
{
	switch (r) {
	case -EINVAL:
		complain("%s: %s", call->command->name, move->error);
		return EXIT_INPUT;
	case -EIO:
	case -EAGAIN:
		complain("%s: %s", call->command->name, move->error);
		return EXIT_FAILED;
	default:
		return daemon_failed(call->instance, DFWSYNCD, call->command->name, r);
	}
}

static enum exit_status finish_move(const struct invocation *call, int r,
				    const struct dfw_move *move, const char *done)
{
	if (r < 0)
		return migration_failed(call, r, move);
	if (call->json)
		return moved_print_json(call, move);
	printf("%s %s, %" PRIu64 " flow%s, %" PRId64 " ms\n", given_argument(call), done,
	       move->flows, plural((int64_t)move->flows), move->took_us / 1000);
	return EXIT_DONE;
}

static enum exit_status run_migrate_prepare(const struct invocation *call)
{
	const char *wait = given_value(call, "--wait");
	unsigned int seconds = wait ? (unsigned int)strtoul(wait, NULL, 10) : PREPARE_SECONDS;
	struct dfw_move move;
	int r = dfw_move_prepare(call->instance, given_argument(call), given_value(call, "--to"),
				 given(call, "--strict") ? DFW_MOVE_STRICT : 0, seconds * 1000,
				 &move);

	return finish_move(call, r, &move,
			   move.safe ? "is ready to be moved" : "is being prepared");
}

static enum exit_status run_migrate_start(const struct invocation *call)
{
	struct dfw_move move;
	int r = dfw_move_start(call->instance, given_argument(call), &move);

	return finish_move(call, r, &move, "is handed over");
}

static bool arrived_open(const struct invocation *call)
{
	_cleanup_probe_ struct device_probe probe = {};
	struct shown_vport vport;

	device_probe_open(&probe, call->instance);
	if (vport_read(&probe, given_argument(call), NULL, &vport) < 0 ||
	    vport.device.state != DEVICE_OPEN)
		return false;
	complain_open(vport.name, NULL, vport.device.open);
	return true;
}

static enum exit_status run_migrate_activate(const struct invocation *call)
{
	struct dfw_move move;
	int r = dfw_move_activate(call->instance, given_argument(call), &move);

	if (r == 0 && arrived_open(call)) {
		finish_move(call, r, &move, "is here, but open");
		return EXIT_FAILED;
	}
	return finish_move(call, r, &move, "is in force here");
}

static enum exit_status run_migrate_rollback(const struct invocation *call)
{
	struct dfw_move move;
	int r = dfw_move_rollback(call->instance, given_argument(call), &move);

	return finish_move(call, r, &move, "stays where it was");
}

/* ---- migrate status, sync status ------------------------------------------------------------- */

static const char *nonempty_text_or(const json_t *object, const char *key, const char *other)
{
	const char *text = json_text(object, key);

	return text && text[0] ? text : other;
}

static const char *verdict_of(const json_t *peer)
{
	if (!json_is_true(json_object_get(peer, "room")))
		return "no room";
	return json_is_true(json_object_get(peer, "safe")) ? "safe" : "behind";
}

static void peer_cells(struct table *table, const json_t *peer)
{
	bool safe = json_is_true(json_object_get(peer, "safe"));

	table_cell(table, COLOR_NONE, "%s", nonempty_text_or(peer, "host", "-"));
	if (!peer) {
		for (int i = 0; i < 3; i++)
			table_cell(table, COLOR_NONE, "-");
		return;
	}
	table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT, json_number(peer, "changes"));
	table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT, json_number(peer, "ms"));
	table_cell(table, safe ? COLOR_GREEN : COLOR_YELLOW, "%s", verdict_of(peer));
}

static void vport_row(struct table *table, const json_t *vport, const json_t *peer)
{
	table_cell(table, COLOR_BOLD, "%s", nonempty_text_or(vport, "vport", "?"));
	table_cell(table, COLOR_NONE, "%s", nonempty_text_or(vport, "role", "?"));
	table_cell(table, COLOR_NONE, "%s", nonempty_text_or(vport, "phase", "?"));
	table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT, json_number(vport, "flows"));
	table_cell(table, COLOR_NONE, "%s",
		   !peer || json_is_true(json_object_get(peer, "shares"))
			   ? nonempty_text_or(vport, "share", "-")
			   : "-");
	peer_cells(table, peer);
	table_cell(table, COLOR_NONE, "%s", nonempty_text_or(vport, "result", ""));
}

static enum exit_status print_vports(const struct invocation *call, const json_t *vports)
{
	static const struct column columns[] = {
		COLUMN("VPORT"),   COLUMN("ROLE"), COLUMN("PHASE"),   NUMBERS("FLOWS"),
		COLUMN("SHARE"),   COLUMN("PEER"), NUMBERS("BEHIND"), NUMBERS("MS"),
		COLUMN("TO MOVE"), COLUMN("LAST"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	const json_t *vport, *peer;
	size_t i, k;

	if (!table)
		return no_memory();
	json_array_foreach (vports, i, vport) {
		const json_t *peers = json_object_get(vport, "peers");

		json_array_foreach (peers, k, peer)
			vport_row(table, vport, peer);
		if (json_array_size(peers) == 0)
			vport_row(table, vport, NULL);
	}
	return finish_table(table);
}

static enum exit_status run_migrate_status(const struct invocation *call)
{
	_cleanup_json_ json_t *result = NULL, *list = NULL;
	enum exit_status status = sync_call(
		call, "migrate-status", json_pack("{s:s}", "vport", given_argument(call)), &result);

	if (status != EXIT_DONE)
		return status;
	if (call->json)
		return print_json(json_incref(result));
	list = json_pack("[O]", result);
	return print_vports(call, list);
}

static enum exit_status run_sync_status(const struct invocation *call)
{
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status = sync_call(call, "sync-status", NULL, &result);

	if (status != EXIT_DONE)
		return status;
	if (call->json)
		return print_json(json_incref(result));
	return print_vports(call, json_object_get(result, "vports"));
}

static const struct option_spec migrate_prepare_options[] = {
	{.name = "--to",
	 .argument = "HOST",
	 .help = "the destination host",
	 .check = check_vport,
	 .required = true},
	{.name = "--strict", .help = "refuse the move if a flow would be lost"},
	{.name = "--wait",
	 .argument = "SECONDS",
	 .help = "wait up to this long (60) until the VM could be paused; 0: only begin",
	 .check = check_seconds},
};

static const struct field_spec migrate_fields[] = {
	{"vport", "its name"},
	{"role", "role of the host for the vport: active, handover, released, replica, prepared, "
		 "staged, pulling, none"},
	{"phase",
	 "where the move stands: none; on the source preparing, precopy, pausing, offered, "
	 "handed-over, rolling-back; on the destination arriving, staged, pulling"},
	{"peer", "the other host of the move; \"\": none"},
	{"safe", "true: the VM could be paused now"},
	{"flows", "number of the vport's flows on that host"},
	{"behind", "number of changes that the other host does not have yet"},
	{"behind_ms", "age of the oldest of them"},
	{"took_us", "time that dfwsyncd needed"},
};

static const struct field_spec sync_status_fields[] = {
	{"vports", "array, the vports of this host"},
	{"vports[].vport", "its name"},
	{"vports[].role", "as in `migrate status`; so are phase, flows, peer, safe, behind"},
	{"vports[].epoch", "counts the vport's owners, so it grows with each move"},
	{"vports[].share", "its share group; \"\": none"},
	{"vports[].strict", "true: the move is refused if a flow would be lost"},
	{"vports[].held", "true: it denies everything"},
	{"vports[].peers", "array, the hosts that get its flows"},
	{"vports[].peers[].host", "its name"},
	{"vports[].peers[].changes", "changes that it does not have yet (BEHIND)"},
	{"vports[].peers[].ms", "age of the oldest of them"},
	{"vports[].peers[].safe", "true: a move to it could be paused now"},
	{"vports[].peers[].room", "false: it has no room for more flows"},
	{"vports[].peers[].shares", "true: a member of the vport's share group is there"},
	{"vports[].result", "how its last move ended, or why it waits, in words"},
	{"counters", "object: counters of drops, refusals and restarts, by name"},
};

const struct command sync_status_command = {
	.name = "sync status",
	.help = "state of the copies of this host's flows",
	.details = "TO MOVE is \"safe\" when the vport could be paused for a move to PEER now: "
		   "copying the rest takes some milliseconds. SHARE is the vport's share group, "
		   "if PEER has another member of it.",
	.json = "An object:",
	FIELDS(sync_status_fields),
	.run = run_sync_status,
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
	.json = "An object:",
	FIELDS(migrate_fields),
	.run = run_migrate_prepare,
};

const struct command migrate_start_command = {
	.name = "migrate start",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "hand the vport over, while its VM is paused",
	.details = "From now on the source denies everything. It copies the last changes. Both "
		   "hosts then compare number and hash of all flows.",
	.json = "An object, as in `migrate prepare`.",
	.run = run_migrate_start,
};

const struct command migrate_activate_command = {
	.name = "migrate activate",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "bring the vport into force on this host, where its VM runs",
	.details = "Not needed when the VM announces itself (RARP, gratuitous ARP, neighbour "
		   "advertisement) or sends anything else: that activates it. If the vport was "
		   "not prepared, its flows are pulled from the host that had it, or from a copy.",
	.json = "An object, as in `migrate prepare`.",
	.run = run_migrate_activate,
};

const struct command migrate_rollback_command = {
	.name = "migrate rollback",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "end a move: the vport stays where it was",
	.details =
		"Works after `migrate start` too, until the destination has activated the vport.",
	.json = "An object, as in `migrate prepare`.",
	.run = run_migrate_rollback,
};

const struct command migrate_status_command = {
	.name = "migrate status",
	.argument = VPORT_ARGUMENT("name of the vport"),
	.help = "state of a move",
	.json = "An object, as one of the vports of `sync status`.",
	.run = run_migrate_status,
};
