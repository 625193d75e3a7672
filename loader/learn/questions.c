// SPDX-License-Identifier: GPL-2.0
/* Asks VMs and the network who holds an address, and keeps the state of those questions. */
#include <dfw/mac.h>

#include "common/base/addr.h"
#include "common/base/log.h"
#include "libdfw/pins/view_pins.h"
#include "loader/kernel/maps.h"
#include "loader/learn/questions.h"

bool question_is_sibling_mac(const struct learn *learn, const struct vport *vport,
			     const uint8_t mac[6])
{
	EACH_SIBLING (learn->vports, vport, sibling)
		if (sibling->spec->nr_macs && spec_takes_mac(sibling->spec, mac))
			return true;
	return false;
}

/* ---- The map `probes` ------------------------------------------------------------------------ */

void question_set(const struct learn *learn, uint32_t slot, const struct dfw_addr *address,
		  uint32_t kind, uint64_t state)
{
	const struct dfw_probe_key key = {.address = *address, .slot = slot, .kind = kind};
	int r = map_put(learn->object->probes, &key, &state);

	if (r < 0)
		log_errno(r, "cannot record a probe for an address");
}

uint64_t question_state(const struct learn *learn, uint32_t slot, const struct dfw_addr *address,
			uint32_t kind)
{
	const struct dfw_probe_key key = {.address = *address, .slot = slot, .kind = kind};
	uint64_t state;

	if (map_get(learn->object->probes, &key, &state) == 0)
		return state;
	return 0;
}

void question_forget(const struct learn *learn, uint32_t slot, const struct dfw_addr *address,
		     uint32_t kind)
{
	const struct dfw_probe_key key = {.address = *address, .slot = slot, .kind = kind};
	int r = map_remove(learn->object->probes, &key);

	if (r < 0)
		log_errno(r, "cannot remove a probe for an address");
}

struct probe_search {
	uint32_t slot;
	LIST_OF(struct dfw_probe_key) found;
};

static int collect_probe(const void *key, const void *value, void *data)
{
	const struct dfw_probe_key *probe = key;
	struct probe_search *search = data;

	(void)value;
	if (probe->slot == search->slot)
		*list_push(NULL, &search->found) = *probe;
	return 0;
}

void question_forget_all(const struct learn *learn, uint32_t slot)
{
	struct probe_search search = {.slot = slot};
	int r = map_each(learn->object->probes, collect_probe, &search);

	for (size_t i = 0; i < search.found.nr && r == 0; i++)
		r = map_remove(learn->object->probes, &search.found.items[i]);
	free(search.found.items);
	if (r < 0)
		log_errno(r, "cannot remove the address probes of a removed vport");
}

bool claim_is_leased(const struct learn *learn, const struct claim *claim)
{
	return claim->what == DFW_CLAIM_GIVEN ||
	       question_state(learn, claim->slot, &claim->address, DFW_PROBE_LEASE);
}

/* ---- Recent addresses ------------------------------------------------------------------------ */

struct recent_address *question_recent(struct learn *learn, struct space_address address)
{
	char key[2 * sizeof(address) + 1];

	return dict_ensure(&learn->recent,
			   hex_format((const uint8_t *)&address, sizeof(address), key), free);
}

void question_sweep_recent(struct learn *learn)
{
	const uint64_t now = monotonic_ns();

	dict_for_each (recent, &learn->recent) {
		const uint64_t asked_ns = MAX(recent->probed_ns, recent->sought_ns);
		const bool was_asked = now - MAX(asked_ns, recent->answered_ns) < PROBING_NS;
		const bool has_moved = recent->nr_moves && now - recent->first_move_ns <= MOVES_NS;

		if (!was_asked && !has_moved)
			dict_remove(&learn->recent, dict_key(recent));
	}
}

/* ---- Asking ---------------------------------------------------------------------------------- */

struct address_probe question_probe(const struct vport *vport, const struct dfw_addr *address,
				    uint16_t vlan, const uint8_t *mac)
{
	struct address_probe probe = {.reversed = vport->config.flags & DFW_VPORT_REVERSED,
				      .ifindex = vport->ifindex,
				      .vlan = vlan,
				      .address = *address};

	if (mac)
		memcpy(probe.mac, mac, sizeof(probe.mac));
	return probe;
}

struct address_probe claim_probe(const struct learn *learn, const struct claim *claim)
{
	return question_probe(claimant(learn, claim), &claim->address, claim->vlan, claim->mac);
}

static void check_asked(const struct vport *vport, int r)
{
	if (r < 0)
		log_debug("vport %s: cannot ask for an address", vport->spec->name);
}

void question_ask_plainly(const struct learn *learn, const struct vport *vport,
			  const struct dfw_addr *address, uint16_t vlan)
{
	const struct address_probe probe = question_probe(vport, address, vlan, NULL);

	question_set(learn, vport->slot, address, DFW_PROBE_TO_VM, DFW_PROBE_OPEN);
	if (vport->ifindex)
		check_asked(vport, ask_vm(&probe));
}

static void probe_vm(const struct vport *vport, const struct dfw_addr *address, uint16_t vlan,
		     const uint8_t mac[6], bool has_answered)
{
	const struct address_probe probe = question_probe(vport, address, vlan, mac);

	/* A macvlan would deliver the answer to itself, if the probe named its own MAC. */
	if (vport->ifindex && addr_is_v4(address))
		check_asked(vport, ask_vm_by_probe(&probe, has_answered || mac_shared(mac)));
}

void question_ask_vm(const struct learn *learn, const struct vport *vport,
		     const struct dfw_addr *address, uint16_t vlan, const uint8_t *mac)
{
	const struct vport_spec *spec = vport->spec;
	/* The event of that answer may be lost. */
	const bool has_answered =
		question_state(learn, vport->slot, address, DFW_PROBE_TO_VM) == DFW_PROBE_CHECKING;

	question_ask_plainly(learn, vport, address, vlan);
	if (mac)
		probe_vm(vport, address, vlan, mac, has_answered);
	for (size_t i = 0; i < spec->nr_macs; i++)
		if (!mac || memcmp(mac, spec->macs[i].bytes, sizeof(spec->macs[i].bytes)) != 0)
			probe_vm(vport, address, vlan, spec->macs[i].bytes, has_answered);
}

/* In IPv6, only the device that has an address answers for it anyway. */
void question_ask_router(const struct learn *learn, const struct vport *vport,
			 const struct dfw_addr *address, uint16_t vlan, const uint8_t mac[6])
{
	if (!addr_is_v4(address)) {
		question_ask_plainly(learn, vport, address, vlan);
		return;
	}
	question_set(learn, vport->slot, address, DFW_PROBE_TO_VM, DFW_PROBE_OPEN);
	probe_vm(vport, address, vlan, mac, false);
}

void question_ask_for_proof(const struct learn *learn, const struct vport *vport,
			    const struct dfw_event *event, const uint8_t *first)
{
	const struct dfw_addr *address = &event->key.local;

	if (question_state(learn, vport->slot, address, DFW_PROBE_TO_VM) == DFW_PROBE_ANSWERED)
		return;
	if (first)
		probe_vm(vport, address, event->key.vlan, first, true);
	probe_vm(vport, address, event->key.vlan, event->mac, true);
}

void question_ask_network(const struct vport *vport, const struct address_probe *probe)
{
	check_asked(vport, ask_network(probe));
}
