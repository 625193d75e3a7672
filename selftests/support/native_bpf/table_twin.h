/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TABLE_TWIN_H
#define DFW_TABLE_TWIN_H

/* Checks the invariants of bpf/track/table.h and bpf/track/overflow.h on a table at rest. It copies
 * all pages, takes each flow out of the counts that it should be in, and expects that no count is
 * left. */

#include <stdlib.h>
#include <string.h>

#include <dfw/flow_hash.h>

#include "check.h"
#include "libdfw/pins/flow_table.h"

struct table_copy {
	struct flow_table_size size;
	bool half_open;
	struct dfw_flow_page *pages; /* the array, then the overflow pages; a missing one is zero */
};

static inline struct dfw_flow_page *copied_overflow(const struct table_copy *copy, uint32_t number)
{
	return &copy->pages[copy->size.pages + number - copy->size.overflow.first];
}

static inline unsigned int times_in_page(const struct dfw_flow_page *page,
					 const struct dfw_flow_key *key)
{
	const struct dfw_flow_entry *entries[FLOW_PAGE_ENTRIES];
	unsigned int times = 0;

	for (unsigned int i = flow_page_entries(page, entries); i--;)
		times += memcmp(&entries[i]->key, key, sizeof(*key)) == 0;
	return times;
}

/* Follows a flow from its page of the array to the place where it was found. */
static inline void table_check_flow(const struct table_copy *copy, struct dfw_flow_page *page,
				    uint32_t bucket, uint32_t position, uint64_t hash)
{
	const struct dfw_flow_entry *entry = &page->entries[bucket][position];
	const uint32_t index = dfw_flow_bucket_index(hash, copy->size.pages);
	struct dfw_flow_page *at = &copy->pages[index / DFW_PAGE_BUCKETS];
	uint32_t home = index % DFW_PAGE_BUCKETS;

	for (uint32_t depth = 0; at != page && depth < DFW_OVERFLOW_DEPTH; depth++) {
		const uint32_t second = dfw_overflow_bucket(&copy->size.overflow, hash);

		CHECK(times_in_page(at, &entry->key) == 0);
		if (copy->half_open) {
			at = copied_overflow(copy, second / DFW_PAGE_BUCKETS);
			home = second % DFW_PAGE_BUCKETS;
		} else {
			at->strays[home]--;
			at->elsewhere--;
			at = copied_overflow(copy, dfw_overflow_page(&copy->size.overflow,
								     &entry->key, hash, depth));
		}
	}
	CHECK(at == page && times_in_page(page, &entry->key) == 1);
	CHECK((uint8_t)(page->tags[bucket] >> (8 * position)) == dfw_flow_tag(hash));
	if (copy->half_open)
		CHECK(home == bucket &&
		      (page->kinds[bucket] >> (DFW_KIND_BITS * position) & DFW_KIND_MASK) ==
			      dfw_flow_kind(&entry->key, entry->flow.initiator));
	else
		page->strays[home] -= home != bucket;
}

/* `read` copies a page of the array or of `more_flows`, if it exists. Returns the number of the
 * table's overflow pages. */
static inline size_t table_check(struct flow_table_size size, const volatile __u64 *secret,
				 bool (*read)(bool overflow, uint32_t key,
					      struct dfw_flow_page *page, void *data),
				 void *data)
{
	const uint32_t all = size.pages + size.overflow.pages;
	const struct table_copy copy = {size, size.overflow.first == DFW_OVERFLOW_HALF_OPEN,
					calloc(all, sizeof(*copy.pages))};
	size_t made = 0;

	if (!copy.pages)
		abort();
	for (uint32_t i = 0; i < size.pages; i++)
		CHECK(read(false, i, &copy.pages[i], data));
	for (uint32_t i = 0; i < size.overflow.pages; i++) {
		if (!read(true, size.overflow.first + i, &copy.pages[size.pages + i], data))
			continue;
		made++;
		CHECK(copy.pages[size.pages + i].number == size.overflow.first + i);
		copy.pages[(uint64_t)i * size.pages / size.overflow.pages].elsewhere -=
			copy.half_open;
	}
	for (struct dfw_flow_page *page = copy.pages; page < copy.pages + all; page++) {
		for (uint32_t i = 0; i < FLOW_PAGE_ENTRIES; i++) {
			const uint32_t bucket = i / DFW_BUCKET_ENTRIES,
				       index = i % DFW_BUCKET_ENTRIES;
			const struct dfw_flow_entry *entry = &page->entries[bucket][index];

			CHECK(entry->flow.lock == 0);
			if (page->tags[bucket] >> (8 * index) & 0xff)
				table_check_flow(&copy, page, bucket, index,
						 dfw_flow_hash(secret, &entry->key));
		}
	}
	for (const struct dfw_flow_page *page = copy.pages; page < copy.pages + all; page++) {
		CHECK(page->lock == 0 && page->elsewhere == 0);
		for (uint32_t bucket = 0; bucket < DFW_PAGE_BUCKETS; bucket++)
			CHECK(copy.half_open || page->strays[bucket] == 0);
	}
	free(copy.pages);
	return made;
}

#endif
