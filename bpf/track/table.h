/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_TABLE_H
#define DFW_BPF_TABLE_H

#include <dfw/flow_hash.h>

#include "change.h"
#include "lock.h"
#include "bpf/parse/packet.h"
#include "bpf/verdict.h"

/*
 * A flow table is an array of pages. A page has four buckets of six entries, and each entry holds
 * its key. The page's first cache line has a tag for each entry: one byte of the key's hash. A
 * lookup reads the tags and the one entry that they point to. That is two memory accesses and no
 * call; the kernel's hash map needs four dependent accesses and three calls. Four buckets share the
 * line of tags, so fewer lines must stay in the cache.
 *
 * A confirmed flow is stored in the bucket of its hash, in its preferred entry (home) if that is
 * free. So tags and home can both be prefetched as soon as the hash is known. If the bucket is
 * full, the flow goes to another bucket of the page, or else to an overflow page (overflow.h).
 * Entries never move.
 *
 * Invariants:
 *   - Allocating an entry needs the page's lock. Writing it needs the entry's lock (flow.lock). The
 *     tag is set last. It is cleared, under the entry's lock, when the flow is DEAD.
 *   - The exception is a vacant entry. Its flow is DEAD, but it keeps its tag and its key, and the
 *     next flow of that key takes it. That needs only the entry's lock.
 *   - So a lookup without a lock is a guess until the entry is locked and its key is compared again
 *     (flow_hold). A key that was not found was absent at some moment of the search.
 *   - Before an entry is allocated, its key is searched under the page's lock. So no key is stored
 *     twice.
 *   - A bucket's `strays` is at least the number of its flows outside it. A stray is counted before
 *     its tag is set, and uncounted after the tag is cleared.
 *
 * Half-open and confirmed flows each have their own table.
 */

/* dfwd sets the instance's secret before it loads the programs, see <dfw/flow_hash.h>. */
const volatile __u64 flow_hash_secret[DFW_HASH_WORDS] = {1, 2, 3, 4, 5};

static __always_inline __u64 flow_hash(const struct dfw_flow_key *key)
{
	return dfw_flow_hash(flow_hash_secret, key);
}

static __always_inline bool flow_key_equal(const struct dfw_flow_key *a,
					   const struct dfw_flow_key *b)
{
	const __u64 *x = (const __u64 *)a, *y = (const __u64 *)b;

	return ((x[0] ^ y[0]) | (x[1] ^ y[1]) | (x[2] ^ y[2]) | (x[3] ^ y[3]) | (x[4] ^ y[4])) == 0;
}

/* A flow's first four bytes from `state` on, so that one access changes or tests all of them. */
static __always_inline volatile __u32 *entry_state_word(const struct dfw_flow_entry *entry)
{
	_Static_assert(offsetof(struct dfw_flow, orig_scale) ==
			       offsetof(struct dfw_flow, state) + 3,
		       "both are in the word");
	return (volatile __u32 *)&entry->flow.state;
}

#define STATE_WORD_STATE  bpf_htonl(0xff000000)
#define STATE_WORD_VACANT bpf_htonl(0xff) /* DEAD, with a window scale that no flow has */

static __always_inline bool entry_is_vacant(const struct dfw_flow_entry *entry)
{
	return *entry_state_word(entry) == STATE_WORD_VACANT;
}

/* Does the entry have a live flow of this key, or is it kept vacant for one? */
static __always_inline bool entry_belongs_to(const struct dfw_flow_entry *entry,
					     const struct dfw_flow_key *key)
{
	const __u32 word = *entry_state_word(entry);

	return (word & STATE_WORD_STATE || word == STATE_WORD_VACANT) &&
	       flow_key_equal(&entry->key, key);
}

#define TABLE_EACH_BYTE 0x0101010101010101ULL
/* The top bit of each byte that is the tag of an entry. */
#define TABLE_TAG_TOPS 0x0000808080808080ULL

/* Returns the top bits of the bytes that equal `tag`. The match must be exact, because a free entry
 * still holds the key of a removed flow. No sum carries into the next byte (Warren, "Hacker's
 * Delight" 6-1). */
