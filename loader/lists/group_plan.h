/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GROUP_PLAN_H
#define DFW_LOADER_GROUP_PLAN_H

#include "common/base/packed_list.h"
#include "ops/groups/changes.h"

struct planned_addition {
	struct prefix_list members; /* each with its expiry */
	enum expiry_kept keeps;
};

/* An update of a group, resolved against this host's members and clock. All lists are sorted. */
struct group_plan {
	/* From group_plan_read(): */
	const char *group;
	int64_t now;	 /* in seconds since 1970 */
	bool if_present; /* prefixes that are no members are left out of the removals */
	bool adds;	 /* the update has additions, even if none of them changes anything */
	LIST_OF(struct planned_addition) additions; /* malloc'd */
	struct prefix_list removed;

	/* From group_plan_resolve(): */
	struct prefix_list added; /* those that join, and those that are renewed */
	struct prefix_list joining;
	struct prefix_list renewed; /* members that only get another expiry */
	struct prefix_list leaving; /* with their expiry, in case the removal must be undone */
	struct prefix_list absent;  /* the rest of `removed` */
	size_t permanent; /* members that stay permanent, although the update has an expiry */
	/* Of the members that leave or get an earlier expiry, the one that would stay longest. Its
	 * `until` is UINT32_MAX if it is permanent, and 0 if there is none. */
	struct group_prefix longest_cut;

	struct list_intake *intake; /* it has prepared the result; NULL: there is none */
};

#define _cleanup_plan_ _cleanup_(group_plan_free)

/* Parses the update into a plan that has `now` and `if_present`. The caller frees the plan in any
 * case. Returns 0 or fail(). */
int group_plan_read(struct group_plan *plan, const struct group_update *update);
/* Compares the plan with the group's members. It may call out_of_memory(), and run in any
 * thread. */
void group_plan_resolve(struct group_plan *plan, const struct packed_list *members);
void group_plan_free(struct group_plan *plan);

#endif
