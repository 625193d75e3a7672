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
 *	collect	copies a flow under its lock and clears its marks (see <dfw/change.h>).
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
 * While packets use a vport's tables, put and join add a note (<dfw/flow.h>) to those of this host,
 * and remove leaves it to expire.
 *
 * With DFW_VPORT_JOINING, put works as in a held vport and join as in a share group.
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
	__u8 op;	/* enum dfw_exchange_op */
	__u8 half_open; /* the flow is in `half_open`; collect sets this */
	__u8 result;	/* enum dfw_exchange_result */
	__u8 killed;	/* for remove: a command on some member killed the flow */
	__u8 zero[4];
	struct dfw_flow flow;
};
DFW_ASSERT_SIZE(struct dfw_exchange, 48 + sizeof(struct dfw_flow));

#define DFW_EXCHANGE_MAX 1024

/* BPF_PROG_RUN passes this struct as the packet's first bytes. The program returns how many
 * requests were done. Only one user may run it at a time. */
struct dfw_exchange_request {
	__u32 slot; /* the vport's slot */
	__u32 nr;   /* requests at the start of `exchange` */
};
DFW_ASSERT_SIZE(struct dfw_exchange_request, 8);

#endif
