/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VPORT_INDEX_H
#define DFW_LOADER_VPORT_INDEX_H

#include <stdint.h>

#include <dfw/maps.h>

#include "libdfw/model/vports/vport.h"

/*
 * Finds vports by name, uuid, device, MAC or address, in a time independent of their number.
 *
 * The index knows a vport by a number below DFW_MAX_VPORTS, and stores only hashes. So a search
 * yields every vport that has the key, and possibly others: the caller checks each one. A zeroed
 * index is empty. No function allocates memory or fails.
 */

/* The most keys that one vport has: its name, uuid, device name, ifindex, MACs and addresses. */
#define VPORT_KEYS	    (4 + DFW_VPORT_MACS + DFW_VPORT_ADDRESSES)
#define VPORT_INDEX_BUCKETS 32768

struct vport_index {
	uint32_t buckets[VPORT_INDEX_BUCKETS]; /* heads of hash chains in `entries`; 0: empty */
	struct {
		uint32_t key;
		uint32_t next;
	} entries[1 + VPORT_KEYS * DFW_MAX_VPORTS];
	uint8_t nr_keys[DFW_MAX_VPORTS];
};

uint32_t key_of_name(const char *name); /* the name of a vport or a device */
uint32_t key_of_uuid(const uint8_t uuid[16]);
uint32_t key_of_ifindex(uint32_t ifindex);
/* Ignores the first byte, the only one in which libvirt makes a tap's MAC differ from its
 * guest's. */
uint32_t key_of_mac(const uint8_t mac[6]);
uint32_t key_of_address(uint64_t space, const struct dfw_addr *address);
/* A vport's addresses are indexed under its address space, or under DFW_SPACE_ALL if it has
 * several. Sets *space to the n-th space to search for conflicts with the spec. Returns false after
 * the last. */
bool conflicting_space(const struct vport_spec *spec, size_t n, uint64_t *space);
/* Computes the spec's index keys for one address space, and returns their number. A conflicting
 * vport shares a key in one of the spaces from conflicting_space(). */
size_t keys_of_spec(const struct vport_spec *spec, uint64_t space, uint32_t keys[VPORT_KEYS]);

/* Replaces the keys of a vport. `ifindex` is 0 without a device. */
void vport_index_set(struct vport_index *index, uint32_t number, const struct vport_spec *spec,
		     uint32_t ifindex);
void vport_index_remove(struct vport_index *index, uint32_t number);

/* A search starts with only `key` set. */
struct vport_search {
	uint32_t key;
	uint32_t index;
	uint32_t number; /* the number of the vport found */
};

/* Finds the next vport, or returns false. */
bool vport_index_next(const struct vport_index *index, struct vport_search *search);

#endif
