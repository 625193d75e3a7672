/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LEARN_DENIED_ADDRESSES_H
#define DFW_LOADER_LEARN_DENIED_ADDRESSES_H

/* Finds the blocks and the operator's denials that single out an address of a VM as their source:
 * they name that address, or a part of its subnet. The VM could leave them by taking another. */

#include "loader/realise/realised.h"

struct group;

/* The members that groups have got at run time, as one vport sees them. */
struct listed_members {
	const struct realised *realised;
	struct policy_vport own;
};

/* A `has_member` of struct evaluator, whose `data` is a struct listed_members. */
bool listed_members_have(const void *data, const struct group *group,
			 const struct dfw_addr *address);

/* Whether a denial singles out this address of the vport. */
bool denied_address_is_singled_out(const struct realised *realised, const struct vport *vport,
				   const struct dfw_addr *address);
/* Whether such a denial of one of the vport's addresses misses the address `next`. */
bool denied_address_is_evaded(const struct realised *realised, const struct vport *vport,
			      const struct dfw_addr *next);

#endif
