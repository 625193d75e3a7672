// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include <util.h>

#include "sync/core.h"
#include "sync/hash.h"

#define CHOOSE_MS 1000 /* least interval between two choices of buddies */

/* ---- Vports ---------------------------------------------------------------------------------- */

int sync_restore(struct sync *sync, const struct ledger *ledger)
{
	bool known = (ledger->role >= PORT_ACTIVE && ledger->role <= PORT_RELEASED) ||
		     ledger->role == PORT_PREPARED || ledger->role == PORT_OFFERING;
	struct sync_port *port;

	if (sync->started || !known)
		return -EINVAL;
	port = port_get(sync, ledger->port);
	if (!port)
		return -ENOMEM;
	port->role = (uint8_t)ledger->role;
	port->epoch = port->fence = ledger->epoch;
	port->move.peer = ledger->peer;
	port->move.id = ledger->move;
	port->disk = *ledger;
	move_restore(sync, port);
	return 0;
}

/* Can the ledger's ACTIVE be trusted? A full disk may have failed to record that the vport left. If
 * the VM has returned since, its vport is not in force, as a really active one would be. */
static bool ledger_stands(const struct sync *sync, const struct sync_port *port)
{
	return port->attached || !sync->env->port_stranded(sync->env->data, port->id);
}

int sync_port_add(struct sync *sync, struct uuid id, struct slice description, bool strict)
{
	const struct entry *owner = registry_owner(&sync->registry, id);
	struct sync_port *port;
	int r;

	if (description.nr > ENTRY_VALUE_MAX)
		return -EMSGSIZE;
	port = port_get(sync, id);
	if (!port)
		return -ENOMEM;
	r = port_describe(port, description);
	if (r < 0)
		return r;
	sync->shares |= port->share[0] != '\0';
	if (owner)
		port->fence = higher(port->fence, owner->epoch);
	if (port->role == PORT_ACTIVE && !ledger_stands(sync, port)) {
		port->attached = true;
		move_pull(sync, port, strict);
		return 0;
	}

	switch (port->role) {
	case PORT_ACTIVE:
		sync->members_changed = true; /* its share group may have changed */
		wake(sync, sync->now);
		if (port->move.state == MOVE_CLAIMING)
			return 0;
		if (port->attached)
			return registry_put(&sync->registry, ENTRY_VPORT, id, port->epoch,
					    description);
		become_owner(sync, port, port->epoch, false);
		return 0;
	case PORT_HANDOVER:
		port->attached = true;
		return registry_put(&sync->registry, ENTRY_VPORT, id, port->epoch, description);
	case PORT_PREPARED:
	case PORT_STAGED:
	case PORT_PULLING:
		return sync_move_activate(sync, id);
	default:
		/* The vport denies until its owner is known and its flows are here. */
		r = sync->env->port_prepare(sync->env->data, id, description, port->flows.count);
		if (r < 0)
			return r;
		port->attached = true;
		move_pull(sync, port, strict);
		return 0;
	}
}

int sync_port_remove(struct sync *sync, struct uuid id)
{
	struct sync_port *port = port_find(sync, id);

	if (!port)
		return -ENOENT;
	while (port->nr_peers)
		peer_drop(sync, port, &port->peers[0]);
	if (port->attached)
		sync->env->port_release(sync->env->data, id);
	sync->env->ledger_drop(sync->env->data, id);
	port_forget(sync, port);
	return registry_delete(&sync->registry, ENTRY_VPORT, id);
}

enum port_role sync_port_role(const struct sync *sync, struct uuid id, uint64_t *epoch)
{
	const struct sync_port *port = port_find(sync, id);

	if (epoch)
		*epoch = port ? port->epoch : 0;
	return port ? port->role : PORT_NONE;
}

