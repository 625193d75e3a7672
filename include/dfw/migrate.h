/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MIGRATE_H
#define DFW_MIGRATE_H

#include <stdbool.h>
#include <stdint.h>

/*
 * Moves a vport with its VM between hosts: `dfwctl migrate` as a C library for hypervisor hooks.
 * Link with -ldfw -lnanomsg -ljansson. Each call asks the instance's dfwsyncd (NULL: "default") and
 * blocks until it has succeeded or failed.
 *
 *	dfw_move_prepare	on either host, while the VM runs. The destination makes a held
 *				vport, and flows are copied. Returns when little is left to copy.
 *	dfw_move_start		on the source, when the VM is paused. The vport denies here, and
 *				the remaining flows are copied and compared.
 *	dfw_move_activate	on the destination, when the VM runs there. Not needed if the VM
 *				announces itself.
 *	dfw_move_rollback	on either host. The vport stays at the source. This also works
 *				after dfw_move_start, unless the destination has taken the vport.
 *	dfw_move_status		reports the state of the move.
 *
 * The calls return 0 or a negative errno. -EINVAL: a wrong name, or the move's state forbids the
 * call; -EAGAIN: the wait timed out and the move continues; -EIO: the move failed;
 * -ESTALE: the destination lacks the cluster's policy or a follower's rules; -ECONNREFUSED,
 * -ENOTCONN, -ECONNRESET, -ETIMEDOUT: dfwsyncd did not answer; -EPERM. `move` (may be NULL) gets
 * all known fields, and its `error` describes the failure.
 *
 * A held vport passes no traffic yet.
 */

#define DFW_MOVE_TEXT_LEN 64

enum dfw_move_flag {
	DFW_MOVE_STRICT = 1 << 0, /* refuse the move rather than lose a flow */
};

struct dfw_move {
	/* the vport's role on this host: "active", "handover", "prepared", ... */
	char role[DFW_MOVE_TEXT_LEN];
	/* the move's progress: "none", "preparing", "precopy", "handed-over", "arriving", ... */
	char phase[DFW_MOVE_TEXT_LEN];
	char peer[DFW_MOVE_TEXT_LEN]; /* the other host; "": none */
	bool safe;		      /* the VM could be paused now */
	uint64_t flows;		      /* the vport's flows on the host that was asked */
	uint64_t behind;	      /* flow updates that the other host still lacks */
	int64_t behind_ms;	      /* age of the oldest of them */
	int64_t took_us;	      /* the command's duration in dfwsyncd */
	char error[256];
};

int dfw_move_prepare(const char *instance, const char *vport, const char *to, unsigned int flags,
		     unsigned int wait_ms, struct dfw_move *move);
int dfw_move_start(const char *instance, const char *vport, struct dfw_move *move);
int dfw_move_activate(const char *instance, const char *vport, struct dfw_move *move);
int dfw_move_rollback(const char *instance, const char *vport, struct dfw_move *move);
int dfw_move_status(const char *instance, const char *vport, struct dfw_move *move);

#endif
