/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_REGISTRY_H
#define SYNC_REGISTRY_H

#include "sync/gossip.h"
#include "sync/hostmap.h"

/*
 * The entries that all hosts share. Only its origin writes an entry, and the origin's versions
 * order the entries. This follows Scuttlebutt (van Renesse, Dumitriu, Gough, Thomas, "Efficient
 * Reconciliation and Flow Control for Anti-Entropy Protocols", 2008). In addition each delta names
 * its range of versions, so deltas may arrive in any order. See docs/dev/sync-design.md R1-R5.
 *
 * An entry describes a host, its certificate or one of its vports. Its origin is the host that
 * published it.
 */

struct origin;

struct entry {
	struct rumour rumour;
	struct origin *origin;
	struct entry *next_in_bucket; /* in the table of vports, or in its origin's `others` */
	/* A vport's place in the table of names. The chain is doubly linked, since a faulty host
	 * may give all its vports one name. */
	struct entry *next_by_name, **link_by_name;
	uint64_t version;
	uint64_t previous; /* the origin has no live entry between this version and `version` */
	uint64_t epoch;
	int64_t runs_ms; /* since when this entry has reported the VM as running; 0: not running */
	int64_t ran_ms;	 /* its last `runs_ms`, kept for the destination of a migration */
	struct uuid id;
	uint8_t kind;
	bool deleted;
	bool has_signature;
	bool saved_early; /* already saved, although earlier versions were still missing */
	uint16_t nr;
	uint8_t value[]; /* followed by the signature */
};

struct origin {
	uint32_t host;
	uint64_t known;
	uint64_t floor; /* of a rebase that awaits registry_apply_floors(), or 0 */
	uint64_t saved; /* the version up to which registry_put_unsaved() has written the entries */
	/* entries up to this version predate the host's last failure, and may be stale */
	uint64_t outdated;
	char site[WIRE_TEXT_LEN]; /* from its host entry */
	size_t nr_deleted;
	struct entry *others;	/* the chain of its few entries that are no vports */
	struct entry **entries; /* sorted by version */
	size_t nr;
	size_t capacity;
};

/* Limits on the data kept for other hosts. With tombstones, a host with 10,000 vports has 20,000
 * entries. */
#define ORIGINS_MAX 16384
#define ENTRIES_MAX 32768 /* per origin */

struct registry {
	struct gossip *gossip;
	struct hostmap origins;
	struct origin *own;
	/* Set while a restored host catches up: `own` is neither in `origins` nor published.
	 * `origins` instead has this host's earlier entries, as relayed by other hosts. */
	bool withheld;
	bool overtaken; /* other hosts have entries of ours whose versions clash with this run's */
	/* how often a peer's unproven report of a higher version has made us republish our
	 * entries */
	unsigned int unproven_overtakes;
	uint64_t base_version; /* this run of the daemon numbers its entries from here */
	uint64_t last_version; /* the last version assigned to an entry of this host */
	/* The vports' entries in two hash tables, one after the other: by id, and by name. */
	struct entry **buckets;
	size_t nr_buckets; /* of each table; a power of two */
	size_t nr_vports;
	size_t kept_tombstones; /* of this host, by the last registry_rebase() */
	int64_t now_ms;	 /* the time to record in `runs_ms`; 0 during the initial synchronisation */
	bool news;	 /* an entry was written or received; anti-entropy clears it */
	bool has_floors; /* registry_apply_floors() has work to do */

	/* An entry is new, changed or deleted. */
	void (*changed)(void *data, const struct entry *entry);
	void *data;
};

/* This host's entries get the versions after `base_version`. */
void registry_init(struct registry *registry, struct gossip *gossip, uint32_t host,
		   uint64_t base_version);
void registry_free(struct registry *registry);

/* Sets `withheld`, before any entry is written. */
void registry_withhold(struct registry *registry);
/* Replaces this host's relayed earlier entries by `own`. registry_rebase() must follow. */
void registry_reclaim(struct registry *registry);

/* Writes an entry of this host. Returns 0 or -EMSGSIZE. */
int registry_put(struct registry *registry, enum entry_kind kind, struct uuid id, uint64_t epoch,
		 struct slice value);
