// SPDX-License-Identifier: GPL-2.0
/* Keeps one vport's flows and the compacted log of their changes.
 *
 * The log has each flow once, at its last change, and is replicated to other hosts. A young flow is
 * kept out of the log until it reaches a minimum age. A deferred flow has only light traffic, which
 * is logged with a delay. */
#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "sync/flows.h"
#include "common/base/sorted.h"
#include "sync/hash.h"

#define NO_ITEM	    UINT32_MAX
#define ITEM_BYTES  UINT8_MAX /* the longest encoding of an entry */
#define SPARE_ITEMS 8	      /* a new block has space for at least this many more flows */
/* The least intervals between two passes over all items. Large tables wait longer. */
#define ADMIT_MS	    100
#define ADMIT_ITEMS_PER_MS  2048
#define SHRINK_MS	    2000
#define SHRINK_ITEMS_PER_MS 64

static_assert(FLOW_RECORD_BYTES + 2 * WIRE_VARINT <= ITEM_BYTES, "an item holds any entry");

enum item_kind { ITEM_GAP, ITEM_YOUNG, ITEM_LOGGED, ITEM_DEFERRED, ITEM_TOMBSTONE };

struct flow_item {
	uint64_t sequence : 52; /* a young flow repeats the last one that was assigned */
	uint64_t kind : 3;	/* enum item_kind */
	uint64_t marked : 1;
	uint64_t size : 8; /* of its encoding, which begins with the key */
	int64_t changed_ms;
	uint32_t offset; /* of that encoding in the block's `bytes` */
	uint32_t next;	 /* in the hash chain */
};

/* ---- Records --------------------------------------------------------------------------------- */

uint64_t flow_record_hash(const struct flow_record *record)
{
	uint64_t words[] = {
		record->epoch,
		record->version,
		(uint64_t)record->rule << 32 | record->generation,
		(uint64_t)record->state << 40 | (uint64_t)record->initiator << 32 |
			(uint64_t)record->scale[0] << 24 | (uint64_t)record->scale[1] << 16 |
			(uint64_t)record->leg_flags[0] << 8 | record->leg_flags[1],
	};
	uint64_t key_hash = sync_hash_bytes(&record->key, sizeof(record->key), 1);
	uint64_t hash = sync_hash_bytes(words, sizeof(words), key_hash);

	return sync_hash_bytes(record->legs, sizeof(record->legs), hash);
}

bool flow_record_same(const struct flow_record *a, const struct flow_record *b, bool order)
{
	return (!order || (a->epoch == b->epoch && a->version == b->version)) &&
	       a->rule == b->rule && a->generation == b->generation &&
	       a->incarnation == b->incarnation && a->state == b->state &&
	       a->initiator == b->initiator && !memcmp(a->scale, b->scale, sizeof(a->scale)) &&
	       !memcmp(a->leg_flags, b->leg_flags, sizeof(a->leg_flags)) &&
	       !memcmp(a->legs, b->legs, sizeof(a->legs)) &&
	       !memcmp(&a->key, &b->key, sizeof(a->key));
}

struct flow_record flow_record_at(const struct flow_entry *entry, int64_t now)
{
	struct flow_record record = entry->record;

	record.idle_ms += (uint64_t)(now - entry->changed_ms);
	record.age_ms += (uint64_t)(now - entry->changed_ms);
	return record;
}

/* Updates the table's counts and hash. The hash is a sum, because with XOR a duplicate flow would
 * cancel out. */
static void account(struct flow_table *table, const struct flow_entry *entry, int sign)
{
	if (!entry->sequence)
		table->young += (uint64_t)sign;
	if (entry->deferred_bytes)
		table->deferred += (uint64_t)sign;
	if (entry->record.flags & FLOW_GONE) {
		table->dead += (uint64_t)sign;
	} else {
		table->count += (uint64_t)sign;
		if (entry->record.flags & FLOW_HALF_OPEN)
			table->half_open += (uint64_t)sign;
		if (entry->record.flags & FLOW_HALF_OPEN && dfw_key_is_note(&entry->record.key))
			table->notes += (uint64_t)sign;
		table->hash += (uint64_t)sign * flow_record_hash(&entry->record);
	}
}

