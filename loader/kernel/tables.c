// SPDX-License-Identifier: GPL-2.0
/* Loads the compiled policy into BPF maps: the tables that map addresses and ports to classes, and
 * the rule sets, which have a bitmap of the matching rules for each class.
 *
 * The datapath caches its verdicts under a rule set's serial number. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "common/base/addr.h"
#include "common/base/arena.h"
#include "common/base/log.h"
#include "loader/kernel/maps.h"
#include "common/base/hash.h"
#include "loader/kernel/tables.h"
#include "common/base/util.h"
#include "libdfw/pins/view_pins.h"
#include "common/base/hash_table.h"
#include "policy/compile/row_index.h"

/* ---- Arrays ---------------------------------------------------------------------------------- */

/* The table of ports has megabytes, nearly all of them zero. So arrays are copied and hashed by
 * pages, and the empty pages are skipped. */
#define PAGE_BYTES 4096

static bool is_empty_page(const void *page, size_t bytes)
{
	static const uint8_t empty[PAGE_BYTES];

	return memcmp(page, empty, bytes) == 0;
}

/* Copies into memory that is zeroed. */
static void copy_pages(uint8_t *to, const uint8_t *from, size_t bytes)
{
	for (size_t at = 0; at < bytes; at += PAGE_BYTES) {
		const size_t length = MIN(PAGE_BYTES, bytes - at);

		if (!is_empty_page(from + at, length))
			memcpy(to + at, from + at, length);
	}
}

/* Writes the first `nr` elements of a new array. */
static int fill_array(int map, const struct map_shape *shape, const void *values, size_t nr)
{
	const size_t bytes = nr * shape->value_bytes;
	_cleanup_free_ uint32_t *keys = NULL;

	/* These values are multiples of 8 bytes, so the kernel adds no padding. */
	if (nr && shape->flags & BPF_F_MMAPABLE) {
		void *memory = map_mmap(map, bytes);

		if (!memory)
			return -errno;
		copy_pages(memory, values, bytes);
		munmap(memory, bytes);
		return 0;
	}
	keys = must_have(calloc(nr + 1, sizeof(*keys)));
	for (uint32_t i = 0; i < nr; i++)
		keys[i] = i;
	return map_put_batch(map, keys, values, shape->value_bytes, nr);
}

/* Creates an array of `capacity` elements that begins with the `nr` values. Returns its fd. */
static int make_array(const struct object *object, const struct outer_map *outer, const char *name,
		      const void *values, size_t nr, size_t capacity)
{
	_cleanup_close_ int map =
		object_make_map(object, &outer->inner, name, (uint32_t)MAX(capacity, 1));
	int r;

	if (map < 0)
		return map;
	r = fill_array(map, &outer->inner, values, nr);
	if (r < 0)
		return r;
	return TAKE_FD(map);
}

/* ---- Tables ---------------------------------------------------------------------------------- */

/* Fills the hash of single addresses in one batch. map_put_batch() takes only 32-bit keys. */
static int fill_exact(int map, const struct compiled *compiled)
{
	_cleanup_free_ struct dfw_addr *keys = calloc(compiled->nr_exact + 1, sizeof(*keys));
	_cleanup_free_ uint32_t *classes = calloc(compiled->nr_exact + 1, sizeof(*classes));
	uint32_t count = (uint32_t)compiled->nr_exact;

	if (!keys || !classes)
		return -ENOMEM;
	for (size_t i = 0; i < compiled->nr_exact; i++) {
		keys[i] = compiled->exact[i].address;
		classes[i] = compiled->exact[i].class;
	}
	if (!count)
		return 0;
	return bpf_map_update_batch(map, keys, classes, &count, NULL);
}

static int fill_table_prefixes(int map, const struct compiled *compiled)
{
	int r = 0;

	for (size_t i = 0; i < compiled->nr_prefixes && r == 0; i++) {
		const struct compiled_address *prefix = &compiled->prefixes[i];
		struct dfw_prefix_key key = {.prefix_bits = prefix->prefix_bits};

		memcpy(key.bytes, prefix->address.bytes, sizeof(key.bytes));
		r = map_put(map, &key, &prefix->class);
	}
	return r;
}

