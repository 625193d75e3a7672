/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_POLICY_MODEL_H
#define DFW_OPS_POLICY_MODEL_H

/* The result of policy-show: the JSON form of the policy language, see dfw-policy(5). */

#include "policy/language/json_form.h"
#include "ops/policy/policy_records.h"

OPERATION_DECLARE(policy_show, policy_show_arguments, policy_model);

#endif
