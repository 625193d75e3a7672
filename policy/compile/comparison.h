/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_COMPARISON_H
#define POLICY_COMPARISON_H

/* The meaning of `same` and `different`, which compare the tags of a rule's two ends. */

#include "policy/language/model.h"
#include "policy/policy.h"

/* A vport's values of the tags that a rule compares, in the order of rule_compared_key(). */
struct compared_values {
	bool is_complete; /* it has a value for each; otherwise `of` is not valid */
	const char *of[2 * RULE_MAX_COMPARED];
};

/* Whether a tag's text, which may be NULL, has at least one value. */
bool comparison_has_value(const char *text);
/* Whether the texts of two tags have a value in common. Each must have a value. */
bool comparison_shares_value(const char *one, const char *other);

/* Returns the values of a vport, which point into its tags. NULL is an end without a vport. */
struct compared_values comparison_values(const struct rule *rule, const struct policy_vport *vport);
/* Likewise for the remote end. A delegated tier sees no tags of the vports outside it. */
struct compared_values comparison_peer_values(const struct rule *rule,
					      const struct policy_vport *peer);
/* Returns a text in the arena that identifies the first `nr` values. */
const char *comparison_text(struct arena *arena, const struct compared_values *values, size_t nr);

/* Whether the rule's `same` and `different` hold. If a value is missing, they hold for a denial. */
bool comparison_holds(const struct rule *rule, const struct compared_values *one,
		      const struct compared_values *other);
/* Likewise for two vports, each of which may be NULL. True for a rule without these clauses. */
bool comparison_matches(const struct rule *rule, const struct policy_vport *local,
			const struct policy_vport *peer);

#endif
