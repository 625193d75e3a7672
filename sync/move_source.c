// SPDX-License-Identifier: GPL-2.0
/* How a vport leaves its host. Each section is a row of the table in move.c. */
#include <errno.h>

#include "sync/move.h"

#define PREPARE_TIMEOUT_MS 15000 /* in an evacuation, the destination has many vports to make */
#define POLICY_TIMEOUT_MS  10000
#define POLICY_ASK_MS	   50
#define PAUSE_TIMEOUT_MS   5000
#define WITHDRAW_MS	   1000
#define SERVE_MS	   15000 /* a host that has stopped pulling gets flows for this long */

/* ---- Messages -------------------------------------------------------------------------------- */

static void send_prepare(struct sync *sync, struct core_vport *vport)
{
	const uint64_t flows = sync->env->vport_flows(sync->env->data, vport->id);
	const struct move_prepare prepare = {
		.vport = vport->id,
		.move = vport->move.id,
		.epoch = vport->epoch,
		.flows = higher(flows_confirmed(&vport->flows), flows),
		.flags = vport->move.strict ? PREPARE_STRICT : 0,
		.description = description_of(vport),
	};
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	put_move_prepare(&packet, &prepare);
	move_send(sync, vport, &packet);
}

static void send_final(struct sync *sync, struct core_vport *vport)
{
	const struct peer *peer = peer_find(vport, vport->move.peer);
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	if (!peer)
		return;
	put_move_final(&packet, &(struct move_final){.vport = vport->id,
						     .move = vport->move.id,
						     .epoch = vport->epoch,
						     .incarnation = sync->config.incarnation,
						     .stream = peer->stream,
						     .sequence = vport->flows.head,
						     .count = vport->flows.count,
						     .hash = vport->flows.hash,
						     .description = description_of(vport)});
	move_send(sync, vport, &packet);
}

static void send_abort(struct sync *sync, struct core_vport *vport)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	put_move_abort(&packet, &(struct move_abort){.vport = vport->id,
						     .move = vport->move.id,
						     .epoch = vport->epoch});
	move_send(sync, vport, &packet);
}

/* Notes that `host` has a device for the VM, although no move to it is under way. */
static void source_note_puller(struct sync *sync, struct core_vport *vport, uint32_t host)
{
	vport->puller = host;
	vport->puller_ms = sync->now + SERVE_MS;
	vport_wake(sync, vport, sync->now);
}

/* ---- PREPARING: asks the destination to make the vport --------------------------------------- */

/* Ends a move before its commit point. The vport stays here unchanged. */
static void source_stop(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	struct peer *peer = peer_find(vport, vport->move.peer);

	send_abort(sync, vport);
	if (peer && peer->host != vport->puller)
		peer_drop(sync, vport, peer);
	move_report(sync, vport, result);
	vport_move_end(vport);
	/* A restart would resume the move as long as the ledger has its intent. */
	if (vport->disk.role != VPORT_ACTIVE)
		ownership_write_later(sync, vport, 0);
	sync->members_changed = true;
}

/* Whether an operator has taken the host out of the cluster, so that it will never answer. */
static bool is_removed(const struct sync *sync, uint32_t host)
{
	const struct member *member = members_find(&sync->members, host);

	if (member && member->state == MEMBER_LEFT)
		return true;
	return sync->env->host_revoked && sync->env->host_revoked(sync->env->data, host);
}

/* Delays the migration until the destination has the current policy (invariant V12 in
 * docs/dev/sync-design.md). A VM that has left cannot wait for that. */
static void await_policy(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;
	const bool has_left = move->has_begun && !has_device(sync, vport);

	if (rollout_lags_on(sync, move->peer) && !has_left) {
		sync_ask_report(sync, move->peer);
		move->send_ms = sync->now + (move->reported ? SEND_SLOW_MS : POLICY_ASK_MS);
		return;
	}
	move->awaits_policy = false;
	move->deadline_ms = sync->now + PREPARE_TIMEOUT_MS;
}

/* Records that this host may hand the vport over (invariant V1 in docs/dev/sync-design.md), and
 * then asks the destination. Returns 0 or the ledger's error. */
