// SPDX-License-Identifier: GPL-2.0
/* The replicated registry of hosts and vports. Each entry is written only by its origin, the host
 * that published it. An origin numbers its writes with rising versions, and `known` is the version
 * up to which they have all arrived here.
 *
 * A tombstone is an entry that marks a deletion. The host entry is the one in which an origin
 * describes itself. */
#include <errno.h>

#include "common/base/util.h"

#include "sync/hash.h"
#include "common/base/sorted.h"
#include "sync/registry.h"

/* Republishing all entries costs one message per entry and host, so a few tombstones do not trigger
 * it. */
#define REBASE_SLACK 16
#define OVERTAKE_BY  (1U << 20)
/* If a peer reports a higher version of our entries than we have written, we republish them above
 * it. Without a signed entry as proof, the report may be false. So it is believed only this many
 * times per run of the daemon, and only up to this distance, which equals 65,536 restarts. */
#define UNPROVEN_OVERTAKES_MAX 4
#define UNPROVEN_DISTANCE_MAX  (1ULL << 48)

static void put_entry(struct writer *writer, const struct entry *entry)
{
	put_entry_record(writer, &(struct entry_record){.kind = entry->kind,
							.deleted = entry->deleted,
							.id = entry->id,
							.version = entry->version,
							.epoch = entry->epoch,
							.value = entry_value(entry),
							.signature = entry_signature(entry)});
}

bool registry_put_single(struct writer *writer, const struct entry *entry, bool rumour)
{
	uint8_t *begin = tlv_begin(writer, MESSAGE_ENTRIES);

	put_entries_head(writer, &(struct entries_head){.origin = entry->origin->host,
							.from = entry->previous,
							.rumour = rumour});
	put_entry(writer, entry);
	return tlv_end(writer, begin);
}

static bool put_registry_rumour(struct writer *writer, const struct rumour *rumour)
{
	return registry_put_single(
		writer, (const void *)((const char *)rumour - offsetof(struct entry, rumour)),
		true);
}

/* ---- Entries by vport ------------------------------------------------------------------------ */

static struct entry **bucket_of(const struct registry *registry, struct uuid id)
{
	return &registry->buckets[sync_hash_bytes(&id, sizeof(id), 0) & (registry->nr_buckets - 1)];
}

static struct entry **bucket_of_name(const struct registry *registry, const char *name)
{
	struct entry **by_name = registry->buckets + registry->nr_buckets;

	return &by_name[sync_hash_bytes(name, strlen(name), 0) & (registry->nr_buckets - 1)];
}

const struct entry *registry_named(const struct registry *registry, const char *name)
{
	return *bucket_of_name(registry, name);
}

static void index_name(struct registry *registry, struct entry *entry)
{
	char name[WIRE_TEXT_LEN];

	vport_text(entry_value(entry), VPORT_NAME, name);
	entry->link_by_name = bucket_of_name(registry, name);
	entry->next_by_name = *entry->link_by_name;
	*entry->link_by_name = entry;
	if (entry->next_by_name)
		entry->next_by_name->link_by_name = &entry->next_by_name;
}

static void unindex_name(struct entry *entry)
{
	*entry->link_by_name = entry->next_by_name;
	if (entry->next_by_name)
		entry->next_by_name->link_by_name = entry->link_by_name;
}

/* Returns both tables with `nr` empty buckets each. */
static struct entry **new_buckets(size_t nr)
{
	return must_have(calloc(2 * nr, sizeof(struct entry *)));
}

static void grow_buckets(struct registry *registry)
{
	struct entry **old = registry->buckets;
	size_t nr_old = registry->nr_buckets;

	registry->buckets = new_buckets(2 * nr_old);
	registry->nr_buckets = 2 * nr_old;
	for (size_t i = 0; i < nr_old; i++) {
		for (struct entry *entry = old[i], *next; entry; entry = next) {
			struct entry **bucket = bucket_of(registry, entry->id);

			next = entry->next_in_bucket;
			entry->next_in_bucket = *bucket;
			*bucket = entry;
			index_name(registry, entry);
		}
	}
	free(old);
}

