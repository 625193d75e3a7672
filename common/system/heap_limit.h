/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_HEAP_LIMIT_H
#define DFW_HEAP_LIMIT_H

/* A limit on the heap of a process with one thread, checked as arenas and JSON values grow. Unlike
 * a resource limit it makes no allocation fail, so no result can lose a part unnoticed. */

#include <stddef.h>

/* `exceeded` must end the process. It runs without the limit. */
void heap_limit_begin(size_t bytes, void (*exceeded)(void *data), void *data);
void heap_limit_end(void);
/* Announces an allocation. */
void heap_limit_charge(size_t bytes);

#endif