/* Deletes an entry of this host, if there is one. */
void registry_delete(struct registry *registry, enum entry_kind kind, struct uuid id);
/* Writes the tombstone of a vport that an earlier run of the daemon has owned in this epoch. */
void registry_put_tombstone(struct registry *registry, struct uuid vport, uint64_t epoch);

/* Republishes all entries of this host with new versions, so that all hosts drop the older entries
 * and tombstones. A tombstone stays as long as it supersedes another host's entry. Needs a host
 * entry. Runs automatically when tombstones outnumber the rest. */
void registry_rebase(struct registry *registry);
/* The rebase of a start, after all vports are put. It keeps all tombstones, since the entries of
 * other hosts are not loaded yet. */
void registry_start(struct registry *registry);

/* Removes all vports of this host from the registry in one step. */
void registry_retire(struct registry *registry);

/* Reports that a peer has entries of ours up to `version`. If this run never wrote them, for
 * example after a restore from a backup, republishes our entries above that version. Returns
 * -EKEYREJECTED if peers have claimed that too often; then only a signed entry has that effect. */
int registry_overtake(struct registry *registry, uint64_t version);

/* Applies a TLV of entries, up to the first one that is refused. Returns 0, -EBADMSG,
 * -ENOSPC, or an error of entry_verify (<sync/env.h>). */
int registry_on_entries(struct registry *registry, struct reader reader);
/* Drops the entries that a rebase has left out. Call it after a whole packet: an entry that has
 * changed since the rebase follows the host entry, and must not be missing in between. */
void registry_apply_floors(struct registry *registry);

/* Returns the `known` that another host reaches by this host's entries. It is below ours if an
 * entry that came out of order has replaced the one that ours names. `origin` may be NULL. */
uint64_t registry_relayed(const struct origin *origin);
/* Writes as many entries of `origin` after version *known as fit into one TLV, and advances *known.
 * Returns false if none fits. */
bool registry_put_delta(const struct origin *origin, uint64_t *known, struct writer *writer);

/* Writes one entry as a TLV of its own. Returns false if it does not fit. */
bool registry_put_single(struct writer *writer, const struct entry *entry, bool rumour);

/* Writes the entries of other hosts that no earlier call has written, or all with `anew`. Returns
 * false if the packet is full; then call it again with an empty one. */
bool registry_put_unsaved(struct registry *registry, bool anew, struct writer *packet);

/* Removes the origins that are purged, with their entries. */
void registry_purge(struct registry *registry);

/* Notes that the host's entries so far may be out of date. */
void registry_outdate(struct origin *origin);
/* Returns a host's origin, which it creates if the host has sent no entry yet. */
struct origin *registry_know(struct registry *registry, uint32_t host);
const struct origin *registry_origin(const struct registry *registry, uint32_t host);
/* The live entry of one host, NULL when there is none. */
const struct entry *registry_get(const struct registry *registry, uint32_t host,
				 enum entry_kind kind, struct uuid id);
/* Returns the owner's entry: the vport's live entry with the highest epoch, or NULL. */
const struct entry *registry_owner(const struct registry *registry, struct uuid vport);
/* Returns the chain `next_in_bucket` that has all entries of the vport, among others. */
const struct entry *registry_bucket(const struct registry *registry, struct uuid vport);
/* Returns the chain `next_by_name` that has all entries of vports with this name, among others. */
const struct entry *registry_named(const struct registry *registry, const char *name);
/* Returns the highest epoch in which an owner has removed the vport, or 0. */
uint64_t registry_ended(const struct registry *registry, struct uuid vport);
/* Whether a former owner still has a live entry for the vport, with an epoch below this one. */
bool registry_has_older(const struct registry *registry, struct uuid vport, uint64_t epoch);

static inline struct slice entry_value(const struct entry *entry)
{
	return (struct slice){.bytes = entry->value, .nr = entry->nr};
}

static inline struct slice entry_signature(const struct entry *entry)
{
	return entry->has_signature
		       ? (struct slice){.bytes = entry->value + entry->nr, .nr = ENTRY_SIGNATURE}
		       : (struct slice){0};
}

#endif
