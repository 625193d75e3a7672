/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_ETHERTYPE_H
#define DFW_BPF_ETHERTYPE_H

#include "bpf/parse/packet.h"

#define LLC_SNAP 0xaa

/* Frames that are neither IP nor ARP: no rule can read them, so a profile names the EtherTypes that
 * pass, both ways. SNAP never does: it would carry IP past the rules (CVE-2021-27854). */
static __always_inline int decide_ethertype(context_t *ctx, struct packet *p)
{
	const struct dfw_vport_config *config;
	__u16 wanted;
	int reason;

	config = vport_config(p->slot, p->bank);
	if (!config)
		return DFW_REASON_INTERNAL;
	wanted = p->headers.ethertype;
	reason = DFW_REASON_ETHERTYPE;
	if (wanted < ETH_P_802_3_MIN) {
		__u8 access[2]; /* service access points: destination, source */

		reason = DFW_REASON_LLC;
		wanted = DFW_ETHERTYPE_LLC;
		if (!context_load(ctx, p->headers.l3_offset, access, sizeof(access)) ||
		    access[0] == LLC_SNAP || access[1] == LLC_SNAP)
			return reason;
	}
	for (int i = 0; i < DFW_PROFILE_ETHERTYPES; i++)
		if (config->profile.ethertypes[i] == wanted)
			return config->flags & DFW_VPORT_READY ? VERDICT_PASS
							       : DFW_REASON_NOT_READY;
	return reason;
}

#endif