static int ask_to_prepare(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;
	const struct ledger intent = {vport->id, vport->epoch, move->id, move->peer,
				      VPORT_OFFERING};
	const int r = ownership_intend(sync, vport, &intent);

	move->send_ms = sync->now + SEND_MS;
	if (r == -EINPROGRESS)
		return 0;
	if (r < 0)
		return r;
	if (move->awaits_policy)
		await_policy(sync, vport);
	if (!move->awaits_policy)
		send_prepare(sync, vport);
	return 0;
}

/* A platform that begins a migration has given up the last one. It may have had no way to say so,
 * if that one's destination has failed. */
static bool may_begin(const struct sync *sync, const struct move *move, uint32_t to)
{
	if (move_is_copying(move))
		return move->peer == to || move->reported ||
		       !members_alive(&sync->members, move->peer);
	return move->state == MOVE_IDLE || move->state == MOVE_ANNOUNCING;
}

int sync_move_begin(struct sync *sync, struct uuid id, uint32_t to, struct move_options options)
{
	struct core_vport *vport = vport_find(sync, id);
	struct move *move;
	int r;

	if (!vport || vport->role != VPORT_ACTIVE || to == sync->config.host)
		return -ENOENT;
	move = &vport->move;
	if (!may_begin(sync, move, to))
		return -EALREADY;
	if (!members_alive(&sync->members, to))
		return -EHOSTUNREACH;
	if (move_is_copying(move) && move->peer != to)
		source_stop(sync, vport, MOVE_ABORTED);
	if (move_is_copying(move)) {
		options.strict |= move->strict;
		options.has_begun |= move->has_begun || move->state == MOVE_COPYING;
	}
	move_begin(sync, vport, MOVE_PREPARING, to, 0);
	move->strict = options.strict;
	move->has_begun = options.has_begun;
	move->awaits_policy = true;
	move->deadline_ms = sync->now + POLICY_TIMEOUT_MS;
	r = ask_to_prepare(sync, vport);
	if (r < 0)
		vport_move_end(vport);
	return r;
}

/* Returns why the destination is overdue, or MOVE_OK. */
static enum move_result why_unprepared(const struct sync *sync, const struct move *move)
{
	if (!members_alive(&sync->members, move->peer))
		return MOVE_PEER_DEAD;
	if (sync->now < move->deadline_ms)
		return MOVE_OK;
	return move->awaits_policy ? MOVE_NO_POLICY : MOVE_TIMEOUT;
}

/* This is the only timeout that ends a move at its source, and only while the platform waits. */
void source_tick_preparing(struct sync *sync, struct core_vport *vport)
{
	const struct move *move = &vport->move;
	const enum move_result why = why_unprepared(sync, move);

	if (why != MOVE_OK && (!move->has_begun || is_removed(sync, move->peer))) {
		source_stop(sync, vport, why);
		return;
	}
	if (why != MOVE_OK)
		move_report(sync, vport, why);
	if (sync->now >= move->send_ms && ask_to_prepare(sync, vport) < 0)
		source_stop(sync, vport, MOVE_DISK);
}

void source_on_prepared(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	if (result == MOVE_OK && !peer_add(sync, vport, vport->move.peer, true))
		result = MOVE_REFUSED;
	if (result != MOVE_OK) {
		source_stop(sync, vport, result);
		return;
	}
	move_enter(sync, vport, MOVE_COPYING);
	vport->move.reported = 0;
	vport->move.send_ms += SEND_SLOW_MS;
}

/* ---- COPYING: streams the flows while the VM runs -------------------------------------------- */

/* Repeats PREPARE as a keepalive. It also lets a restarted destination prepare again. */
void source_tick_copying(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;

	if (is_removed(sync, move->peer)) {
		source_stop(sync, vport, MOVE_PEER_DEAD);
		return;
	}
	if (sync->now < move->send_ms)
		return;
	if (rollout_lags_on(sync, move->peer))
		sync_ask_report(sync, move->peer);
	send_prepare(sync, vport);
	move->send_ms = sync->now + SEND_SLOW_MS;
}

