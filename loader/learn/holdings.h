/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_HOLDINGS_H
#define DFW_LOADER_HOLDINGS_H

/* Keeps the evidence about learned addresses, and finds those that must end.
 *
 * Whatever casts doubt on an address starts a round of questions to its VM. An answer ends the
 * round. Only a round that ends in silence can end the address, and only for one of the reasons of
 * find_ending(). */

#include "loader/learn/learn.h"

/* Returns the evidence about an address that the vport has. */
struct kept_address *holdings_find(struct vport *vport, const struct dfw_addr *address);
/* Whether the VM's record has the address. */
bool holdings_are_recorded(const struct vport_spec *spec, const struct dfw_addr *address);
/* Whether the vport has had the address since dfwd's start, and has it no longer. */
bool holdings_have_ended(const struct vport *vport, const struct dfw_addr *address);
/* Begins the evidence about an address that the claim has won. */
void holdings_begin(struct learn *learn, struct vport *vport, const struct claim *claim);
/* Takes the VM's answer for an address. False: neither the vport nor a sibling has the address. */
bool holdings_confirm(struct learn *learn, struct vport *vport, const struct dfw_event *event);
/* Takes another station's evidence about an address that the vport has learned. */
void holdings_hear(struct learn *learn, struct vport *vport, const struct dfw_event *event);
/* Somebody has called a learned address, and may have found another station. */
void holdings_hint(struct vport *vport, const struct dfw_addr *address);
/* Another station claims a learned address from this MAC. If that is the VM's virtual MAC, only its
 * answers from there count for a while. */
void holdings_contest(struct vport *vport, const struct dfw_addr *address, const uint8_t mac[6]);
/* Another VM claims a learned address on this VLAN. Returns its state by the evidence since
 * `since_ns`. While that is HOLDING_ASKED, call again later. */
enum holding_state holdings_challenge(struct vport *vport, const struct dfw_addr *address,
				      uint16_t vlan, uint64_t since_ns);
/* The vport has no room for a further address, so those that its VM has given up shall end. */
void holdings_make_room(struct vport *vport);
/* Returns the MAC of another station that has held a learned address beside the VM for at least
 * `least_ns`, or NULL. */
const uint8_t *holdings_rival(const struct vport *vport, const struct dfw_addr *address,
			      uint64_t least_ns);

/* Asks the due questions. `all` must be set once a second. Returns whether a vport must change. */
bool holdings_review(struct learn *learn, bool all);
/* Makes the changes that holdings_review() has found for one vport, and reports them. */
void holdings_apply(struct learn *learn, struct wanted_vport *wanted);

#endif
