/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_UNGUARDED_H
#define DFW_LOADER_UNGUARDED_H

#include "bridge_guard.h"

/* The guests' devices that have no vport. */

/* Lists those that are neither uplinks nor trusted: [{"device","on","bridge","shut"}]. NULL: the
 * devices cannot be read; that is logged. */
json_t *unguarded_devices(struct bridge_guard *guard);

/* Whether the device exists and is neither filtered nor blocked, now that its vport is gone.
 * Updates the guard first, so that a guarded bridge blocks the device. */
bool device_is_open(struct bridge_guard *guard, const char *device);

#endif
