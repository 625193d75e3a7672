// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "config.h"
#include "group_list.h"
#include "api/model/policy_members.h"

int groups_members(const struct group_members *added, const struct config *config,
		   const struct policy *policy, struct policy_member **members, size_t *nr)
{
	*members = policy_members(added, config->management, policy, nr);
	return *members ? 0 : -ENOMEM;
}