static struct entry **entry_chain(const struct registry *registry, struct origin *origin,
				  uint8_t kind, struct uuid id)
{
	return kind == ENTRY_VPORT ? bucket_of(registry, id) : &origin->others;
}

static void index_entry(struct registry *registry, struct entry *entry)
{
	struct entry **chain;

	if (entry->kind == ENTRY_VPORT && ++registry->nr_vports > registry->nr_buckets)
		grow_buckets(registry);
	chain = entry_chain(registry, entry->origin, entry->kind, entry->id);
	entry->next_in_bucket = *chain;
	*chain = entry;
	if (entry->kind == ENTRY_VPORT)
		index_name(registry, entry);
}

static void unindex_entry(struct registry *registry, struct entry *entry)
{
	struct entry **at = entry_chain(registry, entry->origin, entry->kind, entry->id);

	while (*at != entry)
		at = &(*at)->next_in_bucket;
	*at = entry->next_in_bucket;
	if (entry->kind == ENTRY_VPORT) {
		unindex_name(entry);
		registry->nr_vports--;
	}
}

static struct entry *find_entry(const struct registry *registry, struct origin *origin,
				uint8_t kind, struct uuid id)
{
	struct entry *entry = *entry_chain(registry, origin, kind, id);

	while (entry && (entry->origin != origin || entry->kind != kind ||
			 memcmp(&entry->id, &id, sizeof(id)) != 0))
		entry = entry->next_in_bucket;
	return entry;
}

const struct entry *registry_owner(const struct registry *registry, struct uuid vport)
{
	const struct entry *owner = NULL;

	for (const struct entry *at = *bucket_of(registry, vport); at; at = at->next_in_bucket)
		if (!at->deleted && !memcmp(&at->id, &vport, sizeof(vport)) &&
		    epoch_host(at->epoch) == at->origin->host &&
		    (!owner || at->epoch > owner->epoch))
			owner = at;
	return owner;
}

const struct entry *registry_bucket(const struct registry *registry, struct uuid vport)
{
	return *bucket_of(registry, vport);
}

uint64_t registry_ended(const struct registry *registry, struct uuid vport)
{
	uint64_t epoch = 0;

	for (const struct entry *at = *bucket_of(registry, vport); at; at = at->next_in_bucket)
		if (at->deleted && !memcmp(&at->id, &vport, sizeof(vport)) && at->epoch > epoch &&
		    epoch_host(at->epoch) == at->origin->host)
			epoch = at->epoch;
	return epoch;
}

bool registry_has_older(const struct registry *registry, struct uuid vport, uint64_t epoch)
{
	for (const struct entry *at = *bucket_of(registry, vport); at; at = at->next_in_bucket)
		if (!at->deleted && !memcmp(&at->id, &vport, sizeof(vport)) && at->epoch < epoch &&
		    at->origin != registry->own)
			return true;
	return false;
}

/* ---- One origin ------------------------------------------------------------------------------ */

struct origin *registry_know(struct registry *registry, uint32_t host)
{
	struct origin *origin = hostmap_ensure(&registry->origins, host, sizeof(*origin));

	origin->host = host;
	return origin;
}

const struct origin *registry_origin(const struct registry *registry, uint32_t host)
{
	return hostmap_find(&registry->origins, host);
}

/* Index of the first entry above `version`. */
static size_t upper(const struct origin *origin, uint64_t version)
{
	return LOWER_BOUND(i, 0, origin->nr, origin->entries[i]->version <= version);
}

static void entry_free(struct registry *registry, struct entry *entry)
{
	gossip_forget(registry->gossip, &entry->rumour);
	unindex_entry(registry, entry);
	entry->origin->nr_deleted -= entry->deleted;
	free(entry);
}

