/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CLOCK_H
#define DFW_CLOCK_H

#include <stdint.h>
#include <time.h>

#define SECOND_NS 1000000000ULL

/* Reads the offset of the process's time namespace. Call it while /proc is still accessible. */
void clock_init(void);

/* The host's CLOCK_MONOTONIC in nanoseconds: the clock of the datapath's times. */
uint64_t monotonic_ns(void);
/* The same clock in milliseconds. */
int64_t monotonic_ms(void);

#endif