static void xor_with_base(struct flow_record *record, const struct flow_base *base)
{
	record->epoch ^= base->epoch;
	record->version ^= base->version;
	record->rule ^= base->rule;
	record->generation ^= base->generation;
}

static struct flow_entry *read_item(const struct flow_block *block, uint32_t index,
				    struct flow_entry *entry)
{
	const struct flow_item *item = &block->items[index];
	struct reader reader;

	reader_init(&reader, block->bytes + item->offset, item->size);
	get_flow(&reader, &entry->record);
	xor_with_base(&entry->record, &block->base);
	entry->sequence = item->kind == ITEM_YOUNG ? 0 : item->sequence;
	entry->changed_ms = entry->logged_ms = item->changed_ms;
	entry->deferred_bytes = 0;
	entry->marked = item->marked;
	entry->index = index;
	if (item->kind == ITEM_DEFERRED) {
		entry->deferred_bytes = get_varint(&reader);
		entry->logged_ms -= (int64_t)get_varint(&reader);
	}
	return entry;
}

static enum item_kind item_kind_of(const struct flow_entry *entry)
{
	if (!entry->sequence)
		return ITEM_YOUNG;
	if (entry->record.flags & FLOW_GONE)
		return ITEM_TOMBSTONE;
	if (entry->deferred_bytes)
		return ITEM_DEFERRED;
	return ITEM_LOGGED;
}

/* Stores the entry in the item. The caller has reserved the space. */
static void write_item(struct flow_block *block, struct flow_item *item,
		       const struct flow_entry *entry)
{
	struct flow_record record = entry->record;
	uint8_t bytes[ITEM_BYTES], size;
	struct writer writer;

	if (!block->bytes_used)
		block->base = (struct flow_base){record.epoch, record.version, record.rule,
						 record.generation};
	xor_with_base(&record, &block->base);
	writer_init(&writer, bytes, sizeof(bytes));
	put_flow(&writer, &record);
	item->kind = item_kind_of(entry);
	if (item->kind == ITEM_DEFERRED) {
		put_varint(&writer, entry->deferred_bytes);
		put_varint(&writer, (uint64_t)(entry->changed_ms - entry->logged_ms));
	}
	size = (uint8_t)writer_used(&writer);
	if (size > item->size) {
		item->offset = block->bytes_end;
		block->bytes_end += size;
	}
	memcpy(block->bytes + item->offset, bytes, size);
	block->bytes_used = block->bytes_used - item->size + size;
	item->size = size;
	item->changed_ms = entry->changed_ms;
	item->marked = entry->marked;
}

/* ---- Lookup ---------------------------------------------------------------------------------- */

static const uint8_t *encode_key(const struct dfw_flow_key *key, uint8_t bytes[FLOW_KEY_BYTES])
{
	struct writer writer;

	writer_init(&writer, bytes, FLOW_KEY_BYTES);
	put_flow_key(&writer, key);
	return bytes;
}

static uint64_t encoded_key_hash(const uint8_t *key)
{
	return sync_hash_bytes(key, flow_key_bytes(key), 1);
}

uint64_t flow_key_hash(const struct dfw_flow_key *key)
{
	uint8_t bytes[FLOW_KEY_BYTES];

	return encoded_key_hash(encode_key(key, bytes));
}

static uint32_t *flow_bucket_of(const struct flow_block *block, uint64_t key_hash)
{
	return &block->buckets[(key_hash >> 32) * block->capacity >> 32];
}

void flows_prefetch_far(const struct flow_table *table, uint64_t key_hash)
{
	if (table->block.capacity)
		__builtin_prefetch(flow_bucket_of(&table->block, key_hash));
}

