/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXCHANGE_H
#define DFW_EXCHANGE_H

#include <dfw/flow.h>
#include <dfw/types.h>

/*
 * Moves flows between a vport's maps and a process that keeps copies. The process fills in the
 * mapped array `exchange` and runs the program of that name, which executes the requests in order.
 * The holder of the two descriptors needs no capability, and can do only this:
 *
 *	collect	copies a flow under its lock and clears its dirty flags (see <dfw/change.h>).
 *		With `known_only`, a flow with DFW_FLOW_UNCOLLECTED counts as absent.
 *	put	creates or replaces a flow in a held vport. The flow must have an address of the
 *		vport. It has no verdict: the active policy decides its next packet. In a share
 *		group's vport that is not held, the flow is merged with an existing one
 *		(<dfw/merge.h>), and ignored if its incarnation is tombstoned (<dfw/tombstone.h>).
 *	join	is like put in a share group, but only merges: an ended flow stays ended. The
 *		existing flow takes the higher incarnation.
 *	remove	removes a flow from a held vport, or from a share group's, where a flow with a
 *		higher incarnation stays. `killed` tombstones the flow, even if it is absent. If
 *		the VM of a copied vport runs, the removal of a closed connection spares an open
 *		one.
 *
 * A note is exchanged as a half-open flow (<dfw/note.h>). While packets use a vport's maps, put and
 * join add it to those of this host, and remove leaves it to expire.
 *
 * With DFW_VPORT_JOINING, put works as in a held vport and join as in a share group.
 *
 * A vport is held (closed to traffic) while another host may own it, and copied if it also has a
 * recent copy of that host's flows. A flow's incarnation distinguishes it from earlier flows with
 * the same key.
 */

enum dfw_exchange_op {
	DFW_EXCHANGE_COLLECT = 0,
	DFW_EXCHANGE_PUT = 1,
	DFW_EXCHANGE_REMOVE = 2,
	DFW_EXCHANGE_JOIN = 3,
};

enum dfw_exchange_result {
	DFW_EXCHANGE_NONE = 0, /* there is no such flow, or it has ended */
	DFW_EXCHANGE_DONE = 1,
	DFW_EXCHANGE_BUSY = 2,	    /* another CPU keeps the flow locked: try again */
	DFW_EXCHANGE_FULL = 3,	    /* the vport's quota is full */
	DFW_EXCHANGE_NO_MEMORY = 4, /* temporary: try again */
	DFW_EXCHANGE_REFUSED = 5,   /* the vport is not writable, or the flow is malformed */
	DFW_EXCHANGE_FOREIGN = 6,   /* the vport does not own the flow's local address */
};

struct dfw_exchange {
	struct dfw_flow_key key;
	__u8 op;	 /* enum dfw_exchange_op */
	__u8 half_open;	 /* collect sets this, and remove spares a flow for which it is wrong */
	__u8 result;	 /* enum dfw_exchange_result */
	__u8 killed;	 /* for remove: the flow was killed on another host, and must not return */
	__u8 known_only; /* for collect, see above */
	__u8 zero[3];
	struct dfw_flow flow;
};
DFW_ASSERT_SIZE(struct dfw_exchange, 48 + sizeof(struct dfw_flow));

#define DFW_EXCHANGE_MAX 1024
/* A flag in the program's result: the vport is held, and the ring of events is half full. Further
 * copies should wait until dfwd has read it, or their events may be lost. */
#define DFW_EXCHANGE_BACKLOG (1U << 16)

/* The program's input, which BPF_PROG_RUN passes as the packet's first bytes. The program returns
 * how many requests succeeded. Only one caller may run it at a time. */
struct dfw_exchange_request {
	__u32 slot; /* the vport's index in the maps */
	__u32 nr;   /* the number of requests, from the start of `exchange` */
};
DFW_ASSERT_SIZE(struct dfw_exchange_request, 8);

#endif
