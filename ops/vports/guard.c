// SPDX-License-Identifier: GPL-2.0
/* The operations on guards. */
#include "ops/vports/uplink_records.h"

const struct operation operation_bridge_guard = {
	.name = "bridge-guard",
	.help = "block bridge ports that are neither enforced nor trusted",
	.signature = signature_of_bridge_guard,
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_routed_guard = {
	.name = "routed-guard",
	.help = "block routed devices that are neither enforced nor trusted",
	.signature = signature_of_routed_guard,
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_bridge_open = {
	.name = "bridge-open",
	.help = "stop guarding a bridge",
	.signature = signature_of_bridge_open,
	.returns = "An empty object.",
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_routed_open = {
	.name = "routed-open",
	.help = "stop guarding routed devices",
	.signature = signature_of_routed_open,
	.returns = "An empty object.",
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

/* With these two operations dfw-follow reads and replaces its own guards. */
const struct operation operation_followed_guards = {
	.name = "followed-guards",
	.signature = signature_of_followed_guards,
	.runner = IN_DFWD,
};

const struct operation operation_guards_follow = {
	.name = "guards-follow",
	.signature = signature_of_guards_follow,
	.writes = true,
	.runner = IN_DFWD,
};