static void entry_remove(struct registry *registry, struct entry *entry)
{
	struct origin *origin = entry->origin;
	size_t at = upper(origin, entry->version) - 1;

	memmove(origin->entries + at, origin->entries + at + 1,
		(origin->nr - at - 1) * sizeof(*origin->entries));
	origin->nr--;
	entry_free(registry, entry);
}

static struct entry *entry_insert(struct registry *registry, struct origin *origin,
				  const struct entry_record *record, uint64_t previous)
{
	struct entry *entry;
	size_t at;

	if (ARRAY_GROW(&origin->entries, origin->nr, &origin->capacity, 4) < 0)
		out_of_memory();
	entry = must_have(calloc(1, sizeof(*entry) + record->value.nr + record->signature.nr));
	entry->rumour.kind = RUMOUR_ENTRY;
	entry->origin = origin;
	entry->version = record->version;
	entry->previous = previous;
	entry->epoch = record->epoch;
	entry->id = record->id;
	entry->kind = record->kind;
	entry->deleted = record->deleted;
	entry->nr = record->value.nr;
	entry->has_signature = record->signature.nr != 0;
	if (entry->nr)
		memcpy(entry->value, record->value.bytes, entry->nr);
	if (entry->has_signature)
		memcpy(entry->value + entry->nr, record->signature.bytes, ENTRY_SIGNATURE);

	at = upper(origin, entry->version);
	memmove(origin->entries + at + 1, origin->entries + at,
		(origin->nr - at) * sizeof(*origin->entries));
	origin->entries[at] = entry;
	origin->nr++;
	origin->nr_deleted += entry->deleted;
	index_entry(registry, entry);
	return entry;
}

/* A migrated VM counts as running since its start on the source host. */
static void pass_on_running(struct entry *source, struct entry *successor)
{
	if (source->ran_ms && successor->runs_ms &&
	    vport_successor(entry_value(source)) == successor->origin->host) {
		successor->runs_ms = sooner_of(successor->runs_ms, source->ran_ms);
		source->ran_ms = 0;
	}
}

/* Records since when the entry's VM has been running. `old` is the entry that it replaces, or
 * NULL. */
static void note_running(const struct registry *registry, struct entry *entry,
			 const struct entry *old)
{
	const struct slice value = entry_value(entry);

	if (entry->kind != ENTRY_VPORT || entry->deleted)
		return;
	/* A held vport, which blocks traffic, does not count as running: the source of a migration
	 * keeps such an entry for a while. */
	if (vport_device_of(value) == VPORT_DEVICE_PRESENT &&
	    !(vport_state_bits(value) & VPORT_HELD))
		entry->runs_ms = old && old->runs_ms ? old->runs_ms : MAX(registry->now_ms, 1);
	else if (old)
		entry->ran_ms = old->runs_ms ?: old->ran_ms;
	for (struct entry *competitor = *bucket_of(registry, entry->id); competitor;
	     competitor = competitor->next_in_bucket)
		if (competitor != old && !memcmp(&competitor->id, &entry->id, sizeof(entry->id))) {
			pass_on_running(entry, competitor);
			pass_on_running(competitor, entry);
		}
}

void registry_outdate(struct origin *origin)
{
	if (origin && origin->nr)
		origin->outdated = origin->entries[origin->nr - 1]->version;
}

/* After the origin has republished its entries, drops the older ones up to `floor` (invariant R3 in
 * docs/dev/sync-design.md). */
static void drop_below(struct registry *registry, struct origin *origin, uint64_t floor)
{
	size_t nr = upper(origin, floor);

	for (size_t i = 0; i < nr; i++) {
		struct entry *entry = origin->entries[i];

		if (!entry->deleted) {
			entry->deleted = true;
			origin->nr_deleted++;
			registry->changed(registry->data, entry);
		}
		entry_free(registry, entry);
	}
	memmove(origin->entries, origin->entries + nr,
		(origin->nr - nr) * sizeof(*origin->entries));
	origin->nr -= nr;
}

