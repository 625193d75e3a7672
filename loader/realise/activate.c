// SPDX-License-Identifier: GPL-2.0
/* Tells the datapath which policy generation, revision and bank (one of two sets of maps) are
 * active.
 *
 * The revision number changes whenever existing flows must be checked against the rules again. */
#include "common/base/clock.h"
#include "common/base/log.h"
#include "loader/realise/revision.h"

/* Revision numbers wrap after 65535. A flow that was idle for so long must not mistake its old
 * verdict for a current one, so all flows forget their verdicts. */
static int forget_verdicts(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++) {
		int r = object_sweep(vports->object, vports->list[i]->slot, DFW_SWEEP_STALE);

		if (r < 0)
			return fail_errno(r, "vport %s: cannot mark its flows stale",
					  vports->list[i]->spec->name);
	}
	return 0;
}

int revision_activate(struct realised *realised, uint32_t generation, uint16_t bank)
{
	struct dfw_revision next = {.generation = generation,
				    .revision = (uint16_t)(realised->revision.revision + 1),
				    .bank = bank};
	int r = 0;

	if (!next.revision) {
		next.revision = 1;
		r = forget_verdicts(realised->vports);
	}
	if (r < 0)
		return r;
	object_activate(realised->object, next);
	realised->revision = next;
	realised->active_since_ns = monotonic_ns();
	return 0;
}

int revision_bump(struct realised *realised)
{
	int r = revision_activate(realised, realised->revision.generation, realised->revision.bank);

	if (r < 0)
		return fail_errno(r, "cannot have flows decided again by the new rules");
	return 0;
}