/* The destination passes on its platform's cancellation as MOVE_ABORTED. Other refusals come too
 * late to stop the VM. */
void source_on_keepalive(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	if (result == MOVE_ABORTED) {
		source_stop(sync, vport, result);
	} else if (result == MOVE_OK) {
		peer_add(sync, vport, vport->move.peer, true);
		vport->move.reported = 0;
	} else {
		move_report(sync, vport, result);
	}
}

void source_cancel_copy(struct sync *sync, struct core_vport *vport)
{
	source_stop(sync, vport, MOVE_ABORTED);
}

/* ---- PAUSING: holds the vport, and collects the last changes --------------------------------- */

/* Resumes the vport here, in the same epoch. It is still leaving. */
static void unpause(struct sync *sync, struct core_vport *vport)
{
	sync->env->vport_activate(sync->env->data, vport->id, vport->epoch, false);
	if (vport->move.unannounced) {
		source_note_puller(sync, vport, vport->move.peer);
		vport_move_end(vport);
	} else {
		move_enter(sync, vport, MOVE_COPYING);
	}
}

static bool offer_is_intended(const struct core_vport *vport)
{
	return vport->disk.role == VPORT_OFFERING && vport->disk.move == vport->move.id &&
	       vport->disk.peer == vport->move.peer && vport->disk.epoch == vport->epoch;
}

/* The datapath has paused and reported all changes. Sends FINAL, which offers the vport to the
 * destination and is the migration's commit point. */
static int offer(struct sync *sync, struct core_vport *vport)
{
	int r = flows_admit(&vport->flows, sync->now, FLOWS_ADMIT_ALL);

	if (r == 0 && !offer_is_intended(vport))
		r = ownership_write(sync, vport, VPORT_HANDOVER, vport->epoch);
	if (r < 0) {
		unpause(sync, vport);
		return r;
	}
	vport->role = VPORT_HANDOVER;
	move_enter(sync, vport, MOVE_OFFERING);
	/* Send the last frames first, so that they are applied when FINAL arrives. */
	replication_tick(sync, vport);
	send_final(sync, vport);
	return 0;
}

static int pause_vport(struct sync *sync, struct core_vport *vport)
{
	int r;

	move_enter(sync, vport, MOVE_PAUSING);
	vport->still_ms = sync->now;
	vport->move.deadline_ms = sync->now + PAUSE_TIMEOUT_MS;
	r = sync->env->vport_pause(sync->env->data, vport->id);
	if (r == -EINPROGRESS)
		return 0;
	if (r == 0)
		return offer(sync, vport);
	unpause(sync, vport);
	return r;
}

int sync_move_pause(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);
	const struct peer *peer;

	if (!vport || vport->role != VPORT_ACTIVE)
		return -ENOENT;
	peer = peer_find(vport, vport->move.peer);
	if (vport->move.state != MOVE_COPYING || !peer || !peer->answered)
		return -EAGAIN;
	return pause_vport(sync, vport);
}

/* Repeats an offer that was made before the daemon restarted. */
static void resume_offer(struct sync *sync, struct core_vport *vport)
{
	move_enter(sync, vport, MOVE_OFFERING);
	if (flows_admit(&vport->flows, sync->now, FLOWS_ADMIT_ALL))
		sync->counters.no_memory++;
	peer_add(sync, vport, vport->move.peer, true);
}

/* The flows in memory were lost in the restart. Pausing the vport again makes the datapath report
 * them all. */
void move_resume(struct sync *sync, struct core_vport *vport)
{
	vport->move.state = MOVE_PAUSING;
	if (sync->env->vport_pause(sync->env->data, vport->id) == 0)
		resume_offer(sync, vport);
}

void sync_vport_paused(struct sync *sync, int64_t now_ms, struct uuid id, int result)
{
	struct core_vport *vport = vport_find(sync, id);

	advance(sync, now_ms);
	if (!vport || vport->move.state != MOVE_PAUSING)
		return;
	if (vport->role == VPORT_HANDOVER) {
		/* The vport stays held either way. After a failure the caller retries. */
		if (result == 0)
			resume_offer(sync, vport);
	} else if (result < 0) {
		move_report(sync, vport, MOVE_REFUSED);
		unpause(sync, vport);
	} else if (offer(sync, vport) < 0) {
		move_report(sync, vport, MOVE_DISK);
	}
}

