/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SYSCTL_H
#define DFW_SYSCTL_H

/* Whether the number in this file below /proc/sys is other than 0. A missing file counts as 0, and
 * an unreadable one does not. */
bool sysctl_is_set(const char *name);

#endif
