// SPDX-License-Identifier: GPL-2.0
/* Serves the steps of a live migration, and reports how far each vport's flows are replicated. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "ops/cluster/migration_records.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "sync/daemon/counters.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/flows/moves.h"
#include "libdfw/pins/view_pins.h"

#define WAIT_MS	     10000
#define WAIT_MAX_MS  20000 /* so that the caller notices a daemon that does not answer */
#define ACTIVATE_MS  (MOVE_PATIENCE_MS + 5000)
#define POLL_MS	     1
#define LAG_CAPACITY 16	 /* maximum number of peers listed for a vport */
#define STUCK_MAX    100 /* maximum number of stuck copies that a host reports */
/* The most flow changes that a destination may lack when the VM is paused. Sending them takes about
 * 10 ms. */
#define SAFE_BEHIND 10000

static const char *const result_texts[MOVE_RESULTS] = {
	[MOVE_OK] = "done",
	[MOVE_NOT_YET] = "not yet",
	[MOVE_NO_SPACE] = "the destination has no space for its flows",
	[MOVE_REFUSED] = "a datapath has refused it: see `journalctl -u dfwd` on both hosts",
	[MOVE_UNKNOWN] = "the destination no longer knows of this migration",
	[MOVE_FENCED] = "another host has claimed the vport",
	[MOVE_MISMATCH] = "the destination's flows differ from the source's",
	[MOVE_CLAIMED] = "too late: the destination has the vport",
	[MOVE_DISK] = ("the ledger on disk could not be written: `dfwctl status` names the host "
		       "that needs space"),
	[MOVE_TIMEOUT] = "the other host did not answer in time: see `dfwctl cluster status`",
	[MOVE_PEER_DEAD] = "the other host is not alive: see `dfwctl cluster status`",
	[MOVE_NO_STATE] = "no host has supplied the flows",
	[MOVE_ABORTED] = "taken back",
	[MOVE_NO_POLICY] =
		"the destination lacks the cluster's policy: see `dfwctl cluster status`",
	[MOVE_NO_INSPECTOR] =
		"an inspector of its rules is not ready on the destination: see `dfwctl doctor`",
	[MOVE_VM_STAYS] = "refused: the VM is still there, on its previous host",
};

static const enum migration_phase reported_phases[] = {
#define REPORTED_PHASE(symbol, name) MIGRATION_PHASE_##symbol,
	MOVE_PHASES(REPORTED_PHASE)
#undef REPORTED_PHASE
};

static const enum migration_role reported_roles[] = {
	[VPORT_NONE] = MIGRATION_ROLE_NONE,	    [VPORT_ACTIVE] = MIGRATION_ROLE_ACTIVE,
	[VPORT_HANDOVER] = MIGRATION_ROLE_HANDOVER, [VPORT_RELEASED] = MIGRATION_ROLE_RELEASED,
	[VPORT_REPLICA] = MIGRATION_ROLE_REPLICA,   [VPORT_PREPARED] = MIGRATION_ROLE_PREPARED,
	[VPORT_COMPLETE] = MIGRATION_ROLE_COMPLETE, [VPORT_PULLING] = MIGRATION_ROLE_PULLING,
	[VPORT_OFFERING] = MIGRATION_ROLE_OFFERING,
};

/* Returns the text of a move's result, with the other host's own reason if it has given one. */
static const char *explain(const struct syncd *d, struct arena *arena, struct uuid id,
			   enum move_result result)
{
	struct sync_move move = {};

	sync_move_status(d->cluster.sync, id, &move);
	if (move.refusal && result == MOVE_REFUSED)
		return arena_printf(arena, "refused by the destination: %s", move.refusal);
	if (move.refusal && result == MOVE_NO_SPACE)
		return arena_printf(arena, "%s: %s", result_texts[result], move.refusal);
	return result_texts[result];
}

/* ---- Status of replication ------------------------------------------------------------------- */

/* Returns the changes that a peer lacks, with those that are not yet read from the kernel. */
static uint64_t changes_behind(const struct datapath_vport *vport, const struct sync_lag *lag)
{
	if (!vport)
		return lag->changes;
	return lag->changes + collect_queued(vport);
}

/* Whether the peer's copy of the flows is nearly up to date. The rest is sent while the migrating
 * VM is paused, so it must be small. A scan of the table may still find many changes. */
