/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OWN_HOST_H
#define DFW_OWN_HOST_H

#include <dfw/types.h>

/* The firewall for the host's own traffic runs in tc, before NAT and routing decide whether a
 * packet is for the host. It gives one of these values of skb->priority to a packet that may be
 * forwarded, but must not be delivered locally. An input chain of nftables enforces that.
 *
 * Queueing disciplines read the last four bits, and so take the values for the default priority.
 * skb->mark would not do: the rules that redirect packets often overwrite it. */
#define DFW_PRIORITY_ROUTED    0xdf3e0000 /* for a routed address; nftables counts its drop */
#define DFW_PRIORITY_DENIED    0xdf3e0010 /* the vport has counted it as dropped */
#define DFW_PRIORITY_REJECTED  0xdf3e0020 /* likewise, and nftables answers it */
#define DFW_PRIORITY_FORWARDED 0xdf3e0030 /* for a forwarded port; nftables counts its drop */
#define DFW_PRIORITY_REFUSED   0xdf3e0040 /* likewise, and nftables answers it */

#define DFW_MAX_HOST_DEVICES 4096

/* A device on which the host's own traffic is filtered: a value of the map `host_devices`. */
struct dfw_host_device {
	__u32 slot; /* the slot of the host's vport */
	__u8 mac[6];
	__u8 reserved[6];
	/* Until this time of CLOCK_MONOTONIC, allowed TCP connections are picked up in mid-stream.
	 * They may have begun before the datapath was attached. */
	__u64 adopts_until_ns;
};
DFW_ASSERT_SIZE(struct dfw_host_device, 24);

#endif
