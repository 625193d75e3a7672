/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LOCKOUT_H
#define DFW_LOADER_LOCKOUT_H

/*
 * The lockout check refuses changes that would cut a host off from its cluster or operators.
 *
 * A host is protected if a vport filters its own traffic in enforce mode. Each change that has
 * neither --force nor a commit-confirm (an automatic revert unless it is confirmed) is checked
 * before it is made, for all protected hosts. A follower's rules are not: its platform has decided
 * them, and a refusal would hold up the rules of all guests.
 *
 * Invariants, for a change that passes:
 *   - It blocks no address of a protected host or of a cluster member.
 *   - Members that could connect to each other's dfwsyncd, and to etcd, still can.
 *   - Each management address that could connect to a protected host still can.
 *   - A protected host without a management address stays reachable by ssh from each source that
 *     the policy admitted before, see ssh_sources.h. Any of them may be the operator's.
 *   - All of this also holds for the policy to which a running commit-confirm would return.
 *
 * The check compiles nothing, writes nothing and asks no other host, so it cannot stall a block, a
 * quarantine or a rollback. It does not look at connections either: an attacker who holds one open
 * must not be able to prevent a block.
 */

#include "libdfw/model/policy/generation.h"
#include "libdfw/model/host_records.h"
#include "loader/host/proposed_state.h"

/* Returns 0 if the change may be made, -ENOLINK by fail() if it is refused, or -ENOMEM. */
int lockout_check(const struct vport_editor *editor, const struct proposed_change *change);
/* Checks a change of one vport. `old` is NULL for a new vport, and `spec` for a deleted one. */
int lockout_check_vport(const struct vport_editor *editor, const struct vport_spec *old,
			const struct vport_spec *spec);
/* Checks the policy that an update makes. One with errors passes: applying it reports them. */
int lockout_check_policy(const struct vport_editor *editor, const struct policy_update *update,
			 const struct dated_policy *next);
/* Checks a policy of the cluster, if it is the first after a `cluster join` that was not forced. */
int lockout_check_join(const struct vport_editor *editor, const struct policy *policy);
/* Call it once a policy of the cluster is active. */
void lockout_end_join(const struct vport_editor *editor);

/* Lists the cluster members and protected hosts that this host blocks. */
struct blocked_host_list lockout_blocked_hosts(const struct vport_editor *editor,
					       struct arena *arena);

#endif
