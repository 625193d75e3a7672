/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_MOVES_H
#define DFW_LOADER_MOVES_H

#include "libdfw/model/host_records.h"
#include "ops/rpc/link.h"
#include "ops/rpc/server.h"
#include "loader/change/vport_editor.h"

/* Migration of vports between hosts. A held vport drops all traffic, since another host may own it.
 *
 * The run_*() functions serve dfwsyncd's requests to move a vport or to copy its flows.
 * ops/rpc/link.h describes them. */

void run_vports_prepare(struct vport_editor *editor, struct arena *arena,
			const struct vport_arrival_list *requests,
			struct prepared_vport_list *results);
int run_vport_hold(struct vport_editor *editor, const struct vport_hold *request);
int run_vport_copied(struct vport_editor *editor, const struct vport_copied *request);
int run_vport_activate(struct vport_editor *editor, const struct vport_activation *request);
/* Gives the vport up. `host` is its new owner, or NULL. */
int moves_release(struct vport_editor *editor, struct vport *vport, const char *host,
		  struct policy_errors *errors);
int run_vport_watch(struct vport_editor *editor, const struct vport_watch *request);
int run_vport_maps(struct vport_editor *editor, const struct vport_layout *request,
		   struct control_call *call, struct vport_slot *result);

/* Updates the vports that await a migration with the changes from the hosts that own them.
 * `changed` is an array of remote vports. Errors are logged. */
void moves_follow_owners(struct vport_editor *editor, const json_t *changed);
/* For a VM that has moved here unannounced: gives the named spec the uuid and the fields of the
 * vport that it has had. -EINVAL (logged): no host has a vport of that name. */
int moves_inherit(const struct vport_editor *editor, struct vport_spec *spec);
/* Called once a VM that has moved here unannounced has got its vport. */
void moves_vm_came(struct vport_editor *editor, struct vport *vport);

/* Re-creates vports that had migrated away, since their devices have reappeared and must not pass
 * traffic unfiltered. `migrated` has the saved vports as JSON texts, from vports_await(). Returns
 * false if one has failed (logged), whose device then stays blocked. */
bool moves_return(struct vport_editor *editor, const struct string_set *migrated);
/* Called when an operator adds a vport that moves_return() has already re-created. It is then held
 * like any new vport, and outlasts its device. Returns 0 or a negative errno (logged). */
int moves_confirm_return(struct vport_editor *editor, struct vport *vport);
/* At a start: finds the vports that moves_return() has added. */
void moves_find_returned(struct vports *vports);

void moves_tick(struct vports *vports);
/* Called when dfwsyncd has disconnected. Stops reporting flow changes, and activates the new vports
 * that were waiting for its ownership check. */
void moves_link_lost(struct vport_editor *editor);

/* Lists the vports that deny everything until a migration has ended. */
struct held_vport_list moves_held(const struct vports *vports, struct arena *arena);

/* Returns, by vport, why it has been held for long although its VM sends. */
struct string_map moves_stranded(const struct vports *vports, struct arena *arena);
/* Returns the names of the vports that have lately arrived without their flows. */
struct string_list moves_without_flows(const struct vports *vports, struct arena *arena);

/* Records that the VM of a held vport has sent a packet. */
void moves_seen(struct vports *vports, struct vport *vport);

#endif
