/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_DEADLINE_H
#define DFW_DEADLINE_H

#include <dfw/types.h>

/*
 * Deadlines let the classifier follow timed rules and timed members of groups without dfwd.
 *
 * dfwd normally acts on each deadline itself, and then moves `next_deadline` on. Until that time
 * the classifier reads no other map of this header. Afterwards it is *overdue*: it bypasses the
 * decision cache, and checks each matching rule against these maps:
 *
 *   rule_deadlines     HASH     rule id -> struct dfw_rule_deadlines
 *   member_deadlines   LPM_TRIE struct dfw_override_key -> the member's end; `subject` is its group
 *
 * Invariant: an overdue classifier ends no denial. Where it lacks the exact verdict, it denies.
 *
 * All times are nanoseconds of CLOCK_MONOTONIC.
 */

#define DFW_NEVER (~0ULL)

#define DFW_MAX_RULE_DEADLINES	 (1 << 17)
#define DFW_MAX_MEMBER_DEADLINES (1 << 22)

struct dfw_next_deadline {
	__u64 at_ns;	      /* 0: there is none */
	__u32 has_exceptions; /* some rule has a group with DFW_GROUP_EXCEPTED */
	__u32 zero;
};
DFW_ASSERT_SIZE(struct dfw_next_deadline, 16);

enum dfw_timed_group_flag {
	DFW_GROUP_DESTINATION = 1 << 0, /* it is in the rule's `to`, and not in its `from` */
	/* The rule may begin to match an address that leaves the group. Without this flag, it may
	 * cease to. */
	DFW_GROUP_EXCEPTED = 1 << 1,
};

/* A group whose expiring members could make a rule's verdict stricter. */
struct dfw_timed_group {
	__u32 id;
	__u32 flags; /* enum dfw_timed_group_flag */
};
DFW_ASSERT_SIZE(struct dfw_timed_group, 8);

#define DFW_TIMED_GROUPS 28

struct dfw_rule_deadlines {
	__u64 begin_ns; /* the rule is active from here */
	__u64 end_ns;	/* until here */
	__u64 doubt_ns; /* from here on a `pass` rule denies, since its schedule is not known */
	/* Above DFW_TIMED_GROUPS, every address counts as an expired member of each. */
	__u32 nr_groups;
	__u32 has_exceptions;
	struct dfw_timed_group groups[DFW_TIMED_GROUPS];
};
DFW_ASSERT_SIZE(struct dfw_rule_deadlines, 256);

#endif
