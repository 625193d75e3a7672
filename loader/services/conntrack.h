/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CONNTRACK_H
#define DFW_LOADER_CONNTRACK_H

#include <dfw/flow.h>

#include "common/base/hash_table.h"

/* The connections to which netfilter has given another destination (DNAT). */
struct conntrack {
	struct arena arena;
	struct hash_table by_key;
	bool is_read;
	bool is_incomplete; /* reading has failed */
};

/* Takes the key of an outgoing flow, and returns it with the remote end after DNAT, or NULL. The
 * first call reads the kernel's table, and logs a failure. */
const struct dfw_flow_key *conntrack_translate(struct conntrack *table,
					       const struct dfw_flow_key *key);
void conntrack_forget(struct conntrack *table);

#endif
