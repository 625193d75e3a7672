// SPDX-License-Identifier: GPL-2.0
/* How a vport arrives at a host. Each section is a row of the table in move.c, the last one first.
 * A VM that comes unannounced merely skips the state EXPECTING. */
#include <errno.h>

#include "sync/move.h"

/* A prepared vport is given up this long after the platform has removed its device. */
#define DEVICE_GONE_MS 5000
#define OWNER_MS       5000 /* how long a live owner may be silent before other hosts are asked */
#define CANDIDATE_MS   1500 /* likewise for a dead one, or a replica host */
#define CURRENT_MS     2500 /* how long the owner's refusal vouches for the copy of the flows */
#define ANNOUNCE_MS    30000

/* ---- ANNOUNCING: tells the source of the claim ----------------------------------------------- */

/* CLAIMED makes the source give up its registry entry. Ours goes in the same datagram, since this
 * host may be cut off before it has gossiped. */
static void send_claimed(struct sync *sync, struct core_vport *vport)
{
	const struct entry *entry =
		registry_get(&sync->registry, sync->config.host, ENTRY_VPORT, vport->id);
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	put_move_claimed(&packet, &(struct move_claimed){.vport = vport->id,
							 .move = vport->move.id,
							 .epoch = vport->move.claimed});
	if (entry)
		registry_put_single(&packet, entry, true);
	move_send(sync, vport, &packet);
}

static void announce(struct sync *sync, struct core_vport *vport)
{
	ownership_publish(sync, vport);
	/* A vport that is new in the cluster did not move. */
	if (!vport->move.peer) {
		vport_move_end(vport);
		return;
	}
	move_report(sync, vport, vport->move.lacks_flows ? MOVE_NO_STATE : MOVE_OK);
	move_enter(sync, vport, MOVE_ANNOUNCING);
	send_claimed(sync, vport);
}

/* A source that does not answer will learn of the claim from the registry. */
void target_tick_announcing(struct sync *sync, struct core_vport *vport)
{
	if (sync->now >= vport->move.entered_ms + ANNOUNCE_MS)
		vport_move_end(vport);
	else if (sync->now >= vport->move.send_ms)
		send_claimed(sync, vport);
}

void target_on_announced(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	(void)sync, (void)result;
	vport_move_end(vport);
}

/* ---- CLAIMING: activates the vport in a new epoch -------------------------------------------- */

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

/* Whether the flows are exactly those that the owner had last. */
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
	/* The VM may have resumed just while an abort was discarding its flows. */
	if (vport->role == VPORT_PULLING && vport->aborted)
		return true;
	return !has_owners_word(vport) ||
	       sync->env->vport_missed_packets(sync->env->data, vport->id);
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

static bool claim_is_intended(const struct sync *sync, const struct core_vport *vport,
			      uint64_t epoch)
{
	return vport->disk.role == VPORT_PREPARED &&
	       epoch == epoch_next(vport->disk.epoch, 1, sync->config.host);
}

