// SPDX-License-Identifier: GPL-2.0
/* Lets a router show that the subnet of a refused address is on the VM's link. */
#include "loader/learn/new_subnet.h"
#include "common/base/log.h"
#include "loader/learn/questions.h"

constexpr uint8_t GATEWAY_QUESTIONS = 8; /* each time that the VM asks for its gateway */

/* Whether the VM would get the address if this station were on its link. */
static bool would_prove(struct learn *learn, const struct claim *claim,
			const struct dfw_addr *station)
{
	return addr_is_unicast(station) && !same_address(station, &claim->address) &&
	       !privileges_on_link(learn->privileges, claimant(learn, claim), claim->vlan,
				   &claim->address, station);
}

void new_subnet_note(struct learn *learn, const struct claim *claim, const struct dfw_event *event,
		     struct subnet_proof *proof)
{
	const struct dfw_addr *station = &event->key.remote;

	if (event->key.vlan != claim->vlan || !would_prove(learn, claim, station))
		return;
	if (event->direction == DFW_IN) {
		proof->neighbour = *station;
		return;
	}
	proof->gateway = *station;
	proof->questions = 0;
}

void new_subnet_ask(struct learn *learn, const struct claim *claim, struct subnet_proof *proof)
{
	const struct vport *vport = claimant(learn, claim);
	struct address_probe probe = claim_probe(learn, claim);
	struct recent_address *gateway;

	if (!addr_is_unicast(&proof->gateway) || proof->questions == GATEWAY_QUESTIONS)
		return;
	proof->questions++;
	gateway = question_recent(learn, address_on(vport, claim->vlan, &proof->gateway));
	if (is_within(gateway->answered_ns, PROBING_NS)) {
		if (ask_router_by_echo(&probe, &proof->gateway, gateway->station) < 0)
			log_debug("vport %s: cannot ping its gateway", vport->spec->name);
		return;
	}
	/* A router with rp_filter answers only a probe. */
	probe.address = proof->gateway;
	probe.probes = proof->questions > 1 && !is_within(gateway->probed_ns, PROBING_NS);
	if (probe.probes)
		gateway->probed_ns = monotonic_ns();
	question_set(learn, vport->slot, &proof->gateway, DFW_PROBE_OF_VM, DFW_PROBE_OPEN);
	question_ask_network(vport, &probe);
}
