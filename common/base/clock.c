// SPDX-License-Identifier: GPL-2.0
/* Reads the datapath's clock, also from within a time namespace. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"

/* How far the namespace's clock is ahead, modulo 2^64; see time_namespaces(7). */
static uint64_t namespace_offset_ns;

void clock_init(void)
{
	FILE *offsets = fopen("/proc/self/timens_offsets", "re");
	char line[80], *nanoseconds;

	if (!offsets)
		return;
	if (fgets(line, sizeof(line), offsets) && strstr(line, "monotonic") == line) {
		const int64_t seconds = strtoll(line + strlen("monotonic"), &nanoseconds, 10);

		namespace_offset_ns =
			(uint64_t)seconds * SECOND_NS + strtoull(nanoseconds, NULL, 10);
	}
	fclose(offsets);
}

uint64_t monotonic_ns(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t)now.tv_sec * SECOND_NS + (uint64_t)now.tv_nsec - namespace_offset_ns;
}

int64_t monotonic_ms(void)
{
	return (int64_t)(monotonic_ns() / 1000000);
}
