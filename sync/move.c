// SPDX-License-Identifier: GPL-2.0
/* Hands a vport and its flows over to another host, in a migration or a failover.
 *
 * In a planned move the source sends PREPARE, and streams the log of flow changes while the VM
 * runs. It then holds the vport (blocks its traffic) and offers it with FINAL. The destination
 * claims the vport, that is, takes ownership, and sends CLAIMED. If a VM arrives unannounced, its
 * new host pulls the flows from the owner or a replica host. A strict move activates a vport
 * without its flows only if the platform says that its VM runs here, or the VM has come back.
 *
 * See "Move" and "Ownership" in docs/sync-design.md.
 *
 * A passive vport is one that its source holds during a handover. A tombstone is the record of a
 * deleted flow. */
#include <errno.h>

#include "sync/core.h"

#define SEND_MS		   100	 /* retransmits an unanswered message */
#define SEND_SLOW_MS	   1000	 /* keepalive interval for an offer that was acknowledged */
#define PREPARE_TIMEOUT_MS 15000 /* in an evacuation, the destination has many vports to make */
#define POLICY_TIMEOUT_MS  10000
#define POLICY_ASK_MS	   50
#define PAUSE_TIMEOUT_MS   5000
#define ROLLBACK_ASK_MS	   1000
/* A prepared vport is given up after this long without messages, or without its VM's device. */
#define SILENCE_MS   120000
#define CANDIDATE_MS 1500  /* how long to wait for a host that may have the flows */
#define CYCLE_MS     1000  /* pause before asking all possible sources of the flows again */
#define SERVE_MS     15000 /* a pulling host that has fallen silent gets flows for this long */
#define ANNOUNCE_MS  30000
#define MISMATCHES   3
#define OWED_MS	     1000 /* delays the ledger write after a migration until the VM runs again */
#define OWED_MAX_MS  5000
#define STILL_MS     2000 /* longest time that a paused VM delays ledger writes */
/* A vport is reclaimed only after the VM has been gone from the competing host for this long, since
 * it may be migrating. */
#define YIELD_MS 3000

#define PULL_HAS_DEVICE 2 /* a flag of PULL: its sender has a device for the VM */

static const struct sync_env *env_of(const struct sync *sync)
{
	return sync->env;
}

static void report_move(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	if (vport->move.reported == result + 1)
		return;
	vport->move.reported = (uint8_t)(result + 1);
	env_of(sync)->move_event(env_of(sync)->data, vport->id, result);
}

/* ---- Ledger ---------------------------------------------------------------------------------- */

static int write_record(struct sync *sync, struct core_vport *vport, const struct ledger *record)
{
	int r = env_of(sync)->ledger_write(env_of(sync)->data, record);

	if (r < 0) {
		sync->counters.ledger_errors++;
		return r;
	}
	vport->disk = *record;
	vport->owes = false;
	return 0;
}

static int write_ledger(struct sync *sync, struct core_vport *vport, enum vport_role role,
			uint64_t epoch)
{
	return write_record(sync, vport,
			    &(struct ledger){.vport = vport->id,
					     .epoch = epoch,
					     .move = vport->move.id,
					     .peer = vport->move.peer,
					     .role = role});
}

/* Schedules a ledger write that replaces the record of a begun migration by its outcome. The write
 * is retried while the disk is full. */
static void owe_ledger(struct sync *sync, struct core_vport *vport)
{
	vport->owes = true;
	vport->owes_ms = sync->now;
	vport_wake(sync, vport, sync->now + OWED_MS);
}

static bool stands_still(const struct sync *sync, const struct core_vport *vport)
{
	bool paused = vport->role == VPORT_HANDOVER || vport->role == VPORT_COMPLETE ||
		      vport->move.state == MOVE_PAUSING || vport->move.state == MOVE_CLAIMING;

	return paused && sync->now < vport->still_ms + STILL_MS;
}

/* Does the VM of a vport other than `self` wait for this host? A disk write would delay it. */
static bool others_stand_still(const struct sync *sync, const struct core_vport *self)
{
	for (size_t i = 0; i < sync->nr_vports; i++)
		if (sync->vports[i] != self && stands_still(sync, sync->vports[i]))
			return true;
	return false;
}

static void pay_ledger(struct sync *sync, struct core_vport *vport)
{
	bool overdue = sync->now >= vport->owes_ms + OWED_MAX_MS,
	     active = vport->role == VPORT_ACTIVE;

	if (!vport->owes || vport->role == VPORT_HANDOVER)
		return;
	if (sync->now >= vport->owes_ms + OWED_MS &&
	    (overdue || !others_stand_still(sync, vport)) &&
	    write_ledger(sync, vport, active ? VPORT_ACTIVE : VPORT_RELEASED,
			 active ? vport->epoch : vport->fence) < 0)
		vport->owes_ms = sync->now;
	if (vport->owes)
		vport_wake(sync, vport, higher_ms(vport->owes_ms + OWED_MS, sync->now + SEND_MS));
}

/* Records on disk that this host may hand the vport over, before it does (invariant V1 in
 * docs/sync-design.md). Returns -EINPROGRESS while another VM is paused. */
static int intend_offer(struct sync *sync, struct core_vport *vport)
{
	if (vport->disk.role == VPORT_OFFERING && vport->disk.move == vport->move.id)
		return 0;
	if (others_stand_still(sync, vport))
		return -EINPROGRESS;
	return write_ledger(sync, vport, VPORT_OFFERING, vport->epoch);
}

static bool offer_is_intended(const struct core_vport *vport)
{
	return vport->disk.role == VPORT_OFFERING && vport->disk.move == vport->move.id &&
	       vport->disk.peer == vport->move.peer && vport->disk.epoch == vport->epoch;
}

/* Records on disk that this destination may take the vport over, in the epoch after the source's.
 * Returns as intend_offer(). */
static int intend_claim(struct sync *sync, struct core_vport *vport, uint32_t from,
			const struct move_prepare *message)
{
	if (vport->disk.role == VPORT_PREPARED && vport->disk.epoch == message->epoch)
		return 0;
	if (others_stand_still(sync, vport))
		return -EINPROGRESS;
	return write_record(sync, vport,
			    &(struct ledger){.vport = vport->id,
					     .epoch = message->epoch,
					     .move = message->move,
					     .peer = from,
					     .role = VPORT_PREPARED});
}

static bool claim_is_intended(const struct sync *sync, const struct core_vport *vport,
			      uint64_t epoch)
{
	return vport->disk.role == VPORT_PREPARED &&
	       epoch == epoch_next(vport->disk.epoch, 1, sync->config.host);
}

static bool epoch_active(const struct sync *sync, const struct core_vport *vport, uint64_t epoch)
{
	return env_of(sync)->vport_active(env_of(sync)->data, vport->id) &&
	       env_of(sync)->vport_epoch(env_of(sync)->data, vport->id) == epoch;
}

void move_restore(struct sync *sync, struct core_vport *vport)
{
	uint64_t claimed = epoch_next(vport->epoch, 1, sync->config.host);

	if (vport->role == VPORT_OFFERING && epoch_active(sync, vport, vport->epoch)) {
		vport->role = VPORT_ACTIVE;
		owe_ledger(sync, vport);
	} else if (vport->role == VPORT_OFFERING) {
		vport->role = VPORT_HANDOVER;
		vport->offer_uncertain = true;
	} else if (vport->role == VPORT_PREPARED && epoch_active(sync, vport, claimed)) {
		vport->role = VPORT_ACTIVE;
		vport->epoch = vport->fence = claimed;
		owe_ledger(sync, vport);
	} else if (vport->role == VPORT_PREPARED) {
		vport->role = VPORT_NONE;
		vport->epoch = 0;
		vport->move = (struct move){.state = MOVE_IDLE};
	}
}

/* ---- Messages -------------------------------------------------------------------------------- */

static void send_move_packet(struct sync *sync, uint32_t to, const struct writer *packet)
{
	env_of(sync)->send(env_of(sync)->data, to, packet->begin, writer_used(packet));
}

