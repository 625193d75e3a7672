/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_CLAIM_H
#define DFW_BPF_CLAIM_H

#include "bpf/parse/packet.h"
#include "bpf/verdict.h"

/*
 * A vport can gain an address that the operator has not configured. docs/dev/design.md, "Whose
 * address is it?", has the states and the evidence.
 *
 *	probe_ask	the VM asks whether an address is free: an ARP probe (RFC 5227 2.1.1), or
 *			duplicate address detection (RFC 4862 5.4.2)
 *	probe_hear	another station says that the address is in use. A proxy says so for
 *			others, and may be wrong. So dfwd then asks the named station alone.
 *	claim		the VM uses an address that is not its own yet. It may, if it has asked,
 *			nobody has answered, and dfwd knows no other vport with the address.
 *			Otherwise the packet drops, and dfwd asks on the VM's behalf.
 *	claim_sample	the VM begins a flow from an unknown address, which no guard forbids
 *	claim_lease	a DHCP server leases an address to the VM
 *	claim_answer	the VM answers a question of dfwd
 *	claim_hear	another station uses, probes for or calls an address that the vport has
 *			learned
 *	claim_solicit	the VM or another station looks for the other, by a refused address
 *
 * An event's direction tells who has acted. DFW_OUT: the VM; DFW_IN: another station.
 *
 * Probes are stored in the LRU map `probes`. If one is evicted, dfwd asks again.
 *
 * This is address learning.
 */

#define CLAIMS_PER_SECOND 20
#define CLAIMS_BURST	  40
/* Hints leave the last quarter of the burst to evidence. */
#define CLAIM_HINTS_NS	 (CLAIMS_BURST * 3 / 4 * NS_PER_SECOND / CLAIMS_PER_SECOND)
#define CLAIM_SAMPLE_NS	 (NS_PER_SECOND / 2)
#define CLAIM_PENDING_NS (2 * NS_PER_SECOND) /* time for dfwd to decide a claim */

static __always_inline bool vport_learns(const struct dfw_vport_config *config)
{
	return config->profile.flags & DFW_PROFILE_LEARN;
}

/* Does the vport learn addresses only for the rules' sake, without restricting its VM to them? */
static __always_inline bool vport_only_observes(const struct dfw_vport_config *config)
{
	return vport_learns(config) && !(config->profile.flags & DFW_PROFILE_GUARD_ADDRESS);
}

static __always_inline bool vport_may_claim(const struct dfw_vport_config *config,
					    const struct dfw_addr *addr)
{
	if (addr_unspecified(addr) || addr_multicast(addr) || addr_broadcast(addr))
		return false;
	return vport_learns(config) ||
	       (config->flags & DFW_VPORT_LINK_LOCAL && addr_link_local(addr)) ||
	       vport_owned(config, addr) & (OWNED_ONCE_USED | OWNED_WITHIN);
}

/* ---- The addresses of siblings --------------------------------------------------------------- */

#define SIBLING_SHIFT 8

/* Returns the enum owned of a single address that the vport in `slot` has in the address space of
 * `own`, or else that vport's `next_sibling` << SIBLING_SHIFT. */
DFW_STEP __u32 sibling_owned(const struct dfw_vport_config *own, const struct dfw_addr *addr,
			     __u32 slot, __u32 bank)
{
	const struct dfw_vport_config *config = vport_config(slot, bank);
	int owned;

	if (!own || !addr || !config)
		return 0;
	if (config->spaces.other != own->spaces.other || config->spaces.vlans[0] ||
	    own->spaces.vlans[0])
		return config->next_sibling << SIBLING_SHIFT;
	owned = vport_owned(config, addr);
	if (owned & (OWNED_ALONE | OWNED_TOO))
		return OWNED_TOO | (owned & OWNED_PENDING);
	return config->next_sibling << SIBLING_SHIFT;
}

/* Returns the enum owned of an address that another vport in a ring has, or 0. The search begins
 * with the slot `first` - 1. */
DFW_STEP int ring_owned(const struct dfw_vport_config *own, const struct dfw_addr *addr,
			__u32 first, __u32 bank)
{
	__u32 next = first;

	if (!own)
		return 0;
	for (int i = 0; i < DFW_MAX_SIBLINGS && next && next - 1 != own->slot; i++) {
		const __u32 found = sibling_owned(own, addr, next - 1, bank);

		if (found & OWNED)
			return found;
		next = found >> SIBLING_SHIFT;
		if (next == first)
			break;
	}
	return 0;
}

