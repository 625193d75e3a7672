/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_MIGRATIONS_FORMAT_1_H
#define DFW_STORE_MIGRATIONS_FORMAT_1_H

#include "common/system/db.h"

/* The entries of a directory of format 1 that no later format has. NULL ends the list. */
extern const char *const format_1_files[];

/* Whether a directory without the mark of a format has files of format 1. */
bool format_1_is_in(const char *directory);
/* Fills an empty state.db from such a directory, in one transaction. Returns 0, or fail(), which is
 * -EBADMSG for a damaged file. */
int format_1_import(const char *directory, struct db *db);
/* Copies a flow log of release 0.3 into a new one. Returns 0 or an error of <db.h>: -EPROTO
 * for any other flow log. */
int format_1_copy_flow_log(const char *path, const char *copy);

#endif
