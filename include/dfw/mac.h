/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MAC_H
#define DFW_MAC_H

#include <linux/types.h>

/* Tests of MAC addresses that the datapath and dfwd share. */
#define DFW_OF_MAC static inline __attribute__((always_inline))

/* May a station answer with this MAC? Server clusters use multicast MACs (Pacemaker's cloned
 * addresses, Microsoft's NLB), but not those reserved for IP multicast or for bridges. */
DFW_OF_MAC bool mac_of_station(const __u8 *mac)
{
	if (!(mac[0] & 1))
		return 1;
	if (mac[0] == 0x01 && mac[1] == 0x00 && mac[2] == 0x5e)
		return mac[3] == 0x7f; /* Microsoft NLB in IGMP multicast mode */
	return !(mac[0] == 0x33 && mac[1] == 0x33) && !(mac[0] == 0xff && mac[1] == 0xff) &&
	       !(mac[0] == 0x01 && mac[1] == 0x80 && mac[2] == 0xc2);
}

/* May several vports have the MAC? True for server clusters and for virtual routers: those of VRRP
 * (RFC 9568 7.3), and those of ucarp, whose fifth byte is 0. */
DFW_OF_MAC bool mac_shared(const __u8 *mac)
{
	return mac[0] & 1 ||
	       (mac[0] == 0 && mac[1] == 0 && mac[2] == 0x5e && mac[3] == 0 && mac[4] <= 2);
}

/* Has the MAC the form that all members of Microsoft's NLB have in unicast mode? A random MAC may
 * have it too, so it is a cluster's only if it is not a vport's first. */
DFW_OF_MAC bool mac_of_nlb(const __u8 *mac)
{
	return mac[0] == 0x02 && mac[1] == 0xbf;
}

/* May other vports have this MAC of a vport, whose first MAC is `first`? */
DFW_OF_MAC bool mac_shared_beside(const __u8 *mac, const __u8 *first)
{
	if (!mac_of_nlb(mac))
		return mac_shared(mac);
	for (int i = 0; i < 6; i++)
		if (mac[i] != first[i])
			return true;
	return false;
}

#endif
