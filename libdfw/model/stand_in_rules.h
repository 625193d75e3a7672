/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_STAND_IN_RULES_H
#define DFW_MODEL_STAND_IN_RULES_H

/* `drops` and `trace` show these in place of a rule that has matched only for such a cause. */

#include "policy/policy.h"

#define STAND_IN_STOPPED     POLICY_FIRST_TIER "/stopped-peer"
#define STAND_IN_AMBIGUOUS   POLICY_FIRST_TIER "/ambiguous-peer"
#define STAND_IN_UNANNOUNCED POLICY_FIRST_TIER "/unannounced"

#endif
