/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_GROUPS_H
#define DFW_OPS_GROUPS_H

#include "api/model/inventory.h"

/* Reads this host's own vports and the added members from its state folder, without a daemon.
 * Returns 0 or fail(). Call inventory_free() in both cases. */
int inventory_of_host(const char *instance, struct inventory *inventory);

#endif
