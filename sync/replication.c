// SPDX-License-Identifier: GPL-2.0
/* Streams each vport's flow changes to its replica hosts, with acknowledgements.
 *
 * The vport's owner keeps a log with each flow's last change, and sends it to each peer in frames.
 * A new stream resends the whole log. The peers are the replica hosts, the destination of a move (a
 * migration), and the hosts of the vport's share group, whose members share their flows. A host on
 * which a VM arrives unannounced pulls the flows from the owner or a replica host. See
 * docs/dev/sync-design.md.
 *
 * A tombstone is the log's record of a deleted flow. */
#include <errno.h>
#include <stdlib.h>

#include "sync/core.h"
#include "sync/hash.h"

#define COALESCE_MS	20   /* changes wait this long to be batched */
#define TIMEOUT_MS	300  /* initial retransmission timeout, doubled at each retry */
#define TIMEOUT_MAX_MS	5000 /* longest retransmission timeout */
#define HEARTBEAT_MS	10000
#define NO_SPACE_MS	10000 /* until a peer without space is asked again */
#define STALLED_MS	30000 /* a copy without an acknowledgement for this long is a fault */
#define MANY_ATTEMPTS	5     /* so is one that has begun this often */
#define SAFE_LAG_MS	50
#define REPLICA_KEPT_MS 120000 /* how long a copy is kept without frames */
#define REPLICA_LOOK_MS 30000
#define RENEW_MS	1000
#define READ_AHEAD	16 /* records of a frame whose flows are prefetched together */

/* ---- Writing: the owner, or a replica host that answers a pull ------------------------------- */

struct peer *peer_find(struct core_vport *vport, uint32_t host)
{
	for (size_t i = 0; i < vport->nr_peers; i++)
		if (vport->peers[i].host == host)
			return &vport->peers[i];
	return NULL;
}

static uint32_t start_of(const struct sync *sync, uint32_t host)
{
	const struct member *member = members_find(&sync->members, host);

	return member ? (uint32_t)(member->incarnation >> 32) : 0;
}

void peer_restart(struct sync *sync, struct core_vport *vport, struct peer *peer)
{
	peer->start = start_of(sync, peer->host);
	peer->stream = ++sync->last_stream;
	peer->first_head = vport->flows.head;
	peer->caught_up = NO_SEQUENCE;
	peer->attempts++;
	peer->sent = peer->acked = 0;
	peer->nr_in_way = 0;
	peer->credit = sync->config.limits->window;
	peer->status = FLOWS_OK;
	peer->answered = false;
	peer->timeout_ms = TIMEOUT_MS;
	peer->progress_ms = sync->now;
	peer->idle_ms = sync->now; /* send even an empty log, so that the peer catches up */
	sync->counters.resyncs++;
	if (peer->shares)
		share_resend_tombstones(sync, vport);
	vport_wake(sync, vport, sync->now);
}

/* Makes the peer a move's destination. It may have lost or refused its copy, and the move must not
 * wait for the next heartbeat or retry to find that out. */
static void pin(struct sync *sync, struct core_vport *vport, struct peer *peer)
{
	peer->pinned = true;
	peer->idle_ms = sync->now;
	if (peer->status == FLOWS_NO_SPACE)
		peer_restart(sync, vport, peer);
	vport_wake(sync, vport, sync->now);
}

struct peer *peer_add(struct sync *sync, struct core_vport *vport, uint32_t host, bool pinned)
{
	struct peer *peer = peer_find(vport, host);

	if (!peer) {
		if (vport->nr_peers == PEERS_MAX)
			return NULL;
		peer = &vport->peers[vport->nr_peers++];
		*peer = (struct peer){.host = host};
		peer_restart(sync, vport, peer);
	}
	if (pinned && !peer->pinned)
		pin(sync, vport, peer);
	return peer;
}

void peer_keep_only(struct sync *sync, struct core_vport *vport, uint32_t host)
{
	const struct peer *peer = peer_find(vport, host);

	vport->nr_peers = 0;
	if (peer)
		vport->peers[vport->nr_peers++] = *peer;
	pin(sync, vport, peer_add(sync, vport, host, false));
}

void peer_drop(struct sync *sync, struct core_vport *vport, struct peer *peer)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	put_flows_drop(&packet, &(struct flows_drop){.vport = vport->id, .epoch = vport->epoch});
	sync->env->send(sync->env->data, peer->host, bytes, writer_used(&packet));
	*peer = vport->peers[--vport->nr_peers];
	vport_wake(sync, vport, sync->now);
}

