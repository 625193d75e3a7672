/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_COMMIT_CONFIRM_H
#define DFW_LOADER_COMMIT_CONFIRM_H

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#include <jansson.h>

/* Commit-confirm: a policy is reverted unless the operator confirms it before a deadline.
 *
 * Each host keeps its own deadline, under "confirm" in the policy's bundle (the JSON object with
 * its files and metadata). "boot" and "boot_ms" give the deadline by the boot id and
 * CLOCK_BOOTTIME, which cannot be set. "until" gives the wall-clock time, for use after a
 * reboot. */

/* Milliseconds since boot, including time in suspend. */
uint64_t boot_ms(void);

/* Returns a copy of a newly arrived bundle, with the local deadline if it is unconfirmed. If the
 * bundle arrives long after it was applied, because this host was away, the commit-confirm is
 * marked as ended. NULL: no memory, or "confirm" is invalid. */
json_t *commit_confirm_begin(const json_t *bundle);
/* Returns a bundle's local deadline, by boot_ms(); or 0 if it awaits no confirmation. */
uint64_t commit_confirm_until_ms(const json_t *bundle);
/* Like commit_confirm_until_ms, after a restart or a reboot. Returns 1 if the deadline has
 * passed. */
uint64_t commit_confirm_resume_ms(const json_t *saved);
static inline uint64_t commit_confirm_seconds_left(uint64_t until_ms)
{
	uint64_t now = boot_ms();

	return until_ms > now ? (until_ms - now + 999) / 1000 : 0;
}
/* Records that the commit-confirm ended unconfirmed, `at` seconds since 1970. */
void confirm_end(json_t *saved, time_t at);

#endif
