/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_LIBVIRT_HOOK_TRIAL_H
#define DFW_FOLLOW_LIBVIRT_HOOK_TRIAL_H

/* Writes a hook atomically. Under SELinux it gets a label that libvirtd may run. Returns 0 or a
 * negative errno. */
int hook_file_write(const char *path, const char *text);
/* Whether the file has that label. A broker of this process must serve its path. */
bool hook_file_has_label(const char *path);

/* Runs a hook with this text from a temporary folder in `etc`, where libvirt does not see it. Under
 * SELinux, it first loads the policy module from beside the folder `scripts`; the hook then runs in
 * libvirtd's domain, and must reach dfwd. Returns 0, or -EOPNOTSUPP by fail(). */
int hook_trial(const char *etc, const char *scripts, const char *text);

#endif