void sync_flow_prefetch(const struct sync *sync, struct uuid id,
			const struct dfw_flow_key *const *keys, size_t nr)
{
	const struct sync_port *port = port_find(sync, id);
	uint64_t hashes[SYNC_PREFETCH];

	nr = nr < SYNC_PREFETCH ? nr : SYNC_PREFETCH;
	for (size_t i = 0; port && i < nr; i++) {
		hashes[i] = flow_key_hash(keys[i]);
		flows_prefetch_far(&port->flows, hashes[i]);
	}
	for (size_t i = 0; port && i < nr; i++)
		flows_prefetch_near(&port->flows, hashes[i]);
}

void sync_clock(struct sync *sync, int64_t now_ms)
{
	advance(sync, now_ms);
}

bool sync_port_followed(const struct sync *sync, struct uuid id)
{
	const struct sync_port *port = port_find(sync, id);

	if (!port || port->role != PORT_ACTIVE)
		return false;
	return port->nr_peers > 0 ||
	       (port->move.state >= MOVE_PREPARING && port->move.state <= MOVE_PAUSING);
}

/* The owner's datapath reports until the vport is offered. After a restart it reports the flows of
 * an offered vport once more. */
static bool takes_reports(const struct sync_port *port)
{
	return port && (port->role == PORT_ACTIVE ||
			(port->role == PORT_HANDOVER && port->move.state == MOVE_PAUSING));
}

static bool known_as_it_is(const struct flow_entry *old, const struct flow_record *record)
{
	return old && !((old->record.flags | record->flags) & FLOW_GONE) &&
	       !((old->record.flags ^ record->flags) & FLOW_RESYNC) &&
	       flow_record_same(&old->record, record, false);
}

static int put_report(struct sync *sync, struct sync_port *port, const struct flow_record *record,
		      uint64_t key_hash, struct flow_entry **entry)
{
	/* No flow waits in a share group: another member may see its next packet. */
	bool young = !port->share[0] && port->move.state == MOVE_IDLE &&
		     record->age_ms < sync->config.min_age_ms;

	return flows_put_found(&port->flows, sync->now, record, key_hash, young, entry);
}

static int flow_report(struct sync *sync, struct sync_port *port, struct flow_record *record)
{
	uint64_t key_hash = flow_key_hash(&record->key);
	struct flow_entry *old = flows_find_hashed(&port->flows, &record->key, key_hash);
	int r;

	if (port->share[0] && !share_report(sync, port, old, record))
		return 0;
	if (port->scanning && known_as_it_is(old, record)) {
		old->stream = port->scan;
		return 0;
	}

	if (old && (old->record.epoch > port->epoch ||
		    (old->record.epoch == port->epoch && old->record.version >= record->version))) {
		sync->counters.stale_flows++;
		return -ESTALE;
	}
	r = put_report(sync, port, record, key_hash, &old);
	if (old)
		old->stream = port->scan;
	port_wake(sync, port, sync->now);
	return r;
}

int sync_flow_update(struct sync *sync, struct uuid id, const struct flow_record *record)
{
	struct sync_port *port = port_find(sync, id);
	struct flow_record mine = *record;

	if (!takes_reports(port))
		return -ENOENT;
	/* F8. Any confirmed flow with this key has ended. */
	if (record->flags & FLOW_HALF_OPEN && !port->share[0] && port->move.state != MOVE_PAUSING)
		return sync_flow_remove(sync, id, &record->key, record->version);
	mine.epoch = port->epoch;
	mine.flags &= (uint8_t)~FLOW_GONE;
	return flow_report(sync, port, &mine);
}

bool sync_flow_confirmed(const struct sync *sync, struct uuid id, const struct dfw_flow_key *key)
{
	const struct sync_port *port = port_find(sync, id);
	const struct flow_entry *entry = port ? flows_find(&port->flows, key) : NULL;

	return entry && !(entry->record.flags & (FLOW_GONE | FLOW_HALF_OPEN));
}

