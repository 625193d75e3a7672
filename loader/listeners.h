/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LISTENERS_H
#define DFW_LOADER_LISTENERS_H

struct dfwd;
struct listening;

/* All listeners with their parts, for events_open(). See <loader/state/listener.h>. */
const struct listening *listeners_of(struct dfwd *d);

#endif