struct dfw_space_key space_key_of(uint64_t space, const struct dfw_addr *address, uint32_t bits)
{
	return (struct dfw_space_key){DFW_SPACE_KEY_BITS + bits, addr_is_v4(address), space,
				      *address};
}

static int fill_space_prefixes(int map, const struct compiled *compiled)
{
	int r = 0;

	for (size_t i = 0; i < compiled->nr_space_prefixes && r == 0; i++) {
		const struct compiled_space_prefix *one = &compiled->space_prefixes[i];
		const struct dfw_space_key key =
			space_key_of(one->space, &one->prefix.address, one->prefix.prefix_bits);

		r = map_put(map, &key, &one->prefix.class);
	}
	return r;
}

static int make_filled(const struct object *object, const struct outer_map *outer, const char *name,
		       size_t capacity, const struct compiled *compiled,
		       int (*fill)(int map, const struct compiled *compiled))
{
	_cleanup_close_ int map = object_make_map(object, &outer->inner, name, (uint32_t)capacity);
	int r;

	if (map < 0)
		return map;
	r = fill(map, compiled);
	if (r < 0)
		return r;
	return TAKE_FD(map);
}

static size_t nr_part_blocks(const struct compiled *compiled)
{
	return compiled->nr_class_parts / DFW_PART_BLOCK;
}

int tables_make(const struct object *object, uint32_t index, const struct compiled *compiled,
		struct outer_batch *batch)
{
	int r;

	r = outer_batch_add(batch, object->addr_exact.fd, index,
			    make_filled(object, &object->addr_exact, "addr_exact",
					compiled->capacity_exact, compiled, fill_exact));
	if (r == 0)
		r = outer_batch_add(batch, object->addr_prefix4.fd, index,
				    make_array(object, &object->addr_prefix4, "addr_prefix4",
					       compiled->v4_nodes, compiled->nr_v4_nodes,
					       compiled->capacity_v4_nodes));
	if (r == 0)
		r = outer_batch_add(batch, object->addr_prefix.fd, index,
				    make_filled(object, &object->addr_prefix, "addr_prefix",
						compiled->capacity_prefixes, compiled,
						fill_table_prefixes));
	if (r == 0 && compiled->spaces)
		r = outer_batch_add(batch, object->addr_spaces.fd, index,
				    make_filled(object, &object->addr_spaces, "addr_spaces",
						compiled->capacity_prefixes, compiled,
						fill_space_prefixes));
	if (r == 0)
		r = outer_batch_add(batch, object->l4_classes.fd, index,
				    make_array(object, &object->l4_classes, "l4_classes",
					       compiled->l4, DFW_L4_BLOCKS, DFW_L4_BLOCKS));
	if (r == 0)
		r = outer_batch_add(batch, object->class_parts.fd, index,
				    make_array(object, &object->class_parts, "class_parts",
					       compiled->class_parts, nr_part_blocks(compiled),
					       nr_part_blocks(compiled)));
	if (r < 0)
		return fail_errno(r, "cannot make the tables of addresses and services");
	return 0;
}

/* ---- Rule sets ------------------------------------------------------------------------------- */

/* The headers of all rule sets, for map_mmap(). */
#define HEADERS_BYTES	  (DFW_MAX_RULESETS * sizeof(struct dfw_ruleset))
#define _cleanup_headers_ _cleanup_(headers_unmap)

static void headers_unmap(struct dfw_ruleset **headers)
{
	if (*headers)
		munmap(*headers, HEADERS_BYTES);
}

void row_maps_close(struct row_maps *maps)
{
	cleanup_close(&maps->refs);
	cleanup_close(&maps->chunks);
}

