/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_RULE_LISTS_H
#define DFW_SERVER_RULE_LISTS_H

/* All rules of a tier as one object, so that a client can state and compare their order. */

#include "common/encoding/record.h"
#include "policy/edit/draft.h"

#define RULE_LIST_MAX 1000

#define API_LISTED_RULE_FIELDS(F)                             \
	F(string, name, TENANT, "its name", .required = true) \
	F(string, text, TENANT, "the rule in the policy language", .required = true)
RECORD_DECLARE(api_listed_rule, API_LISTED_RULE_FIELDS);

#define API_TIER_RULES_FIELDS(F)                                          \
	F(string, name, TENANT, "the name of the tier", .required = true) \
	F(api_listed_rule_list, rules, TENANT, "in the order of evaluation", .required = true)
RECORD_DECLARE(api_tier_rules, API_TIER_RULES_FIELDS);

/* Returns the object as GET gives it, in the arena; NULL if there is no such tier. */
json_t *rule_list_object(struct arena *arena, struct policy_draft *draft, const char *tier);
/* Gives an existing tier the rules of `object`, or none if that is NULL. A rule that stays keeps
 * its comments. Returns 0 or fail(). */
int rule_list_put(struct policy_draft *draft, const char *tier, const json_t *object);

#endif