static __always_inline __u64 table_match(__u64 tags, __u64 tag)
{
	const __u64 low = 0x7f * TABLE_EACH_BYTE;
	__u64 other = tags ^ tag * TABLE_EACH_BYTE;

	return ~(((other & low) + low) | other) & TABLE_TAG_TOPS;
}

/* Returns the index of the byte with the lowest set bit. The multiplication shifts that index into
 * the top byte. */
static __always_inline __u32 table_index(__u64 tops)
{
	return ((tops & -tops) >> 7) * 0x0001020304050607ULL >> 56;
}

/* Pointers to one bucket; `page` is NULL if there is no bucket. */
struct bucket {
	struct dfw_flow_page *page;
	__u64 *tags;
	struct dfw_flow_entry *entries;
	__u32 number;
};

static __always_inline struct bucket page_bucket(struct dfw_flow_page *page, __u32 number)
{
	barrier_var(number); /* the verifier must see the bound */
	number %= DFW_PAGE_BUCKETS;
	return (struct bucket){page, &page->tags[number], page->entries[number], number};
}

static __always_inline struct bucket table_bucket(void *table, __u64 hash)
{
	__u32 index = dfw_flow_bucket_index(hash, context_map_entries(table));
	__u32 at = index / DFW_PAGE_BUCKETS;
	struct dfw_flow_page *page = bpf_map_lookup_elem(table, &at);

	return likely(page) ? page_bucket(page, index) : (struct bucket){};
}

/* Prefetches the entry by reading a word of each of its cache lines. */
static __always_inline void entry_touch(const struct dfw_flow_entry *entry)
{
	const volatile __u64 *words = (const volatile __u64 *)entry;

	_Static_assert(sizeof(*entry) == 18 * 8, "no line is left out");
	(void)words[0];
	(void)words[8];
	(void)words[16];
	(void)words[17];
}

/* A cheap partial comparison. The caller must compare the whole keys later. All lines of the entry
 * load together, or the packet would wait for the key and then again for the flow. */
static __always_inline bool entry_alike(const struct dfw_flow_entry *entry,
					const struct dfw_flow_key *key)
{
	const __u64 *x = (const __u64 *)&entry->key, *y = (const __u64 *)key;

	entry_touch(entry);
	return ((x[3] ^ y[3]) | (x[4] ^ y[4])) == 0;
}

#define TABLE_PAGE_ENTRIES (DFW_PAGE_BUCKETS * DFW_BUCKET_ENTRIES)

/* Returns the page's entry at `index`, or NULL if the index is too large. */
static __always_inline struct dfw_flow_entry *page_entry(struct dfw_flow_page *page, __u32 index)
{
	if (index >= TABLE_PAGE_ENTRIES)
		return NULL;
	barrier_var(index); /* keeps the compiler from using the index before the check */
	return &page->entries[0][0] + index;
}

/* Is the entry at this index in use, that is, does it have a tag? */
static __always_inline bool page_shows(const struct dfw_flow_page *page, __u32 index)
{
	__u32 number = index / DFW_BUCKET_ENTRIES;

	barrier_var(number);
	return page->tags[number % DFW_PAGE_BUCKETS] >> index % DFW_BUCKET_ENTRIES * 8 & 0xff;
}

/* The functions that search or insert are global functions, which the verifier checks only once,
 * and so return an index instead of a pointer. Inlined code is checked again for each state of its
 * callers. In a callback (bpf_loop, bpf_for_each_map_elem), everything ever written to the stack
 * makes states differ. */

/* Returns a mask with the top bit of each tag byte of the bucket that matches the hash. */
static __always_inline __u64 bucket_tops(struct bucket bucket, __u64 hash)
{
	return table_match(*(const volatile __u64 *)bucket.tags, dfw_flow_tag(hash));
}

/* Returns a mask of the bucket's entries that have the hash's tag. The bit number is 8 * entry +
 * bucket. */
static __always_inline __u64 bucket_match(struct bucket bucket, __u64 hash)
{
	return bucket_tops(bucket, hash) >> 7 << bucket.number;
}

