/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_UNADDRESSED_H
#define POLICY_UNADDRESSED_H

#include "common/base/arena.h"
#include "policy/language/model.h"

/* A vport without a known address, and the first drop or reject rule that selects it as a peer. */
struct unaddressed_peer {
	const char *vport;
	const struct rule *rule;
};

struct unaddressed_peers {
	LIST_OF(struct unaddressed_peer) list;
	bool incomplete; /* the policy has too many patterns to check all rules */
};

/* Whether the vport has no address or prefix, other than link-local ones. */
bool vport_lacks_address(const struct policy_vport *vport);

/* The result is allocated from `arena`, and points into the policy and the vports. */
struct unaddressed_peers unaddressed_peers(struct arena *arena, const struct policy *policy,
					   const struct policy_vport *vports, size_t nr);

#endif
