// SPDX-License-Identifier: GPL-2.0
/* The entry points of one host's state machine: its start, timers and incoming messages.
 *
 * Auxiliary entries are flow table entries that are not connections, such as expectations and DNS
 * names. */
#include <errno.h>

#include "common/base/util.h"

#include "sync/compaction.h"
#include "sync/core.h"

#define CHOOSE_MS 1000 /* least interval between two choices of replica hosts */

static const struct stream_limits usual_limits = {
	.frame_bytes = WIRE_FRAME,
	.window = FRAMES_IN_WAY,
	.peer_tombstones = 1024,
	.pull_tombstones = 8192,
};

/* ---- Vports ---------------------------------------------------------------------------------- */

int sync_restore(struct sync *sync, const struct ledger *ledger)
{
	bool known = (ledger->role >= VPORT_ACTIVE && ledger->role <= VPORT_RELEASED) ||
		     ledger->role == VPORT_PREPARED || ledger->role == VPORT_OFFERING;
	struct core_vport *vport;

	if (sync->started || !known)
		return -EINVAL;
	vport = vport_get(sync, ledger->vport);
	/* A host that was restored from a backup reads its ledger late, and may hold a replica of
	 * the vport by then. Keep that newer role. */
	if (vport->role != VPORT_NONE)
		return 0;
	vport->role = (uint8_t)ledger->role;
	vport->epoch = vport->fence = ledger->epoch;
	vport->move.peer = ledger->peer;
	vport->move.id = ledger->move;
	vport->disk = *ledger;
	move_restore(sync, vport);
	return 0;
}

/* Whether to trust a ledger that names this host as the owner. A full disk may have kept us from
 * recording that the vport left. If the VM has returned since, its vport is not active in the
 * datapath, which reveals that. */
static bool ledger_stands(const struct sync *sync, const struct core_vport *vport)
{
	return vport->attached || !sync->env->vport_stranded(sync->env->data, vport->id);
}

int sync_vport_add(struct sync *sync, struct uuid id, struct slice description, bool strict)
{
	const struct entry *owner = registry_owner(&sync->registry, id);
	struct core_vport *vport;
	int r;

	if (description.nr > ENTRY_VALUE_MAX)
		return -EMSGSIZE;
	vport = vport_get(sync, id);
	core_vport_describe(vport, description);
	sync->shares |= vport->share[0] != '\0';
	if (owner)
		vport->fence = higher(vport->fence, owner->epoch);
	if (vport->role == VPORT_ACTIVE && !ledger_stands(sync, vport)) {
		vport->attached = true;
		move_pull(sync, vport, strict);
		return 0;
	}

	switch (vport->role) {
	case VPORT_ACTIVE:
		sync->members_changed |= sync->shares; /* its share group may have changed */
		wake(sync, sync->now);
		if (vport->move.state == MOVE_CLAIMING)
			return 0;
		if (vport->attached)
			return registry_put(&sync->registry, ENTRY_VPORT, id, vport->epoch,
					    description);
		become_owner(sync, vport, vport->epoch, false);
		return 0;
	case VPORT_HANDOVER:
		vport->attached = true;
		return registry_put(&sync->registry, ENTRY_VPORT, id, vport->epoch, description);
	case VPORT_PREPARED:
	case VPORT_COMPLETE:
	case VPORT_PULLING:
		return sync_move_activate(sync, id);
	default:
		/* The vport blocks traffic until its owner is known and its flows are here. */
		r = sync->env->vport_prepare(sync->env->data, id, description,
					     flows_confirmed(&vport->flows));
		if (r < 0)
			return r;
		vport->attached = true;
		move_pull(sync, vport, strict);
		return 0;
	}
}

void sync_vport_remove(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);
	uint64_t owned_epoch = 0;

	if (!vport)
		return;
	if (vport->role == VPORT_ACTIVE)
		owned_epoch = vport->epoch;
	while (vport->nr_peers)
		peer_drop(sync, vport, &vport->peers[0]);
	if (vport->attached)
		sync->env->vport_release(sync->env->data, id);
	vport_forget(sync, vport);
	if (owned_epoch && !sync->started) {
		registry_put_tombstone(&sync->registry, id, owned_epoch);
		return;
	}
	sync_forget_removal(sync, id, owned_epoch);
	registry_delete(&sync->registry, ENTRY_VPORT, id);
}