/* Returns a mask of all entries in the page that have the hash's tag, numbered as in
 * bucket_match. */
static __always_inline __u64 page_match(const struct dfw_flow_page *page, __u64 hash)
{
	const volatile __u64 *tags = page->tags;
	const __u64 tag = dfw_flow_tag(hash);

	return table_match(tags[0], tag) >> 7 | table_match(tags[1], tag) >> 6 |
	       table_match(tags[2], tag) >> 5 | table_match(tags[3], tag) >> 4;
}

/* Returns the index in its page of the lowest match. */
static __always_inline __u32 match_index(__u64 matches)
{
	const __u64 lowest = matches & -matches, bit = lowest * TABLE_EACH_BYTE >> 56;
	const __u32 number = ((bit >> 1) - (bit >> 3)) % DFW_PAGE_BUCKETS; /* log2 of 1, 2, 4, 8 */

	return number * DFW_BUCKET_ENTRIES + table_index(lowest >> number << 7);
}

/* Returns the index of the key's live or vacant entry among the matches, or TABLE_PAGE_ENTRIES.
 * A DEAD entry of the key may still be there beside it. */
DFW_STEP int page_position(struct dfw_flow_page *page, const struct dfw_flow_key *key,
			   __u64 matches)
{
	if (!page || !key)
		return TABLE_PAGE_ENTRIES;
	for (int tries = 0; tries < TABLE_PAGE_ENTRIES && matches; tries++) {
		const __u32 index = match_index(matches);
		const struct dfw_flow_entry *entry = page_entry(page, index);

		if (!entry)
			break;
		entry_touch(entry);
		if (likely(entry_belongs_to(entry, key)))
			return index;
		matches &= matches - 1;
	}
	return TABLE_PAGE_ENTRIES;
}

static __always_inline __u32 bucket_index(struct bucket bucket, const struct dfw_flow_key *key,
					  __u64 hash)
{
	const __u64 matches = bucket_match(bucket, hash);

	return matches ? page_position(bucket.page, key, matches) : TABLE_PAGE_ENTRIES;
}

static __always_inline __u32 page_search(struct dfw_flow_page *page, const struct dfw_flow_key *key,
					 __u64 hash)
{
	const __u64 matches = page_match(page, hash);

	return matches ? page_position(page, key, matches) : TABLE_PAGE_ENTRIES;
}

/* Returns an entry that probably has the key, or NULL. Tries only the first two entries whose tags
 * match. */
static __always_inline struct dfw_flow_entry *page_guess(struct dfw_flow_page *page,
							 const struct dfw_flow_key *key, __u64 hash)
{
	__u64 matches = page_match(page, hash);

	for (int tries = 0; tries < 2 && matches; tries++) {
		struct dfw_flow_entry *entry = page_entry(page, match_index(matches));

		if (!entry || entry_alike(entry, key))
			return entry;
		matches &= matches - 1;
	}
	return NULL;
}

/* Does the page hold no flow, and has no flow overflowed from it? */
static __always_inline bool page_is_empty(const volatile struct dfw_flow_page *page)
{
	const __u64 tags = page->tags[0] | page->tags[1] | page->tags[2] | page->tags[3];

	return table_match(tags, 0) == TABLE_TAG_TOPS && !page->elsewhere;
}

static __always_inline bool bucket_has_strays(struct bucket bucket)
{
	return *(volatile __u32 *)&bucket.page->strays[bucket.number % DFW_PAGE_BUCKETS];
}

/* Returns the first entry of `tops` (see bucket_tops), if its key is alike. The caller must compare
 * the whole key. */
static __always_inline struct dfw_flow_entry *bucket_guess(struct bucket bucket, __u64 tops,
							   const struct dfw_flow_key *key)
{
	__u64 index;

	if (unlikely(!tops))
		return NULL;
	index = table_index(tops);
	barrier_var(index);
	if (unlikely(index >= DFW_BUCKET_ENTRIES || !entry_alike(&bucket.entries[index], key)))
		return NULL;
	return &bucket.entries[index];
}

