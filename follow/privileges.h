/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_PRIVILEGES_H
#define DFW_FOLLOW_PRIVILEGES_H

struct follow;

/* Gives up the privileges that the follower's platform does not need. Call it with the follower's
 * lock held and its reader open, and before any thread starts. Returns 0 or fail(). */
int follow_drop_privileges(const struct follow *follow);

#endif
