/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_MEMBERS_H
#define DFW_POLICY_MEMBERS_H

#include <jansson.h>

#include "libdfw/model/policy/group_members.h"
#include "policy/address_list.h"
#include "policy/policy.h"

/* Combines a policy with the addresses that were added to its groups at run time. */

/* Returns the group that "GROUP", "GROUP@FEED" or "GROUP%NETWORK" names, or NULL. Sets *space to
 * the network's address space, or else to DFW_SPACE_ALL. `policy` and `space` may be NULL. */
const struct group *policy_members_target(const struct policy *policy, const char *name,
					  uint64_t *space);
/* Returns that group only if its list is for an address space of the vport. */
const struct group *policy_members_group(const struct policy *policy, const char *name,
					 const struct policy_vport *vport);

/* Returns the address space of a valid "GROUP%NETWORK", or DFW_SPACE_ALL for a bare "GROUP". */
uint64_t policy_members_space(const char *name);
/* Whether the name is valid and means POLICY_BLOCKED, in one address space or in all. */
bool policy_members_are_blocks(const char *name);

/*
 * What a file has loaded into a group is a list of its own, so that the next version of that file
 * replaces nothing else. It is stored like a feed, or within one address space like a network of
 * that space, as "dfw-file-NAME". A list without a name is "dfw-file".
 */
#define MEMBERS_LOADED "dfw-file"
constexpr size_t LIST_NAME_MAX = 22;

/* Returns the loaded list of "GROUP" or "GROUP%NETWORK" with this name, or for "" the one without.
 * NULL: `name` is that of a feed or of a loaded list, or its network is local to a host, and so is
 * an address space by its whole name. */
const char *policy_members_loaded(struct arena *arena, const char *name, const char *list);
/* Returns the NAME of a loaded list, which may be "". NULL: it is none. */
const char *policy_members_list(const char *name);
/* Whether the name is that of a loaded list. */
bool policy_members_are_loaded(const char *name);
/* Returns the name of the group's single entries for a loaded list, and any other name itself. */
const char *policy_members_single(struct arena *arena, const char *name);
/* Whether the name is `single`, or that of one of its loaded lists. */
bool policy_members_belong_to(const char *name, const char *single);
/* Returns the feed's name within "GROUP@FEED", or NULL. */
const char *policy_members_feed(const char *name);

/* Lists the group members that the policy's text does not name: those added at run time, and the
 * addresses in `management` (an array of strings) for the built-in group POLICY_MANAGEMENT. The
 * management addresses apply only in the default address space, since a tenant may use the same
 * addresses in another. Members of unknown groups are skipped until a policy has the group. Returns
 * *nr members, malloc'd; NULL without memory. */
struct policy_member *policy_members(const struct group_members *members, const json_t *management,
				     const struct policy *policy, size_t *nr);
/* Lists only the management addresses. They are compiled, and all other members are in the address
 * list: see policy/address_list.h. */
struct policy_member *policy_compiled_members(const json_t *management, const struct policy *policy,
					      size_t *nr);

/* Whether a follower has defined the group, so that its members are local to this host. */
bool policy_members_are_followed(const struct policy *policy, const char *name);

#endif