static __always_inline void bucket_touch(struct bucket bucket, __u32 index)
{
	barrier_var(index);
	if (index < DFW_BUCKET_ENTRIES)
		entry_touch(&bucket.entries[index]);
}

/* A table up to this size stays in the second-level cache, where a prefetch gains nothing. */
#define TABLE_CACHED_PAGES 64

/* Returns bucket_tops. If a tag matches, it prefetches the flow's preferred entry. The CPU predicts
 * this branch from earlier packets, so it loads the tags and that entry in parallel. */
static __always_inline __u64 bucket_approach(void *table, struct bucket bucket, __u64 hash)
{
	const __u64 tops = bucket_tops(bucket, hash);

	if (context_map_entries(table) > TABLE_CACHED_PAGES) {
		barrier(); /* keeps the two branches in this order */
		if (likely(tops))
			bucket_touch(bucket, dfw_flow_home(hash));
	}
	return tops;
}

/* Prefetches the entry that has the key, or that an insert would use. */
static __always_inline void bucket_load(struct bucket bucket, __u64 hash)
{
	__u64 tags = *(const volatile __u64 *)bucket.tags;
	__u64 tops = table_match(tags, dfw_flow_tag(hash));
	__u32 index = dfw_flow_home(hash);

	if (!tops && tags >> index * 8 & 0xff)
		tops = table_match(tags, 0);
	bucket_touch(bucket, tops ? table_index(tops) : index);
}

/* Returns the entry's index in the page, or TABLE_PAGE_ENTRIES if it is not in the page. */
static __always_inline __u32 page_index(const struct dfw_flow_page *page,
					const struct dfw_flow_entry *entry)
{
	__u64 offset = (__u64)entry - (__u64)page->entries;

	return offset < sizeof(page->entries) ? (__u32)offset / sizeof(*entry) : TABLE_PAGE_ENTRIES;
}

static __always_inline void bucket_count_stray(struct bucket bucket, int change)
{
	__sync_fetch_and_add(&bucket.page->strays[bucket.number % DFW_PAGE_BUCKETS], change);
}

static __always_inline void bucket_show(struct bucket bucket, __u32 index, __u64 tag)
{
	/* Only an atomic operation that fetches is a memory barrier. */
	__u64 before = __sync_fetch_and_or(bucket.tags, tag << (index * 8 & 63));

	barrier_var(before);
}

static __always_inline void bucket_hide(struct bucket bucket, __u32 index)
{
	__u64 before = __sync_fetch_and_and(bucket.tags, ~(0xffULL << (index * 8 & 63)));

	barrier_var(before);
}

/* Clears the tag of a locked, DEAD entry whose key hashes to `bucket`. Returns false if the entry
 * is not in the bucket's page. */
static __always_inline bool bucket_forget(struct bucket bucket, const struct dfw_flow_entry *entry)
{
	__u32 index = page_index(bucket.page, entry);
	__u32 number = index / DFW_BUCKET_ENTRIES;

	if (index >= TABLE_PAGE_ENTRIES)
		return false;
	bucket_hide(page_bucket(bucket.page, number), index % DFW_BUCKET_ENTRIES);
	if (number != bucket.number)
		bucket_count_stray(bucket, -1);
	return true;
}

/* Results of putting a flow. */
#define ERRNO_FULL   (-7)    /* -E2BIG, as from a full BPF hash map */
#define ERRNO_EXISTS (-17)   /* -EEXIST */
#define ERRNO_BUSY   (-16)   /* -EBUSY */
#define WAS_OVER     (-1000) /* like ERRNO_EXISTS, but the replaced flow's connection had ended */

static __always_inline bool bucket_take_index(struct bucket bucket, __u32 index)
{
	return !(*bucket.tags >> (index * 8 & 63) & 0xff) &&
	       lock_try(&bucket.entries[index].flow.lock);
}

