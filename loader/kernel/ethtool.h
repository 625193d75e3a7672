/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_ETHTOOL_H
#define DFW_LOADER_ETHTOOL_H

#include <stdbool.h>

/* Driver queries. All return 0 or a negative errno; -EOPNOTSUPP: the driver lacks the query. */

#define DRIVER_NAME_LEN 32

int ethtool_driver(const char *device, char driver[DRIVER_NAME_LEN]);

/* Whether the device strips VLAN tags from received frames, which hides them from XDP. */
int ethtool_strips_tags(const char *device, bool *strips);
int ethtool_strip_tags(const char *device, bool strip);

#endif