/* A rule set has two maps, and two revisions may hold them. That takes a quarter of the limit. */
#define LIMIT_PER_OPEN_RULESET 16
#define OPEN_RULESETS_MAX      4096

void row_maps_release(struct row_maps *maps, size_t number)
{
	if (number >= OPEN_RULESETS_MAX ||
	    number >= (size_t)getdtablesize() / LIMIT_PER_OPEN_RULESET)
		row_maps_close(maps);
}

/* Queues `map` for insertion into the outer map. The batch takes ownership of that descriptor, so
 * *kept gets a duplicate for the caller. */
static int add_kept(struct outer_batch *batch, const struct outer_map *outer, uint32_t index,
		    int map, int *kept)
{
	if (map >= 0)
		*kept = fcntl(map, F_DUPFD_CLOEXEC, 0);
	return outer_batch_add(batch, outer->fd, index, map);
}

int ruleset_make(const struct object *object, const struct compiled_ruleset *ruleset,
		 const struct ruleset_index *cell, struct outer_batch *batch, struct row_maps *maps)
{
	uint32_t index = cell->index;
	struct dfw_ruleset header = ruleset->header;
	uint32_t nr_infos = header.nr_rules + 1;
	int r;

	header.tables = cell->tables;
	header.serial = cell->serial;
	r = outer_batch_add(batch, object->rule_infos.fd, index,
			    make_array(object, &object->rule_infos, "rule_info", ruleset->rules,
				       nr_infos, nr_infos));
	if (r == 0)
		r = add_kept(batch, &object->row_refs, index,
			     make_array(object, &object->row_refs, "row_refs", ruleset->refs,
					ruleset->nr_refs, ruleset->nr_refs),
			     &maps->refs);
	if (r == 0)
		r = add_kept(batch, &object->row_chunks, index,
			     make_array(object, &object->row_chunks, "row_chunks", ruleset->chunks,
					ruleset->nr_chunks, ruleset->capacity_chunks),
			     &maps->chunks);
	if (r == 0)
		r = map_put(object->rulesets, &index, &header);
	if (r < 0)
		return fail_errno(r, "cannot make the rule sets");
	return 0;
}

/* Returns the ids of the rules in the tables, or NULL if all of the policy's are to be listed. */
static struct hash_table *listed_rule_ids(struct arena *arena, const struct policy *policy,
					  const struct compiled *compiled)
{
	struct hash_table *ids;

	if (policy_nr_rules(policy) <= RULE_TEXTS_ALL)
		return NULL;
	ids = arena_new(arena, struct hash_table, 1);
	for (size_t i = 0; compiled && i < compiled->nr_rulesets; i++) {
		struct dfw_rule_info *rules = compiled->rulesets[i].rules;

		for (uint32_t k = 0; k < compiled->rulesets[i].header.nr_rules; k++)
			hash_table_add(arena, ids, &rules[k].id, sizeof(rules[k].id), &rules[k]);
	}
	return ids;
}

bool rule_texts_pin(const struct object *object, const struct policy *policy,
		    const struct compiled *compiled, uint32_t generation)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_free_ struct dfw_rule_text *texts = NULL;
	_cleanup_close_ int map = -1;
	char path[PATH_MAX];
	size_t nr;
	int r;

	pin_path(object->instance, "rules", path);
	if (!policy)
		return pin_remove(path) == 0;
	r = policy_rule_texts(policy, generation, listed_rule_ids(&arena, policy, compiled), &texts,
			      &nr);
	if (r == 0)
		r = map = object_make_map(object, &object->rule_texts, "rules", (uint32_t)nr);
	if (r >= 0)
		r = fill_array(map, &object->rule_texts, texts, nr);
	if (r == 0)
		r = pin_replace(map, path);
	if (r < 0) {
		log_warning("cannot list the rules in %s: %s", path, strerror(-r));
		pin_remove(path);
	}
	return r == 0;
}