bool peer_is_close(const struct sync *sync, const struct core_vport *vport, const struct peer *peer)
{
	/* A stream that was never acknowledged says nothing about the peer, even when the log is
	 * empty. */
	return peer->status == FLOWS_OK && peer->answered &&
	       peer_lag_ms(sync, vport, peer) <= SAFE_LAG_MS;
}

int64_t peer_lag_ms(const struct sync *sync, const struct core_vport *vport,
		    const struct peer *peer)
{
	const struct flow_entry *oldest =
		flows_after(&vport->flows, peer->acked, &(struct flow_entry){0});

	return oldest ? sync->now - oldest->logged_ms : 0;
}

enum copy_fault peer_fault(const struct sync *sync, const struct peer *peer)
{
	if (peer->status == FLOWS_NO_SPACE)
		return COPY_NO_SPACE;
	if (peer->attempts >= MANY_ATTEMPTS)
		return COPY_RESTARTS;
	if (peer->awaited_ms && sync->now - peer->awaited_ms >= STALLED_MS)
		return COPY_STALLS;
	return COPY_PROCEEDS;
}

/* Writes as many unsent changes as fit one frame. *to is the last sequence that it covers. */
static void put_frame(const struct sync *sync, const struct core_vport *vport,
		      const struct peer *peer, struct writer *packet, uint64_t *to)
{
	const struct flow_table *flows = &vport->flows;
	struct flow_entry *entry = flows_after(flows, peer->sent, &(struct flow_entry){0});
	uint8_t *begin = tlv_begin(packet, MESSAGE_FLOWS), *head_at = packet->at, *end;
	struct flows_head head = {
		.vport = vport->id,
		.epoch = vport->epoch,
		.incarnation = sync->config.incarnation,
		.stream = peer->stream,
		.from = peer->sent,
		.to = peer->sent,
		.head = flows->head,
	};

	put_flows_head(packet, &head);
	for (; entry; entry = flows_next(flows, entry)) {
		struct flow_record record = flow_record_at(entry, sync->now);

		if (!put_flow_record(packet, &record, entry->sequence))
			break;
		head.to = entry->sequence;
	}
	if (!entry)
		head.to = head.head;

	end = packet->at;
	packet->at = head_at;
	put_flows_head(packet, &head);
	packet->at = end;
	tlv_end(packet, begin);
	*to = head.to;
}

static bool send_flow_frame(struct sync *sync, struct core_vport *vport, struct peer *peer)
{
	uint8_t bytes[WIRE_FRAME];
	struct writer packet;
	uint64_t to;

	packet_begin(&packet, bytes, sync->config.limits->frame_bytes);
	put_frame(sync, vport, peer, &packet, &to);
	if (!peer->awaited_ms)
		peer->awaited_ms = sync->now;
	if (sync->env->bulk(sync->env->data, peer->host, bytes, writer_used(&packet)))
		return false;
	if (!peer->nr_in_way)
		peer->progress_ms = sync->now;
	peer->in_way[peer->nr_in_way++] = to;
	peer->sent = to;
	if (to == vport->flows.head && peer->caught_up == NO_SEQUENCE)
		peer->caught_up = to;
	peer->idle_ms = sync->now + HEARTBEAT_MS;
	return true;
}

/* The replica host of a vport without flows needs no heartbeats (invariant F9 in
 * docs/dev/sync-design.md). */
static bool peer_rests(const struct core_vport *vport, const struct peer *peer)
{
	return !vport->flows.count && peer->acked == vport->flows.head && peer->answered &&
	       peer->status == FLOWS_OK && !peer->pinned && !peer->shares &&
	       vport->move.state == MOVE_IDLE;
}

/* Whether tombstones that the peer needs are gone, so that it must get the whole set again
 * (invariant F4 in docs/dev/sync-design.md). It needs none from before its stream began: the stream
 * does not name those flows, so the peer removes them when it has caught up. */
static bool peer_misses_tombstones(const struct core_vport *vport, const struct peer *peer)
{
	return higher(peer->sent, peer->first_head) < vport->flows.floor;
}

