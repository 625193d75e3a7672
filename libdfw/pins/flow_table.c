// SPDX-License-Identifier: GPL-2.0
/* Accesses a vport's flow tables from user space. It has one for confirmed flows, which have seen
 * both directions, and one for half-open flows. Each is a preallocated array of pages with several
 * hash buckets. Flows that do not fit go to overflow pages, which are allocated on demand in the
 * hash map `more`. */
#include <sys/mman.h>

#include <bpf/bpf.h>

#include <dfw/flow_hash.h>

#include "arena.h"
#include "flow_table.h"
#include "util.h"

/* The array of half-open flows has this many pages, or a 64th of the table if that is more. */
#define HALF_OPEN_PAGES 3
#define HALF_OPEN_SHARE 64
/* Pages per batch lookup. The kernel needs space for a whole bucket of its hash map, which holds
 * one page on average. */
#define WALK_PAGES (FLOW_WALK_PART / FLOW_PAGE_ENTRIES)

/* Divides and rounds up. The result is at least 1. */
static uint32_t divide_up(uint32_t number, uint32_t by)
{
	if (number > by)
		return (number + by - 1) / by;
	return 1;
}

/* Sizes the table of confirmed flows. Pages fill unevenly, so some flows overflow before the array
 * is full. By Erlang's loss formula for 24 slots, an array with one slot per flow holds five sixths
 * of the flows, even under churn, and one that is an eighth larger holds nine tenths. The overflow
 * pages are sized for the rest. */
static struct flow_table_size confirmed_size(const struct dfw_profile *profile)
{
	uint32_t sure = profile->flow_table / 6 * 5;
	uint32_t rest = profile->max_flows > sure ? profile->max_flows - sure : 0;
	uint32_t chance = profile->max_flows / 10;
	uint32_t more = divide_up(MAX(rest, chance), DFW_OVERFLOW_FILL);

	return (struct flow_table_size){divide_up(profile->flow_table, FLOW_PAGE_ENTRIES),
					{DFW_OVERFLOW_CONFIRMED, DFW_OVERFLOW_DEPTH + more}};
}

/* Sizes the table of half-open flows. A flood evicts only from the overflow pages, so these get the
 * full capacity. A small table is only an array. */
static struct flow_table_size half_open_size(const struct dfw_profile *profile)
{
	uint32_t all = divide_up(profile->max_half_open, FLOW_PAGE_ENTRIES);
	uint32_t pages = divide_up(all, HALF_OPEN_SHARE);

	if (all <= 4 * HALF_OPEN_PAGES)
		return (struct flow_table_size){all, {DFW_OVERFLOW_HALF_OPEN, 0}};
	if (pages < HALF_OPEN_PAGES)
		pages = HALF_OPEN_PAGES;
	return (struct flow_table_size){pages,
					{DFW_OVERFLOW_HALF_OPEN, divide_up(all, pages) * pages}};
}

struct flow_table_size flow_table_size(const struct dfw_profile *profile, bool half_open)
{
	if (half_open)
		return half_open_size(profile);
	return confirmed_size(profile);
}

uint32_t flow_table_more(const struct dfw_profile *profile)
{
	return confirmed_size(profile).overflow.pages + half_open_size(profile).overflow.pages;
}

/* Maps the array's first `nr` pages into memory. Returns NULL, with errno, on failure. */
static struct dfw_flow_page *map_pages(int table, uint32_t nr)
{
	void *pages = mmap(NULL, nr * sizeof(struct dfw_flow_page), PROT_READ | PROT_WRITE,
			   MAP_SHARED, table, 0);

	if (pages == MAP_FAILED)
		return NULL;
	return pages;
}

int flow_table_init(int table, struct flow_table_size size)
{
	struct dfw_flow_page *pages = map_pages(table, size.pages);

	if (!pages)
		return -errno;
	for (uint32_t i = 0; i < size.pages; i++)
		pages[i].overflow = size.overflow;
	munmap(pages, size.pages * sizeof(*pages));
	return 0;
}