static int flow_end(struct sync *sync, struct uuid id, const struct dfw_flow_key *key,
		    uint64_t life, uint64_t version, uint8_t flags)
{
	struct sync_port *port = port_find(sync, id);

	if (!takes_reports(port))
		return -ENOENT;
	return flow_report(sync, port,
			   &(struct flow_record){.key = *key,
						 .epoch = port->epoch,
						 .version = version,
						 .life = life,
						 .flags = flags});
}

int sync_flow_remove(struct sync *sync, struct uuid id, const struct dfw_flow_key *key,
		     uint64_t version)
{
	return flow_end(sync, id, key, 0, version, FLOW_GONE);
}

int sync_flow_kill(struct sync *sync, struct uuid id, const struct dfw_flow_key *key, uint64_t life,
		   uint64_t version)
{
	return flow_end(sync, id, key, life, version, FLOW_GONE | FLOW_KILLED);
}

/* Removes the flows that the scan did not find. Tombstones are appended to the log, so the walk
 * stops at the old head. */
static int bury_unseen(struct sync *sync, struct sync_port *port, uint64_t version)
{
	/* A scan does not cover the half-open table. Only a share group keeps those flows (F8). */
	const uint8_t spared = FLOW_GONE | (port->share[0] ? FLOW_HALF_OPEN : 0);
	uint64_t head = port->flows.head;
	struct flow_entry *entry, *next;
	int r = 0;

	for (entry = port->flows.young_first; entry; entry = next) {
		next = entry->younger;
		if (entry->stream != port->scan)
			flows_remove(&port->flows, entry);
	}
	for (entry = flows_after(&port->flows, 0); entry && entry->sequence <= head && r == 0;
	     entry = next) {
		next = flows_next(&port->flows, entry);
		if (entry->stream != port->scan && !(entry->record.flags & spared))
			r = sync_flow_remove(sync, port->id, &entry->record.key, version);
	}
	return r;
}

int sync_scan_begin(struct sync *sync, struct uuid id)
{
	struct sync_port *port = port_find(sync, id);

	if (!takes_reports(port))
		return -ENOENT;
	port->scan = ++port->marks;
	port->scanning = true;
	return 0;
}

int sync_scan_end(struct sync *sync, struct uuid id, uint64_t version)
{
	struct sync_port *port = port_find(sync, id);

	if (!takes_reports(port) || !port->scanning)
		return -ENOENT;
	port->scanning = false;
	return bury_unseen(sync, port, version);
}

const char *sync_port_share(const struct sync *sync, struct uuid id)
{
	const struct sync_port *port = port_find(sync, id);

	return port ? port->share : "";
}

int sync_flows(const struct sync *sync, struct uuid id, struct sync_flows *flows)
{
	const struct sync_port *port = port_find(sync, id);

	if (!port)
		return -ENOENT;
	*flows = (struct sync_flows){.count = port->flows.count,
				     .hash = port->flows.hash,
				     .half_open = port->flows.half_open};
	return 0;
}

size_t sync_lag(const struct sync *sync, struct uuid id, struct sync_lag *lag, size_t room)
{
	const struct sync_port *port = port_find(sync, id);

	for (size_t i = 0; port && i < port->nr_peers && i < room; i++) {
		const struct peer *peer = &port->peers[i];

		lag[i] = (struct sync_lag){
			.peer = peer->host,
			.changes = port->flows.head - peer->acked,
			.ms = peer_lag_ms(sync, port, peer),
			.safe = peer_is_close(sync, port, peer) &&
				!(peer->host == port->move.peer &&
				  policy_lags_on(sync, peer->host)),
			.shares = peer->shares,
			.status = peer->status,
		};
	}
	return port ? port->nr_peers : 0;
}

/* RELEASED and NONE hold a fence, and perhaps flows, until the registry can be relied on to hold
 * it. */
static bool port_expired(struct sync *sync, struct sync_port *port)
{
	const struct entry *owner = registry_owner(&sync->registry, port->id);

	if (port->role != PORT_NONE && port->role != PORT_RELEASED)
		return false;
	if (sync->now < port->expires_ms)
		port_wake(sync, port, port->expires_ms);
	else if (port->owes) /* the ledger must be written first */
		return false;
	else if (owner && owner->epoch < port->fence)
		port->expires_ms = sync->now + RELEASED_MS;
	else
		return true;
	return false;
}

