// SPDX-License-Identifier: GPL-2.0
/* Live migration. dfwsyncd passes a request on to the vport's owner. */
#include <dfw/migrate.h>

#include "api/control/request.h"
#include "operation.h"

#define PREPARE_MS 60000

static const struct field migrate_arguments[] = {
	{"vport", IS_STRING | REQUIRED, "name of the vport"},
	{"wait_ms", IS_INTEGER, "wait up to this long (60000) until the VM could be paused"},
	{"strict", IS_BOOLEAN, "refuse the migration if a flow would be lost"},
	{"to", IS_STRING | REQUIRED, "the destination host"},
};

static const struct field migrate_fields[] = {
	{"vport", IS_STRING, "its name"},
	{"role", IS_STRING,
	 "role of the host for the vport: active, handover, released, replica, prepared, "
	 "staged, pulling, none"},
	{"phase", IS_STRING,
	 "where the move stands: none; on the source preparing, precopy, pausing, offered, "
	 "handed-over, rolling-back; on the destination arriving, staged, pulling"},
	{"peer", IS_STRING, "the other host of the move; \"\": none"},
	{"safe", IS_BOOLEAN, "true: the VM could be paused now"},
	{"flows", IS_INTEGER, "number of the vport's flows on that host"},
	{"behind", IS_INTEGER, "number of changes that the other host does not have yet"},
	{"behind_ms", IS_INTEGER, "age of the oldest of them"},
	{"took_us", IS_INTEGER, "time that dfwsyncd needed"},
	{"open", IS_STRING,
	 "after activate: why the vport is open, see OPEN VPORTS; absent: it is not"},
};

/* Returns the result as `migrate_fields` describes it. */
static json_t *migration_json(const json_t *arguments, const struct dfw_move *move)
{
	return json_pack("{s:O, s:s, s:s, s:s, s:b, s:I, s:I, s:I, s:I}", "vport",
			 json_object_get(arguments, "vport"), "role", move->role, "phase",
			 move->phase, "peer", move->peer, "safe", move->safe, "flows",
			 (json_int_t)move->flows, "behind", (json_int_t)move->behind, "behind_ms",
			 (json_int_t)move->behind_ms, "took_us", (json_int_t)move->took_us);
}

/* Begins the migration, and waits until it is safe. */
static int prepare_migration(const struct dfw_context *context, const json_t *arguments,
			     json_t **result)
{
	const json_t *wait = json_object_get(arguments, "wait_ms");
	struct dfw_move move;
	int r = dfw_move_prepare(
		context->instance, json_text(arguments, "vport"), json_text(arguments, "to"),
		json_is_true(json_object_get(arguments, "strict")) ? DFW_MOVE_STRICT : 0,
		wait ? (unsigned int)json_integer_value(wait) : PREPARE_MS, &move);

	if (r == -EINVAL || r == -EIO || r == -EAGAIN) {
		json_object_set_new(context->reply, "daemon", json_string("dfwsyncd"));
		return fail(r, "%s", move.error);
	}
	*result = migration_json(arguments, &move);
	return r < 0 ? daemon_fail(context, DFWSYNCD, r) : 0;
}

const struct operation operation_migrate_prepare = {
	.name = "migrate-prepare",
	.help = "begin to migrate a vport, while its VM runs",
	ARGUMENTS(migrate_arguments),
	RESULT(migrate_fields),
	.writes = true,
	.run = prepare_migration,
};

/* Keeps those members of dfwsyncd's answer that `migrate_fields` names. */
static int merge_move(const struct dfw_context *context, const json_t *arguments, json_t *answers,
		      json_t **result)
{
	const json_t *answer = json_object_get(json_array_get(answers, 0), "answer");
	const char *key;
	json_t *value;

	(void)context;
	*result = migration_json(arguments, &(struct dfw_move){});
	json_object_foreach (*result, key, value)
		if (json_object_get(answer, key) && !json_is_null(json_object_get(answer, key)))
			json_object_set(*result, key, json_object_get(answer, key));
	return 0;
}

