/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_DFWCTL_H
#define DFW_EXPORT_DFWCTL_H

#include "ops/policy/quota.h"
#include "ops/status/problems.h"

/* Returns the rows of `dfwctl quota`. After an error, which is logged, there are none. */
struct quota_use_list dfwctl_quotas(struct arena *arena, const char *instance);

/* Adds the problems of assertions to the others. A failed test counts as one unproven assertion. */
void dfwctl_count_assertions(struct arena *arena, const char *instance, size_t counts[NR_PROBLEMS]);
/* Returns the number of edits since a file was last applied, or a negative errno. */
int64_t dfwctl_count_drift(struct arena *arena, const char *instance);

#endif
