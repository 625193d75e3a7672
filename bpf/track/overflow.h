/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_OVERFLOW_H
#define DFW_BPF_OVERFLOW_H

#include "table.h"

/*
 * Tables that grow. A table is a small array of pages, plus overflow pages in the vport's hash
 * `more_flows`. The datapath makes an overflow page when a flow needs it, so growth needs no
 * daemon. No entry ever moves.
 *
 * A confirmed flow has a chain of pages: its page of the array, then those that dfw_overflow_page()
 * names. It takes the first one with space. A half-open flow has two buckets: one in the array, and
 * one in an overflow page. It takes the second if that page exists or the first bucket is full.
 *
 * These are the flow tables of a vport, the firewall's port of one NIC. A page has four buckets of
 * six entries. The overflow pages of confirmed flows form levels of growing size, and a chain
 * visits the levels in turn.
 *
 * Invariants, beside those of table.h:
 *   - Each page of a chain counts the flows that went past it, in `strays` and `elsewhere`. A flow
 *     is counted before it is visible. So a search may end at the first page that counts none.
 *   - A confirmed flow's entry is always allocated under the lock of its page of the array.
 *   - An overflow page of half-open flows belongs to one page of the array, which counts it in
 *     `elsewhere`. While it exists, no new key of its buckets enters the array. So no key is there
 *     twice, and a flood takes no lock of the array.
 *   - An overflow page is made locked and is freed locked. The kernel reuses its memory at once, so
 *     a CPU that has taken the lock checks the page's number.
 *   - A page that was used is freed only after it has held and counted no flow for OVERFLOW_IDLE.
 *     So no packet still points to one of its entries.
 *   - The lock of a page of the array comes before that of an overflow page. The maker of a
 *     half-open page takes them the other way; nobody waits for such a page while holding a page.
 */

#define OVERFLOW_TIME(ns) ((__u32)((ns) >> 30) + 1) /* about seconds, and never 0 */
#define OVERFLOW_IDLE	  2

static const struct dfw_flow_page locked_page = {.lock = 1};

/* Returns the bucket of a hash in the array of the vport's confirmed or half-open flows. */
static __always_inline struct bucket flow_bucket(__u32 slot, __u64 hash, bool half_opened)
{
	struct bucket bucket = {};
	void *table;

	if (!half_opened) {
		table = bpf_map_lookup_elem(&flows, &slot);
		return likely(table) ? table_bucket(table, hash) : bucket;
	}
	table = bpf_map_lookup_elem(&half_open, &slot);
	if (likely(table))
		bucket = table_bucket(table, hash);
	/* Keeps the two cases apart. A lookup that serves two maps is a slow, indirect call. */
	barrier();
	return bucket;
}

static __always_inline bool page_overflows(const struct dfw_flow_page *page)
{
	return *(const volatile __u32 *)&page->elsewhere;
}

/* Is this key of `flows` or `more_flows` that of a page of confirmed flows? */
static __always_inline bool page_of_confirmed(const void *key)
{
	return *(const __u32 *)key < DFW_OVERFLOW_HALF_OPEN;
}

/* ---- Overflow pages -------------------------------------------------------------------------- */

static __always_inline struct dfw_flow_page *overflow_page(__u32 slot, __u32 number)
{
	void *more = bpf_map_lookup_elem(&more_flows, &slot);

	return likely(more) ? bpf_map_lookup_elem(more, &number) : NULL;
}

/* Locks a page that was looked up by this number. False: it is busy, or has been freed. */
static __always_inline bool overflow_hold(struct dfw_flow_page *page, __u32 number)
{
	if (!lock_take(&page->lock))
		return false;
	if (likely(page->number == number)) {
		page->idle_since = 0;
		return true;
	}
	lock_free(&page->lock);
	return false;
}

/* Frees a locked page. If the deletion fails, unlocks the page and returns false. */
static __always_inline bool overflow_free(__u32 slot, struct dfw_flow_page *page)
{
	void *more = bpf_map_lookup_elem(&more_flows, &slot);
	__u32 number = page->number;

	if (more && bpf_map_delete_elem(more, &number) == 0)
		return true;
	lock_free(&page->lock);
	return false;
}

/* Allocates an overflow page. For half-open flows, `owner` is the array page that it extends;
 * otherwise it is NULL. Returns 0, also if another CPU was quicker, or a negative errno. */
