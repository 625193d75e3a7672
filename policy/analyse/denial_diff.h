/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_DENIAL_DIFF_H
#define POLICY_DENIAL_DIFF_H

/* Reads in the diff of two states what a change does to some denials. Each finding has a packet
 * that gets through after the change. The packets are those from or to a vport's own address. */

#include "policy/compile/tables_codec.h"

enum change_side : uint8_t { BEFORE_CHANGE, AFTER_CHANGE, CHANGE_SIDES };

struct watched_denial {
	uint32_t ids[CHANGE_SIDES]; /* of its rule; 0 on the side that lacks it */
	/* For one that is on both sides: what counts as a side effect. */
	bool may_match_less;
	bool may_lose_all;
	/* For a new one: its author means that earlier allowances take a part of it. */
	bool part_is_meant;
};

struct watched_denials {
	LIST_OF(struct watched_denial);
};

/* Both sides have the same vports in the same order, with their addresses as prefixes. Those that
 * are `here` have the same addresses on both. */
struct denial_question {
	struct compile_input sides[CHANGE_SIDES];
	bool *monitors[CHANGE_SIDES]; /* by vport: it drops nothing */
	struct watched_denials denials;
	bool tiers_are_meant; /* an earlier tier of the same author may take a part of a denial */
};

enum denial_fault : uint8_t {
	DENIAL_MATCHES_LESS,
	DENIAL_NOT_ENFORCED,
	DENIAL_LOSES_ALL,
	DENIAL_VOID,	    /* it is new, and allowances take all its packets */
	DENIAL_PARTLY_VOID, /* it is new, and an allowance that is no exception takes some */
	DENIAL_FAULTS,
};

struct denial_finding {
	enum denial_fault fault;
	uint32_t denial, cause; /* ids after the change; the cause lets the packet pass */
	const char *packet;
};

struct denial_answer {
	LIST_OF(struct denial_finding) findings; /* at most one for each denial */
	bool is_unfinished;			 /* there may be more */
};

/* Compiles both sides and compares them. Returns 0, -EINVAL with *errors filled, or -ENOMEM. */
[[nodiscard]] int denial_diff(const struct denial_question *question, struct arena *arena,
			      struct denial_answer *answer, struct policy_errors *errors);

#endif
