/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GUARD_GROUP_H
#define DFW_LOADER_GUARD_GROUP_H

#include "loader/guards/guard_scan.h"

/* The guards' rules recognise an open device by its device group (`ip link set DEV group N`), which
 * costs one comparison. The kernel puts a new device into the default group, so it is blocked.
 *
 * A device has only one group. If an operator or another instance has chosen it, the device keeps
 * it, and the tables list the device's index instead. So they do for the ports of unguarded
 * bridges, which belong to other programs.
 *
 * A device takes its group along into another network namespace, and must not be open when it
 * returns. So an instance owns a range of numbers, and goes on to the next after such a move. */

/* Returns another number of the instance's range than `previous`, which is 0 at a start. */
uint32_t guard_group_next(const char *instance, uint32_t previous);

/* Whether device i of the scan is in the group, and shall stay there. */
bool guard_group_has(const struct guard_scan *scan, size_t i);

/* Moves devices into and out of scan->group, and notes that in scan->table. Until the kernel's
 * tables are those of this scan (`loaded`), it makes no change that could block an open device.
 * Returns the number of moved devices, or a logged negative errno if one cannot be moved. */
int guard_group_assign(struct guard_scan *scan, bool loaded);

/* Returns all devices of the instance's range to the default group. 0 or a logged errno. */
int guard_group_dissolve(const char *instance);

#endif