DFW_STEP int overflow_make(__u32 slot, __u32 number, struct dfw_flow_page *owner)
{
	void *more = bpf_map_lookup_elem(&more_flows, &slot);
	int r = more ? bpf_map_update_elem(more, &number, &locked_page, BPF_NOEXIST) : ERRNO_FULL;
	struct dfw_vport_state *state;
	struct dfw_flow_page *page;

	if (r)
		return r == ERRNO_EXISTS ? 0 : r;
	page = bpf_map_lookup_elem(more, &number);
	if (!page)
		return ERRNO_BUSY;
	page->number = number;
	state = vport_state(slot);
	if (state)
		state->overflows = 1;
	if (owner) {
		__sync_fetch_and_add(&owner->elsewhere, 1);
		/* Another CPU may not have seen the new page yet, and may be inserting a key into
		 * the array. Taking the array page's lock waits for it to finish. */
		if (!lock_take(&owner->lock)) {
			if (overflow_free(slot, page))
				__sync_fetch_and_add(&owner->elsewhere, -1);
			return ERRNO_BUSY;
		}
		lock_free(&owner->lock);
	}
	lock_free(&page->lock);
	return 0;
}

/* A global BPF function cannot return a pointer. It returns an entry's location instead: the number
 * of its overflow page (0: the page of the array) and its index there. */
#define INDEX_INDEX_BITS 5
#define NO_INDEX	 TABLE_PAGE_ENTRIES

static __always_inline struct dfw_flow_entry *place_entry(__u32 slot, struct dfw_flow_page *page,
							  __u32 index)
{
	if (index >> INDEX_INDEX_BITS)
		page = overflow_page(slot, index >> INDEX_INDEX_BITS);
	return page ? page_entry(page, index % (1 << INDEX_INDEX_BITS)) : NULL;
}

/* ---- Confirmed flows ------------------------------------------------------------------------- */

/* In the functions below, `head` is the flow's page of the array, and `home` the number of its
 * bucket within a page. That number is the same in each page of the flow's chain. */

static __always_inline bool chain_goes_on(struct dfw_flow_page *page, __u32 home)
{
	return page_overflows(page) && bucket_has_strays(page_bucket(page, home));
}

static __always_inline void chain_count(struct dfw_flow_page *page, __u32 home, int change)
{
	bucket_count_stray(page_bucket(page, home), change);
	__sync_fetch_and_add(&page->elsewhere, change);
}

/* Caches the locations of entries in overflow pages, so that neither a connection's later packets
 * nor its successor on the same ports reads another page of the chain, not even the first. A word
 * has the upper half of the key's hash, and the location. All vports and CPUs share it without a
 * lock: it is only a hint. */
#define RECENT_BITS 17
static volatile __u64 recent_places[1 << RECENT_BITS];

static __always_inline volatile __u64 *recent_word(__u32 slot, const struct dfw_flow_key *key)
{
	return &recent_places[(dfw_flow_ordinal(key) + slot * 0x9e3779b9) % (1 << RECENT_BITS)];
}

static __always_inline void recent_note(__u32 slot, const struct dfw_flow_key *key, __u64 hash,
					__u32 place)
{
	*recent_word(slot, key) = hash >> 32 << 32 | place;
}

/* Returns the entry that was noted for the key, if it is still the key's. */
static __always_inline struct dfw_flow_entry *recent_entry(__u32 slot,
							   const struct dfw_flow_key *key,
							   __u64 hash)
{
	const __u64 word = *recent_word(slot, key);
	struct dfw_flow_entry *entry;

	if (word >> 32 != hash >> 32)
		return NULL;
	entry = place_entry(slot, NULL, (__u32)word);
	return entry && entry_belongs_to(entry, key) ? entry : NULL;
}