static void peer_tick(struct sync *sync, struct core_vport *vport, struct peer *peer)
{
	const struct flow_table *flows = &vport->flows;
	int64_t due = sync->now;

	if (peer_rests(vport, peer))
		return;
	if (peer->status == FLOWS_NO_SPACE) {
		if (sync->now >= peer->progress_ms + NO_SPACE_MS)
			peer_restart(sync, vport, peer);
		vport_wake(sync, vport, peer->progress_ms + NO_SPACE_MS);
		return;
	}
	if (peer->nr_in_way && sync->now >= peer->progress_ms + peer->timeout_ms) {
		peer->sent = peer->acked;
		peer->nr_in_way = 0;
		peer->timeout_ms = sooner_of(2 * peer->timeout_ms, TIMEOUT_MAX_MS);
		peer->idle_ms = sync->now;
	}
	if (peer_misses_tombstones(vport, peer))
		peer_restart(sync, vport, peer);

	/* A change waits briefly to be batched with others. A move does not wait. Nor does a share
	 * group, since the next packet may already be at another member. */
	if (peer->sent < flows->head && !peer->pinned && !peer->shares && peer->sent) {
		const struct flow_entry *first =
			flows_after(flows, peer->sent, &(struct flow_entry){0});

		if (first)
			due = first->logged_ms + COALESCE_MS;
	}
	if (due > sync->now && sync->now < peer->idle_ms) {
		vport_wake(sync, vport, due);
	} else {
		while ((peer->sent < flows->head || sync->now >= peer->idle_ms) &&
		       peer->nr_in_way < peer->credit &&
		       peer->nr_in_way < sync->config.limits->window)
			if (!send_flow_frame(sync, vport, peer)) {
				vport_wake(sync, vport, sync->now + COALESCE_MS);
				break;
			}
	}
	if (peer->nr_in_way)
		vport_wake(sync, vport, peer->progress_ms + peer->timeout_ms);
	vport_wake(sync, vport, peer->idle_ms > sync->now ? peer->idle_ms : sync->now + TIMEOUT_MS);
}

static void trim_tombstones(const struct sync *sync, struct core_vport *vport)
{
	struct flow_table *flows = &vport->flows;
	uint64_t least = flows->head;

	for (size_t i = 0; i < vport->nr_peers; i++)
		if (vport->peers[i].acked < least)
			least = vport->peers[i].acked;
	flows_trim(flows, least);
	/* A peer that lacks more tombstones than there are flows gets a new stream instead. The
	 * newer tombstones stay, or it would make the other peers start over, too. */
	flows_trim_oldest(flows, flows->count + sync->config.limits->peer_tombstones);
}

/* A host that fetches a vport's flows keeps tombstones, since it may yet ask a replica host that
 * has missed a deletion. That can last indefinitely, so the tombstones are bounded. The oldest are
 * dropped, and the table remembers the highest dropped (epoch, version), which shows which of a
 * replica host's flows may have been deleted. */
static void trim_reader(struct sync *sync, struct core_vport *vport)
{
	struct flow_table *flows = &vport->flows;
	const uint64_t most = flows->count + sync->config.limits->pull_tombstones;
	uint64_t dead = flows->dead;

	if (vport->nr_peers)
		return;
	if (vport->role != VPORT_PULLING) {
		trim_tombstones(sync, vport);
	} else if (dead > most) {
		flows_trim_oldest(flows, most / 2);
		sync->counters.tombstones_dropped += dead - flows->dead;
	}
}

/* Shrinking copies all flows, which must not delay a move. */
static void shrink_tables(struct sync *sync, struct core_vport *vport)
{
	if (vport->move.state != MOVE_IDLE)
		return;
	vport_wake(sync, vport, flows_shrink(&vport->flows, sync->now));
	vport_wake(sync, vport, flows_shrink(&vport->tombstones, sync->now));
}

