/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_IGMP_H
#define DFW_BPF_IGMP_H

#include "bpf/guard/spoof.h"

/*
 * IGMP, the IPv4 counterpart of MLD. A snooping bridge forwards multicast only to bridge ports that
 * have answered a query within 260 s (RFC 2236 8.4). So queries to the VM and reports from it pass
 * without a rule, as with MLD. A VM may act as a multicast router if the profile says `guard-ra
 * off`; otherwise the rules decide.
 */

enum igmp_type {
	IGMP_QUERY = 0x11,
	IGMP_V1_REPORT = 0x12,
	IGMP_V2_REPORT = 0x16,
	IGMP_LEAVE = 0x17,
	IGMP_V3_REPORT = 0x22,
};

#define IGMP_BYTES 8

/* Checks an IGMP message. Returns PASS, a reason to drop, or UNDECIDED if the rules decide. */
DFW_STEP int spoof_igmp(context_t *ctx, struct packet *p)
{
	struct dfw_vport_config *config;
	__u8 type;

	if (!p)
		return DFW_REASON_INTERNAL;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return DFW_REASON_INTERNAL;
	/* RFC 2236 2, RFC 3376 4: no message leaves its link. */
	if (!(config->profile.flags & DFW_PROFILE_ALLOW_ARP_ND) || p->headers.hop_limit != 1 ||
	    p->flags & (PACKET_V6 | PACKET_FRAGMENT_HEADER) || p->headers.l4_bytes < IGMP_BYTES ||
	    !context_load(ctx, p->headers.l4_offset, &type, sizeof(type)))
		return VERDICT_UNDECIDED;
	switch (type) {
	case IGMP_QUERY:
		if (p->direction == DFW_OUT && config->profile.flags & DFW_PROFILE_GUARD_RA)
			return VERDICT_UNDECIDED;
		break;
	case IGMP_V1_REPORT:
	case IGMP_V2_REPORT:
	case IGMP_LEAVE:
	case IGMP_V3_REPORT:
		/* Only routers need these messages. */
		if (p->direction == DFW_IN && config->profile.flags & DFW_PROFILE_GUARD_RA)
			return VERDICT_UNDECIDED;
		break;
	default:
		return VERDICT_UNDECIDED;
	}
	return spoof_addresses(p, config);
}

#endif
