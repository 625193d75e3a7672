/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CANDIDATE_H
#define DFW_CANDIDATE_H

#include <dfw/types.h>

/*
 * A candidate is a policy that `policy stage` tries alongside the active one. Its tables and rule
 * sets are in the same maps, under their own indices. For a vport with DFW_VPORT_CANDIDATE, the
 * datapath asks both policies about each packet that may begin a flow, and counts disagreements.
 */

/* A value of `staged_rulesets`, by slot. It is valid while the vport has DFW_VPORT_CANDIDATE. */
struct dfw_candidate {
	__u32 ruleset[DFW_DIRECTIONS];
};
DFW_ASSERT_SIZE(struct dfw_candidate, 8);

/* The key of `disagreements`: an active and a staged rule that decide a packet differently. The
 * all-zero key holds the total of the packets that both policies decided. */
struct dfw_difference_key {
	__u32 slot;	/* the vport's slot */
	__u32 before;	/* stable id of the rule in force */
	__u32 after;	/* id of the staged rule; 0: any change kills the flow */
	__u8 direction; /* enum dfw_direction */
	__u8 allowed;	/* 1: only the active rule allows; 0: only the staged one */
	__u8 zero[2];
};
DFW_ASSERT_SIZE(struct dfw_difference_key, 16);

/* The per-CPU value of `disagreements`. */
struct dfw_difference {
	__u64 packets;
	__u64 flows;	  /* live flows that would end; each sweep adds to it */
	__u64 missed;	  /* in the total: disagreements lost to a full map */
	__u64 sampled_ns; /* CLOCK_MONOTONIC of the last DFW_EVENT_DIFFERS */
};
DFW_ASSERT_SIZE(struct dfw_difference, 32);

#define DFW_MAX_DIFFERENCES 4096
#define DFW_LIVING_TOLD	    50 /* a sweep reports at most so many flows per vport */
#define DFW_SAMPLE_SECONDS  10 /* between samples, per CPU and pair of rules */

#endif
