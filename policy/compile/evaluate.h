/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_EVALUATE_H
#define POLICY_EVALUATE_H

/*
 * Decides a connection by reading the rules in order. It needs no compiled tables, so it also
 * works for a policy that does not compile, and for a state that does not exist yet. The packet has
 * no VLAN. Its addresses have no host names, unless the evaluator doubts that.
 */

#include "policy/policy.h"

struct rule;

/* One end of a connection. */
struct connection_end {
	const struct dfw_addr *address;
	const struct policy_vport *vport; /* the owner of the address; NULL: none */
	uint16_t port;			  /* host byte order */
};

/* What is not known of a connection. A denial that tests it matches, and an allowance does not. */
struct doubts {
	bool header;	  /* its source port and match fields, see rule_tests_header() */
	size_t from_rule; /* but a denial that tests these does not match before this rule.order */
	bool names;	  /* the host names of its remote address */
};

struct evaluator {
	const struct policy *policy;
	/* Whether the address was added to the group at run time, alone or within a prefix. */
	bool (*has_member)(const void *data, const struct group *group,
			   const struct dfw_addr *address);
	const void *data;
	/* Assume that each timed rule is active if it denies, and inactive if it allows. */
	bool worst_time;
	struct doubts doubts;
	uint8_t protocol; /* UDP or SCTP; any other value means TCP */
	uint16_t fields;  /* as packed by <dfw/fields.h>; if they are unknown, all are 0 */
	size_t steps;	  /* counts the rules and operands that were read */
};

struct evaluation {
	const struct rule *rule; /* the deciding rule; NULL if the default decides */
	uint32_t rule_id;	 /* 0 for the default */
	bool allowed;
};

/* Decides a packet at the vport of the destination (DFW_IN) or of the source (DFW_OUT). That end
 * must have a vport. */
struct evaluation evaluate_packet(struct evaluator *evaluator, enum dfw_direction direction,
				  const struct connection_end *source,
				  const struct connection_end *destination);

/* Whether the rule matches incoming packets for `destination` from some source. */
bool evaluate_destination(struct evaluator *evaluator, const struct rule *rule,
			  const struct connection_end *destination);

/* Fills `rules`, which has room for all rules including the built-in ones, with the active rules
 * for incoming packets that apply to the vport, in their order. Returns their number. */
int evaluate_incoming_rules(struct evaluator *evaluator, const struct policy_vport *vport,
			    const struct rule **rules);

/* An address or a vport that is compared with operands of the evaluator's policy. */
struct subject;
struct arena;
struct operand_list;

/* Returns a subject in the arena. `address` is NULL to ask about a vport alone. */
struct subject *evaluate_subject(struct arena *arena, struct evaluator *evaluator,
				 const struct dfw_addr *address);
/* Adds a vport that has the address, before the subject's first use. */
void evaluate_add_owner(struct arena *arena, struct subject *subject,
			const struct policy_vport *vport);
/* Whether the operands match. `in_denial`: they are the remote end of a rule that denies. */
bool evaluate_operands(const struct subject *subject, const struct operand_list *list,
		       bool in_denial);

/* Whether the address is in one of the list's groups, apart from exclusions in the list and
 * whichever vport has it. `same` and `different` take such a member to have no tags. */
bool evaluate_is_member(struct evaluator *evaluator, const struct dfw_addr *address,
			const struct operand_list *list);

/* Whether the operands tell some addresses of a family from others. */
bool evaluate_selects_addresses(const struct operand_list *operands);

/* Whether a rule other than a built-in one may hold a peer back only because of its vport: a denial
 * that selects vports, or an allowance that excludes some. */
bool evaluate_may_restrict(const struct policy *policy);

/* Whether the rule tests the source port, or a match field of the IP header such as the DSCP. */
bool rule_tests_header(const struct rule *rule);

/* Whether the rule matches incoming packets for this TCP port at some vport. */
bool rule_covers_incoming_port(const struct rule *rule, uint16_t port);

#endif
