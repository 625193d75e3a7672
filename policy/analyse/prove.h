/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_PROVE_H
#define POLICY_PROVE_H

/* Proves or refutes the assertions of a policy, see ASSERTIONS in dfw-policy(5). */

#include "common/encoding/record.h"
#include "policy/compile/tables_codec.h"
#include "policy/language/model.h"

enum assertion_outcome {
	ASSERTION_EMPTY, /* it describes no packet */
	ASSERTION_HOLDS,
	ASSERTION_UNPROVEN, /* no rule breaks it, but a packet may get around the rules */
	ASSERTION_UNKNOWN,  /* the rules could not be checked */
	ASSERTION_BROKEN,
};
ENUM_DECLARE(assertion_outcome);

#define EXAMPLE_END_FIELDS(F)                                                                      \
	F(optional_string, vport, VIEWER, "its vport; null: none")                                 \
	F(string, address, VIEWER, "its IP address")                                               \
	F(optional_string, rule, VIEWER, "the rule that decides at this end; null: none is asked") \
	F(optional_string, steering, VIEWER, "its `mirror` and `inspect`", .omit_empty = true)
RECORD_DECLARE(example_end, EXAMPLE_END_FIELDS);

#define EXAMPLE_PACKET_FIELDS(F)                                                         \
	F(example_end, from, VIEWER, "the sender")                                       \
	F(example_end, to, VIEWER, "the receiver")                                       \
	F(string, service, VIEWER, "its protocol, ports and match fields, as in a rule") \
	F(string, when, VIEWER, "the times, if they matter", .omit_empty = true)
RECORD_DECLARE(example_packet, EXAMPLE_PACKET_FIELDS);

#define ASSERTION_RESULT_FIELDS(F)                                                              \
	F(string, file, VIEWER, "the file that has the assertion")                              \
	F(u32, line, VIEWER, "its line, from 1; 0 in JSON")                                     \
	F(string, assertion, VIEWER, "its text after `assert`")                                 \
	F(assertion_outcome, outcome, VIEWER,                                                   \
	  "holds, broken or unproven; empty: it describes no packet; unknown: the test failed") \
	F(optional_string, text, VIEWER, "why it does not hold")                                \
	F(optional_example_packet, packet, VIEWER, "a packet that breaks it")
RECORD_DECLARE(assertion_result, ASSERTION_RESULT_FIELDS);

/* The variants of one policy, with different followers' parts. All have the same vports, and a
 * vport is `here` in at most one of them. */
struct compile_inputs {
	LIST_OF(struct compile_input);
};

#define KEPT_FLOW_FIELDS(F)                                       \
	F(string, vport, VIEWER, "its vport")                     \
	F(boolean, inbound, VIEWER, "the other end has begun it") \
	F(ip_address, local, VIEWER, "the VM's address")          \
	F(ip_address, remote, VIEWER, "that of the other end")    \
	F(u16, protocol, VIEWER, "its IP protocol")               \
	F(u16, port, VIEWER, "its destination port, if the protocol has ports")
RECORD_DECLARE(kept_flow, KEPT_FLOW_FIELDS);

/* Returns the values of the map l4_classes that the flow's service may have. */
struct range kept_flow_values(const struct kept_flow *flow);

/* What decides packets beside the rules. */
#define PROOF_FACTS_FIELDS(F)                                                                      \
	F(boolean, is_offline, VIEWER, "the members that groups get at run time are unknown")      \
	F(string_map, modes, VIEWER, "for vports that overrule their profile: monitor or enforce") \
	F(kept_flow_list, kept, VIEWER, "the flows that outlive their rules")                      \
	F(string_list, unlisted, VIEWER, "the vports whose kept flows are unknown")
RECORD_DECLARE(proof_facts, PROOF_FACTS_FIELDS);

/* Gives each assertion a result in the arena. Returns as policy_compile_beside(). */
int policy_prove(const struct compile_inputs *variants, const struct proof_facts *facts,
		 struct arena *arena, struct assertion_result_list *results,
		 struct policy_errors *errors);

#endif
