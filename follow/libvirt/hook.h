/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_LIBVIRT_HOOK_H
#define DFW_FOLLOW_LIBVIRT_HOOK_H

/* libvirt runs hooks/qemu and each file in hooks/qemu.d. dfw's file there is a wrapper that calls
 * the script contrib/hooks/libvirt. A symbolic link does not do: AppArmor judges its target, and
 * libvirtd's profile lets it run nothing in /usr/share.
 *
 * `hooks` are the files of both places. */

#include "follow/core/files.h"

#define LIBVIRT_ETC	     "/etc/libvirt"
#define SELINUX_ENFORCE_FILE "/sys/fs/selinux/enforce"

enum selinux_mode { SELINUX_DISABLED, SELINUX_PERMISSIVE, SELINUX_ENFORCING };

/* Whether the file is dfw's script or a wrapper of it, which may be the operator's own. */
bool libvirt_hook_runs_dfw(const struct platform_file *file);
/* Returns the path of a hook that is a symbolic link to dfw's script, or NULL. */
const char *libvirt_hook_find_link(const struct platform_files *hooks);
/* Returns SELinux's present mode. While it enforces, each call of the hook fails, and libvirtd
 * destroys a running guest if the call "reconnect" does. */
enum selinux_mode libvirt_hook_selinux_mode(void);

/* Makes libvirt run dfw's script, and tells the operator how. If a hook does so already, no second
 * one is added, and a link is replaced where it is. With `by_setup`, a new file is marked for
 * libvirt_hook_remove(). Returns 0 or fail(); -ENOENT: the script could not run on this host;
 * -EOPNOTSUPP: SELinux is enforcing. */
int libvirt_hook_install(struct follow *follow, const struct platform_files *hooks, bool by_setup);
/* Removes the wrapper if the setup of this instance has added it. Returns 0 or fail(). */
int libvirt_hook_remove(struct follow *follow);

#endif
