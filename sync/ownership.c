// SPDX-License-Identifier: GPL-2.0
/* Takes and releases the ownership of a vport, and records it in the ledger. See "Ownership" in
 * docs/dev/sync-design.md. */
#include <errno.h>

#include "sync/move.h"

#define OWED_MAX_MS 4000 /* longest time that paused VMs delay a write that is due */
#define STILL_MS    2000 /* and that a single one does */

/* ---- The ledger ------------------------------------------------------------------------------ */

static int write_record(struct sync *sync, struct core_vport *vport, const struct ledger *record)
{
	int r = sync->env->ledger_write(sync->env->data, record);

	if (r < 0) {
		sync->counters.ledger_errors++;
		return r;
	}
	vport->disk = *record;
	vport->owes = false;
	return 0;
}

int ownership_write(struct sync *sync, struct core_vport *vport, enum vport_role role,
		    uint64_t epoch)
{
	return write_record(sync, vport,
			    &(struct ledger){.vport = vport->id,
					     .epoch = epoch,
					     .move = vport->move.id,
					     .peer = vport->move.peer,
					     .role = role});
}

void ownership_write_later(struct sync *sync, struct core_vport *vport, int64_t delay_ms)
{
	vport->owes = true;
	vport->owes_ms = sync->now + delay_ms;
	vport_wake(sync, vport, vport->owes_ms);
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

static int write_outcome(struct sync *sync, struct core_vport *vport)
{
	if (vport->role == VPORT_ACTIVE)
		return ownership_write(sync, vport, VPORT_ACTIVE, vport->epoch);
	return ownership_write(sync, vport, VPORT_RELEASED, vport->fence);
}

void ownership_tick(struct sync *sync, struct core_vport *vport)
{
	const bool overdue = sync->now >= vport->owes_ms + OWED_MAX_MS;

	if (!vport->owes || vport->role == VPORT_HANDOVER)
		return;
	if (sync->now < vport->owes_ms)
		vport_wake(sync, vport, vport->owes_ms);
	else if (!overdue && others_stand_still(sync, vport))
		vport_wake(sync, vport, sync->now + SEND_MS);
	else if (write_outcome(sync, vport) < 0)
		ownership_write_later(sync, vport, RETRY_MS);
}

int ownership_intend(struct sync *sync, struct core_vport *vport, const struct ledger *intent)
{
	const struct ledger *disk = &vport->disk;

	if (disk->role == intent->role && disk->epoch == intent->epoch &&
	    disk->move == intent->move)
		return 0;
	if (others_stand_still(sync, vport))
		return -EINPROGRESS;
	return write_record(sync, vport, intent);
}

static bool epoch_active(const struct sync *sync, const struct core_vport *vport, uint64_t epoch)
{
	return sync->env->vport_active(sync->env->data, vport->id) &&
	       sync->env->vport_epoch(sync->env->data, vport->id) == epoch;
}

void move_restore(struct sync *sync, struct core_vport *vport)
{
	uint64_t claimed = epoch_next(vport->epoch, 1, sync->config.host);

	vport->move.heard_ms = sync->now;
	if (vport->role == VPORT_OFFERING && epoch_active(sync, vport, vport->epoch)) {
		vport->role = VPORT_ACTIVE;
		move_enter(sync, vport, MOVE_COPYING);
	} else if (vport->role == VPORT_OFFERING) {
		vport->role = VPORT_HANDOVER;
		vport->offer_uncertain = true;
	} else if (vport->role == VPORT_PREPARED && epoch_active(sync, vport, claimed)) {
		vport->role = VPORT_ACTIVE;
		vport->epoch = vport->fence = claimed;
		ownership_write_later(sync, vport, OUTCOME_DELAY_MS);
	} else if (vport->role == VPORT_PREPARED) {
		vport->role = VPORT_NONE;
		vport->epoch = 0;
		vport_move_end(vport);
	}
}

/* ---- Taking and releasing -------------------------------------------------------------------- */

void ownership_rewrite_flows(struct sync *sync, struct core_vport *vport, uint64_t epoch,
			     bool resync)
{
	flows_for_each (entry, &vport->flows) {
		entry->record.epoch = epoch;
		if (resync && !(entry->record.flags & FLOW_GONE))
			entry->record.flags |= FLOW_RESYNC;
		if (flows_rewrite(&vport->flows, entry))
			sync->counters.no_memory++;
	}
}

int ownership_take(struct sync *sync, struct core_vport *vport, uint64_t epoch, bool resync)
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
	return sync->env->vport_activate(sync->env->data, vport->id, epoch, resync);
}

void ownership_publish(struct sync *sync, struct core_vport *vport)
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
	ownership_take(sync, vport, epoch, resync);
	ownership_publish(sync, vport);
}

/* Publishes this host's registry entry for the vport again. A nonzero `successor` is added to it,
 * as the host that has claimed the vport. Without a successor, this is done only if the entry
 * says that the VM runs here. */
void ownership_repeat(struct sync *sync, struct core_vport *vport, uint32_t successor)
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

void ownership_release(struct sync *sync, struct core_vport *vport, uint64_t epoch)
{
	/* Our registry entry stays for a while, so refresh it: the new owner's claim may have
	 * arrived before dfwd reported the pause. */
	if (vport->description)
		vport_mark_held(vport->description, vport->description_nr);
	ownership_repeat(sync, vport, vport->role == VPORT_HANDOVER ? vport->move.peer : 0);
	vport->fence = higher(vport->fence, epoch);
	/* The ledger write can wait if the ledger already records a possible handover, but not if
	 * it still names this host as the owner. */
	if (vport->role == VPORT_HANDOVER ||
	    ownership_write(sync, vport, VPORT_RELEASED, vport->fence) < 0)
		ownership_write_later(sync, vport, OUTCOME_DELAY_MS);
	/* This host may now serve as a replica, and only logged flows are streamed. So log the
	 * flows that were too new to be replicated. */
	if (flows_admit(&vport->flows, sync->now, FLOWS_ADMIT_ALL))
		vport_clear_flows(sync, vport);
	vport->role = VPORT_RELEASED;
	vport->puller = 0;
	vport->nr_peers = 0;
	vport->expires_ms = vport->withdraw_ms = sync->now + RELEASED_MS;
	if (vport->attached)
		sync->env->vport_release(sync->env->data, vport->id);
	vport->attached = false;
	vport_wake(sync, vport, vport->expires_ms);
}
