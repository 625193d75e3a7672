// SPDX-License-Identifier: GPL-2.0
/* Runs the checks that stand behind every change. */
#include "loader/denials/change_gate.h"
#include "loader/denials/lost_denials.h"
#include "loader/denials/void_denials.h"
#include "loader/host/lockout.h"

int change_gate(const struct vport_editor *editor, const struct proposed_change *change,
		struct force force)
{
	int r = 0;

	if (!is_waived_by_name(force, CHECK_LOCKOUT))
		r = lockout_check(editor, change);
	if (r < 0 || is_waived_by_name(force, CHECK_LOST_DENIAL))
		return r;
	r = lost_denials_check(editor->realised, change);
	if (r < 0)
		return r;
	return void_denials_check_members(editor->realised, change);
}

int change_gate_policy(const struct realised *realised, const struct policy_update *update,
		       const struct policy *policy)
{
	_cleanup_arena_ struct arena arena = {};
	struct rule_pairs pairs;
	int r = 0;

	if (!realised->policy || !change_brings_new_texts(update->author.cause.kind))
		return 0;
	pairs = rule_pairs_find(&arena, realised->policy, policy);
	if (!update->allow_lost_denial)
		r = lost_denials_check_policy(realised, policy, &pairs, &update->parts);
	if (r == 0)
		r = void_denials_check_policy(realised, policy, &pairs, update);
	return r;
}