void sync_forget_removal(struct sync *sync, struct uuid id, uint64_t epoch)
{
	if (!vport_find(sync, id) && !registry_has_older(&sync->registry, id, epoch))
		sync->env->ledger_drop(sync->env->data, id);
}

enum vport_role sync_vport_role(const struct sync *sync, struct uuid id, uint64_t *epoch)
{
	const struct core_vport *vport = vport_find(sync, id);

	if (epoch)
		*epoch = vport ? vport->epoch : 0;
	return vport ? vport->role : VPORT_NONE;
}

void sync_flow_prefetch(const struct sync *sync, struct uuid id,
			const struct dfw_flow_key *const *keys, size_t nr)
{
	const struct core_vport *vport = vport_find(sync, id);
	uint64_t hashes[SYNC_PREFETCH];

	nr = nr < SYNC_PREFETCH ? nr : SYNC_PREFETCH;
	for (size_t i = 0; vport && i < nr; i++) {
		hashes[i] = flow_key_hash(keys[i]);
		flows_prefetch_far(&vport->flows, hashes[i]);
	}
	for (size_t i = 0; vport && i < nr; i++)
		flows_prefetch_near(&vport->flows, hashes[i]);
}

void sync_clock(struct sync *sync, int64_t now_ms)
{
	advance(sync, now_ms);
}

bool sync_vport_followed(const struct sync *sync, struct uuid id)
{
	const struct core_vport *vport = vport_find(sync, id);

	if (!vport || vport->role != VPORT_ACTIVE)
		return false;
	return vport->nr_peers > 0 || move_is_copying(&vport->move) ||
	       vport->move.state == MOVE_PAUSING;
}

/* Whether to accept flow changes from the datapath. That ends when the vport is offered to a
 * migration's destination, except that its flows are read once more after a restart. */
static bool takes_reports(const struct core_vport *vport)
{
	return vport && (vport->role == VPORT_ACTIVE ||
			 (vport->role == VPORT_HANDOVER && vport->move.state == MOVE_PAUSING));
}

static bool known_as_it_is(const struct flow_entry *old, const struct flow_record *record)
{
	/* An auxiliary entry's lifetime may have been extended without any other change. */
	if (dfw_key_is_auxiliary(&record->key))
		return false;
	return old && !((old->record.flags | record->flags) & FLOW_GONE) &&
	       !((old->record.flags ^ record->flags) & FLOW_RESYNC) &&
	       flow_record_same(&old->record, record, false);
}

static int put_report(struct sync *sync, struct core_vport *vport, const struct flow_record *record)
{
	/* New flows are normally replicated only after a minimum age. Not so in a share group,
	 * where another member may see the next packet, nor for auxiliary entries, on which an
	 * older flow may depend. */
	bool young = replicates_lazily(vport) && record->age_ms < sync->config.min_age_ms &&
		     !dfw_key_is_auxiliary(&record->key);

	return flows_put(&vport->flows, sync->now, record, young);
}

static int flow_report(struct sync *sync, struct core_vport *vport, struct flow_record *record,
		       bool may_defer)
{
	struct flow_entry found;
	const struct flow_entry *old = flows_find(&vport->flows, &record->key, &found);
	int r;

	if (vport->share[0] && !share_report(sync, vport, old, record))
		return 0;
	if (vport->scanning && known_as_it_is(old, record)) {
		flows_mark(&vport->flows, &record->key);
		return 0;
	}

	if (old && (old->record.epoch > vport->epoch || (old->record.epoch == vport->epoch &&
							 old->record.version >= record->version))) {
		sync->counters.stale_flows++;
		return -ESTALE;
	}
	if (may_defer && old && flows_defer(&vport->flows, sync->now, old, record))
		r = 0;
	else
		r = put_report(sync, vport, record);
	vport_wake(sync, vport, sync->now);
	return r;
}

