/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_KERNEL_CALLS_H
#define SELFTESTS_KERNEL_CALLS_H

#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>

/* The function that this library overrides. */
#define NEXT(name)                                             \
	({                                                     \
		static void *next_##name;                      \
                                                               \
		if (!next_##name)                              \
			next_##name = dlsym(RTLD_NEXT, #name); \
		(typeof(&name))next_##name;                    \
	})

/* Call this before each change of the kernel or the disk. It kills the process when the counter of
 * DIE_AT runs out. */
void count_call(void);
/* Whether this command of bpf(2) is to fail, see `struct world`. */
bool call_fails(int command);

/* Returns NULL if there is no such device. */
struct device *device_of(uint32_t ifindex);
void filters_end(uint32_t ifindex);

/* Ends all links of a device, or one link. Pass 0 for the other argument. */
void links_end(uint32_t ifindex, uint32_t link);

#endif
