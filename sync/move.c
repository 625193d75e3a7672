// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "sync/core.h"

/* A move is the promotion of a replica; see "Move" and V1-V12 in docs/sync-design.md. */

#define SEND_MS		   100	/* retransmits an unanswered message */
#define SEND_SLOW_MS	   1000 /* repeats an answered FINAL, as a keepalive */
#define PREPARE_TIMEOUT_MS 5000
#define POLICY_TIMEOUT_MS  10000
#define POLICY_ASK_MS	   200
#define PAUSE_TIMEOUT_MS   5000
#define ROLLBACK_ASK_MS	   1000
/* A prepared vport is given up after this long without messages, or without its VM's device. */
#define SILENCE_MS   120000
#define CANDIDATE_MS 1500 /* a pull waits this long for a candidate to respond */
#define CYCLE_MS     1000 /* before all candidates are asked again */
#define ANNOUNCE_MS  30000
#define MISMATCHES   3
#define OWED_MS	     1000 /* delays writing an intent's outcome until the VM runs again */
#define OWED_MOST_MS 5000
#define STILL_MS     2000 /* longest time that a paused VM delays ledger writes */

static const struct sync_env *env_of(const struct sync *sync)
{
	return sync->env;
}

static void report_move(struct sync *sync, struct sync_port *port, enum move_result result)
{
	if (port->move.told == result + 1)
		return;
	port->move.told = (uint8_t)(result + 1);
	env_of(sync)->move_event(env_of(sync)->data, port->id, result);
}

/* ---- Ledger ---------------------------------------------------------------------------------- */

static int write_record(struct sync *sync, struct sync_port *port, const struct ledger *record)
{
	int r = env_of(sync)->ledger_write(env_of(sync)->data, record);

	if (r < 0) {
		sync->counters.ledger_errors++;
		return r;
	}
	port->disk = *record;
	port->owes = false;
	return 0;
}

static int write_ledger(struct sync *sync, struct sync_port *port, enum port_role role,
			uint64_t epoch)
{
	return write_record(sync, port,
			    &(struct ledger){.port = port->id,
					     .epoch = epoch,
					     .move = port->move.id,
					     .peer = port->move.peer,
					     .role = role});
}

/* Schedules writing the vport's real state over the intent in the ledger. The write is retried
 * while the disk is full. */
static void owe_ledger(struct sync *sync, struct sync_port *port)
{
	port->owes = true;
	port->owes_ms = sync->now;
	port_wake(sync, port, sync->now + OWED_MS);
}

static bool stands_still(const struct sync *sync, const struct sync_port *port)
{
	bool paused = port->role == PORT_HANDOVER || port->role == PORT_STAGED ||
		      port->move.state == MOVE_PAUSING || port->move.state == MOVE_CLAIMING;

	return paused && sync->now < port->still_ms + STILL_MS;
}

/* Does the VM of a vport other than `self` wait for this host? A disk write would delay it. */
static bool others_stand_still(const struct sync *sync, const struct sync_port *self)
{
	for (size_t i = 0; i < sync->nr_ports; i++)
		if (sync->ports[i] != self && stands_still(sync, sync->ports[i]))
			return true;
	return false;
}

static void pay_ledger(struct sync *sync, struct sync_port *port)
{
	bool late = sync->now >= port->owes_ms + OWED_MOST_MS, active = port->role == PORT_ACTIVE;

	if (!port->owes || port->role == PORT_HANDOVER)
		return;
	if (sync->now >= port->owes_ms + OWED_MS && (late || !others_stand_still(sync, port)) &&
	    write_ledger(sync, port, active ? PORT_ACTIVE : PORT_RELEASED,
			 active ? port->epoch : port->fence) < 0)
		port->owes_ms = sync->now;
	if (port->owes)
		port_wake(sync, port, higher_ms(port->owes_ms + OWED_MS, sync->now + SEND_MS));
}

/* V1: records that the source may offer the vport. -EINPROGRESS: another VM is paused. */
static int intend_offer(struct sync *sync, struct sync_port *port)
{
	if (port->disk.role == PORT_OFFERING && port->disk.move == port->move.id)
		return 0;
	if (others_stand_still(sync, port))
		return -EINPROGRESS;
	return write_ledger(sync, port, PORT_OFFERING, port->epoch);
}

static bool offer_is_intended(const struct sync_port *port)
{
	return port->disk.role == PORT_OFFERING && port->disk.move == port->move.id &&
	       port->disk.peer == port->move.peer && port->disk.epoch == port->epoch;
}

/* Like intend_offer: records that the destination may claim the epoch after the source's. */
static int intend_claim(struct sync *sync, struct sync_port *port, uint32_t from,
			const struct move_prepare *message)
{
	if (port->disk.role == PORT_PREPARED && port->disk.epoch == message->epoch)
		return 0;
	if (others_stand_still(sync, port))
		return -EINPROGRESS;
	return write_record(sync, port,
			    &(struct ledger){.port = port->id,
					     .epoch = message->epoch,
					     .move = message->move,
					     .peer = from,
					     .role = PORT_PREPARED});
}

static bool claim_is_intended(const struct sync *sync, const struct sync_port *port, uint64_t epoch)
{
	return port->disk.role == PORT_PREPARED &&
	       epoch == epoch_next(port->disk.epoch, 1, sync->config.host);
}

static bool epoch_in_force(const struct sync *sync, const struct sync_port *port, uint64_t epoch)
{
	return env_of(sync)->port_in_force(env_of(sync)->data, port->id) &&
	       env_of(sync)->port_epoch(env_of(sync)->data, port->id) == epoch;
}

void move_restore(struct sync *sync, struct sync_port *port)
{
	uint64_t claimed = epoch_next(port->epoch, 1, sync->config.host);

	if (port->role == PORT_OFFERING && epoch_in_force(sync, port, port->epoch)) {
		port->role = PORT_ACTIVE;
		owe_ledger(sync, port);
	} else if (port->role == PORT_OFFERING) {
		port->role = PORT_HANDOVER;
		port->doubtful = true;
	} else if (port->role == PORT_PREPARED && epoch_in_force(sync, port, claimed)) {
		port->role = PORT_ACTIVE;
		port->epoch = port->fence = claimed;
		owe_ledger(sync, port);
	} else if (port->role == PORT_PREPARED) {
		port->role = PORT_NONE;
		port->epoch = 0;
		port->move = (struct move){.state = MOVE_IDLE};
	}
}

/* ---- Messages -------------------------------------------------------------------------------- */

static void send_move_packet(struct sync *sync, uint32_t to, const struct writer *packet)
{
	env_of(sync)->send(env_of(sync)->data, to, packet->begin, writer_used(packet));
}

