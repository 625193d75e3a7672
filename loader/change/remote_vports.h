/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REMOTE_VPORTS_H
#define DFW_LOADER_REMOTE_VPORTS_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include <dfw/vport.h>

#include "policy/policy.h"

struct policy_errors;
struct realised;
struct remote_news;
struct remote_outcome;
struct instance;
struct vport;
struct vport_editor;
struct vports;

/* Reads the saved list of other hosts' vports. If an entry is damaged, the deny rules of every
 * group apply to every address until dfwsyncd has sent the whole list. Returns 0 or fail(). */
int remote_vports_open(struct realised *realised);

/* Records which of the recently changed vports have a device. */
void remote_vports_note_devices(struct vports *vports);

/* Called each second. Marks vports that have long had no device as stopped, and ends the waiting
 * period of new remote vports. */
void remote_vports_tick(struct vport_editor *editor);

/* Serves dfwsyncd's request `link-remote-vports`: updates the list of other hosts' vports, and the
 * kernel's tables. After a failure the next request tries again. */
void remote_vports_set(struct vport_editor *editor, struct arena *arena,
		       const struct remote_news *news, struct remote_outcome *outcome);

/* Hands a local vport over to `host`. A single update of the kernel's tables removes it here and
 * adds it as a remote vport, so it stays in its groups without waiting for dfwsyncd. Returns as
 * vport_del() does. */
int remote_vports_give(struct vport_editor *editor, struct vport *vport, const char *host,
		       struct policy_errors *errors);

/* Removes a local vport. If the remote list has it as a duplicate of this host, that entry is
 * removed too, to free the name. Another host's vport of the same uuid stays. Returns as
 * vport_del does. */
int remote_vports_end(struct vport_editor *editor, struct vport *vport,
		      struct policy_errors *errors);

/* Whether this host belongs to a cluster, even if dfwsyncd does not run. */
bool remote_vports_have_cluster(const struct instance *instance);
/* Returns, by vport, why a VM that has long been without its device does not count as stopped. */
struct string_map remote_vports_unclaimed(const struct vports *vports, struct arena *arena);

#endif
