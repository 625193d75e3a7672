/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CHANGE_GATE_H
#define DFW_LOADER_CHANGE_GATE_H

/* The checks behind every command that changes rules, members, tags, machines or hosts. They run in
 * the dfwd that accepts the change, and never when a host follows the cluster log. Both functions
 * return 0 or fail(), and within a task also as sandbox_run(). */

#include "libdfw/model/checks.h"
#include "loader/host/proposed_state.h"

/* Makes the lockout check and the check of denials, unless `force` names them. */
int change_gate(const struct vport_editor *editor, const struct proposed_change *change,
		struct force force);
/* Checks the denials of the policy that an update makes. lockout_check_policy() comes first, since
 * a lockout must be ruled out for the policy of a running commit-confirm, too. */
int change_gate_policy(const struct realised *realised, const struct policy_update *update,
		       const struct policy *policy);

#endif
