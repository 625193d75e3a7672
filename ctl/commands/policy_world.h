/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_POLICY_WORLD_H
#define DFWCTL_POLICY_WORLD_H

/* The compiler's context: the vports of all hosts, and the group members added at run time. */

#include <jansson.h>

#include "ctl/cli/command.h"
#include "api/model/group_members.h"
#include "policy/policy.h"

struct policy_world {
	json_t *told; /* dfwd's answer; owns the names and tags */
	struct policy_vport *vports;
	size_t nr;
	json_t *by_name; /* name -> index */
	struct group_members members;
};

/* Asks dfwd. Complains. Call world_free() even after a failure. */
enum exit_status world_read(const struct invocation *call, struct policy_world *world);
void world_free(struct policy_world *world);
#define _cleanup_world_ _cleanup_(world_free)

/* Index of the vport, or world->nr: there is none. */
size_t world_find(const struct policy_world *world, const char *name);

/* Compiles the policy for every vport, wherever it is: vports[i] matches compiled->vports[i].
 * Complains. */
enum exit_status world_compile(const struct policy_world *world, const struct policy *policy,
			       struct compiled **compiled);

/* The members at run time of the groups that the policy knows; malloc'd, NULL: no memory. */
struct policy_member *world_members(const struct policy_world *world, const struct policy *policy,
				    size_t *nr);

#endif