static bool lag_is_safe(const struct datapath_vport *vport, const struct sync_lag *lag)
{
	const bool scans = vport && (vport->scan_wanted || vport->scanning);

	return lag->safe && changes_behind(vport, lag) <= SAFE_BEHIND && !scans;
}

static bool is_safe(const struct syncd *d, struct uuid id, uint32_t peer)
{
	struct sync_lag lag[LAG_CAPACITY];
	size_t nr = sync_lag(d->cluster.sync, id, lag, LAG_CAPACITY);

	for (size_t i = 0; i < nr && i < LAG_CAPACITY; i++)
		if (lag[i].peer == peer)
			return lag_is_safe(datapath_find(d, id), &lag[i]);
	return false;
}

/* Adds the hosts that get the vport's flows, and the progress of its migration, if there is one. */
static void add_peers(const struct syncd *d, struct arena *arena, struct uuid id,
		      const struct sync_move *move, struct vport_replication *status)
{
	const struct datapath_vport *vport = datapath_find(d, id);
	const bool migrates = move->phase != PHASE_NONE && move->peer;
	struct sync_lag lag[LAG_CAPACITY];
	size_t nr = sync_lag(d->cluster.sync, id, lag, LAG_CAPACITY);
	char name[WIRE_TEXT_LEN];

	if (migrates)
		status->progress.peer = arena_strdup(arena, cluster_host_name(d, move->peer, name));
	for (size_t i = 0; i < nr && i < LAG_CAPACITY; i++) {
		const struct replica_lag peer = {
			.host = arena_strdup(arena, cluster_host_name(d, lag[i].peer, name)),
			.changes = changes_behind(vport, &lag[i]),
			.ms = lag[i].ms,
			.safe = lag_is_safe(vport, &lag[i]),
			.has_space = lag[i].status != FLOWS_NO_SPACE,
			.shares = lag[i].shares,
		};

		*list_push(arena, &status->peers) = peer;
		if (migrates && lag[i].peer == move->peer)
			status->progress = (struct migration_progress){peer.host, peer.safe,
								       peer.changes, peer.ms};
	}
	/* A destination that holds a replica has all flows even before it has the vport. */
	if (move->phase == PHASE_PREPARING)
		status->progress.safe = false;
}

static struct vport_replication replication_of(const struct syncd *d, struct arena *arena,
					       const char *name, struct uuid id)
{
	const struct datapath_vport *vport = datapath_find(d, id);
	struct vport_replication status = {
		.state.vport = name,
		.share = sync_vport_share(d->cluster.sync, id),
		.host = d->cluster.config.name,
		.held = vport && vport->held,
	};
	struct sync_flows flows = {};
	struct sync_move move = {};

	sync_flows(d->cluster.sync, id, &flows);
	sync_move_status(d->cluster.sync, id, &move);
	status.state.role = reported_roles[sync_vport_role(d->cluster.sync, id, &status.epoch)];
	status.state.phase = reported_phases[move.phase];
	status.state.flows = flows.count - flows.notes;
	status.strict = move.strict;
	add_peers(d, arena, id, &move, &status);
	if (vport && vport->result >= 0)
		status.result = explain(d, arena, id, (enum move_result)vport->result);
	return status;
}

/* Returns a sentence about the first of the vport's copies that does not complete, or NULL. */
static const char *describe_stuck_copy(const struct syncd *d, struct arena *arena, struct uuid id)
{
	static const char *const texts[] = {
		[COPY_NO_SPACE] = "finds no space there",
		[COPY_RESTARTS] = "starts over again and again",
		[COPY_STALLS] = "makes no progress",
	};
	struct sync_lag lag[LAG_CAPACITY];
	const size_t nr = sync_lag(d->cluster.sync, id, lag, LAG_CAPACITY);
	char name[WIRE_TEXT_LEN];

	for (size_t i = 0; i < nr && i < LAG_CAPACITY; i++)
		if (lag[i].fault != COPY_PROCEEDS)
			return arena_printf(arena, "the copy of its flows to host %s %s",
					    cluster_host_name(d, lag[i].peer, name),
					    texts[lag[i].fault]);
	return NULL;
}

struct string_map moves_stuck_copies(const struct syncd *d, struct arena *arena)
{
	struct string_map stuck = {};

	for (size_t i = 0; d->cluster.sync && i < d->vports.nr && stuck.nr < STUCK_MAX; i++) {
		const struct local_vport *vport = d->vports.list[i];
		const char *why = describe_stuck_copy(d, arena, vport->id);

		if (why)
			*list_push(arena, &stuck) = (struct string_entry){vport->name, why};
	}
	return stuck;
}