static bool is_half_open_flow(const struct flow_record *record)
{
	return record->flags & FLOW_HALF_OPEN && !dfw_key_is_auxiliary(&record->key);
}

static int update_flow(struct sync *sync, struct uuid id, const struct flow_record *record,
		       bool may_defer)
{
	struct core_vport *vport = vport_find(sync, id);
	struct flow_record mine = *record;

	if (!takes_reports(vport))
		return -ENOENT;
	/* Half-open flows are not replicated here, but this one shows that any confirmed flow with
	 * its key has ended. */
	if (is_half_open_flow(record) && !vport->share[0] && vport->move.state != MOVE_PAUSING)
		return sync_flow_remove(sync, id, &record->key, record->version);
	mine.epoch = vport->epoch;
	mine.flags &= (uint8_t)~FLOW_GONE;
	return flow_report(sync, vport, &mine, may_defer && replicates_lazily(vport));
}

int sync_flow_update(struct sync *sync, struct uuid id, const struct flow_record *record)
{
	return update_flow(sync, id, record, false);
}

int sync_flow_update_lazily(struct sync *sync, struct uuid id, const struct flow_record *record)
{
	return update_flow(sync, id, record, true);
}

uint64_t sync_flow_idle_ms(const struct sync *sync, struct uuid id, const struct dfw_flow_key *key)
{
	const struct core_vport *vport = vport_find(sync, id);
	struct flow_entry entry;

	if (!vport || !flows_find(&vport->flows, key, &entry) || entry.record.flags & FLOW_GONE)
		return UINT64_MAX;
	return flow_record_at(&entry, sync->now).idle_ms;
}

static int flow_end(struct sync *sync, struct uuid id, const struct dfw_flow_key *key,
		    uint64_t incarnation, uint64_t version, uint8_t flags)
{
	struct core_vport *vport = vport_find(sync, id);

	if (!takes_reports(vport))
		return -ENOENT;
	return flow_report(sync, vport,
			   &(struct flow_record){.key = *key,
						 .epoch = vport->epoch,
						 .version = version,
						 .incarnation = incarnation,
						 .flags = flags},
			   false);
}

int sync_flow_remove(struct sync *sync, struct uuid id, const struct dfw_flow_key *key,
		     uint64_t version)
{
	return flow_end(sync, id, key, 0, version, FLOW_GONE);
}

int sync_flow_kill(struct sync *sync, struct uuid id, const struct dfw_flow_key *key,
		   uint64_t incarnation, uint64_t version)
{
	return flow_end(sync, id, key, incarnation, version, FLOW_GONE | FLOW_KILLED);
}

/* Removes the flows that the scan did not find. Tombstones are appended to the log, so the walk
 * stops at the old head. */
static int tombstone_unseen(struct sync *sync, struct core_vport *vport, uint64_t version)
{
	uint64_t head = vport->flows.head;
	int r = 0;

	flows_remove_unmarked_young(&vport->flows);
	flows_for_each (entry, &vport->flows) {
		if (entry->sequence > head || r < 0)
			break;
		/* A scan skips half-open flows. Only a share group keeps them in the log (invariant
		 * F8 in docs/dev/sync-design.md). */
		if (vport->share[0] && is_half_open_flow(&entry->record))
			continue;
		if (!entry->marked && !(entry->record.flags & FLOW_GONE))
			r = sync_flow_remove(sync, vport->id, &entry->record.key, version);
	}
	return r;
}

int sync_scan_begin(struct sync *sync, struct uuid id)
{
	struct core_vport *vport = vport_find(sync, id);

	if (!takes_reports(vport))
		return -ENOENT;
	flows_unmark(&vport->flows);
	vport->scanning = true;
	return 0;
}

int sync_scan_end(struct sync *sync, struct uuid id, uint64_t version)
{
	struct core_vport *vport = vport_find(sync, id);

	if (!takes_reports(vport) || !vport->scanning)
		return -ENOENT;
	vport->scanning = false;
	return tombstone_unseen(sync, vport, version);
}

const char *sync_vport_share(const struct sync *sync, struct uuid id)
{
	const struct core_vport *vport = vport_find(sync, id);

	return vport ? vport->share : "";
}