static void send_move_answer(struct sync *sync, uint32_t to, struct uuid id, uint64_t move,
			     enum move_step step, enum move_result result,
			     const struct sync_port *port)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet;

	packet_begin(&packet, bytes, sizeof(bytes));
	put_move_answer(&packet,
			&(struct move_answer){.port = id,
					      .move = move,
					      .step = (uint8_t)step,
					      .result = (uint8_t)result,
					      .position = port ? port->reading.position : 0,
					      .count = port ? port->flows.count : 0});
	send_move_packet(sync, to, &packet);
}

static struct slice description_of(const struct sync_port *port)
{
	return (struct slice){port->description, port->description_nr};
}

/* Rewrites all flows in the new owner's epoch, when they may differ from the last owner's state.
 * Then no older change or delete on another host can override them. */
static void write_anew(struct sync_port *port, uint64_t epoch, bool resync)
{
	struct flow_entry *entry;

	for (entry = flows_after(&port->flows, 0); entry; entry = flows_next(&port->flows, entry)) {
		struct flow_record record = entry->record;

		record.epoch = epoch;
		record.flags |= resync && !(record.flags & FLOW_GONE) ? FLOW_RESYNC : 0;
		flows_rewrite(&port->flows, entry, &record);
	}
}

/* Takes ownership without announcing it. Returns the result of port_activate. */
static int take_ownership(struct sync *sync, struct sync_port *port, uint64_t epoch, bool resync)
{
	if (port->role == PORT_REPLICA)
		sync->replica_flows -= port->flows.count;
	port->role = PORT_ACTIVE;
	port->attached = true;
	sync->shares |= port->share[0] != '\0';
	port->epoch = port->fence = epoch;
	port->reading = (struct stream_reading){.pass = port->reading.pass};
	/* New streams begin at 0 and need no tombstones; the datapath may count its versions from
	 * the start. */
	port->nr_peers = 0;
	flows_trim(&port->flows, port->flows.head);
	/* Graves from an earlier epoch may not refer to the flows that are here now. */
	flows_free(&port->graves);
	port->prune_ms = sync->now;
	return env_of(sync)->port_activate(env_of(sync)->data, port->id, epoch, resync);
}

static void publish_port(struct sync *sync, struct sync_port *port)
{
	sync->members_changed = true;
	port->withdraw_ms = 0;
	if (registry_put(&sync->registry, ENTRY_VPORT, port->id, port->epoch, description_of(port)))
		sync->counters.no_memory++;
	port_wake(sync, port, sync->now);
}

void become_owner(struct sync *sync, struct sync_port *port, uint64_t epoch, bool resync)
{
	take_ownership(sync, port, epoch, resync);
	publish_port(sync, port);
}

/* ---- Source ---------------------------------------------------------------------------------- */

static void send_prepare(struct sync *sync, struct sync_port *port)
{
	uint64_t flows = env_of(sync)->port_flows(env_of(sync)->data, port->id);
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet;

	packet_begin(&packet, bytes, sizeof(bytes));
	put_move_prepare(&packet, &(struct move_prepare){.port = port->id,
							 .move = port->move.id,
							 .epoch = port->epoch,
							 .flows = higher(port->flows.count, flows),
							 .flags = port->move.strict,
							 .description = description_of(port)});
	send_move_packet(sync, port->move.peer, &packet);
	port->move.send_ms = sync->now + SEND_MS;
}

static void send_final(struct sync *sync, struct sync_port *port)
{
	const struct peer *peer = peer_find(port, port->move.peer);
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet;

	port->move.send_ms = sync->now + (port->move.staged ? SEND_SLOW_MS : SEND_MS);
	if (!peer)
		return;
	packet_begin(&packet, bytes, sizeof(bytes));
	put_move_final(&packet, &(struct move_final){.port = port->id,
						     .move = port->move.id,
						     .epoch = port->epoch,
						     .starts = sync->config.starts,
						     .stream = peer->stream,
						     .sequence = port->flows.head,
						     .count = port->flows.count,
						     .hash = port->flows.hash,
						     .description = description_of(port)});
	send_move_packet(sync, port->move.peer, &packet);
}

static void send_abort(struct sync *sync, struct sync_port *port)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet;

	packet_begin(&packet, bytes, sizeof(bytes));
	put_move_abort(&packet, &(struct move_abort){.port = port->id,
						     .move = port->move.id,
						     .epoch = port->epoch});
	send_move_packet(sync, port->move.peer, &packet);
	port->move.send_ms = sync->now + SEND_MS;
}

/* Stops a move before the commit point. The vport stays here unchanged. */
static void stop_move(struct sync *sync, struct sync_port *port, enum move_result result)
{
	struct peer *peer = peer_find(port, port->move.peer);

	send_abort(sync, port);
	if (peer)
		peer_drop(sync, port, peer);
	report_move(sync, port, result);
	port_move_end(port);
	if (port->disk.role != PORT_ACTIVE)
		owe_ledger(sync, port);
	sync->members_changed = true;
}

/* V12. A comparison delivers the manifest or the destination's report, if a rumour was lost. */
static void await_policy(struct sync *sync, struct move *move)
{
	if (policy_lags_on(sync, move->peer)) {
		antientropy_contact(sync, move->peer, NULL);
		move->send_ms = sync->now + POLICY_ASK_MS;
		return;
	}
	move->awaits_policy = false;
	move->deadline_ms = sync->now + PREPARE_TIMEOUT_MS;
}

/* Returns 0 or the ledger's error. */
static int prepare_move(struct sync *sync, struct sync_port *port)
{
	int r;

	if (port->move.awaits_policy)
		await_policy(sync, &port->move);
	if (port->move.awaits_policy)
		return 0;
	r = intend_offer(sync, port);
	if (r == 0)
		send_prepare(sync, port);
	else
		port->move.send_ms = sync->now + SEND_MS;
	return r == -EINPROGRESS ? 0 : r;
}

int sync_move_begin(struct sync *sync, struct uuid id, uint32_t to, bool strict)
{
	struct sync_port *port = port_find(sync, id);
	int r;

	if (!port || port->role != PORT_ACTIVE || to == sync->config.host)
		return -ENOENT;
	if (port->move.state != MOVE_IDLE && port->move.state != MOVE_ANNOUNCING)
		return -EALREADY;
	if (!members_living(&sync->members, to))
		return -EHOSTUNREACH;
	port->move = (struct move){
		.state = MOVE_PREPARING,
		.id = env_of(sync)->random(env_of(sync)->data) | 1,
		.peer = to,
		.strict = strict,
		.awaits_policy = true,
		.deadline_ms = sync->now + POLICY_TIMEOUT_MS,
	};
	r = prepare_move(sync, port);
	if (r < 0)
		port_move_end(port);
	port_wake(sync, port, sync->now);
	return r;
}

