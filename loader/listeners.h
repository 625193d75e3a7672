/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LISTENERS_H
#define DFW_LOADER_LISTENERS_H

struct listener;

/* All listeners, NULL-terminated. See <loader/state/listener.h>. */
extern const struct listener *const listeners[];

#endif
