// SPDX-License-Identifier: GPL-2.0
/* Finds the true reason of a drop that a rule has made only as a precaution. */
#include <dfw/reason.h>

#include "loader/denials/blame.h"
#include "libdfw/model/stand_in_rules.h"
#include "libdfw/model/vports/claims.h"
#include "loader/host/proposed_state.h"
#include "loader/state/vports.h"
#include "policy/compile/comparison.h"
#include "policy/language/model.h"

struct viewpoint {
	struct proposed_state state;
	uint64_t space;
};

static bool has_member(const void *data, const struct group *group, const struct dfw_addr *address)
{
	const struct viewpoint *at = data;

	return proposed_find_member(&at->state, group->name, at->space, address,
				    &(struct group_prefix){});
}

/* Whether the rule would hold the packet's peer if that were this running VM, or for NULL a
 * stranger. */
static bool means_peer(const struct viewpoint *at, const struct rule *rule,
		       const struct vport *vport, const struct dfw_event *event,
		       const struct policy_vport *peer)
{
	struct evaluator evaluator = {at->state.editor->realised->policy, has_member, .data = at};
	const struct operand_list *end = event->direction == DFW_IN ? &rule->from : &rule->to;
	const struct policy_vport own = vport_of_spec(vport->spec);
	_cleanup_arena_ struct arena arena = {};
	struct subject *subject = evaluate_subject(&arena, &evaluator, &event->key.remote);

	if (peer)
		evaluate_add_owner(&arena, subject, peer);
	if (!evaluate_operands(subject, end, true))
		return false;
	return !rule_compares(rule) || (peer && comparison_matches(rule, &own, peer));
}

const char *blame_for_drop(const struct vport_editor *editor, const struct vport *vport,
			   const struct dfw_event *event)
{
	const struct realised *realised = editor->realised;
	const struct viewpoint at = {{editor, .change = &(struct proposed_change){}},
				     dfw_space_of(&vport->config.spaces, event->key.vlan)};
	const struct vport_conflict *conflict;
	const struct policy_vport *ambiguous;
	struct policy_vport running;
	const struct rule *rule;

	if (!realised->policy || !realised->live.resolved ||
	    (event->reason != DFW_REASON_RULE && event->reason != DFW_REASON_REJECTED))
		return NULL;
	conflict = conflicts_find(&realised->conflicts, vport->spec->uuid);
	if (conflict && conflict->loss == LOSS_UNANNOUNCED && !spec_is_quarantined(vport->spec))
		return STAND_IN_UNANNOUNCED;
	ambiguous = effective_vports_ambiguous(&realised->live.effective_vports, at.space,
					       &event->key.remote);
	if (!ambiguous)
		return NULL;
	rule = policy_rule_by_id(realised->policy, event->rule);
	if (!rule || rule->tier == realised->policy->first)
		return NULL;
	if (streq(ambiguous->name, POLICY_AMBIGUOUS_NAME))
		return means_peer(&at, rule, vport, event, NULL) ? NULL : STAND_IN_AMBIGUOUS;
	running = *ambiguous;
	running.ambiguous = false;
	return means_peer(&at, rule, vport, event, &running) ? NULL : STAND_IN_STOPPED;
}