struct string_map moves_stalled(const struct syncd *d, struct arena *arena)
{
	struct string_map stalled = {};

	for (size_t i = 0; d->cluster.sync && i < d->vports.nr && stalled.nr < STUCK_MAX; i++) {
		const struct local_vport *vport = d->vports.list[i];
		char *name;
		struct sync_move move;

		if (sync_move_status(d->cluster.sync, vport->id, &move) < 0 || !move.silent)
			continue;
		name = arena_alloc(arena, WIRE_TEXT_LEN);
		*list_push(arena, &stalled) =
			(struct string_entry){vport->name, cluster_host_name(d, move.silent, name)};
	}
	return stalled;
}

/* ---- Calls that wait ------------------------------------------------------------------------- */

enum wait_for {
	WAIT_SAFE,
	WAIT_HANDED_OVER,
	WAIT_ACTIVE,
	WAIT_BACK,
	WAIT_NOTHING,
};

struct move_call {
	struct move_call *next;
	struct control_call *call;
	struct uuid id;
	char name[DFW_VPORT_NAME_LEN];
	enum wait_for wait;
	uint64_t began_ns;
	int64_t deadline_ms;
	int result; /* enum move_result that ends the wait; -1: none yet */
};

static int wait_for_move(struct syncd *d, struct control_call *call,
			 const struct local_vport *vport, enum wait_for wait, int64_t ms)
{
	struct move_call *waiting = must_have(malloc(sizeof(*waiting)));

	*waiting = (struct move_call){
		.next = d->moves.waiting,
		.call = call,
		.id = vport->id,
		.wait = wait,
		.began_ns = monotonic_ns(),
		.deadline_ms = d->loop.now_ms + ms,
		.result = -1,
	};
	strcpy(waiting->name, vport->name);
	d->moves.waiting = waiting;
	return 0;
}

void moves_on_event(struct syncd *d, struct uuid id, enum move_result result)
{
	struct datapath_vport *vport = datapath_find(d, id);
	const struct local_vport *local = find_local_vport(d, id);
	_cleanup_arena_ struct arena arena = {};

	if (result >= MOVE_RESULTS)
		return;
	if (vport)
		vport->result = (int8_t)result;
	if (local && result == MOVE_OK)
		log_info("vport %s: its migration is complete", local->name);
	else if (local)
		log_notice("vport %s: its migration: %s", local->name,
			   explain(d, &arena, id, result));
	for (struct move_call *call = d->moves.waiting; call; call = call->next)
		if (memcmp(&call->id, &id, sizeof(id)) == 0)
			call->result = (int)result;
}

/* Has the awaited state been reached? 1: yes; 0: not yet; negative: it never will be. */
static int arrived(struct syncd *d, const struct move_call *call)
{
	enum vport_role role = sync_vport_role(d->cluster.sync, call->id, NULL);
	const struct datapath_vport *vport = datapath_find(d, call->id);
	struct sync_move move = {};
	bool failed = call->result > MOVE_OK;
	/* The new owner's first flows may come in the same turn as its claim. */
	const bool has_left = role == VPORT_RELEASED || role == VPORT_REPLICA;

	sync_move_status(d->cluster.sync, call->id, &move);
	switch (call->wait) {
	case WAIT_SAFE:
		if (move.phase == PHASE_PRECOPY)
			return is_safe(d, call->id, move.peer);
		if (move.phase != PHASE_PREPARING || failed)
			return -1;
		return 0;
	case WAIT_HANDED_OVER:
		if (move.phase == PHASE_HANDED_OVER || has_left)
			return 1;
		if (failed || role == VPORT_NONE)
			return -1;
		return 0;
	case WAIT_ACTIVE:
		if (role == VPORT_ACTIVE)
			return vport && !vport->epoch;
		if (role == VPORT_NONE || has_left)
			return -1;
		return 0;
	case WAIT_BACK:
		if (call->result == MOVE_CLAIMED || has_left || role == VPORT_NONE)
			return -1;
		return role == VPORT_ACTIVE && move.phase == PHASE_NONE && vport && !vport->epoch;
	case WAIT_NOTHING:
		return 1;
	}
	return -1;
}

