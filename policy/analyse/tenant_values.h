/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_TENANT_VALUES_H
#define POLICY_TENANT_VALUES_H

/* Finds the selectors whose result a tenant of a followed platform can change. */

#include "policy/language/model.h"

struct tenant_values;

/* The vports show which platforms are followed. Returns NULL if none of these has tenants. */
struct tenant_values *tenant_values_new(struct arena *arena, const struct policy *policy,
					const struct policy_vport *vports, size_t nr_vports);

/* Describes the first value in the operands or their groups that a tenant chooses, with a remedy.
 * Returns NULL if there is none. */
const char *tenant_value_in(struct tenant_values *values, const struct operand_list *operands);

#endif
