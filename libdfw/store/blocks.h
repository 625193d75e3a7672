/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_BLOCKS_H
#define DFW_STORE_BLOCKS_H

/*
 * The table `blocks` of state.db and of sync.db, in which all versions of the policy share what
 * they have in common. A text is cut as <delta.h> says, and each distinct block is stored once. The
 * text's own row keeps only a block list, which is a blob of ranges of ids.
 *
 * The functions return as those of <db.h>. The caller wraps those that write in a transaction,
 * which fails if they do.
 */

#include "common/encoding/delta.h"
#include "common/system/db.h"

/* Stores the blocks of a text that the table lacks, and returns its block list. */
struct byte_span blocks_write(struct db *db, struct arena *arena, struct byte_span text);
/* Reads the text of the block list in a query's column. A NUL follows *text. The text is wrong if a
 * block is damaged or missing, so the caller must compare a checksum. */
[[nodiscard]] int blocks_read(struct db_query *query, int column, struct arena *arena,
			      struct byte_span *text);
/* Runs `deletion`, which returns the block lists of the rows that it deletes, and then deletes
 * their blocks. Those stay that are in a list of the SQL query `remaining`. */
int blocks_delete(struct db_query *deletion, const char *remaining);

#endif