static void send_move_answer(struct sync *sync, uint32_t to, struct uuid id, uint64_t move,
			     enum move_step step, enum move_result result,
			     const struct core_vport *vport)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	put_move_answer(&packet,
			&(struct move_answer){.vport = id,
					      .move = move,
					      .step = (uint8_t)step,
					      .result = (uint8_t)result,
					      .position = vport ? vport->reading.position : 0,
					      .count = vport ? vport->flows.count : 0});
	send_move_packet(sync, to, &packet);
}

static struct slice description_of(const struct core_vport *vport)
{
	return (struct slice){vport->description, vport->description_nr};
}

/* Rewrites all flows in the new owner's epoch, when they may differ from the last owner's state.
 * Then no older change or delete on another host can override them. */
static void write_anew(struct sync *sync, struct core_vport *vport, uint64_t epoch, bool resync)
{
	flows_for_each (entry, &vport->flows) {
		entry->record.epoch = epoch;
		if (resync && !(entry->record.flags & FLOW_GONE))
			entry->record.flags |= FLOW_RESYNC;
		if (flows_rewrite(&vport->flows, entry))
			sync->counters.no_memory++;
	}
}

/* Takes ownership without announcing it. Returns the result of vport_activate. */
static int take_ownership(struct sync *sync, struct core_vport *vport, uint64_t epoch, bool resync)
{
	if (vport->role == VPORT_REPLICA)
		sync->replica_flows -= vport->flows.count;
	vport->role = VPORT_ACTIVE;
	vport->attached = true;
	sync->shares |= vport->share[0] != '\0';
	vport->epoch = vport->fence = epoch;
	vport->reading = (struct stream_reading){0};
	/* Replication starts afresh, so no peer needs the log's tombstones. Drop them, since the
	 * datapath may number its flow versions from the start again. */
	vport->nr_peers = 0;
	vport->puller = 0;
	flows_trim(&vport->flows, vport->flows.head);
	/* Also forget which flows a command has ended in earlier epochs: their keys may belong to
	 * other flows by now. */
	flows_free(&vport->tombstones);
	vport->prune_ms = sync->now;
	return env_of(sync)->vport_activate(env_of(sync)->data, vport->id, epoch, resync);
}

static void publish_vport(struct sync *sync, struct core_vport *vport)
{
	sync->members_changed |= sync->shares;
	vport->chooses = true;
	vport->withdraw_ms = 0;
	if (registry_put(&sync->registry, ENTRY_VPORT, vport->id, vport->epoch,
			 description_of(vport)))
		sync->counters.no_memory++;
	vport_wake(sync, vport, sync->now);
}

void become_owner(struct sync *sync, struct core_vport *vport, uint64_t epoch, bool resync)
{
	take_ownership(sync, vport, epoch, resync);
	publish_vport(sync, vport);
}

/* ---- Source ---------------------------------------------------------------------------------- */

static void send_prepare(struct sync *sync, struct core_vport *vport)
{
	uint64_t flows = env_of(sync)->vport_flows(env_of(sync)->data, vport->id);
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	put_move_prepare(&packet, &(struct move_prepare){
					  .vport = vport->id,
					  .move = vport->move.id,
					  .epoch = vport->epoch,
					  .flows = higher(flows_confirmed(&vport->flows), flows),
					  .flags = vport->move.strict,
					  .description = description_of(vport)});
	send_move_packet(sync, vport->move.peer, &packet);
	vport->move.send_ms = sync->now + SEND_MS;
}

static void send_final(struct sync *sync, struct core_vport *vport)
{
	const struct peer *peer = peer_find(vport, vport->move.peer);
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	vport->move.send_ms = sync->now + (vport->move.ready ? SEND_SLOW_MS : SEND_MS);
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
	send_move_packet(sync, vport->move.peer, &packet);
}

static void send_abort(struct sync *sync, struct core_vport *vport)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	put_move_abort(&packet, &(struct move_abort){.vport = vport->id,
						     .move = vport->move.id,
						     .epoch = vport->epoch});
	send_move_packet(sync, vport->move.peer, &packet);
	vport->move.send_ms = sync->now + SEND_MS;
}

/* Stops a move before the commit point. The vport stays here unchanged. */
static void stop_move(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	struct peer *peer = peer_find(vport, vport->move.peer);

	send_abort(sync, vport);
	if (peer && peer->host != vport->puller)
		peer_drop(sync, vport, peer);
	report_move(sync, vport, result);
	vport_move_end(vport);
	if (vport->disk.role != VPORT_ACTIVE)
		owe_ledger(sync, vport);
	sync->members_changed = true;
}

/* Delays the migration until the destination has the current policy (invariant V12 in
 * docs/sync-design.md). */
static void await_policy(struct sync *sync, struct move *move)
{
	if (rollout_lags_on(sync, move->peer)) {
		sync_ask_report(sync, move->peer);
		move->send_ms = sync->now + POLICY_ASK_MS;
		return;
	}
	move->awaits_policy = false;
	move->deadline_ms = sync->now + PREPARE_TIMEOUT_MS;
}

/* Records the planned migration in the ledger, and asks the destination to prepare. Returns 0 or
 * the ledger's error. */
static int prepare_move(struct sync *sync, struct core_vport *vport)
{
	int r;

	if (vport->move.awaits_policy)
		await_policy(sync, &vport->move);
	if (vport->move.awaits_policy)
		return 0;
	r = intend_offer(sync, vport);
	if (r == 0)
		send_prepare(sync, vport);
	else
		vport->move.send_ms = sync->now + SEND_MS;
	if (r == -EINPROGRESS)
		return 0;
	return r;
}

int sync_move_begin(struct sync *sync, struct uuid id, uint32_t to, bool strict)
{
	struct core_vport *vport = vport_find(sync, id);
	int r;

	if (!vport || vport->role != VPORT_ACTIVE || to == sync->config.host)
		return -ENOENT;
	if (vport->move.state != MOVE_IDLE && vport->move.state != MOVE_ANNOUNCING)
		return -EALREADY;
	if (!members_alive(&sync->members, to))
		return -EHOSTUNREACH;
	vport->move = (struct move){
		.state = MOVE_PREPARING,
		.id = env_of(sync)->random(env_of(sync)->data) | 1,
		.peer = to,
		.strict = strict,
		.awaits_policy = true,
		.deadline_ms = sync->now + POLICY_TIMEOUT_MS,
	};
	r = prepare_move(sync, vport);
	if (r < 0)
		vport_move_end(vport);
	vport_wake(sync, vport, sync->now);
	return r;
}

/* Resumes the vport here, in the same epoch. */
static void unpause(struct sync *sync, struct core_vport *vport)
{
	env_of(sync)->vport_activate(env_of(sync)->data, vport->id, vport->epoch, false);
	if (vport->move.pulled)
		vport_move_end(vport);
	else
		vport->move.state = MOVE_PRECOPY;
}

/* The datapath has paused and reported all changes. Sends FINAL, which offers the vport to the
 * destination and is the migration's commit point. */
static int paused(struct sync *sync, struct core_vport *vport)
{
	int r = flows_admit(&vport->flows, sync->now, FLOWS_ADMIT_ALL);

	if (r == 0 && !offer_is_intended(vport))
		r = write_ledger(sync, vport, VPORT_HANDOVER, vport->epoch);
	if (r < 0) {
		unpause(sync, vport);
		return r;
	}
	vport->role = VPORT_HANDOVER;
	vport->move.state = MOVE_OFFERED;
	/* Send the last frames first, so that they are applied when FINAL arrives. */
	replication_tick(sync, vport);
	send_final(sync, vport);
	vport_wake(sync, vport, vport->move.send_ms);
	return 0;
}

static int offer_vport(struct sync *sync, struct core_vport *vport)
{
	int r;

	vport->move.state = MOVE_PAUSING;
	vport->still_ms = sync->now;
	vport->move.deadline_ms = sync->now + PAUSE_TIMEOUT_MS;
	r = env_of(sync)->vport_pause(env_of(sync)->data, vport->id);
	if (r == -EINPROGRESS) {
		vport_wake(sync, vport, vport->move.deadline_ms);
		return 0;
	}
	if (r == 0)
		return paused(sync, vport);
	unpause(sync, vport);
	return r;
}

