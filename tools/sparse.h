/* SPDX-License-Identifier: GPL-2.0 */
/* The words of C23 for sparse, which does not know them. */
#include <assert.h>
#include <pthread.h>
#include <stdbool.h>

/* sparse takes an enum of one byte for four, so assertions on sizes are left to the compiler. */
#undef static_assert
#define static_assert(...) _Static_assert(1, "")
#define thread_local	   _Thread_local
#define nullptr		   ((void *)0)
#define auto		   __auto_type
#define counted_by(member) unused

#define ckd_add(result, a, b) __builtin_add_overflow(a, b, result)
#define ckd_mul(result, a, b) __builtin_mul_overflow(a, b, result)

/* That of glibc has a 0 for a pointer. */
#undef PTHREAD_MUTEX_INITIALIZER
#define PTHREAD_MUTEX_INITIALIZER \
	{                         \
	}
