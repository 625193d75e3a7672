// SPDX-License-Identifier: GPL-2.0
/* Defines the JSON conversion for the arguments and results of the operation `quota`. It is
 * separate from quota.c, for programs that must not link the policy compiler. */
#include "ops/policy/quota.h"

RECORD_DEFINE(quota_arguments, QUOTA_ARGUMENTS_FIELDS);
RECORD_DEFINE(quota_use, QUOTA_USE_FIELDS);
