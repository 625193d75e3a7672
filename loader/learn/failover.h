/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FAILOVER_H
#define DFW_LOADER_FAILOVER_H

/* Tells between which VMs a privileged service address may fail over without an operator: those of
 * one application, owner and network, whom the rules treat alike. The standby then gains nothing
 * that its owner does not have already. The vports may be on any host. */

#include "loader/realise/realised.h"

/* Returns the value of the tag that names the vport's application, or nullptr. */
const char *failover_application(const struct policy_vport *vport);
/* Whether the address may move from the one vport to the other. */
bool failover_allows(const struct realised *realised, const struct policy_vport *master,
		     const struct policy_vport *standby, const struct dfw_addr *address);
/* Whether any other VM may take the address over from this vport. */
bool failover_has_standby(const struct realised *realised, const struct vport *master,
			  const struct dfw_addr *address);

#endif