void flows_prefetch_near(const struct flow_table *table, uint64_t key_hash)
{
	const struct flow_block *block = &table->block;

	if (block->capacity && *flow_bucket_of(block, key_hash) != NO_ITEM)
		__builtin_prefetch(&block->items[*flow_bucket_of(block, key_hash)]);
}

/* Returns the link of the key's hash chain that has its item, or NO_ITEM at the chain's end. */
static uint32_t *find_link(const struct flow_block *block, const struct dfw_flow_key *key)
{
	uint8_t wanted[FLOW_KEY_BYTES];
	uint32_t *link = flow_bucket_of(block, encoded_key_hash(encode_key(key, wanted)));

	for (; *link != NO_ITEM; link = &block->items[*link].next) {
		const uint8_t *other = block->bytes + block->items[*link].offset;

		if (other[0] == wanted[0] && memcmp(other, wanted, flow_key_bytes(wanted)) == 0)
			break;
	}
	return link;
}

struct flow_entry *flows_find(const struct flow_table *table, const struct dfw_flow_key *key,
			      struct flow_entry *entry)
{
	const uint32_t index = table->block.capacity ? *find_link(&table->block, key) : NO_ITEM;

	if (index == NO_ITEM)
		return NULL;
	return read_item(&table->block, index, entry);
}

/* ---- Memory ---------------------------------------------------------------------------------- */

static size_t block_size(size_t items, size_t bytes)
{
	return items * (sizeof(struct flow_item) + sizeof(uint32_t)) + bytes;
}

/* free() alone would keep the pages of a block in the middle of the heap. */
static void block_free(struct flow_block *block)
{
	const size_t size = block_size(block->capacity, block->bytes_capacity);
	const size_t page = (size_t)getpagesize();
	const size_t skipped = -(uintptr_t)block->items % page;

	if (size >= skipped + page)
		madvise((char *)block->items + skipped, (size - skipped) / page * page,
			MADV_DONTNEED);
	free(block->items);
	*block = (struct flow_block){0};
}

static void block_append(struct flow_block *block, struct flow_item item, const uint8_t *bytes)
{
	uint32_t *bucket = flow_bucket_of(block, encoded_key_hash(bytes));

	item.offset = block->bytes_end;
	item.next = *bucket;
	memcpy(block->bytes + item.offset, bytes, item.size);
	block->bytes_end += item.size;
	block->bytes_used += item.size;
	*bucket = block->end;
	block->items[block->end++] = item;
}

/* Copies the flows to a new block, with `percent` of the space that they need. */
static int replace_block(struct flow_table *table, uint64_t percent)
{
	struct flow_block *old = &table->block;
	const uint64_t items = (table->count + table->dead) * percent / 100 + SPARE_ITEMS;
	const uint64_t bytes = old->bytes_used * percent / 100 + SPARE_ITEMS * ITEM_BYTES;
	struct flow_block block = {.capacity = (uint32_t)items, .bytes_capacity = (uint32_t)bytes};

	if (bytes > UINT32_MAX)
		return -ENOMEM;
	block.items = malloc(block_size(items, bytes));
	if (!block.items)
		return -ENOMEM;
	block.base = old->base;
	block.buckets = (uint32_t *)(block.items + items);
	block.bytes = (uint8_t *)(block.buckets + items);
	for (uint32_t i = 0; i < block.capacity; i++)
		block.buckets[i] = NO_ITEM;
	for (uint32_t i = old->begin; i < old->end; i++)
		if (old->items[i].kind != ITEM_GAP)
			block_append(&block, old->items[i], old->bytes + old->items[i].offset);
	block_free(old);
	table->block = block;
	table->shrink_ms = 0;
	return 0;
}

static bool block_is_full(const struct flow_block *block)
{
	return block->end == block->capacity ||
	       block->bytes_capacity - block->bytes_end < ITEM_BYTES;
}

