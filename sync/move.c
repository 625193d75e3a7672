// SPDX-License-Identifier: GPL-2.0
/* The states of a move, which hands a vport and its flows to another host, and what each event does
 * in them. "The states of a move" in docs/dev/sync-design.md shows the same table.
 *
 * Silence decides nothing: only the platform, an operator or the VM's own frames end a move that
 * has begun. */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>

#include "common/base/util.h"
#include "sync/move.h"

#define STALL_MS 10000 /* a peer that is silent for so long is reported */

/* An event without a function is ignored; PULL is then answered with MOVE_NO_STATE. */
static const struct state_row {
	enum move_phase phase; /* as users see it */
	move_timer *tick;      /* repeats the state's message, and watches its timeouts */
	enum move_step asks;   /* that message */
	move_answered *answered;
	move_pulled *pulled;   /* a host asks for the vport */
	move_timer *cancelled; /* the platform or an operator says that the VM stays here */
	move_timer *aborted;   /* the source has cancelled, or the vport has a new epoch */
} states[MOVE_STATES] = {
	/* clang-format off */
	[MOVE_IDLE] = {
		.pulled = source_pull_idle,
	},

	/* Leaving */
	[MOVE_PREPARING] = {
		.phase = PHASE_PREPARING,	.tick = source_tick_preparing,
		.asks = STEP_PREPARE,		.answered = source_on_prepared,
		.pulled = source_pull_active,	.cancelled = source_cancel_copy,
	},
	[MOVE_COPYING] = {
		.phase = PHASE_PRECOPY,		.tick = source_tick_copying,
		.asks = STEP_PREPARE,		.answered = source_on_keepalive,
		.pulled = source_pull_active,	.cancelled = source_cancel_copy,
	},
	[MOVE_PAUSING] = {
		.phase = PHASE_PAUSING,		.tick = source_tick_pausing,
		.pulled = source_pull_pausing,	.cancelled = source_cancel_pause,
	},
	[MOVE_OFFERING] = {
		.phase = PHASE_OFFERED,		.tick = source_tick_offering,
		.asks = STEP_FINAL,		.answered = source_on_checked,
		.pulled = source_pull_offering,	.cancelled = source_cancel_offer,
	},
	[MOVE_WITHDRAWING] = {
		.phase = PHASE_ROLLING_BACK,	.tick = source_tick_withdrawing,
		.asks = STEP_ABORT,		.answered = source_on_withdrawn,
		.pulled = source_pull_withdrawing,
		.cancelled = source_cancel_offer,
	},

	/* A replica host in place of the source */
	[MOVE_SERVING] = {
		.phase = PHASE_NONE,		.tick = source_tick_serving,
		.asks = STEP_FINAL,		.answered = source_on_served,
		.pulled = source_pull_serving,
	},

	/* Arriving */
	[MOVE_EXPECTING] = {
		.phase = PHASE_ARRIVING,	.tick = target_tick_expecting,
		.aborted = target_give_up,
	},
	[MOVE_FETCHING] = {
		.phase = PHASE_ARRIVING,	.tick = target_tick_fetching,
		.asks = STEP_PULL,		.answered = target_on_pull_answer,
		.aborted = target_fetch_anew,
	},
	[MOVE_CLAIMING] = {
		.pulled = source_pull_refused,
	},
	[MOVE_ANNOUNCING] = {
		.phase = PHASE_NONE,		.tick = target_tick_announcing,
		.asks = STEP_CLAIMED,		.answered = target_on_announced,
		.pulled = source_pull_active,
	},
	/* clang-format on */
};

static const struct state_row *row_of(const struct core_vport *vport)
{
	return &states[vport->move.state];
}

/* ---- Events ---------------------------------------------------------------------------------- */

void move_tick(struct sync *sync, struct core_vport *vport)
{
	const struct move *move = &vport->move;

	source_contest(sync, vport);
	ownership_tick(sync, vport);
	source_tick_puller(sync, vport);
	if (!row_of(vport)->tick)
		return;
	row_of(vport)->tick(sync, vport);
	vport_wake(sync, vport, sync->now + SEND_SLOW_MS);
	if (move->send_ms > sync->now)
		vport_wake(sync, vport, move->send_ms);
	if (move->deadline_ms > sync->now)
		vport_wake(sync, vport, move->deadline_ms);
}

/* The text comes from another host, and ends up on an operator's terminal. */
static void keep_refusal(struct core_vport *vport, struct slice reason)
{
	free(TAKE_PTR(vport->refusal));
	if (!reason.nr || reason.nr > MOVE_REASON_MAX)
		return;
	vport->refusal = must_have(strndup((const char *)reason.bytes, reason.nr));
	for (char *at = vport->refusal; *at; at++)
		if (!isascii(*at) || !isprint(*at))
			*at = '?';
}

static bool is_of_move(const struct core_vport *vport, uint32_t from, uint64_t id)
{
	return vport && vport->move.id == id && vport->move.peer == from;
}