static void complete(struct syncd *d, const struct move_call *call)
{
	_cleanup_arena_ struct arena arena = {};
	const struct vport_replication status = replication_of(d, &arena, call->name, call->id);
	const struct migration_step step = {
		.state = status.state,
		.progress = status.progress,
		.took_us = (int64_t)(monotonic_ns() - call->began_ns) / 1000,
	};

	control_done(call->call, record_encode(migration_step, &step));
}

static void give_up_call(const struct syncd *d, const struct move_call *call, bool overdue)
{
	static const char *const wanted[] = {
		[WAIT_SAFE] = "is not ready to migrate",
		[WAIT_HANDED_OVER] = "could not be handed over",
		[WAIT_ACTIVE] = "is not active here",
		[WAIT_BACK] = "could not be taken back",
	};
	const char *why = "the migration has ended";
	_cleanup_arena_ struct arena arena = {};
	char text[MOVE_REASON_MAX + 256];
	struct rpc_reply reply = {.status = DFW_FAILED, .error = text};

	if (call->result >= 0)
		why = explain(d, &arena, call->id, (enum move_result)call->result);
	else if (overdue)
		why = "it is taking too long, but continues";
	snprintf(text, sizeof(text), "vport %s %s: %s%s", call->name, wanted[call->wait], why,
		 call->wait == WAIT_HANDED_OVER ? "; `migrate rollback` activates it here again"
						: "");
	if (call->result == MOVE_NO_POLICY)
		reply.coded = *CODED(POLICY_LAGS, .vport = call->name);
	control_reply(call->call, &reply);
}

void moves_turn(struct syncd *d)
{
	struct move_call **at = &d->moves.waiting;

	while (*at) {
		struct move_call *call = *at;
		bool overdue = d->loop.now_ms >= call->deadline_ms;
		int r = arrived(d, call);

		if (r == 0 && !overdue) {
			loop_wake(&d->loop, d->loop.now_ms + POLL_MS);
			at = &call->next;
			continue;
		}
		*at = call->next;
		/* If replication has not caught up by the timeout, report its progress instead of
		 * an error. The caller asks again. */
		if (r > 0 || (r == 0 && call->wait == WAIT_SAFE))
			complete(d, call);
		else
			give_up_call(d, call, overdue);
		free(call);
	}
}

void moves_stop(struct syncd *d)
{
	while (d->moves.waiting) {
		struct move_call *call = d->moves.waiting;

		d->moves.waiting = call->next;
		control_failed(call->call, "dfwsyncd leaves the cluster");
		free(call);
	}
}

/* ---- Commands -------------------------------------------------------------------------------- */

/* Finds a local vport. Commands for other hosts' vports were forwarded before. */
static int find_moved_vport(struct syncd *d, const char *name, const struct local_vport **vport)
{
	*vport = vports_find_name(d, name);
	if (!*vport)
		return fail_quietly(-EINVAL, "there is no vport \"%s\" on this host", name);
	sync_clock(d->cluster.sync, d->loop.now_ms);
	return 0;
}

static void forget_result(const struct syncd *d, struct uuid id)
{
	struct datapath_vport *vport = datapath_find(d, id);

	if (vport)
		vport->result = -1;
}

static int find_named_host(struct syncd *d, const char *name, uint32_t *host)
{
	*host = cluster_host_find(d, name);
	if (!*host)
		return fail(-EINVAL, "there is no host \"%s\" in the cluster", name);
	if (*host == d->cluster.host)
		return fail(-EINVAL, "it is on host \"%s\" already", name);
	return 0;
}

static int64_t limit_wait(int64_t ms)
{
	if (ms < 0)
		return 0;
	return MIN(ms, WAIT_MAX_MS);
}

static int begin_migration(struct syncd *d, struct control_call *call, struct arena *arena,
			   const struct migrate_prepare_arguments *arguments)
{
	const struct local_vport *vport;
	/* A caller that does not wait for the outcome cannot stop the platform either. */
	const struct move_options options = {.strict = arguments->strict,
					     .has_begun = arguments->wait_ms.value <= 0};
	uint32_t host = 0;
	int r = find_moved_vport(d, arguments->vport, &vport);

	(void)arena;
	if (r == 0)
		r = find_named_host(d, arguments->to, &host);
	if (r < 0)
		return r;
	if (json_text_or(vport->json, "type", "")[0])
		return fail(-EINVAL, "vport %s is a host's own, and cannot migrate", vport->name);
	r = sync_move_begin(d->cluster.sync, vport->id, host, options);
	forget_result(d, vport->id);
	if (r == -ENOENT)
		return fail_quietly(-EINVAL, "vport %s is not active on this host", vport->name);
	if (r == -EALREADY)
		return fail_quietly(
			-EINVAL,
			"vport %s: a migration is in progress: `dfwctl migrate rollback %s` "
			"aborts it",
			vport->name, vport->name);
	if (r == -EHOSTUNREACH)
		return fail(r, "host %s is not alive: see `dfwctl cluster status`", arguments->to);
	if (r < 0)
		return fail_errno(r, "vport %s: %s", vport->name, result_texts[MOVE_DISK]);
	return wait_for_move(d, call, vport, WAIT_SAFE, limit_wait(arguments->wait_ms.value));
}
SYNCD_SERVES(migrate_begin, begin_migration);