/* Repeats an offer that was made before the daemon restarted. */
static void resume_offer(struct sync *sync, struct core_vport *vport)
{
	vport->move.state = MOVE_OFFERED;
	if (flows_admit(&vport->flows, sync->now, FLOWS_ADMIT_ALL))
		sync->counters.no_memory++;
	peer_add(sync, vport, vport->move.peer, true);
	vport->move.send_ms = sync->now;
	vport_wake(sync, vport, sync->now);
}

void sync_vport_paused(struct sync *sync, int64_t now_ms, struct uuid id, int result)
{
	struct core_vport *vport = vport_find(sync, id);

	advance(sync, now_ms);
	if (!vport || vport->move.state != MOVE_PAUSING)
		return;
	if (vport->role == VPORT_HANDOVER) {
		/* The vport stays passive either way. After a failure the caller retries. */
		if (result == 0)
			resume_offer(sync, vport);
	} else if (result < 0) {
		report_move(sync, vport, MOVE_REFUSED);
		unpause(sync, vport);
	} else if (paused(sync, vport) < 0) {
		report_move(sync, vport, MOVE_DISK);
	}
}

int sync_move_pause(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);
	const struct peer *peer;

	if (!vport || vport->role != VPORT_ACTIVE)
		return -ENOENT;
	peer = peer_find(vport, vport->move.peer);
	if (vport->move.state != MOVE_PRECOPY || !peer || !peer->answered)
		return -EAGAIN;
	return offer_vport(sync, vport);
}

/* The flows in memory were lost in the restart. Pausing the vport again makes the datapath report
 * them all. */
void move_resume(struct sync *sync, struct core_vport *vport)
{
	vport->move.state = MOVE_PAUSING;
	if (env_of(sync)->vport_pause(env_of(sync)->data, vport->id) == 0)
		resume_offer(sync, vport);
}

/* Publishes this host's registry entry for the vport again. A nonzero `successor` is added to it,
 * as the host that has taken the vport over. Without a successor, this is done only if the entry
 * says that the VM runs here. */
static void repeat_entry(struct sync *sync, struct core_vport *vport, uint32_t successor)
{
	const struct entry *own =
		registry_get(&sync->registry, sync->config.host, ENTRY_VPORT, vport->id);
	struct slice value = description_of(vport);
	uint8_t bytes[ENTRY_VALUE_MAX];
	struct writer writer;

	writer_init(&writer, bytes, sizeof(bytes));
	put_bytes(&writer, value.bytes, value.nr);
	put_u8(&writer, VPORT_SUCCESSOR);
	put_u8(&writer, sizeof(successor));
	put_u32(&writer, successor);
	if (successor && value_end(&writer, &value.nr) == 0)
		value.bytes = bytes;
	if (own && (own->runs_ms || successor) &&
	    registry_put(&sync->registry, ENTRY_VPORT, vport->id, own->epoch, value))
		sync->counters.no_memory++;
}

/* Another host owns the vport now. Its state is kept here for a while. */
static void release_vport(struct sync *sync, struct core_vport *vport, uint64_t epoch)
{
	/* Our registry entry stays for a while, so refresh it: the new owner's claim may have
	 * arrived before dfwd reported the pause. */
	if (vport->description)
		vport_mark_held(vport->description, vport->description_nr);
	repeat_entry(sync, vport, vport->role == VPORT_HANDOVER ? vport->move.peer : 0);
	vport->fence = higher(vport->fence, epoch);
	/* The ledger write can wait if the ledger already records a possible handover, but not if
	 * it still names this host as the owner. */
	if (vport->role == VPORT_HANDOVER ||
	    write_ledger(sync, vport, VPORT_RELEASED, vport->fence) < 0)
		owe_ledger(sync, vport);
	/* This host may now serve as a replica, and only logged flows are streamed. So log the
	 * flows that were too new to be replicated. */
	if (flows_admit(&vport->flows, sync->now, FLOWS_ADMIT_ALL))
		vport_clear_flows(sync, vport);
	vport->role = VPORT_RELEASED;
	vport->nr_peers = 0;
	vport->expires_ms = vport->withdraw_ms = sync->now + RELEASED_MS;
	if (vport->attached)
		env_of(sync)->vport_release(env_of(sync)->data, vport->id);
	vport->attached = false;
	vport_wake(sync, vport, vport->expires_ms);
}

/* Takes an offered vport back. If the ledger write fails, the vport stays passive and the rollback
 * is retried. */
static void roll_back(struct sync *sync, struct core_vport *vport)
{
	uint64_t epoch = epoch_next(vport->epoch, 2, sync->config.host);
	/* Another host may have owned the vport while a full disk kept us from recording that. The
	 * datapath then has only the flows which that host had sent so far. */
	bool behind = env_of(sync)->vport_stranded(env_of(sync)->data, vport->id) ||
		      env_of(sync)->vport_epoch(env_of(sync)->data, vport->id) != vport->epoch;

	if (write_ledger(sync, vport, VPORT_ACTIVE, epoch) < 0) {
		report_move(sync, vport, MOVE_DISK);
		vport->move.deadline_ms = sync->now + CYCLE_MS;
		return;
	}
	report_move(sync, vport, MOVE_ABORTED);
	vport_move_end(vport);
	write_anew(sync, vport, epoch, behind);
	if (behind)
		vport_feed(sync, vport);
	become_owner(sync, vport, epoch, behind);
}

/* Begins a rollback by asking the destination to give up the vport. With a deadline of INT64_MAX,
 * only its answer ends the wait. */
static void begin_rollback(struct sync *sync, struct core_vport *vport, int64_t deadline_ms)
{
	vport->move.state = MOVE_ROLLING;
	vport->move.deadline_ms = deadline_ms;
	send_abort(sync, vport);
	vport_wake(sync, vport, vport->move.send_ms);
}

int sync_move_rollback(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);

	if (!vport)
		return -ENOENT;
	switch (vport->move.state) {
	case MOVE_PREPARING:
	case MOVE_PRECOPY:
		stop_move(sync, vport, MOVE_ABORTED);
		return 0;
	case MOVE_PAUSING:
	case MOVE_OFFERED:
		if (vport->role == VPORT_ACTIVE) {
			unpause(sync, vport);
			stop_move(sync, vport, MOVE_ABORTED);
			return 0;
		}
		if (vport->role != VPORT_HANDOVER)
			return -ENOENT;
		begin_rollback(sync, vport, sync->now + ROLLBACK_ASK_MS);
		return 0;
	case MOVE_ROLLING:
		if (!vport->move.heir && vport->move.deadline_ms != INT64_MAX)
			return -EALREADY;
		/* The third host that wanted the vport will ask again, and learn that the VM is
		 * here. */
		vport->move.heir = 0;
		vport->move.deadline_ms = sync->now + ROLLBACK_ASK_MS;
		return 0;
	default:
		return -ENOENT;
	}
}

static enum move_phase phase_of(const struct core_vport *vport)
{
	switch (vport->move.state) {
	case MOVE_PREPARING:
		return PHASE_PREPARING;
	case MOVE_PRECOPY:
		return PHASE_PRECOPY;
	case MOVE_PAUSING:
		return PHASE_PAUSING;
	case MOVE_OFFERED:
		if (vport->role != VPORT_HANDOVER)
			return PHASE_NONE;
		return vport->move.ready ? PHASE_HANDED_OVER : PHASE_OFFERED;
	case MOVE_ROLLING:
		return PHASE_ROLLING_BACK;
	}
	switch (vport->role) {
	case VPORT_PREPARED:
		return PHASE_ARRIVING;
	case VPORT_COMPLETE:
		return PHASE_READY;
	case VPORT_PULLING:
		return PHASE_PULLING;
	}
	return PHASE_NONE;
}

/* Whether a VM may use the flows that its vport's owner has sent so far (invariant V11 in
 * docs/sync-design.md). The owner has not agreed to a pull, so that needs the platform's word. */
static bool is_copied(const struct core_vport *vport)
{
	if (!vport->reading.complete)
		return false;
	if (vport->role == VPORT_PULLING)
		return vport->insists && vport->move.refused && vport->epoch >= vport->fence;
	return (vport->role == VPORT_PREPARED || vport->role == VPORT_COMPLETE) &&
	       vport->reading.source == vport->move.peer;
}

