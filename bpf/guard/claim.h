/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_CLAIM_H
#define DFW_BPF_CLAIM_H

#include "bpf/parse/packet.h"
#include "bpf/verdict.h"

/*
 * A vport can gain an address that the operator has not configured. docs/design.md, "Whose address
 * is it?", has the invariants.
 *
 *	probe_ask	the VM asks whether an address is free: an ARP probe (RFC 5227 2.1.1), or
 *			duplicate address detection (RFC 4862 5.4.2)
 *	probe_hear	another station says that the address is in use. A proxy says so for
 *			others, and may be wrong. So dfwd then asks the named station alone.
 *	claim		the VM uses an address that is not its own yet. It may, if it has asked,
 *			nobody has answered, and dfwd knows no other vport with the address.
 *			Otherwise the packet drops, and dfwd asks on the VM's behalf.
 *	claim_sample	the VM begins a flow from an unknown address, which no guard forbids
 *	claim_keep	the VM confirms that it still has one of its addresses
 *
 * Probes are stored in the LRU map `probes`. If one is evicted, dfwd asks again.
 *
 * This is address learning.
 */

#define CLAIMS_PER_SECOND 20
#define CLAIMS_BURST	  40
#define CLAIM_SAMPLE_NS	  (NS_PER_SECOND / 2)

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

/* Reports the address to dfwd. These events have a rate limit per vport. False: not reported. */
static __always_inline bool claim_tell(struct packet *p, const struct dfw_addr *addr, __u32 claim)
{
	struct dfw_vport_state *state = vport_state(p->slot);
	struct dfw_addr local = p->key.local;
	bool reported;

	if (!state ||
	    !bucket_take(&state->bucket_claims_ns, p->now_ns, CLAIMS_PER_SECOND, CLAIMS_BURST))
		return false;
	p->key.local = *addr;
	reported = event_packet(p, DFW_EVENT_ADDRESS, claim, NULL);
	p->key.local = local;
	return reported;
}

static __always_inline struct dfw_probe_key probe_key(const struct packet *p,
						      const struct dfw_addr *addr, __u32 which)
{
	return (struct dfw_probe_key){.address = *addr, .slot = p->slot, .kind = which};
}

DFW_STEP int probe_ask(struct packet *p, const struct dfw_addr *addr)
{
	const __u64 open = DFW_PROBE_OPEN;
	struct dfw_probe_key key;

	/* A unicast probe does not show that an address is free. */
	if (!p || !addr || !(p->flags & PACKET_LINK_CAST))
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
DFW_STEP int probe_hear(struct packet *p, const struct dfw_addr *addr, bool proves)
{
	struct dfw_probe_key key;
	__u64 *probe;
	bool checking, reported;

	if (!p || !addr)
		return 0;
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

/* May the VM use an address that its vport does not have yet? Reports the use to dfwd: as
 * DFW_CLAIM_FREE if it may, and otherwise as the enum dfw_claim `as`. */
DFW_STEP bool claim(struct packet *p, const struct dfw_addr *addr, __u32 as)
{
	const struct dfw_vport_config *config;
	bool is_free;

	if (!p || !addr)
		return false;
	config = vport_config(p->slot, p->bank);
	if (!config || !vport_may_claim(config, addr))
		return false;
	is_free = probe_is_free(p, addr);
	claim_tell(p, addr, is_free ? DFW_CLAIM_FREE : as);
	return is_free;
}

/* Must a packet without a flow wait, since its peer may not know whose the local address is? */
static __always_inline bool claim_is_pending(const struct packet *p,
					     const struct dfw_vport_config *config)
{
	int owned;

	if (likely(!(config->flags & DFW_VPORT_LEARNS_FIRST)) ||
	    dfw_vport_monitors(config, p->now_ns))
		return false;
	owned = vport_owned(config, &p->key.local);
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
	    !vport_owns(config, &p->key.local))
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

	if (vport_owns(config, &p->key.local))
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

DFW_STEP int claim_keep(struct packet *p, const struct dfw_addr *addr)
{
	struct dfw_probe_key key;

	if (!p || !addr)
		return 0;
	key = probe_key(p, addr, DFW_PROBE_TO_VM);
	if (bpf_map_lookup_elem(&probes, &key) && bpf_map_delete_elem(&probes, &key) == 0)
		claim_tell(p, addr, DFW_CLAIM_KEPT);
	return 0;
}

#endif
