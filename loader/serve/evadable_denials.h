/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_EVADABLE_DENIALS_H
#define DFW_LOADER_EVADABLE_DENIALS_H

#include "common/encoding/record.h"

struct realised;

/* Describes, by rule, the operator's denials that an owner of a guest on this host can evade. */
struct string_map evadable_denials_list(const struct realised *realised, struct arena *arena);

#endif