void replication_on_ack(struct sync *sync, uint32_t from, const struct flows_ack *ack)
{
	struct core_vport *vport = vport_find(sync, ack->vport);
	struct peer *peer = vport ? peer_find(vport, from) : NULL;
	uint32_t left = 0;

	if (!peer || ack->epoch != vport->epoch || ack->incarnation != sync->config.incarnation ||
	    ack->stream != peer->stream || ack->position > vport->flows.head)
		return;
	peer->status = ack->status;
	peer->credit = ack->credit;
	switch (ack->status) {
	case FLOWS_OK:
		break;
	case FLOWS_GAP:
		peer->status = FLOWS_OK;
		if (!ack->position || ack->position < peer->acked) {
			peer_restart(sync, vport, peer);
		} else if (ack->position != peer->gap || sync->now >= peer->gap_ms + TIMEOUT_MS) {
			/* Each frame after a lost one reports the gap. React to the first only. */
			peer->gap = ack->position;
			peer->gap_ms = sync->now;
			peer->sent = peer->acked = ack->position;
			peer->nr_in_way = 0;
			peer->idle_ms = sync->now;
		}
		vport_wake(sync, vport, sync->now);
		return;
	case FLOWS_FENCED:
		/* Only the registry can name another owner, so bring it up to date. */
		antientropy_contact(sync, from, NULL);
		vport_wake(sync, vport, sync->now + TIMEOUT_MS);
		return;
	default:
		peer->nr_in_way = 0;
		peer->progress_ms = sync->now;
		vport_wake(sync, vport, sync->now);
		return;
	}
	peer->answered = true;
	peer->acked = higher(peer->acked, ack->position);
	/* After a timeout, a late acknowledgement may cover more than was sent again. */
	peer->sent = higher(peer->sent, peer->acked);
	if (peer->acked >= peer->caught_up)
		peer->attempts = 0;
	peer->awaited_ms = 0;
	peer->progress_ms = sync->now;
	peer->timeout_ms = TIMEOUT_MS;
	for (uint32_t i = 0; i < peer->nr_in_way; i++)
		if (peer->in_way[i] > ack->position)
			peer->in_way[left++] = peer->in_way[i];
	peer->nr_in_way = left;
	trim_tombstones(sync, vport);
	vport_wake(sync, vport, sync->now);
}

void sync_bulk_ready(struct sync *sync, int64_t now_ms, uint32_t host)
{
	advance(sync, now_ms);
	for (size_t i = 0; i < sync->nr_vports; i++) {
		const struct peer *peer = peer_find(sync->vports[i], host);

		if (peer && peer->sent < sync->vports[i]->flows.head)
			vport_wake(sync, sync->vports[i], sync->now);
	}
}

/* ---- Choosing replica hosts ------------------------------------------------------------------ */

struct rank {
	uint64_t weight;
	uint32_t host;
};

static void rank_insert(struct rank *ranks, uint32_t capacity, uint32_t *nr, struct rank rank)
{
	uint32_t at = *nr;

	while (at && ranks[at - 1].weight < rank.weight)
		at--;
	if (at == capacity)
		return;
	if (*nr < capacity)
		(*nr)++;
	memmove(ranks + at + 1, ranks + at, (*nr - at - 1) * sizeof(*ranks));
	ranks[at] = rank;
}

/* The hosts of the owner's site outweigh all others. */
static uint64_t weight_of(const struct sync *sync, struct uuid vport, uint32_t owner, uint32_t host)
{
	const uint64_t weight = sync_hash_mix(sync_hash_bytes(&vport, sizeof(vport), 2) ^ host);
	const char *site = sync_site(sync, owner);

	if (site[0] && strcmp(site, sync_site(sync, host)) == 0)
		return weight >> 1 | UINT64_C(1) << 63;
	return weight >> 1;
}

/* Highest random weight (Thaler, Ravishankar 1998): when a host dies, only the vports that had it
 * as a replica host choose another. */
uint32_t rendezvous(const struct sync *sync, struct uuid vport, uint32_t owner, uint32_t *hosts,
		    uint32_t capacity)
{
	const struct hostmap *map = &sync->members.map;
	struct rank ranks[PULL_CANDIDATES];
	uint32_t nr = 0;

	if (capacity > PULL_CANDIDATES)
		capacity = PULL_CANDIDATES;
	for (size_t i = 0; capacity && i < map->nr; i++) {
		const struct member *member = map->values[i];
		const uint32_t host = member->host;

		if (host != owner && member->state < MEMBER_DEAD)
			rank_insert(ranks, capacity, &nr,
				    (struct rank){weight_of(sync, vport, owner, host), host});
	}
	for (uint32_t i = 0; i < nr; i++)
		hosts[i] = ranks[i].host;
	return nr;
}