int sync_flows(const struct sync *sync, struct uuid id, struct sync_flows *flows)
{
	const struct core_vport *vport = vport_find(sync, id);

	if (!vport)
		return -ENOENT;
	*flows = (struct sync_flows){.count = vport->flows.count,
				     .hash = vport->flows.hash,
				     .half_open = vport->flows.half_open,
				     .notes = vport->flows.notes};
	return 0;
}

size_t sync_lag(const struct sync *sync, struct uuid id, struct sync_lag *lag, size_t capacity)
{
	const struct core_vport *vport = vport_find(sync, id);

	for (size_t i = 0; vport && i < vport->nr_peers && i < capacity; i++) {
		const struct peer *peer = &vport->peers[i];

		lag[i] = (struct sync_lag){
			.peer = peer->host,
			.changes = vport->flows.head - peer->acked,
			.ms = peer_lag_ms(sync, vport, peer),
			.safe = peer_is_close(sync, vport, peer) &&
				!(peer->host == vport->move.peer &&
				  rollout_lags_on(sync, peer->host)),
			.shares = peer->shares,
			.status = peer->status,
			.fault = peer_fault(sync, peer),
		};
	}
	return vport ? vport->nr_peers : 0;
}

#define VOID_FENCE_MS 10000 /* ample time for the entry of a live host to arrive */

/* Whether a vport that this host no longer owns can be forgotten. Its highest epoch is kept to
 * fence off earlier owners, until the registry is sure to have it. */
static bool vport_expired(struct sync *sync, struct core_vport *vport)
{
	const struct entry *owner = registry_owner(&sync->registry, vport->id);
	bool is_void;

	if (vport->role != VPORT_NONE && vport->role != VPORT_RELEASED)
		return false;
	is_void = vport_fence_is_void(sync, vport);
	if (is_void)
		vport->expires_ms = sooner_of(vport->expires_ms, sync->now + VOID_FENCE_MS);
	if (sync->now < vport->expires_ms)
		vport_wake(sync, vport, vport->expires_ms);
	else if (vport->owes) /* the ledger must be written first */
		return false;
	else if (owner && owner->epoch < vport->fence && !is_void)
		vport->expires_ms = sync->now + RELEASED_MS;
	else
		return true;
	return false;
}

/* Deletes our registry entry for a vport that we have handed over. */
static void withdraw(struct sync *sync, struct core_vport *vport)
{
	vport->withdraw_ms = 0;
	registry_delete(&sync->registry, ENTRY_VPORT, vport->id);
}

static void vport_tick(struct sync *sync, struct core_vport *vport)
{
	if (vport->withdraw_ms && sync->now >= vport->withdraw_ms)
		withdraw(sync, vport);
	else if (vport->withdraw_ms)
		vport_wake(sync, vport, vport->withdraw_ms);
	if (vport_expired(sync, vport)) {
		sync->env->ledger_drop(sync->env->data, vport->id);
		vport_forget(sync, vport);
		return;
	}
	replication_tick(sync, vport);
	move_tick(sync, vport);
	if (vport->attached && sync->env->vport_ticked)
		sync->env->vport_ticked(sync->env->data, vport->id);
}

static void vports_tick(struct sync *sync)
{
	sync->ticks++;
	for (struct core_vport *vport; (vport = vport_take_due(sync));)
		vport_tick(sync, vport);
	if (sync->nr_vports)
		wake(sync, sync->timers[0]->next_ms);
	if (sync->members_changed && sync->now >= sync->choose_ms) {
		sync->members_changed = false;
		sync->choose_ms = sync->now + CHOOSE_MS;
		replication_choose(sync);
	}
	if (sync->members_changed)
		wake(sync, sync->choose_ms);
}

/* ---- Members and registry -------------------------------------------------------------------- */

