/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_ENDS_H
#define DFWCTL_POLICY_ENDS_H

/* The active flows that another policy would end. */

#include <jansson.h>

#include "ctl/cli/command.h"
#include "policy_world.h"

struct ends {
	/* as in `flow list`, plus "after" and in a cluster "host"; NULL: no search */
	json_t *flows;
	bool more; /* a host has more flows than it reports */
};

/* Asks all hosts. Complains about hosts that do not answer; *ends covers the others. */
enum exit_status ends_find(const struct invocation *call, const struct policy_world *world,
			   const struct compiled *before, const struct compiled *after,
			   struct ends *ends);
enum exit_status ends_print(const struct invocation *call, const struct ends *ends);

/* Calls `each` for all active flows of all hosts, as `flow list` has them. Complains as above. */
enum exit_status flows_each(const struct invocation *call, const struct policy_world *world,
			    void (*each)(void *data, const json_t *flow), void *data);

static inline void free_ends(struct ends *ends)
{
	json_decref(ends->flows);
}
#define _cleanup_ends_ _cleanup_(free_ends)

#endif
