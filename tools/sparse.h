/* SPDX-License-Identifier: GPL-2.0 */
/* The words of C23 for sparse, which does not know them. */
#include <assert.h>
#include <stdbool.h>

/* sparse takes an enum of one byte for four, so assertions on sizes are left to the compiler. */
#undef static_assert
#define static_assert(...) _Static_assert(1, "")
#define thread_local	   _Thread_local
#define nullptr		   ((void *)0)
#define constexpr	   const
#define auto		   __auto_type
#define counted_by(member) unused
