// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "addition.h"
#include "live.h"
#include "loader/state/vports.h"
#include "log.h"
#include "revision.h"

bool addition_fits(const struct realised *realised, const struct vport_spec *spec,
		   struct compiled_vport *fit)
{
	const struct policy_vport vport = vport_of_spec(spec);

	if (!realised->policy || !realised->live.compiled ||
	    vports_must_unlearn(realised->vports, spec))
		return false;
	/* The first reserved address sets a flag in every vport. */
	if (vport_has_reserved(&vport) && !realised->live.reserved)
		return false;
	return compiled_fit_new_vport(realised->live.compiled, &vport, fit) == 0;
}

int addition_create(const struct realised *realised, struct vport_spec **spec, uint32_t slot,
		    const struct compiled_vport *fit, struct vport **vport)
{
	struct installed_vport installed = {.config =
						    vport_deny_config(*spec, slot, &fit->profile)};
	int r = install_fill_new(&realised->live, *spec, fit, &installed);
	_cleanup_free_ struct dfw_rule_total_key *rules = installed.rules;

	if (r < 0)
		return fail_errno(r, "vport %s", (*spec)->name);
	installed.config.flags &= ~DFW_VPORT_READY;
	r = vport_create_with(realised->object, spec, &installed.config, vport);
	if (r < 0)
		return r;
	(*vport)->rules = TAKE_PTR(rules);
	memcpy((*vport)->actions, installed.actions, sizeof(installed.actions));
	(*vport)->same_banks = true;
	return 0;
}

int addition_commit(struct realised *realised, struct vport *vport,
		    const struct compiled_vport *fit)
{
	const struct policy_vport added = vport_of_spec(vport->spec);
	int r = live_add_vport(&realised->live, realised->object, &added, fit);

	if (r == 0)
		r = revision_bump(realised);
	if (r == 0)
		r = switches_set(realised->object, vport, DFW_VPORT_READY, 0);
	realised->changes.in_place += r == 0;
	realised->changes.no_space += r == -ENOSPC;
	return r;
}
