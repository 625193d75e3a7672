/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_LIBVIRT_HOOK_H
#define DFW_FOLLOW_LIBVIRT_HOOK_H

/* libvirt runs hooks/qemu and each file in hooks/qemu.d. dfw's file there is a wrapper that calls
 * the script contrib/hooks/libvirt. A symbolic link does not do: AppArmor judges its target, and
 * libvirtd's profile lets it run nothing in /usr/share.
 *
 * libvirtd destroys a running guest if the call "reconnect" or "started" fails. So the wrapper
 * answers these itself, and has an SELinux label that libvirtd may run without dfw's policy module.
 *
 * `hooks` are the files of both places. */

#include "follow/core/files.h"

#define LIBVIRT_ETC "/etc/libvirt"

/* Whether the file is dfw's script or a wrapper of it, which may be the operator's own. */
bool libvirt_hook_runs_dfw(const struct platform_file *file);
/* Returns the path of a hook that is a symbolic link to dfw's script, or NULL. */
const char *libvirt_hook_find_link(const struct platform_files *hooks);
/* Whether SELinux is enforcing, and the hook at `path` lacks the wrapper's label. */
bool libvirt_hook_is_forbidden(const char *path);

/* Makes libvirt run dfw's script, and tells the operator how. If a hook does so already, no second
 * one is added: a link is replaced where it is, and an older wrapper is brought up to date. With
 * `by_setup`, a new file is marked for libvirt_hook_remove(). Returns 0 or fail(); -ENOENT: the
 * script could not run on this host; -EOPNOTSUPP: the trial has failed. */
int libvirt_hook_install(struct follow *follow, const struct platform_files *hooks, bool by_setup);
/* Removes the wrapper if the setup of this instance has added it. Returns 0 or fail(). */
int libvirt_hook_remove(struct follow *follow);

#endif
