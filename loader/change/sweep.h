/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SWEEP_H
#define DFW_LOADER_SWEEP_H

#include "loader/state/dfwd.h"

/* Removes expired flows, from a few vports per call, so that each vport is swept once per
 * config.sweep_interval. Expired flows match no packet anyway: the sweep frees their memory and
 * reports their end. */
void sweep_some(struct dfwd *d);

#endif