int sync_move_status(const struct sync *sync, struct uuid id, struct sync_move *status)
{
	const struct core_vport *vport = vport_find(sync, id);

	if (!vport)
		return -ENOENT;
	*status = (struct sync_move){
		.phase = phase_of(vport),
		.peer = vport->move.peer,
		.strict = vport->move.strict,
		.wanted = vport->move.wanted,
		.insists = vport->insists,
		.lacks_flows = vport->move.lacks_flows,
		.copied = is_copied(vport),
		.leaves = vport->puller || (vport->move.state >= MOVE_PREPARING &&
					    vport->move.state <= MOVE_PAUSING),
		.offer_uncertain = vport->offer_uncertain && vport->role == VPORT_HANDOVER,
	};
	return 0;
}

static void on_prepare_answer(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	if (vport->move.state != MOVE_PREPARING && vport->move.state != MOVE_PRECOPY)
		return;
	if (result != MOVE_OK) {
		stop_move(sync, vport, result);
		return;
	}
	/* The destination gets all flows, even those too young for ordinary replication. */
	if (!peer_add(sync, vport, vport->move.peer, true)) {
		stop_move(sync, vport, MOVE_REFUSED);
		return;
	}
	vport->move.state = MOVE_PRECOPY;
	vport_wake(sync, vport, sync->now);
}

static void on_final_answer(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	struct peer *peer = peer_find(vport, vport->move.peer);

	if (vport->move.state != MOVE_OFFERED || !peer)
		return;
	if (vport->role == VPORT_REPLICA)
		vport->move.deadline_ms = sync->now + SERVE_MS;
	if (result == MOVE_NOT_YET)
		return;
	vport->move.ready = result == MOVE_OK;
	if (result == MOVE_MISMATCH && ++vport->move.attempts < MISMATCHES) {
		peer_restart(sync, vport, peer);
	} else if (vport->role == VPORT_REPLICA) {
		/* This replica host has served its copy to the VM's new host, and that transfer is
		 * over. */
		vport_move_end(vport);
		vport->nr_peers = 0;
	} else if (result != MOVE_OK) {
		report_move(sync, vport, result);
		/* The destination does not know this migration. If the VM has left, its new host
		 * will request the vport. */
		if (result == MOVE_UNKNOWN && vport->offer_uncertain &&
		    !env_of(sync)->vport_gone(env_of(sync)->data, vport->id))
			begin_rollback(sync, vport, INT64_MAX);
	}
}

static enum move_result offer_to(struct sync *sync, struct core_vport *vport, uint32_t to,
				 uint64_t id);

static void on_abort_answer(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	struct move *move = &vport->move;

	if (move->state != MOVE_ROLLING)
		return;
	if (result != MOVE_CLAIMED && move->heir) {
		report_move(sync, vport, MOVE_ABORTED);
		offer_to(sync, vport, move->heir, move->heir_move);
		return;
	}
	if (result != MOVE_CLAIMED) {
		roll_back(sync, vport);
		return;
	}
	/* Too late. The destination's CLAIMED, or the registry, releases the vport. */
	report_move(sync, vport, MOVE_CLAIMED);
	vport->move.state = MOVE_OFFERED;
}

/* Refuses a third host's request for the vport, since the destination is alive but has not answered
 * the abort. The offer stands until the destination answers or dies. */
static void keep_offer(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;

	send_move_answer(sync, move->heir, vport->id, move->heir_move, STEP_PULL, MOVE_REFUSED,
			 NULL);
	move->heir = 0;
	move->state = MOVE_OFFERED;
	move->send_ms = sync->now + SEND_MS;
}

static void tick_source(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;
	bool due = sync->now >= move->send_ms;

	switch (move->state) {
	case MOVE_PREPARING:
		if (!members_alive(&sync->members, move->peer)) {
			stop_move(sync, vport, MOVE_PEER_DEAD);
			return;
		}
		if (sync->now >= move->deadline_ms) {
			stop_move(sync, vport, move->awaits_policy ? MOVE_NO_POLICY : MOVE_TIMEOUT);
			return;
		}
		if (due && prepare_move(sync, vport) < 0) {
			stop_move(sync, vport, MOVE_DISK);
			return;
		}
		break;
	case MOVE_PRECOPY:
		if (!members_alive(&sync->members, move->peer) || !peer_find(vport, move->peer)) {
			stop_move(sync, vport, MOVE_PEER_DEAD);
			return;
		}
		if (due && rollout_lags_on(sync, move->peer))
			sync_ask_report(sync, move->peer);
		/* Repeat PREPARE as a keepalive. It also lets a restarted destination prepare
		 * again. */
		if (due) {
			send_prepare(sync, vport);
			move->send_ms = sync->now + SEND_SLOW_MS;
		}
		break;
	case MOVE_PAUSING:
		if (vport->role == VPORT_HANDOVER)
			return;
		if (sync->now >= move->deadline_ms) {
			report_move(sync, vport, MOVE_TIMEOUT);
			unpause(sync, vport);
		}
		vport_wake(sync, vport, move->deadline_ms);
		return;
	case MOVE_OFFERED:
		/* A replica host stops serving its copy once the requesting host falls silent. */
		if (vport->role == VPORT_REPLICA && sync->now >= move->deadline_ms) {
			vport_move_end(vport);
			vport->nr_peers = 0;
			return;
		}
		if (due)
			send_final(sync, vport);
		break;
	case MOVE_ROLLING:
		if (sync->now >= move->deadline_ms && move->heir) {
			keep_offer(sync, vport);
			break;
		}
		if (sync->now >= move->deadline_ms) {
			roll_back(sync, vport);
			vport_wake(sync, vport, sync->now + SEND_MS);
			return;
		}
		if (due) {
			send_abort(sync, vport);
			move->send_ms += move->deadline_ms == INT64_MAX ? SEND_SLOW_MS : 0;
		}
		break;
	}
	vport_wake(sync, vport, move->send_ms);
}

/* ---- Destination ----------------------------------------------------------------------------- */

static void send_claimed(struct sync *sync, struct core_vport *vport)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	put_move_claimed(&packet, &(struct move_claimed){.vport = vport->id,
							 .move = vport->move.id,
							 .epoch = vport->move.claimed});
	send_move_packet(sync, vport->move.peer, &packet);
	vport->move.send_ms = sync->now + SEND_MS;
}

static enum move_result check_final(const struct core_vport *vport);

/* Whether the flows came from the owner itself, not from a replica host. An unannounced migration
 * then continues like a prepared one. */
static bool has_owners_word(const struct core_vport *vport)
{
	return vport->move.have_final && !vport->reading.kept &&
	       epoch_host(vport->move.final.epoch) == vport->move.peer &&
	       check_final(vport) == MOVE_OK;
}

/* Whether packets may have passed unseen, so that the tracked TCP windows are out of date. */
static bool is_behind(const struct sync *sync, const struct core_vport *vport)
{
	if (!vport->move.peer)
		return false; /* new in the cluster: it has no flows */
	return vport->aborted || (vport->move.unannounced && !has_owners_word(vport)) ||
	       env_of(sync)->vport_missed_packets(env_of(sync)->data, vport->id);
}

/* Shortens the idle times of flows that came from a replica host, so that none expires early. The
 * owner replicates light traffic with a delay, so a flow may have had packets up to `lag_ms` later
 * than its record says. */
static void allow_for_deferred_traffic(struct sync *sync, struct core_vport *vport)
{
	const uint64_t lag_ms = FLOW_DEFER_MS + FLOW_IDLE_MS;

	flows_for_each (entry, &vport->flows) {
		struct flow_record *record = &entry->record;

		if (record->flags & FLOW_HALF_OPEN)
			continue;
		record->idle_ms = higher(record->idle_ms, lag_ms) - lag_ms;
		if (flows_rewrite(&vport->flows, entry))
			sync->counters.no_memory++;
	}
}

static void announce(struct sync *sync, struct core_vport *vport)
{
	publish_vport(sync, vport);
	/* A vport that is new in the cluster did not move. */
	if (!vport->move.peer) {
		vport_move_end(vport);
		return;
	}
	report_move(sync, vport, vport->move.lacks_flows ? MOVE_NO_STATE : MOVE_OK);
	vport->move.state = MOVE_ANNOUNCING;
	vport->move.deadline_ms = sync->now + ANNOUNCE_MS;
	send_claimed(sync, vport);
	vport_wake(sync, vport, vport->move.send_ms);
}

