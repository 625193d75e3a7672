/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_INSTANCE_H
#define DFW_OPS_INSTANCE_H

/* Reads the state of a dfw instance without its daemons: from its pinned BPF maps ("pins") and its
 * state folder. */

#include <jansson.h>

#include "libdfw/control/context.h"
#include "policy/policy.h"

/* Writes "/var/lib/dfw/INSTANCE/FILE" to `path`, which has PATH_MAX bytes, and returns it. */
const char *state_path(const char *instance, const char *file, char *path);

/* Whether there is a state folder or a folder of pins. */
bool instance_exists(const char *instance);
/* Returns 0 if the instance has a state directory, or else -EIO by fail(). */
int instance_check_state(const char *instance);

/* Whether a bpffs is mounted. Without one, missing pins say nothing about the kernel. */
bool bpffs_mounted(void);

/* Whether this host is a member of a cluster. */
bool in_cluster(const char *instance);
/* Returns this host's name in its cluster, which the caller frees. NULL: it is in none. */
char *own_host_name(const char *instance);
/* Whether this host has the vport, in the kernel or on disk. */
bool vport_is_here(const char *instance, const char *vport);

/* Records an error message for `r`, a negative errno from reading the pinned maps. `vport` may be
 * NULL. Returns -EINVAL if there is no such vport, -EPERM, or -EIO. */
int pins_fail(const char *instance, const char *vport, int r);

/* If the kernel has refused to load dfwd's BPF programs, records the reason with fail(r) and
 * returns true. */
bool refusal_fail(const char *instance, int r);

/* Calls `each` for the vport `only`, or for all vports of this host by name if it is NULL. `each`
 * returns 0 or an errno of view.h. A vport that is deleted meanwhile is skipped. Returns 0 or
 * pins_fail(). */
int each_pinned_vport(const char *instance, const char *only,
		      int (*each)(const char *instance, const char *vport, void *data), void *data);
/* Like each_pinned_vport(), but a missing vport `only` is not an error if the request comes from
 * another host, which may be asking every host for it. */
int each_asked_vport(const struct dfw_context *context, const char *only,
		     int (*each)(const char *instance, const char *vport, void *data), void *data);

/* Parses the saved policy with this generation number; 0 means the one in the kernel. For a
 * generation that was rolled back unconfirmed, it parses the policy that took its place. Free the
 * result with policy_free(). Returns NULL if the policy is missing or damaged. */
struct policy *policy_enforced(const char *instance, unsigned int generation);

#endif