/* Locks a free entry of the bucket and returns its index. The caller holds the page's lock. */
static __always_inline int bucket_take_free(struct bucket bucket)
{
	__u64 tops = table_match(*bucket.tags, 0);

	for (int tries = 0; tries < DFW_BUCKET_ENTRIES && tops; tries++) {
		__u32 index = table_index(tops);

		barrier_var(index);
		if (index >= DFW_BUCKET_ENTRIES)
			break;
		if (bucket_take_index(bucket, index))
			return index;
		tops &= tops - 1;
	}
	return ERRNO_FULL;
}

/* A new half-open flow evicts an old one if its bucket is full. Flows are divided into kinds, by
 * protocol and by whether the VM began them. The kinds share the bucket fairly, so that a flood of
 * one does not hurt the others: the kind with the most entries loses its oldest flow. A new flow
 * takes nothing from a kind that has no more entries than its own.
 *
 * Resolved DNS names are stored here, too. A name that the policy uses (a wanted one) is never
 * evicted for an unused one, nor while the bucket has an unused one. */
static __always_inline __u32 kind_at(__u32 kinds, __u32 index)
{
	return kinds >> (index * DFW_KIND_BITS & 31) & DFW_KIND_MASK;
}

/* A bucket has four bits for the kind of each entry. This value has a 1 in each. */
#define KIND_EACH_INDEX 0x111111U
_Static_assert(DFW_KIND_BITS == 4 && DFW_BUCKET_ENTRIES == 6, "a digit for each place");

#define KIND_WANTED_NAME (DFW_KIND_NAME + DFW_KIND_BY_VM)

/* Returns the kind that loses a flow when `newcomer` enters a full bucket with these `kinds`. */
DFW_STEP __u32 kind_yields(__u32 kinds, __u32 newcomer)
{
	__u64 numbers = 0; /* a 4-bit count for each kind */
	__u32 yields = newcomer, max;

	for (__u32 index = 0; index < DFW_BUCKET_ENTRIES; index++)
		numbers += 1ULL << (kind_at(kinds, index) * 4 & 63);
	max = numbers >> (newcomer * 4 & 63) & 15;
	max += max > 0;
	for (__u32 index = 0; index < DFW_BUCKET_ENTRIES; index++) {
		__u32 kind = kind_at(kinds, index);
		__u32 number = numbers >> (kind * 4 & 63) & 15;

		if (number > max) {
			max = number;
			yields = kind;
		}
	}
	if (yields == KIND_WANTED_NAME &&
	    (newcomer == DFW_KIND_NAME || numbers >> DFW_KIND_NAME * 4 & 15))
		return DFW_KIND_NAME;
	return yields;
}

/* Counts the eviction of an entry about a host name. Pending DNS queries are not counted. */
DFW_STEP int name_evicted(__u32 slot, const struct dfw_flow_entry *entry)
{
	struct dfw_vport_state *state = vport_state(slot);

	if (state && entry && !entry->key.local_port)
		__sync_fetch_and_add(&state->names_evicted, 1);
	return 0;
}

static __always_inline void bucket_note_kind(struct bucket bucket, __u32 index, __u32 kind)
{
	__u32 *kinds = &bucket.page->kinds[bucket.number % DFW_PAGE_BUCKETS];
	__u32 shift = index * DFW_KIND_BITS & 31;

	*kinds = (*kinds & ~((__u32)DFW_KIND_MASK << shift)) | kind << shift;
}

#define TABLE_HAND_SHIFT 56

/* Evicts a flow of the kind `yields` from a full half-open bucket. The clock hand advances with
 * each eviction, so it meets the oldest flow of a kind first. Returns the index of the entry,
 * locked and with its tag cleared, or ERRNO_FULL. The caller overwrites the flow before it unlocks.
 * If this were inlined, the verifier would check the rest of the caller once for each try. */
