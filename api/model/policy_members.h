/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_MEMBERS_H
#define DFW_POLICY_MEMBERS_H

#include <jansson.h>

#include "group_members.h"
#include "policy/policy.h"

/* Members that are limited to one address space are stored under the name GROUP%NETWORK, as in RFC
 * 4007 11. They are compiled into the tables, and never put into the run-time address list. */
#define MEMBERS_ZONE '%'

/* Returns the group that members of this name belong to, or NULL. `policy` may be NULL. Sets *space
 * to their space or DFW_SPACE_ALL, unless `space` is NULL. */
const struct group *members_target(const struct policy *policy, const char *name, uint64_t *space);

/* Returns the address space of the members of this valid name, or DFW_SPACE_ALL. */
uint64_t members_space(const char *name);
/* Whether the name is valid and means POLICY_BLOCKED, in one address space or in all. */
bool members_are_blocks(const char *name);

/* Lists the group members that the policy's text does not name: those added at run time, and the
 * addresses of `management` (an array of strings) for POLICY_MANAGEMENT. Those hold in the default
 * space alone, since a tenant may have the same. Members of unknown groups are skipped until a
 * policy has the group. Returns *nr members, malloc'd; NULL without memory. */
struct policy_member *policy_members(const struct group_members *members, const json_t *management,
				     const struct policy *policy, size_t *nr);
/* Likewise, without the members that belong into the address list: see policy/address_list.h. */
struct policy_member *policy_prefix_members(const struct group_members *members,
					    const json_t *management, const struct policy *policy,
					    size_t *nr);

#endif
