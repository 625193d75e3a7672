/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EFFECTIVE_VPORTS_H
#define DFW_EFFECTIVE_VPORTS_H

/* An effective vport is what a vport contributes to the compiled tables: its name, its tags, and
 * the addresses that it has not lost to another vport. That depends only on the vport and on those
 * with the same uuid, name or addresses. So after a change, conflicts are resolved only among the
 * changed vports, those that conflict with them, and those that conflict with these in turn.
 * docs/dev/design.md, "A change of a vport", has the invariants. */

#include "common/base/arena.h"
#include "libdfw/model/policy/inventory.h"

struct effective_vport;

/* The effective vports that the kernel's tables were compiled from. A zeroed set is empty. */
struct effective_vports {
	/* finds them by uuid, name or address, even one that was lost in a conflict */
	struct claim_index index;
	size_t nr;
	/* vports with an address in 240.0.0.0/4; while there are any, the datapath treats that
	 * reserved range as ordinary addresses */
	size_t nr_reserved;
};

/* Frees all effective vports, and leaves none. */
void effective_vports_free(struct effective_vports *installed);

/* Returns a malloc'd list of all installed->nr vports, which points into them. NULL: no memory. */
struct policy_vport *effective_vports_list(const struct effective_vports *installed);

/* Whether the address is one that the vport has not lost, or lies in one of its prefixes. */
bool vport_holds(const struct policy_vport *vport, const struct dfw_addr *address);
/* Returns the vport or placeholder that makes an address ambiguous, or NULL if it is not. */
const struct policy_vport *effective_vports_ambiguous(const struct effective_vports *installed,
						      uint64_t space,
						      const struct dfw_addr *address);

/* The vports of a cluster, as they are after a change. */
struct vport_change {
	const struct policy *policy;
	/* Those of other hosts. The ones in remote->unresolved have changed. */
	struct remote_vports *remote;
	/* Returns the spec of a local vport, or NULL if the policy is not compiled for it. */
	const struct vport_spec *(*find_local)(const void *data, const char *name);
	const void *data;
	/* This host's vports that are new, changed or gone. */
	const struct vport_spec *const *changed;
	size_t nr_changed;
};

/* The vports that a change concerns, before and after it. A zeroed one is empty. */
struct resolution {
	LIST_OF(struct effective_vport *) was;
	struct policy_vport *before; /* the compiler's input for each element of `was` */
	/* The local and the remote vports after the change. `now` lists both with their conflicts
	 * resolved, the local ones first. */
	LIST_OF(const struct vport_spec *) specs;
	struct remote_vports remote;
	struct listing now;
	size_t nr_reserved; /* vports with an address in 240.0.0.0/4, after the change */
};

/* Frees the contents, and leaves an empty resolution. */
void resolution_free(struct resolution *resolution);

/* The next two functions fill an empty struct resolution, and return 0 or -ENOMEM. The result
 * points into their inputs. They leave the installed effective vports unchanged. */

/* Resolves the name and address conflicts among the vports that a change affects. */
int resolve_change(struct resolution *resolution, struct effective_vports *installed,
		   const struct vport_change *change);
/* Resolves all vports anew. `changed` lists all of this host, and find_local is not called. */
int resolve_all(struct resolution *resolution, const struct vport_change *change);

/* Updates `installed` with the vports of the resolution. After resolve_all(), `installed` must be
 * empty. Returns 0, or -ENOMEM: then `installed` can only be freed. */
int effective_vports_take(struct effective_vports *installed, struct resolution *resolution);

/* Whether the incrementally updated vports equal the result of a full resolve_all(). */
bool effective_vports_match(const struct effective_vports *installed,
			    const struct resolution *resolution);

#endif