static void member_changed(void *data, const struct member *member)
{
	struct sync *sync = data;

	registry_know(&sync->registry, member->host);
	if (member->state >= MEMBER_DEAD)
		registry_outdate(hostmap_find(&sync->registry.origins, member->host));
	sync->members_changed = sync->unsaved = true;
	log_pull_on_host(sync, member->host);
	wake(sync, sync->now);
	if (sync->env->member_changed) {
		struct member_record record = member_to_record(member);

		sync->env->member_changed(sync->env->data, &record);
	}
}

static void note_site(struct sync *sync, const struct entry *entry)
{
	struct host_info info;

	if (host_info_decode(entry_value(entry), &info) < 0 ||
	    streq(info.site, entry->origin->site))
		return;
	strcpy(entry->origin->site, info.site);
	sync->members_changed = true;
	wake(sync, sync->now);
}

static void entry_changed(void *data, const struct entry *entry)
{
	struct sync *sync = data;
	struct core_vport *vport;

	if (entry->kind == ENTRY_VPORT && sync->env->vport_changed)
		sync->env->vport_changed(sync->env->data, entry->id);
	if (entry->origin->host == sync->config.host)
		return;
	switch (entry->kind) {
	case ENTRY_VPORT:
		vport = vport_find(sync, entry->id);
		if (vport && !entry->deleted)
			move_higher_epoch(sync, vport, entry->epoch, entry->origin->host);
		/* The new owner has removed the vport. */
		else if (vport && vport->withdraw_ms && entry->epoch >= vport->fence)
			withdraw(sync, vport);
		else if (vport)
			vport_wake(sync, vport, sync->now);
		/* The vport may have joined or left a share group. */
		if (sync->shares) {
			sync->members_changed = true;
			wake(sync, sync->now);
		}
		break;
	case ENTRY_HOST:
		note_site(sync, entry);
		log_pull_on_host(sync, entry->origin->host);
		rollout_on_host(sync);
		if (sync->env->host_changed)
			sync->env->host_changed(sync->env->data);
		break;
	}
}

/* ---- Messages -------------------------------------------------------------------------------- */

/* Reports are not signed, so only a host's own counts. */
static int on_progress_report(struct sync *sync, uint32_t from,
			      const struct progress_report *report)
{
	int r;

	if (report->host != from)
		return -EBADMSG;
	r = host_report_take(sync, report);
	if (r <= 0)
		return r;
	log_pull_on_host(sync, from);
	rollout_on_host(sync);
	return 0;
}

/* The messages with a fixed list of fields, and their handlers. H(ENUMERATOR, struct, call) */
#define HANDLERS(H)                                                                                \
	H(PING, ping, members_on_ping(&sync->members, from, &message))                             \
	H(ACK, ack, members_on_ack(&sync->members, sync->now, from, &message))                     \
	H(NACK, nack, members_on_nack(&sync->members, &message))                                   \
	H(PING_REQUEST, ping_request,                                                              \
	  members_on_ping_request(&sync->members, sync->now, from, &message))                      \
	H(MEMBER, member_record, r = members_on_record(&sync->members, sync->now, from, &message)) \
	H(COMPARE, compare, antientropy_on_compare(sync, from, &message))                          \
	H(PROGRESS, progress_report, r = on_progress_report(sync, from, &message))                 \
	H(FLOWS_ACK, flows_ack, replication_on_ack(sync, from, &message))                          \
	H(FLOWS_DROP, flows_drop, replication_on_drop(sync, from, &message))                       \
	H(MOVE_PREPARE, move_prepare, move_on_prepare(sync, from, &message))                       \
	H(MOVE_ANSWER, move_answer, move_on_answer(sync, from, &message))                          \
	H(MOVE_FINAL, move_final, move_on_final(sync, from, &message))                             \
	H(MOVE_CLAIMED, move_claimed, move_on_claimed(sync, from, &message))                       \
	H(MOVE_ABORT, move_abort, move_on_abort(sync, from, &message))                             \
	H(MOVE_PULL, move_pull, move_on_pull(sync, from, &message))                                \
	H(OBJECT_GET, object_get, objects_on_object_get(sync, from, &message))                     \
	H(OBJECT, object, objects_on_object(sync, from, &message))