static void note_floor(struct registry *registry, struct origin *origin, uint64_t floor)
{
	if (!upper(origin, floor))
		return;
	origin->floor = MAX(origin->floor, floor);
	registry->has_floors = true;
}

void registry_apply_floors(struct registry *registry)
{
	for (size_t i = 0; registry->has_floors && i < registry->origins.nr; i++) {
		struct origin *origin = registry->origins.values[i];

		if (origin->floor)
			drop_below(registry, origin, origin->floor);
		origin->floor = 0;
	}
	registry->has_floors = false;
}

/* Advances `known` over entries that arrived out of order. A host entry takes effect only here,
 * once all earlier versions have arrived. */
static void advance_known(struct registry *registry, struct origin *origin)
{
	for (size_t at = upper(origin, origin->known); at < origin->nr; at++) {
		const struct entry *entry = origin->entries[at];

		if (entry->previous > origin->known)
			break;
		origin->known = entry->version;
		if (entry->kind == ENTRY_HOST)
			note_floor(registry, origin, entry->epoch);
	}
}

static int verify_record(const struct registry *registry, const struct origin *origin,
			 const struct entry_record *record)
{
	const struct sync_env *env = registry->gossip->env;
	uint8_t bytes[ENTRY_SIGNED_MAX];

	if (!env->entry_verify)
		return 0;
	return env->entry_verify(env->data, origin->host, record, bytes,
				 entry_signed(origin->host, record, bytes));
}

/* Whether a version is in use. Versions must be unique, since entry_remove() finds entries by
 * them. */
static bool has_version(const struct origin *origin, uint64_t version)
{
	const size_t at = upper(origin, version);

	return at && origin->entries[at - 1]->version == version;
}

/* Verifies and stores a received entry, unless it is outdated. Returns 0, -ENOSPC, or the
 * error of verify_record(). */
static int apply_entry(struct registry *registry, struct origin *origin,
		       const struct entry_record *record, uint64_t previous, bool rumour)
{
	struct entry *old = find_entry(registry, origin, record->kind, record->id), *entry;
	int r;

	if (old && old->version == record->version) {
		/* The entry is known, but this message may cover a longer range before it. */
		if (previous < old->previous)
			old->previous = previous;
		return 0;
	}
	if (record->version <= origin->known)
		return 0;
	/* We have a newer version of this entry, usually just because messages were reordered. But
	 * our copy may come from a second machine with the origin's id, and would then hide the
	 * real origin's updates. Gossip it, so that the origin hears of it and republishes with
	 * higher versions. */
	if (old && old->version > record->version) {
		gossip_tell(registry->gossip, &old->rumour);
		return 0;
	}
	if (has_version(origin, record->version))
		return 0;
	if (!old && origin->nr >= ENTRIES_MAX)
		return -ENOSPC;
	r = verify_record(registry, origin, record);
	if (r < 0)
		return r;
	entry = entry_insert(registry, origin, record, previous);
	note_running(registry, entry, old);
	if (old)
		entry_remove(registry, old);
	if (rumour)
		gossip_tell(registry->gossip, &entry->rumour);
	registry->news = true;
	registry->changed(registry->data, entry);
	return 0;
}

static int republish_above(struct registry *registry, uint64_t version)
{
	if (version > UINT64_MAX / 2)
		return -EBADMSG;
	/* Other hosts may have still higher versions of ours, so leave a margin. */
	registry->last_version = version + OVERTAKE_BY;
	registry->overtaken = true;
	registry_rebase(registry);
	return 0;
}

int registry_overtake(struct registry *registry, uint64_t version)
{
	if (registry->withheld)
		return 0;
	/* An earlier run of the daemon, with the same restart count, has written this version. */
	if (version <= registry->base_version && version >> 32 == registry->base_version >> 32)
		registry->overtaken = true;
	if (version <= registry->last_version)
		return 0;
	if (registry->unproven_overtakes == UNPROVEN_OVERTAKES_MAX ||
	    version - registry->last_version > UNPROVEN_DISTANCE_MAX)
		return -EKEYREJECTED;
	registry->unproven_overtakes++;
	return republish_above(registry, version);
}

