/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REFUSALS_H
#define DFW_LOADER_REFUSALS_H

/* Remembers the addresses that running VMs are refused. Such a VM is asked again and again, and
 * each answer is a new claim, so that it gets the address as soon as it may. Once the holder has
 * defended the address for longer than a failover takes, the address is contested: the claimant
 * then waits until the holder's vport has lost it. */

#include "loader/learn/learn.h"

/* Records a refused claim. Returns false if the claim was a retry, and nothing has changed. */
bool refusals_add(struct learn *learn, const struct claim *claim,
		  const struct claim_decision *decision);
/* Whether the vport is refused the address. */
bool refusals_have(const struct learn *learn, uint32_t slot, const struct dfw_addr *address);
/* Takes the event of a claim. Returns true if the address is contested, so the claim is void. */
bool refusals_uphold(struct learn *learn, const struct vport *vport, const struct dfw_event *event);
/* Asks the due questions, and drops the refusals that are over. */
void refusals_tick(struct learn *learn);
/* Drops the refusal of this address, or for NULL all those of the vport. */
void refusals_drop(struct learn *learn, uint32_t slot, const struct dfw_addr *address);

/* Returns a text for each vport whose VM has been refused addresses for some seconds. */
struct string_map refusals_lasting(const struct learn *learn, struct arena *arena);
/* Likewise for each vport whose learned addresses another machine holds, too. */
struct string_map refusals_conflicts(const struct learn *learn, struct arena *arena);
/* Likewise for each vport that has no room for addresses of its VM. */
struct string_map refusals_surplus(const struct learn *learn, struct arena *arena);

#endif
