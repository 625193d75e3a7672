// SPDX-License-Identifier: GPL-2.0
/* A quarantine is the tag POLICY_QUARANTINE of a vport, so it is saved and migrates with it. */
#include "vport_records.h"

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