int flow_table_read_size(int table, struct flow_table_size *size)
{
	struct bpf_map_info info = {};
	uint32_t len = sizeof(info), zero = 0;
	struct dfw_flow_page page;
	int r = bpf_obj_get_info_by_fd(table, &info, &len);

	if (r < 0)
		return r;
	if (info.value_size != sizeof(page))
		return -ESTALE;
	r = bpf_map_lookup_elem(table, &zero, &page);
	if (r < 0)
		return r;
	*size = (struct flow_table_size){info.max_entries, page.overflow};
	return 0;
}

/* ---- Reading --------------------------------------------------------------------------------- */

unsigned int flow_page_entries(const struct dfw_flow_page *page,
			       const struct dfw_flow_entry **entries)
{
	unsigned int nr = 0;

	for (unsigned int b = 0; b < DFW_PAGE_BUCKETS; b++)
		for (unsigned int i = 0; i < DFW_BUCKET_ENTRIES; i++)
			if (page->tags[b] >> (8 * i) & 0xff)
				entries[nr++] = &page->entries[b][i];
	return nr;
}

struct table_walk {
	int (*each)(const struct dfw_flow_entry *entry, void *data);
	void *data;
	struct flow_table_size size;
};

/* Gives the page's entries to the walk's function. */
static int walk_page(const struct dfw_flow_page *page, const struct table_walk *walk)
{
	const struct dfw_flow_entry *entries[FLOW_PAGE_ENTRIES];
	unsigned int nr = flow_page_entries(page, entries);
	int r = 0;

	for (unsigned int i = 0; i < nr && r == 0; i++)
		r = walk->each(entries[i], walk->data);
	return r;
}

/* Looks up the half-open overflow pages of the array's page `owner`. A walk through `more` would
 * copy all confirmed flows, too. */
static int walk_owned(int more, uint32_t owner, const struct table_walk *walk)
{
	const uint32_t each = walk->size.overflow.pages / walk->size.pages;
	struct dfw_flow_page page;
	int r = 0;

	for (uint32_t i = 0; i < each && r == 0; i++) {
		const uint32_t number = walk->size.overflow.first + owner * each + i;

		r = bpf_map_lookup_elem(more, &number, &page);
		if (r == 0)
			r = walk_page(&page, walk);
		else if (r == -ENOENT)
			r = 0;
	}
	return r;
}

/* Walks a table of half-open flows, page by page. */
static int walk_half_open(int table, int more, const struct table_walk *walk)
{
	struct dfw_flow_page page;
	int r = 0;

	for (uint32_t i = 0; i < walk->size.pages && r == 0; i++) {
		r = bpf_map_lookup_elem(table, &i, &page);
		if (r == 0)
			r = walk_page(&page, walk);
		if (r == 0 && page.elsewhere)
			r = walk_owned(more, i, walk);
	}
	return r;
}

int flow_table_find(int table, int more, struct flow_table_size size, const __u64 *secret,
		    struct dfw_flow_entry *entry)
{
	const uint64_t hash = dfw_flow_hash(secret, &entry->key);
	const uint32_t numbers[] = {dfw_flow_bucket_index(hash, size.pages) / DFW_PAGE_BUCKETS,
				    dfw_overflow_bucket(&size.overflow, hash) / DFW_PAGE_BUCKETS};
	const struct dfw_flow_entry *entries[FLOW_PAGE_ENTRIES];
	struct dfw_flow_page page;

	for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
		int r = bpf_map_lookup_elem(i ? more : table, &numbers[i], &page);

		if (r < 0)
			return r;
		for (unsigned int k = flow_page_entries(&page, entries); k--;)
			if (entries[k]->flow.state != DFW_FLOW_DEAD &&
			    memcmp(&entries[k]->key, &entry->key, sizeof(entry->key)) == 0) {
				entry->flow = entries[k]->flow;
				return 0;
			}
	}
	return -ENOENT;
}