DFW_STEP int bucket_take_oldest(struct dfw_flow_page *page, __u32 number, __u32 yields)
{
	struct bucket bucket;
	__u32 kinds, hand;

	if (!page)
		return ERRNO_FULL;
	bucket = page_bucket(page, number);
	kinds = page->kinds[bucket.number];
	hand = *(volatile __u64 *)bucket.tags >> TABLE_HAND_SHIFT;
	for (__u32 tries = 0; tries < DFW_BUCKET_ENTRIES; tries++) {
		__u32 index = (hand + tries) % DFW_BUCKET_ENTRIES;
		__u64 tag, before;

		barrier_var(index); /* the verifier must see the bound */
		if (index >= DFW_BUCKET_ENTRIES || kind_at(kinds, index) != yields ||
		    !lock_try(&bucket.entries[index].flow.lock))
			continue;
		/* One add moves the hand and clears the tag. A locked entry's tag is stable. */
		tag = *(volatile __u64 *)bucket.tags & 0xffULL << (index * 8 & 63);
		before = __sync_fetch_and_add(bucket.tags,
					      ((tries + 1ULL) << TABLE_HAND_SHIFT) - tag);
		barrier_var(before);
		return index;
	}
	return ERRNO_FULL;
}

/* Prefetches the entry that the next half-open flow gets if all in the bucket are of its kind. */
static __always_inline void bucket_load_next(struct bucket bucket)
{
	__u64 tags = *(const volatile __u64 *)bucket.tags;
	__u64 tops = table_match(tags, 0);

	bucket_touch(bucket, tops ? table_index(tops)
				  : (__u32)(tags >> TABLE_HAND_SHIFT) % DFW_BUCKET_ENTRIES);
}

/* Copies all of a flow but its lock. The caller holds the lock of `to`. */
static __always_inline void flow_write(struct dfw_flow *to, const struct dfw_flow *from)
{
	const __u64 *words = (const __u64 *)from;

	_Static_assert(offsetof(struct dfw_flow, lock) == 0 && sizeof(*to) == 13 * 8,
		       "copied by words");
	to->generation = from->generation;
	for (int i = 1; i < 13; i++)
		((__u64 *)to)[i] = words[i];
}

/* Locks a free entry for a confirmed flow and sets `bucket` to the entry's bucket. */
static __always_inline int page_take_free(struct bucket *bucket, __u64 hash)
{
	__u32 index = dfw_flow_home(hash), home = bucket->number;
	int taken;

	barrier_var(index);
	if (index < DFW_BUCKET_ENTRIES && bucket_take_index(*bucket, index))
		return index;
	taken = bucket_take_free(*bucket);
	for (__u32 i = 1; i < DFW_PAGE_BUCKETS && taken < 0; i++) {
		*bucket = page_bucket(bucket->page, home + i);
		taken = bucket_take_free(*bucket);
	}
	return taken;
}

enum put_flag {
	PUT_BUCKET = DFW_PAGE_BUCKETS - 1, /* mask: the low bits are the bucket's number */
	PUT_REPLACE = 1 << 4,		   /* a flow of the same key is replaced */
	PUT_EVICT = 1 << 5,		   /* evict another flow if the bucket is full */
	/* only an existing key may be written; a new one gets ERRNO_FULL */
	PUT_KNOWN = 1 << 6,
};
#define PUT_SLOT_SHIFT 8 /* the higher bits of the flags identify the vport, to report evictions */

/* Writes a flow into the entry that was found for its key, if that is vacant or `flags` has
 * PUT_REPLACE. Returns 0 if it was vacant, ERRNO_EXISTS or WAS_OVER if it was not, ERRNO_BUSY, or
 * ERRNO_FULL if the entry is NULL or has gone. */
static __always_inline int entry_replace(struct dfw_flow_entry *entry,
					 const struct dfw_flow_entry *new, const __u32 flags)
{
	int result;

	if (!entry)
		return ERRNO_FULL;
	if (unlikely(!lock_take(&entry->flow.lock)))
		return ERRNO_BUSY;
	if (unlikely(!entry_belongs_to(entry, &new->key))) {
		result = ERRNO_FULL;
	} else if (entry_is_vacant(entry)) {
		result = 0;
		flow_write(&entry->flow, &new->flow);
	} else if (flags & PUT_REPLACE) {
		result = entry->flow.flags & DFW_FLOW_OVER ? WAS_OVER : ERRNO_EXISTS;
		flow_write(&entry->flow, &new->flow);
	} else {
		result = ERRNO_EXISTS;
	}
	lock_free(&entry->flow.lock);
	return result;
}

