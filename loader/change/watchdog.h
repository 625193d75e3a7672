/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_KEEPER_H
#define DFW_LOADER_KEEPER_H

#include <stdbool.h>
#include <stdint.h>

/*
 * The keeper reverts a policy on trial even if dfwd dies. It is a separate process: dfwd with one
 * more option. If no dfwd serves the instance at the deadline, the keeper runs as dfwd just long
 * enough to restore the former policy. It exits early if another generation is active or
 * enforcement has ended.
 */
#define KEEPER_OPTION "keep-trial"

/* Saves the command line, which the keeper gets with its option added. `argv` must stay valid. */
void keeper_arguments(int argc, char **argv);

/* Starts the keeper. `until_ms` is by boot_ms(). Errors are only logged, since dfwd also watches
 * the deadline. */
void keeper_start(uint32_t generation, uint64_t until_ms);

/* In the keeper, waits for the deadline in the option's value. Returns true if the keeper must
 * revert the policy. */
bool keeper_wait(const char *instance, const char *run_dir, const char *state_dir,
		 const char *value);

#endif
