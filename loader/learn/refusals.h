/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REFUSALS_H
#define DFW_LOADER_REFUSALS_H

/* Remembers the addresses that running VMs are refused. Such a VM is asked again and again, and
 * each answer is a new claim, so that it gets the address as soon as it may. Once the holder has
 * defended the address for longer than a failover takes, the address is contested: the claimant
 * then waits until the holder's vport has lost it. */

#include "loader/learn/learn.h"

/* Records a refused claim. Returns false if it is a backup router's, or a retry that changes
 * nothing. */
bool refusals_add(struct learn *learn, const struct claim *claim,
		  const struct claim_decision *decision);
/* Whether the vport is refused the address. */
bool refusals_have(const struct learn *learn, uint32_t slot, const struct dfw_addr *address);
/* Takes the event of a claim. Returns true if the address is contested, so the claim is void. */
bool refusals_uphold(struct learn *learn, const struct vport *vport, const struct dfw_event *event);
/* Takes a DFW_CLAIM_SOLICITED. */
void refusals_note_solicitation(struct learn *learn, const struct dfw_event *event);
/* Returns a station that has looked for the claimed address on the VM's link, or NULL. */
const struct dfw_addr *refusals_neighbour(const struct learn *learn, const struct claim *claim);
/* Asks the due questions, and drops the refusals that are over. */
void refusals_tick(struct learn *learn);
/* Drops all refusals of the vport. */
void refusals_forget(struct learn *learn, uint32_t slot);
/* Drops the refusal of this address, if there is one. */
void refusals_drop(struct learn *learn, uint32_t slot, const struct dfw_addr *address);

/* Each map has a text by the name of a vport. */
struct address_problems {
	struct string_map refused;   /* its VM has been refused addresses for some seconds */
	struct string_map conflicts; /* that lasts, or another machine holds its addresses, too */
	struct string_map surplus;   /* it has no room for addresses of its VM */
	struct string_map unvouched; /* it has learned an address that a rule has named since */
	struct string_map stranded;  /* no other VM may take its service address over */
};

/* Describes the refused and contested addresses for `status`. */
struct address_problems refusals_describe(const struct learn *learn, struct arena *arena);

#endif