static int await_migration(struct syncd *d, struct control_call *call, struct arena *arena,
			   const struct migrate_wait_arguments *arguments)
{
	const struct local_vport *vport;
	const struct datapath_vport *known;
	int r = find_moved_vport(d, arguments->vport, &vport);

	(void)arena;
	if (r == 0)
		r = wait_for_move(d, call, vport, WAIT_SAFE, limit_wait(arguments->wait_ms));
	if (r < 0)
		return r;
	/* Report why the migration ended, even if that happened between two of the caller's
	 * polls. */
	known = datapath_find(d, vport->id);
	if (known && known->result > MOVE_OK)
		d->moves.waiting->result = (uint8_t)known->result;
	return 0;
}
SYNCD_SERVES(migrate_wait, await_migration);

static int start_migration(struct syncd *d, struct control_call *call, struct arena *arena,
			   const struct migrate_arguments *arguments)
{
	const struct local_vport *vport;
	int r = find_moved_vport(d, arguments->vport, &vport);

	(void)arena;
	if (r < 0)
		return r;
	forget_result(d, vport->id);
	r = sync_move_pause(d->cluster.sync, vport->id);
	if (r == -ENOENT || r == -EAGAIN) {
		return fail(-EINVAL,
			    "vport %s: no migration is prepared: run `migrate prepare` first",
			    vport->name);
	}
	if (r < 0)
		return fail_errno(r, "vport %s cannot be paused", vport->name);
	return wait_for_move(d, call, vport, WAIT_HANDED_OVER, WAIT_MS);
}
SYNCD_SERVES(migrate_start, start_migration);

static bool is_here_or_arrives(const struct syncd *d, struct uuid id)
{
	const enum vport_role role = sync_vport_role(d->cluster.sync, id, NULL);

	return role != VPORT_NONE && role != VPORT_RELEASED && role != VPORT_REPLICA;
}

/* Whether the vport's device here is only what its VM has left behind, such as the tap of a paused
 * QEMU. Its counters and its platform still suggest a running VM. Unlike the vport of a device that
 * has returned, this one has been active here. */
static bool is_left_behind(const struct syncd *d, const struct local_vport *local)
{
	const struct datapath_vport *vport = datapath_find(d, local->id);

	if (!vport || vport->seen || !remote_has_vm(d, local->name))
		return false;
	if (vport->release_wanted)
		return true;
	if (vport->released)
		return vport->was_active > 1;
	/* A dfwd that has restarted may not know of the release yet. */
	return !vport->arriving && !is_here_or_arrives(d, local->id);
}

static int activate_migration(struct syncd *d, struct control_call *call, struct arena *arena,
			      const struct migrate_activate_arguments *arguments)
{
	/* Followers do not wait. An operator does, and may take any vport. */
	const bool waits = !arguments->wait_ms.set || arguments->wait_ms.value != 0;
	const struct local_vport *vport;
	int r = find_moved_vport(d, arguments->vport, &vport);

	(void)arena;
	if (r < 0)
		return r;
	if (sync_vport_role(d->cluster.sync, vport->id, NULL) == VPORT_HANDOVER) {
		return fail_quietly(
			-EINVAL,
			"vport %s was handed over from this host: `migrate rollback` brings it "
			"back",
			vport->name);
	}
	if (!waits && is_left_behind(d, vport))
		return fail_quietly(-EBUSY, "vport %s: its VM has left this host", vport->name);
	if (!is_here_or_arrives(d, vport->id))
		r = datapath_here(d, vport, arguments->strict);
	if (r == 0 && arguments->strict)
		r = sync_move_activate(d->cluster.sync, vport->id);
	else if (r == 0)
		r = sync_move_insist(d->cluster.sync, vport->id);
	if (r < 0)
		return fail_errno(r, "vport %s cannot be activated", vport->name);
	if (!waits)
		return wait_for_move(d, call, vport, WAIT_NOTHING, 0);
	return wait_for_move(d, call, vport, WAIT_ACTIVE, ACTIVATE_MS);
}
SYNCD_SERVES(migrate_activate, activate_migration);