/* Walks the chain. Returns the location of the key's live or vacant entry, or NO_INDEX. */
DFW_STEP int chain_index(__u32 slot, struct dfw_flow_page *head, __u32 home,
			 const struct dfw_flow_key *key, __u64 hash)
{
	__u32 index;

	if (!head || !key)
		return NO_INDEX;
	index = page_search(head, key, hash);
	if (index < NO_INDEX || !chain_goes_on(head, home))
		return index;
	for (__u32 depth = 0; depth < DFW_OVERFLOW_DEPTH; depth++) {
		const __u32 number = dfw_overflow_page(&head->overflow, key, hash, depth);
		struct dfw_flow_page *page = overflow_page(slot, number);

		if (!page)
			break;
		index = page_search(page, key, hash);
		if (index < NO_INDEX) {
			index |= number << INDEX_INDEX_BITS;
			recent_note(slot, key, hash, index);
			return index;
		}
		if (!chain_goes_on(page, home))
			break;
	}
	return NO_INDEX;
}

/* Returns the key's live or vacant entry, or NULL. `head` is its bucket in the array. */
static __always_inline struct dfw_flow_entry *chain_search(__u32 slot, struct bucket head,
							   const struct dfw_flow_key *key,
							   __u64 hash)
{
	if (unlikely(!head.page))
		return NULL;
	if (!bucket_has_strays(head))
		return page_entry(head.page, bucket_index(head, key, hash));
	return place_entry(slot, head.page, chain_index(slot, head.page, head.number, key, hash));
}

/* While the number of flows that have overflowed a page of the array is in this range, most of them
 * are in the same bucket of the first overflow page. */
#define CHAIN_SHORT_LEAST 4
#define CHAIN_SHORT_MAX	  80

/* Are most flows in the last level of overflow pages? Levels fill in turn, so this follows from the
 * number of flows that overflowed the array. `heads` is the number of the array's pages. */
static __always_inline bool chain_is_long(const struct dfw_flow_page *head, __u64 heads)
{
	const __u32 before = dfw_level_end(&head->overflow, dfw_last_level(&head->overflow) - 1);

	return head->elsewhere * heads > 2ULL * TABLE_PAGE_ENTRIES * before;
}

/* Like bucket_guess, in the overflow page that most likely has the flow: the first of a short
 * chain, or the last level's of a long one. Each earlier page would cost a cache miss. */
static __always_inline struct dfw_flow_entry *chain_guess_likely(__u32 slot, void *table,
								 struct bucket head,
								 const struct dfw_flow_key *key,
								 __u64 hash)
{
	const struct dfw_overflow *overflow = &head.page->overflow;
	const bool is_short = head.page->elsewhere <= CHAIN_SHORT_MAX;
	struct dfw_flow_page *page;
	struct bucket bucket;

	if (is_short ? head.page->elsewhere < CHAIN_SHORT_LEAST
		     : !chain_is_long(head.page, context_map_entries(table)))
		return NULL;
	page = overflow_page(
		slot, is_short ? dfw_overflow_page(overflow, key, hash, 0)
			       : dfw_overflow_page(overflow, key, hash, dfw_last_level(overflow)));
	if (unlikely(!page))
		return NULL;
	bucket = page_bucket(page, head.number);
	if (!is_short)
		bucket_touch(bucket, dfw_flow_home(hash));
	return bucket_guess(bucket, bucket_tops(bucket, hash), key);
}

#define CHAIN_GUESS_DEPTH 4

/* Returns an entry that is probably the key's, with fewer calls than chain_index. In a full table
 * it misses a few flows in a thousand, which the slow path then finds. */
static __always_inline struct dfw_flow_entry *chain_guess(__u32 slot, struct dfw_flow_page *head,
							  __u32 home,
							  const struct dfw_flow_key *key,
							  __u64 hash)
{
	struct dfw_flow_entry *entry = page_guess(head, key, hash);
	struct dfw_flow_page *page = head;

	for (__u32 depth = 0; depth < CHAIN_GUESS_DEPTH && !entry && page_overflows(page);
	     depth++) {
		page = overflow_page(slot, dfw_overflow_page(&head->overflow, key, hash, depth));
		if (!page)
			break;
		/* A page at the end of a chain is seldom full, so most of its flows are in their
		 * own bucket. */
		if (!page_overflows(page))
			bucket_touch(page_bucket(page, home), dfw_flow_home(hash));
		entry = page_guess(page, key, hash);
	}
	return entry;
}

/* Each page of a chain counts the flows that have overflowed past it. This subtracts one flow from
 * those counts, in all pages before the overflow page at `depth`. */