/* The rules of a rule set, the default last; *infos is malloc'd. */
static int read_ruleset_infos(const struct object *object, uint32_t index,
			      struct dfw_rule_info **infos, uint32_t *nr)
{
	_cleanup_close_ int map = map_open_inner(object->rule_infos.fd, index);
	struct dfw_ruleset header;
	void *read = NULL;
	int r = map < 0 ? map : map_get(object->rulesets, &index, &header);

	if (r == 0)
		r = map_read_array(map, header.nr_rules + 1, sizeof(**infos), &read);
	if (r < 0)
		return r;
	*infos = read;
	*nr = header.nr_rules + 1;
	return 0;
}

uint64_t ruleset_actions(const struct dfw_rule_info *rules, uint32_t nr)
{
	uint64_t hash = nr;

	for (uint32_t i = 0; i < nr; i++)
		hash = hash_bytes(hash, &rules[i].action, sizeof(rules[i].action));
	return hash;
}

int ruleset_rule_ids(const struct object *object, uint32_t index, uint32_t **ids, uint32_t *nr,
		     uint64_t *actions)
{
	_cleanup_free_ struct dfw_rule_info *infos = NULL;
	int r = read_ruleset_infos(object, index, &infos, nr);

	if (r < 0)
		return r;
	*ids = must_have(calloc(*nr, sizeof(**ids)));
	for (uint32_t i = 0; i < *nr; i++)
		(*ids)[i] = infos[i].id;
	*actions = ruleset_actions(infos, *nr);
	return 0;
}

int ruleset_hash(const struct object *object, uint32_t index, uint64_t *hash)
{
	_cleanup_free_ struct dfw_rule_info *infos = NULL;
	uint32_t nr;
	int r = read_ruleset_infos(object, index, &infos, &nr);

	if (r == 0)
		*hash = hash_bytes(nr, infos, nr * sizeof(*infos));
	return r;
}

uint64_t compiled_ruleset_hash(const struct compiled_ruleset *ruleset)
{
	uint32_t nr = ruleset->header.nr_rules + 1;

	return hash_bytes(nr, ruleset->rules, nr * sizeof(*ruleset->rules));
}

/* ---- Hashes of rows and tables --------------------------------------------------------------- */

/* Four independent hash states let the CPU overlap the multiplications. */
static uint64_t hash_page(uint64_t hash, const void *values, size_t bytes)
{
	uint64_t chains[4] = {hash, 1, bytes, 0}, words[4];
	const uint8_t *at = values;

	for (; bytes >= sizeof(words); bytes -= sizeof(words), at += sizeof(words)) {
		memcpy(words, at, sizeof(words));
		chains[0] = hash_word(chains[0], words[0]);
		chains[1] = hash_word(chains[1], words[1]);
		chains[2] = hash_word(chains[2], words[2]);
		chains[3] = hash_word(chains[3], words[3]);
	}
	return hash_bytes(hash_bytes(0, chains, sizeof(chains)), at, bytes);
}

static uint64_t hash_pages(uint64_t hash, const uint8_t *values, size_t bytes)
{
	for (size_t at = 0; at < bytes; at += PAGE_BYTES) {
		const size_t length = MIN(PAGE_BYTES, bytes - at);

		if (is_empty_page(values + at, length))
			hash = hash_word(hash, length);
		else
			hash = hash_page(hash, values + at, length);
	}
	return hash;
}

/* Hashes a compiled array, as hash_array() hashes its map of `capacity` elements. */
static uint64_t hash_values(uint64_t hash, const void *values, size_t bytes, size_t capacity)
{
	return hash_pages(hash_word(hash, MAX(capacity, 1)), values, bytes);
}

/* The number of array elements that are read at once. Whatever their size, this many fill whole
 * pages, as hashing by pages requires, and still fit into the CPU's cache. */
#define HASH_BATCH PAGE_BYTES

