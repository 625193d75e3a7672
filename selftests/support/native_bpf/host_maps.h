/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_HOST_MAPS_H
#define SELFTESTS_HOST_MAPS_H

/*
 * BPF maps in plain C. They follow the kernel wherever the datapath could notice. A
 * full hash returns -E2BIG, an LRU hash evicts, and an update replaces the whole element. The
 * kernel may reuse a deleted element within the same program run, so here the sanitizer reports any
 * later use of it, unless a test sets host_maps_reuse.
 */

#include <stddef.h>
#include <stdint.h>

#include <linux/types.h>

/* `map` is a struct declared for libbpf, bound to its map by HOST_MAP, or a map found in an outer
 * map: both begin with a pointer to the struct host_map. */
void *host_map_lookup(void *map, const void *key);
long host_map_update(void *map, const void *key, const void *value, __u64 flags);
long host_map_delete(void *map, const void *key);
uint32_t host_map_entries(void *map); /* its max_entries */
long host_map_each(void *map, long (*callback)(void *map, const void *key, void *value, void *data),
		   void *data);

void *host_ring_reserve(void *map, __u64 bytes);
void host_ring_submit(void *record);

/* Runs host_map_interrupt, if a test has set it. */
void host_allow_interrupt(void);

/* ---- For the tests --------------------------------------------------------------------------- */

struct host_map;

/* Selects the values of the per-CPU arrays. */
#define HOST_CPUS 2
extern unsigned int host_cpu;
/* A hash gives a deleted element to the next insert, as the kernel does. */
extern bool host_maps_reuse;
/* If this returns true, an insert into a hash fails for lack of memory. */
extern bool (*host_insert_fails)(void);
/* Runs after each lookup, and before each change of a map and each try of a lock, so that a test
 * can play another CPU. */
extern void (*host_map_interrupt)(void);

/* `type` is enum bpf_map_type. Ends the program when there is no memory. */
struct host_map *host_map_make(uint32_t type, size_t key_bytes, size_t value_bytes, size_t entries);
/* Returns the map's type. */
uint32_t host_map_shape(const struct host_map *map, size_t *key_bytes, size_t *value_bytes);
void host_map_free(struct host_map *map);
/* Empties a hash and zeroes an array. An outer array is left unchanged. */
void host_map_clear(void *map);
size_t host_map_count(void *map); /* elements of a hash */
/* True if shape and bytes are equal. Hashes must also have the same order of last use. */
bool host_map_equal(void *one, void *other);
/* Sets an inner map; NULL removes it. The outer map does not own it. */
void host_map_put_inner(void *outer, uint32_t index, struct host_map *inner);

#define HOST_SIZE(map, member)	 (sizeof(*(map)->member))
#define HOST_NUMBER(map, member) (sizeof(*(map)->member) / sizeof(int))

/* Makes the map that a declared struct describes. */
#define HOST_MAP(declared)                                                    \
	(*(struct host_map **)&(declared) = host_map_make(                    \
		 HOST_NUMBER(&(declared), type), HOST_SIZE(&(declared), key), \
		 HOST_SIZE(&(declared), value), HOST_NUMBER(&(declared), max_entries)))
#define HOST_OUTER(declared)                                                                \
	(*(struct host_map **)&(declared) =                                                 \
		 host_map_make(HOST_NUMBER(&(declared), type), HOST_SIZE(&(declared), key), \
			       sizeof(void *), HOST_NUMBER(&(declared), max_entries)))
#define HOST_RING(declared) \
	(*(struct host_map **)&(declared) = host_map_make(HOST_NUMBER(&(declared), type), 0, 0, 1))
/* An inner map by its template; `entries` 0: as the template says. */
#define HOST_INNER(template, entries)                          \
	host_map_make(HOST_NUMBER((struct template *)0, type), \
		      HOST_SIZE((struct template *)0, key),    \
		      HOST_SIZE((struct template *)0, value),  \
		      (entries) ? (entries) : HOST_NUMBER((struct template *)0, max_entries))

extern bool host_ring_full;	/* reserve finds no space */
extern uint64_t host_ring_used; /* the bytes that each ring reports as unread */
/* records reserved and not submitted: 0 between packets */
extern unsigned int host_ring_held;
extern const void *host_ring_last; /* the ring of the latest record */
extern void (*host_ring_seen)(const void *record);

#endif
