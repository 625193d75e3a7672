/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VOUCHERS_H
#define DFW_LOADER_VOUCHERS_H

/* Tells whether more than the VM's own word vouches for a claimed address: a lease, the vport's
 * MAC from which it is derived, or the fact that the VM had it before it got its vport. Only such a
 * claim wins a privileged address.
 *
 * A running VM may be silent for long, so it is asked for the privileged addresses as soon as its
 * vport learns. That is its survey. Of the addresses that it was not asked for, since there are too
 * many or a rule names them later, the first one that it uses counts. */

#include "loader/learn/learn.h"

/* Whether the address ends in the modified EUI-64 of a MAC of the vport (RFC 4291 2.5.1). */
bool vouchers_derive_from_mac(const struct vport_spec *spec, const struct dfw_addr *address);
/* Whether something vouches for the claim. */
bool vouchers_cover(const struct learn *learn, const struct claim *claim);
/* Whether the VM has only answered its survey. It may have the address on an inner device, so a
 * refusal is no conflict. */
bool vouchers_only_surveyed(const struct learn *learn, const struct claim *claim);
/* Takes the event by which the VM shows that it holds an address. */
void vouchers_note_held(struct learn *learn, const struct dfw_event *event);
/* Takes the renewed lease of an address that the vport has learned. */
void vouchers_note_renewal(struct learn *learn, struct vport *vport,
			   const struct dfw_addr *address);
/* Begins the due surveys, and ends the old ones. */
void vouchers_tick(struct learn *learn, bool is_new_second);
/* Ends the survey of the vport in this slot, if it has one. */
void vouchers_forget(struct learn *learn, uint32_t slot);

#endif