static int hash_elements(int map, size_t nr, size_t value_bytes, uint64_t *hash)
{
	_cleanup_free_ uint8_t *values = must_have(malloc(HASH_BATCH * value_bytes));
	uint32_t keys[HASH_BATCH], cursor;

	for (size_t done = 0; done < nr; done += HASH_BATCH) {
		const uint32_t wanted = (uint32_t)MIN(HASH_BATCH, nr - done);
		uint32_t got = wanted;
		const int r = bpf_map_lookup_batch(map, done ? &cursor : NULL, &cursor, keys,
						   values, &got, NULL);

		/* -ENOENT only means that the end of the map was reached. */
		if (r < 0 && r != -ENOENT)
			return r;
		if (got != wanted)
			return -ENOENT;
		*hash = hash_pages(*hash, values, got * value_bytes);
	}
	return 0;
}

/* Hashes only the first `nr` elements; packets never read the others. */
static int hash_array(const struct outer_map *outer, uint32_t index, size_t nr, uint64_t *hash)
{
	_cleanup_close_ int map = map_open_inner(outer->fd, index);
	struct bpf_map_info info;
	int r;

	if (map < 0)
		return map;
	r = map_info(map, &info);
	if (r < 0)
		return r;
	*hash = hash_word(*hash, info.max_entries);
	return hash_elements(map, MIN(nr, info.max_entries), outer->inner.value_bytes, hash);
}

int rows_hash(const struct object *object, uint32_t index, const struct compiled_ruleset *like,
	      uint64_t *hash)
{
	struct dfw_ruleset header;
	int r = map_get(object->rulesets, &index, &header);

	if (r < 0)
		return r;
	header.serial = like->header.serial; /* the compiler does not set it */
	*hash = hash_bytes(0, &header, sizeof(header));
	r = hash_array(&object->row_refs, index, like->nr_refs, hash);
	if (r < 0)
		return r;
	return hash_array(&object->row_chunks, index, like->nr_chunks, hash);
}

uint64_t compiled_rows_hash(const struct compiled_ruleset *ruleset, uint32_t tables)
{
	struct dfw_ruleset header = ruleset->header;
	uint64_t hash;

	header.tables = tables;
	hash = hash_bytes(0, &header, sizeof(header));
	hash = hash_values(hash, ruleset->refs, ruleset->nr_refs * sizeof(*ruleset->refs),
			   ruleset->nr_refs);
	return hash_values(hash, ruleset->chunks, ruleset->nr_chunks * sizeof(*ruleset->chunks),
			   ruleset->capacity_chunks);
}

/* Sums the hashes, since the kernel returns elements in any order. */
static int sum_address(void *sum, const struct dfw_addr *address, uint32_t prefix_bits,
		       uint32_t class)
{
	*(uint64_t *)sum +=
		hash_bytes((uint64_t)prefix_bits << 32 | class, address, sizeof(*address));
	return 0;
}

static int sum_exact(const void *key, const void *value, void *sum)
{
	return sum_address(sum, key, DFW_ADDR_BITS, *(const uint32_t *)value);
}

static int sum_prefix(const void *key, const void *value, void *sum)
{
	const struct dfw_prefix_key *prefix = key;
	struct dfw_addr address;

	memcpy(&address, prefix->bytes, sizeof(address));
	return sum_address(sum, &address, prefix->prefix_bits, *(const uint32_t *)value);
}

/* Hashes a prefix of an address space in the form in which compiled_each_address() reports it. */
static int sum_space_prefix(const void *key, const void *value, void *sum)
{
	struct dfw_space_key prefix;
	struct dfw_addr address;

	memcpy(&prefix, key, sizeof(prefix));
	dfw_space_address(prefix.space, &prefix.address, &address);
	return sum_address(sum, &address, prefix.prefix_bits - DFW_SPACE_KEY_BITS,
			   *(const uint32_t *)value);
}

static int sum_map(const struct outer_map *outer, uint32_t index,
		   int (*sum_one)(const void *key, const void *value, void *sum), uint64_t *sum)
{
	_cleanup_close_ int map = map_open_inner(outer->fd, index);

	if (map < 0)
		return map;
	return map_each(map, sum_one, sum);
}

