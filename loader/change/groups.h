/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GROUPS_H
#define DFW_LOADER_GROUPS_H

#include <stddef.h>

#include "libdfw/model/policy/group_members.h"
#include "loader/lists/group_plan.h"
#include "policy/policy.h"

struct realised;

/* Members of groups that come and go at run time: `dfwctl group add`, `group del`. */

/* Reads the saved members; groups that no saved generation has lose their members. */
int groups_restore(struct realised *realised);
/* After a change of policy: forgets the members of groups that no rollback can bring back.
 * `previous` is the policy before a follower's change, or NULL. */
void groups_prune(struct realised *realised, const struct policy *previous);
/* Syncs the changes of members to disk, so that they survive a power failure and not only a crash
 * of dfwd. Also retries failed writes. Returns 0 or fail(). */
int groups_sync(struct realised *realised);
/* Once a second. Removes expired members, and calls groups_sync(). */
void groups_tick(struct realised *realised);
/* Returns the current time for members' expiry, in seconds since 1970. If the clock has jumped, all
 * expiry times are shifted first, so that each member keeps its intended duration. */
int64_t groups_time(struct realised *realised);

/* Begins to prepare a long update in a helper thread, see list_intake.h. Returns NULL if it cannot:
 * groups_plan() and groups_apply() then do all the work, or report the error. */
struct list_intake *groups_begin_intake(struct realised *realised,
					const struct group_update *update, bool if_present);
/* Fills the empty *plan, which the caller frees in any case. With `if_present`, prefixes that are
 * no members are left out of the removals. `intake` may be NULL, or one of another group. Returns 0
 * or fail(). */
int groups_plan(struct realised *realised, const struct group_update *update, bool if_present,
		struct list_intake *intake, struct group_plan *plan);

#define GROUP_LAGS_FORMAT "group %s cannot grow while the kernel lacks the wanted state: %s"

enum plan_mode {
	PLAN_DRY_RUN,
	PLAN_REQUESTED, /* from a command: additions fail if they do not compile, except blocks */
	PLAN_DECIDED,	/* from the cluster log or an expiry: applied even if compiling fails */
};

/* Makes the additions and the removals, all or none. Returns 0 or fail(); -EINVAL: no such group,
 * or no such member to remove. */
int groups_apply(struct realised *realised, const struct group_plan *plan, enum plan_mode mode);
/* After groups_apply(): gives the added members the reason of their addition, or none. As in the
 * cluster log, an addition with an expiry leaves permanent members alone. Returns 0 or fail(). */
int groups_save_reasons(struct realised *realised, const struct group_update *update);
/* Whether the group's members can be changed. */
enum group_presence groups_presence(struct realised *realised, const char *group);

#endif