/* Makes space for one more item and its record. That may renumber the items. */
static int reserve_item(struct flow_table *table)
{
	if (block_is_full(&table->block))
		return replace_block(table, 200);
	return 0;
}

int64_t flows_shrink(struct flow_table *table, int64_t now)
{
	const struct flow_block *block = &table->block;
	const size_t items = table->count + table->dead + SPARE_ITEMS;
	const size_t needed = block_size(items, block->bytes_used + SPARE_ITEMS * ITEM_BYTES);

	if (block_size(block->capacity, block->bytes_capacity) <= needed + needed / 8) {
		table->shrink_ms = 0;
		return INT64_MAX;
	}
	if (!table->shrink_ms)
		table->shrink_ms = now + SHRINK_MS + (int64_t)(items / SHRINK_ITEMS_PER_MS);
	if (now < table->shrink_ms)
		return table->shrink_ms;
	if (replace_block(table, 103) < 0)
		return now + SHRINK_MS;
	return INT64_MAX;
}

void flows_free(struct flow_table *table)
{
	block_free(&table->block);
	*table = (struct flow_table){0};
}

/* ---- Changes --------------------------------------------------------------------------------- */

/* Takes the link's item out of the table, and leaves a gap. *old receives its entry. */
static void unlink_item(struct flow_table *table, uint32_t *link, struct flow_entry *old)
{
	struct flow_item *item = &table->block.items[*link];

	account(table, read_item(&table->block, *link, old), -1);
	table->block.bytes_used -= item->size;
	item->kind = ITEM_GAP;
	*link = item->next;
}

static void note_young(struct flow_table *table, const struct flow_entry *entry)
{
	const int64_t began_ms = entry->changed_ms - (int64_t)entry->record.age_ms;

	if (!table->young || began_ms < table->young_since_ms)
		table->young_since_ms = began_ms;
}

int flows_put(struct flow_table *table, int64_t now, const struct flow_record *record, bool young)
{
	struct flow_entry entry = {.record = *record, .changed_ms = now, .marked = true}, old;
	struct flow_block *block = &table->block;
	struct flow_item item = {0};
	bool was_young = false;
	uint32_t *link;

	if (reserve_item(table))
		return -ENOMEM;
	link = find_link(block, &record->key);
	if (*link != NO_ITEM) {
		unlink_item(table, link, &old);
		was_young = !old.sequence;
		/* A flow that is already in the log stays there, however young it is. */
		young = young && was_young;
	}
	if (record->flags & FLOW_GONE && (young || was_young))
		return 0;
	if (young)
		note_young(table, &entry);
	else
		entry.sequence = ++table->head;
	item.sequence = table->head;
	item.next = *link;
	write_item(block, &item, &entry);
	*link = block->end;
	block->items[block->end++] = item;
	account(table, &entry, 1);
	return 0;
}

int flows_rewrite(struct flow_table *table, const struct flow_entry *entry)
{
	struct flow_block *block = &table->block;
	struct flow_entry old;

	if (reserve_item(table))
		return -ENOMEM;
	read_item(block, *find_link(block, &entry->record.key), &old);
	account(table, &old, -1);
	write_item(block, &block->items[old.index], entry);
	account(table, entry, 1);
	return 0;
}

bool flows_purged(const struct flow_table *table, const struct flow_record *record)
{
	if (record->epoch != table->purged_epoch)
		return record->epoch < table->purged_epoch;
	return record->version <= table->purged_version;
}

static void add_tombstone(struct flow_table *table, const struct flow_record *record)
{
	if (flows_purged(table, record))
		return;
	table->purged_epoch = record->epoch;
	table->purged_version = record->version;
}

void flows_remove(struct flow_table *table, const struct dfw_flow_key *key)
{
	struct flow_entry old;

	unlink_item(table, find_link(&table->block, key), &old);
	if (old.record.flags & FLOW_GONE)
		add_tombstone(table, &old.record);
}

