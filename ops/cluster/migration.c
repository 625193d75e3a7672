// SPDX-License-Identifier: GPL-2.0
/* The operations for the live migration of a VM. dfwsyncd forwards each request to the host that
 * has the vport. */
#include "libdfw/migrate.h"
#include "libdfw/control/request.h"
#include "ops/cluster/migration_records.h"

#define PREPARE_MS 60000

/* Converts the result of dfw_move_prepare() to the operation's result. */
static struct migration_step step_of(struct arena *arena, const char *vport,
				     const struct dfw_move *move)
{
	const int role = enum_parse(&type_migration_role, move->role);
	const int phase = enum_parse(&type_migration_phase, move->phase);

	return (struct migration_step){
		.state = {vport, MAX(role, 0), MAX(phase, 0), move->flows},
		.progress = {arena_strdup(arena, move->peer), move->safe, move->behind,
			     move->behind_ms},
		.took_us = move->took_us,
	};
}

/* Begins the migration, and waits until enough flows are copied for the VM to be paused. */
static int prepare_migration(const struct dfw_context *context, struct arena *arena,
			     const struct migrate_prepare_arguments *arguments,
			     struct migration_step *result)
{
	unsigned int wait_ms = PREPARE_MS;
	struct dfw_move move;
	int r;

	if (arguments->wait_ms.set)
		wait_ms = (unsigned int)arguments->wait_ms.value;
	r = migrate_prepare_as(context->user, context->instance, arguments->vport, arguments->to,
			       arguments->strict ? DFW_MOVE_STRICT : 0, wait_ms, &move);
	if (r == -EINVAL || r == -EIO || r == -EAGAIN || r == -ESTALE) {
		json_object_set_new(context->reply, "daemon", json_string("dfwsyncd"));
		fail(r, "%s", move.error);
		if (r == -ESTALE)
			return with_code(CODED(POLICY_LAGS, .vport = arguments->vport), r);
		return r;
	}
	if (r < 0)
		return daemon_fail(context, DFWSYNCD, r);
	*result = step_of(arena, arguments->vport, &move);
	return 0;
}
OPERATION_RUNS(migrate_prepare, prepare_migration);

const struct operation operation_migrate_prepare = {
	.name = "migrate-prepare",
	.help = "begin to migrate a vport, while its VM runs",
	.signature = signature_of_migrate_prepare,
	.writes = true,
	.run = stub_migrate_prepare,
};

/* Adds to dfwsyncd's answer whether the vport is open, that is, unfiltered, on its new host. */
static int merge_arrival(const struct dfw_context *context, struct arena *arena,
			 const struct migrate_activate_arguments *arguments,
			 const struct migrate_activate_answers *answers,
			 struct migration_step *result)
{
	const struct dfw_context at = context_at(context, &answers->items[0].origin);
	json_t *vport = NULL;

	dfw_run(&at, OPERATION(vport_read_back), json_pack("{s:s}", "name", arguments->vport),
		&vport);
	*result = *answers->items[0].result;
	result->open = json_text(arena_take_json(arena, vport), "open");
	return 0;
}
OPERATION_MERGES(migrate_activate, merge_arrival);

const struct operation operation_migrate_begin = {
	.name = "migrate-begin",
	.signature = signature_of_migrate_begin,
	.audited_as = "migrate-prepare",
	.writes = true,
	.route = ROUTE_OWNER,
	.vport = "vport",
	.allowed_hosts = MOVE_PEER,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_migrate_wait = {
	.name = "migrate-wait",
	.signature = signature_of_migrate_wait,
	.route = ROUTE_OWNER,
	.vport = "vport",
	.allowed_hosts = MOVE_PEER,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_migrate_start = {
	.name = "migrate-start",
	.help = "hand the vport over",
	.signature = signature_of_migrate_start,
	.writes = true,
	.route = ROUTE_OWNER,
	.vport = "vport",
	.allowed_hosts = MOVE_PEER,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_migrate_rollback = {
	.name = "migrate-rollback",
	.help = "end a migration",
	.signature = signature_of_migrate_rollback,
	.writes = true,
	.route = ROUTE_OWNER,
	.vport = "vport",
	.allowed_hosts = MOVE_PEER,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_migrate_activate = {
	.name = "migrate-activate",
	.help = "activate the vport on its new host",
	.signature = signature_of_migrate_activate,
	.writes = true,
	.vport = "vport",
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWSYNCD,
	.merge = merge_of_migrate_activate,
};

const struct operation operation_migrate_status = {
	.name = "migrate-status",
	.help = "state of a migration",
	.signature = signature_of_migrate_status,
	.route = ROUTE_OWNER,
	.vport = "vport",
	.allowed_hosts = MOVE_PEER,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_sync_status = {
	.name = "sync-status",
	.help = "state of the replicas of a host's flows",
	.signature = signature_of_sync_status,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWSYNCD,
};
