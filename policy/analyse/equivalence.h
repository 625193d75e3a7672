/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_EQUIVALENCE_H
#define POLICY_EQUIVALENCE_H

/* The classes of vports and of addresses that no rule or assertion tells apart, whichever vport
 * learns whichever address. Those of the compiled tables hold only for the present addresses. */

#include "policy/analyse/prove.h"
#include "policy/analyse/tag_relations.h"
#include "policy/compile/evaluate.h"
#include "policy/compile/vport_bitmaps.h"

/* Where a vport's rules are. */
struct vport_origin {
	size_t variant;
	const struct compiled_vport *compiled; /* NULL: they are unknown */
};

struct equivalent_vports {
	const struct policy_vport *example;
	struct vport_origin origin;
	LIST_OF(const struct policy_vport *) members;
	/* They have the same compared tags, but any of these values. With prefixes, which others
	 * may share, they also have the same values. */
	const struct tag_tuples *values;
	bool learns;
	uint32_t index;
	uint64_t traits;       /* a hash of what they share, apart from selectors and values */
	struct u32_list given; /* the classes of the addresses that they were given */
};

struct equivalent_addresses {
	struct dfw_addr example;
	bool is_wildcard;  /* it stands for all addresses of its family that are not given */
	bool is_single;	   /* it has no other address */
	bool is_learnable; /* it is unicast, and neither given nor reserved */
	LIST_OF(const struct equivalent_vports *) owners; /* the vports that were given it */
	LIST_OF(const struct group *) groups;		  /* those that it has joined at run time */
	uint32_t index;
	/* A hash of what holds whichever list names it. A user may extend it before it narrows. */
	uint64_t traits;
};

struct classes_by_traits {
	LIST_OF(struct u32_list);
};

/* The memory of narrowing.h. */
struct equivalence_marks {
	struct arena *arena;
	uint64_t *of_vport, *of_address; /* by class */
	struct classes_by_traits vports, addresses;
};

struct equivalence {
	struct tag_relations *relations;
	LIST_OF(struct equivalent_vports *) vports;
	LIST_OF(struct equivalent_addresses) addresses;
	uint32_t *of_vport; /* for each vport of the space, an index in `vports` */
	const struct policy_vport *all_vports;
	struct vport_bitmaps *bitmaps; /* by variant */
	struct hash_table named;       /* the key of a list or group -> its classes of addresses */
	struct equivalence_marks *marks;
};

/* These return the key of a list's own prefixes, and of a group's members at run time. */
uint64_t equivalence_list_key(const struct operand_list *list, bool negated);
uint64_t equivalence_group_key(const struct group *group);

/* Returns the classes of one address space, in the arena. They are empty if no vport learns there.
 * `origins` is indexed like the variants' vports. */
struct equivalence equivalence_find(struct arena *arena, const struct compile_inputs *variants,
				    const struct vport_origin *origins, uint64_t space);
/* Implements evaluator.has_member. `data` is the struct equivalent_addresses of the address. */
bool equivalence_has_member(const void *data, const struct group *group,
			    const struct dfw_addr *address);

#endif
