/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_UPLINK_LIST_H
#define DFW_LOADER_UPLINK_LIST_H

#include <stdbool.h>
#include <stdint.h>

struct config;
struct uplink;

/* `uplinks` has DFW_MAX_UPLINKS elements. Unused ones are NULL. */
struct uplink *uplinks_find(struct uplink *const *uplinks, const char *name);
struct uplink *uplinks_find_ifindex(struct uplink *const *uplinks, uint32_t ifindex);
/* Whether there is an uplink of that name, or will be by the configuration. */
bool uplinks_wanted(struct uplink *const *uplinks, const struct config *config, const char *name);

#endif