/* Like merge_move(), and reads back whether the vport is open on its new host. */
static int merge_arrival(const struct dfw_context *context, const json_t *arguments,
			 json_t *answers, json_t **result)
{
	const struct dfw_context at = context_at(context, answers);
	_cleanup_json_ json_t *vport = NULL;

	dfw_run(&at, OPERATION(vport_read_back),
		json_pack("{s:O}", "name", json_object_get(arguments, "vport")), &vport);
	merge_move(context, arguments, answers, result);
	json_object_set_new(*result, "open", json_string(json_text(vport, "open")));
	return 0;
}

/* A row that takes the first `nr` of the arguments. */
#define MIGRATE_ROW(own, nr, ...)        \
	{.name = own,                    \
	 .arguments = migrate_arguments, \
	 .nr_arguments = nr,             \
	 .vport = "vport",               \
	 .runner = IN_DFWSYNCD,          \
	 __VA_ARGS__}
#define AT_OWNER	   .route = ROUTE_OWNER, .asker = MOVE_PEER
#define MIGRATE_STEP(text) .help = text, RESULT(migrate_fields), .writes = true

const struct operation operation_migrate_begin =
	MIGRATE_ROW("migrate-begin", 4, .audited_as = "migrate-prepare", .writes = true, AT_OWNER);
const struct operation operation_migrate_wait = MIGRATE_ROW("migrate-wait", 2, AT_OWNER);
const struct operation operation_migrate_start = MIGRATE_ROW(
	"migrate-start", 1, MIGRATE_STEP("hand the vport over"), AT_OWNER, .merge = merge_move);
const struct operation operation_migrate_rollback = MIGRATE_ROW(
	"migrate-rollback", 1, MIGRATE_STEP("end a migration"), AT_OWNER, .merge = merge_move);
const struct operation operation_migrate_activate =
	MIGRATE_ROW("migrate-activate", 3, MIGRATE_STEP("activate the vport on its new host"),
		    .asker = OPERATOR_HOST, .merge = merge_arrival);
const struct operation operation_migrate_status =
	MIGRATE_ROW("migrate-status", 1, .help = "state of a migration",
		    .returns = "An object, as one of the vports of `sync status`.", AT_OWNER);

static const struct field sync_status_fields[] = {
	{"vports", IS_ARRAY, "array, the vports of this host"},
	{"vports[].vport", IS_STRING, "its name"},
	{"vports[].role", IS_STRING,
	 "as in `migrate status`; so are phase, flows, peer, safe, behind"},
	{"vports[].epoch", IS_INTEGER, "counts the vport's owners, so it grows with each move"},
	{"vports[].share", IS_STRING, "its share group; \"\": none"},
	{"vports[].strict", IS_BOOLEAN, "true: the move is refused if a flow would be lost"},
	{"vports[].held", IS_BOOLEAN, "true: it denies everything"},
	{"vports[].peers", IS_ARRAY, "array, the hosts that get its flows"},
	{"vports[].peers[].host", IS_STRING, "its name"},
	{"vports[].peers[].changes", IS_INTEGER, "changes that it does not have yet (BEHIND)"},
	{"vports[].peers[].ms", IS_INTEGER, "age of the oldest of them"},
	{"vports[].peers[].safe", IS_BOOLEAN, "true: a move to it could be paused now"},
	{"vports[].peers[].room", IS_BOOLEAN, "false: it has no space for more flows"},
	{"vports[].peers[].shares", IS_BOOLEAN,
	 "true: a member of the vport's share group is there"},
	{"vports[].result", IS_STRING | OR_NULL,
	 "how its last move ended, or why it waits, in words"},
	{"counters", IS_OBJECT, "object: counters of drops, refusals and restarts, by name"},
};

const struct operation operation_sync_status = {
	.name = "sync-status",
	.help = "state of the replicas of a host's flows",
	RESULT(sync_status_fields),
	.asker = ANY_HOST,
	.runner = IN_DFWSYNCD,
};
