/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_LOCAL_PEERS_H
#define POLICY_LOCAL_PEERS_H

#include "policy/language/model.h"

/* A rule selects these two vports as its ends, but cannot match between them. */
struct local_peer {
	const struct rule *rule;
	const char *local; /* in a network "local/NAME", as behind Docker's NAT */
	const char *other; /* outside that network, or on another host */
};

struct local_peers {
	LIST_OF(struct local_peer) list;
};

/* Returns one such pair for each of the operator's rules that has any. */
struct local_peers local_peers(struct arena *arena, const struct policy *policy,
			       const struct policy_vport *vports, size_t nr);

#endif
