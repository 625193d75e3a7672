/* SPDX-License-Identifier: GPL-2.0 */
#ifndef TOOLS_MUTANTS_SWITCHES_H
#define TOOLS_MUTANTS_SWITCHES_H

/*
 * All drawn faults are compiled into one build, each behind a switch ("mutant schemata": Untch,
 * Offutt and Harrold, 1993). The switches are in System V shared memory, whose calls the simulated
 * kernel does not replace. tools/mutants/run sets them, and defines MUTANT_KEY.
 */

/* Compilers warn of some faults, which must not end a build with WERROR. */
#ifdef __clang__
#pragma clang diagnostic ignored "-Weverything"
#else
#pragma GCC diagnostic ignored "-Warray-bounds"
#pragma GCC diagnostic ignored "-Wformat-truncation"
#pragma GCC diagnostic ignored "-Wlogical-not-parentheses"
#pragma GCC diagnostic ignored "-Wmaybe-uninitialized"
#pragma GCC diagnostic ignored "-Wnonnull"
#pragma GCC diagnostic ignored "-Wsign-compare"
#pragma GCC diagnostic ignored "-Wstringop-overflow"
#pragma GCC diagnostic ignored "-Wuse-after-free"
#endif

/* The datapath reaches the switches by this helper function of the simulated kernel. */
#define MUTANT_HELPER 9999

#ifdef __bpf__
static long (*const mutant_acts)(long number) = (void *)MUTANT_HELPER;
#else
#include <sys/shm.h>

struct mutant_switches {
	unsigned int nr_acted;
	struct {
		unsigned int on;
		unsigned int rank; /* in the order in which faults first acted; 0: not yet */
	} faults[];
};

/* A section of its own, since a world resets a program's other variables at each start. */
static struct mutant_switches *mutant_switches __attribute__((section("mutants")));

__attribute__((constructor(101))) static void mutant_attach(void)
{
	mutant_switches = shmat(shmget(MUTANT_KEY, 0, 0), 0, 0);
}

/* Returns whether the fault is switched on. Called only where it would make a difference. */
static inline long mutant_acts(long number)
{
	if (mutant_switches == (void *)-1 || !mutant_switches->faults[number].on)
		return 0;
	if (!mutant_switches->faults[number].rank)
		mutant_switches->faults[number].rank = ++mutant_switches->nr_acted;
	return 1;
}
#endif

__attribute__((always_inline)) static inline bool mutant_choose(long number, bool sound,
								bool faulty)
{
	if (sound != faulty && mutant_acts(number))
		return faulty;
	return sound;
}

/* Adding 0 promotes a bit-field, whose type no variable can have. */
#define MUTANT_BOUND(number, left, sound, faulty, right)              \
	({                                                            \
		__auto_type mutant_left = (left) + 0;                 \
		__auto_type mutant_right = (right) + 0;               \
                                                                      \
		mutant_choose(number, mutant_left sound mutant_right, \
			      mutant_left faulty mutant_right);       \
	})

#endif
