/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CLOCK_H
#define DFW_CLOCK_H

#include <stdint.h>
#include <time.h>

#define SECOND_NS 1000000000ULL

/* CLOCK_MONOTONIC in nanoseconds: the clock of the datapath's times. */
static inline uint64_t monotonic_ns(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t)now.tv_sec * 1000000000U + (uint64_t)now.tv_nsec;
}

#endif
