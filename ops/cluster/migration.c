// SPDX-License-Identifier: GPL-2.0
/* The operations for the live migration of a VM. dfwsyncd forwards each request to the host that
 * has the vport. */
#include "libdfw/control/request.h"
#include "ops/cluster/cluster_records.h"
#include "ops/cluster/migration_records.h"
#include "ops/policy/policy_follow.h"

#define PREPARE_MS 60000
/* The longest wait for one answer, so that a hanging dfwsyncd is noticed. */
#define WAIT_SLICE_MS 10000
#define RULES_POLL_MS 200

/* Whether the destination lacks the rules that a follower has made for the VM. If a host does not
 * answer, the migration itself reports that. */
static bool destination_lags(const char *instance, const char *vport, const char *to)
{
	_cleanup_json_ json_t *reply = must_have(json_object());
	struct dfw_context at_owner = {.instance = instance, .reply = reply};
	const struct dfw_context at_destination = {
		.instance = instance, .reply = reply, .host = to};
	const struct guest_rules_arguments arguments = {vport};
	_cleanup_arena_ struct arena arena = {};
	struct guest_rules source, destination;
	struct vport_location owner;
	int r = operation_invoke(locate, &at_owner, &arena, &(struct locate_arguments){vport},
				 &owner);

	/* The destination may have the vport, too. */
	at_owner.host = owner.host;
	if (r == 0)
		r = operation_invoke(follower_rules, &at_owner, &arena, &arguments, &source);
	if (r == 0 && !source.followed)
		return false;
	if (r == 0)
		r = operation_invoke(follower_rules, &at_destination, &arena, &arguments,
				     &destination);
	if (r < 0) {
		failure_forget();
		return false;
	}
	/* A VM must be able to leave a host whose own part lags. */
	if (destination.current && !source.current)
		return false;
	return !streq(source.hash, destination.hash);
}

/* Waits until the destination has the VM's rules, and takes that time from *wait_ms. */
static int await_rules(const struct dfw_context *context,
		       const struct migrate_prepare_arguments *arguments, int64_t *wait_ms)
{
	/* The destination's follower knows best whether it lags, and may not ask other hosts. */
	while (!calls_as_follower &&
	       destination_lags(context->instance, arguments->vport, arguments->to)) {
		if (*wait_ms <= RULES_POLL_MS) {
			fail(-ESTALE,
			     "vport %s is not ready to migrate: host %s lacks the platform's rules "
			     "for it; see `dfwctl status`",
			     arguments->vport, arguments->to);
			return with_code(CODED(POLICY_LAGS, .vport = arguments->vport), -ESTALE);
		}
		sleep_ms(RULES_POLL_MS);
		*wait_ms -= RULES_POLL_MS;
	}
	return 0;
}

/* Waits until the VM could be paused, or until step->took_us has reached `wait_ms`. */
static int await_copy(const struct dfw_context *context, struct arena *arena, const char *vport,
		      int64_t wait_ms, struct migration_step *step)
{
	while (!step->progress.safe && step->took_us / 1000 < wait_ms) {
		const int64_t before_us = step->took_us;
		const struct migrate_wait_arguments wait = {
			vport, MIN(wait_ms - before_us / 1000, WAIT_SLICE_MS)};
		const int r = operation_invoke(migrate_wait, context, arena, &wait, step);

		if (r < 0)
			return r;
		step->took_us += before_us;
	}
	if (step->progress.safe)
		return 0;
	if (step->progress.behind)
		return fail(-EAGAIN,
			    "%llu changes of flows are still to be copied, the oldest %lld ms old: "
			    "see `dfwctl migrate status %s`",
			    (unsigned long long)step->progress.behind,
			    (long long)step->progress.behind_ms, vport);
	return fail(-EAGAIN, "the destination is not ready, and may have an older policy: see "
			     "`dfwctl cluster status`");
}

/* Begins the migration, and waits until enough flows are copied for the VM to be paused. */
static int prepare_migration(const struct dfw_context *context, struct arena *arena,
			     const struct migrate_prepare_arguments *arguments,
			     struct migration_step *result)
{
	int64_t wait_ms = arguments->wait_ms.set ? arguments->wait_ms.value : PREPARE_MS;
	struct migrate_prepare_arguments begin = *arguments;
	struct dfw_context cluster = *context;
	int r = await_rules(context, arguments, &wait_ms);

	if (r < 0)
		return r;
	cluster.local = false;
	cluster.host = NULL;
	begin.wait_ms = SOME_I64(MIN(wait_ms, WAIT_SLICE_MS));
	r = operation_invoke(migrate_begin, &cluster, arena, &begin, result);
	if (r < 0 || wait_ms <= 0)
		return r;
	return await_copy(&cluster, arena, arguments->vport, wait_ms, result);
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
