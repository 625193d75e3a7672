/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REMOTE_VPORTS_H
#define DFW_LOADER_REMOTE_VPORTS_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include <dfw/vport.h>

#include "policy/policy.h"

struct cluster_reply;
struct link_packet;
struct policy_errors;
struct realised;
struct vport;
struct vport_editor;
struct vport_spec;

/* Reads the saved list. A damaged one is set aside, and all addresses are in doubt until dfwsyncd
 * has sent the whole list. Returns 0 or fail(). */
int remote_vports_open(struct realised *realised);

/* Notes which vports of this host have a device. Returns whether the policy must be realised. */
bool remote_vports_note_devices(struct realised *realised);
/* Like remote_vports_note_devices(), and realises the policy. Errors are logged. */
void remote_vports_follow_devices(struct realised *realised);

/* Applies the changes that time alone brings. Call it once a second. */
void remote_vports_tick(struct vport_editor *editor);

/* Serves the request remote-vports: changes the list and realises the policy. After a failure the
 * next request realises it again. */
int remote_vports_set(struct vport_editor *editor, const struct link_packet *packet,
		      struct cluster_reply *reply);

/* Hands a local vport over to `host`. One revision removes it here and makes it a remote vport, so
 * it stays in its groups without waiting for dfwsyncd. Returns as vport_del does. */
int remote_vports_give(struct vport_editor *editor, struct vport *vport, const char *host,
		       struct policy_errors *errors);

/* Removes a local vport. If it has just arrived, the remote list may still have it; that entry is
 * removed too, to free the name. Returns as vport_del does. */
int remote_vports_end(struct vport_editor *editor, struct vport *vport,
		      struct policy_errors *errors);

#endif
