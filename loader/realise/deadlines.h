/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DEADLINES_H
#define DFW_LOADER_DEADLINES_H

/*
 * Gives the kernel the deadlines of timed rules and of timed members, see <dfw/deadline.h>.
 *
 * Invariants:
 *   - A deadline is in the kernel before its rule or member, and leaves after it.
 *   - The next deadline moves to a later time only while the kernel's tables are up to date.
 *
 * Functions that return int return 0 or fail().
 */

#include <dfw/deadline.h>

#include "common/base/arena.h"
#include "common/base/prefix_list.h"
#include "policy/policy.h"

struct realised;

struct deadlines {
	/* The groups that have had timed members since they were last empty; malloc'd. */
	LIST_OF(struct timed_group {
		const char *name; /* as in realised.members */
		uint32_t id;
		bool is_written; /* a rule needs its deadlines, so the kernel has them */
	})
	groups;
	struct rule_summary {
		uint64_t next_ns; /* when the next rule begins or ends; 0: never */
		bool has_groups;  /* some rule depends on a timed member */
		bool has_exceptions;
	} active, added; /* of the active policy, and from the latest deadlines_add_rules() */
	LIST_OF(uint32_t) added_ids; /* malloc'd and sorted */
	int64_t clock_offset_ns;     /* the wall clock minus CLOCK_MONOTONIC, for those rules */
	bool is_pruned;		     /* no former member has a deadline */
	bool is_stale;		     /* the rules' deadlines may not be the active policy's */
};

/* Call it once, after the saved members have been read. */
void deadlines_open(struct realised *realised);
void deadlines_close(struct deadlines *deadlines);

/* Writes the deadlines of a policy that is about to become active. It may be NULL. */
int deadlines_add_rules(struct realised *realised, const struct policy *policy);
/* Removes those of all other rules, once that policy is active. */
void deadlines_commit_rules(struct realised *realised);

/* Writes the deadlines of members that are about to join the group, or to get another expiry. */
int deadlines_add_members(struct realised *realised, const char *group,
			  const struct prefix_list *list);
/* Makes the deadlines of these prefixes equal to their expiry in realised->members. */
void deadlines_follow_members(struct realised *realised, const char *group,
			      const struct prefix_list *list);

/* Once a second, after members and rules have expired. Moves the next deadline on, and follows a
 * jump of the wall clock. */
void deadlines_tick(struct realised *realised);

#endif
