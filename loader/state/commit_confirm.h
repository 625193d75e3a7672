/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_COMMIT_CONFIRM_H
#define DFW_LOADER_COMMIT_CONFIRM_H

#include <stdint.h>
#include <time.h>

#include "libdfw/model/policy/generation.h"

/* Commit-confirm: a policy is reverted unless the operator confirms it before a deadline.
 *
 * Each host keeps its own deadline: by the boot id and CLOCK_BOOTTIME, which cannot be set, and by
 * the wall clock for use after a reboot. */

/* Milliseconds since boot, including time in suspend. */
uint64_t boot_ms(void);

/* Sets the local deadline of a new generation with a commit-confirm. One that is inherited keeps
 * the deadline that it has in `active`. One that arrives long after it began, because this host was
 * away, is marked as ended. */
void commit_confirm_begin(struct arena *arena, const struct policy_generation *active,
			  struct policy_generation *next);
/* Returns the local deadline, by boot_ms(); 1 if it has passed; or 0 if there is none. */
uint64_t commit_confirm_until_ms(const struct policy_generation *saved);

static inline uint64_t commit_confirm_seconds_left(uint64_t until_ms)
{
	uint64_t now = boot_ms();

	return until_ms > now ? (until_ms - now + 999) / 1000 : 0;
}
/* Records that the commit-confirm has now ended unconfirmed. */
void confirm_end(struct arena *arena, struct policy_generation *saved);

#endif