/* A VM that may still be here does not wait for ever for a datapath that cannot finish. */
void source_tick_pausing(struct sync *sync, struct core_vport *vport)
{
	if (vport->role == VPORT_HANDOVER || sync->now < vport->move.deadline_ms ||
	    !has_device(sync, vport))
		return;
	move_report(sync, vport, MOVE_TIMEOUT);
	unpause(sync, vport);
}

void source_cancel_pause(struct sync *sync, struct core_vport *vport)
{
	if (vport->role == VPORT_HANDOVER) {
		source_cancel_offer(sync, vport);
		return;
	}
	sync->env->vport_activate(sync->env->data, vport->id, vport->epoch, false);
	source_stop(sync, vport, MOVE_ABORTED);
}

enum move_result source_pull_pausing(struct sync *sync, struct core_vport *vport, uint32_t from,
				     const struct move_pull *pull)
{
	if (from != vport->move.peer)
		return MOVE_REFUSED;
	vport->move.heard_ms = sync->now;
	/* Until the offer is made, it can still answer the newest request. */
	if (vport->role == VPORT_ACTIVE)
		vport->move.id = pull->move;
	return MOVE_NOT_YET;
}

/* ---- OFFERING: has sent FINAL, and awaits the claim ------------------------------------------ */

void source_tick_offering(struct sync *sync, struct core_vport *vport)
{
	if (sync->now < vport->move.send_ms)
		return;
	send_final(sync, vport);
	if (vport->move.ready)
		vport->move.send_ms = sync->now + SEND_SLOW_MS;
}

/* Sends all flows again if the destination's differ. Returns whether it has. */
static bool repeats_flows(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	struct peer *peer = peer_find(vport, vport->move.peer);

	if (!peer || result != MOVE_MISMATCH || ++vport->move.attempts >= MISMATCHES)
		return false;
	peer_restart(sync, vport, peer);
	return true;
}

/* Asks the destination to give the vport up. */
static void withdraw_offer(struct sync *sync, struct core_vport *vport)
{
	move_enter(sync, vport, MOVE_WITHDRAWING);
	vport->move.deadline_ms = sync->now + WITHDRAW_MS;
	vport->move.is_cancelled = false;
	vport->move.heir = 0;
	send_abort(sync, vport);
}

void source_on_checked(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	if (result == MOVE_NOT_YET)
		return;
	vport->move.ready = result == MOVE_OK;
	if (result == MOVE_OK || repeats_flows(sync, vport, result))
		return;
	move_report(sync, vport, result);
	/* Neither host remembers the offer. If the VM has left, its new host will pull. */
	if (result == MOVE_UNKNOWN && vport->offer_uncertain && has_device(sync, vport))
		withdraw_offer(sync, vport);
}

void move_on_claimed(struct sync *sync, uint32_t from, const struct move_claimed *message)
{
	struct core_vport *vport = vport_find(sync, message->vport);
	enum move_result result = MOVE_OK;

	if (vport && vport->role == VPORT_HANDOVER && vport->move.peer == from &&
	    epoch_host(message->epoch) == from && message->epoch > vport->epoch) {
		move_report(sync, vport,
			    vport->move.state == MOVE_WITHDRAWING ? MOVE_CLAIMED : MOVE_OK);
		ownership_release(sync, vport, message->epoch);
		vport_move_end(vport);
	} else if (vport && vport->fence > message->epoch) {
		result = MOVE_FENCED;
		antientropy_contact(sync, from, NULL);
	}
	move_answer(sync, from, message->vport, message->move, STEP_CLAIMED, result, NULL);
}

void source_cancel_offer(struct sync *sync, struct core_vport *vport)
{
	withdraw_offer(sync, vport);
	vport->move.is_cancelled = true;
}

