// SPDX-License-Identifier: GPL-2.0
/* Indexes this host's vports by name, uuid, device, MAC and IP address. */
#include <string.h>

#include "common/base/hash.h"
#include "loader/state/vport_index.h"

uint32_t key_of_name(const char *name)
{
	return (uint32_t)hash_bytes(0, name, strlen(name));
}

uint32_t key_of_uuid(const uint8_t uuid[16])
{
	return (uint32_t)hash_bytes(0, uuid, 16);
}

uint32_t key_of_ifindex(uint32_t ifindex)
{
	return (uint32_t)hash_mix(ifindex);
}

uint32_t key_of_mac(const uint8_t mac[6])
{
	return (uint32_t)hash_bytes(0, mac + 1, 5);
}

uint32_t key_of_address(uint64_t space, const struct dfw_addr *address)
{
	return (uint32_t)hash_bytes(space, address, sizeof(*address));
}

bool conflicting_space(const struct vport_spec *spec, size_t n, uint64_t *space)
{
	const struct policy_vport vport = vport_of_spec(spec);

	*space = n < vport_nr_spaces(&vport) ? vport_space(&vport, n) : DFW_SPACE_ALL;
	return n <= vport_nr_spaces(&vport);
}

size_t keys_of_spec(const struct vport_spec *spec, uint64_t space, uint32_t keys[VPORT_KEYS])
{
	size_t nr = 0;

	keys[nr++] = key_of_name(spec->name);
	if (spec->dev[0])
		keys[nr++] = key_of_name(spec->dev);
	for (size_t i = 0; i < spec->nr_macs; i++)
		keys[nr++] = key_of_mac(spec->macs[i].bytes);
	/* spec_derive_addresses() keeps both lists together within DFW_VPORT_ADDRESSES. */
	for (size_t i = 0; i < spec->nr_addresses; i++)
		keys[nr++] = key_of_address(space, &spec->addresses[i]);
	for (size_t i = 0; i < spec->nr_prefixes; i++)
		keys[nr++] = key_of_address(space, &spec->prefixes[i].address);
	return nr;
}

/* Most vports have few keys, so most pages of `entries` are never touched. */
static uint32_t index_of_key(uint32_t number, uint32_t nth_key)
{
	return 1 + nth_key * DFW_MAX_VPORTS + number;
}

void vport_index_remove(struct vport_index *index, uint32_t number)
{
	while (index->nr_keys[number]) {
		uint32_t position = index_of_key(number, --index->nr_keys[number]);
		uint32_t *link =
			&index->buckets[index->entries[position].key % VPORT_INDEX_BUCKETS];

		while (*link != position)
			link = &index->entries[*link].next;
		*link = index->entries[position].next;
	}
}

void vport_index_set(struct vport_index *index, uint32_t number, const struct vport_spec *spec,
		     uint32_t ifindex)
{
	uint32_t keys[VPORT_KEYS];
	const struct policy_vport vport = vport_of_spec(spec);
	size_t nr = keys_of_spec(spec, vport.nr_spaces > 1 ? DFW_SPACE_ALL : vport_space(&vport, 0),
				 keys);

	keys[nr++] = key_of_uuid(spec->uuid);
	if (ifindex)
		keys[nr++] = key_of_ifindex(ifindex);
	vport_index_remove(index, number);
	for (size_t i = 0; i < nr; i++) {
		uint32_t position = index_of_key(number, index->nr_keys[number]++);
		uint32_t *bucket = &index->buckets[keys[i] % VPORT_INDEX_BUCKETS];

		index->entries[position].key = keys[i];
		index->entries[position].next = *bucket;
		*bucket = position;
	}
}

bool vport_index_next(const struct vport_index *index, struct vport_search *search)
{
	uint32_t position = search->index ? index->entries[search->index].next
					  : index->buckets[search->key % VPORT_INDEX_BUCKETS];

	while (position && index->entries[position].key != search->key)
		position = index->entries[position].next;
	if (!position)
		return false;
	search->index = position;
	search->number = (position - 1) % DFW_MAX_VPORTS;
	return true;
}