/* Resumes the vport here, in the same epoch. */
static void unpause(struct sync *sync, struct sync_port *port)
{
	env_of(sync)->port_activate(env_of(sync)->data, port->id, port->epoch, false);
	if (port->move.pulled)
		port_move_end(port);
	else
		port->move.state = MOVE_PRECOPY;
}

/* The datapath has paused and reported all changes. FINAL is the commit point (V1). */
static int paused(struct sync *sync, struct sync_port *port)
{
	int r = flows_admit(&port->flows, sync->now, INT32_MIN);

	if (r == 0 && !offer_is_intended(port))
		r = write_ledger(sync, port, PORT_HANDOVER, port->epoch);
	if (r < 0) {
		unpause(sync, port);
		return r;
	}
	port->role = PORT_HANDOVER;
	port->move.state = MOVE_OFFERED;
	/* Send the last frames first, so that they are applied when FINAL arrives. */
	replication_tick(sync, port);
	send_final(sync, port);
	port_wake(sync, port, port->move.send_ms);
	return 0;
}

static int offer_port(struct sync *sync, struct sync_port *port)
{
	int r;

	port->move.state = MOVE_PAUSING;
	port->still_ms = sync->now;
	port->move.deadline_ms = sync->now + PAUSE_TIMEOUT_MS;
	r = env_of(sync)->port_pause(env_of(sync)->data, port->id);
	if (r == -EINPROGRESS) {
		port_wake(sync, port, port->move.deadline_ms);
		return 0;
	}
	if (r == 0)
		return paused(sync, port);
	unpause(sync, port);
	return r;
}

/* Repeats an offer from before this start. */
static void resume_offer(struct sync *sync, struct sync_port *port)
{
	port->move.state = MOVE_OFFERED;
	if (flows_admit(&port->flows, sync->now, INT32_MIN))
		sync->counters.no_memory++;
	peer_add(sync, port, port->move.peer, true);
	port->move.send_ms = sync->now;
	port_wake(sync, port, sync->now);
}

void sync_port_paused(struct sync *sync, int64_t now_ms, struct uuid id, int result)
{
	struct sync_port *port = port_find(sync, id);

	advance(sync, now_ms);
	if (!port || port->move.state != MOVE_PAUSING)
		return;
	if (port->role == PORT_HANDOVER) {
		/* The vport stays passive either way. After a failure the caller retries. */
		if (result == 0)
			resume_offer(sync, port);
	} else if (result < 0) {
		report_move(sync, port, MOVE_REFUSED);
		unpause(sync, port);
	} else if (paused(sync, port) < 0) {
		report_move(sync, port, MOVE_DISK);
	}
}

int sync_move_pause(struct sync *sync, struct uuid id)
{
	struct sync_port *port = port_find(sync, id);
	const struct peer *peer;

	if (!port || port->role != PORT_ACTIVE)
		return -ENOENT;
	peer = peer_find(port, port->move.peer);
	if (port->move.state != MOVE_PRECOPY || !peer || !peer->answered)
		return -EAGAIN;
	return offer_port(sync, port);
}

/* The log was lost in the restart. The datapath's reports rebuild it. */
void move_resume(struct sync *sync, struct sync_port *port)
{
	port->move.state = MOVE_PAUSING;
	if (env_of(sync)->port_pause(env_of(sync)->data, port->id) == 0)
		resume_offer(sync, port);
}

/* Another host owns the vport now. Its state is kept here for a while. */
static void release_port(struct sync *sync, struct sync_port *port, uint64_t epoch)
{
	port->fence = higher(port->fence, epoch);
	/* A stale offer in the ledger is harmless for a while. A stale ACTIVE is not. */
	if (port->role == PORT_HANDOVER || write_ledger(sync, port, PORT_RELEASED, port->fence) < 0)
		owe_ledger(sync, port);
	/* A copy has no young flows. All must be in the log, where a new stream finds them. */
	if (flows_admit(&port->flows, sync->now, INT32_MIN))
		port_clear_flows(sync, port);
	port->role = PORT_RELEASED;
	port->nr_peers = 0;
	port->expires_ms = port->withdraw_ms = sync->now + RELEASED_MS;
	if (port->attached)
		env_of(sync)->port_release(env_of(sync)->data, port->id);
	port->attached = false;
	port_wake(sync, port, port->expires_ms);
}

/* V4. If the disk fails, the vport stays passive and the rollback is retried. */
static void roll_back(struct sync *sync, struct sync_port *port)
{
	uint64_t epoch = epoch_next(port->epoch, 2, sync->config.host);
	/* V10: another host may have owned the vport, and a full disk failed to record that. Then
	 * the datapath has only the flows that this other host had sent so far. */
	bool behind = env_of(sync)->port_stranded(env_of(sync)->data, port->id) ||
		      env_of(sync)->port_epoch(env_of(sync)->data, port->id) != port->epoch;

	if (write_ledger(sync, port, PORT_ACTIVE, epoch) < 0) {
		report_move(sync, port, MOVE_DISK);
		port->move.deadline_ms = sync->now + CYCLE_MS;
		return;
	}
	report_move(sync, port, MOVE_ABORTED);
	port_move_end(port);
	write_anew(port, epoch, behind);
	if (behind)
		port_feed(sync, port);
	become_owner(sync, port, epoch, behind);
}

/* Asks the destination first. With a deadline of INT64_MAX only an answer ends the wait. */
static void begin_rollback(struct sync *sync, struct sync_port *port, int64_t deadline_ms)
{
	port->move.state = MOVE_ROLLING;
	port->move.deadline_ms = deadline_ms;
	send_abort(sync, port);
	port_wake(sync, port, port->move.send_ms);
}

int sync_move_rollback(struct sync *sync, struct uuid id)
{
	struct sync_port *port = port_find(sync, id);

	if (!port)
		return -ENOENT;
	switch (port->move.state) {
	case MOVE_PREPARING:
	case MOVE_PRECOPY:
		stop_move(sync, port, MOVE_ABORTED);
		return 0;
	case MOVE_PAUSING:
	case MOVE_OFFERED:
		if (port->role == PORT_ACTIVE) {
			unpause(sync, port);
			stop_move(sync, port, MOVE_ABORTED);
			return 0;
		}
		if (port->role != PORT_HANDOVER)
			return -ENOENT;
		begin_rollback(sync, port, sync->now + ROLLBACK_ASK_MS);
		return 0;
	case MOVE_ROLLING:
		if (!port->move.heir && port->move.deadline_ms != INT64_MAX)
			return -EALREADY;
		/* The heir will ask again, and hear that the VM is here. */
		port->move.heir = 0;
		port->move.deadline_ms = sync->now + ROLLBACK_ASK_MS;
		return 0;
	default:
		return -ENOENT;
	}
}

