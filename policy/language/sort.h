/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_SORT_H
#define POLICY_SORT_H

#include <stddef.h>
#include <stdint.h>

/* A stable radix sort by the upper 32 bits. `spare` is scratch for `nr` keys. */
void sort_keys(uint64_t *keys, uint64_t *spare, size_t nr);

#endif
