/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_AUDIT_DIFF_H
#define DFW_AUDIT_DIFF_H

#include "libdfw/control/audit_log.h"
#include "libdfw/model/policy/generation.h"

/* Adds a change to the entry for each run of lines that differs between two policies. `update` is
 * the request that has made `after`, or NULL. */
void audit_add_diff(struct audited_request *audited, const struct policy_update *update,
		    const struct dated_policy *before, const struct policy_bundle *after);

#endif
