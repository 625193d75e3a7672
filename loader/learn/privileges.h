/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LEARN_PRIVILEGES_H
#define DFW_LOADER_LEARN_PRIVILEGES_H

/* Finds the privileged addresses, which give rights to whoever has them: the management addresses,
 * and those that a rule names singly in their favour, directly or through groups and their lists.
 * An allowance names an address in its favour, and so does a denial that excludes it.
 *
 * A prefix that the operator's rules name in this way is a privilege where it gives more than the
 * VM's link has: if it leaves out an address of the same subnet there, or is foreign to it.
 * The prefixes of tenants' rules do not count, since they would keep others from learning. */

#include "loader/learn/link_peers.h"
#include "loader/realise/realised.h"

enum privilege {
	PRIVILEGE_NONE,
	PRIVILEGE_OF_EVASION, /* see loader/learn/denied_addresses.h */
	PRIVILEGE_OF_PREFIX,
	PRIVILEGE_OF_RULE,
	PRIVILEGE_OF_MANAGEMENT,
};

/* An index of the active policy, which is built when it is needed. */
struct privileges;

struct privileges *privileges_new(const struct realised *realised);
/* `privileges` may be NULL. */
void privileges_free(struct privileges *privileges);

/* Returns what the vport's VM would gain by the address. It gains nothing if it may use the address
 * anyway: within a prefix that it was given, or without guard-address. */
enum privilege privileges_find(struct privileges *privileges, const struct vport *vport,
			       const struct dfw_addr *address);
/* Likewise for an address on this VLAN. Only here do prefixes count: they are judged by the link's
 * addresses at that moment. `neighbour` is NULL, or has looked for the address on that link. */
enum privilege privileges_on_link(struct privileges *privileges, const struct vport *vport,
				  uint16_t vlan, const struct dfw_addr *address,
				  const struct dfw_addr *neighbour);
/* Returns PRIVILEGE_OF_EVASION if the VM would leave a denial by the address. */
enum privilege privileges_of_evasion(const struct privileges *privileges, const struct vport *vport,
				     const struct dfw_addr *address);
/* Returns what the owner of a guest would gain by declaring the address or prefix for its vport.
 * Only the operator's rules count. */
enum privilege privileges_of_declared(struct privileges *privileges, const struct policy_vport *own,
				      const struct group_prefix *declared);
/* Returns up to `max` addresses by which the vport's VM would gain. The caller frees the items. */
struct dfw_addr_list privileges_list(struct privileges *privileges, const struct vport *vport,
				     size_t max);
/* Returns words such as "a management address". */
const char *privilege_text(enum privilege privilege);

#endif