static void claim_vport(struct sync *sync, struct core_vport *vport)
{
	uint64_t epoch = epoch_next(higher(vport->epoch, vport->fence), 1, sync->config.host);
	bool behind = is_behind(sync, vport), intended = claim_is_intended(sync, vport, epoch);
	int r;

	if (!intended && write_ledger(sync, vport, VPORT_ACTIVE, epoch) < 0) {
		report_move(sync, vport, MOVE_DISK);
		vport->move.send_ms = sync->now + CYCLE_MS;
		vport_wake(sync, vport, vport->move.send_ms);
		return;
	}
	if (behind) {
		if (vport->move.unannounced && !has_owners_word(vport))
			allow_for_deferred_traffic(sync, vport);
		write_anew(sync, vport, epoch, true);
		vport_feed(sync, vport);
	}
	r = take_ownership(sync, vport, epoch, behind);
	vport->move.claimed = epoch;
	vport->insists = false;
	vport->give_up_ms = 0;
	if (intended)
		owe_ledger(sync, vport);
	if (intended && r < 0)
		vport->move.state = MOVE_CLAIMING;
	else
		announce(sync, vport);
}

void sync_vport_activated(struct sync *sync, int64_t now_ms, struct uuid id, uint64_t epoch)
{
	struct core_vport *vport = vport_find(sync, id);

	advance(sync, now_ms);
	if (vport && vport->move.state == MOVE_CLAIMING && vport->move.claimed == epoch)
		announce(sync, vport);
}

/* Loads this host's replica of the flows into the datapath, if it is from the latest epoch. An
 * older replica is discarded, since it may contain flows that were deleted since. */
static void begin_with_copy(struct sync *sync, struct core_vport *vport)
{
	if (vport->epoch < vport->fence)
		vport_clear_flows(sync, vport);
	else
		vport_feed(sync, vport);
}

/* Attaches the vport and holds it. An error leaves the role unchanged; -EINPROGRESS: call again. */
static int arrive(struct sync *sync, struct core_vport *vport, const struct move_prepare *message)
{
	int r;

	core_vport_describe(vport, message->description);
	r = env_of(sync)->vport_prepare(env_of(sync)->data, vport->id, message->description,
					message->flows);
	if (r < 0)
		return r;
	if (vport->role == VPORT_REPLICA)
		sync->replica_flows -= vport->flows.count;
	if (vport->role == VPORT_PULLING)
		vport_move_end(vport);
	vport->role = VPORT_PREPARED;
	vport->attached = true;
	vport->nr_peers = 0;
	vport->fence = higher(vport->fence, message->epoch);
	begin_with_copy(sync, vport);
	return 0;
}

/* Translates an error of the datapath for the other host. */
static enum move_result result_of_error(int r)
{
	if (r == -ENOSPC)
		return MOVE_NO_SPACE;
	if (r == -EHOSTUNREACH)
		return MOVE_NO_INSPECTOR;
	return MOVE_REFUSED;
}

/* A pull without a device is left over from an aborted migration, and yields to the next one. */
static bool pulls_for_vm(const struct sync *sync, const struct core_vport *vport)
{
	return vport->role == VPORT_PULLING &&
	       !env_of(sync)->vport_gone(env_of(sync)->data, vport->id);
}

void move_on_prepare(struct sync *sync, uint32_t from, const struct move_prepare *message)
{
	struct core_vport *vport = vport_get(sync, message->vport);
	enum move_result result = MOVE_OK;
	const struct entry *owner = registry_owner(&sync->registry, vport->id);
	bool fresh;
	int r;

	if (owner)
		vport->fence = higher(vport->fence, owner->epoch);
	if (epoch_host(message->epoch) != from || vport->role == VPORT_ACTIVE ||
	    vport->role == VPORT_HANDOVER || pulls_for_vm(sync, vport))
		result = MOVE_REFUSED;
	else if (message->epoch < vport->fence)
		result = MOVE_FENCED;
	else if (message->move == vport->aborted) /* a late duplicate of its PREPARE */
		result = MOVE_ABORTED;
	else if (vport->role == VPORT_PREPARED || vport->role == VPORT_COMPLETE)
		result = vport->move.peer == from ? MOVE_OK : MOVE_REFUSED;
	if (result != MOVE_OK) {
		send_move_answer(sync, from, message->vport, message->move, STEP_PREPARE, result,
				 NULL);
		return;
	}

	r = intend_claim(sync, vport, from, message);
	if (r < 0 && r != -EINPROGRESS) {
		send_move_answer(sync, from, vport->id, message->move, STEP_PREPARE, MOVE_DISK,
				 NULL);
		return;
	}
	if (r == 0 && vport->role != VPORT_PREPARED && vport->role != VPORT_COMPLETE)
		r = arrive(sync, vport, message);
	if (r == -EINPROGRESS)
		return;
	if (r < 0) {
		send_move_answer(sync, from, vport->id, message->move, STEP_PREPARE,
				 result_of_error(r), NULL);
		return;
	}
	fresh = vport->move.id != message->move;
	if (fresh) {
		vport->role = VPORT_PREPARED;
		vport->move = (struct move){.state = MOVE_ARRIVING,
					    .id = message->move,
					    .peer = from,
					    .strict = message->flags & 1,
					    .wanted = vport->move.wanted};
		vport->epoch = higher(vport->epoch, message->epoch);
		vport->fence = higher(vport->fence, message->epoch);
	}
	/* Extend the timeout only if the VM's device exists here, as it does during a real
	 * migration. A VM that was only announced may never come. */
	if (fresh || !env_of(sync)->vport_gone(env_of(sync)->data, vport->id))
		vport->move.deadline_ms = sync->now + SILENCE_MS;
	send_move_answer(sync, from, vport->id, message->move, STEP_PREPARE, MOVE_OK, vport);
	vport_wake(sync, vport, vport->move.deadline_ms);
}

/* Gives a prepared vport up. The move is remembered, or a repeated PREPARE would create the vport
 * again. */
static void end_arrival(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	vport->aborted = vport->move.id;
	report_move(sync, vport, result);
	vport_leave(sync, vport);
}

void sync_move_decline(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);

	if (vport && vport->role == VPORT_PREPARED && !vport->move.wanted)
		end_arrival(sync, vport, MOVE_ABORTED);
}

static void begin_cycle(struct sync *sync, struct core_vport *vport);
static void next_candidate(struct sync *sync, struct core_vport *vport);

/* Checks that the received flows match the count and hash in the source's FINAL message. */
static enum move_result check_final(const struct core_vport *vport)
{
	const struct move_final *final = &vport->move.final;
	const struct stream_reading *reading = &vport->reading;

	if (reading->source != vport->move.peer || vport->epoch != final->epoch ||
	    reading->incarnation != final->incarnation || reading->stream != final->stream ||
	    reading->position < final->sequence || !reading->complete)
		return MOVE_NOT_YET;
	/* The replica host lags behind the owner's last updates, so the sets differ. Accept its
	 * flows plus the newer ones; all of them resynchronise their TCP windows. */
	if (reading->kept)
		return MOVE_OK;
	if (vport->flows.count != final->count || vport->flows.hash != final->hash)
		return MOVE_MISMATCH;
	return MOVE_OK;
}

/* Checks that the datapath holds all flows of the core. In a pull the VM is already here, so
 * missing flows are accepted unless the move is strict. */
static enum move_result check_datapath(struct sync *sync, struct core_vport *vport)
{
	int r = env_of(sync)->flows_held(env_of(sync)->data, vport->id);
	enum move_result result = result_of_error(r);

	if (r == 0)
		return MOVE_OK;
	report_move(sync, vport, result);
	return vport->role == VPORT_PULLING && !vport->move.strict ? MOVE_OK : result;
}

