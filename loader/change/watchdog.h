/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_WATCHDOG_H
#define DFW_LOADER_WATCHDOG_H

#include <stdbool.h>
#include <stdint.h>

/*
 * The watchdog reverts an unconfirmed policy even if dfwd dies. It is a separate process: dfwd with
 * one more option. If no dfwd serves the instance at the deadline, the watchdog runs as dfwd just
 * long enough to restore the previous policy. It exits early if another generation is active or
 * enforcement has ended.
 */
#define WATCHDOG_OPTION "keep-trial"

/* Saves the command line, which the watchdog gets with its option added. `argv` must stay valid. */
void watchdog_arguments(int argc, char **argv);

/* Starts the watchdog. `until_ms` is by boot_ms(). Errors are only logged, since dfwd also watches
 * the deadline. */
void watchdog_start(uint32_t generation, uint64_t until_ms);

/* In the watchdog, waits for the deadline in the option's value. Returns true if the watchdog must
 * revert the policy. */
bool watchdog_wait(const char *instance, const char *run_dir, const char *state_dir,
		   const char *value);

#endif
