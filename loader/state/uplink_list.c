// SPDX-License-Identifier: GPL-2.0
#include <string.h>

#include "config.h"
#include "loader/kernel/uplink.h"
#include "uplink_list.h"

struct uplink *uplinks_find(struct uplink *const *uplinks, const char *name)
{
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++)
		if (uplinks[i] && strcmp(uplinks[i]->name, name) == 0)
			return uplinks[i];
	return NULL;
}

struct uplink *uplinks_find_ifindex(struct uplink *const *uplinks, uint32_t ifindex)
{
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++)
		if (uplinks[i] && uplinks[i]->ifindex == ifindex)
			return uplinks[i];
	return NULL;
}

bool uplinks_wanted(struct uplink *const *uplinks, const struct config *config, const char *name)
{
	return uplinks_find(uplinks, name) || config_uplink(config, name);
}
