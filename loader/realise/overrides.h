/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_OVERRIDES_H
#define DFW_LOADER_OVERRIDES_H

/*
 * Enforces blocks, quarantines, rollbacks and the ends of rules while no new tables can be built.
 * <dfw/override.h> describes the kernel's side. The invariants:
 *
 *   - Overrides exist only while realised_lags(). The next successful build removes them all.
 *   - Writing one needs no compiler, no copy of the active tables and no new map.
 *   - They are pinned, so a restart of dfwd loses none.
 *   - They add no rule. In doubt they withdraw a rule that allows, and keep one that denies.
 *
 * Functions return 0 or a negative errno, and log errors. After a success the change is active,
 * also for established flows.
 */

#include "loader/realise/realised.h"

/* Writes the overrides that need no knowledge of earlier changes: for quarantined vports, for timed
 * rules that do not apply now, and for the blocked addresses if they are few. */
int overrides_update(struct realised *realised);

/* Enforces that the prefixes in `list` have joined (`in`) or left the group `name`, which may
 * include an address space. realised->members must already have the change. Joining has an effect
 * only for the group of blocked addresses. */
int overrides_change_members(struct realised *realised, const char *name,
			     const struct prefix_list *list, bool in);

/* Withdraws the rules that `policy` has added or changed since `target`. The rules that
 * only `target` has cannot be added. */
int overrides_roll_back(struct realised *realised, const struct policy *policy,
			const struct policy *target);

/* Removes all overrides. No active rule set may use them any more. */
int overrides_clear(struct realised *realised);

/* Whether the vport's compiled rules quarantine it, so that it needs no override. */
bool vport_has_quarantine_rules(const struct vport *vport);

#endif