static void on_move_checked(struct sync *sync, struct core_vport *vport)
{
	enum move_result result = check_final(vport);

	if (result == MOVE_OK && vport->role != VPORT_COMPLETE)
		result = check_datapath(sync, vport);
	send_move_answer(sync, vport->move.peer, vport->id, vport->move.id, STEP_FINAL, result,
			 vport);
	if (result == MOVE_MISMATCH) {
		vport->move.have_final = false;
		if (vport->role == VPORT_PULLING && ++vport->move.attempts == MISMATCHES)
			next_candidate(sync, vport);
	}
	if (result != MOVE_OK)
		return;
	if (vport->role == VPORT_PREPARED) {
		vport->role = VPORT_COMPLETE;
		vport->still_ms = sync->now;
	}
	if (vport->move.wanted)
		claim_vport(sync, vport);
}

static void tell_final(struct sync *sync, const struct core_vport *vport, struct slice description)
{
	if (env_of(sync)->vport_final)
		env_of(sync)->vport_final(env_of(sync)->data, vport->id, description);
}

/* Applies the vport's configuration as of the handover, so that no change is lost (invariant O5 in
 * docs/sync-design.md). In a planned move, this host also stores it, to publish it when it claims
 * the vport. In a pull, the vport was added locally, and keeps publishing that description. */
static void take_description(struct sync *sync, struct core_vport *vport, struct slice description)
{
	if (vport->role != VPORT_PULLING && description.nr)
		core_vport_describe(vport, description);
	tell_final(sync, vport, description);
}

void move_on_final(struct sync *sync, uint32_t from, const struct move_final *message)
{
	struct core_vport *vport = vport_find(sync, message->vport);
	bool arriving;

	if (!vport || vport->move.id != message->move || vport->move.peer != from) {
		send_move_answer(sync, from, message->vport, message->move, STEP_FINAL,
				 MOVE_UNKNOWN, NULL);
		return;
	}
	if (vport->role == VPORT_ACTIVE && vport->move.claimed) {
		if (vport->move.state != MOVE_CLAIMING)
			send_claimed(sync, vport);
		return;
	}
	arriving = vport->role == VPORT_PREPARED || vport->role == VPORT_COMPLETE ||
		   vport->role == VPORT_PULLING;
	if (!arriving || message->epoch < vport->fence) {
		send_move_answer(sync, from, vport->id, message->move, STEP_FINAL,
				 arriving ? MOVE_FENCED : MOVE_UNKNOWN, NULL);
		if (vport->role == VPORT_PULLING)
			next_candidate(sync, vport);
		return;
	}
	/* A repeated FINAL needs no new check: the source is passive, so its flows cannot have
	 * changed. */
	if (vport->role == VPORT_COMPLETE && vport->move.have_final) {
		vport->move.deadline_ms = sync->now + SILENCE_MS;
		send_move_answer(sync, from, vport->id, message->move, STEP_FINAL, MOVE_OK, vport);
		return;
	}
	if (from == epoch_host(message->epoch))
		take_description(sync, vport, message->description);
	vport->move.final = *message;
	vport->move.final.description = (struct slice){0};
	vport->move.have_final = true;
	vport->move.deadline_ms =
		sync->now + (vport->role == VPORT_PULLING ? CANDIDATE_MS : SILENCE_MS);
	on_move_checked(sync, vport);
}

/* Whether all flows have arrived from the owner while a replica host is being asked for them. */
static bool owner_is_back(const struct core_vport *vport)
{
	return vport->role == VPORT_PULLING && vport->move.candidate > 0 &&
	       vport->move.candidate < vport->move.nr_candidates && vport->reading.complete &&
	       vport->reading.source == epoch_host(vport->epoch);
}

void move_progress(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;

	if (move->state != MOVE_ARRIVING)
		return;
	/* The replica host's older set must not replace the owner's (invariant V6 in
	 * docs/sync-design.md): ask the owner again. */
	if (owner_is_back(vport)) {
		begin_cycle(sync, vport);
		return;
	}
	/* Incoming flows extend only a pull's timeout. They do not show that a prepared migration
	 * continues, since a replica host gets them too. */
	if (vport->role == VPORT_PULLING && vport->reading.source == move->peer)
		move->deadline_ms = sync->now + CANDIDATE_MS;
	/* The last frame may arrive after FINAL. Answer now, without waiting for the next FINAL. */
	if (move->have_final && vport->role != VPORT_COMPLETE &&
	    vport->reading.position >= move->final.sequence)
		on_move_checked(sync, vport);
}

/* ---- Unannounced moves ----------------------------------------------------------------------- */

static void send_pull(struct sync *sync, struct core_vport *vport)
{
	struct move_pull pull = {
		.vport = vport->id, .move = vport->move.id, .flags = vport->move.strict};
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	if (!env_of(sync)->vport_gone(env_of(sync)->data, vport->id))
		pull.flags |= PULL_HAS_DEVICE;
	put_move_pull(&packet, &pull);
	send_move_packet(sync, vport->move.peer, &packet);
	vport->move.send_ms = sync->now + SEND_MS;
}

static void ask_candidate(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;

	move->peer = move->candidates[move->candidate];
	move->id = env_of(sync)->random(env_of(sync)->data) | 1;
	move->have_final = false;
	tell_final(sync, vport, (struct slice){0});
	move->attempts = 0;
	move->deadline_ms = sync->now + CANDIDATE_MS;
	send_pull(sync, vport);
	vport_wake(sync, vport, move->send_ms);
}

/* Starts fetching the flows of a VM that arrived unannounced: from the owner, and then, unless the
 * move is strict, from its likely replica hosts. A vport without an owner is new. */
static void begin_cycle(struct sync *sync, struct core_vport *vport)
{
	const struct entry *entry = registry_owner(&sync->registry, vport->id);
	uint64_t epoch = entry ? higher(vport->fence, entry->epoch) : vport->fence;
	uint32_t owner = epoch_host(epoch);
	struct move *move = &vport->move;

	move->peer = 0;
	move->candidate = move->nr_candidates = 0;
	move->refused = false;
	if (sync->now < sync->ready_ms) {
		move->deadline_ms = sync->ready_ms;
		vport_wake(sync, vport, move->deadline_ms);
		return;
	}
	if (!owner || owner == sync->config.host) {
		/* A new vport must not inherit the flows of a removed one. */
		vport_clear_flows(sync, vport);
		move->unannounced = false;
		claim_vport(sync, vport);
		return;
	}
	move->candidates[move->nr_candidates++] = owner;
	if (!move->strict)
		move->nr_candidates +=
			rendezvous(sync, vport->id, owner, move->candidates + move->nr_candidates,
				   PULL_CANDIDATES - move->nr_candidates);
	ask_candidate(sync, vport);
}

void move_pull(struct sync *sync, struct core_vport *vport, bool strict)
{
	bool fed = vport->role == VPORT_PREPARED || vport->role == VPORT_COMPLETE;

	if (vport->role == VPORT_REPLICA)
		sync->replica_flows -= vport->flows.count;
	vport->role = VPORT_PULLING;
	vport->nr_peers = 0;
	if (!fed)
		begin_with_copy(sync, vport);
	vport->move = (struct move){
		.state = MOVE_ARRIVING, .strict = strict, .wanted = true, .unannounced = true};
	begin_cycle(sync, vport);
}

static void claim_without_flows(struct sync *sync, struct core_vport *vport)
{
	vport->move.lacks_flows = true;
	claim_vport(sync, vport);
	if (vport->role == VPORT_ACTIVE)
		sync->counters.flows_lost++;
	else
		vport->move.lacks_flows = false;
}

/* No host has supplied the flows. Keeps waiting while the owner says that the VM is still there,
 * and indefinitely in a strict move. */
static void end_cycle(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;

	if (move->refused || move->strict) {
		report_move(sync, vport, move->refused ? MOVE_REFUSED : MOVE_NO_STATE);
		move->peer = 0;
		move->candidate = move->nr_candidates;
		move->deadline_ms = sync->now + CYCLE_MS;
		vport_wake(sync, vport, move->deadline_ms);
		return;
	}
	if (vport->reading.ever)
		claim_vport(sync, vport);
	else
		claim_without_flows(sync, vport);
}

