/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_PRIVILEGES_H
#define DFW_LOADER_PRIVILEGES_H

/* What a host without the operator role must not give a vport (O6 in docs/dev/sync-design.md). */

#include "libdfw/model/vports/vport.h"

/* Whether the spec claims something that the policy reserves, and that the operator's grant does
 * not cover. `grant` is NULL if there is none. */
bool spec_lacks_grant(const struct policy *policy, const struct vport_spec *spec, json_t *grant);
/* Whether the vport would be in monitor mode under this policy, which may be NULL. */
bool spec_would_monitor(const struct policy *policy, const struct vport_spec *spec);

#endif
