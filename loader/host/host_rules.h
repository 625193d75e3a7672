/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_HOST_RULES_H
#define DFW_LOADER_HOST_RULES_H

#include <stdio.h>

#include "loader/realise/realised.h"

/*
 * Translates the incoming rules of a host's vport for nftables. These fallback rules protect the
 * host while the datapath is not attached, and admit the same operators and cluster members.
 *
 * They may stay for long without a dfwd to update them. So whatever allows only for a time is left
 * out, and a timed denial always holds. The lockout check makes the same assumption. Limits do not
 * apply, and the VLAN counts as 0.
 *
 * Host names and very long lists match nothing in an allowance. In a denial, a name matches every
 * source, and a long list also the smallest gaps between its members.
 */

#define HOST_RULES_CHAIN  "vport%u" /* the format of the first chain's name, with the slot */
#define HOST_REJECT_CHAIN "refuse"  /* the caller defines this chain */
#define HOST_REJECT	  "counter name \"" GUARD_COUNTER "\" goto " HOST_REJECT_CHAIN "\n"

/* Writes the vport's chains under `policy`, for the body of an inet table. Returns the first rule
 * with such a name or list, or NULL. */
const struct rule *host_rules_write(FILE *file, struct realised *realised,
				    const struct policy *policy, const struct vport *vport);

#endif