/* R8: deletes our registry entry of a vport that we gave away. */
static void withdraw(struct sync *sync, struct sync_port *port)
{
	port->withdraw_ms = 0;
	if (registry_delete(&sync->registry, ENTRY_VPORT, port->id))
		sync->counters.no_memory++;
}

static bool port_tick(struct sync *sync, struct sync_port *port)
{
	port->next_ms = INT64_MAX;
	if (port->withdraw_ms && sync->now >= port->withdraw_ms)
		withdraw(sync, port);
	else if (port->withdraw_ms)
		port_wake(sync, port, port->withdraw_ms);
	if (port_expired(sync, port)) {
		sync->env->ledger_drop(sync->env->data, port->id);
		port_forget(sync, port);
		return false;
	}
	replication_tick(sync, port);
	move_tick(sync, port);
	return true;
}

static void ports_tick(struct sync *sync)
{
	for (size_t i = 0; i < sync->nr_ports;) {
		struct sync_port *port = sync->ports[i];

		if (port->next_ms <= sync->now && !port_tick(sync, port))
			continue;
		wake(sync, port->next_ms);
		i++;
	}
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

	if (registry_know(&sync->registry, member->host))
		sync->counters.no_memory++;
	sync->members_changed = true;
	wake(sync, sync->now);
	if (sync->env->member_changed) {
		struct member_record record = member_to_record(member);

		sync->env->member_changed(sync->env->data, &record);
	}
}

static void entry_changed(void *data, const struct entry *entry)
{
	struct sync *sync = data;
	struct sync_port *port;

	switch (entry->kind) {
	case ENTRY_VPORT:
		port = port_find(sync, entry->id);
		if (port && !entry->deleted)
			move_higher_epoch(sync, port, entry->epoch, entry->origin->host);
		/* The new owner has removed the vport. */
		else if (port && port->withdraw_ms && entry->epoch >= port->fence)
			withdraw(sync, port);
		/* The vport may have joined or left a share group. */
		if (sync->shares) {
			sync->members_changed = true;
			wake(sync, sync->now);
		}
		if (sync->env->vport_changed)
			sync->env->vport_changed(sync->env->data, entry->origin->host, entry->id);
		break;
	case ENTRY_HOST:
	case ENTRY_POLICY:
		policy_on_entry(sync, entry);
		break;
	}
}

/* ---- Messages -------------------------------------------------------------------------------- */

/* The plain messages and their handlers. H(ENUMERATOR, struct, call) */
#define HANDLERS(H)                                                                      \
	H(PING, ping, members_on_ping(&sync->members, from, &message))                   \
	H(ACK, ack, members_on_ack(&sync->members, from, &message))                      \
	H(NACK, nack, members_on_nack(&sync->members, from, &message))                   \
	H(PING_REQUEST, ping_request,                                                    \
	  members_on_ping_request(&sync->members, sync->now, from, &message))            \
	H(MEMBER, member_record, r = members_learn(&sync->members, sync->now, &message)) \
	H(COMPARE, compare, antientropy_on_compare(sync, from, &message))                \
	H(FLOWS_ACK, flows_ack, replication_on_ack(sync, from, &message))                \
	H(FLOWS_DROP, flows_drop, replication_on_drop(sync, from, &message))             \
	H(MOVE_PREPARE, move_prepare, move_on_prepare(sync, from, &message))             \
	H(MOVE_ANSWER, move_answer, move_on_answer(sync, from, &message))                \
	H(MOVE_FINAL, move_final, move_on_final(sync, from, &message))                   \
	H(MOVE_CLAIMED, move_claimed, move_on_claimed(sync, from, &message))             \
	H(MOVE_ABORT, move_abort, move_on_abort(sync, from, &message))                   \
	H(MOVE_PULL, move_pull, move_on_pull(sync, from, &message))                      \
	H(OBJECT_GET, object_get, policy_on_object_get(sync, from, &message))            \
	H(OBJECT, object, policy_on_object(sync, from, &message))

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

	sync->counters.forged_entries += r == -EKEYREJECTED;
	sync->counters.unknown_origins += r == -ENOKEY;
	return r == -EKEYREJECTED || r == -ENOKEY ? 0 : r;
}

