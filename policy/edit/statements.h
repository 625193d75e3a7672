/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_EDIT_STATEMENTS_H
#define POLICY_EDIT_STATEMENTS_H

/* Compares versions of a policy statement by statement. Layout, comments and the names of rules do
 * not count. Each member of a group or a service is a statement of its own. */

#include "policy/language/model.h"

/* A difference between two versions. */
struct policy_edit {
	const char *line; /* "+ ..." was added, "- ..." was removed, "~ ..." was moved */
	const struct rule *added_rule;	 /* in the later version, or NULL */
	const struct rule *removed_rule; /* in the earlier one, or NULL */
};

struct policy_edits {
	LIST_OF(struct policy_edit);
};

/* Returns the differences from `base` to `edited` that `next` lacks. It has an added
 * rule or member also if it brings a wider one, see covering.h. With `base` as `next`, these
 * are all. The statements of the tiers in `ignored_tiers`, and the groups and services that are
 * named after them, are left out. The policies need not be resolved, and NULL is an empty one. */
struct policy_edits statements_undone(struct arena *arena, const struct policy *base,
				      const struct policy *edited, const struct policy *next,
				      const struct hash_table *ignored_tiers);

#endif