/* Redirects the offer to the move `id` of the host `to`. */
static enum move_result offer_to(struct sync *sync, struct core_vport *vport, uint32_t to,
				 uint64_t id)
{
	const struct move previous = vport->move;

	move_begin(sync, vport, MOVE_OFFERING, to, id);
	if (ownership_write(sync, vport, VPORT_HANDOVER, vport->epoch) < 0) {
		vport->move = previous;
		vport->move.state = MOVE_OFFERING;
		return MOVE_DISK;
	}
	vport->offer_uncertain = false;
	peer_keep_only(sync, vport, to);
	return MOVE_NOT_YET;
}

/* A third host gets the vport if the destination has forgotten the offer or died. A live one may
 * claim it at any time, so it is asked first, but only once the VM has left this host. */
enum move_result source_pull_offering(struct sync *sync, struct core_vport *vport, uint32_t from,
				      const struct move_pull *pull)
{
	struct move *move = &vport->move;

	if (move->peer == from && move->id == pull->move)
		return MOVE_NOT_YET;
	if (move->peer == from || move->reported == MOVE_UNKNOWN + 1 ||
	    !members_alive(&sync->members, move->peer))
		return offer_to(sync, vport, from, pull->move);
	if (has_device(sync, vport))
		return MOVE_REFUSED;
	withdraw_offer(sync, vport);
	move->heir = from;
	move->heir_move = pull->move;
	return MOVE_NOT_YET;
}

/* ---- WITHDRAWING: takes the offer back, to keep the vport or to give it to a third host ------ */

/* Takes an offered vport back. If the ledger write fails, the vport stays held and the rollback
 * is retried. */
static void roll_back(struct sync *sync, struct core_vport *vport)
{
	uint64_t epoch = epoch_next(vport->epoch, 2, sync->config.host);
	/* Another host may have owned the vport while a full disk kept us from recording that. The
	 * datapath then has only the flows which that host had sent so far. */
	bool behind = sync->env->vport_stranded(sync->env->data, vport->id) ||
		      sync->env->vport_epoch(sync->env->data, vport->id) != vport->epoch;

	if (ownership_write(sync, vport, VPORT_ACTIVE, epoch) < 0) {
		move_report(sync, vport, MOVE_DISK);
		vport->move.deadline_ms = sync->now + RETRY_MS;
		return;
	}
	move_report(sync, vport, MOVE_ABORTED);
	vport_move_end(vport);
	ownership_rewrite_flows(sync, vport, epoch, behind);
	if (behind)
		vport_feed(sync, vport);
	become_owner(sync, vport, epoch, behind);
}

/* Without the destination's answer, only a cancellation takes the vport back. */
void source_tick_withdrawing(struct sync *sync, struct core_vport *vport)
{
	const struct move *move = &vport->move;
	const bool overdue = sync->now >= move->deadline_ms;

	if (overdue && move->is_cancelled) {
		roll_back(sync, vport);
	} else if (overdue && move->heir) {
		move_answer(sync, move->heir, vport->id, move->heir_move, STEP_PULL, MOVE_REFUSED,
			    NULL);
		move_enter(sync, vport, MOVE_OFFERING);
	} else if (sync->now >= move->send_ms) {
		send_abort(sync, vport);
	}
}

void source_on_withdrawn(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	const struct move *move = &vport->move;

	if (result == MOVE_CLAIMED) {
		/* Too late. The destination's CLAIMED, or the registry, releases the vport. */
		move_report(sync, vport, MOVE_CLAIMED);
		move_enter(sync, vport, MOVE_OFFERING);
	} else if (move->heir) {
		move_report(sync, vport, MOVE_ABORTED);
		offer_to(sync, vport, move->heir, move->heir_move);
	} else {
		roll_back(sync, vport);
	}
}

enum move_result source_pull_withdrawing(struct sync *sync, struct core_vport *vport, uint32_t from,
					 const struct move_pull *pull)
{
	(void)sync;
	if (from != vport->move.heir)
		return MOVE_REFUSED;
	vport->move.heir_move = pull->move;
	return MOVE_NOT_YET;
}

/* ---- SERVING: a replica host sends its copy to the VM's new host ----------------------------- */

