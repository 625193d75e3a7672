/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_OWNERS_H
#define DFW_LOADER_OWNERS_H

/* Decides a claim whose evidence is complete: the address is refused if anybody has a better right
 * to it, and is learned otherwise. */

#include "loader/learn/learn.h"
#include "loader/realise/realise.h"

/* Returns another host's vport that has the claimed address while its VM runs, or NULL. */
const struct remote_vport *owners_running_elsewhere(const struct learn *learn,
						    const struct claim *claim);
/* Whether the claimed address is reserved, is given to another vport or to a machine outside, or is
 * privileged while nothing vouches for the claim. If so, `decision` says which. */
bool owners_find_given(const struct learn *learn, const struct claim *claim,
		       struct claim_decision *decision);
/* Decides the claim, and changes `wanted` if the address is learned or moves. */
struct claim_decision owners_decide(struct learn *learn, struct wanted *wanted,
				    const struct claim *claim);

#endif
