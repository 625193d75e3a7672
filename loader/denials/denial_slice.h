/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DENIAL_SLICE_H
#define DFW_LOADER_DENIAL_SLICE_H

#include "loader/denials/suspects.h"

/* Returns the rules, vports and members that decide the suspects' packets, before and after the
 * change. The built-in rules are left out, since a block or a quarantine is no substitute for a
 * denial. The policies are fit only for codec_compile_input(). */
struct denial_question denial_slice(struct reach_finder *finder, const struct suspects *suspects);

#endif
