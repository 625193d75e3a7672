/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_MIGRATIONS_OLD_VPORTS_H
#define DFW_STORE_MIGRATIONS_OLD_VPORTS_H

#include <jansson.h>

#include "common/system/db.h"

/* Converts a stored vport of release 0.7 or an earlier one, in place. Returns whether it has
 * changed. */
bool old_vport_convert(json_t *vport);
/* Within a transaction: converts those in state.db. Release 0.8 has left some as they were. Returns
 * 0 or a negative errno. */
int old_vports_convert(struct db *db);

#endif
