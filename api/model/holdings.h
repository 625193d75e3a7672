/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_HOLDINGS_H
#define DFW_HOLDINGS_H

/*
 * A vport's holding is its part in the compiled tables: its name and tags, and the addresses that
 * count for it. A holding depends only on the vport and its rivals, which claim the same uuid, name
 * or addresses. So a change is settled among the changed vports, their rivals, and the rivals of
 * those. docs/performance.md, "A change of a vport", has the invariants.
 */

#include "arena.h"
#include "inventory.h"

struct holding;

/* Zeroed if there are none. */
struct holdings {
	struct claim_index index; /* by all claims, also the lost ones */
	size_t nr;
	size_t nr_lost;	    /* those that have lost a claim */
	size_t nr_reserved; /* those with vport_has_reserved() */
};

/* Frees all holdings, and leaves none. */
void holdings_free(struct holdings *holdings);

/* The vports of a cluster, as they are after a change. */
struct vport_change {
	const struct policy *policy;
	/* Those of other hosts. The ones in remote->unsettled have changed. */
	struct remote_vports *remote;
	/* Returns the spec of this host's vport, or NULL if the policy is not for such a one. */
	const struct vport_spec *(*find_local)(const void *data, const char *name);
	const void *data;
	/* This host's vports that are new, changed or gone. */
	const struct vport_spec *const *changed;
	size_t nr_changed;
};

/* The vports that a change concerns, before and after it. A zeroed one is empty. */
struct settlement {
	LIST_OF(struct holding *) was;
	struct policy_vport *before; /* parallel to `was` */
	/* The sources of `now`, whose first vports are those of `specs`. */
	LIST_OF(const struct vport_spec *) specs;
	struct remote_vports remote;
	struct listing now;
	size_t nr_reserved; /* the holdings', after the change */
};

/* Frees the contents, and leaves an empty settlement. */
void settlement_free(struct settlement *settlement);

/* These fill an empty settlement, and return 0 or -ENOMEM. It points into the specs, the remote
 * vports and the holdings, and changes none of the holdings. */

/* Settles a change. */
int settle_change(struct settlement *settlement, struct holdings *holdings,
		  const struct vport_change *change);
/* Settles all vports anew. `changed` lists all of this host, and find_local is not called. */
int settle_all(struct settlement *settlement, const struct vport_change *change);

/* Replaces the holdings that the settlement concerns. One of settle_all() needs empty holdings.
 * Returns 0, or -ENOMEM: then the holdings can only be freed. */
int holdings_take(struct holdings *holdings, struct settlement *settlement);

/* Whether the holdings equal those of a settlement of settle_all(). */
bool holdings_match(const struct holdings *holdings, const struct settlement *settlement);

#endif