/* Hashes a compiled address entry. IPv4 prefixes are skipped: the kernel has them as trie nodes. */
static int sum_element(void *sum, const struct dfw_addr *address, uint32_t prefix_bits,
		       uint32_t class)
{
	if (prefix_bits >= DFW_V4_PREFIX_BITS && prefix_bits < DFW_ADDR_BITS && addr_is_v4(address))
		return 0;
	return sum_address(sum, address, prefix_bits, class);
}

int tables_hash(const struct object *object, uint32_t index, const struct compiled *like,
		uint64_t *hash)
{
	uint64_t services = 0;
	int r;

	*hash = 0;
	r = sum_map(&object->addr_exact, index, sum_exact, hash);
	if (r == 0)
		r = sum_map(&object->addr_prefix, index, sum_prefix, hash);
	if (r == 0 && like->spaces)
		r = sum_map(&object->addr_spaces, index, sum_space_prefix, hash);
	if (r == 0)
		r = hash_array(&object->addr_prefix4, index, like->nr_v4_nodes, hash);
	if (r == 0)
		r = hash_array(&object->class_parts, index, nr_part_blocks(like), hash);
	if (r == 0)
		r = hash_array(&object->l4_classes, index, DFW_L4_BLOCKS, &services);
	if (r == 0)
		*hash = hash_word(*hash, services);
	return r;
}

uint64_t services_hash(const struct dfw_l4_block *blocks)
{
	return hash_values(0, blocks, DFW_L4_BLOCKS * sizeof(*blocks), DFW_L4_BLOCKS);
}

uint64_t compiled_tables_hash(const struct compiled *compiled, uint64_t services)
{
	uint64_t sum = 0;

	compiled_each_address(compiled, sum_element, &sum);
	sum = hash_values(sum, compiled->v4_nodes,
			  compiled->nr_v4_nodes * sizeof(*compiled->v4_nodes),
			  compiled->capacity_v4_nodes);
	sum = hash_values(sum, compiled->class_parts,
			  compiled->nr_class_parts * sizeof(*compiled->class_parts),
			  nr_part_blocks(compiled));
	return hash_word(sum, services);
}

int tables_equal(const struct object *object, uint32_t index, const struct compiled *compiled)
{
	uint64_t found;
	int r = tables_hash(object, index, compiled, &found);

	if (r < 0 && r != -ENOENT)
		return fail_errno(r, "cannot read the tables of addresses and services");
	return r == 0 && found == compiled_tables_hash(compiled, services_hash(compiled->l4));
}

int ruleset_equal(const struct object *object, uint32_t index,
		  const struct compiled_ruleset *ruleset, uint32_t tables)
{
	struct dfw_ruleset header;
	uint64_t rules = 0, rows = 0;
	int r = map_get(object->rulesets, &index, &header);

	if (r == 0 && (header.overridden ||
		       memcmp(header.hash, ruleset->header.hash, sizeof(header.hash)) != 0))
		return 0;
	if (r == 0)
		r = ruleset_hash(object, index, &rules);
	if (r == 0)
		r = rows_hash(object, index, ruleset, &rows);
	if (r < 0 && r != -ENOENT)
		return fail_errno(r, "cannot read the rule sets");
	return r == 0 && rules == compiled_ruleset_hash(ruleset) &&
	       rows == compiled_rows_hash(ruleset, tables);
}

/* ---- Writing in place ------------------------------------------------------------------------ */

int row_maps_open(const struct object *object, uint32_t index, struct row_maps *maps)
{
	if (maps->refs < 0)
		maps->refs = map_open_inner(object->row_refs.fd, index);
	if (maps->chunks < 0)
		maps->chunks = map_open_inner(object->row_chunks.fd, index);
	if (maps->refs < 0)
		return maps->refs;
	if (maps->chunks < 0)
		return maps->chunks;
	return 0;
}

/* Stores 32-bit entries of an array. Packets read them meanwhile, and an update by system call may
 * copy them byte by byte. */
