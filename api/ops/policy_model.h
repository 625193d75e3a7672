/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_POLICY_MODEL_H
#define DFW_OPS_POLICY_MODEL_H

/* The result of policy-show: the JSON form of the policy language, see dfw-policy(5). */

#include "policy_records.h"

/* policy/language/ reads and writes these documents. The types only add their JSON schemas. */
TYPE_DECLARE(model_groups, json_t *);
TYPE_DECLARE(model_services, json_t *);
TYPE_DECLARE(model_profiles, json_t *);
TYPE_DECLARE(model_tiers, json_t *);
TYPE_DECLARE(model_defaults, json_t *);

/* For a tenant, the operation reads only the tenant's view of the policy. */
#define POLICY_MODEL_FIELDS(F)                                       \
	F(model_groups, groups, TENANT, "the groups")                \
	F(model_services, services, TENANT, "the services")          \
	F(model_profiles, profiles, TENANT, "the profiles")          \
	F(model_tiers, tiers, TENANT, "the tiers, with their rules") \
	F(model_defaults, defaults, TENANT, "the default of each direction")
RECORD_DECLARE(policy_model, POLICY_MODEL_FIELDS);

OPERATION_DECLARE(policy_show, policy_show_arguments, policy_model);

#endif
