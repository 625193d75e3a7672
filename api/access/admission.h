/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_ADMISSION_H
#define DFW_ACCESS_ADMISSION_H

/* Each function checks one kind of change against the shares of the editor's tiers. It returns 0 or
 * fail(), with ERROR_QUOTA if a tier would exceed a share. */

#include "api/ops/group_records.h"
#include "scope.h"

/* `whole` is the policy with the editor's changes, from scope_merge(). Sets *largest, whose name
 * belongs to the scope. */
int admit_policy(const struct scope *scope, const json_t *whole, struct edited_tier *largest);
/* Checks the members that group-add would leave in the group. */
int admit_members(const struct scope *scope, const struct group_add_arguments *arguments);
/* `changes` are the `tag_changes` of vport-set. */
int admit_tags(const struct scope *scope, const char *vport, const struct string_map *changes);

#endif
