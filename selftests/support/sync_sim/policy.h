/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SIM_POLICY_H
#define SIM_POLICY_H

/* The simulated hosts' cluster log and policies: their disks, the requests for pages of the log,
 * and a plain twin of the rule that decides which policy is active. */

#include "selftests/support/sync_sim/world.h"

/* Sets the callbacks for the cluster log and for policies. */
void policy_callbacks(struct sync_env *env);
/* Gives a new core the log on its host's disk, and the generation in its kernel. */
void policy_restore(struct sim_host *host);
/* Ends the compilation that the core waits for, if there is one. */
void policy_end_compiling(struct sim_host *host);

/* Takes a request for a page one step further, when its event is due. */
void page_call_step(struct world *world, struct page_call *call);
void page_call_free(struct page_call *call);

/* Applies a new policy on a running host. Returns false if that host does not accept it. */
bool policy_apply(struct sim_host *host, bool is_rollback);
/* Removes a random line from the host's disk, unless no other disk has it. */
void policy_damage_log(struct sim_host *host);

/* Returns NULL if the host has all entries, and enforces the policy that must win. Otherwise
 * describes what is wrong. */
const char *policy_unsettled(const struct sim_host *host);

#endif
