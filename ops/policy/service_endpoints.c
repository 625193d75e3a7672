// SPDX-License-Identifier: GPL-2.0
/* Defines the operation by which the Kubernetes follower asks for denied endpoints. */
#include "ops/policy/service_endpoints.h"

RECORD_DEFINE(service_address, SERVICE_ADDRESS_FIELDS);
RECORD_DEFINE(service_port, SERVICE_PORT_FIELDS);
RECORD_DEFINE(block_query, BLOCK_QUERY_FIELDS);
RECORD_DEFINE(service_denial, SERVICE_DENIAL_FIELDS);
RECORD_DEFINE(block_answer, BLOCK_ANSWER_FIELDS);

const struct operation operation_follower_blocks = {
	.name = "follower-blocks",
	.signature = signature_of_follower_blocks,
	.runner = IN_DFWD,
};
