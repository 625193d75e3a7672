/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_POLICY_DELEGATION_H
#define DFW_POLICY_DELEGATION_H

/* A tier with an editor is delegated, and has one text: its part. The first change of the tier,
 * whoever makes it, is written there. From then on the operator's text cannot change the tier.
 *
 * The functions return 0 or fail(). They leave texts with errors to dfwd, which reports those. */

#include "libdfw/policy/policy_change.h"

/* Refuses an operator's text whose content for a tier would have no effect, because of its part. */
int delegation_check_text(struct arena *arena, const struct policy_change *change);
/* Does that for a text that an operator has written by hand. Then adds a part to the change for
 * each delegated tier that it is the first to change. */
int delegation_take_text(const char *instance, struct arena *arena, struct policy_change *change);
/* Refuses an operator's rollback that cannot take back a change of a tier, because the tier has got
 * its part since. */
int delegation_check_rollback(struct arena *arena, const struct policy_change *change);
/* Refuses an editor's change while one of its tiers has a change that awaits confirmation. */
int delegation_check_confirmed(struct arena *arena, const struct policy_change *change);

#endif