DFW_STEP int chain_uncount(__u32 slot, struct dfw_flow_page *head, __u32 home,
			   const struct dfw_flow_key *key, __u32 depth)
{
	__u64 hash;

	if (!head || !key)
		return 0;
	hash = flow_hash(key);
	chain_count(head, home, -1);
	for (__u32 before = 0; before < DFW_OVERFLOW_DEPTH && before < depth; before++) {
		struct dfw_flow_page *page =
			overflow_page(slot, dfw_overflow_page(&head->overflow, key, hash, before));

		if (page)
			chain_count(page, home, -1);
	}
	return 0;
}

/* Inserts a new flow into an overflow page, which is allocated if necessary. Returns 0 or a
 * negative errno. If the page is full, it counts the flow as having overflowed, and the result is
 * PAGE_PASSED: try the next page. */
#define PAGE_PASSED 1
DFW_STEP int chain_put_at(__u32 slot, __u32 number, __u32 home, const struct dfw_flow_entry *entry,
			  __u64 hash)
{
	struct dfw_flow_page *page = overflow_page(slot, number);
	int r;

	if (!entry)
		return ERRNO_FULL;
	if (!page || !overflow_hold(page, number)) {
		r = overflow_make(slot, number, NULL);
		if (r < 0)
			return r;
		page = overflow_page(slot, number);
		if (!page || !overflow_hold(page, number))
			return ERRNO_BUSY;
	}
	r = page_put(page, entry, hash, home);
	if (r < 0)
		chain_count(page, home, 1);
	else
		recent_note(slot, &entry->key, hash, number << INDEX_INDEX_BITS | r);
	lock_free(&page->lock);
	return r < 0 ? PAGE_PASSED : 0;
}

/* Has the vport as many entries as its table is made for? More would make all chains long. */
static __always_inline bool chains_are_full(__u32 slot, const struct dfw_flow_page *head)
{
	const struct dfw_vport_state *state = vport_state(slot);
	void *table = bpf_map_lookup_elem(&flows, &slot);

	return !state || !table || !head->overflow.pages ||
	       state->flows >= (__s64)context_map_entries(table) * TABLE_PAGE_ENTRIES +
				       (__s64)head->overflow.pages * DFW_OVERFLOW_FILL_MAX;
}

/* Inserts a new flow into the overflow chain of a full, locked page of the array. Returns 0 or a
 * negative errno. */
DFW_STEP int chain_put(__u32 slot, struct dfw_flow_page *head, __u32 home,
		       const struct dfw_flow_entry *entry, __u64 hash)
{
	int r = PAGE_PASSED;
	__u32 depth;

	if (!head || !entry || chains_are_full(slot, head))
		return ERRNO_FULL;
	chain_count(head, home, 1);
	for (depth = 0; depth < DFW_OVERFLOW_DEPTH; depth++) {
		r = chain_put_at(slot, dfw_overflow_page(&head->overflow, &entry->key, hash, depth),
				 home, entry, hash);
		if (r != PAGE_PASSED)
			break;
	}
	if (r)
		chain_uncount(slot, head, home, &entry->key, depth);
	return r == PAGE_PASSED ? ERRNO_FULL : r;
}

/* Removes a DEAD, locked entry from its overflow page, and from the counts along its chain. */
static __always_inline void chain_forget(__u32 slot, struct dfw_flow_page *head, __u32 home,
					 const struct dfw_flow_entry *entry, __u64 hash)
{
	for (__u32 depth = 0; depth < DFW_OVERFLOW_DEPTH; depth++) {
		struct dfw_flow_page *page = overflow_page(
			slot, dfw_overflow_page(&head->overflow, &entry->key, hash, depth));

		if (page && bucket_forget(page_bucket(page, home), entry)) {
			chain_uncount(slot, head, home, &entry->key, depth);
			return;
		}
	}
}

/* ---- Half-open flows ------------------------------------------------------------------------- */

/* Returns a half-open flow's bucket in the overflow page. `owner` is its page of the array. */
static __always_inline struct bucket second_bucket(__u32 slot, const struct dfw_flow_page *owner,
						   __u64 hash)
{
	__u32 index = dfw_overflow_bucket(&owner->overflow, hash);
	struct dfw_flow_page *page = overflow_page(slot, index / DFW_PAGE_BUCKETS);

	return page ? page_bucket(page, index) : (struct bucket){};
}

