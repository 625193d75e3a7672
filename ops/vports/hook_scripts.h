/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_HOOK_SCRIPTS_H
#define DFW_HOOK_SCRIPTS_H

#include <limits.h>

#define HOOK_SCRIPTS_PYTHON "/usr/bin/python3"

/* Finds the folder of the VM managers' hooks that belongs to this program. Returns 0, or -ENOENT by
 * fail() if they or their interpreter are not installed. */
int hook_scripts_find(char folder[PATH_MAX]);

#endif