static int store_entries(int map, const struct entry_change *changes, size_t nr)
{
	size_t bytes = 0;
	uint32_t *entries;

	for (size_t i = 0; i < nr; i++)
		bytes = MAX(bytes, ((size_t)changes[i].first + changes[i].nr) * sizeof(*entries));
	entries = map_mmap(map, bytes);
	if (!entries)
		return -errno;
	for (const struct entry_change *change = changes; change < changes + nr; change++)
		for (uint32_t i = change->first; i < change->first + change->nr; i++)
			__atomic_store_n(&entries[i], change->value, __ATOMIC_RELEASE);
	munmap(entries, bytes);
	return 0;
}

int entries_write(const struct outer_map *outer, uint32_t index,
		  const struct entry_changes *changes)
{
	_cleanup_close_ int map = -1;

	if (changes->nr == 0)
		return 0;
	map = map_open_inner(outer->fd, index);
	if (map < 0)
		return map;
	return store_entries(map, changes->items, changes->nr);
}

/* Makes the reference of an exception visible. */
static int key_write(int refs, const struct compiled_ruleset *ruleset,
		     const struct row_change *change)
{
	const uint32_t bucket = change->ref - change->slot;
	const struct entry_change key = {
		.first = bucket * DFW_BUCKET_SLOTS + change->slot - 1,
		.nr = 1,
		.value = ruleset_bucket(ruleset, bucket).keys[change->slot - 1],
	};

	return store_entries(refs, &key, 1);
}

int row_write(const struct row_maps *maps, const struct compiled_ruleset *ruleset,
	      const struct row_change *change)
{
	int r = 0;

	for (uint32_t i = change->chunk; i < change->chunk + change->nr_chunks && r == 0; i++)
		r = map_put(maps->chunks, &i, &ruleset->chunks[i]);
	if (r == 0)
		r = map_put(maps->refs, &change->ref, &ruleset->refs[change->ref]);
	if (r == 0 && change->slot)
		r = key_write(maps->refs, ruleset, change);
	return r;
}

/* ---- Removal --------------------------------------------------------------------------------- */

static bool is_ruleset(const struct dfw_ruleset *header)
{
	static const struct dfw_ruleset none;

	return memcmp(header, &none, sizeof(none)) != 0;
}

/* Finds the unused rule sets by their headers: before Linux 6.8, each lookup in a map of maps waits
 * for a grace period. */
static int find_unused(const struct object *object, const struct index_use *use, uint32_t *keys,
		       size_t *nr)
{
	_cleanup_headers_ struct dfw_ruleset *headers = map_mmap(object->rulesets, HEADERS_BYTES);

	if (!headers)
		return -errno;
	*nr = 0;
	for (uint32_t i = 0; i < use->rulesets_end; i++)
		if (!use->rulesets[i] && is_ruleset(&headers[i]))
			keys[(*nr)++] = i;
	return 0;
}

/* A map of maps can replace elements in a batch, but each removal takes a grace period. So an empty
 * map replaces each unused one. */
#define EMPTY "unused"

static int replace_unused(const struct object *object, const struct outer_map *outer,
			  const uint32_t *keys, size_t nr, struct outer_batch *batch)
{
	_cleanup_close_ int empty = nr ? object_make_map(object, &outer->inner, EMPTY, 1) : -1;
	int r = nr && empty < 0 ? empty : 0;

	for (size_t i = 0; i < nr && r == 0; i++)
		r = outer_batch_add(batch, outer->fd, keys[i], fcntl(empty, F_DUPFD_CLOEXEC, 0));
	return r;
}

/* Whether `index` holds tables, or a part of them, that can be freed. */
static bool holds_tables(const struct object *object, uint32_t index)
{
	_cleanup_close_ int map = map_open_inner(object->addr_exact.fd, index);
	struct bpf_map_info info;

	return map_inner_id(object->l4_classes.fd, index) ||
	       (map >= 0 && map_info(map, &info) == 0 && strcmp(info.name, EMPTY) != 0);
}