/* Returns the location of a half-open flow in its overflow bucket, or NO_INDEX. After a miss a flow
 * may begin there, so its entry is prefetched. */
DFW_STEP int second_index(__u32 slot, const struct dfw_flow_page *owner,
			  const struct dfw_flow_key *key, __u64 hash)
{
	struct bucket bucket = owner ? second_bucket(slot, owner, hash) : (struct bucket){};
	__u32 index;

	if (!bucket.page)
		return NO_INDEX;
	index = bucket_index(bucket, key, hash);
	if (index < NO_INDEX)
		return dfw_overflow_bucket(&owner->overflow, hash) / DFW_PAGE_BUCKETS
			       << INDEX_INDEX_BITS |
		       index;
	bucket_load_next(bucket);
	return NO_INDEX;
}

#define HALF_OPEN_TRIES 3

/* Inserts a half-open flow, and evicts another if there is no space. `flags`: 0 or PUT_REPLACE.
 * Returns 0, ERRNO_EXISTS or ERRNO_BUSY. */
DFW_STEP int half_open_insert(__u32 slot, const struct dfw_flow_entry *new, __u64 hash, __u32 flags)
{
	const struct bucket first = flow_bucket(slot, hash, true);
	__u32 index;
	int r;

	if (!first.page || !new)
		return ERRNO_BUSY;
	index = dfw_overflow_bucket(&first.page->overflow, hash);
	flags |= slot << PUT_SLOT_SHIFT | (first.page->overflow.pages ? 0 : PUT_EVICT);
	for (int tries = 0; tries < HALF_OPEN_TRIES; tries++) {
		struct dfw_flow_page *page = NULL;

		if (tries || page_overflows(first.page))
			page = overflow_page(slot, index / DFW_PAGE_BUCKETS);
		if (page && overflow_hold(page, index / DFW_PAGE_BUCKETS)) {
			r = ERRNO_FULL;
			if (bucket_index(first, &new->key, hash) >= NO_INDEX)
				r = bucket_put(page, new, hash,
					       flags | PUT_EVICT | (index & PUT_BUCKET));
			lock_free(&page->lock);
			if (r != ERRNO_FULL)
				return r;
		}
		if (!lock_take(&first.page->lock))
			continue;
		if (page_overflows(first.page) && overflow_page(slot, index / DFW_PAGE_BUCKETS))
			r = bucket_put(first.page, new, hash, flags | PUT_KNOWN | first.number);
		else
			r = bucket_put(first.page, new, hash, flags | first.number);
		lock_free(&first.page->lock);
		if (r != ERRNO_FULL)
			return r;
		/* If no overflow page can be allocated, evict a flow from the array. */
		if (!(flags & PUT_EVICT) &&
		    overflow_make(slot, index / DFW_PAGE_BUCKETS, first.page))
			flags |= PUT_EVICT;
	}
	return ERRNO_BUSY;
}

/* ---- Shrinking ------------------------------------------------------------------------------- */

/* Frees an overflow page that has stayed empty for OVERFLOW_IDLE since an earlier call. Returns
 * true if it was freed. */
DFW_STEP bool overflow_release(__u32 slot, struct dfw_flow_page *page, __u64 now_ns)
{
	void *table = bpf_map_lookup_elem(&half_open, &slot);
	struct dfw_flow_page *owner;
	__u32 number, at = 0;

	if (!page || !table || !page_is_empty(page) || !lock_try(&page->lock))
		return false;
	if (!page->idle_since || !page_is_empty(page))
		page->idle_since = page_is_empty(page) ? OVERFLOW_TIME(now_ns) : 0;
	if (!page->idle_since || OVERFLOW_TIME(now_ns) < page->idle_since + OVERFLOW_IDLE) {
		lock_free(&page->lock);
		return false;
	}
	number = page->number;
	if (!overflow_free(slot, page))
		return false;
	owner = bpf_map_lookup_elem(table, &at);
	if (!owner || !dfw_overflow_has(&owner->overflow, number))
		return true;
	at = (number - owner->overflow.first) /
	     (owner->overflow.pages / context_map_entries(table));
	owner = bpf_map_lookup_elem(table, &at);
	if (owner)
		__sync_fetch_and_add(&owner->elsewhere, -1);
	return true;
}

#endif