static void choose_peers(struct sync *sync, struct core_vport *vport,
			 const struct share_member_list *members)
{
	uint32_t replica_hosts[PULL_CANDIDATES], sharers[SHARE_MEMBERS - 1];
	uint32_t nr_replica_hosts = rendezvous(sync, vport->id, sync->config.host, replica_hosts,
					       sync->config.replicas);
	uint32_t nr_sharers = share_hosts(sync, vport, members, sharers);

	for (size_t i = vport->nr_peers; i-- > 0;) {
		struct peer *peer = &vport->peers[i];

		peer->shares &= has_host(sharers, nr_sharers, peer->host);
		if (!peer->pinned && !peer->shares && peer->host != vport->puller &&
		    !has_host(replica_hosts, nr_replica_hosts, peer->host))
			peer_drop(sync, vport, peer);
		else if (!peer->pinned && peer->start != start_of(sync, peer->host))
			peer_restart(sync, vport, peer);
	}
	for (uint32_t i = 0; i < nr_replica_hosts; i++)
		peer_add(sync, vport, replica_hosts[i], false);
	for (uint32_t i = 0; i < nr_sharers; i++) {
		struct peer *peer = peer_add(sync, vport, sharers[i], false);

		if (!peer || peer->shares)
			continue;
		peer->shares = true;
		share_resend_tombstones(sync, vport);
		vport_wake(sync, vport, sync->now);
	}
}

static bool has_replicas(const struct core_vport *vport)
{
	return vport->role == VPORT_ACTIVE && vport->move.state != MOVE_CLAIMING;
}

void replication_choose(struct sync *sync)
{
	const struct share_member_list members = share_members(sync);

	for (size_t i = 0; i < sync->nr_vports; i++)
		if (has_replicas(sync->vports[i]))
			choose_peers(sync, sync->vports[i], &members);
	free(members.items);
	share_feed(sync);
}

/* ---- Reading: a replica host, or the destination of a move ----------------------------------- */

static bool in_datapath(const struct core_vport *vport)
{
	return vport->role == VPORT_PREPARED || vport->role == VPORT_COMPLETE ||
	       vport->role == VPORT_PULLING;
}

void vport_feed(struct sync *sync, struct core_vport *vport)
{
	flows_for_each (entry, &vport->flows) {
		/* A confirmed flow lasts until its owner reports its end, but half-open flows age
		 * on this host. */
		const struct flow_record record = entry->record.flags & FLOW_HALF_OPEN
							  ? flow_record_at(entry, sync->now)
							  : entry->record;

		if (!(record.flags & FLOW_GONE))
			sync->env->flow_apply(sync->env->data, vport->id, &record);
	}
}

static void apply_gone(struct sync *sync, const struct core_vport *vport,
		       const struct flow_entry *entry)
{
	struct flow_record gone = entry->record;

	gone.flags = FLOW_GONE | (gone.flags & FLOW_HALF_OPEN);
	if (in_datapath(vport))
		sync->env->flow_apply(sync->env->data, vport->id, &gone);
}

/* Prepares a record that replaces a live flow. The datapath applies a record to either its
 * confirmed or its half-open table, so a flow that changes tables is first removed from the old
 * one. A tombstone gets the state of the flow that it ends, since a VM that already runs here may
 * have begun another with the same key. */
static void supersede(struct sync *sync, const struct core_vport *vport,
		      const struct flow_entry *entry, struct flow_record *record)
{
	if (record->flags & FLOW_GONE) {
		record->flags |= entry->record.flags & FLOW_HALF_OPEN;
		record->state = entry->record.state;
	} else if ((entry->record.flags ^ record->flags) & FLOW_HALF_OPEN) {
		apply_gone(sync, vport, entry);
	}
}

/* The stream has caught up, so the flows that it did not name were deleted (invariant F2 in
 * docs/dev/sync-design.md). A pulling host keeps its tombstones, since it may yet ask a replica
 * host that has missed them. */
static void sweep_flows(struct sync *sync, struct core_vport *vport)
{
	flows_for_each (entry, &vport->flows) {
		bool gone = entry->record.flags & FLOW_GONE;

		if (entry->marked || (gone && vport->role == VPORT_PULLING))
			continue;
		if (!gone)
			apply_gone(sync, vport, entry);
		flows_remove(&vport->flows, &entry->record.key);
	}
}

static bool is_older(const struct flow_record *a, const struct flow_record *b)
{
	return a->epoch != b->epoch ? a->epoch < b->epoch : a->version < b->version;
}

/* Applies one received change, which normally replaces the local record. The exception is a replica
 * host that answers a pull: its records are ignored if the owner has sent newer ones. Returns 0,
 * -ENOMEM or -EBADMSG. */