void move_on_answer(struct sync *sync, uint32_t from, const struct move_answer *message)
{
	struct core_vport *vport = vport_find(sync, message->vport);

	if (!is_of_move(vport, from, message->move) || message->result >= MOVE_RESULTS)
		return;
	if (!row_of(vport)->answered || message->step != row_of(vport)->asks)
		return;
	vport->move.heard_ms = sync->now;
	keep_refusal(vport, message->reason);
	row_of(vport)->answered(sync, vport, message->result);
}

void move_on_pull(struct sync *sync, uint32_t from, const struct move_pull *message)
{
	struct core_vport *vport = vport_find(sync, message->vport);
	enum move_result result = MOVE_NO_STATE;

	if (vport && row_of(vport)->pulled)
		result = row_of(vport)->pulled(sync, vport, from, message);
	move_answer(sync, from, message->vport, message->move, STEP_PULL, result, NULL);
}

int sync_move_rollback(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);

	if (!vport || (!row_of(vport)->cancelled && !vport->puller))
		return -ENOENT;
	if (vport->move.state == MOVE_WITHDRAWING && vport->move.is_cancelled)
		return -EALREADY;
	vport->puller = 0;
	sync->members_changed = true;
	if (row_of(vport)->cancelled)
		row_of(vport)->cancelled(sync, vport);
	vport_wake(sync, vport, sync->now);
	return 0;
}

void move_on_abort(struct sync *sync, uint32_t from, const struct move_abort *message)
{
	struct core_vport *vport = vport_find(sync, message->vport);
	enum move_result result = MOVE_UNKNOWN;

	/* Do not answer during a claim: it will either complete, or vanish unannounced if the
	 * daemon dies. The source will ask again. */
	if (vport && vport->move.state == MOVE_CLAIMING)
		return;
	/* Too late if an epoch above the source's has been claimed. This test also works after a
	 * restart. */
	if (vport && vport->fence > message->epoch &&
	    (vport->role != VPORT_NONE || vport->disk.epoch > message->epoch)) {
		result = MOVE_CLAIMED;
	} else if (is_of_move(vport, from, message->move) && row_of(vport)->aborted) {
		move_report(sync, vport, MOVE_ABORTED);
		row_of(vport)->aborted(sync, vport);
		result = MOVE_OK;
	}
	move_answer(sync, from, message->vport, message->move, STEP_ABORT, result, NULL);
}

/* Destination: the vport has a newer epoch than the one that was arriving. */
static void move_fenced(struct sync *sync, struct core_vport *vport)
{
	if (!row_of(vport)->aborted)
		return;
	if (vport->role != VPORT_PULLING)
		move_report(sync, vport, MOVE_FENCED);
	row_of(vport)->aborted(sync, vport);
}

void move_higher_epoch(struct sync *sync, struct core_vport *vport, uint64_t epoch, uint32_t host)
{
	if (epoch <= vport->fence || epoch_host(epoch) != host)
		return;
	vport->fence = epoch;
	source_contest(sync, vport);
	move_fenced(sync, vport);
}

void move_on_flows(struct sync *sync, uint32_t from, const struct flows_head *head)
{
	struct core_vport *vport = vport_find(sync, head->vport);
	const struct entry *owner;

	if (!vport || (vport->role != VPORT_PREPARED && vport->role != VPORT_COMPLETE))
		return;
	if (epoch_host(head->epoch) != from || head->epoch <= vport->epoch)
		return;
	owner = registry_owner(&sync->registry, vport->id);
	if (head->epoch < vport->fence || (owner && head->epoch < owner->epoch))
		return;
	vport->fence = head->epoch;
	move_fenced(sync, vport);
}

/* ---- Status ---------------------------------------------------------------------------------- */

static enum move_phase phase_of(const struct sync *sync, const struct core_vport *vport)
{
	if (vport->role == VPORT_COMPLETE)
		return PHASE_READY;
	if (vport->role == VPORT_PULLING)
		return PHASE_PULLING;
	if (vport->move.state == MOVE_OFFERING && vport->move.ready)
		return PHASE_HANDED_OVER;
	if (row_of(vport)->phase == PHASE_NONE && vport->puller && !has_device(sync, vport))
		return PHASE_PRECOPY;
	return row_of(vport)->phase;
}

/* Returns the host whose silence holds a move up, or 0. */
static uint32_t silent_host(const struct sync *sync, const struct core_vport *vport)
{
	const struct move *move = &vport->move;

	if (vport->puller && !members_alive(&sync->members, vport->puller))
		return vport->puller;
	if (row_of(vport)->phase != PHASE_NONE && sync->now >= move->heard_ms + STALL_MS)
		return move->peer;
	return 0;
}

int sync_move_status(const struct sync *sync, struct uuid id, struct sync_move *status)
{
	const struct core_vport *vport = vport_find(sync, id);

	if (!vport)
		return -ENOENT;
	*status = (struct sync_move){
		.phase = phase_of(sync, vport),
		.peer = vport->move.peer,
		.silent = silent_host(sync, vport),
		.refusal = vport->refusal,
		.strict = vport->move.strict,
		.insists = vport->insists,
		.lacks_flows = vport->move.lacks_flows,
		.copied = target_is_copied(vport),
		.leaves = vport->puller || row_of(vport)->cancelled,
		.offer_uncertain = vport->offer_uncertain && vport->role == VPORT_HANDOVER,
	};
	return 0;
}
