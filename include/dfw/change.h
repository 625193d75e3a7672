/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CHANGE_H
#define DFW_CHANGE_H

#include <dfw/flow.h>
#include <dfw/types.h>

/* The change log lets user space replicate the flows of a vport (the firewall's port of one NIC).
 *
 * If the vport has DFW_VPORT_WATCHED, a flow's first change sets a dirty flag in the flow and puts
 * its key into the ring buffer `changes`. Further changes find the flag and cost nothing. The
 * reader then fetches the flows of these keys (<dfw/exchange.h>), which clears their flags, so any
 * later change is reported again. A record does not describe the change: a removed flow is simply
 * not found. Half-open flows are reported only by vports that share their flows, such as those of
 * two routers.
 *
 * Most TCP connections close before a copy of them would be of use. So outside share groups a
 * connection has DFW_FLOW_UNCOLLECTED from its confirmation until it is first collected. Meanwhile
 * it reports only that it has opened or closed, or was killed. The reader may wait before it
 * collects an open one, and may leave a closed one to a later scan of all flows. The same holds for
 * UDP: an answered query counts as closed (DFW_KIND_ENDED), and opens when it is used again.
 *
 * Table entries that are not flows, such as expectations and resolved DNS names, have no dirty
 * flag. Each write, removal and eviction of one is reported, before the change of any flow that
 * depends on it.
 *
 * To collect a flow is to fetch it as described above. */

enum dfw_change_kind {
	DFW_CHANGE_TOUCHED = 0, /* only its TCP windows, counters or timestamp changed */
	DFW_CHANGE_STATE = 1,	/* the flow was confirmed, changed its state, or is gone */
	DFW_CHANGE_KILLED = 2,	/* the flow was killed, as by the operator */
	DFW_CHANGE_OPENED = 3,	/* an uncollected flow was confirmed, or is no longer over */
	DFW_CHANGE_CLOSED = 4,	/* an uncollected flow is over */
};

/* The flags that collecting a flow clears. */
#define DFW_FLOW_DIRTY (DFW_FLOW_TOUCHED | DFW_FLOW_CHANGED | DFW_FLOW_UNCOLLECTED)

/* One record of `changes`. `change_losses` counts overflows; the reader must then scan the flows of
 * each vport whose `changes_lost` has risen. */
struct dfw_change {
	__u32 slot; /* the vport's index in the maps */
	__u32 kind; /* enum dfw_change_kind */
	struct dfw_flow_key key;
	/* for a killed flow: distinguishes it from later flows that reuse its key */
	__u32 incarnation;
	__u32 zero;
};
DFW_ASSERT_SIZE(struct dfw_change, 56);

#define DFW_CHANGES_BYTES (4U << 20)

#endif
