/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SERVICE_ENDPOINTS_H
#define DFW_OPS_SERVICE_ENDPOINTS_H

/* How the Kubernetes follower learns from dfwd which endpoints of Services the operator denies. */

#include "ops/rpc/operation.h"

#define SERVICE_ADDRESS_FIELDS(F)                                                               \
	F(string, address, VIEWER, "an IP address")                                             \
	F(u16, port, VIEWER, "its port")                                                        \
	F(boolean, is_outside, VIEWER, "it is outside the cluster, and may have any host name", \
	  .omit_empty = true)
RECORD_DECLARE(service_address, SERVICE_ADDRESS_FIELDS);

#define SERVICE_PORT_FIELDS(F)                                            \
	F(string, key, VIEWER, "the follower's name for it")              \
	F(u16, protocol, VIEWER, "the number of its IP protocol")         \
	F(service_address_list, frontends, VIEWER, "what a pod may call") \
	F(service_address_list, endpoints, VIEWER, "where such a call may end")
RECORD_DECLARE(service_port, SERVICE_PORT_FIELDS);

#define BLOCK_QUERY_FIELDS(F)                                                         \
	F(string_list, addresses, VIEWER, "IP addresses that may be blocked")         \
	F(service_port_list, services, VIEWER, "ports whose endpoints may be denied") \
	F(optional_string, only, VIEWER, "the follower's id of the one vport to judge")
RECORD_DECLARE(block_query, BLOCK_QUERY_FIELDS);

#define SERVICE_DENIAL_FIELDS(F)                                                              \
	F(string, key, VIEWER, "that of the port")                                            \
	F(string_list, early, VIEWER, "ids of the vports denied before the follower's tiers") \
	F(string_list, late, VIEWER, "ids of those denied after them")                        \
	F(optional_string, conflict, VIEWER, "names a denial and the rule that bypasses it")  \
	F(optional_string, doubt, VIEWER, "names a denial that may not mean all of these calls")
RECORD_DECLARE(service_denial, SERVICE_DENIAL_FIELDS);

#define BLOCK_ANSWER_FIELDS(F)                                                               \
	F(string_list, blocked, VIEWER, "the addresses blocked in the default space")        \
	F(boolean, has_rules, VIEWER, "one of the operator's rules denies outgoing traffic") \
	F(service_denial_list, denials, VIEWER, "the ports with a denied endpoint")
RECORD_DECLARE(block_answer, BLOCK_ANSWER_FIELDS);
OPERATION_DECLARE(follower_blocks, block_query, block_answer);

#endif