static enum move_phase phase_of(const struct sync_port *port)
{
	switch (port->move.state) {
	case MOVE_PREPARING:
		return PHASE_PREPARING;
	case MOVE_PRECOPY:
		return PHASE_PRECOPY;
	case MOVE_PAUSING:
		return PHASE_PAUSING;
	case MOVE_OFFERED:
		if (port->role != PORT_HANDOVER)
			return PHASE_NONE;
		return port->move.staged ? PHASE_HANDED_OVER : PHASE_OFFERED;
	case MOVE_ROLLING:
		return PHASE_ROLLING_BACK;
	}
	switch (port->role) {
	case PORT_PREPARED:
		return PHASE_ARRIVING;
	case PORT_STAGED:
		return PHASE_STAGED;
	case PORT_PULLING:
		return PHASE_PULLING;
	}
	return PHASE_NONE;
}

int sync_move_status(const struct sync *sync, struct uuid id, struct sync_move *status)
{
	const struct sync_port *port = port_find(sync, id);

	if (!port)
		return -ENOENT;
	*status = (struct sync_move){
		.phase = phase_of(port),
		.peer = port->move.peer,
		.strict = port->move.strict,
		.wanted = port->move.wanted,
		.copied = (port->role == PORT_PREPARED || port->role == PORT_STAGED) &&
			  port->reading.complete && port->reading.source == port->move.peer,
		.doubtful = port->doubtful && port->role == PORT_HANDOVER,
	};
	return 0;
}

static void on_prepare_answer(struct sync *sync, struct sync_port *port, enum move_result result)
{
	if (port->move.state != MOVE_PREPARING && port->move.state != MOVE_PRECOPY)
		return;
	if (result != MOVE_OK) {
		stop_move(sync, port, result);
		return;
	}
	/* The destination gets all flows, the young ones too (F6). */
	if (!peer_add(sync, port, port->move.peer, true)) {
		stop_move(sync, port, MOVE_REFUSED);
		return;
	}
	port->move.state = MOVE_PRECOPY;
	port_wake(sync, port, sync->now);
}

static void on_final_answer(struct sync *sync, struct sync_port *port, enum move_result result)
{
	struct peer *peer = peer_find(port, port->move.peer);

	if (port->move.state != MOVE_OFFERED || !peer || result == MOVE_NOT_YET)
		return;
	port->move.staged = result == MOVE_OK;
	if (result == MOVE_MISMATCH && ++port->move.attempts < MISMATCHES) {
		peer_restart(sync, port, peer);
	} else if (port->role == PORT_REPLICA) {
		/* The pull that this buddy answered has ended, one way or the other. */
		port_move_end(port);
		port->nr_peers = 0;
	} else if (result != MOVE_OK) {
		report_move(sync, port, result);
		/* The destination does not know the move. If the VM has left, its host will
		 * pull. */
		if (result == MOVE_UNKNOWN && port->doubtful &&
		    !env_of(sync)->port_gone(env_of(sync)->data, port->id))
			begin_rollback(sync, port, INT64_MAX);
	}
}

static enum move_result offer_to(struct sync *sync, struct sync_port *port, uint32_t to,
				 uint64_t id);

static void on_abort_answer(struct sync *sync, struct sync_port *port, enum move_result result)
{
	struct move *move = &port->move;

	if (move->state != MOVE_ROLLING)
		return;
	if (result != MOVE_CLAIMED && move->heir) {
		report_move(sync, port, MOVE_ABORTED);
		offer_to(sync, port, move->heir, move->heir_move);
		return;
	}
	if (result != MOVE_CLAIMED) {
		roll_back(sync, port);
		return;
	}
	/* Too late. The destination's CLAIMED, or the registry, releases the vport. */
	report_move(sync, port, MOVE_CLAIMED);
	port->move.state = MOVE_OFFERED;
}

/* The host that has the offer is alive but silent. It keeps the offer until it answers or dies. */
static void keep_offer(struct sync *sync, struct sync_port *port)
{
	struct move *move = &port->move;

	send_move_answer(sync, move->heir, port->id, move->heir_move, STEP_PULL, MOVE_REFUSED,
			 NULL);
	move->heir = 0;
	move->state = MOVE_OFFERED;
	move->send_ms = sync->now + SEND_MS;
}

static void tick_source(struct sync *sync, struct sync_port *port)
{
	struct move *move = &port->move;
	bool due = sync->now >= move->send_ms;

	switch (move->state) {
	case MOVE_PREPARING:
		if (sync->now >= move->deadline_ms) {
			stop_move(sync, port, move->awaits_policy ? MOVE_NO_POLICY : MOVE_TIMEOUT);
			return;
		}
		if (due && prepare_move(sync, port) < 0) {
			stop_move(sync, port, MOVE_DISK);
			return;
		}
		break;
	case MOVE_PRECOPY:
		if (!members_living(&sync->members, move->peer) || !peer_find(port, move->peer)) {
			stop_move(sync, port, MOVE_PEER_DEAD);
			return;
		}
		/* Shows that the move is still wanted. A restarted destination prepares again. */
		if (due) {
			send_prepare(sync, port);
			move->send_ms = sync->now + SEND_SLOW_MS;
		}
		break;
	case MOVE_PAUSING:
		if (port->role == PORT_HANDOVER)
			return;
		if (sync->now >= move->deadline_ms) {
			report_move(sync, port, MOVE_TIMEOUT);
			unpause(sync, port);
		}
		port_wake(sync, port, move->deadline_ms);
		return;
	case MOVE_OFFERED:
		/* A buddy that serves a pull stops when nobody listens. */
		if (port->role == PORT_REPLICA && sync->now >= move->deadline_ms) {
			port_move_end(port);
			port->nr_peers = 0;
			return;
		}
		if (due)
			send_final(sync, port);
		break;
	case MOVE_ROLLING:
		if (sync->now >= move->deadline_ms && move->heir) {
			keep_offer(sync, port);
			break;
		}
		if (sync->now >= move->deadline_ms) {
			roll_back(sync, port);
			port_wake(sync, port, sync->now + SEND_MS);
			return;
		}
		if (due) {
			send_abort(sync, port);
			move->send_ms += move->deadline_ms == INT64_MAX ? SEND_SLOW_MS : 0;
		}
		break;
	}
	port_wake(sync, port, move->send_ms);
}

