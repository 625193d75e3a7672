/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_OWNED_GUESTS_H
#define DFW_LOADER_OWNED_GUESTS_H

/* Keeps the owners of a platform's guests (FOLLOW_OWNED_TAG) from evading the operator's rules.
 * They can switch off their guests' checks on the platform. */

#include "loader/realise/realised.h"

struct rule;

/* Whether the rule is the operator's, rather than a tenant's or the platform's own. */
bool owned_guests_must_obey(const struct rule *rule);
/* Whether a rule of the operator selects vports or addresses, and so depends on true addresses. */
bool owned_guests_need_guard(const struct policy *policy);
/* Whether the vport has an owner, and the profile that its platform's options select. */
bool owned_guests_choose_checks(const struct policy *policy, const struct vport_spec *spec);
/* Holds a vport to the addresses that it has or learns, whatever its profile says. */
void owned_guests_guard(struct dfw_vport_config *config);

#endif
