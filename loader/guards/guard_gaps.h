/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GUARD_GAPS_H
#define DFW_LOADER_GUARD_GAPS_H

#include "loader/guards/bridge_guard.h"

/* Returns, by device, how the protection without dfwd differs from the policy. It names one device
 * for each kind of difference. */
struct string_map guard_gaps(const struct bridge_guard *guard, struct arena *arena);

#endif
