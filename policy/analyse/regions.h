/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_REGIONS_H
#define POLICY_REGIONS_H

/* Partitions addresses and values (ports, ICMP types, protocols) for the analysis of one or two
 * compiled policies. Two addresses are in the same joint class if neither policy tells them apart.
 * A region is a prefix or a range of values with its joint class. One address space (routing
 * domain) is analysed at a time. */

#include <dfw/name.h>

#include "common/base/arena.h"
#include "policy/language/model.h"
#include "policy/policy.h"
#include "common/base/hash_table.h"
#include "policy/analyse/class_index.h"
#include "policy/analyse/timeline.h"

#define REGION_NONE UINT32_MAX

#define REGION_NAMES DFW_NAME_MATCHES

struct joint_class {
	uint32_t classes[2];
	/* For a remote address that the VM has resolved by DNS: the classes of the matching host
	 * names and patterns, in each policy. Unused entries are 0. */
	uint32_t names[2][REGION_NAMES];
	/* the number of addresses, saturating at 2^128 - 1; 0 for a class with host names */
	unsigned __int128 size;
	struct u32_list regions; /* the indices of its regions, in their order */
};

/* Some of the joint classes. The n-th member is item n of the index. */
struct class_subset {
	struct u32_list members; /* sorted */
	struct class_index *index;
};

struct joint_classes {
	LIST_OF(struct joint_class);
	struct hash_table by_classes; /* maps the classes in both policies to an index of `items` */
};

/* A prefix from either policy, or of a vport. Its class holds for the addresses that are in no
 * inner region. */
struct region {
	struct dfw_addr address;
	uint32_t bits;	 /* the prefix length, out of 128 */
	uint32_t around; /* index of the innermost region around it, REGION_NONE: none */
	uint32_t class;
	unsigned __int128 size; /* the number of its addresses that are in no inner region */
	/* if set, the region is this host name, resolved to an address that neither policy
	 * mentions */
	const char *fqdn;
};

/* An inclusive range of values, as indices of the map l4_classes. */
struct value_region {
	uint32_t low;
	uint32_t high;
	uint32_t class;
};

/* Destination and source ports belong to a protocol. */
enum box_protocol {
	BOX_TCP,
	BOX_UDP,
	BOX_SCTP,
	BOX_PORTLESS,
	BOX_PROTOCOLS,
};

struct regions {
	struct arena arena;	  /* holds the address regions; freed by regions_next_space() */
	struct arena value_arena; /* holds the regions of ports and protocols */
	struct arena scratch;
	const struct compiled *compiled[2];
	const struct policy_vport *vports;
	uint64_t space; /* the address space being analysed; DFW_SPACE_ALL if there is none */
	LIST_OF(struct region) addresses;    /* IPv6 first, each family sorted, outer ones first */
	LIST_OF(struct value_region) values; /* sorted; none spans two protocols */
	struct joint_classes address_classes;
	size_t first_named; /* the index of the first address class that involves host names */
	size_t first_name_region; /* likewise in `addresses` */
	bool cut;		  /* there are too many overlaps of patterns to give each a class */
	struct joint_classes value_classes;
	/* The classes that packets can have. `names` has the slots of joint_class.names. */
	struct class_subset every_address, names;
	struct class_subset services[BOX_PROTOCOLS], sources[BOX_PROTOCOLS], fields;
	struct timeline timeline;
};

/* Both policies must have been compiled for `vports`. regions_next_space() then builds the address
 * regions. Call regions_free() afterwards. */
void regions_init(struct regions *regions, const struct compiled *first,
		  const struct compiled *second, const struct policy_vport *vports);
/* Makes the regions of addresses for the next space that a vport with rule sets is in. After the
 * last one it returns false, and the next call begins again. */
bool regions_next_space(struct regions *regions);
/* Returns the next such space. DFW_SPACE_ALL comes before the first and after the last. */
uint64_t regions_space_after(const struct compiled *compiled, const struct policy_vport *vports,
			     uint64_t space);
void regions_free(struct regions *regions);

/* Returns the subset with these address classes, which may be in any order and be repeated. */
struct class_subset regions_subset(const struct regions *regions, struct arena *arena,
				   struct u32_list classes);

struct own_regions {
	LIST_OF(struct region); /* outer ones first; `around` is an index in this list */
};

/* Lists the vport's own addresses and prefixes, with the regions inside these prefixes. The list
 * is allocated from `arena`. */
void regions_own(const struct regions *regions, const struct policy_vport *vport,
		 struct arena *arena, struct own_regions *own);

/* Whether the datapath counts every local address of a packet as the vport's own, see
 * local_is_own() in bpf/guard/spoof.h. */
static inline bool owns_every_address(const struct policy_vport *vport,
				      const struct compiled_vport *compiled,
				      enum dfw_direction direction)
{
	const uint32_t flags = compiled->profile.flags;

	if (vport->nr_addresses + vport->nr_prefixes == 0)
		return true;
	if (flags & DFW_PROFILE_GUARD_ADDRESS)
		return false;
	return direction == DFW_OUT || (vport->only_learned && flags & DFW_PROFILE_LEARN);
}

/* The range of indices that a protocol's ports or types occupy in the table l4_classes. */
struct value_protocol {
	const char *name; /* its keyword in a policy */
	uint32_t low;	  /* destination ports, ICMP types or protocols */
	uint32_t high;
	uint32_t source_low; /* the index of source port 0, or 0 for a protocol without ports */
};
#define VALUE_PROTOCOLS 6
extern const struct value_protocol value_protocols[VALUE_PROTOCOLS];

#endif
