/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_BYPASS_H
#define DFW_LOADER_BYPASS_H

#include "common/system/loop.h"
#include "loader/bypass/admission.h"

/*
 * Turns the bypass (bpf/bypass.h) on for the admitted devices, and off at any sign of a change.
 *
 * Invariants:
 *   - The bypass is on only under a lease of less than a second. Each renewal first compares all
 *     that changes in silence.
 *   - dfwd listens to the kernel from before it examines the devices. A notification ends the
 *     lease, and so does dfwd itself before it blocks a device or takes its hooks off.
 *   - Each new lease voids all paths.
 *   - Nothing is pinned for it, so the hooks of an uplink that no command has added end with dfwd.
 */

struct own_uplink {
	uint32_t ifindex;
	int links[HOOK_SIDES];
};

struct bypass {
	const struct vports *vports;
	const struct guard_scan *guards;
	struct loop *loop;

	struct admission admission;
	struct arena arena;
	LIST_OF(struct own_uplink) uplinks;
	struct mnl_socket *sockets[3]; /* for notifications, while any device is admitted */
	bool has_lease;		       /* dfwd has granted one, and does not know of its end */
	uint64_t renew_ns;	       /* when to renew it */
	uint64_t rested_ns;	       /* no examination before this, since each takes time */
	uint64_t retry_ns, pause_ns; /* when to see whether a cause has gone, and the last pause */
	uint64_t changes;	     /* of the vports, at the last examination */
};

/* Call it many times a second. */
void bypass_tick(struct bypass *bypass);
/* Ends the lease. A later tick examines the devices again. */
void bypass_stop(struct bypass *bypass);
void bypass_close(struct bypass *bypass);

#endif
