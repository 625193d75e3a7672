/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SELINUX_H
#define DFW_SELINUX_H

/* The state of SELinux on this host, as its file system tells it. */

#include "ops/status/problems.h"

#define SELINUX_ENFORCE_FILE "/sys/fs/selinux/enforce"

enum selinux_mode { SELINUX_DISABLED, SELINUX_PERMISSIVE, SELINUX_ENFORCING };

/* Returns the present mode. A broker of this process must serve SELINUX_ENFORCE_FILE. */
enum selinux_mode selinux_current_mode(void);
/* Whether the kernel has dfw's policy module, contrib/selinux/dfw.cil. */
bool selinux_has_module(void);
/* Adds a problem if libvirt's hook lacks the module, and one for recent denials that name dfw. */
void judge_selinux(struct findings at);

#endif
