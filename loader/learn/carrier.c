// SPDX-License-Identifier: GPL-2.0
/* Takes the tags from the addresses of a VM that has lost its carrier. */
#include "common/base/log.h"
#include "loader/learn/carrier.h"
#include "loader/learn/questions.h"

#define FLAP_NS	   (2 * SECOND_NS) /* a shorter loss changes nothing */
#define SIBLING_NS (SECOND_NS / 2) /* the interval at which the siblings are looked at */

bool carrier_lets_siblings_answer(const struct vport *vport)
{
	return vport->carrier.state != CARRIER_LOST || is_within(vport->carrier.lent_ns, FLAP_NS);
}

/* Returns whether the VM has used the address on the sibling since the last call. */
static bool listen_at_sibling(struct learn *learn, const struct vport *vport,
			      const struct vport *sibling, const struct dfw_addr *address)
{
	const uint64_t state = question_state(learn, sibling->slot, address, DFW_PROBE_TO_VM);
	const bool is_used = vport->carrier.listened_ns &&
			     (state == DFW_PROBE_ANSWERED || state == DFW_PROBE_CHECKING);

	if (is_used || carrier_lets_siblings_answer(vport))
		question_ask_vm(learn, sibling, address, 0, NULL);
	else
		question_set(learn, sibling->slot, address, DFW_PROBE_TO_VM, DFW_PROBE_OPEN);
	return is_used;
}

static void listen_at_siblings(struct learn *learn, struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;

	if (is_within(vport->carrier.listened_ns, SIBLING_NS))
		return;
	EACH_SIBLING (learn->vports, vport, sibling)
		for (size_t i = 0; i < spec->nr_addresses && specs_meet(spec, sibling->spec); i++)
			if (listen_at_sibling(learn, vport, sibling, &spec->addresses[i]))
				vport->carrier.lent_ns = monotonic_ns();
	vport->carrier.listened_ns = monotonic_ns();
}

static void set_no_carrier(struct learn *learn, struct vport *vport, bool no_carrier)
{
	if (vport->spec->no_carrier == no_carrier)
		return;
	if (no_carrier)
		log_notice("vport %s: its device has no carrier, so its addresses lose its tags",
			   vport->spec->name);
	vport->spec->no_carrier = no_carrier;
	vports_touch(learn->vports, vport, true);
}

static void follow_loss(struct learn *learn, struct vport *vport)
{
	/* The previous dfwd has seen the VM go on with a sibling, or has not seen the loss. */
	if (!vport->carrier.listened_ns && vport->carrier.predates_dfwd && !vport->spec->no_carrier)
		vport->carrier.lent_ns = monotonic_ns();
	listen_at_siblings(learn, vport);
	if (!is_within(vport->carrier.lost_ns, FLAP_NS))
		set_no_carrier(learn, vport, !is_within(vport->carrier.lent_ns, FLAP_NS));
}

void carrier_tick(struct learn *learn)
{
	for (size_t i = 0; i < learn->vports->nr; i++) {
		struct vport *vport = learn->vports->list[i];
		const bool is_moving = vport->config.flags & DFW_VPORT_HELD || vport->spec->leaving;

		if (!vport->ifindex || spec_is_host(vport->spec))
			continue;
		if (vport->carrier.state == CARRIER_PRESENT)
			set_no_carrier(learn, vport, false);
		else if (vport->carrier.state == CARRIER_LOST && !is_moving)
			follow_loss(learn, vport);
	}
}
