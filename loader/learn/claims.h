/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_CLAIMS_H
#define DFW_LOADER_CLAIMS_H

/* Gathers the evidence about claimed addresses. A claim waits until other owners have had time to
 * answer an ARP or ND query. Each MAC (station) in the answers is then verified by unicast, with
 * the same timeout. Then the claim is due for its decision. */

#include "loader/learn/learn.h"

/* Takes the VM's use of an address, its probe for one, or its lease. Ignores the claim if there are
 * too many; the VM will repeat it. */
void claims_note(struct learn *learn, const struct vport *vport, const struct dfw_event *event);
/* Takes a hint that the VM has an address, and asks the VM. */
void claims_note_hint(struct learn *learn, const struct vport *vport,
		      const struct dfw_event *event);
/* Takes another station's answer for a claimed address. */
void claims_note_answer(struct learn *learn, const struct vport *vport,
			const struct dfw_event *event);
/* Renews a claim that a previous dfwd has found contested. The holder's defence still counts. */
void claims_renew(struct learn *learn, const struct vport *vport, const struct dfw_addr *address);
/* Ends the old results of VMs' own probes: an operator may give or name such an address later. */
void claims_expire_free(struct learn *learn);
/* Moves the claims whose evidence is complete to `due`, and returns their number. */
size_t claims_take_due(struct learn *learn, struct claim due[LEARN_CLAIMS]);

#endif