static int collect_tables(const struct object *object, const bool *used, struct outer_batch *batch)
{
	int r = 0;

	for (uint32_t i = 0; i < DFW_MAX_TABLES && r == 0; i++) {
		if (used[i] || !holds_tables(object, i))
			continue;
		/* This map has a fixed size, so no smaller one can replace it. */
		r = outer_batch_remove(batch, object->l4_classes.fd, i);
		if (r == 0)
			r = replace_unused(object, &object->class_parts, &i, 1, batch);
		if (r == 0)
			r = replace_unused(object, &object->addr_prefix4, &i, 1, batch);
		if (r == 0)
			r = replace_unused(object, &object->addr_prefix, &i, 1, batch);
		if (r == 0)
			r = replace_unused(object, &object->addr_spaces, &i, 1, batch);
		if (r == 0)
			r = replace_unused(object, &object->addr_exact, &i, 1, batch);
	}
	return r;
}

int tables_collect(const struct object *object, const struct index_use *use)
{
	static const struct dfw_ruleset none;
	_cleanup_outer_batch_ struct outer_batch batch = {};
	_cleanup_free_ uint32_t *keys = calloc(use->rulesets_end + 1, sizeof(*keys));
	size_t nr = 0;
	int r = keys ? find_unused(object, use, keys, &nr) : -ENOMEM;

	if (r == 0)
		r = replace_unused(object, &object->rule_infos, keys, nr, &batch);
	if (r == 0)
		r = replace_unused(object, &object->row_refs, keys, nr, &batch);
	if (r == 0)
		r = replace_unused(object, &object->row_chunks, keys, nr, &batch);
	if (r == 0)
		r = collect_tables(object, use->tables, &batch);
	if (r == 0)
		r = outer_batch_put(&batch);
	/* Clear the headers last, so that an interrupted collection is repeated. */
	for (size_t i = 0; i < nr && r == 0; i++)
		r = map_put(object->rulesets, &keys[i], &none);
	if (r < 0)
		return fail_errno(r, "cannot free the previous revision's rule sets");
	return 0;
}

/* ---- Decisions ------------------------------------------------------------------------------- */

int decisions_last_serial(const struct object *object, uint32_t *serial, uint32_t *rulesets_end)
{
	const size_t cpus = (size_t)libbpf_num_possible_cpus();
	_cleanup_free_ struct dfw_decision_index *of_cpu = must_have(calloc(cpus, sizeof(*of_cpu)));
	_cleanup_headers_ struct dfw_ruleset *headers = map_mmap(object->rulesets, HEADERS_BYTES);
	int r = 0;

	if (!headers)
		r = -errno;

	*serial = *rulesets_end = 0;
	for (uint32_t i = 0; headers && i < DFW_MAX_RULESETS; i++) {
		if (headers[i].serial > *serial)
			*serial = headers[i].serial;
		if (is_ruleset(&headers[i]))
			*rulesets_end = i + 1;
	}
	for (uint32_t i = 0; i < DFW_DECISION_INDICES && r == 0; i++) {
		r = map_get(object->decisions, &i, of_cpu);
		for (size_t j = 0; r == 0 && j < cpus * DFW_DECISION_WAYS; j++) {
			uint32_t found =
				of_cpu[j / DFW_DECISION_WAYS].ways[j % DFW_DECISION_WAYS].serial;

			if (found > *serial)
				*serial = found;
		}
	}
	return r;
}

int ruleset_renew(const struct object *object, uint32_t index, uint32_t serial)
{
	_cleanup_headers_ struct dfw_ruleset *headers = map_mmap(object->rulesets, HEADERS_BYTES);

	if (!headers)
		return -errno;
	/* Packets read the serial concurrently, so the store must be atomic. */
	__atomic_store_n(&headers[index].serial, serial, __ATOMIC_RELAXED);
	return 0;
}