/* If the ledger cannot be written, the state stays as it is. */
static void claim_vport(struct sync *sync, struct core_vport *vport, bool lacks_flows)
{
	uint64_t epoch = epoch_next(higher(vport->epoch, vport->fence), 1, sync->config.host);
	bool behind = is_behind(sync, vport), intended = claim_is_intended(sync, vport, epoch);
	struct move *move = &vport->move;
	int r;

	if (!intended && ownership_write(sync, vport, VPORT_ACTIVE, epoch) < 0) {
		move_report(sync, vport, MOVE_DISK);
		move->send_ms = move->deadline_ms = sync->now + RETRY_MS;
		vport_wake(sync, vport, move->send_ms);
		return;
	}
	move->lacks_flows = lacks_flows;
	if (lacks_flows)
		sync->counters.flows_lost++;
	if (behind) {
		if (!has_owners_word(vport))
			allow_for_deferred_traffic(sync, vport);
		ownership_rewrite_flows(sync, vport, epoch, true);
		vport_feed(sync, vport);
	}
	r = ownership_take(sync, vport, epoch, behind);
	move->claimed = epoch;
	vport->insists = false;
	vport->give_up_ms = 0;
	vport->aborted = 0;
	if (intended)
		ownership_write_later(sync, vport, OUTCOME_DELAY_MS);
	if (intended && r < 0)
		move_enter(sync, vport, MOVE_CLAIMING);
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

/* ---- FETCHING: the VM is here, and its host asks for the vport ------------------------------- */

static void send_pull(struct sync *sync, struct core_vport *vport)
{
	struct move_pull pull = {
		.vport = vport->id, .move = vport->move.id, .flags = vport->move.strict};
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	if (has_device(sync, vport))
		pull.flags |= PULL_HAS_DEVICE;
	put_move_pull(&packet, &pull);
	move_send(sync, vport, &packet);
}

static void tell_final(struct sync *sync, const struct core_vport *vport, struct slice description)
{
	if (sync->env->vport_final)
		sync->env->vport_final(sync->env->data, vport->id, description);
}

/* Whether the vport was made for a live migration, even if this daemon has restarted since. */
static bool is_prepared(const struct sync *sync, const struct core_vport *vport)
{
	return vport->role != VPORT_PULLING ||
	       sync->env->vport_expected(sync->env->data, vport->id);
}

/* Restarts the wait for the host that is being asked. */
static void await_candidate(const struct sync *sync, struct move *move)
{
	const bool is_live_owner =
		move->candidate == 0 && members_alive(&sync->members, move->peer);

	move->deadline_ms = sync->now + (is_live_owner ? OWNER_MS : CANDIDATE_MS);
}

static void ask_candidate(struct sync *sync, struct core_vport *vport, uint32_t index)
{
	struct move *move = &vport->move;

	move->candidate = index;
	move->peer = move->candidates[index];
	move->id = sync->env->random(sync->env->data) | 1;
	move->have_final = move->refused = false;
	move->attempts = 0;
	tell_final(sync, vport, (struct slice){0});
	await_candidate(sync, move);
	send_pull(sync, vport);
}

/* Lists the hosts that may have the flows, and asks the first: the owner, and then its likely
 * replica hosts. A vport without an owner is new. */
static void ask_owner(struct sync *sync, struct core_vport *vport)
{
	const struct entry *entry = registry_owner(&sync->registry, vport->id);
	uint64_t epoch = entry ? higher(vport->fence, entry->epoch) : vport->fence;
	uint32_t owner = epoch_host(epoch);
	struct move *move = &vport->move;

	move->peer = 0;
	if (sync->now < sync->ready_ms) {
		move->deadline_ms = sync->ready_ms;
		return;
	}
	if (!owner || owner == sync->config.host) {
		/* A new vport must not inherit the flows of a removed one. */
		vport_clear_flows(sync, vport);
		claim_vport(sync, vport, false);
		return;
	}
	move->candidates[0] = owner;
	move->nr_candidates =
		1 + rendezvous(sync, vport->id, owner, move->candidates + 1, PULL_CANDIDATES - 1);
	ask_candidate(sync, vport, 0);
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

void move_pull(struct sync *sync, struct core_vport *vport, bool strict)
{
	const bool is_fed = move_is_arriving(&vport->move);

	if (vport->role == VPORT_REPLICA)
		sync->replica_flows -= vport->flows.count;
	vport->role = VPORT_PULLING;
	vport->nr_peers = 0;
	if (!is_fed) {
		begin_with_copy(sync, vport);
		vport->abandon_ms = sync->now + MOVE_NO_DEVICE_MS;
	}
	move_begin(sync, vport, MOVE_FETCHING, 0, 0);
	vport->move.strict = strict;
	ask_owner(sync, vport);
}

/* No abort takes a vport whose VM has sent here. It keeps its flows, and asks in a new move. */
void target_fetch_anew(struct sync *sync, struct core_vport *vport)
{
	move_pull(sync, vport, vport->move.strict);
}

static bool owner_has_vm(const struct sync *sync, const struct core_vport *vport)
{
	const struct entry *owner = registry_owner(&sync->registry, vport->id);

	return owner && owner->origin != sync->registry.own && entry_has_vm(sync, owner);
}

/* The host that was asked has not supplied the flows. Settles for an older copy, or for none. */
static void next_candidate(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;

	if (move->strict || owner_has_vm(sync, vport)) {
		move_report(sync, vport, move->strict ? MOVE_NO_STATE : MOVE_VM_STAYS);
		move->peer = 0;
		move->deadline_ms = sync->now + RETRY_MS;
	} else if (move->candidate == 0 && vport->reading.complete) {
		claim_vport(sync, vport, false); /* as good as another replica host's copy */
	} else if (move->candidate + 1 < move->nr_candidates) {
		ask_candidate(sync, vport, move->candidate + 1);
	} else {
		claim_vport(sync, vport, !vport->reading.ever);
	}
}

/* A silent owner is asked on if it may still have the VM, or has announced it. */
static void on_silence(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;
	const bool has_vm = owner_has_vm(sync, vport);

	if (move->candidate > 0 || !(has_vm || is_prepared(sync, vport))) {
		next_candidate(sync, vport);
		return;
	}
	move->refused |= has_vm;
	move->deadline_ms = sync->now + RETRY_MS;
	move_report(sync, vport, MOVE_TIMEOUT);
}

void target_on_pull_answer(struct sync *sync, struct core_vport *vport, enum move_result result)
{
	struct move *move = &vport->move;

	if (result == MOVE_NOT_YET) {
		await_candidate(sync, move);
	} else if (result == MOVE_REFUSED && move->candidate == 0) {
		move->refused = true;
		move->current_until_ms = sync->now + CURRENT_MS;
		await_candidate(sync, move);
		if (vport->role == VPORT_PULLING)
			move_report(sync, vport, MOVE_VM_STAYS);
	} else if (vport->role == VPORT_PULLING) {
		next_candidate(sync, vport);
	} else if (result == MOVE_NO_STATE) {
		target_fetch_anew(sync, vport);
	}
}

/* See V11 in docs/dev/sync-design.md. The owner has not agreed to an unannounced move, so that
 * needs the platform's word. */
bool target_is_copied(const struct core_vport *vport)
{
	if (!vport->reading.complete)
		return false;
	if (vport->role == VPORT_PULLING)
		return vport->insists && vport->move.refused && vport->epoch >= vport->fence;
	return (vport->role == VPORT_PREPARED || vport->role == VPORT_COMPLETE) &&
	       vport->reading.source == vport->move.peer;
}

/* Whether a VM surely runs here. Its frames prove that only once the owner has let go, since a pod
 * or a second copy sends frames too. */
static bool vm_is_proven(const struct sync *sync, const struct core_vport *vport,
			 const struct entry *owner)
{
	/* A restarted daemon does not know of the copy that the datapath has. */
	const bool passes = is_prepared(sync, vport) &&
			    (vport->reading.complete || vport->role == VPORT_PULLING);

	if (!owner || owner->origin == sync->registry.own || !has_device(sync, vport))
		return false;
	if (vport->insists)
		return true;
	if (vport->move.strict)
		return false;
	if (vport->move.have_final || vport_device_of(entry_value(owner)) != VPORT_DEVICE_PRESENT)
		return true;
	/* A silent source counts as dead only for a VM that would otherwise stay cut off. */
	return !passes && !members_alive(&sync->members, owner->origin->host);
}

/* Whether the datapath has all flows that the owner had a moment ago. */
static bool has_current_copy(const struct sync *sync, const struct core_vport *vport)
{
	return vport->reading.complete && vport->epoch >= vport->fence &&
	       sync->now < vport->move.current_until_ms &&
	       sync->env->flows_held(sync->env->data, vport->id) == 0;
}

/* Claims the vport of a VM that has waited too long (invariant V14 in docs/dev/sync-design.md). */
static void limit_vm_wait(struct sync *sync, struct core_vport *vport)
{
	const struct entry *owner = registry_owner(&sync->registry, vport->id);

	if (!vm_is_proven(sync, vport, owner)) {
		vport->give_up_ms = 0;
		return;
	}
	if (!vport->give_up_ms)
		vport->give_up_ms = sync->now + MOVE_PATIENCE_MS;
	if (sync->now >= vport->give_up_ms) {
		vport->give_up_ms = sync->now + RETRY_MS; /* in case the ledger cannot be written */
		vport->fence = higher(vport->fence, owner->epoch);
		vport->move.peer = owner->origin->host;
		vport->move.have_final = false;
		claim_vport(sync, vport, !has_current_copy(sync, vport));
	}
	if (vport->give_up_ms)
		vport_wake(sync, vport, vport->give_up_ms);
}

/* Gives the vport up. The move is remembered, or a repeated PREPARE would create it again. */
static void end_arrival(struct sync *sync, struct core_vport *vport)
{
	vport->aborted = vport->move.id;
	replication_ask_anew(sync, vport); /* this may also be its replica host */
	vport_leave(sync, vport);
}

/* The platform makes the VM's device when it begins a migration, and removes it when it cancels
 * one. Returns whether that has ended the arrival. */
static bool ends_without_device(struct sync *sync, struct core_vport *vport)
{
	if (has_device(sync, vport))
		vport->abandon_ms = sync->now + DEVICE_GONE_MS;
	else if (sync->env->datapath_silent && sync->env->datapath_silent(sync->env->data))
		vport->abandon_ms = higher_ms(vport->abandon_ms, sync->now + DEVICE_GONE_MS);
	if (sync->now < vport->abandon_ms || !is_prepared(sync, vport))
		return false;
	move_report(sync, vport, MOVE_ABORTED);
	end_arrival(sync, vport);
	return true;
}

void target_tick_fetching(struct sync *sync, struct core_vport *vport)
{
	const struct move *move = &vport->move;
	const bool overdue = sync->now >= move->deadline_ms;

	if (ends_without_device(sync, vport))
		return;
	/* The VM and all flows are here, so only the ledger's write has failed. */
	if (vport->role == VPORT_COMPLETE) {
		if (sync->now >= move->send_ms)
			claim_vport(sync, vport, false);
		return;
	}
	/* The platform's word does not hold for a later device, which may only await a VM. */
	if (!has_device(sync, vport) && sync->now >= vport->insisted_ms + CANDIDATE_MS)
		vport->insists = false;
	if (overdue && !move->peer)
		ask_owner(sync, vport);
	else if (overdue)
		on_silence(sync, vport);
	if (move->state == MOVE_FETCHING)
		limit_vm_wait(sync, vport);
	if (move->state == MOVE_FETCHING && move->peer && sync->now >= move->send_ms)
		send_pull(sync, vport);
}

/* ---- EXPECTING: has the vport, and receives flows until the VM comes ------------------------- */

int sync_move_activate(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);

	if (!vport || (vport->role != VPORT_ACTIVE && !move_is_arriving(&vport->move)))
		return -ENOENT;
	if (vport->move.state == MOVE_EXPECTING) {
		move_enter(sync, vport, MOVE_FETCHING);
		await_candidate(sync, &vport->move);
	}
	if (vport->role == VPORT_COMPLETE)
		claim_vport(sync, vport, false);
	return 0;
}

int sync_move_insist(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);

	if (vport && move_is_arriving(&vport->move) && !vport->insists) {
		vport->insists = true;
		vport->insisted_ms = sync->now;
		vport_wake(sync, vport, sync->now);
	}
	return sync_move_activate(sync, id);
}

