/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_LINT_H
#define POLICY_LINT_H

/*
 * Finds rules that do nothing or are probably mistakes. The result is exact: each rule is checked
 * against the packets that reach it on every compiled vport, not against the text of other rules.
 * That covers all times from now on, see policy_select_all().
 *
 * `guard-dns` is the filter that lets a vport query only the host names that its rules allow.
 */

#include "common/base/arena.h"
#include "policy/policy.h"

struct place;

enum lint_kind {
	LINT_NEVER,	/* no packet matches the rule */
	LINT_SHADOWED,	/* earlier rules decide all its packets */
	LINT_REDUNDANT, /* later rules would decide the same without it */
	/* it overlaps a rule of another action, and neither contains the other; or it closes some
	 * vports before a rule for all */
	LINT_CONFLICT,
	/* it admits any address to any service, or external addresses through `not` */
	LINT_WIDE,
	LINT_EMPTY,	 /* a group without members */
	LINT_NAMELESS,	 /* the rule has `server-name`, but its protocol sends no name first */
	LINT_DNS,	 /* `guard-dns` refuses every query, or can be evaded */
	LINT_RESOLVER,	 /* a rule has host names, but a vport has no trusted resolver */
	LINT_TENANT,	 /* a rule or a tier rests on a value that a tenant controls */
	LINT_NO_ADDRESS, /* a denial selects a peer that has no known address */
	LINT_BYPASS,	 /* a later rule lets traffic get around an `inspect` rule */
	LINT_MULTICAST,	 /* a rule for a multicast protocol lacks its addresses */
	LINT_NAT,	 /* a rule's ends meet only through a host's NAT */
	LINT_KINDS,
};

/* "never", "shadowed", ... */
extern const char *const lint_kind_names[LINT_KINDS];

/* Whether the rule's comment accepts findings of this kind, by "nolint:KIND". */
bool lint_rule_accepts(const struct rule *rule, enum lint_kind kind);

struct lint_finding {
	enum lint_kind kind;
	const struct place *place;
	const char *name; /* "tier/rule", or the name of a group or a profile */
	const char *text;
};

struct policy_lint {
	struct arena arena;
	LIST_OF(struct lint_finding) findings; /* in the order of the policy */
	size_t nr_unsure;		       /* rules whose analysis exceeded the work limit */
};

/* `compiled` must be built from these vports and members, with `here` set in every vport so that
 * each has rule sets. Returns 0 or -ENOMEM. */
int policy_lint(const struct policy *policy, const struct compiled *compiled,
		const struct policy_vport *vports, size_t nr_vports,
		const struct policy_member *members, size_t nr_members, struct policy_lint **lint);
void policy_lint_free(struct policy_lint *lint);

/* Returns the file of a finding, and sets its line and column; 0: it has no place in a text. */
const char *lint_place(const struct lint_finding *finding, unsigned int *line,
		       unsigned int *column);

#endif
