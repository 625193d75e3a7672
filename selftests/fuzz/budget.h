/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_FUZZ_BUDGET_H
#define SELFTESTS_FUZZ_BUDGET_H

/*
 * Time and memory as a fuzzer's oracle: an input may cost a fixed amount, and beyond that only in
 * proportion to its size. The time is that of the processor, so a busy machine does not matter. The
 * memory is the peak of the heap, as AddressSanitizer's allocator reports it.
 *
 *	_cleanup_(budget_end) struct budget budget = budget_begin(size);
 */

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "common/base/util.h"

#define BUDGET_US	      2000000
#define BUDGET_US_PER_BYTE    50
#define BUDGET_BYTES	      (32 << 20)
#define BUDGET_BYTES_PER_BYTE 1024

struct budget {
	int64_t max_us, max_bytes;
	int64_t begin_us;
};

/* They are missing in a build without the sanitizer. */
size_t __sanitizer_get_allocated_size(const volatile void *block) __attribute__((weak));
int __sanitizer_get_ownership(const volatile void *block) __attribute__((weak));
int __sanitizer_install_malloc_and_free_hooks(void (*on_malloc)(const volatile void *, size_t),
					      void (*on_free)(const volatile void *))
	__attribute__((weak));

static thread_local int64_t heap_growth, heap_peak;

static inline void count_malloc(const volatile void *block, size_t bytes)
{
	(void)block;
	heap_growth += (int64_t)bytes;
	if (heap_growth > heap_peak)
		heap_peak = heap_growth;
}

static inline void count_free(const volatile void *block)
{
	if (__sanitizer_get_ownership(block))
		heap_growth -= (int64_t)__sanitizer_get_allocated_size(block);
}

static inline void budget_check(const char *what, int64_t used, int64_t limit)
{
	if (used <= limit)
		return;
	fprintf(stderr, "over budget: %" PRId64 " %s, of %" PRId64 "\n", used, what, limit);
	abort();
}

static inline struct budget budget_begin(size_t input_bytes)
{
	static bool counts;

	if (!counts && __sanitizer_install_malloc_and_free_hooks)
		counts = __sanitizer_install_malloc_and_free_hooks(count_malloc, count_free);
	heap_growth = heap_peak = 0;
	return (struct budget){
		.max_us = BUDGET_US + BUDGET_US_PER_BYTE * (int64_t)input_bytes,
		.max_bytes = BUDGET_BYTES + BUDGET_BYTES_PER_BYTE * (int64_t)input_bytes,
		.begin_us = clock(),
	};
}

static inline void budget_end(const struct budget *budget)
{
	budget_check("microseconds", clock() - budget->begin_us, budget->max_us);
	budget_check("bytes", heap_peak, budget->max_bytes);
}

#endif