/* Like vport_owned. A vport may also use the addresses of its siblings. */
static __always_inline int vm_owned(const struct packet *p, const struct dfw_vport_config *config,
				    const struct dfw_addr *addr)
{
	const int owned = vport_owned(config, addr);

	if (likely(owned & OWNED))
		return owned;
	return owned | ring_owned(config, addr, config->next_sibling, p->bank);
}

static __always_inline bool vm_owns(const struct packet *p, const struct dfw_vport_config *config,
				    const struct dfw_addr *addr)
{
	return vport_owns(config, addr) || ring_owned(config, addr, config->next_sibling, p->bank);
}

/* Does the packet's local address belong to a quarantined NIC of the VM, and not to this one? */
static __always_inline bool local_is_isolated(const struct packet *p,
					      const struct dfw_vport_config *config)
{
	return unlikely(config->isolated_sibling) &&
	       ring_owned(config, &p->key.local, config->isolated_sibling, p->bank) &&
	       !(vport_owned(config, &p->key.local) & (OWNED_ALONE | OWNED_TOO));
}

/* ---- Evidence -------------------------------------------------------------------------------- */

static __always_inline bool claim_event(struct packet *p, const struct dfw_addr *addr, __u32 claim)
{
	struct dfw_addr local = p->key.local;
	bool reported;

	p->key.local = *addr;
	reported = event_packet(p, DFW_EVENT_ADDRESS, claim, NULL);
	p->key.local = local;
	return reported;
}

/* Reports the address to dfwd. These events have a rate limit per vport. False: not reported. */
static __always_inline bool claim_tell(struct packet *p, const struct dfw_addr *addr, __u32 claim)
{
	const bool is_hint = claim == DFW_CLAIM_SENT || claim == DFW_CLAIM_SOLICITED;
	struct dfw_vport_state *state = vport_state(p->slot);

	if (!state || (is_hint && state->bucket_claims_ns > p->now_ns + CLAIM_HINTS_NS) ||
	    !bucket_take(&state->bucket_claims_ns, p->now_ns, CLAIMS_PER_SECOND, CLAIMS_BURST))
		return false;
	return claim_event(p, addr, claim);
}

static __always_inline struct dfw_probe_key probe_key(const struct packet *p,
						      const struct dfw_addr *addr, __u32 which)
{
	return (struct dfw_probe_key){.address = *addr, .slot = p->slot, .kind = which};
}

static __always_inline int probe_ask(struct packet *p, const struct dfw_addr *addr)
{
	const __u64 open = DFW_PROBE_OPEN;
	struct dfw_probe_key key;

	/* A unicast probe does not show that an address is free. */
	if (!(p->flags & PACKET_LINK_CAST))
		return 0;
	key = probe_key(p, addr, DFW_PROBE_OF_VM);
	/* Reports are rate-limited, so a flood of probes cannot evict those of other vports. */
	bpf_map_update_elem(&probes, &key, &open,
			    claim_tell(p, addr, DFW_CLAIM_ASKED) ? BPF_ANY : BPF_EXIST);
	return 0;
}

/* Records that another station uses an address which the VM has probed. p->headers.source_mac is
 * the MAC that the ARP or ND answer names. Since a proxy may have answered, dfwd then asks that MAC
 * by unicast. `proves` is true if this frame may be the reply to that second probe. */
static __always_inline int probe_hear(struct packet *p, const struct dfw_addr *addr, bool proves)
{
	struct dfw_probe_key key;
	__u64 *probe;
	bool checking, reported;

	key = probe_key(p, addr, DFW_PROBE_OF_VM);
	probe = bpf_map_lookup_elem(&probes, &key);
	if (!probe || *probe == DFW_PROBE_TAKEN)
		return 0;
	checking = *probe == DFW_PROBE_CHECKING;
	if (checking && !proves)
		return 0;
	reported = claim_tell(p, addr, checking ? DFW_CLAIM_TAKEN : DFW_CLAIM_ANSWERED);
	*probe = reported && !checking ? DFW_PROBE_ANSWERED : DFW_PROBE_TAKEN;
	return 0;
}