static int apply_flow_record(struct sync *sync, struct core_vport *vport, struct core_vport *mate,
			     const struct flow_record *record)
{
	struct flow_entry found;
	const struct flow_entry *entry = flows_find(&vport->flows, &record->key, &found);
	struct flow_record applied = *record;
	int r;

	if (record->epoch > vport->epoch)
		return -EBADMSG;
	/* A new stream repeats known records. */
	if (entry && entry->record.flags == record->flags &&
	    flow_record_same(&entry->record, record, true)) {
		flows_mark(&vport->flows, &record->key);
		if (mate)
			share_take(sync, mate, record);
		return 0;
	}
	if (entry && vport->reading.source != epoch_host(vport->epoch) &&
	    is_older(record, &entry->record)) {
		flows_mark(&vport->flows, &record->key);
		vport->reading.kept++;
		return 0;
	}
	/* A replica host's record may also be older than a tombstone that was dropped. */
	if (!entry && vport->reading.source != epoch_host(vport->epoch) &&
	    flows_purged(&vport->flows, record)) {
		if (!(record->flags & FLOW_GONE)) {
			sync->counters.flows_maybe_ended++;
			vport->reading.kept++;
		}
		return 0;
	}
	if (entry && !(entry->record.flags & FLOW_GONE))
		supersede(sync, vport, entry, &applied);
	r = flows_put(&vport->flows, sync->now, record, false);
	if (r < 0)
		return r;
	vport->version = higher(vport->version, record->version);
	if (in_datapath(vport))
		sync->env->flow_apply(sync->env->data, vport->id, &applied);
	if (mate)
		share_take(sync, mate, record);
	return 0;
}

static void send_flow_ack(struct sync *sync, const struct core_vport *vport, uint32_t to,
			  const struct flows_head *head, enum flows_status status)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);
	bool same = vport->reading.source == to &&
		    vport->reading.incarnation == head->incarnation &&
		    vport->reading.stream == head->stream;

	put_flows_ack(&packet, &(struct flows_ack){.vport = head->vport,
						   .epoch = head->epoch,
						   .incarnation = head->incarnation,
						   .stream = head->stream,
						   .position = same ? vport->reading.position : 0,
						   .credit = FRAMES_IN_WAY,
						   .status = (uint8_t)status});
	sync->env->send(sync->env->data, to, bytes, writer_used(&packet));
}

void replication_ask_anew(struct sync *sync, const struct core_vport *vport)
{
	uint8_t bytes[WIRE_DATAGRAM];
	struct writer packet = datagram_begin(bytes);

	if (!vport->reading.source)
		return;
	put_flows_ack(&packet, &(struct flows_ack){.vport = vport->id,
						   .epoch = vport->epoch,
						   .incarnation = vport->reading.incarnation,
						   .stream = vport->reading.stream,
						   .credit = FRAMES_IN_WAY,
						   .status = FLOWS_GAP});
	sync->env->send(sync->env->data, vport->reading.source, bytes, writer_used(&packet));
}

/* Invariant F3: a write from an earlier owner is refused. Returns false when the frame must not be
 * read. */
static bool may_write_flows(struct sync *sync, struct core_vport *vport, uint32_t from,
			    const struct flows_head *head)
{
	const struct entry *owner = registry_owner(&sync->registry, vport->id);
	bool asked = vport->role == VPORT_PULLING && from == vport->move.peer;

	if (epoch_host(head->epoch) != from && !asked) {
		sync->counters.not_owner++;
		return false;
	}
	if (owner)
		vport->fence = higher(vport->fence, owner->epoch);
	/* This also rejects flows fetched from a host that has missed the last change of owner. */
	if (head->epoch < vport->fence) {
		sync->counters.fenced++;
		send_flow_ack(sync, vport, from, head, FLOWS_FENCED);
		vport_wake(sync, vport, sync->now); /* the fence may be void */
		return false;
	}
	switch (vport->role) {
	case VPORT_ACTIVE:
	case VPORT_HANDOVER:
		/* The registry decides which host owns a vport; the sender does not. */
		sync->counters.fenced++;
		return false;
	case VPORT_COMPLETE:
		/* Once the flows match the source's final offer, they must not change any more. */
		return false;
	}
	return true;
}

/* A vport that has since become a move's destination has space again. */
static enum flows_status why_closed(const struct core_vport *vport)
{
	if (vport->reading.no_space && vport->role == VPORT_REPLICA)
		return FLOWS_NO_SPACE;
	return FLOWS_GAP;
}

