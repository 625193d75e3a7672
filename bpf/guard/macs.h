/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_MACS_H
#define DFW_BPF_MACS_H

#include "bpf/parse/packet.h"

/* The MACs that a VM may use besides those of its vport. The fast path knows none of them. */

#define NLB_MEMBERS 32

static __always_inline bool vport_shares_mac(const struct dfw_vport_config *config, const __u8 *mac)
{
	return mac_shared_beside(mac, config->macs[0].bytes);
}

/* A member of NLB in unicast mode hides the cluster's MAC from the switches. It sends from that MAC
 * with its own number as the second byte. */
static __always_inline bool is_masked_nlb_mac(const struct dfw_vport_config *config,
					      const __u8 *mac)
{
	const __u8 cluster[6] = {mac[0], 0xbf, mac[2], mac[3], mac[4], mac[5]};
	const __u64 number = mac_number(cluster);

	return mac_of_nlb(cluster) && mac[1] >= 1 && mac[1] <= NLB_MEMBERS &&
	       number != *(const __u64 *)&config->macs[0] && vport_owns_number(config, number);
}

/* A bond in the guest uses the MAC of one NIC on all. A sibling's further MACs do not count, since
 * a virtual router on this link may have the same. */
DFW_STEP bool vm_has_other_mac(const struct dfw_vport_config *config, __u64 number, __u32 bank)
{
	__u32 next;

	if (!config)
		return false;
	if (is_masked_nlb_mac(config, (const __u8 *)&number))
		return true;
	next = config->next_sibling;
	for (int i = 0; i < DFW_MAX_SIBLINGS && next && next - 1 != config->slot; i++) {
		const struct dfw_vport_config *sibling = vport_config(next - 1, bank);

		if (!sibling)
			return false;
		if (*(const __u64 *)&sibling->macs[0] == number)
			return sibling->nr_macs && !mac_shared((const __u8 *)&number);
		next = sibling->next_sibling;
	}
	return false;
}

/* May the VM send from this MAC, and receive at it? */
static __always_inline bool vm_owns_mac(const struct dfw_vport_config *config, const __u8 *mac,
					__u32 bank)
{
	const __u64 number = mac_number(mac);

	return vport_owns_number(config, number) || vm_has_other_mac(config, number, bank);
}

#endif
