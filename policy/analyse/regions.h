/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_REGIONS_H
#define POLICY_REGIONS_H

/*
 * The joint classes of addresses and values in two compiled policies. Two addresses are in the same
 * joint class if neither policy tells them apart. The second policy may be NULL.
 */

#include <stdbool.h>

#include <dfw/name.h>

#include "arena.h"
#include "policy/language/model.h"
#include "policy/policy.h"
#include "hash_table.h"
#include "timeline.h"

#define REGION_NONE UINT32_MAX

#define REGION_NAMES DFW_NAME_MATCHES

struct joint_class {
	uint32_t classes[2];
	/* A remote address that the VM has resolved is also in the classes of its names. 0:
	 * none. */
	uint32_t names[2][REGION_NAMES];
	/* For such a class, the joint classes of the address and of the name alone. */
	uint32_t address_alone;
	uint32_t name_alone;
	unsigned __int128 size; /* number of addresses; saturates at 2^128 - 1; 0 with names */
};

struct joint_classes {
	struct joint_class *items;
	size_t nr;
	size_t capacity;
	struct hash_table by_classes; /* numbers the classes */
};

/* A prefix from either policy, or of a vport. Its class holds for the addresses that are in no
 * inner region. */
struct region {
	struct dfw_addr address;
	uint32_t bits;	 /* the prefix length, out of 128 */
	uint32_t around; /* index of the innermost region around it, REGION_NONE: none */
	uint32_t class;
	unsigned __int128 size; /* the number of those addresses */
	const char *fqdn; /* the region stands for this name, at an address that no policy names */
};

/* Values of l4_classes from `low` to `high`, both included. */
struct value_region {
	uint32_t low;
	uint32_t high;
	uint32_t class;
};

struct regions {
	struct arena arena;	  /* holds the address regions; freed by regions_next_space() */
	struct arena value_arena; /* holds the regions of ports and protocols */
	struct arena scratch;
	const struct compiled *compiled[2];
	const struct policy_vport *vports;
	uint64_t space; /* the address space of the regions; DFW_SPACE_ALL: none */
	LIST_OF(struct region) addresses;    /* IPv6 first, each family sorted, outer ones first */
	LIST_OF(struct value_region) values; /* sorted; none spans two protocols */
	struct joint_classes address_classes;
	size_t first_named; /* the address classes from here on have names */
	bool cut; /* there are too many pairs of a name and an address to give each a class */
	struct joint_classes value_classes;
	struct timeline timeline;
};

/* Both policies must have been compiled for `vports`. regions_next_space() then builds the address
 * regions. Call regions_free() afterwards. */
void regions_init(struct regions *regions, const struct compiled *first,
		  const struct compiled *second, const struct policy_vport *vports);
/* Makes the regions of addresses for the next space that a vport with rule sets is in. After the
 * last one it returns false, and the next call begins again. */
bool regions_next_space(struct regions *regions);
void regions_free(struct regions *regions);

struct own_regions {
	struct region *items; /* outer ones first; `around` is an index in this list */
	size_t nr;
	size_t capacity;
};

/* Lists the vport's own addresses and prefixes, with the regions inside these prefixes. The list
 * is allocated from `arena`. */
void regions_own(const struct regions *regions, const struct policy_vport *vport,
		 struct arena *arena, struct own_regions *own);

/* Whether the datapath counts every local address of a packet as the vport's own, see
 * local_is_own() in bpf/spoof.h. */
static inline bool owns_every_address(const struct policy_vport *vport,
				      const struct compiled_vport *compiled,
				      enum dfw_direction direction)
{
	return !(vport->nr_addresses + vport->nr_prefixes) ||
	       (direction == DFW_OUT && !(compiled->profile.flags & DFW_PROFILE_GUARD_ADDRESS));
}

/* The range of indices that a protocol's ports or types occupy in the table l4_classes. */
struct value_protocol {
	const char *name; /* its keyword in a policy */
	uint32_t low;	  /* destination ports, ICMP types or protocols */
	uint32_t high;
	uint32_t source_low; /* source ports; 0: it has none */
};
#define VALUE_PROTOCOLS 6
extern const struct value_protocol value_protocols[VALUE_PROTOCOLS];

#endif
