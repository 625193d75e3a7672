// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "addr.h"
#include "policy/compile/compile.h"
#include "regions.h"
#include "util.h"

const struct value_protocol value_protocols[VALUE_PROTOCOLS] = {
	{"tcp", DFW_L4_TCP, DFW_L4_UDP - 1, DFW_L4_SOURCE_TCP},
	{"udp", DFW_L4_UDP, DFW_L4_SCTP - 1, DFW_L4_SOURCE_UDP},
	{"sctp", DFW_L4_SCTP, DFW_L4_ICMP - 1, DFW_L4_SOURCE_SCTP},
	{"icmp", DFW_L4_ICMP, DFW_L4_ICMP6 - 1, 0},
	{"icmp6", DFW_L4_ICMP6, DFW_L4_OTHER - 1, 0},
	{"protocol", DFW_L4_OTHER, DFW_L4_SOURCE_TCP - 1, 0},
};

/* ---- Joint classes --------------------------------------------------------------------------- */

static int joint_class(struct arena *arena, struct joint_classes *joint, const uint32_t *classes,
		       uint32_t *id)
{
	void *found = table_find(&joint->by_classes, classes, 2 * sizeof(*classes));
	struct joint_class *new;
	uint32_t *key;

	if (!found) {
		new = list_push(arena, joint);
		key = arena_alloc(arena, 2 * sizeof(*key));
		if (!new || !key)
			return -ENOMEM;
		memcpy(new->classes, classes, sizeof(new->classes));
		memcpy(key, classes, 2 * sizeof(*key));
		found = table_add(arena, &joint->by_classes, key, 2 * sizeof(*key),
				  (void *)joint->nr);
		if (!found)
			return -ENOMEM;
	}
	*id = (uint32_t)((size_t)found - 1);
	return 0;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

struct region_elements {
	struct compiled_address *items;
	size_t nr;
	size_t room;
	struct arena *arena;
};

static int take_element(void *data, const struct dfw_addr *address, uint32_t bits, uint32_t class)
{
	struct region_elements *elements = data;
	struct compiled_address *element = list_push(elements->arena, elements);

	if (!element)
		return -ENOMEM;
	*element = (struct compiled_address){*address, bits, class};
	return 0;
}

static bool in_v4(const struct dfw_addr *address, uint32_t bits)
{
	return bits >= DFW_V4_PREFIX_BITS && addr_is_v4(address);
}

/* The order of address_space_each(). */
static int compare_prefixes(const struct compiled_address *a, const struct compiled_address *b)
{
	int order = in_v4(&a->address, a->prefix_bits) - in_v4(&b->address, b->prefix_bits);

	if (order == 0)
		order = memcmp(&a->address, &b->address, sizeof(a->address));
	if (order == 0)
		order = (int)a->prefix_bits - (int)b->prefix_bits;
	return order;
}

static bool region_holds(const struct region *outer, const struct dfw_addr *address, uint32_t bits)
{
	struct dfw_addr masked = *address;

	if (outer->bits > bits || in_v4(&outer->address, outer->bits) != in_v4(address, bits))
		return false;
	addr_mask(&masked, outer->bits);
	return memcmp(&masked, &outer->address, sizeof(masked)) == 0;
}

/* Counts the addresses of a prefix. 2^128 wraps to 0, as does the sum of its parts. */
static unsigned __int128 prefix_size(uint32_t bits)
{
	return bits ? (unsigned __int128)1 << (DFW_ADDR_BITS - bits) : 0;
}

/* The roots are regions also when no policy names them, so that each address is in one. */
static int take_elements(struct regions *regions, size_t which, struct arena *arena,
			 struct region_elements *elements)
{
	struct compiled_address roots[2] = {{.prefix_bits = 0},
					    {.prefix_bits = DFW_V4_PREFIX_BITS}};
	struct region_elements all = {.arena = arena};
	size_t next = 0;
	int r = 0;

	roots[1].address.bytes[10] = roots[1].address.bytes[11] = 0xff;
	elements->arena = arena;
	if (regions->compiled[which])
		r = address_space_each(&regions->compiled[which]->compiler->addresses, take_element,
				       &all);
	for (size_t i = 0; i < 2 && r == 0; i++) {
		while (r == 0 && next < all.nr &&
		       compare_prefixes(&all.items[next], &roots[i]) < 0) {
			r = take_element(elements, &all.items[next].address,
					 all.items[next].prefix_bits, all.items[next].class);
			next++;
		}
		if (r == 0 && (next == all.nr || compare_prefixes(&all.items[next], &roots[i]) > 0))
			r = take_element(elements, &roots[i].address, roots[i].prefix_bits, 0);
	}
	for (; r == 0 && next < all.nr; next++)
		r = take_element(elements, &all.items[next].address, all.items[next].prefix_bits,
				 all.items[next].class);
	return r;
}

static int add_region(struct regions *regions, const struct compiled_address *prefix,
		      const struct compiled_address *const *said, unsigned __int128 **left,
		      size_t *left_room)
{
	size_t index = regions->addresses.nr;
	struct region *region = list_push(&regions->arena, &regions->addresses), *items;
	uint32_t around = index ? (uint32_t)index - 1 : REGION_NONE, classes[2] = {};

	if (!region)
		return -ENOMEM;
	items = regions->addresses.items;
	while (around != REGION_NONE &&
	       !region_holds(&items[around], &prefix->address, prefix->prefix_bits))
		around = items[around].around;
	for (size_t i = 0; i < 2; i++)
		classes[i] =
			said[i] ? said[i]->class
			: around != REGION_NONE
				? regions->address_classes.items[items[around].class].classes[i]
				: 0;
	if (ARRAY_GROW(left, index, left_room, 1024) < 0)
		return -ENOMEM;
	(*left)[index] = prefix_size(prefix->prefix_bits);
	if (around != REGION_NONE)
		(*left)[around] -= prefix_size(prefix->prefix_bits);
	region->address = prefix->address;
	region->bits = prefix->prefix_bits;
	region->around = around;
	return joint_class(&regions->arena, &regions->address_classes, classes, &region->class);
}

/* Subtracts IPv4 from the IPv6 prefix that encloses it: the tables look up IPv4 in a separate
 * tree. */
static void leave_out_v4(const struct regions *regions, unsigned __int128 *left)
{
	struct dfw_addr v4 = {};
	size_t innermost = 0;

	v4.bytes[10] = v4.bytes[11] = 0xff;
	for (size_t i = 0; i < regions->addresses.nr; i++) {
		const struct region *region = &regions->addresses.items[i];
		struct dfw_addr masked = v4;

		addr_mask(&masked, region->bits);
		if (region->bits < DFW_V4_PREFIX_BITS &&
		    memcmp(&masked, &region->address, sizeof(masked)) == 0)
			innermost = i;
	}
	left[innermost] -= prefix_size(DFW_V4_PREFIX_BITS);
}

static int build_region_addresses(struct regions *regions)
{
	_cleanup_(arena_free) struct arena arena = {0};
	_cleanup_free_ unsigned __int128 *left = NULL;
	struct region_elements elements[2] = {};
	size_t next[2] = {}, room = 0;
	int r = take_elements(regions, 0, &arena, &elements[0]);

	if (r == 0)
		r = take_elements(regions, 1, &arena, &elements[1]);
	while (r == 0 && (next[0] < elements[0].nr || next[1] < elements[1].nr)) {
		const struct compiled_address *said[2];
		int order;

		for (size_t i = 0; i < 2; i++)
			said[i] = next[i] < elements[i].nr ? &elements[i].items[next[i]] : NULL;
		order = !said[0] ? 1 : !said[1] ? -1 : compare_prefixes(said[0], said[1]);
		if (order)
			said[order < 0] = NULL;
		next[0] += said[0] != NULL;
		next[1] += said[1] != NULL;
		r = add_region(regions, said[0] ? said[0] : said[1], said, &left, &room);
	}
	if (r < 0)
		return r;
	leave_out_v4(regions, left);
	for (size_t i = 0; i < regions->addresses.nr; i++) {
		struct region *region = &regions->addresses.items[i];
		unsigned __int128 *size = &regions->address_classes.items[region->class].size;

		region->real = left[i] != 0;
		if (__builtin_add_overflow(*size, left[i], size))
			*size = ~(unsigned __int128)0;
	}
	return 0;
}

/* ---- Values ---------------------------------------------------------------------------------- */

static uint32_t value_class_of(const struct compiled *compiled, uint32_t value)
{
	return compiled ? compiled->l4[value / DFW_L4_BLOCK].classes[value % DFW_L4_BLOCK] : 0;
}

static int build_range(struct regions *regions, uint32_t low, uint32_t high)
{
	uint32_t last[2];
	int r = 0;

	for (uint32_t value = low; value <= high && r == 0; value++) {
		uint32_t classes[2] = {value_class_of(regions->compiled[0], value),
				       value_class_of(regions->compiled[1], value)};
		struct value_region *region;

		if (value > low && memcmp(classes, last, sizeof(last)) == 0) {
			regions->values.items[regions->values.nr - 1].high = value;
			continue;
		}
		region = list_push(&regions->arena, &regions->values);
		if (!region)
			return -ENOMEM;
		region->low = region->high = value;
		memcpy(last, classes, sizeof(last));
		r = joint_class(&regions->arena, &regions->value_classes, classes, &region->class);
	}
	return r;
}

static int build_region_values(struct regions *regions)
{
	int r = 0;

	for (size_t i = 0; i < VALUE_PROTOCOLS && r == 0; i++)
		r = build_range(regions, value_protocols[i].low, value_protocols[i].high);
	for (size_t i = 0; i < VALUE_PROTOCOLS && r == 0; i++)
		if (value_protocols[i].source_low)
			r = build_range(regions, value_protocols[i].source_low,
					value_protocols[i].source_low + 65535);
	return r;
}

/* ---- Both ------------------------------------------------------------------------------------ */

int regions_init(struct regions *regions, const struct compiled *first,
		 const struct compiled *second)
{
	int r;

	*regions = (struct regions){.compiled = {first, second}};
	r = build_region_addresses(regions);
	return r < 0 ? r : build_region_values(regions);
}

void regions_free(struct regions *regions)
{
	arena_free(&regions->arena);
}

uint32_t regions_class(const struct regions *regions, const struct dfw_addr *address)
{
	uint32_t classes[2] = {};
	void *found;

	for (size_t i = 0; i < 2; i++)
		if (regions->compiled[i])
			classes[i] = address_space_class(&regions->compiled[i]->compiler->addresses,
							 address);
	found = table_find(&regions->address_classes.by_classes, classes, sizeof(classes));
	return (uint32_t)((size_t)found - 1);
}