static void next_candidate(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;
	const struct entry *owner = registry_owner(&sync->registry, vport->id);
	bool owner_was_asked = move->candidate == 0;

	/* The owner may be alive, and unreachable only from this host. */
	move->refused |= owner && owner->origin != sync->registry.own && entry_has_vm(sync, owner);
	/* This host's own complete copy is as good as another replica host's. */
	if (!move->strict && owner_was_asked && !move->refused && vport->reading.complete) {
		claim_vport(sync, vport);
		return;
	}
	if (++move->candidate < move->nr_candidates && !move->refused)
		ask_candidate(sync, vport);
	else
		end_cycle(sync, vport);
}

int sync_move_activate(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);

	if (!vport)
		return -ENOENT;
	switch (vport->role) {
	case VPORT_ACTIVE:
		return 0;
	case VPORT_COMPLETE:
		vport->move.wanted = true;
		claim_vport(sync, vport);
		return 0;
	case VPORT_PREPARED:
		/* The VM came before its flows: the source shall pause and offer them now. */
		if (!vport->move.wanted) {
			vport->move.wanted = true;
			vport->move.unannounced = true;
			vport->move.send_ms = sync->now;
			vport->move.deadline_ms = sync->now + CANDIDATE_MS;
			vport_wake(sync, vport, sync->now);
		}
		return 0;
	case VPORT_PULLING:
		return 0;
	default:
		return -ENOENT;
	}
}

int sync_move_insist(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);

	if (vport && vport->move.state == MOVE_ARRIVING && !vport->insists) {
		vport->insists = true;
		vport_wake(sync, vport, sync->now);
	}
	return sync_move_activate(sync, id);
}

/* Whether a VM surely runs here, and is cut off until its flows come. Its frames prove that only
 * once the owner has let go, since a pod or a second copy sends frames too. */
static bool vm_waits(const struct sync *sync, const struct core_vport *vport,
		     const struct entry *owner)
{
	const struct move *move = &vport->move;

	if (!move->wanted || !owner || owner->origin == sync->registry.own ||
	    env_of(sync)->vport_gone(env_of(sync)->data, vport->id))
		return false;
	if (vport->insists)
		return true;
	return !move->strict && (move->have_final || !entry_has_vm(sync, owner));
}

/* Whether the datapath has a complete copy of the flows, from the latest epoch. */
static bool has_whole_copy(const struct sync *sync, const struct core_vport *vport)
{
	return vport->reading.complete && vport->epoch >= vport->fence &&
	       env_of(sync)->flows_held(env_of(sync)->data, vport->id) == 0;
}

/* Claims the vport of a VM that has waited too long (invariant V14 in docs/sync-design.md). */
static void limit_vm_wait(struct sync *sync, struct core_vport *vport)
{
	const struct entry *owner = registry_owner(&sync->registry, vport->id);

	if (vport->role == VPORT_COMPLETE || !vm_waits(sync, vport, owner)) {
		vport->give_up_ms = 0;
		return;
	}
	if (!vport->give_up_ms)
		vport->give_up_ms = sync->now + MOVE_PATIENCE_MS;
	if (sync->now >= vport->give_up_ms) {
		vport->give_up_ms = sync->now + CYCLE_MS; /* in case the ledger cannot be written */
		vport->fence = higher(vport->fence, owner->epoch);
		vport->move.peer = owner->origin->host;
		vport->move.unannounced = true;
		vport->move.have_final = false;
		if (has_whole_copy(sync, vport))
			claim_vport(sync, vport);
		else
			claim_without_flows(sync, vport);
	}
	if (vport->give_up_ms)
		vport_wake(sync, vport, vport->give_up_ms);
}

static void tick_destination(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;
	bool due = sync->now >= move->send_ms, overdue = sync->now >= move->deadline_ms;

	/* The platform's word does not hold for a later device, which may only await a VM. */
	if (overdue && env_of(sync)->vport_gone(env_of(sync)->data, vport->id))
		vport->insists = false;
	limit_vm_wait(sync, vport);
	switch (vport->role) {
	case VPORT_PREPARED:
		if (move->wanted && overdue) {
			move_pull(sync, vport, move->strict);
			return;
		}
		if (move->wanted && due)
			send_pull(sync, vport);
		if (!move->wanted && overdue) {
			end_arrival(sync, vport, MOVE_TIMEOUT);
			return;
		}
		vport_wake(sync, vport, move->wanted ? move->send_ms : move->deadline_ms);
		return;
	case VPORT_COMPLETE:
		/* The VM is here and all flows have arrived, yet the vport is not active, so the
		 * ledger write has failed. Retry. */
		if (move->wanted && due) {
			claim_vport(sync, vport);
			return;
		}
		if (overdue) {
			report_move(sync, vport, MOVE_TIMEOUT);
			vport_leave(sync, vport);
			return;
		}
		vport_wake(sync, vport, move->wanted ? move->send_ms : move->deadline_ms);
		return;
	case VPORT_PULLING:
		if (overdue && move->candidate < move->nr_candidates)
			next_candidate(sync, vport);
		else if (overdue && move->peer)
			end_cycle(sync, vport);
		else if (overdue)
			begin_cycle(sync, vport);
		else if (due && move->peer && !move->have_final)
			send_pull(sync, vport);
		if (vport->role == VPORT_PULLING)
			vport_wake(sync, vport,
				   sooner_of(move->deadline_ms, move->peer && !move->have_final
									? move->send_ms
									: INT64_MAX));
		return;
	}
}

/* Redirects the offer of a passive vport to the host `to`. */
static enum move_result offer_to(struct sync *sync, struct core_vport *vport, uint32_t to,
				 uint64_t id)
{
	struct move previous = vport->move;

	vport->move = (struct move){.state = MOVE_OFFERED, .id = id, .peer = to};
	if (write_ledger(sync, vport, VPORT_HANDOVER, vport->epoch) < 0) {
		vport->move = previous;
		vport->move.state = MOVE_OFFERED;
		vport->move.heir = 0;
		return MOVE_DISK;
	}
	vport->offer_uncertain = false;
	peer_keep_only(sync, vport, to);
	return MOVE_NOT_YET;
}

/* Handles a host's request for a vport that is already offered to a destination. If that
 * destination has forgotten the offer or died, the requester gets the vport. A live destination may
 * claim it at any time, so it is asked first, as for a rollback, but only once the VM has left this
 * host. */
static enum move_result pull_offered(struct sync *sync, struct core_vport *vport, uint32_t from,
				     uint64_t id)
{
	struct move *move = &vport->move;

	if (move->state == MOVE_ROLLING && move->heir == from) {
		move->heir_move = id;
		return MOVE_NOT_YET;
	}
	if (move->state == MOVE_ROLLING || move->state == MOVE_PAUSING)
		return MOVE_REFUSED;
	if (move->peer == from || move->reported == MOVE_UNKNOWN + 1 ||
	    !members_alive(&sync->members, move->peer))
		return offer_to(sync, vport, from, id);
	if (!env_of(sync)->vport_gone(env_of(sync)->data, vport->id))
		return MOVE_REFUSED;
	move->state = MOVE_ROLLING;
	move->heir = from;
	move->heir_move = id;
	move->deadline_ms = sync->now + ROLLBACK_ASK_MS;
	send_abort(sync, vport);
	return MOVE_NOT_YET;
}

/* Streams the flows to a host whose pull is refused. Its VM may well run there already, since a
 * hypervisor removes the source's device last. */
static void copy_to_puller(struct sync *sync, struct core_vport *vport, uint32_t host)
{
	if ((vport->puller && vport->puller != host) || !peer_add(sync, vport, host, false))
		return;
	vport->puller = host;
	vport->puller_ms = sync->now + SERVE_MS;
}