/* Returns whether the frame begins or continues its sender's newest stream. A new stream resets the
 * receive state. */
static bool open_stream(struct sync *sync, struct core_vport *vport, uint32_t from,
			const struct flows_head *head)
{
	struct stream_reading *reading = &vport->reading;
	bool same_log = reading->source == from && head->epoch == vport->epoch &&
			head->incarnation == reading->incarnation;

	if (same_log && head->stream == reading->stream) {
		if (reading->closed)
			send_flow_ack(sync, vport, from, head, why_closed(vport));
		return !reading->closed;
	}
	if (same_log && head->stream < reading->stream)
		return false;
	if (reading->source == from && head->epoch == vport->epoch &&
	    head->incarnation < reading->incarnation)
		return false;
	if (head->from) {
		send_flow_ack(sync, vport, from, head, FLOWS_GAP);
		return false;
	}
	*reading = (struct stream_reading){
		.source = from,
		.incarnation = head->incarnation,
		.stream = head->stream,
		.ever = reading->ever,
	};
	flows_unmark(&vport->flows);
	vport->epoch = head->epoch;
	vport->fence = higher(vport->fence, head->epoch);
	share_learn(sync, vport);
	return true;
}

static int read_flow_frame(struct sync *sync, struct core_vport *vport,
			   const struct flows_head *head, struct reader *reader)
{
	struct stream_reading *reading = &vport->reading;
	struct core_vport *mate = share_mate(sync, vport);
	struct flow_record records[READ_AHEAD];
	uint64_t sequences[READ_AHEAD], hashes[READ_AHEAD];
	size_t nr;
	int r;

	do {
		nr = 0;
		while (nr < READ_AHEAD && get_flow_record(reader, &records[nr], &sequences[nr])) {
			hashes[nr] = flow_key_hash(&records[nr].key);
			flows_prefetch_far(&vport->flows, hashes[nr++]);
		}
		for (size_t i = 0; i < nr; i++)
			flows_prefetch_near(&vport->flows, hashes[i]);
		for (size_t i = 0; i < nr; i++) {
			if (sequences[i] <= head->from || sequences[i] > head->to)
				return -EBADMSG;
			if (sequences[i] <= reading->position)
				continue;
			r = apply_flow_record(sync, vport, mate, &records[i]);
			if (r < 0)
				return r;
		}
	} while (nr == READ_AHEAD);
	if (reader->bad)
		return -EBADMSG;
	reading->position = higher(reading->position, head->to);
	if (head->to == head->head && !reading->complete) {
		sweep_flows(sync, vport);
		reading->complete = reading->ever = true;
	}
	return 0;
}

/* Returns when to check for obsolete replicas. The time is the same for all vports, so that an idle
 * host wakes only once. */
static int64_t replica_look_ms(const struct sync *sync)
{
	return (sync->now / REPLICA_LOOK_MS + 1) * REPLICA_LOOK_MS;
}

int replication_on_flows(struct sync *sync, uint32_t from, struct reader reader,
			 struct core_vport **applied)
{
	struct flows_head head;
	struct core_vport *vport;
	uint64_t before;
	int r;

	get_flows_head(&reader, &head);
	if (reader.bad)
		return -EBADMSG;
	vport = vport_get(sync, head.vport);
	if (!may_write_flows(sync, vport, from, &head))
		return 0;
	if (vport->role == VPORT_NONE || vport->role == VPORT_RELEASED) {
		vport->role = VPORT_REPLICA;
		sync->replica_flows += vport->flows.count;
	}
	if (!open_stream(sync, vport, from, &head))
		return 0;
	vport->reading.heard_ms = sync->now;
	if (head.from > vport->reading.position) {
		sync->counters.gaps++;
		send_flow_ack(sync, vport, from, &head, FLOWS_GAP);
		return 0;
	}
	if (vport->role == VPORT_REPLICA && sync->replica_flows >= sync->config.replica_capacity &&
	    reader_left(&reader)) {
		/* Free the outdated copy. Otherwise its flows, even those that have ended, would
		 * keep this and all other copies from completing. */
		vport_clear_flows(sync, vport);
		vport->reading.no_space = true;
		vport->reading.heard_ms = sync->now;
		sync->counters.no_space++;
		send_flow_ack(sync, vport, from, &head, FLOWS_NO_SPACE);
		return 0;
	}