static void remove_item(struct flow_table *table, uint32_t index)
{
	struct flow_entry entry;

	read_item(&table->block, index, &entry);
	flows_remove(table, &entry.record.key);
}

void flows_unmark(struct flow_table *table)
{
	for (uint32_t i = table->block.begin; i < table->block.end; i++)
		table->block.items[i].marked = false;
}

void flows_mark(struct flow_table *table, const struct dfw_flow_key *key)
{
	table->block.items[*find_link(&table->block, key)].marked = true;
}

void flows_remove_unmarked_young(struct flow_table *table)
{
	const struct flow_block *block = &table->block;

	for (uint32_t i = block->begin; table->young && i < block->end; i++)
		if (block->items[i].kind == ITEM_YOUNG && !block->items[i].marked)
			remove_item(table, i);
}

/* ---- The log --------------------------------------------------------------------------------- */

/* Index of the first item after `sequence`. */
static uint32_t log_upper(const struct flow_block *block, uint64_t sequence)
{
	return (uint32_t)LOWER_BOUND(i, block->begin, block->end,
				     block->items[i].sequence <= sequence);
}

static struct flow_entry *read_logged(const struct flow_block *block, uint32_t from,
				      struct flow_entry *entry)
{
	for (uint32_t i = from; i < block->end; i++)
		if (block->items[i].kind != ITEM_GAP && block->items[i].kind != ITEM_YOUNG)
			return read_item(block, i, entry);
	return NULL;
}

struct flow_entry *flows_after(const struct flow_table *table, uint64_t sequence,
			       struct flow_entry *entry)
{
	return read_logged(&table->block, log_upper(&table->block, sequence), entry);
}

struct flow_entry *flows_next(const struct flow_table *table, struct flow_entry *entry)
{
	const struct flow_block *block = &table->block;

	if (entry->index < block->end && block->items[entry->index].sequence == entry->sequence)
		return read_logged(block, entry->index + 1, entry);
	return flows_after(table, entry->sequence, entry);
}

void flows_trim(struct flow_table *table, uint64_t sequence)
{
	struct flow_block *block = &table->block;

	while (block->begin < block->end && block->items[block->begin].kind == ITEM_GAP)
		block->begin++;
	if (!table->dead || sequence <= table->floor)
		return;
	for (uint32_t i = log_upper(block, table->floor);
	     table->dead && i < block->end && block->items[i].sequence <= sequence; i++)
		if (block->items[i].kind == ITEM_TOMBSTONE)
			remove_item(table, i);
	table->floor = sequence;
}

void flows_trim_oldest(struct flow_table *table, uint64_t left)
{
	uint64_t surplus = table->dead > left ? table->dead - left : 0, sequence = 0;
	const struct flow_block *block = &table->block;

	for (uint32_t i = log_upper(block, table->floor); surplus && i < block->end; i++) {
		if (block->items[i].kind != ITEM_TOMBSTONE)
			continue;
		sequence = block->items[i].sequence;
		surplus--;
	}
	flows_trim(table, sequence);
}

/* ---- Flows that wait for the log ------------------------------------------------------------- */

/* Returns the bytes that have passed between two records of a flow. Returns 0 if the records differ
 * in more than counters, TCP windows and times, or are of two connections with the same key. */
static uint64_t traffic_between(const struct flow_record *old, const struct flow_record *new)
{
	struct flow_record advanced = *old;
	uint64_t bytes = 0;

	for (int leg = 0; leg < DFW_LEGS; leg++) {
		const struct dfw_leg *from = &old->legs[leg], *to = &new->legs[leg];

		if (to->saved != from->saved || to->bytes < from->bytes)
			return 0;
		/* Sequence numbers advance further than the counter if segments were lost. */
		bytes += MAX(to->bytes - from->bytes, (uint64_t)(to->end - from->end));
		advanced.legs[leg] = *to;
	}
	if (old->flags != new->flags || old->epoch != new->epoch ||
	    !flow_record_same(&advanced, new, false))
		return 0;
	return bytes;
}