/* Handles an entry of this host that a peer has sent. Our signature proves its version. */
static int on_own_entry(struct registry *registry, const struct entry_record *record)
{
	if (record->version > registry->last_version &&
	    verify_record(registry, registry->own, record) == 0)
		return republish_above(registry, record->version);
	return registry_overtake(registry, record->version);
}

int registry_on_entries(struct registry *registry, struct reader reader)
{
	struct entries_head head;
	struct entry_record record;
	struct origin *origin;
	uint64_t previous;
	int r = 0;

	get_entries_head(&reader, &head);
	if (reader.bad)
		return -EBADMSG;
	if (!head.origin || host_is_purged(registry->gossip->env, head.origin))
		return 0;
	if (registry->origins.nr >= ORIGINS_MAX && !registry_origin(registry, head.origin))
		return -ENOSPC;
	origin = registry_know(registry, head.origin);

	previous = head.from;
	while (!r && get_entry_record(&reader, &record)) {
		if (record.version <= previous)
			return -EBADMSG;
		if (origin == registry->own)
			r = on_own_entry(registry, &record);
		else
			r = apply_entry(registry, origin, &record, previous, head.rumour);
		/* The record closes the gap in versions before it, even if we already have a newer
		 * version of its entry. */
		if (!r && origin != registry->own && previous <= origin->known &&
		    origin->known < record.version) {
			origin->known = record.version;
			if (record.kind == ENTRY_HOST)
				note_floor(registry, origin, record.epoch);
		}
		previous = record.version;
	}
	advance_known(registry, origin);
	if (r)
		return r;
	if (reader.bad)
		return -EBADMSG;
	return 0;
}

uint64_t registry_relayed(const struct origin *origin)
{
	const size_t nr = origin ? upper(origin, origin->known) : 0;

	return nr ? origin->entries[nr - 1]->version : 0;
}

bool registry_put_delta(const struct origin *origin, uint64_t *known, struct writer *writer)
{
	uint8_t *begin = tlv_begin(writer, MESSAGE_ENTRIES);
	uint64_t sent = *known;

	put_entries_head(writer, &(struct entries_head){.origin = origin->host, .from = *known});
	for (size_t at = upper(origin, *known); at < origin->nr; at++) {
		const struct entry *entry = origin->entries[at];
		uint8_t *before = writer->at;

		if (entry->version > origin->known)
			break;
		put_entry(writer, entry);
		if (writer->full || writer->at - begin > UINT16_MAX) {
			writer->at = before;
			writer->full = false;
			break;
		}
		sent = entry->version;
	}
	if (sent == *known) {
		writer->at = begin;
		writer->full = false;
		return false;
	}
	*known = sent;
	return tlv_end(writer, begin);
}

/* Writes the origin's unsaved entries, including those that arrived out of order. Returns false if
 * the packet is full. */
static bool put_unsaved(struct origin *origin, struct writer *packet)
{
	while (upper(origin, origin->saved) < upper(origin, origin->known))
		if (!registry_put_delta(origin, &origin->saved, packet))
			return false;
	for (size_t at = upper(origin, origin->known); at < origin->nr; at++) {
		struct entry *entry = origin->entries[at];

		if (!entry->saved_early && !registry_put_single(packet, entry, false))
			return false;
		entry->saved_early = true;
	}
	return true;
}

bool registry_put_unsaved(struct registry *registry, bool anew, struct writer *packet)
{
	for (size_t i = 0; anew && i < registry->origins.nr; i++) {
		struct origin *origin = registry->origins.values[i];

		origin->saved = 0;
		for (size_t at = 0; at < origin->nr; at++)
			origin->entries[at]->saved_early = false;
	}
	for (size_t i = 0; i < registry->origins.nr; i++)
		if (registry->origins.values[i] != registry->own &&
		    !put_unsaved(registry->origins.values[i], packet))
			return false;
	return true;
}

