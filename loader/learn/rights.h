/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_RIGHTS_H
#define DFW_LOADER_RIGHTS_H

/* Keeps the privileged addresses that a VM holds in its record (`held` of struct vm_record), so
 * that it gets them again with a new vport. A standby's record has those that it may take over, so
 * that it gets them although the master's vport is gone by then.
 *
 * A right ends when a running stranger has the address, or when the vport loses it. A service
 * address may return for a day after that, unless it was leased. */

#include "loader/learn/learn.h"
#include "loader/realise/realise.h"

enum right : uint8_t {
	RIGHT_NONE,
	RIGHT_UNVOUCHED, /* the address was taken before it became a privilege */
	RIGHT_VOUCHED,
};

/* The new `held` of a vport's VM. */
struct rights_change {
	struct vport *vport;
	struct string_map held;
};

struct rights_changes {
	LIST_OF(struct rights_change);
};

/* Returns the right of the claim's VM to the address, by its record or as a standby. */
enum right rights_of_claim(const struct learn *learn, const struct claim *claim);
/* Whether the learned address looks like a service's, and would be refused to any other VM. */
bool rights_lack_standby(const struct learn *learn, struct vport *vport,
			 const struct dfw_addr *address);

/* Reviews the next few vports, if anything has changed. Call it once a second. */
struct rights_changes rights_review(struct learn *learn, struct arena *arena);
/* Gives a change to all NICs of its VM. Returns whether it has. */
bool rights_apply(struct learn *learn, struct wanted *wanted, const struct rights_change *change);

#endif