static __always_inline bool probe_is_free(const struct packet *p, const struct dfw_addr *addr)
{
	struct dfw_probe_key key = probe_key(p, addr, DFW_PROBE_OF_VM);
	const __u64 *probe = bpf_map_lookup_elem(&probes, &key);

	return probe && *probe == DFW_PROBE_FREE;
}

static __always_inline bool probe_is_refused(const struct packet *p, const struct dfw_addr *addr)
{
	struct dfw_probe_key key = probe_key(p, addr, DFW_PROBE_USE);
	const __u64 *use = bpf_map_lookup_elem(&probes, &key);

	return use && *use == DFW_USE_REFUSED;
}

/* Sets PACKET_PENDING if the VM has only just begun to use the address, and dfwd has not refused
 * it. `begins`: this packet may be the first use. */
static __always_inline void claim_date_use(struct packet *p, const struct dfw_addr *addr,
					   bool begins)
{
	const struct dfw_probe_key key = probe_key(p, addr, DFW_PROBE_USE);
	const __u64 now_ns = p->now_ns; /* Linux 6.1 takes a map's value only from the stack */
	const __u64 *since_ns;

	if (begins)
		bpf_map_update_elem(&probes, &key, &now_ns, BPF_NOEXIST);
	since_ns = bpf_map_lookup_elem(&probes, &key);
	if (since_ns && *since_ns > DFW_USE_CONTESTED && now_ns < *since_ns + CLAIM_PENDING_NS)
		p->flags |= PACKET_PENDING;
}

/* Returns the reason for dropping a packet that claim() has not allowed. */
static __always_inline int claim_reason(const struct packet *p, int spoofing)
{
	return p->flags & PACKET_PENDING ? DFW_REASON_ADDRESS_PENDING : spoofing;
}

/* Reports that a DHCP server has leased the address to the VM. The map keeps that in case dfwd
 * misses the event. A neighbour can forge a lease, so it counts only where the VM would wait
 * without it. */
static __always_inline void claim_lease(struct packet *p, const struct dfw_vport_config *config,
					const struct dfw_addr *addr)
{
	const struct dfw_probe_key key = probe_key(p, addr, DFW_PROBE_LEASE);
	const int owned = vport_owned(config, addr);
	const __u64 now_ns = p->now_ns;

	if (vport_only_observes(config) || (owned & OWNED && !(owned & OWNED_LEARNED)))
		return;
	bpf_map_update_elem(&probes, &key, &now_ns, BPF_ANY);
	claim_tell(p, addr, DFW_CLAIM_GIVEN);
}

/* May the VM use an address that its vport does not have yet? Reports the use to dfwd: as
 * DFW_CLAIM_FREE if it may, and otherwise as the enum dfw_claim `as`, unless that is 0. With
 * DFW_CLAIM_ASKED the VM only probes for it, and with DFW_CLAIM_GIVEN it gets a lease. */
DFW_STEP bool claim(struct packet *p, const struct dfw_addr *addr, __u32 as)
{
	const struct dfw_vport_config *config;
	bool begins;

	if (!p || !addr)
		return false;
	config = vport_config(p->slot, p->bank);
	if (!config || !vport_may_claim(config, addr))
		return false;
	if (as == DFW_CLAIM_ASKED) {
		probe_ask(p, addr);
		return false;
	}
	if (as == DFW_CLAIM_GIVEN) {
		claim_lease(p, config, addr);
		return false;
	}
	if (as == DFW_CLAIM_SOLICITED) {
		if (probe_is_refused(p, addr))
			claim_tell(p, addr, as);
		return false;
	}
	if (probe_is_free(p, addr)) {
		claim_tell(p, addr, DFW_CLAIM_FREE);
		return true;
	}
	/* An IP packet may be forwarded or forged, unless its VM has yet to get an address. */
	begins = as != DFW_CLAIM_SENT || p->headers.ethertype == ETH_P_ARP || !config->nr_addresses;
	if (as && !claim_tell(p, addr, as))
		begins = false;
	if (p->direction == DFW_OUT)
		claim_date_use(p, addr, begins);
	return false;
}

