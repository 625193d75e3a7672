/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_MULTICAST_H
#define POLICY_MULTICAST_H

#include "policy/language/model.h"

/* A rule for a multicast protocol whose packets no rule lets in. */
struct multicast_gap {
	const struct rule *rule;
	const char *protocol;  /* such as "OSPF" */
	const char *addresses; /* the destinations that the rule needs, separated by commas */
};

struct multicast_gaps {
	LIST_OF(struct multicast_gap);
};

/* Returns the policy's gaps, in the arena. An address that a rule excludes is not a gap. */
struct multicast_gaps multicast_gaps(struct arena *arena, const struct policy *policy);

/* Returns the n-th multicast address, from 0, of the protocol with this value as in struct traffic.
 * Returns NULL after the last, or for another protocol. */
const char *multicast_address_of(uint32_t value, size_t n);

#endif
