/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_JUDGED_CHANGE_H
#define DFW_LOADER_JUDGED_CHANGE_H

/* The states before and after a change, in one form for all its kinds. */

#include "loader/host/proposed_state.h"
#include "policy/analyse/denial_diff.h"

/* A vport of any host, or a machine outside. It is `here` if it filters, on whichever host. */
struct judged_vport {
	struct policy_vport sides[CHANGE_SIDES];
	bool monitors[CHANGE_SIDES];
	bool moves; /* its addresses differ */
};

struct judged_change {
	struct arena *arena;
	const struct realised *realised;
	const struct policy *policies[CHANGE_SIDES]; /* the same, unless the policy changes */
	const struct proposed_change *members;	     /* if it changes members of a group */

	LIST_OF(struct judged_vport) vports; /* those that change come first */
	size_t nr_changed;
	bool forgets_revoked;	 /* such a vport's address has been in every denial of vports */
	bool ignores_revocation; /* a forgotten vport has been only in the denials that name it */
	bool is_of_tenant;	 /* doubtful guests do not count, since they may be another's */
	struct hash_table names; /* the index of each */
};

static inline bool judged_rule_is_in_force(const struct policy *policy, const struct rule *rule)
{
	return !rule->disabled && rule_end(rule) > policy->now;
}

/* Adds the vports and machines that the change gives other settings. */
void judged_change_add_edited(struct judged_change *judged, const struct proposed_change *change);
/* Adds this host's vports, as hosts see them that forget this one. */
void judged_change_forget_own(struct judged_change *judged);
/* Likewise for those of these hosts, which spaces separate, or with nullptr of all others. */
void judged_change_forget_remote(struct judged_change *judged, const char *hosts);
/* Adds all others. Call it once, and last. */
void judged_change_add_estate(struct judged_change *judged);

/* Returns the first `nr` vports, as they are on one side. */
struct policy_vport *judged_change_list(const struct judged_change *judged, enum change_side side,
					size_t nr);

#endif
