// SPDX-License-Identifier: GPL-2.0
/* Prepares the live migrations of vports to this host.
 *
 * A pass only asks the source to begin, and later passes find the vport. So no guest waits for the
 * migration of another. */
#include <poll.h>

#include "ops/cluster/migration_records.h"
#include "common/base/clock.h"
#include "follow/core/vports.h"

#define PASS_MS 100 /* between two passes while a vport is expected */
/* how often the source is asked whether it still prepares a vport that has not come */
#define ASK_NS	(2 * SECOND_NS)
#define COPY_MS 20000		/* how long a hook waits for the flows of a vport */
#define GONE_NS (2 * SECOND_NS) /* and for a vport to go after a rollback */

int vport_task_stalls(const struct vport_task *task, int r)
{
	return fail(-EBUSY, "its VM's vport cannot migrate yet: %s",
		    arena_strdup(task->arena, failure_text(r)));
}

static void pass_again_soon(struct vport_pass *pass)
{
	pass->must_repeat = true;
	follow_wake_in(pass->follow, PASS_MS);
}

static int ask_source(const struct vport_task *task, const struct vport_info *source)
{
	struct vport_pass *pass = task->pass;
	const char *host = source->status.host;
	const char *failure = dict_get(&pass->unprepared, source->name);
	const struct migrate_prepare_arguments arguments = {
		.vport = source->name, .to = pass->follow->host, .wait_ms = SOME_I64(0)};
	int r;

	if (failure)
		return fail(-EIO, "vport %s is not ready to migrate: %s", source->name, failure);
	/* Each further request would wait for its timeout, too. */
	if (dict_has(&pass->silent_hosts, host))
		return fail(-ECONNREFUSED, "host %s does not answer", host);
	r = follow_command(pass->follow, migrate_prepare, &arguments);
	if (r == -ECONNREFUSED)
		string_set_add(&pass->silent_hosts, host);
	return r;
}

int arrival_begin(const struct vport_task *task, const struct vport_info *source)
{
	struct follow *follow = task->pass->follow;
	char guest[SPEC_TAG_BYTES];
	int r;

	if (follow_guest_lags(follow, guest_of_id(task->nic->wanted.id, guest)))
		r = -ESTALE;
	else
		r = ask_source(task, source);
	if (r == 0) {
		*dict_ensure(&follow->vports.expected, source->name, free) =
			monotonic_ns() + ASK_NS;
		pass_again_soon(task->pass);
		return 0;
	}
	/* A hook's failure stops the migration, while the guest still runs on its source. */
	if (task->nic->wanted.in_launcher || follow->one_guest)
		return vport_task_stalls(task, r);
	if (r == -ESTALE) {
		task->pass->must_repeat = true;
		return fail(-ESTALE, "its migration waits until this host has its rules");
	}
	/* The caller would fetch the vport, and so take it from a source that is only silent. That
	 * can wait until the guest has come, if its device is blocked meanwhile. */
	if (!dict_has(&task->pass->unprepared, source->name) &&
	    (task->vport || device_is_guarded(follow, task->nic->wanted.settings.dev))) {
		task->pass->must_repeat = true;
		return vport_task_stalls(task, r);
	}
	return r;
}

/* Whether the source is still preparing the vport. If it has given up or is overdue, this notes
 * why. A source that does not answer is asked to prepare again, except by a hook. */
static bool is_being_prepared(struct vport_pass *pass, const char *name)
{
	struct vport_replication status;
	const int r = follow_query(pass->follow, migrate_status, &pass->arena,
				   &(struct migrate_arguments){name}, &status);

	if (r < 0 && pass->follow->one_guest)
		dict_put(&pass->unprepared, name, arena_strdup(&pass->arena, failure_text(r)));
	if (r < 0)
		return false;
	if (status.state.phase != MIGRATION_PHASE_NONE && !status.result)
		return true;
	dict_put(&pass->unprepared, name, string_or(status.result, "the migration has ended"));
	return false;
}

static void await_vport(struct vport_pass *pass, const char *name, uint64_t *ask_ns)
{
	if (monotonic_ns() >= *ask_ns) {
		if (!is_being_prepared(pass, name)) {
			/* A hook must still cancel the migration. */
			if (pass->follow->one_guest)
				string_set_add(&pass->follow->vports.prepared, name);
			dict_remove(&pass->follow->vports.expected, name);
			return;
		}
		*ask_ns = monotonic_ns() + ASK_NS;
	}
	pass_again_soon(pass);
}

void arrivals_update(struct vport_pass *pass)
{
	struct vports_state *state = &pass->follow->vports;

	dict_for_each (ask_ns, &state->expected) {
		const char *name = dict_key(ask_ns);

		if (!dict_has(&pass->here->by_name, name)) {
			await_vport(pass, name, ask_ns);
			continue;
		}
		log_notice("vport %s arrives", name);
		string_set_add(&state->with_device, name);
		if (pass->follow->one_guest)
			string_set_add(&state->prepared, name);
		dict_remove(&state->expected, name);
	}
}

int follow_await_copies(struct follow *follow)
{
	_cleanup_arena_ struct arena arena = {};

	dict_for_each_key (name, &follow->vports.prepared) {
		const struct migrate_wait_arguments wait = {.vport = name, .wait_ms = COPY_MS};
		struct migration_step step;
		const int r = follow_query(follow, migrate_wait, &arena, &wait, &step);

		if (r < 0)
			return r;
		if (!step.progress.safe)
			return fail(-ETIMEDOUT,
				    "vport %s cannot migrate: its flows are not copied in time",
				    name);
	}
	return 0;
}

/* Waits for the held vport to go, so that the hook does not mistake it for one that stays. */
static void cancel_arrival(struct follow *follow, struct arena *arena, const char *name)
{
	const uint64_t end = monotonic_ns() + GONE_NS;
	const struct vport_name_arguments arguments = {name};
	struct vport_reading reading;

	/* The vport goes even if the source does not answer. */
	follow_command(follow, migrate_rollback, &(struct migrate_arguments){name});
	while (monotonic_ns() < end &&
	       follow_query(follow, vport_read_back, arena, &arguments, &reading) == 0)
		poll(NULL, 0, PASS_MS);
}

int follow_cancel_arrivals(struct follow *follow, int r)
{
	_cleanup_arena_ struct arena arena = {};
	const char *why = arena_strdup(&arena, failure_text(r));

	dict_for_each_key (name, &follow->vports.prepared)
		cancel_arrival(follow, &arena, name);
	dict_for_each (ask_ns, &follow->vports.expected)
		cancel_arrival(follow, &arena, dict_key(ask_ns));
	return fail(r, "%s", why);
}