static enum move_result begin_serving(struct sync *sync, struct core_vport *vport, uint32_t to,
				      uint64_t id)
{
	move_begin(sync, vport, MOVE_SERVING, to, id);
	vport->nr_peers = 0;
	peer_add(sync, vport, to, true);
	return MOVE_NOT_YET;
}

static void end_serving(struct core_vport *vport)
{
	vport_move_end(vport);
	vport->nr_peers = 0;
}

void source_tick_serving(struct sync *sync, struct core_vport *vport)
{
	if (sync->now >= vport->move.heard_ms + SERVE_MS)
		end_serving(vport);
	else if (sync->now >= vport->move.send_ms)
		send_final(sync, vport);
}

void source_on_served(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	if (result != MOVE_NOT_YET && !repeats_flows(sync, vport, result))
		end_serving(vport);
}

enum move_result source_pull_serving(struct sync *sync, struct core_vport *vport, uint32_t from,
				     const struct move_pull *pull)
{
	(void)sync;
	if (vport->move.peer == from && vport->move.id == pull->move)
		return MOVE_NOT_YET;
	return MOVE_NO_STATE;
}

/* ---- A PULL before the pause ----------------------------------------------------------------- */

/* Whether the VM may be on the host that has pulled, although that has stopped asking. */
static bool puller_may_have_vm(const struct sync *sync, const struct core_vport *vport)
{
	const struct entry *entry =
		registry_get(&sync->registry, vport->puller, ENTRY_VPORT, vport->id);

	if (is_removed(sync, vport->puller))
		return false;
	return !members_alive(&sync->members, vport->puller) ||
	       (entry && !entry->deleted && entry->runs_ms);
}

void source_tick_puller(struct sync *sync, struct core_vport *vport)
{
	if (!vport->puller)
		return;
	if (puller_may_have_vm(sync, vport))
		vport->puller_ms = sync->now + SERVE_MS;
	if (sync->now < vport->puller_ms) {
		vport_wake(sync, vport, sync->now + SEND_SLOW_MS);
		return;
	}
	vport->puller = 0;
	sync->members_changed = true;
}

/* The VM's device is here, so the vport stays. But the VM may well run on the pulling host already,
 * since a hypervisor removes the source's device last. So that host gets the flows. */
static enum move_result keep_vport(struct sync *sync, struct core_vport *vport, uint32_t from,
				   const struct move_pull *pull)
{
	const bool is_announced = move_is_copying(&vport->move) && vport->move.peer == from;
	const bool has_other_puller = vport->puller && vport->puller != from &&
				      members_alive(&sync->members, vport->puller);

	if (!(pull->flags & PULL_HAS_DEVICE) || (has_other_puller && !is_announced) ||
	    !peer_add(sync, vport, from, is_announced))
		return MOVE_REFUSED;
	if (!is_announced)
		source_note_puller(sync, vport, from);
	/* A refusal also tells that host that its copy is current. */
	if (sync->env->vport_unwatched(sync->env->data, vport->id))
		return MOVE_NOT_YET;
	return MOVE_REFUSED;
}

enum move_result source_pull_active(struct sync *sync, struct core_vport *vport, uint32_t from,
				    const struct move_pull *pull)
{
	bool is_announced;

	if (has_device(sync, vport))
		return keep_vport(sync, vport, from, pull);
	if (move_is_copying(&vport->move) && vport->move.peer != from)
		source_stop(sync, vport, MOVE_ABORTED);
	if (!peer_add(sync, vport, from, true))
		return MOVE_REFUSED;
	is_announced = move_is_copying(&vport->move);
	move_begin(sync, vport, MOVE_PAUSING, from, pull->move);
	vport->move.unannounced = !is_announced;
	if (pause_vport(sync, vport) < 0)
		return MOVE_DISK;
	return MOVE_NOT_YET;
}

enum move_result source_pull_idle(struct sync *sync, struct core_vport *vport, uint32_t from,
				  const struct move_pull *pull)
{
	if (vport->role == VPORT_ACTIVE)
		return source_pull_active(sync, vport, from, pull);
	if (vport->role == VPORT_REPLICA && vport->reading.complete)
		return begin_serving(sync, vport, from, pull->move);
	return MOVE_NO_STATE;
}