#define HANDLER_FUNCTION(symbol, name, call)                                             \
	static int handle_##name(struct sync *sync, uint32_t from, struct reader reader) \
	{                                                                                \
		struct name message;                                                     \
		int r = get_##name(reader, &message);                                    \
                                                                                         \
		(void)from;                                                              \
		if (r == 0)                                                              \
			call;                                                            \
		return r;                                                                \
	}
HANDLERS(HANDLER_FUNCTION)

/* A refused entry is not an error. It may come again from another host or after its certificate. */
static int on_entries(struct sync *sync, struct reader reader)
{
	int r = registry_on_entries(&sync->registry, reader);

	sync->unsaved = true;
	if (r == -EKEYREJECTED)
		sync->counters.forged_entries++;
	if (r == -ENOKEY)
		sync->counters.unknown_origins++;
	if (r == -EKEYREJECTED || r == -ENOKEY)
		return 0;
	return r;
}

static int on_flows(struct sync *sync, uint32_t from, struct reader reader)
{
	struct core_vport *applied = NULL;
	struct reader ahead = reader;
	struct flows_head head;
	int r;

	get_flows_head(&ahead, &head);
	if (!ahead.bad)
		move_on_flows(sync, from, &head);
	r = replication_on_flows(sync, from, reader, &applied);
	if (applied)
		move_progress(sync, applied);
	return r;
}

static int handle_host_message(struct sync *sync, uint32_t from, uint16_t type,
			       struct reader reader)
{
	switch (type) {
#define HANDLER_CASE(symbol, name, call) \
	case MESSAGE_##symbol:           \
		return handle_##name(sync, from, reader);
		HANDLERS(HANDLER_CASE)
#undef HANDLER_CASE
	case MESSAGE_DIGEST:
		return antientropy_on_digest(sync, from, reader);
	case MESSAGE_ENTRIES:
		return on_entries(sync, reader);
	case MESSAGE_FLOWS:
		return on_flows(sync, from, reader);
	default:
		sync->counters.unknown++;
		return 0;
	}
}

void sync_on_message(struct sync *sync, int64_t wall, uint32_t from, const void *bytes, size_t nr)
{
	struct reader reader, value;
	uint16_t type;
	int r;

	advance(sync, wall);
	r = packet_open(&reader, bytes, nr);
	while (r == 0 && tlv_next(&reader, &type, &value)) {
		r = handle_host_message(sync, from, type, value);
		if (r == -ENOMEM)
			sync->counters.no_memory++;
		/* A table is full. Read on, since the next TLVs may be about known hosts. */
		if (r == -ENOSPC)
			sync->counters.crowded++;
		if (r == -ENOSPC)
			r = 0;
	}
	registry_apply_floors(&sync->registry);
	if (r == -EPROTO)
		sync->counters.too_new++;
	else if (r == -EBADMSG || reader.bad)
		sync->counters.malformed++;
	if (sync->gossip.nr)
		wake(sync, members_gossip_ms(&sync->members));
}

void sync_tick(struct sync *sync, int64_t wall)
{
	advance(sync, wall);
	sync->ticked = wall;
	sync->next = members_tick(&sync->members, sync->now);
	if (sync->started && !sync->members.leaving)
		antientropy_tick(sync);
	vports_tick(sync);
	log_pull_tick(sync);
	sync_log_tick(sync);
	if (sync_log_may_record(sync))
		log_compaction_tick(sync);
	rollout_tick(sync);
	log_pull_announce(sync);
	if (sync->gossip.nr)
		wake(sync, members_gossip_ms(&sync->members));
}

int64_t sync_next(const struct sync *sync)
{
	/* Never return a time at or before the last tick. Received messages and flow reports
	 * advance the clock too, but the work that becomes due is left to the next tick. */
	return higher_ms(sync->wall + sync->next - sync->now, sync->ticked + 1);
}

/* ---- Setup and teardown ---------------------------------------------------------------------- */

/* Whether all mandatory callbacks are set. A message or a saved registry entry can trigger any of
 * them, whatever the host is used for. */