/* Writes a flow into an allocated entry, sets its tag to make it visible, and unlocks it. */
static __always_inline void bucket_fill(struct bucket bucket, __u32 index,
					const struct dfw_flow_entry *new, __u64 hash)
{
	struct dfw_flow_entry *entry = &bucket.entries[index];

	entry->key = new->key;
	flow_write(&entry->flow, &new->flow);
	bucket_show(bucket, index, dfw_flow_tag(hash));
	lock_free(&entry->flow.lock);
}

/* Puts a confirmed flow with a new key into a locked page. `home`: the number of its bucket.
 * Returns its index in the page, or ERRNO_FULL. */
DFW_STEP int page_put(struct dfw_flow_page *page, const struct dfw_flow_entry *new, __u64 hash,
		      __u32 home)
{
	struct bucket bucket;
	int index;

	if (!page || !new)
		return ERRNO_FULL;
	bucket = page_bucket(page, home);
	index = page_take_free(&bucket, hash);
	barrier_var(index); /* newer compilers would drop the check that the verifier needs */
	if (index < 0 || index >= DFW_BUCKET_ENTRIES)
		return ERRNO_FULL;
	if (bucket.number != home)
		bucket_count_stray(page_bucket(page, home), 1);
	bucket_fill(bucket, index, new, hash);
	return bucket.number * DFW_BUCKET_ENTRIES + index;
}

/* Puts a half-open flow into its bucket of a locked page. `flags`: enum put_flag. Returns 0 or an
 * ERRNO_. */
DFW_STEP int bucket_put(struct dfw_flow_page *page, const struct dfw_flow_entry *new, __u64 hash,
			__u32 flags)
{
	struct dfw_flow_entry *entry;
	struct bucket bucket;
	__u32 kind;
	int index;

	if (!page || !new)
		return ERRNO_FULL;
	bucket = page_bucket(page, flags);
	kind = dfw_flow_kind(&new->key, new->flow.initiator);
	entry = page_entry(page, bucket_index(bucket, &new->key, hash));
	if (entry && !(flags & PUT_REPLACE))
		return ERRNO_EXISTS;
	if (entry) {
		int r = entry_replace(entry, new, PUT_REPLACE);

		/* The replacement may have the other initiator, and so another kind. */
		if (r == ERRNO_EXISTS)
			bucket_note_kind(bucket, page_index(page, entry) % DFW_BUCKET_ENTRIES,
					 kind);
		if (r != ERRNO_FULL)
			return r;
	}
	if (flags & PUT_KNOWN)
		return ERRNO_FULL;
	index = bucket_take_free(bucket);
	if (index < 0 && flags & PUT_EVICT) {
		const __u32 kinds = page->kinds[bucket.number];
		const __u32 yields =
			likely(kinds == kind * KIND_EACH_INDEX) ? kind : kind_yields(kinds, kind);

		index = bucket_take_oldest(page, bucket.number, yields);
		/* clang 22 knows the range of the result, and would omit the check in page_entry().
		 * The verifier does not know it. */
		barrier_var(index);
		if (index < 0)
			return ERRNO_FULL;
		entry = page_entry(page, bucket.number * DFW_BUCKET_ENTRIES + index);
		if (unlikely(entry && dfw_key_is_auxiliary(&entry->key))) {
			change_tell_auxiliary(&entry->key, flags >> PUT_SLOT_SHIFT);
			if (entry->key.protocol == DFW_NAME_PROTOCOL)
				name_evicted(flags >> PUT_SLOT_SHIFT, entry);
		} else if (unlikely(event_heard(DFW_EVENT_FLOW_CLOSED))) {
			event_half_open(flags >> PUT_SLOT_SHIFT, entry, true);
		}
	}
	barrier_var(index);
	if (index < 0 || index >= DFW_BUCKET_ENTRIES)
		return ERRNO_FULL;
	bucket_note_kind(bucket, index, kind);
	bucket_fill(bucket, index, new, hash);
	return 0;
}

#endif