/* ---- Destination ----------------------------------------------------------------------------- */

static void send_claimed(struct sync *sync, struct sync_port *port)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet;

	packet_begin(&packet, bytes, sizeof(bytes));
	put_move_claimed(&packet, &(struct move_claimed){.port = port->id,
							 .move = port->move.id,
							 .epoch = port->move.claimed});
	send_move_packet(sync, port->move.peer, &packet);
	port->move.send_ms = sync->now + SEND_MS;
}

static enum move_result check_final(const struct sync_port *port);

/* Has the owner itself handed over these flows? Then a pull continues like any other move. */
static bool has_owners_word(const struct sync_port *port)
{
	return port->move.have_final && !port->reading.kept &&
	       epoch_host(port->move.final.epoch) == port->move.peer &&
	       check_final(port) == MOVE_OK;
}

/* V10: may the endpoints be ahead of the flows that are here? */
static bool is_behind(const struct sync *sync, const struct sync_port *port)
{
	if (!port->move.peer)
		return false; /* new in the cluster: it has no flows */
	return (port->move.unannounced && !has_owners_word(port)) ||
	       env_of(sync)->port_late(env_of(sync)->data, port->id);
}

static void announce(struct sync *sync, struct sync_port *port)
{
	publish_port(sync, port);
	/* A vport that is new in the cluster did not move. */
	if (!port->move.peer) {
		port_move_end(port);
		return;
	}
	report_move(sync, port, MOVE_OK);
	port->move.state = MOVE_ANNOUNCING;
	port->move.deadline_ms = sync->now + ANNOUNCE_MS;
	send_claimed(sync, port);
	port_wake(sync, port, port->move.send_ms);
}

static void claim_port(struct sync *sync, struct sync_port *port)
{
	uint64_t epoch = epoch_next(higher(port->epoch, port->fence), 1, sync->config.host);
	bool behind = is_behind(sync, port), intended = claim_is_intended(sync, port, epoch);
	int r;

	if (!intended && write_ledger(sync, port, PORT_ACTIVE, epoch) < 0) {
		report_move(sync, port, MOVE_DISK);
		port->move.send_ms = sync->now + CYCLE_MS;
		port_wake(sync, port, port->move.send_ms);
		return;
	}
	if (behind) {
		write_anew(port, epoch, true);
		port_feed(sync, port);
	}
	r = take_ownership(sync, port, epoch, behind);
	port->move.claimed = epoch;
	if (intended)
		owe_ledger(sync, port);
	if (intended && r < 0)
		port->move.state = MOVE_CLAIMING;
	else
		announce(sync, port);
}

void sync_port_activated(struct sync *sync, int64_t now_ms, struct uuid id, uint64_t epoch)
{
	struct sync_port *port = port_find(sync, id);

	advance(sync, now_ms);
	if (port && port->move.state == MOVE_CLAIMING && port->move.claimed == epoch)
		announce(sync, port);
}

/* A copy from the last epoch is a good start. An older copy may hold flows deleted since. */
static void begin_with_copy(struct sync *sync, struct sync_port *port)
{
	if (port->epoch < port->fence)
		port_clear_flows(sync, port);
	else
		port_feed(sync, port);
}

/* Attaches the vport and holds it. An error leaves the role unchanged; -EINPROGRESS: call again. */
static int arrive(struct sync *sync, struct sync_port *port, const struct move_prepare *message)
{
	int r = port_describe(port, message->description);

	if (r == 0)
		r = env_of(sync)->port_prepare(env_of(sync)->data, port->id, message->description,
					       message->flows);
	if (r < 0)
		return r;
	if (port->role == PORT_REPLICA)
		sync->replica_flows -= port->flows.count;
	port->role = PORT_PREPARED;
	port->attached = true;
	port->nr_peers = 0;
	port->fence = higher(port->fence, message->epoch);
	begin_with_copy(sync, port);
	return 0;
}

void move_on_prepare(struct sync *sync, uint32_t from, const struct move_prepare *message)
{
	struct sync_port *port = port_get(sync, message->port);
	enum move_result result = MOVE_OK;
	const struct entry *owner;
	bool fresh;
	int r;

	if (!port) {
		sync->counters.no_memory++;
		return;
	}
	owner = registry_owner(&sync->registry, port->id);
	if (owner)
		port->fence = higher(port->fence, owner->epoch);
	if (epoch_host(message->epoch) != from || port->role == PORT_ACTIVE ||
	    port->role == PORT_HANDOVER || port->role == PORT_PULLING)
		result = MOVE_REFUSED;
	else if (message->epoch < port->fence)
		result = MOVE_FENCED;
	else if (message->move == port->aborted) /* a late duplicate of its PREPARE */
		result = MOVE_ABORTED;
	else if (port->role == PORT_PREPARED || port->role == PORT_STAGED)
		result = port->move.peer == from ? MOVE_OK : MOVE_REFUSED;
	if (result != MOVE_OK) {
		send_move_answer(sync, from, message->port, message->move, STEP_PREPARE, result,
				 NULL);
		return;
	}

	r = intend_claim(sync, port, from, message);
	if (r < 0 && r != -EINPROGRESS) {
		send_move_answer(sync, from, port->id, message->move, STEP_PREPARE, MOVE_DISK,
				 NULL);
		return;
	}
	if (r == 0 && port->role != PORT_PREPARED && port->role != PORT_STAGED)
		r = arrive(sync, port, message);
	if (r == -EINPROGRESS)
		return;
	if (r < 0) {
		send_move_answer(sync, from, port->id, message->move, STEP_PREPARE,
				 r == -ENOSPC ? MOVE_NO_ROOM : MOVE_REFUSED, NULL);
		return;
	}
	fresh = port->move.id != message->move;
	if (fresh) {
		port->role = PORT_PREPARED;
		port->move = (struct move){.state = MOVE_ARRIVING,
					   .id = message->move,
					   .peer = from,
					   .strict = message->flags & 1,
					   .wanted = port->move.wanted};
		port->epoch = higher(port->epoch, message->epoch);
		port->fence = higher(port->fence, message->epoch);
	}
	/* A migrating VM already has its device here. A VM that was only announced may never
	 * come. */
	if (fresh || !env_of(sync)->port_gone(env_of(sync)->data, port->id))
		port->move.deadline_ms = sync->now + SILENCE_MS;
	send_move_answer(sync, from, port->id, message->move, STEP_PREPARE, MOVE_OK, port);
	port_wake(sync, port, port->move.deadline_ms);
}

static void begin_cycle(struct sync *sync, struct sync_port *port);
static void next_candidate(struct sync *sync, struct sync_port *port);

