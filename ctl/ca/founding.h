/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_FOUNDING_H
#define DFWCTL_FOUNDING_H

/* `cluster init` imports the first host's policy, group members and API tokens into the new
 * cluster's signed log. The functions print their errors. */

#include "libdfw/model/policy/generation.h"
#include "ops/groups/changes.h"
#include "ctl/cli/command.h"

struct founding_records {
	const struct policy_bundle *policy; /* the source files of the active policy, or NULL */
	struct state_change change;	    /* a change that adds all group members and tokens */
	bool is_enforcing;		    /* the host has a policy, or a follower's part */
};

/* Reads the host's policy, group members and tokens before the cluster is created. Fails if they
 * could not be imported afterwards. */
enum exit_status founding_read(const struct invocation *call, struct arena *arena,
			       struct founding_records *records);
/* Appends what founding_read() has read, and the earlier versions of the policy, to the cluster's
 * signed log. *generation gets the version number of the cluster's active policy. */
enum exit_status founding_sign(const struct invocation *call,
			       const struct founding_records *records, json_int_t *generation);

#endif