/* Must a packet without a flow wait, since its peer may not know whose the local address is? */
static __always_inline bool claim_is_pending(const struct packet *p,
					     const struct dfw_vport_config *config)
{
	int owned;

	if (likely(!(config->flags & DFW_VPORT_LEARNS_FIRST)) ||
	    dfw_vport_monitors(config, p->now_ns))
		return false;
	owned = vm_owned(p, config, &p->key.local);
	if (owned & OWNED)
		return (owned & (OWNED_PENDING | OWNED_WITHIN)) == OWNED_PENDING;
	if (p->direction == DFW_OUT)
		return p->flags & PACKET_CLAIMS;
	return config->flags & DFW_VPORT_ONLY_LEARNED && !(p->flags & PACKET_LINK_CAST) &&
	       !addr_multicast(&p->key.local) && !addr_broadcast(&p->key.local);
}

/* Handles a packet without a flow to the VM. Its destination may be an address that the vport has
 * not learned yet, so dfwd asks the VM. */
static __always_inline int claim_called(struct packet *p)
{
	const struct dfw_vport_config *config = vport_config(p->slot, p->bank);

	if (config && vport_learns(config) && !vport_only_observes(config) &&
	    p->direction == DFW_IN && !(p->flags & PACKET_LINK_CAST) &&
	    !vm_owns(p, config, &p->key.local))
		claim(p, &p->key.local, DFW_CLAIM_SENT);
	return 0;
}

/* Whether to report the source of a new flow from the VM, which may send no ARP for a long time. A
 * router has countless sources, so these reports are rare, and leave room for the other claims. */
static __always_inline bool claim_sample(struct packet *p, const struct dfw_vport_config *config)
{
	struct dfw_vport_state *state;
	struct dfw_probe_key key;
	const __u64 *probe;

	if (vm_owns(p, config, &p->key.local))
		return false;
	state = vport_state(p->slot);
	if (!state || state->bucket_claims_ns > p->now_ns + 2 * CLAIM_SAMPLE_NS)
		return false;
	key = probe_key(p, &p->key.local, DFW_PROBE_OF_VM);
	probe = bpf_map_lookup_elem(&probes, &key);
	if (probe && *probe == DFW_PROBE_TAKEN)
		return false;
	if (state->bucket_claims_ns < p->now_ns)
		state->bucket_claims_ns = p->now_ns;
	state->bucket_claims_ns += CLAIM_SAMPLE_NS;
	return true;
}

/* Takes the VM's use of an address as the answer to dfwd's question, and returns false if there is
 * none. `proves`: no proxy sends such a frame. The map keeps the answer in case its event is lost.
 * A question causes at most two events, so they need no rate limit. */
DFW_STEP bool claim_answer(struct packet *p, const struct dfw_addr *addr, bool proves)
{
	struct dfw_probe_key key;
	__u64 *question;

	if (!p || !addr)
		return false;
	key = probe_key(p, addr, DFW_PROBE_TO_VM);
	question = bpf_map_lookup_elem(&probes, &key);
	if (!question || *question == DFW_PROBE_ANSWERED)
		return false;
	if (!proves && *question == DFW_PROBE_CHECKING)
		return true;
	*question = proves ? DFW_PROBE_ANSWERED : DFW_PROBE_CHECKING;
	claim_event(p, addr, proves ? DFW_CLAIM_KEPT : DFW_CLAIM_ANSWERED);
	return true;
}

/* Reports another station's ARP or ND about an address as the enum dfw_claim `as`, if the vport has
 * learned that address, and returns whether it has. Otherwise the station's use of the address may
 * answer a probe; `checks` is then `proves` of probe_hear. */
DFW_STEP bool claim_hear(struct packet *p, const struct dfw_addr *addr, __u32 as, bool checks)
{
	const struct dfw_vport_config *config;

	if (!p || !addr)
		return false;
	config = vport_config(p->slot, p->bank);
	if (!config || config->flags & DFW_VPORT_HOST)
		return false;
	if (vport_owned(config, addr) & OWNED_LEARNED) {
		claim_tell(p, addr, as);
		return true;
	}
	if (as == DFW_CLAIM_USED || as == DFW_CLAIM_ANSWERED)
		probe_hear(p, addr, checks);
	return false;
}

/* Reports an ARP request or a neighbour solicitation between the address `own` and `other`, if dfwd
 * has refused the former to the VM. */
static __always_inline void claim_solicit(struct packet *p, const struct dfw_addr *own,
					  const struct dfw_addr *other)
{
	const struct dfw_addr remote = p->key.remote, refused = *own;

	p->key.remote = *other;
	claim(p, &refused, DFW_CLAIM_SOLICITED);
	p->key.remote = remote;
}

#endif