/* V2: checks that the flows are exactly those that FINAL describes. */
static enum move_result check_final(const struct sync_port *port)
{
	const struct move_final *final = &port->move.final;
	const struct stream_reading *reading = &port->reading;

	if (reading->source != port->move.peer || port->epoch != final->epoch ||
	    reading->starts != final->starts || reading->stream != final->stream ||
	    reading->position < final->sequence || !reading->complete)
		return MOVE_NOT_YET;
	/* The buddy lags behind the owner's last records, so the sets differ. Accept its set plus
	 * the newer flows; all are marked RESYNC. */
	if (reading->kept)
		return MOVE_OK;
	if (port->flows.count != final->count || port->flows.hash != final->hash)
		return MOVE_MISMATCH;
	return MOVE_OK;
}

/* Checks that the datapath holds all flows of the core. In a pull the VM is already here, so
 * missing flows are accepted unless the move is strict. */
static enum move_result check_datapath(struct sync *sync, struct sync_port *port)
{
	int r = env_of(sync)->flows_held(env_of(sync)->data, port->id);
	enum move_result result = r == -ENOSPC ? MOVE_NO_ROOM : MOVE_REFUSED;

	if (r == 0)
		return MOVE_OK;
	report_move(sync, port, result);
	return port->role == PORT_PULLING && !port->move.strict ? MOVE_OK : result;
}

static void on_move_checked(struct sync *sync, struct sync_port *port)
{
	enum move_result result = check_final(port);

	if (result == MOVE_OK && port->role != PORT_STAGED)
		result = check_datapath(sync, port);
	send_move_answer(sync, port->move.peer, port->id, port->move.id, STEP_FINAL, result, port);
	if (result == MOVE_MISMATCH) {
		port->move.have_final = false;
		if (port->role == PORT_PULLING && ++port->move.attempts == MISMATCHES)
			next_candidate(sync, port);
	}
	if (result != MOVE_OK)
		return;
	if (port->role == PORT_PREPARED) {
		port->role = PORT_STAGED;
		port->still_ms = sync->now;
	}
	if (port->move.wanted)
		claim_port(sync, port);
}

void move_on_final(struct sync *sync, uint32_t from, const struct move_final *message)
{
	struct sync_port *port = port_find(sync, message->port);
	bool arriving;

	if (!port || port->move.id != message->move || port->move.peer != from) {
		send_move_answer(sync, from, message->port, message->move, STEP_FINAL, MOVE_UNKNOWN,
				 NULL);
		return;
	}
	if (port->role == PORT_ACTIVE && port->move.claimed) {
		if (port->move.state != MOVE_CLAIMING)
			send_claimed(sync, port);
		return;
	}
	arriving = port->role == PORT_PREPARED || port->role == PORT_STAGED ||
		   port->role == PORT_PULLING;
	if (!arriving || message->epoch < port->fence) {
		send_move_answer(sync, from, port->id, message->move, STEP_FINAL,
				 arriving ? MOVE_FENCED : MOVE_UNKNOWN, NULL);
		if (port->role == PORT_PULLING)
			next_candidate(sync, port);
		return;
	}
	/* Once staged, staged: the source is passive, its flows cannot have changed. */
	if (port->role == PORT_STAGED && port->move.have_final) {
		port->move.deadline_ms = sync->now + SILENCE_MS;
		send_move_answer(sync, from, port->id, message->move, STEP_FINAL, MOVE_OK, port);
		return;
	}
	port->move.final = *message;
	port->move.final.description = (struct slice){0};
	port->move.have_final = true;
	port->move.deadline_ms =
		sync->now + (port->role == PORT_PULLING ? CANDIDATE_MS : SILENCE_MS);
	on_move_checked(sync, port);
}

/* Has the owner's whole set arrived while a buddy is being asked? */
static bool owner_is_back(const struct sync_port *port)
{
	return port->role == PORT_PULLING && port->move.candidate > 0 &&
	       port->move.candidate < port->move.nr_candidates && port->reading.complete &&
	       port->reading.source == epoch_host(port->epoch);
}

void move_progress(struct sync *sync, struct sync_port *port)
{
	struct move *move = &port->move;

	if (move->state != MOVE_ARRIVING)
		return;
	/* The buddy's older set must not replace the owner's (V6): ask the owner again. */
	if (owner_is_back(port)) {
		begin_cycle(sync, port);
		return;
	}
	/* Frames alone do not keep a prepared vport alive, since a buddy gets them too. */
	if (port->role == PORT_PULLING && port->reading.source == move->peer)
		move->deadline_ms = sync->now + CANDIDATE_MS;
	/* The last frame may arrive after FINAL. Answer now, without waiting for the next FINAL. */
	if (move->have_final && port->role != PORT_STAGED &&
	    port->reading.position >= move->final.sequence)
		on_move_checked(sync, port);
}

/* ---- Unannounced moves ----------------------------------------------------------------------- */

static void send_pull(struct sync *sync, struct sync_port *port)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet;

	packet_begin(&packet, bytes, sizeof(bytes));
	put_move_pull(&packet, &(struct move_pull){.port = port->id,
						   .move = port->move.id,
						   .flags = port->move.strict});
	send_move_packet(sync, port->move.peer, &packet);
	port->move.send_ms = sync->now + SEND_MS;
}

static void ask_candidate(struct sync *sync, struct sync_port *port)
{
	struct move *move = &port->move;

	move->peer = move->candidates[move->candidate];
	move->id = env_of(sync)->random(env_of(sync)->data) | 1;
	move->have_final = false;
	move->attempts = 0;
	move->deadline_ms = sync->now + CANDIDATE_MS;
	send_pull(sync, port);
	port_wake(sync, port, move->send_ms);
}

/* Asks the owner first, then its likely buddies unless the move is strict. A vport without an owner
 * is new. */
static void begin_cycle(struct sync *sync, struct sync_port *port)
{
	const struct entry *entry = registry_owner(&sync->registry, port->id);
	uint64_t epoch = entry ? higher(port->fence, entry->epoch) : port->fence;
	uint32_t owner = epoch_host(epoch);
	struct move *move = &port->move;

	move->peer = 0;
	move->candidate = move->nr_candidates = 0;
	move->refused = false;
	if (sync->now < sync->ready_ms) {
		move->deadline_ms = sync->ready_ms;
		port_wake(sync, port, move->deadline_ms);
		return;
	}
	if (!owner || owner == sync->config.host) {
		/* A new vport must not inherit the flows of a removed one. */
		port_clear_flows(sync, port);
		move->unannounced = false;
		claim_port(sync, port);
		return;
	}
	move->candidates[move->nr_candidates++] = owner;
	if (!move->strict)
		move->nr_candidates +=
			rendezvous(sync, port->id, owner, move->candidates + move->nr_candidates,
				   PULL_CANDIDATES - move->nr_candidates);
	ask_candidate(sync, port);
}