	before = vport->flows.count;
	r = read_flow_frame(sync, vport, &head, &reader);
	if (vport->role == VPORT_REPLICA)
		sync->replica_flows += vport->flows.count - before;
	if (r < 0)
		return r;
	trim_reader(sync, vport);
	shrink_tables(sync, vport);
	send_flow_ack(sync, vport, from, &head, FLOWS_OK);
	vport_wake(sync, vport, replica_look_ms(sync));
	*applied = vport;
	return 0;
}

static void replica_drop(struct sync *sync, struct core_vport *vport)
{
	vport->nr_peers = 0;
	vport->move = (struct move){.state = MOVE_IDLE};
	vport_clear_flows(sync, vport);
	vport->role = VPORT_NONE;
	vport->expires_ms = sync->now + RELEASED_MS;
	vport_wake(sync, vport, sync->now);
}

void replication_on_drop(struct sync *sync, uint32_t from, const struct flows_drop *drop)
{
	struct core_vport *vport = vport_find(sync, drop->vport);

	if (!vport || vport->role != VPORT_REPLICA || vport->reading.source != from ||
	    vport->epoch != drop->epoch)
		return;
	/* A new stream may have overtaken this message. Its owner must learn of the loss. */
	replication_ask_anew(sync, vport);
	replica_drop(sync, vport);
}

/* Whether `owner` would choose this host as a replica host for the vport, assuming that it sees the
 * same live hosts as we do. */
static bool is_replica_host(const struct sync *sync, struct uuid vport, uint32_t owner)
{
	uint32_t hosts[PULL_CANDIDATES];
	uint32_t nr = rendezvous(sync, vport, owner, hosts, sync->config.replicas);

	return nr < sync->config.replicas ||
	       (nr && weight_of(sync, vport, owner, sync->config.host) >
			      weight_of(sync, vport, owner, hosts[nr - 1]));
}

/* Whether a replica can be discarded. It is kept while its owner is dead, since it may be the last
 * copy. An empty replica gets no heartbeats, but still proves that no flow is lost if the owner
 * dies. */
static bool replica_is_useless(const struct sync *sync, const struct core_vport *vport)
{
	const struct entry *owner = registry_owner(&sync->registry, vport->id);

	if (sync->now - vport->reading.heard_ms < REPLICA_KEPT_MS)
		return false;
	if (!owner || owner->epoch > vport->epoch || vport_fence_is_void(sync, vport))
		return true;
	return members_alive(&sync->members, owner->origin->host) &&
	       (vport->flows.count || !is_replica_host(sync, vport->id, owner->origin->host));
}

/* Asks the owner of a remote vport to resend all its flows, which a new local member of its share
 * group needs. Repeats the request until a new stream begins. */
static void renew(struct sync *sync, struct core_vport *vport)
{
	if (!vport->renew)
		return;
	if (!is_copy(vport) || vport->renew != vport->reading.stream) {
		vport->renew = 0;
		return;
	}
	replication_ask_anew(sync, vport);
	vport_wake(sync, vport, sync->now + RENEW_MS);
}

bool replicates_lazily(const struct core_vport *vport)
{
	return !vport->share[0] && vport->move.state == MOVE_IDLE && !vport->puller;
}

void replication_tick(struct sync *sync, struct core_vport *vport)
{
	if (vport->role == VPORT_REPLICA) {
		if (replica_is_useless(sync, vport))
			replica_drop(sync, vport);
		vport_wake(sync, vport, replica_look_ms(sync));
	}
	renew(sync, vport);
	/* Choose the vport's peers. On a host with share groups, replication_choose() does that
	 * instead. */
	if (vport->chooses && !sync->shares && has_replicas(vport))
		choose_peers(sync, vport, &(struct share_member_list){});
	vport->chooses = false;
	if (vport->role == VPORT_ACTIVE) {
		bool waits = replicates_lazily(vport);
		int64_t min_age = waits ? (int64_t)sync->config.min_age_ms : FLOWS_ADMIT_ALL;

		if (flows_admit(&vport->flows, sync->now, min_age))
			sync->counters.no_memory++;
		vport_wake(sync, vport, flows_admit_ms(&vport->flows, min_age));
		share_tick(sync, vport);
	}
	if (vport->nr_peers)
		trim_tombstones(sync, vport);
	for (size_t i = 0; i < vport->nr_peers; i++)
		peer_tick(sync, vport, &vport->peers[i]);
	trim_reader(sync, vport);
	shrink_tables(sync, vport);
}
