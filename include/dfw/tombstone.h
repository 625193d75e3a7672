/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TOMBSTONE_H
#define DFW_TOMBSTONE_H

#include <dfw/flow.h>
#include <dfw/types.h>

/* A tombstone records that a command killed a flow that several vports share. Without it, a late
 * update from another of these vports would bring the flow back.
 *
 * The map `tombstones` outlives every process. It holds the highest killed incarnation (sequence
 * number) of a flow key. A new flow with that key gets the next incarnation, and a replicated flow
 * must have a higher one. dfwd removes old tombstones. `tombstones_lost` counts those
 * for which there was no space. */
struct dfw_tombstone_key {
	__u8 vport[16]; /* the vport's uuid */
	__u64 epoch;	/* the vport's ownership count, which each migration raises */
	struct dfw_flow_key flow;
};
DFW_ASSERT_SIZE(struct dfw_tombstone_key, 64);

struct dfw_tombstone {
	__u64 set_ns; /* when the tombstone was last written, CLOCK_MONOTONIC */
	__u32 incarnation;
	__u32 zero;
};
DFW_ASSERT_SIZE(struct dfw_tombstone, 16);

/* Rate limits on new tombstones: each number is both the burst and the rate per
 * DFW_TOMBSTONE_SECONDS. A vport first spends its own allowance, and then the one that all vports
 * have in common. The common one suffices for all flows of a vport with the default limits. */
#define DFW_OWN_TOMBSTONES    256
#define DFW_COMMON_TOMBSTONES 65536
#define DFW_MAX_TOMBSTONES    (4 * DFW_COMMON_TOMBSTONES)

/* After this time no other host still sends updates for the killed flow. */
#define DFW_TOMBSTONE_SECONDS 600

#endif