void move_on_pull(struct sync *sync, uint32_t from, const struct move_pull *message)
{
	struct core_vport *vport = vport_find(sync, message->vport);
	enum move_result result = MOVE_NO_STATE;

	if (!vport) {
		send_move_answer(sync, from, message->vport, message->move, STEP_PULL, result,
				 NULL);
		return;
	}
	/* A retransmission of the pull that is under way. */
	if ((vport->move.state == MOVE_OFFERED || vport->move.state == MOVE_PAUSING) &&
	    vport->move.peer == from && vport->move.id == message->move)
		return;

	switch (vport->role) {
	case VPORT_ACTIVE:
		result = MOVE_REFUSED;
		if (vport->move.state == MOVE_PAUSING || vport->move.state == MOVE_CLAIMING)
			break;
		if (!env_of(sync)->vport_gone(env_of(sync)->data, vport->id)) {
			if (message->flags & PULL_HAS_DEVICE)
				copy_to_puller(sync, vport, from);
			break;
		}
		if (vport->move.state == MOVE_PREPARING || vport->move.state == MOVE_PRECOPY) {
			if (vport->move.peer != from)
				stop_move(sync, vport, MOVE_ABORTED);
		}
		vport->move = (struct move){.id = message->move, .peer = from, .pulled = true};
		if (!peer_add(sync, vport, from, true))
			break;
		result = offer_vport(sync, vport) < 0 ? MOVE_DISK : MOVE_NOT_YET;
		break;
	case VPORT_HANDOVER:
		result = pull_offered(sync, vport, from, message->move);
		break;
	case VPORT_REPLICA:
		if (!vport->reading.complete || vport->move.state == MOVE_OFFERED)
			break;
		vport->nr_peers = 0;
		vport->move = (struct move){.state = MOVE_OFFERED,
					    .id = message->move,
					    .peer = from,
					    .deadline_ms = sync->now + SERVE_MS};
		peer_add(sync, vport, from, true);
		result = MOVE_NOT_YET;
		break;
	}
	send_move_answer(sync, from, vport->id, message->move, STEP_PULL, result, NULL);
	vport_wake(sync, vport, sync->now);
}

static void on_pull_answer(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	struct move *move = &vport->move;

	if (vport->role != VPORT_PULLING)
		return;
	if (result == MOVE_NOT_YET) {
		move->deadline_ms = sync->now + CANDIDATE_MS;
		return;
	}
	move->refused |= result == MOVE_REFUSED && move->candidate == 0;
	next_candidate(sync, vport);
}

/* ---- Both ------------------------------------------------------------------------------------ */

void move_on_answer(struct sync *sync, uint32_t from, const struct move_answer *message)
{
	struct core_vport *vport = vport_find(sync, message->vport);

	if (!vport || vport->move.id != message->move || vport->move.peer != from ||
	    message->result >= MOVE_RESULTS)
		return;
	switch (message->step) {
	case STEP_PREPARE:
		on_prepare_answer(sync, vport, message->result);
		break;
	case STEP_FINAL:
		on_final_answer(sync, vport, message->result);
		break;
	case STEP_CLAIMED:
		if (vport->move.state == MOVE_ANNOUNCING)
			vport_move_end(vport);
		break;
	case STEP_ABORT:
		on_abort_answer(sync, vport, message->result);
		break;
	case STEP_PULL:
		on_pull_answer(sync, vport, message->result);
		break;
	}
}

void move_on_claimed(struct sync *sync, uint32_t from, const struct move_claimed *message)
{
	struct core_vport *vport = vport_find(sync, message->vport);
	enum move_result result = MOVE_OK;

	if (vport && vport->role == VPORT_HANDOVER && vport->move.peer == from &&
	    epoch_host(message->epoch) == from && message->epoch > vport->epoch) {
		report_move(sync, vport,
			    vport->move.state == MOVE_ROLLING ? MOVE_CLAIMED : MOVE_OK);
		release_vport(sync, vport, message->epoch);
		vport_move_end(vport);
	} else if (vport && vport->fence > message->epoch) {
		result = MOVE_FENCED;
		antientropy_contact(sync, from, NULL);
	}
	send_move_answer(sync, from, message->vport, message->move, STEP_CLAIMED, result, NULL);
}

void move_on_abort(struct sync *sync, uint32_t from, const struct move_abort *message)
{
	struct core_vport *vport = vport_find(sync, message->vport);
	enum move_result result = MOVE_OK;

	/* Do not answer during a claim: it will either complete, or vanish unannounced if the
	 * daemon dies. The source will ask again. */
	if (vport && vport->move.state == MOVE_CLAIMING)
		return;
	/* Too late if an epoch above the source's has been claimed. This test also works after a
	 * restart. */
	if (vport && vport->fence > message->epoch &&
	    (vport->role != VPORT_NONE || vport->disk.epoch > message->epoch)) {
		result = MOVE_CLAIMED;
	} else if (!vport || vport->move.id != message->move || vport->move.peer != from) {
		result = MOVE_UNKNOWN;
	} else if (vport->role == VPORT_PREPARED || vport->role == VPORT_COMPLETE) {
		end_arrival(sync, vport, MOVE_ABORTED);
	} else {
		/* The source took the vport back before we claimed it. Request it again in a new
		 * move. */
		if (vport->role == VPORT_PULLING) {
			vport->move.refused = true;
			end_cycle(sync, vport);
		}
		result = MOVE_UNKNOWN;
	}
	send_move_answer(sync, from, message->vport, message->move, STEP_ABORT, result, NULL);
}

/* ---- Ownership ------------------------------------------------------------------------------- */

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

	vport->yields_ms = sync->now + CYCLE_MS;
	if (epoch < vport->fence || epoch > INT64_MAX ||
	    flows_admit(&vport->flows, sync->now, FLOWS_ADMIT_ALL) ||
	    write_ledger(sync, vport, VPORT_ACTIVE, epoch) < 0)
		return;
	sync->counters.reclaimed++;
	if (vport->move.state >= MOVE_PREPARING && vport->move.state <= MOVE_PAUSING)
		stop_move(sync, vport, MOVE_FENCED);
	vport_move_end(vport);
	write_anew(sync, vport, epoch, false);
	become_owner(sync, vport, epoch, false);
}

static void stand_down(struct sync *sync, struct core_vport *vport)
{
	bool moved = vport->role == VPORT_HANDOVER && epoch_host(vport->fence) == vport->move.peer;

	if (vport->role == VPORT_ACTIVE)
		sync->counters.stood_down++;
	report_move(sync, vport, moved ? MOVE_OK : MOVE_FENCED);
	release_vport(sync, vport, vport->fence);
	vport_move_end(vport);
}

/* Keeps or releases a local vport that another host claims with a higher epoch. It reads the
 * registry each time, since the answer depends on both hosts' devices and liveness. */
static void contest(struct sync *sync, struct core_vport *vport)
{
	const struct entry *owner;
	bool runs;

	if (vport->role != VPORT_ACTIVE && vport->role != VPORT_HANDOVER)
		return;
	owner = registry_owner(&sync->registry, vport->id);
	runs = vport->role == VPORT_ACTIVE && vport->attached &&
	       !env_of(sync)->vport_gone(env_of(sync)->data, vport->id);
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
		repeat_entry(sync, vport, 0);
	}
	vport_wake(sync, vport, sync->now + CYCLE_MS);
}

void move_higher_epoch(struct sync *sync, struct core_vport *vport, uint64_t epoch, uint32_t host)
{
	if (epoch <= vport->fence || epoch_host(epoch) != host)
		return;
	vport->fence = epoch;
	switch (vport->role) {
	case VPORT_ACTIVE:
	case VPORT_HANDOVER:
		contest(sync, vport);
		break;
	case VPORT_PREPARED:
	case VPORT_COMPLETE:
		/* The source has rolled the move back, or a third host has claimed the vport. If
		 * the VM is here, pull the vport from its new owner; otherwise give it up. */
		report_move(sync, vport, MOVE_FENCED);
		if (vport->move.wanted)
			move_pull(sync, vport, vport->move.strict);
		else
			vport_leave(sync, vport);
		break;
	case VPORT_PULLING:
		begin_cycle(sync, vport);
		break;
	}
}

void move_tick(struct sync *sync, struct core_vport *vport)
{
	contest(sync, vport);
	pay_ledger(sync, vport);
	switch (vport->move.state) {
	case MOVE_IDLE:
	case MOVE_CLAIMING:
		break;
	case MOVE_ARRIVING:
		tick_destination(sync, vport);
		break;
	case MOVE_ANNOUNCING:
		/* Stop announcing the claim: the source will also learn of it from the registry. */
		if (sync->now >= vport->move.deadline_ms)
			vport_move_end(vport);
		else if (sync->now >= vport->move.send_ms)
			send_claimed(sync, vport);
		if (vport->move.state == MOVE_ANNOUNCING)
			vport_wake(sync, vport, vport->move.send_ms);
		break;
	default:
		tick_source(sync, vport);
	}
}
