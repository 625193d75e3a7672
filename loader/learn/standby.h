/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_STANDBY_H
#define DFW_LOADER_STANDBY_H

/* Lets a service address follow its master although the previous one still answers for it.
 *
 * A backup router may answer from its own MAC, as FRR's does. So among the vports that have one
 * virtual MAC of VRRP, only an answer from that MAC defends an address against a claim from it.
 *
 * A quarantined VM does not hear its standby, and stays master. So it defends no learned address,
 * and takes none from others.
 *
 * Neither applies to a VM's only address of a family, which is no service address. */

#include "loader/learn/learn.h"

/* Whether the vport has another address of that family, so that this one may be a service's. */
bool standby_is_service_address(const struct policy_vport *vport, const struct dfw_addr *address);
/* Whether the MAC is a virtual router's (RFC 9568 7.3), and is given to the vport. */
bool standby_is_virtual_mac(const struct vport *vport, const uint8_t mac[6]);
/* Whether only answers from the MAC defend the vport's learned address against a claim from it. */
bool standby_needs_virtual_mac(const struct vport *vport, const struct dfw_addr *address,
			       const uint8_t mac[6]);
/* Whether the vport is quarantined, and so leaves the learned address to any other claimant. */
bool standby_overrules(const struct vport *vport, const struct dfw_addr *address);
/* Whether an answer from this MAC comes from a previous master, and so does not stop the claim. */
bool standby_ignores_answer(const struct learn *learn, const struct claim *claim,
			    const uint8_t mac[6]);
/* Returns a virtual MAC that the vport has in common with another that has learned the address, or
 * NULL. A master answers from its own MAC, too, so it is asked at that one first. */
const uint8_t *standby_shared_mac(const struct learn *learn, const struct vport *vport,
				  const struct dfw_addr *address, uint16_t vlan);
/* Whether the VM's evidence is void, since it was master until a quarantine, or since the address
 * belongs to a quarantined NIC of its own. */
bool standby_ignores_claim(const struct learn *learn, const struct vport *vport,
			   const struct dfw_event *event);

#endif
