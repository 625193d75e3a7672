/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GROUPS_H
#define DFW_LOADER_GROUPS_H

#include <jansson.h>
#include <stddef.h>

#include "api/model/group_members.h"
#include "policy/policy.h"

struct realised;

/* Members of groups that come and go at run time: `dfwctl group add`, `group del`. */

/* Reads the saved members; groups that the active policy does not know lose their members. */
int groups_restore(struct realised *realised);
/* After a change of policy: forgets the members of groups that are gone. */
void groups_prune(struct realised *realised);
/* A change survives dfwd at once. This call makes it survive a power failure, and saves what could
 * not be written before. Returns 0 or fail(). */
int groups_sync(struct realised *realised);
/* Once a second. Removes expired members, and calls groups_sync(). */
void groups_tick(struct realised *realised);
/* Returns the time for `until`, in seconds since 1970. If the clock has jumped, the members' times
 * follow it first, so that each member stays as long as it was meant to. */
int64_t groups_time(struct realised *realised);

/* Adds prefixes to the group (`in`) or removes them, all or nothing. *changed counts those really
 * added or removed. -EINVAL: no such group, or no such member to remove. Errors are logged. The
 * items of `list` are overwritten. Blocks and removals need no successful compile. */
int groups_change(struct realised *realised, const char *group, struct prefix_list *list, bool in,
		  size_t *changed);

/* Makes the changes of the cluster log; "members" in <sync_link.h> has their form and that of
 * `counts`. A group that the policy lacks is left out. Returns 0 or fail(). */
int groups_follow(struct realised *realised, json_t *changes, json_t *counts);

#endif