int flow_walk_begin(struct flow_walk *walk, int table, int more)
{
	struct flow_table_size size = {};
	int r = flow_table_read_size(table, &size);

	*walk = (struct flow_walk){.maps = {table, more}, .overflow = size.overflow};
	if (r < 0)
		return r;
	walk->pages = must_have(malloc(WALK_PAGES * sizeof(*walk->pages)));
	walk->entries = must_have(malloc(FLOW_WALK_PART * sizeof(*walk->entries)));
	return 0;
}

void flow_walk_end(struct flow_walk *walk)
{
	free(walk->pages);
	free(walk->entries);
	*walk = (struct flow_walk){.maps = {-1, -1}};
}

int flow_walk_next(struct flow_walk *walk)
{
	uint32_t numbers[WALK_PAGES], nr = WALK_PAGES;
	int r = bpf_map_lookup_batch(walk->maps[walk->at], walk->begun ? &walk->cursor : NULL,
				     &walk->cursor, numbers, walk->pages, &nr, NULL);

	walk->nr = 0;
	if (r == -EINTR)
		return 1;
	if (r < 0 && r != -ENOENT)
		return r;
	for (uint32_t i = 0; i < nr; i++) {
		walk->overflows |= walk->pages[i].elsewhere != 0;
		if (walk->at == 0 || dfw_overflow_has(&walk->overflow, numbers[i]))
			walk->nr += flow_page_entries(&walk->pages[i], walk->entries + walk->nr);
	}
	walk->begun = r == 0;
	if (r == 0)
		return 1;
	if (walk->at == 1 || !walk->overflows)
		return 0;
	walk->at = 1;
	return 1;
}

int flow_table_each(int table, int more,
		    int (*each)(const struct dfw_flow_entry *entry, void *data), void *data)
{
	struct table_walk visit = {.each = each, .data = data};
	_cleanup_(flow_walk_end) struct flow_walk walk = {};
	int r = flow_table_read_size(table, &visit.size), left = 1;

	if (r == 0 && visit.size.overflow.first == DFW_OVERFLOW_HALF_OPEN)
		return walk_half_open(table, more, &visit);
	if (r == 0)
		r = flow_walk_begin(&walk, table, more);
	while (r == 0 && left > 0) {
		left = flow_walk_next(&walk);
		for (uint32_t i = 0; i < walk.nr && r == 0; i++)
			r = each(walk.entries[i], data);
	}
	if (r)
		return r;
	return left;
}

/* ---- Filling --------------------------------------------------------------------------------- */

int flow_filler_begin(struct flow_filler *filler, int table, const __u64 *secret)
{
	int r;

	*filler = (struct flow_filler){.secret = secret};
	r = flow_table_read_size(table, &filler->size);
	if (r < 0)
		return r;
	filler->pages = map_pages(table, filler->size.pages);
	if (!filler->pages)
		return -errno;
	filler->overflow = calloc(filler->size.overflow.pages + 1, sizeof(*filler->overflow));
	if (!filler->overflow)
		return -ENOMEM;
	return 0;
}

void flow_filler_end(struct flow_filler *filler)
{
	if (filler->pages)
		munmap(filler->pages, filler->size.pages * sizeof(*filler->pages));
	for (uint32_t i = 0; filler->overflow && i < filler->size.overflow.pages; i++)
		free(filler->overflow[i]);
	free(filler->overflow);
	*filler = (struct flow_filler){};
}

/* Finds or allocates an overflow page; NULL if out of memory. A new one is counted in `owner`, if
 * given. */
static struct dfw_flow_page *filler_page(struct flow_filler *filler, uint32_t number,
					 struct dfw_flow_page *owner)
{
	struct dfw_flow_page **page = &filler->overflow[number - filler->size.overflow.first];

