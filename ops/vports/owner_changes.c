// SPDX-License-Identifier: GPL-2.0
/* Defines the operation by which a follower has the change of a guest's owner checked. */
#include "ops/vports/owner_changes.h"

RECORD_DEFINE(owner_change, OWNER_CHANGE_FIELDS);
RECORD_DEFINE(owner_refusals, OWNER_REFUSALS_FIELDS);

const struct operation operation_follower_owner_change = {
	.name = "follower-owner-change",
	.signature = signature_of_follower_owner_change,
	.runner = IN_DFWD,
};