/* A deferred flow is logged once in each period. The key's hash shifts the periods, so that flows
 * which began together are not sent in one burst. */
static bool defer_period_ended(const struct flow_entry *entry, int64_t now)
{
	const uint32_t shift = (uint32_t)flow_key_hash(&entry->record.key);

	return (now + shift) / FLOW_DEFER_MS != (entry->logged_ms + shift) / FLOW_DEFER_MS;
}

bool flows_defer(struct flow_table *table, int64_t now, const struct flow_entry *entry,
		 const struct flow_record *record)
{
	const bool was_idle =
		now - entry->changed_ms >= FLOW_IDLE_MS || entry->record.idle_ms >= FLOW_IDLE_MS;
	const uint64_t bytes = traffic_between(&entry->record, record);
	struct flow_entry deferred = *entry;

	if (!entry->sequence || was_idle || defer_period_ended(entry, now))
		return false;
	if (bytes == 0 || bytes > FLOW_DEFER_BYTES - entry->deferred_bytes)
		return false;
	if (!table->deferred)
		table->deferred_since_ms = now;
	deferred.record = *record;
	deferred.changed_ms = now;
	deferred.deferred_bytes += bytes;
	deferred.marked = true;
	return flows_rewrite(table, &deferred) == 0;
}

int64_t flows_admit_ms(const struct flow_table *table, int64_t min_age_ms)
{
	int64_t due_ms = INT64_MAX;

	if (table->young)
		due_ms = table->young_since_ms + min_age_ms;
	if (table->deferred)
		due_ms = MIN(due_ms, table->deferred_since_ms + FLOW_IDLE_MS);
	return MAX(due_ms, table->admit_ms);
}

/* Returns whether the item is a young or deferred flow whose wait is over. One that waits on is
 * noted for flows_admit_ms(). */
static bool ends_wait(struct flow_table *table, uint32_t index, int64_t now, int64_t min_age_ms)
{
	const struct flow_item *item = &table->block.items[index];
	struct flow_entry entry;

	if (item->kind == ITEM_DEFERRED) {
		if (min_age_ms == FLOWS_ADMIT_ALL || now - item->changed_ms >= FLOW_IDLE_MS)
			return true;
		table->deferred_since_ms = MIN(table->deferred_since_ms, item->changed_ms);
	} else if (item->kind == ITEM_YOUNG) {
		read_item(&table->block, index, &entry);
		if ((int64_t)flow_record_at(&entry, now).age_ms >= min_age_ms)
			return true;
		note_young(table, &entry);
	}
	return false;
}

/* Logs the flows whose wait is over. Returns false if the block is full before that is done. */
static bool admit_items(struct flow_table *table, int64_t now, int64_t min_age_ms)
{
	struct flow_block *block = &table->block;

	table->young_since_ms = table->deferred_since_ms = now;
	for (uint32_t i = block->begin; i < block->end; i++) {
		struct flow_record record;
		struct flow_entry entry;

		if (!ends_wait(table, i, now, min_age_ms))
			continue;
		record = flow_record_at(read_item(block, i, &entry), now);
		if (block_is_full(block) || flows_put(table, now, &record, false))
			return false;
		block->items[block->end - 1].marked = entry.marked;
	}
	return true;
}

int flows_admit(struct flow_table *table, int64_t now, int64_t min_age_ms)
{
	if (!table->young && !table->deferred)
		return 0;
	if (min_age_ms != FLOWS_ADMIT_ALL && now < flows_admit_ms(table, min_age_ms))
		return 0;
	table->admit_ms = now + ADMIT_MS + table->block.end / ADMIT_ITEMS_PER_MS;
	while (!admit_items(table, now, min_age_ms))
		if (reserve_item(table))
			return -ENOMEM;
	return 0;
}
