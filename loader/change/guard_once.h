/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GUARD_ONCE_H
#define DFW_LOADER_GUARD_ONCE_H

#include "loader/state/instance.h"

/* `dfwd --guard`: gives the guarded bridges of Open vSwitch their rules while no dfwd does. Devices
 * that the kernel still filters stay open. Returns 0 or a negative errno, logged. */
int guard_once(const struct instance *instance);

#endif