	if (*page)
		return *page;
	*page = calloc(1, sizeof(**page));
	if (!*page)
		return NULL;
	(*page)->number = number;
	if (owner)
		owner->elsewhere++;
	return *page;
}

/* Puts the entry into the bucket, in its preferred slot if that is free. Returns the slot, or
 * -1. */
static int fill_bucket(struct dfw_flow_page *page, uint32_t bucket, uint64_t hash,
		       const struct dfw_flow_entry *entry)
{
	for (uint32_t i = 0; i < DFW_BUCKET_ENTRIES; i++) {
		uint32_t index = (dfw_flow_home(hash) + i) % DFW_BUCKET_ENTRIES;

		if (page->tags[bucket] >> (8 * index) & 0xff)
			continue;
		page->entries[bucket][index] = *entry;
		page->entries[bucket][index].flow.lock = 0;
		page->tags[bucket] |= (uint64_t)dfw_flow_tag(hash) << (8 * index);
		return (int)index;
	}
	return -1;
}

/* Inserts a confirmed flow: into the bucket that it hashes to (`home`), or else into another bucket
 * of that page, or else into an overflow page. */
static int fill_confirmed(struct flow_filler *filler, struct dfw_flow_page *page, uint32_t home,
			  uint64_t hash, const struct dfw_flow_entry *entry)
{
	for (uint32_t depth = 0; page; depth++) {
		if (fill_bucket(page, home, hash, entry) >= 0)
			return 0;
		page->strays[home]++;
		for (uint32_t i = 1; i < DFW_PAGE_BUCKETS; i++)
			if (fill_bucket(page, (home + i) % DFW_PAGE_BUCKETS, hash, entry) >= 0)
				return 0;
		page->elsewhere++;
		if (depth == DFW_OVERFLOW_DEPTH || !filler->size.overflow.pages)
			return -E2BIG;
		page = filler_page(
			filler, dfw_overflow_page(&filler->size.overflow, &entry->key, hash, depth),
			NULL);
	}
	return -ENOMEM;
}

/* Tries the flow's bucket in the array, and then its bucket in the overflow pages. */
static int fill_half_open(struct flow_filler *filler, struct dfw_flow_page *page, uint32_t bucket,
			  uint64_t hash, const struct dfw_flow_entry *entry)
{
	int index = fill_bucket(page, bucket, hash, entry);

	if (index < 0 && filler->size.overflow.pages) {
		uint32_t second = dfw_overflow_bucket(&filler->size.overflow, hash);

		page = filler_page(filler, second / DFW_PAGE_BUCKETS, page);
		if (!page)
			return -ENOMEM;
		bucket = second % DFW_PAGE_BUCKETS;
		index = fill_bucket(page, bucket, hash, entry);
	}
	if (index < 0)
		return -E2BIG;
	page->kinds[bucket] |= dfw_flow_kind(&entry->key, entry->flow.initiator)
			       << (DFW_KIND_BITS * index);
	return 0;
}

int flow_filler_put(struct flow_filler *filler, const struct dfw_flow_entry *entry)
{
	uint64_t hash = dfw_flow_hash(filler->secret, &entry->key);
	uint32_t index = dfw_flow_bucket_index(hash, filler->size.pages);
	struct dfw_flow_page *page = &filler->pages[index / DFW_PAGE_BUCKETS];

	if (filler->size.overflow.first == DFW_OVERFLOW_HALF_OPEN)
		return fill_half_open(filler, page, index % DFW_PAGE_BUCKETS, hash, entry);
	return fill_confirmed(filler, page, index % DFW_PAGE_BUCKETS, hash, entry);
}

int flow_filler_write(const struct flow_filler *filler, int more)
{
	int r = 0;

	for (uint32_t i = 0; i < filler->size.overflow.pages && r == 0; i++) {
		const struct dfw_flow_page *page = filler->overflow[i];

		if (page)
			r = bpf_map_update_elem(more, &page->number, page, BPF_NOEXIST);
	}
	return r;
}
