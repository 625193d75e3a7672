/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_OTHER_FIREWALLS_H
#define DFW_LOADER_OTHER_FIREWALLS_H

#include "loader/state/vports.h"

/* Returns a sentence that names a chain of another firewall which by default drops the frames that
 * a vport's bridge forwards, or nullptr. The rules are not evaluated: a table that mentions the
 * bridge, or matches on bridge ports, is taken to accept what it should. */
const char *other_firewalls_dropping(const struct vports *vports, struct arena *arena);

#endif
