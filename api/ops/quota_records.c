// SPDX-License-Identifier: GPL-2.0
/* Defines the records of `quota`, for programs that must not contain the policy's compiler. */
#include "quota.h"

RECORD_DEFINE(quota_arguments, QUOTA_ARGUMENTS_FIELDS);
RECORD_DEFINE(quota_use, QUOTA_USE_FIELDS);
