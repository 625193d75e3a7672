/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_WATCHDOG_H
#define DFW_LOADER_WATCHDOG_H

#include <stdint.h>

#include "loader/state/snapshot.h"

/*
 * The commit-confirm watchdog reverts an unconfirmed policy if dfwd is dead or hangs at the
 * deadline. It is a separate process: dfwd with one more option.
 *
 * Invariants:
 *   - The watchdog runs before the kernel gets the policy, which may cut off the host's storage.
 *   - It does not wait for the disk before the revert: it works from a snapshot of dfwd's state.
 *   - dfwd and the watchdog never change the kernel at the same time. A process that is stuck in a
 *     write cannot be killed, and keeps its locks. So the watchdog fences dfwd with a signal
 *     instead. Its handler is the next code that dfwd's main thread runs, and restarts dfwd. A
 *     starting dfwd waits for the watchdog, and then reads the kernel's state as after a crash.
 */
#define WATCHDOG_OPTION "watchdog"

/* ---- In dfwd --------------------------------------------------------------------------------- */

/* Saves the command line, and installs the handler that restarts dfwd with it. Call it before dfwd
 * takes its lock. `argv` must stay valid. */
void watchdog_init(int argc, char **argv);

/* Waits while a watchdog is reverting. Call it with dfwd's lock, before the pins are opened. */
void watchdog_wait_for_revert(const struct instance *instance);

/* Starts a watchdog for a saved policy generation, replacing any earlier watchdog for it.
 * `until_ms` is the deadline in ms since boot. Errors are only logged, since dfwd also watches the
 * deadline. */
void watchdog_start(const struct instance *instance, uint32_t generation, uint64_t until_ms);

/* Ends the watchdog of a generation whose unconfirmed policy is no longer in the kernel. */
void watchdog_cancel(const struct instance *instance, uint32_t generation);

/* ---- In the watchdog ------------------------------------------------------------------------- */

struct watchdog {
	const struct instance *instance;
	/* this watchdog's id, from WATCHDOG_OPTION: GENERATION:DEADLINE:LAUNCH_TIME */
	const char *ticket;
	uint32_t generation;
	bool was_active; /* the generation has been seen active in the kernel */
	bool fenced;	 /* dfwd hangs, and restarts as soon as it can run */
	struct snapshot snapshot;
};

/* Detaches from dfwd and waits for the deadline; `instance` and `ticket` must be set. Returns true
 * if the caller must revert the policy. The snapshot is current then, and no dfwd changes the
 * kernel until this process exits. */
bool watchdog_wait(struct watchdog *watchdog);

#endif
