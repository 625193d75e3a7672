// SPDX-License-Identifier: GPL-2.0
/* Keeps the connections of a VM that arrives without its flows. Its device appears before its
 * memory is copied, which may take hours, so the time for adoption counts from its first frame.
 * The kernel always has a deadline, so that no vport adopts forever if dfwd dies. */
#include "loader/change/adoption.h"
#include "common/base/clock.h"
#include "loader/hooks/attach.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"

int adoption_begin(const struct vports *vports, struct vport *vport, uint32_t seconds)
{
	const int r = object_adopt(vports->object, vport->slot, seconds);

	if (r < 0)
		return fail_errno(r, "vport %s: cannot adopt connections", vport->spec->name);
	vport->adoption = ADOPTION_AWAITS_VM;
	return 0;
}

void adoption_include_restored(const struct vports *vports, struct vport *vport)
{
	const uint64_t now = monotonic_ns();
	struct dfw_vport_state state;

	if (map_get(vport->state, ONLY_KEY, &state) < 0 || now + SECOND_NS > state.adopts_until_ns)
		return;
	if (adoption_begin(vports, vport, (state.adopts_until_ns - now) / SECOND_NS) < 0)
		failure_forget();
}

bool adoption_finds_vm(const struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;

	if (spec->arriving || spec_is_host(spec))
		return false;
	if (spec->adopt_seconds && spec->adopt_seconds != ADOPT_IF_BUSY)
		return true;
	/* A follower adopts nothing for a guest that it has blocked since its start. */
	return vport->late && (spec->adopt_seconds || !spec_follower(spec));
}

static void await_vm(const struct vports *vports, struct vport *vport)
{
	struct dfw_vport_state state;

	if (map_get(vport->state, ONLY_KEY, &state) < 0)
		return;
	if (!state.adopts_since_ns || monotonic_ns() >= state.adopts_until_ns) {
		vport->adoption = ADOPTION_SETTLED;
	} else if (vport->ifindex && attach_is_late(vport->ifindex)) {
		/* Only now can the VM tell how to reach its resolver. */
		if (vport->adoption == ADOPTION_AWAITS_VM)
			vport->lookups = (struct vport_lookups){};
		vport->adoption = ADOPTION_SETTLED;
	} else if (vport->ifindex) {
		adoption_begin(vports, vport,
			       (state.adopts_until_ns - state.adopts_since_ns) / SECOND_NS);
	}
}

void adoption_tick(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++)
		if (vports->list[i]->adoption != ADOPTION_SETTLED)
			await_vm(vports, vports->list[i]);
}