void move_pull(struct sync *sync, struct sync_port *port, bool strict)
{
	bool fed = port->role == PORT_PREPARED || port->role == PORT_STAGED;

	if (port->role == PORT_REPLICA)
		sync->replica_flows -= port->flows.count;
	port->role = PORT_PULLING;
	port->nr_peers = 0;
	if (!fed)
		begin_with_copy(sync, port);
	port->move = (struct move){
		.state = MOVE_ARRIVING, .strict = strict, .wanted = true, .unannounced = true};
	begin_cycle(sync, port);
}

/* No candidate gave the flows. Waits while the owner says that the VM is still there. A strict move
 * waits for ever. */
static void end_cycle(struct sync *sync, struct sync_port *port)
{
	struct move *move = &port->move;

	if (move->refused || move->strict) {
		report_move(sync, port, move->refused ? MOVE_REFUSED : MOVE_NO_STATE);
		move->peer = 0;
		move->candidate = move->nr_candidates;
		move->deadline_ms = sync->now + CYCLE_MS;
		port_wake(sync, port, move->deadline_ms);
		return;
	}
	if (!port->reading.ever) {
		sync->counters.flows_lost++;
		report_move(sync, port, MOVE_NO_STATE);
	}
	claim_port(sync, port);
}

static void next_candidate(struct sync *sync, struct sync_port *port)
{
	struct move *move = &port->move;
	bool owner_was_asked = move->candidate == 0;

	/* This host's own complete copy is as good as another buddy's. */
	if (!move->strict && owner_was_asked && !move->refused && port->reading.complete) {
		claim_port(sync, port);
		return;
	}
	if (++move->candidate < move->nr_candidates && !move->refused)
		ask_candidate(sync, port);
	else
		end_cycle(sync, port);
}

int sync_move_activate(struct sync *sync, struct uuid id)
{
	struct sync_port *port = port_find(sync, id);

	if (!port)
		return -ENOENT;
	switch (port->role) {
	case PORT_ACTIVE:
		return 0;
	case PORT_STAGED:
		port->move.wanted = true;
		claim_port(sync, port);
		return 0;
	case PORT_PREPARED:
		/* The VM came before its flows: the source shall pause and offer them now. */
		if (!port->move.wanted) {
			port->move.wanted = true;
			port->move.unannounced = true;
			port->move.send_ms = sync->now;
			port->move.deadline_ms = sync->now + CANDIDATE_MS;
			port_wake(sync, port, sync->now);
		}
		return 0;
	case PORT_PULLING:
		return 0;
	default:
		return -ENOENT;
	}
}

static void tick_destination(struct sync *sync, struct sync_port *port)
{
	struct move *move = &port->move;
	bool due = sync->now >= move->send_ms, late = sync->now >= move->deadline_ms;

	switch (port->role) {
	case PORT_PREPARED:
		if (move->wanted && late) {
			move_pull(sync, port, move->strict);
			return;
		}
		if (move->wanted && due)
			send_pull(sync, port);
		if (!move->wanted && late) {
			/* Otherwise the source would prepare the vport again. */
			port->aborted = move->id;
			report_move(sync, port, MOVE_TIMEOUT);
			port_leave(sync, port);
			return;
		}
		port_wake(sync, port, move->wanted ? move->send_ms : move->deadline_ms);
		return;
	case PORT_STAGED:
		/* The vport is wanted but still staged, so the ledger write failed. Retry. */
		if (move->wanted && due) {
			claim_port(sync, port);
			return;
		}
		if (late) {
			report_move(sync, port, MOVE_TIMEOUT);
			port_leave(sync, port);
			return;
		}
		port_wake(sync, port, move->wanted ? move->send_ms : move->deadline_ms);
		return;
	case PORT_PULLING:
		if (late && move->candidate < move->nr_candidates)
			next_candidate(sync, port);
		else if (late && move->peer)
			end_cycle(sync, port);
		else if (late)
			begin_cycle(sync, port);
		else if (due && move->peer && !move->have_final)
			send_pull(sync, port);
		if (port->role == PORT_PULLING)
			port_wake(sync, port,
				  earlier(move->deadline_ms, move->peer && !move->have_final
								     ? move->send_ms
								     : INT64_MAX));
		return;
	}
}

/* Redirects the offer of a passive vport to the host `to`. */
static enum move_result offer_to(struct sync *sync, struct sync_port *port, uint32_t to,
				 uint64_t id)
{
	struct move former = port->move;

	port->move = (struct move){.state = MOVE_OFFERED, .id = id, .peer = to};
	if (write_ledger(sync, port, PORT_HANDOVER, port->epoch) < 0) {
		port->move = former;
		port->move.state = MOVE_OFFERED;
		port->move.heir = 0;
		return MOVE_DISK;
	}
	port->doubtful = false;
	port->nr_peers = 0;
	peer_add(sync, port, to, true);
	return MOVE_NOT_YET;
}

/* Handles a pull of a vport that is already offered. If the destination has forgotten the offer or
 * died, the puller gets it. A living destination may claim at any time. It is asked first, as for a
 * rollback, but only after the VM has left this host. */
static enum move_result pull_offered(struct sync *sync, struct sync_port *port, uint32_t from,
				     uint64_t id)
{
	struct move *move = &port->move;

	if (move->state == MOVE_ROLLING && move->heir == from) {
		move->heir_move = id;
		return MOVE_NOT_YET;
	}
	if (move->state == MOVE_ROLLING || move->state == MOVE_PAUSING)
		return MOVE_REFUSED;
	if (move->peer == from || move->told == MOVE_UNKNOWN + 1 ||
	    !members_living(&sync->members, move->peer))
		return offer_to(sync, port, from, id);
	if (!env_of(sync)->port_gone(env_of(sync)->data, port->id))
		return MOVE_REFUSED;
	move->state = MOVE_ROLLING;
	move->heir = from;
	move->heir_move = id;
	move->deadline_ms = sync->now + ROLLBACK_ASK_MS;
	send_abort(sync, port);
	return MOVE_NOT_YET;
}

