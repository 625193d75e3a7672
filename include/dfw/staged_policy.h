/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STAGED_POLICY_H
#define DFW_STAGED_POLICY_H

#include <dfw/flow.h>
#include <dfw/types.h>
#include <dfw/vport.h>

/*
 * `policy stage` tries a staged policy alongside the active one. Its tables and
 * rule sets are in the same maps, under their own indices. For a vport with
 * DFW_VPORT_STAGED_POLICY, the datapath asks both policies about each packet that may begin a flow,
 * and counts disagreements.
 *
 * The staged policy is only on trial, and changes no verdict.
 */

/* A vport's rules under the staged policy: its element of the map `staged_rulesets`. It is valid
 * while the vport has DFW_VPORT_STAGED_POLICY. */
struct dfw_staged_policy {
	__u32 ruleset[DFW_DIRECTIONS];
	__u32 flags; /* the vport's enum dfw_vport_flag if the staged policy were applied */
	__u32 reserved;
};
DFW_ASSERT_SIZE(struct dfw_staged_policy, 16);

/*
 * The key of `disagreements`. The map has three kinds of rows:
 *
 *   - One peer and service, about which an active and a staged rule disagree.
 *   - A pair of rules. It has only `slot` to `allowed`, and counts the packets of those peers and
 *     services that get no row of their own. So a scan cannot hide the other pairs.
 *   - A total. It has only `slot`, which is below DFW_DIFFERENCE_TOTALS and spreads the CPUs.
 *
 * DNS queries that `guard-dns` refuses in only one policy are counted like a pair of rules.
 * `before` is the refusal's reason, and `after` is 0. With DFW_REASON_DNS_NAME the peer is a name.
 */
struct dfw_difference_key {
	__u16 slot;	/* the vport's index in the maps */
	__u8 direction; /* enum dfw_direction */
	__u8 allowed;	/* 1: only the active rule allows; 0: only the staged one */
	__u32 before;	/* stable id of the active rule */
	__u32 after;	/* stable id of the staged rule */
	__u16 port;	/* the destination port, or the type of ICMP */
	__u8 protocol;
	__u8 has_peer;
	struct dfw_addr peer;
};
DFW_ASSERT_SIZE(struct dfw_difference_key, 32);

/* Turns the key of a pair of rules into the key of a flow's peer and service. */
static inline __attribute__((always_inline)) void dfw_difference_narrow(
	struct dfw_difference_key *key, const struct dfw_flow_key *flow)
{
	key->has_peer = 1;
	key->peer = flow->remote;
	key->protocol = flow->protocol;
	if (flow->protocol == 1 || flow->protocol == 58) /* ICMP, ICMPv6 */
		key->port = flow->remote_port & 0xff;
	else
		key->port = key->direction == DFW_OUT ? flow->remote_port : flow->local_port;
}

/* The value of `disagreements`. */
struct dfw_difference {
	__u64 packets; /* packets decided differently; in a total: all packets compared */
	union {
		__u64 sampled_ns; /* CLOCK_MONOTONIC of the last DFW_EVENT_DIFFERS */
		__u64 rows;	  /* in the row of a pair of rules: how many per-peer rows it has */
		__u64 missed;	  /* in a total: disagreements lost to a full map */
	};
};
DFW_ASSERT_SIZE(struct dfw_difference, 16);

#define DFW_MAX_DIFFERENCES   8192
#define DFW_DIFFERENCE_TOTALS 64
#define DFW_ROWS_OF_PAIR      256
#define DFW_SAMPLE_SECONDS    10 /* minimum interval between a row's sample packets */

/* The input of the program dfw_judge, which tells a dry run what another policy would do to a live
 * flow. */
struct dfw_judge_query {
	struct dfw_flow_entry entry;
	/* IP header fields (DSCP) to assume for replies, which flows do not record */
	__u16 answer_fields;
};

/* The only value of the map `living` of the program dfw_judge. */
struct dfw_judge_request {
	struct dfw_vport_config config; /* the vport's configuration under the other policy */
	struct dfw_judge_query query;	/* the program's copy of its input */
};

/* The return value of dfw_judge. Its reason is DFW_REASON_PASSED if the flow would stay. */
union dfw_judge_verdict {
	__u32 word;
	struct {
		__u16 slot;	    /* index of the rule that would decide the flow */
		__u8 direction : 1; /* that rule's direction */
		/* a stateless rule would pass the requests, and `slot` is the rule for the
		 * replies */
		__u8 of_answers : 1;
		/* set by dfwd: the flow would stay if its replies had other IP header fields */
		__u8 uncertain : 1;
		__u8 reason; /* enum dfw_reason: why the flow would end */
	};
};

#endif
