/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_MIGRATIONS_OLD_POLICIES_H
#define DFW_STORE_MIGRATIONS_OLD_POLICIES_H

#include "common/system/db.h"

/* Within a transaction: converts the policies in state.db that release 0.5 or an earlier one has
 * saved. A later release may have kept them in its history. Returns 0 or fail(). */
int old_policies_convert(struct db *db);

#endif