void target_tick_expecting(struct sync *sync, struct core_vport *vport)
{
	ends_without_device(sync, vport);
}

/* The report of the VM's first frame may still be on its way, so this asks the datapath. */
void target_give_up(struct sync *sync, struct core_vport *vport)
{
	if (sync->env->vport_seen(sync->env->data, vport->id))
		target_fetch_anew(sync, vport);
	else
		end_arrival(sync, vport);
}

void sync_move_decline(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);

	if (!vport || vport->role != VPORT_PREPARED)
		return;
	if (vport->move.state == MOVE_FETCHING && has_device(sync, vport))
		return;
	move_report(sync, vport, MOVE_ABORTED);
	target_give_up(sync, vport);
}

/* Attaches the vport and holds it. An error leaves the role unchanged; -EINPROGRESS: call again. */
static int make_vport(struct sync *sync, struct core_vport *vport,
		      const struct move_prepare *message)
{
	int r;

	core_vport_describe(vport, message->description);
	r = sync->env->vport_prepare(sync->env->data, vport->id, message->description,
				     message->flows);
	if (r < 0)
		return r;
	if (vport->role == VPORT_REPLICA)
		sync->replica_flows -= vport->flows.count;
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

/* Returns why this host has no room for a migration from `from`, or NULL. A pull without a device
 * is left over from a cancelled migration, and yields to the next one. */
static const char *why_occupied(const struct sync *sync, const struct core_vport *vport,
				uint32_t from)
{
	if (vport->role == VPORT_ACTIVE || vport->role == VPORT_HANDOVER ||
	    (vport->role == VPORT_PULLING && has_device(sync, vport)))
		return "it has the vport already; if the VM does not run there, remove the vport "
		       "on that host with `dfwctl vport del --local`";
	if ((vport->role == VPORT_PREPARED || vport->role == VPORT_COMPLETE) &&
	    vport->move.peer != from)
		return "it expects the vport from another host; `dfwctl migrate rollback` on the "
		       "destination ends that";
	return NULL;
}

static void expect_vm(struct sync *sync, struct core_vport *vport, uint32_t from,
		      const struct move_prepare *message)
{
	const bool has_come = vport->move.state == MOVE_FETCHING && has_device(sync, vport);

	vport->role = VPORT_PREPARED;
	vport->epoch = higher(vport->epoch, message->epoch);
	vport->fence = higher(vport->fence, message->epoch);
	vport->abandon_ms = sync->now + MOVE_NO_DEVICE_MS;
	vport->insists &= has_come;
	move_begin(sync, vport, MOVE_EXPECTING, from, message->move);
	vport->move.strict = message->flags & PREPARE_STRICT;
	if (has_come)
		sync_move_activate(sync, vport->id);
}

/* Returns the answer to a PREPARE, or MOVE_NOT_YET for none. May set *reason. */
static enum move_result prepare(struct sync *sync, struct core_vport *vport, uint32_t from,
				const struct move_prepare *message, const char **reason)
{
	const struct ledger intent = {vport->id, message->epoch, message->move, from,
				      VPORT_PREPARED};
	int r;

	*reason = why_occupied(sync, vport, from);
	if (*reason || epoch_host(message->epoch) != from)
		return MOVE_REFUSED;
	if (message->epoch < vport->fence)
		return MOVE_FENCED;
	if (message->move == vport->aborted)
		return MOVE_ABORTED;
	r = ownership_intend(sync, vport, &intent);
	if (r < 0 && r != -EINPROGRESS)
		return MOVE_DISK;
	if (r == 0 && vport->role != VPORT_PREPARED && vport->role != VPORT_COMPLETE)
		r = make_vport(sync, vport, message);
	if (r == -EINPROGRESS)
		return MOVE_NOT_YET;
	if (r < 0) {
		if (sync->env->vport_refusal)
			*reason = sync->env->vport_refusal(sync->env->data, vport->id);
		return result_of_error(r);
	}
	if (vport->move.id != message->move || !move_is_arriving(&vport->move))
		expect_vm(sync, vport, from, message);
	vport->move.heard_ms = sync->now;
	return MOVE_OK;
}

void move_on_prepare(struct sync *sync, uint32_t from, const struct move_prepare *message)
{
	struct core_vport *vport = vport_get(sync, message->vport);
	const struct entry *owner = registry_owner(&sync->registry, vport->id);
	const char *reason;
	enum move_result result;

	if (owner)
		vport->fence = higher(vport->fence, owner->epoch);
	result = prepare(sync, vport, from, message, &reason);
	if (result != MOVE_NOT_YET)
		move_answer(sync, from, vport->id, message->move, STEP_PREPARE, result, reason);
}

/* ---- FINAL and flows, while EXPECTING or FETCHING -------------------------------------------- */

/* Checks that the datapath holds all flows of the core. In a pull the VM is already here, so
 * missing flows are accepted unless the move is strict. */
static enum move_result check_datapath(struct sync *sync, struct core_vport *vport)
{
	int r = sync->env->flows_held(sync->env->data, vport->id);
	enum move_result result = result_of_error(r);

	if (r == 0)
		return MOVE_OK;
	move_report(sync, vport, result);
	return vport->role == VPORT_PULLING && !vport->move.strict ? MOVE_OK : result;
}

static void answer_final(struct sync *sync, struct core_vport *vport)
{
	struct move *move = &vport->move;
	enum move_result result = check_final(vport);

	if (result == MOVE_OK)
		result = check_datapath(sync, vport);
	move_answer(sync, move->peer, vport->id, move->id, STEP_FINAL, result, NULL);
	if (result == MOVE_MISMATCH) {
		move->have_final = false;
		if (vport->role == VPORT_PULLING && ++move->attempts == MISMATCHES)
			next_candidate(sync, vport);
	}
	if (result != MOVE_OK)
		return;
	if (vport->role == VPORT_PREPARED) {
		vport->role = VPORT_COMPLETE;
		vport->still_ms = sync->now;
	}
	if (move->state == MOVE_FETCHING)
		claim_vport(sync, vport, false);
}

/* Applies the vport's configuration as of the handover, so that no change is lost (invariant O5 in
 * docs/dev/sync-design.md). In a planned move, this host also stores it, to publish it when it
 * claims the vport. In a pull, it was added locally, and keeps publishing that description. */
static void take_description(struct sync *sync, struct core_vport *vport, struct slice description)
{
	if (vport->role != VPORT_PULLING && description.nr)
		core_vport_describe(vport, description);
	tell_final(sync, vport, description);
}

static void take_final(struct sync *sync, struct core_vport *vport,
		       const struct move_final *message)
{
	struct move *move = &vport->move;

	move->heard_ms = sync->now;
	await_candidate(sync, move);
	/* The source holds the vport, so its flows cannot have changed since the check. As long as
	 * it offers them, they are kept. */
	if (vport->role == VPORT_COMPLETE) {
		vport->abandon_ms = sync->now + MOVE_NO_DEVICE_MS;
		move_answer(sync, move->peer, vport->id, move->id, STEP_FINAL, MOVE_OK, NULL);
		return;
	}
	if (move->peer == epoch_host(message->epoch))
		take_description(sync, vport, message->description);
	move->final = *message;
	move->final.description = (struct slice){0};
	move->have_final = true;
	answer_final(sync, vport);
}

void move_on_final(struct sync *sync, uint32_t from, const struct move_final *message)
{
	struct core_vport *vport = vport_find(sync, message->vport);
	const bool is_known = vport && vport->move.id == message->move && vport->move.peer == from;

	if (is_known && vport->move.state == MOVE_CLAIMING)
		return;
	if (is_known && vport->move.state == MOVE_ANNOUNCING) {
		send_claimed(sync, vport);
	} else if (!is_known || !move_is_arriving(&vport->move)) {
		move_answer(sync, from, message->vport, message->move, STEP_FINAL, MOVE_UNKNOWN,
			    NULL);
	} else if (message->epoch < vport->fence) {
		move_answer(sync, from, vport->id, message->move, STEP_FINAL, MOVE_FENCED, NULL);
		if (vport->role == VPORT_PULLING)
			next_candidate(sync, vport);
	} else {
		take_final(sync, vport, message);
	}
}

void move_progress(struct sync *sync, struct core_vport *vport)
{
	const struct stream_reading *reading = &vport->reading;
	struct move *move = &vport->move;

	if (!move_is_arriving(move) || !move->peer)
		return;
	/* All flows have come from the owner while a replica host is being asked. Its older set
	 * must not replace them (V6 in docs/dev/sync-design.md), so ask the owner again. */
	if (move->candidate > 0 && reading->complete &&
	    reading->source == epoch_host(vport->epoch)) {
		ask_owner(sync, vport);
		return;
	}
	if (reading->source == move->peer)
		await_candidate(sync, move);
	/* The last frame may arrive after FINAL. Answer now, without waiting for the next FINAL. */
	if (move->have_final && vport->role != VPORT_COMPLETE &&
	    reading->position >= move->final.sequence)
		answer_final(sync, vport);
}