const struct entry *registry_get(const struct registry *registry, uint32_t host,
				 enum entry_kind kind, struct uuid id)
{
	struct origin *origin = hostmap_find(&registry->origins, host);
	const struct entry *entry = origin ? find_entry(registry, origin, kind, id) : NULL;

	if (entry && !entry->deleted)
		return entry;
	return NULL;
}

/* ---- This host's own entries ----------------------------------------------------------------- */

static void sign_record(const struct registry *registry, struct entry_record *record,
			uint8_t signature[ENTRY_SIGNATURE])
{
	const struct sync_env *env = registry->gossip->env;
	uint8_t bytes[ENTRY_SIGNED_MAX];

	record->signature = (struct slice){0};
	if (!env->entry_sign)
		return;
	env->entry_sign(env->data, bytes, entry_signed(registry->own->host, record, bytes),
			signature);
	record->signature = (struct slice){.bytes = signature, .nr = ENTRY_SIGNATURE};
}

static void write_own(struct registry *registry, struct entry_record *record)
{
	struct origin *own = registry->own;
	struct entry *old = find_entry(registry, own, record->kind, record->id), *entry;
	uint8_t signature[ENTRY_SIGNATURE];
	uint64_t previous = own->known;

	/* If the new entry replaces our latest one, let it cover that version too. A host that has
	 * missed the replaced entry then sees no gap in the versions. */
	if (old && old->version == previous)
		previous = old->previous;
	record->version = registry->last_version + 1;
	sign_record(registry, record, signature);
	entry = entry_insert(registry, own, record, previous);
	note_running(registry, entry, old);
	if (old)
		entry_remove(registry, old);
	registry->last_version = own->known = record->version;
	registry->news = true;
	if (!registry->withheld)
		gossip_tell(registry->gossip, &entry->rumour);
	registry->changed(registry->data, entry);
}

static void write_entry_anew(struct registry *registry, const struct entry *entry, uint64_t epoch)
{
	write_own(registry, &(struct entry_record){.kind = entry->kind,
						   .deleted = entry->deleted,
						   .id = entry->id,
						   .epoch = epoch,
						   .value = entry_value(entry)});
}

static void rebase(struct registry *registry, bool keeps_all)
{
	struct origin *own = registry->own;
	uint64_t floor = registry->last_version;
	const struct entry *host = NULL;
	size_t nr = own->nr;
	_cleanup_free_ struct entry **before = must_have(calloc(nr + 1, sizeof(struct entry *)));

	memcpy(before, own->entries, nr * sizeof(*before));
	/* The certificate goes first, so that the rest can be verified. The host entry goes last: a
	 * host that has applied it has applied all. Rewriting frees the old entry. */
	for (size_t i = 0; i < nr; i++) {
		if (before[i]->kind != ENTRY_CERTIFICATE)
			continue;
		write_entry_anew(registry, before[i], 0);
		before[i] = NULL;
	}
	for (size_t i = 0; i < nr; i++) {
		const struct entry *entry = before[i];

		if (!entry)
			continue;
		if (entry->kind == ENTRY_HOST)
			host = entry;
		else if (!entry->deleted || keeps_all ||
			 registry_has_older(registry, entry->id, entry->epoch))
			write_entry_anew(registry, entry, entry->epoch);
	}
	if (host) {
		write_entry_anew(registry, host, floor);
		drop_below(registry, own, floor);
	}
	registry->kept_tombstones = own->nr_deleted;
}

void registry_rebase(struct registry *registry)
{
	rebase(registry, false);
}

void registry_start(struct registry *registry)
{
	rebase(registry, true);
}

int registry_put(struct registry *registry, enum entry_kind kind, struct uuid id, uint64_t epoch,
		 struct slice value)
{
	const struct entry *old = find_entry(registry, registry->own, (uint8_t)kind, id);