static bool env_is_complete(const struct sync_env *env)
{
	const bool network = env->send && env->send_seed && env->bulk;
	const bool ledger = env->ledger_write && env->ledger_drop;
	const bool moves = env->vport_prepare && env->vport_pause && env->vport_activate &&
			   env->vport_release && env->move_event;
	const bool vport_state = env->vport_flows && env->vport_missed_packets &&
				 env->vport_stranded && env->vport_epoch && env->vport_active &&
				 env->vport_gone && env->vport_seen && env->vport_expected &&
				 env->vport_unwatched;
	const bool flows = env->flow_apply && env->flow_share && env->flows_held;
	const bool policy =
		env->object_get && env->object_put && env->policy_prepare && env->policy_flip;
	const bool log = env->real_time_ms && env->log_sign && env->log_verify && env->log_save &&
			 env->log_fetch;

	return env->random && network && ledger && moves && vport_state && flows && policy && log;
}

/* Returns NULL for an invalid configuration, or if a required callback is missing. */
struct sync *sync_new(const struct sync_config *config, const struct sync_env *env, int64_t now)
{
	struct sync *sync;

	if (!config->host || config->host >> EPOCH_HOST_BITS || !config->incarnation ||
	    config->incarnation > INT32_MAX || config->replicas > 2)
		return NULL;
	if (!env_is_complete(env))
		return NULL;
	sync = must_have(calloc(1, sizeof(*sync)));
	sync->config = *config;
	if (!config->limits)
		sync->config.limits = &usual_limits;
	sync->env = env;
	sync->now = sync->wall = sync->ticked = now;
	gossip_init(&sync->gossip, env);
	registry_init(&sync->registry, &sync->gossip, config->host,
		      (uint64_t)config->incarnation << 32 | config->base_version);
	if (config->restored)
		registry_withhold(&sync->registry);
	members_init(&sync->members, &sync->gossip, config->host, config->incarnation,
		     config->address, config->seeds, config->nr_seeds, now);
	sync->registry.changed = entry_changed;
	sync->registry.data = sync;
	sync->members.changed = member_changed;
	sync->members.contact = antientropy_contact;
	sync->members.data = sync;
	strncpy(sync->info.name, config->name, sizeof(sync->info.name) - 1);
	sync->members.self.report = sync->info;
	log_pull_init(sync);
	rollout_init(sync);
	antientropy_init(sync);
	return sync;
}

void sync_free(struct sync *sync)
{
	if (!sync)
		return;
	while (sync->nr_vports)
		vport_forget(sync, sync->vports[sync->nr_vports - 1]);
	free(sync->vports);
	free(sync->timers);
	objects_free(&sync->policy);
	log_pull_free(sync);
	sync_log_free(sync);
	members_free(&sync->members);
	registry_free(&sync->registry);
	free(sync);
}

void sync_start(struct sync *sync)
{
	log_pull_update_head(sync);
	host_info_publish(sync, false);
	registry_start(&sync->registry);
	sync->started = true;
	for (size_t i = 0; i < sync->nr_vports; i++)
		if (sync->vports[i]->role == VPORT_HANDOVER)
			move_resume(sync, sync->vports[i]);
	wake(sync, sync->now);
}

void sync_reclaim_entries(struct sync *sync)
{
	registry_reclaim(&sync->registry);
	sync->started = false;
}

int sync_certificate(struct sync *sync, struct slice certificate)
{
	int r = registry_put(&sync->registry, ENTRY_CERTIFICATE, (struct uuid){0}, 0, certificate);

	/* Sign all entries again with the new key. */
	if (r == 0 && sync->started)
		registry_rebase(&sync->registry);
	return r;
}

void sync_leave(struct sync *sync)
{
	if (sync->registry.withheld)
		registry_reclaim(&sync->registry);
	registry_retire(&sync->registry);
	members_leave(&sync->members);
	wake(sync, sync->now);
}

uint32_t sync_previous_incarnation(const struct sync *sync)
{
	uint64_t known = higher(sync->members.self.incarnation, sync->registry.last_version) >> 32;

	return known > sync->config.incarnation || sync->registry.overtaken ? (uint32_t)known : 0;
}

const struct sync_counters *sync_counters(const struct sync *sync)
{
	return &sync->counters;
}
