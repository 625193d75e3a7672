/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_OWN_HOST_H
#define DFW_LOADER_OWN_HOST_H

#include <stdbool.h>

/*
 * Vports of the type "host" filter the host's own packets; bpf/own_host.h tells which those are.
 * Their learned addresses are the device's.
 *
 * Invariants:
 *   - An unconfirmed one enforces only until config.confirm_until_s. The kernel ends that, so it
 *     needs no dfwd, and a reboot ends it, too.
 *   - One that has no policy monitors. None is ever held, blocked or in quarantine.
 */

struct mnl_socket;
struct policy_errors;
struct vport;
struct vport_editor;

struct own_host {
	/* netlink socket for address changes; NULL without a host vport */
	struct mnl_socket *addresses;
	bool stale;		      /* an address may have changed */
};

/* Ends the running commit-confirm, so that the vport goes on enforcing. Returns 0 or fail(). */
int own_host_confirm(struct vport_editor *editor, struct vport *vport,
		     struct policy_errors *errors);
/* Once a second: follows the devices and the cluster, and reports the end of a commit-confirm. */
void own_host_tick(struct own_host *host, struct vport_editor *editor);
void own_host_close(struct own_host *host);

#endif
