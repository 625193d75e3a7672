/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_ADMISSION_H
#define DFW_ACCESS_ADMISSION_H

/* Quota checks for an editor, a tenant of the API who manages some tiers of the policy. Each
 * function checks one kind of change against those tiers' shares of the common limits. It returns 0
 * or a negative errno, with the error code ERROR_QUOTA if a share would be exceeded. */

#include "ops/groups/group_records.h"
#include "ops/policy/quota.h"
#include "server/access/scope.h"

/* Checks a change of the policy's text. `whole` is the complete policy with the editor's changes.
 * Sets *largest to the editor's tier with the most classes (sets of addresses that no rule tells
 * apart); its name points into `scope`. Adds a warning for each rule without effect. */
int admit_policy(const struct scope *scope, struct arena *arena, const struct policy_bundle *whole,
		 struct edited_tier *largest, struct string_list *warnings);
/* Checks the members that group-add would leave in the group. */
int admit_members(const struct scope *scope, const struct group_add_arguments *arguments);
/* Checks the changes of these vports' tags, all together. */
int admit_tags(const struct scope *scope, const struct retagged_vports *retagged);

#endif