enum move_result source_pull_refused(struct sync *sync, struct core_vport *vport, uint32_t from,
				     const struct move_pull *pull)
{
	(void)sync, (void)vport, (void)from, (void)pull;
	return MOVE_REFUSED;
}

/* ---- Contests -------------------------------------------------------------------------------- */

/* A vport is reclaimed only after the VM has been gone from the competing host for this long, since
 * it may be migrating. */
#define YIELD_MS 3000

/* Whether to leave the vport to the competing host of this entry for now. Just after a partition,
 * that host may wrongly look dead. */
static bool yields_to(const struct sync *sync, struct core_vport *vport, const struct entry *owner)
{
	bool is_new = owner->epoch != vport->competitor;

	vport->competitor = owner->epoch;
	if (epoch_round(owner->epoch) == epoch_round(vport->epoch))
		return false;
	return entry_has_vm(sync, owner) ||
	       (is_new && vport_device_of(entry_value(owner)) == VPORT_DEVICE_PRESENT);
}

/* Reclaims the vport with an epoch above all known ones. The vport stays active throughout, even if
 * that fails. */
static void outbid(struct sync *sync, struct core_vport *vport)
{
	const uint64_t round = epoch_round(vport->fence);
	const uint64_t epoch = round == epoch_round(vport->epoch)
				       ? (round + 1) << EPOCH_ROUND_BIT | sync->config.host
				       : epoch_next(vport->fence, 1, sync->config.host);
	uint32_t destination = vport->puller;

	vport->yields_ms = sync->now + RETRY_MS;
	if (epoch < vport->fence || epoch > INT64_MAX ||
	    flows_admit(&vport->flows, sync->now, FLOWS_ADMIT_ALL) ||
	    ownership_write(sync, vport, VPORT_ACTIVE, epoch) < 0)
		return;
	sync->counters.reclaimed++;
	if (move_is_copying(&vport->move) || vport->move.state == MOVE_PAUSING) {
		destination = vport->move.peer;
		source_stop(sync, vport, MOVE_FENCED);
	}
	vport_move_end(vport);
	ownership_rewrite_flows(sync, vport, epoch, false);
	become_owner(sync, vport, epoch, false);
	/* The device here may be only what the VM has left behind. */
	if (destination)
		source_note_puller(sync, vport, destination);
}

static void stand_down(struct sync *sync, struct core_vport *vport)
{
	const bool leaves = vport->role == VPORT_HANDOVER || move_is_copying(&vport->move);
	const bool moved = leaves && epoch_host(vport->fence) == vport->move.peer;

	if (vport->role == VPORT_ACTIVE)
		sync->counters.stood_down++;
	move_report(sync, vport, moved ? MOVE_OK : MOVE_FENCED);
	ownership_release(sync, vport, vport->fence);
	vport_move_end(vport);
}

/* It reads the registry each time, since the answer depends on both hosts' devices and liveness. */
void source_contest(struct sync *sync, struct core_vport *vport)
{
	const struct entry *owner;
	bool runs;

	if (vport->role != VPORT_ACTIVE && vport->role != VPORT_HANDOVER)
		return;
	owner = registry_owner(&sync->registry, vport->id);
	runs = vport->role == VPORT_ACTIVE && vport->attached && has_device(sync, vport);
	if (owner)
		vport->fence = higher(vport->fence, owner->epoch);
	if (runs)
		vport->fence = higher(vport->fence, registry_ended(&sync->registry, vport->id));
	if (vport->fence <= vport->epoch)
		return;
	if (!runs) {
		stand_down(sync, vport);
		return;
	}
	if (owner && owner->epoch > vport->epoch && yields_to(sync, vport, owner))
		vport->yields_ms = sync->now + YIELD_MS;
	if (sync->now >= vport->yields_ms)
		outbid(sync, vport);
	if (vport->fence > vport->epoch && sync->now >= vport->repeats_ms) {
		vport->repeats_ms = sync->now + YIELD_MS;
		ownership_repeat(sync, vport, 0);
	}
	vport_wake(sync, vport, sync->now + RETRY_MS);
}
