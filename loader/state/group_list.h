/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GROUP_LIST_H
#define DFW_LOADER_GROUP_LIST_H

#include <stddef.h>

#include "policy/policy.h"

struct config;
struct group_members;

/* The members of groups that the policy knows, malloc'd. */
int groups_members(const struct group_members *added, const struct config *config,
		   const struct policy *policy, struct policy_member **members, size_t *nr);

#endif
