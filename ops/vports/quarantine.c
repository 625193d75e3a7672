// SPDX-License-Identifier: GPL-2.0
/* The operations that isolate a VM and end its isolation. A quarantine is stored as the vport's tag
 * POLICY_QUARANTINE, so it persists and migrates with the vport. */
#include "ops/vports/quarantine.h"

RECORD_DEFINE(quarantine_arguments, QUARANTINE_ARGUMENTS_FIELDS);
RECORD_DEFINE(quarantine_result, QUARANTINE_RESULT_FIELDS);

const struct operation operation_quarantine = {
	.name = "quarantine",
	.help = "isolate a VM",
	.signature = signature_of_quarantine,
	.writes = true,
	.route = ROUTE_OWNER,
	.vport = "name",
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_unquarantine = {
	.name = "unquarantine",
	.help = "undo `quarantine`",
	.signature = signature_of_unquarantine,
	.writes = true,
	.route = ROUTE_OWNER,
	.vport = "name",
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};
