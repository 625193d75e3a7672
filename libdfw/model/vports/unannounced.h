/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_UNANNOUNCED_H
#define DFW_MODEL_UNANNOUNCED_H

#include "policy/policy.h"

/* Whether a rule holds the machine outside back, but not the VM that has taken its address. The
 * policy may be NULL. */
bool guest_escapes_denial(const struct policy *policy, const struct policy_vport *machine,
			  const struct policy_vport *guest);
/* Whether no rule tells the two machines outside apart. The policy may be NULL. */
bool machines_are_alike(const struct policy *policy, const struct policy_vport *one,
			const struct policy_vport *other);

#endif
