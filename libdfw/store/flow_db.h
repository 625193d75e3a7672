/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_FLOW_DB_H
#define DFW_STORE_FLOW_DB_H

/* The format of the flow log's database, which loader/flowlog/ fills, and its part in backups. The
 * functions return 0 or an error of <db.h>, which is not logged. */

#include "common/system/db.h"

#define FLOW_DB_FILE "flows.db" /* in the state directory */

extern const struct db_format flow_db_format;

/* Writes a copy of the database at `path` to the new file `copy`, while dfwd may use it. */
int flow_db_back_up(const char *path, const char *copy);
/* Reads when the database at `path` began, and when it was last written, in seconds since 1970. */
int flow_db_period(const char *path, int64_t *since, int64_t *until);
/* Adds to the database at `path` all of the one at `later`, which must have begun after its end.
 * The time between them is stored as a gap, whose reason is an enum flow_log_loss. */
int flow_db_append(const char *path, const char *later, int gap_reason);

#endif