static int on_flows(struct sync *sync, uint32_t from, struct reader reader)
{
	struct sync_port *applied = NULL;
	int r = replication_on_flows(sync, from, reader, &applied);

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
		sync->counters.no_memory += r == -ENOMEM;
		/* Read on: the next TLVs may be about known hosts. */
		sync->counters.crowded += r == -ENOSPC;
		r = r == -ENOSPC ? 0 : r;
	}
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
	ports_tick(sync);
	policy_tick(sync);
	if (sync->gossip.nr)
		wake(sync, members_gossip_ms(&sync->members));
}

int64_t sync_next(const struct sync *sync)
{
	/* Messages and reports also advance the clock, but leave the due work to the next tick. */
	return higher_ms(sync->wall + sync->next - sync->now, sync->ticked + 1);
}

/* ---- Setup and teardown ---------------------------------------------------------------------- */

struct sync *sync_new(const struct sync_config *config, const struct sync_env *env, int64_t now)
{
	struct sync *sync;

	if (!config->host || config->host >> EPOCH_HOST_BITS || !config->starts ||
	    config->starts > INT32_MAX || config->replicas > 2)
		return NULL;
	sync = calloc(1, sizeof(*sync));
	if (!sync)
		return NULL;
	sync->config = *config;
	sync->env = env;
	sync->now = sync->wall = sync->ticked = now;
	gossip_init(&sync->gossip, env);
	if (registry_init(&sync->registry, &sync->gossip, config->host, config->starts)) {
		registry_free(&sync->registry);
		free(sync);
		return NULL;
	}
	members_init(&sync->members, &sync->gossip, config->host, config->starts, config->address,
		     config->seeds, config->nr_seeds, now);
	sync->registry.changed = entry_changed;
	sync->registry.data = sync;
	sync->members.changed = member_changed;
	sync->members.contact = antientropy_contact;
	sync->members.data = sync;
	strncpy(sync->info.name, config->name, sizeof(sync->info.name) - 1);
	policy_init(sync);
	antientropy_init(sync);
	return sync;
}

void sync_free(struct sync *sync)
{
	if (!sync)
		return;
	while (sync->nr_ports)
		port_forget(sync, sync->ports[0]);
	free(sync->ports);
	objects_free(sync);
	members_free(&sync->members);
	registry_free(&sync->registry);
	free(sync);
}

int sync_start(struct sync *sync)
{
	int r;

	r = host_info_publish(sync);
	if (r == 0)
		r = registry_rebase(&sync->registry);
	if (r < 0)
		return r;
	sync->started = true;
	for (size_t i = 0; i < sync->nr_ports; i++)
		if (sync->ports[i]->role == PORT_HANDOVER)
			move_resume(sync, sync->ports[i]);
	wake(sync, sync->now);
	return 0;
}

int sync_certificate(struct sync *sync, struct slice certificate)
{
	int r = registry_put(&sync->registry, ENTRY_CERTIFICATE, (struct uuid){0}, 0, certificate);

	/* Sign all entries again with the new key. */
	return r == 0 && sync->started ? registry_rebase(&sync->registry) : r;
}

void sync_leave(struct sync *sync)
{
	if (registry_retire(&sync->registry))
		sync->counters.no_memory++;
	members_leave(&sync->members);
	wake(sync, sync->now);
}

const struct sync_counters *sync_counters(const struct sync *sync)
{
	return &sync->counters;
}
