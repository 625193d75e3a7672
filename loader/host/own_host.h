/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_OWN_HOST_H
#define DFW_LOADER_OWN_HOST_H

#include <stdint.h>

/*
 * Vports of the type "host" filter the host's own packets; bpf/own_host.h tells which those are.
 * Their learned addresses are those of their devices.
 *
 * Invariants:
 *   - Unless the operator confirms it, such a vport enforces only until config.confirm_until_s
 *     or a reboot. The datapath checks that deadline, so it holds even if dfwd is dead.
 *   - Without a policy, it is in monitor mode and drops nothing.
 *   - It never migrates, is never quarantined, and its device is never blocked.
 *
 * A VM's vport that leaves monitor mode may use the same deadline.
 */

struct mnl_socket;
struct policy_errors;
struct vport;
struct vport_editor;

struct own_host {
	/* netlink socket for address changes; NULL without a host vport */
	struct mnl_socket *addresses;
	bool stale;	  /* an address may have changed */
	uint64_t devices; /* a hash of the devices of the host's vports */
};

/* Ends the commit-confirm of a host's vport in `spec`, a copy of its own. Returns 0 or fail(). */
int own_host_confirm(const struct vport *vport, struct vport_spec *spec);
/* Called each second. Updates the host's vports when their devices' addresses or the cluster
 * membership change, and reports a missed confirmation deadline. */
void own_host_tick(struct own_host *host, struct vport_editor *editor);
void own_host_close(struct own_host *host);

#endif
