/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_LINT_H
#define POLICY_LINT_H

/*
 * Rules that do nothing, or probably not what was meant. Exact: each rule is held against the
 * packets that reach it, on every vport that was compiled, and not against other rules' texts.
 */

#include "arena.h"
#include "policy.h"

struct place;

enum lint_kind {
	LINT_NEVER,	/* no packet matches the rule */
	LINT_SHADOWED,	/* rules before it decide all that it matches */
	LINT_REDUNDANT, /* without it those behind would decide the same */
	LINT_CONFLICT, /* it meets a rule of another action, and neither is an exception of the other */
	LINT_WIDE,     /* it lets everybody in to everything */
	LINT_EMPTY, /* a group without members */
	LINT_KINDS,
};

/* "never", "shadowed", ... */
extern const char *const lint_kind_names[LINT_KINDS];

struct lint_finding {
	enum lint_kind kind;
	const struct place *place;
	const char *name; /* "tier/rule", or the group's */
	const char *text;
};

struct policy_lint {
	struct arena arena;
	struct {
		struct lint_finding *items; /* in the order of the policy */
		size_t nr;
		size_t room;
	} findings;
	size_t nr_unsure; /* rules that others cut into too many pieces to be judged */
};

/* `compiled` is of these vports and members, all of them `here`. Returns 0 or -ENOMEM. */
int policy_lint(const struct policy *policy, const struct compiled *compiled,
		const struct policy_vport *vports, size_t nr_vports,
		const struct policy_member *members, size_t nr_members, struct policy_lint **lint);
void policy_lint_free(struct policy_lint *lint);

/* Of a finding, for messages; 0: no place in a text. */
const char *lint_place(const struct lint_finding *finding, unsigned int *line,
		       unsigned int *column);

#endif