static int roll_back_migration(struct syncd *d, struct control_call *call, struct arena *arena,
			       const struct migrate_arguments *arguments)
{
	const struct local_vport *vport;
	int r = find_moved_vport(d, arguments->vport, &vport);

	(void)arena;
	if (r < 0)
		return r;
	forget_result(d, vport->id);
	r = sync_move_rollback(d->cluster.sync, vport->id);
	if (r == -ENOENT) {
		return fail_quietly(-EINVAL, "vport %s: it is not migrating from this host",
				    vport->name);
	}
	if (r < 0 && r != -EALREADY)
		return fail_errno(r, "vport %s", vport->name);
	return wait_for_move(d, call, vport, WAIT_BACK, WAIT_MS);
}
SYNCD_SERVES(migrate_rollback, roll_back_migration);

static int report_migration(struct syncd *d, struct control_call *call, struct arena *arena,
			    const struct migrate_arguments *arguments)
{
	const struct local_vport *vport;
	struct vport_replication status;
	int r = find_moved_vport(d, arguments->vport, &vport);

	if (r < 0)
		return r;
	status = replication_of(d, arena, vport->name, vport->id);
	control_result(migrate_status, call, &status);
	return 0;
}
SYNCD_SERVES(migrate_status, report_migration);

/* Any host may read a migration's status, and prepare or roll back a migration to itself. It may
 * not run `start`, which blocks the vport here and hands it over. Otherwise a compromised host
 * could take any vport. */
bool moves_concern(const struct syncd *d, uint32_t host, const char *command,
		   const json_t *arguments)
{
	const char *name = json_text(arguments, "vport"), *to = json_text(arguments, "to");
	const struct local_vport *vport = name ? vports_find_name(d, name) : NULL;
	struct sync_move move = {};

	if (strcmp(command, "migrate-status") == 0 || strcmp(command, "migrate-wait") == 0)
		return true;
	if (strcmp(command, "migrate-begin") == 0)
		return to && cluster_host_find(d, to) == host;
	if (!vport || strcmp(command, "migrate-rollback") != 0)
		return false;
	sync_move_status(d->cluster.sync, vport->id, &move);
	return move.phase != PHASE_NONE && move.peer == host;
}

/* ---- VMs that run twice ---------------------------------------------------------------------- */

struct duplicates {
	const struct syncd *d;
	struct arena *arena;
	struct duplicate_vm_list list;
};

static void add_duplicate(void *data, const struct sync_vport *vport)
{
	struct duplicates *found = data;
	struct arena *arena = found->arena;
	struct duplicate_vm *vm;
	char name[WIRE_TEXT_LEN];

	if (!vport->duplicate || vport_text(vport->description, VPORT_NAME, name) != 0)
		return;
	vm = list_push(arena, &found->list);
	vm->vport = arena_strdup(arena, name);
	*list_push(arena, &vm->hosts) =
		arena_strdup(arena, cluster_host_name(found->d, vport->host, name));
	*list_push(arena, &vm->hosts) =
		arena_strdup(arena, cluster_host_name(found->d, vport->duplicate, name));
}

struct duplicate_vm_list moves_duplicates(const struct syncd *d, struct arena *arena)
{
	struct duplicates found = {.d = d, .arena = arena};

	sync_each_vport(d->cluster.sync, add_duplicate, &found);
	return found.list;
}

/* ---- sync status ----------------------------------------------------------------------------- */

static int report_replication(struct syncd *d, struct control_call *call, struct arena *arena,
			      const struct empty *arguments)
{
	struct host_replication status = {};

	(void)arguments;
	for (size_t i = 0; i < d->vports.nr; i++) {
		const struct local_vport *vport = d->vports.list[i];

		*list_push(arena, &status.vports) =
			replication_of(d, arena, vport->name, vport->id);
	}
	status.counters = counters_core(d, arena);
	control_result(sync_status, call, &status);
	return 0;
}
SYNCD_SERVES(sync_status, report_replication);
