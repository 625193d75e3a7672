/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SPACE_H
#define DFW_SPACE_H

#include <dfw/name.h>
#include <dfw/vport.h>

/* Address spaces let tenant networks use overlapping IP addresses, like VRFs; see "Networks" in
 * docs/dev/design.md. A space is identified by a hash of its name.
 *
 * The classifier maps each address to a class, which stands for the groups that contain it. If a
 * host's vports (the firewall's ports of its VMs) are in several spaces, their addresses are looked
 * up together with the space: single addresses in the map addr_exact, under the key from
 * dfw_space_address(), and prefixes in addr_spaces. The class found there includes the memberships
 * that hold in all spaces. If there is none, or it is 0, the address is looked up without a
 * space. */

#define DFW_SPACE_ALL	  0 /* a wildcard that matches every space */
#define DFW_SPACE_DEFAULT 1 /* the space of a vport without a network */

/* The keys from dfw_space_address() begin with these bytes. No real IPv6 address does (RFC 4291
 * 2.4). */
#define DFW_SPACE_BYTES "\0\2sp"

/* Makes the key of an address in a space. Its last 96 bits are a hash, as for <dfw/name.h>. */
DFW_NAME_INLINE void dfw_space_address(__u64 space, const struct dfw_addr *address,
				       struct dfw_addr *key)
{
	struct dfw_name state;
	__u64 words[2];

	__builtin_memcpy(words, address, sizeof(words));
	dfw_name_begin(&state);
	state.a ^= space;
	state.b ^= words[0];
	state.c ^= words[1];
	for (int i = 0; i < 8; i++)
		dfw_name_round(&state);
	words[0] = state.a ^ state.b;
	words[1] = state.c ^ state.d;
	__builtin_memcpy(key, words, sizeof(words));
	__builtin_memcpy(key, DFW_SPACE_BYTES, 4);
}

/* The key of addr_spaces. */
struct dfw_space_key {
	__u32 prefix_bits; /* DFW_SPACE_KEY_BITS, plus the prefix length out of 128 */
	__u32 v4;	   /* 1 for IPv4, so that no IPv6 prefix matches an IPv4-mapped address */
	__u64 space;
	struct dfw_addr address;
};
DFW_ASSERT_SIZE(struct dfw_space_key, 32);

#define DFW_SPACE_KEY_BITS 96

/* Returns the space of the vport's packets on a VLAN; 0 stands for untagged packets. */
DFW_NAME_INLINE __u64 dfw_space_of(const struct dfw_vport_spaces *spaces, __u16 vlan)
{
	for (int i = 0; i < DFW_VPORT_NETWORKS && spaces->vlans[i]; i++)
		if (spaces->vlans[i] == vlan)
			return spaces->of_vlans[i];
	return spaces->other ?: DFW_SPACE_DEFAULT;
}

#endif