	if (value.nr > ENTRY_VALUE_MAX)
		return -EMSGSIZE;
	/* Keep the version floor of the last full republication, which the host entry carries. */
	if (kind == ENTRY_HOST && old)
		epoch = old->epoch;
	write_own(registry,
		  &(struct entry_record){
			  .kind = (uint8_t)kind, .id = id, .epoch = epoch, .value = value});
	return 0;
}

void registry_delete(struct registry *registry, enum entry_kind kind, struct uuid id)
{
	const struct entry *old = find_entry(registry, registry->own, (uint8_t)kind, id);
	const struct origin *own = registry->own;

	if (!old || old->deleted)
		return;
	write_own(registry,
		  &(struct entry_record){
			  .kind = (uint8_t)kind, .deleted = 1, .id = id, .epoch = old->epoch});
	if (own->nr_deleted > (own->nr + registry->kept_tombstones) / 2 + REBASE_SLACK)
		registry_rebase(registry);
}

void registry_put_tombstone(struct registry *registry, struct uuid vport, uint64_t epoch)
{
	struct entry_record record = {
		.kind = ENTRY_VPORT, .deleted = 1, .id = vport, .epoch = epoch};

	write_own(registry, &record);
}

void registry_retire(struct registry *registry)
{
	struct origin *own = registry->own;

	for (size_t i = own->nr; i > 0; i--) {
		struct entry *entry = own->entries[i - 1];

		if (entry->kind != ENTRY_VPORT)
			continue;
		if (!registry_has_older(registry, entry->id, entry->epoch)) {
			entry_remove(registry, entry);
		} else if (!entry->deleted) {
			/* The rebase writes the tombstone. A second write would leave a gap in the
			 * versions, and nobody asks a host that has left to fill it. */
			entry->deleted = true;
			entry->nr = 0;
			own->nr_deleted++;
		}
	}
	registry_rebase(registry);
}

void registry_init(struct registry *registry, struct gossip *gossip, uint32_t host,
		   uint64_t base_version)
{
	memset(registry, 0, sizeof(*registry));
	registry->gossip = gossip;
	gossip->put[RUMOUR_ENTRY] = put_registry_rumour;
	registry->last_version = registry->base_version = base_version;
	registry->nr_buckets = 16;
	registry->buckets = new_buckets(registry->nr_buckets);
	registry->own = registry_know(registry, host);
}

static void origin_free(struct origin *origin)
{
	for (size_t i = 0; i < origin->nr; i++)
		free(origin->entries[i]);
	free(origin->entries);
	free(origin);
}

void registry_purge(struct registry *registry)
{
	for (size_t i = registry->origins.nr; i > 0; i--) {
		struct origin *origin = registry->origins.values[i - 1];

		if (!host_is_purged(registry->gossip->env, origin->host))
			continue;
		if (origin->nr)
			drop_below(registry, origin, UINT64_MAX);
		origin_free(hostmap_take(&registry->origins, i - 1));
	}
}

void registry_withhold(struct registry *registry)
{
	struct origin *own = must_have(calloc(1, sizeof(*own)));

	own->host = registry->own->host;
	registry->own = own;
	registry->withheld = true;
}

void registry_reclaim(struct registry *registry)
{
	const size_t at = hostmap_lower(&registry->origins, registry->own->host);
	struct origin *previous = registry->origins.values[at];

	while (previous->nr)
		entry_remove(registry, previous->entries[previous->nr - 1]);
	origin_free(previous);
	registry->origins.values[at] = registry->own;
	registry->withheld = false;
}

void registry_free(struct registry *registry)
{
	for (size_t i = 0; i < registry->origins.nr; i++)
		origin_free(registry->origins.values[i]);
	if (registry->withheld)
		origin_free(registry->own);
	hostmap_free(&registry->origins);
	free(registry->buckets);
}
