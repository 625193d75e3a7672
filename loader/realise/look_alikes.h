/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LOOK_ALIKES_H
#define DFW_LOADER_LOOK_ALIKES_H

#include "common/encoding/record.h"

struct realised;

/* Describes, by the name of each vport of this host and each machine outside, its first tag that
 * only resembles one that the active policy tests. */
struct string_map look_alikes_list(const struct realised *realised, struct arena *arena);

#endif
