/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CHANGE_H
#define DFW_CHANGE_H

#include <dfw/flow.h>
#include <dfw/types.h>

/*
 * The log of changes lets user space keep a copy of a vport's flows.
 *
 * On a watched vport (DFW_VPORT_WATCHED), a flow's first change sets a flag in the flow and puts
 * its key into the ring buffer `changes`. Further changes find the flag and cost nothing. The
 * reader collects the flows of these keys (<dfw/exchange.h>), which copies them and clears their
 * flags. So any later change is reported again, and the reader lacks only the keys that it has not
 * collected. A record does not describe the change: a removed flow is simply not found. Only vports
 * of a share group report half-open flows.
 *
 * Auxiliary entries (<dfw/flow.h>) have no such flag. Every watched vport reports each write,
 * removal and eviction of one, before the change of any flow that depends on it.
 */

enum dfw_change_kind {
	DFW_CHANGE_TOUCHED = 0, /* packets passed: windows, counters, the time of the last one */
	DFW_CHANGE_STATE = 1,	/* it was confirmed, changed its state, or is gone */
	DFW_CHANGE_KILLED = 2,	/* it was ended by command */
};

/* One record of `changes`. `change_losses` counts overflows; the reader must then scan all
 * flows. */
struct dfw_change {
	__u32 slot; /* the vport's slot */
	__u32 kind; /* enum dfw_change_kind */
	struct dfw_flow_key key;
	/* for a killed flow: its sequence number among the flows with this key */
	__u32 incarnation;
	__u32 zero;
};
DFW_ASSERT_SIZE(struct dfw_change, 56);

#define DFW_CHANGES_BYTES (4U << 20)

#endif