void move_on_pull(struct sync *sync, uint32_t from, const struct move_pull *message)
{
	struct sync_port *port = port_find(sync, message->port);
	enum move_result result = MOVE_NO_STATE;

	if (!port) {
		send_move_answer(sync, from, message->port, message->move, STEP_PULL, result, NULL);
		return;
	}
	/* A retransmission of the pull that is under way. */
	if ((port->move.state == MOVE_OFFERED || port->move.state == MOVE_PAUSING) &&
	    port->move.peer == from && port->move.id == message->move)
		return;

	switch (port->role) {
	case PORT_ACTIVE:
		result = MOVE_REFUSED;
		if (port->move.state == MOVE_PAUSING || port->move.state == MOVE_CLAIMING ||
		    !env_of(sync)->port_gone(env_of(sync)->data, port->id))
			break;
		if (port->move.state == MOVE_PREPARING || port->move.state == MOVE_PRECOPY) {
			if (port->move.peer != from)
				stop_move(sync, port, MOVE_ABORTED);
		}
		port->move = (struct move){.id = message->move, .peer = from, .pulled = true};
		if (!peer_add(sync, port, from, true))
			break;
		result = offer_port(sync, port) < 0 ? MOVE_DISK : MOVE_NOT_YET;
		break;
	case PORT_HANDOVER:
		result = pull_offered(sync, port, from, message->move);
		break;
	case PORT_REPLICA:
		if (!port->reading.complete || port->move.state == MOVE_OFFERED)
			break;
		port->nr_peers = 0;
		port->move = (struct move){.state = MOVE_OFFERED,
					   .id = message->move,
					   .peer = from,
					   .deadline_ms = sync->now + 10 * CANDIDATE_MS};
		peer_add(sync, port, from, true);
		result = MOVE_NOT_YET;
		break;
	}
	send_move_answer(sync, from, port->id, message->move, STEP_PULL, result, NULL);
	port_wake(sync, port, sync->now);
}

static void on_pull_answer(struct sync *sync, struct sync_port *port, enum move_result result)
{
	struct move *move = &port->move;

	if (port->role != PORT_PULLING)
		return;
	if (result == MOVE_NOT_YET) {
		move->deadline_ms = sync->now + CANDIDATE_MS;
		return;
	}
	move->refused |= result == MOVE_REFUSED && move->candidate == 0;
	next_candidate(sync, port);
}

/* ---- Both ------------------------------------------------------------------------------------ */

void move_on_answer(struct sync *sync, uint32_t from, const struct move_answer *message)
{
	struct sync_port *port = port_find(sync, message->port);

	if (!port || port->move.id != message->move || port->move.peer != from ||
	    message->result >= MOVE_RESULTS)
		return;
	switch (message->step) {
	case STEP_PREPARE:
		on_prepare_answer(sync, port, message->result);
		break;
	case STEP_FINAL:
		on_final_answer(sync, port, message->result);
		break;
	case STEP_CLAIMED:
		if (port->move.state == MOVE_ANNOUNCING)
			port_move_end(port);
		break;
	case STEP_ABORT:
		on_abort_answer(sync, port, message->result);
		break;
	case STEP_PULL:
		on_pull_answer(sync, port, message->result);
		break;
	}
}

void move_on_claimed(struct sync *sync, uint32_t from, const struct move_claimed *message)
{
	struct sync_port *port = port_find(sync, message->port);
	enum move_result result = MOVE_OK;

	if (port && port->role == PORT_HANDOVER && port->move.peer == from &&
	    epoch_host(message->epoch) == from && message->epoch > port->epoch) {
		report_move(sync, port, port->move.state == MOVE_ROLLING ? MOVE_CLAIMED : MOVE_OK);
		release_port(sync, port, message->epoch);
		port_move_end(port);
	} else if (port && port->fence > message->epoch) {
		result = MOVE_FENCED;
		antientropy_contact(sync, from, NULL);
	}
	send_move_answer(sync, from, message->port, message->move, STEP_CLAIMED, result, NULL);
}

void move_on_abort(struct sync *sync, uint32_t from, const struct move_abort *message)
{
	struct sync_port *port = port_find(sync, message->port);
	enum move_result result = MOVE_OK;

	/* The claim will complete, or die unannounced with the daemon. The source asks again. */
	if (port && port->move.state == MOVE_CLAIMING)
		return;
	/* An epoch above the source's was taken. This test also works after a restart. */
	if (port && port->fence > message->epoch &&
	    (port->role != PORT_NONE || port->disk.epoch > message->epoch)) {
		result = MOVE_CLAIMED;
	} else if (!port || port->move.id != message->move || port->move.peer != from) {
		result = MOVE_UNKNOWN;
	} else if (port->role == PORT_PREPARED || port->role == PORT_STAGED) {
		port->aborted = message->move;
		report_move(sync, port, MOVE_ABORTED);
		port_leave(sync, port);
	} else {
		/* The source took the vport back before the claim. Pull again in a new move. */
		if (port->role == PORT_PULLING) {
			port->move.refused = true;
			end_cycle(sync, port);
		}
		result = MOVE_UNKNOWN;
	}
	send_move_answer(sync, from, message->port, message->move, STEP_ABORT, result, NULL);
}

void move_higher_epoch(struct sync *sync, struct sync_port *port, uint64_t epoch, uint32_t host)
{
	if (epoch <= port->fence || epoch_host(epoch) != host)
		return;
	port->fence = epoch;
	switch (port->role) {
	case PORT_ACTIVE:
		sync->counters.stood_down++;
		report_move(sync, port, MOVE_FENCED);
		release_port(sync, port, epoch);
		port_move_end(port);
		break;
	case PORT_HANDOVER:
		report_move(sync, port, host == port->move.peer ? MOVE_OK : MOVE_FENCED);
		release_port(sync, port, epoch);
		port_move_end(port);
		break;
	case PORT_PREPARED:
	case PORT_STAGED:
		/* The VM is here, but it was rolled back or claimed elsewhere: the new owner is
		 * asked. */
		report_move(sync, port, MOVE_FENCED);
		if (port->move.wanted)
			move_pull(sync, port, port->move.strict);
		else
			port_leave(sync, port);
		break;
	case PORT_PULLING:
		begin_cycle(sync, port);
		break;
	}
}

void move_tick(struct sync *sync, struct sync_port *port)
{
	pay_ledger(sync, port);
	switch (port->move.state) {
	case MOVE_IDLE:
	case MOVE_CLAIMING:
		break;
	case MOVE_ARRIVING:
		tick_destination(sync, port);
		break;
	case MOVE_ANNOUNCING:
		/* The registry tells the source, if nothing else does. */
		if (sync->now >= port->move.deadline_ms)
			port_move_end(port);
		else if (sync->now >= port->move.send_ms)
			send_claimed(sync, port);
		if (port->move.state == MOVE_ANNOUNCING)
			port_wake(sync, port, port->move.send_ms);
		break;
	default:
		tick_source(sync, port);
	}
}
