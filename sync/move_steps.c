// SPDX-License-Identifier: GPL-2.0
/* What both ends of a move do in its states: enter the next, report, ask and answer. */
#include <stdlib.h>

#include "common/base/util.h"
#include "sync/move.h"

/* The interval between the repeats of a message is this fraction of the time that it has waited. So
 * an overloaded peer is not flooded. */
#define BACKOFF 8

void move_enter(struct sync *sync, struct core_vport *vport, enum move_state state)
{
	vport->move.state = state;
	vport->move.entered_ms = vport->move.send_ms = sync->now;
	vport_wake(sync, vport, sync->now);
}

void move_begin(struct sync *sync, struct core_vport *vport, enum move_state state, uint32_t peer,
		uint64_t id)
{
	if (!id)
		id = sync->env->random(sync->env->data) | 1;
	vport->move = (struct move){.id = id, .peer = peer, .heard_ms = sync->now};
	free(TAKE_PTR(vport->refusal));
	move_enter(sync, vport, state);
}

void move_report(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	if (vport->move.reported == result + 1)
		return;
	vport->move.reported = (uint8_t)(result + 1);
	sync->env->move_event(sync->env->data, vport->id, result);
}

void move_send(struct sync *sync, struct core_vport *vport, const struct writer *packet)
{
	struct move *move = &vport->move;
	const int64_t interval_ms = higher_ms((sync->now - move->entered_ms) / BACKOFF, SEND_MS);

	sync->env->send(sync->env->data, move->peer, packet->begin, writer_used(packet));
	move->send_ms = sync->now + sooner_of(interval_ms, SEND_SLOW_MS);
	vport_wake(sync, vport, move->send_ms);
}

void move_answer(struct sync *sync, uint32_t to, struct uuid vport, uint64_t move,
		 enum move_step step, enum move_result result, const char *reason)
{
	struct move_answer answer = {
		.vport = vport, .move = move, .step = (uint8_t)step, .result = (uint8_t)result};
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	if (reason)
		answer.reason = (struct slice){(const uint8_t *)reason,
					       (uint16_t)strnlen(reason, MOVE_REASON_MAX)};
	put_move_answer(&packet, &answer);
	sync->env->send(sync->env->data, to, bytes, writer_used(&packet));
}
