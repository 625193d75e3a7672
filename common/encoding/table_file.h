/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TABLE_FILE_H
#define DFW_TABLE_FILE_H

/* The reader of tables as inventories and spreadsheets export them. These forms are known:
 *
 *   - CSV with a header, as csv_file.h describes it;
 *   - a JSON array of objects, or a sequence of objects, as in JSON Lines;
 *   - the pages of a REST API, one after the other: objects with such an array in "results".
 */

#include "common/encoding/record.h"

#define TABLE_FILE_MAX_BYTES (64U << 20)
#define TABLE_ROWS_MAX	     65536

struct table_row {
	json_t *cells;	   /* an object; all values of CSV are strings */
	unsigned int line; /* on which it begins, from 1 */
};

struct table_rows {
	LIST_OF(struct table_row);
};

/* Reads the rows into the arena. `text` is followed by a NUL. `key_column` may be NULL; it names a
 * column by which the header is told from a title. Returns 0, or -EINVAL by fail() with `file` and
 * the line. */
int table_file_read(struct arena *arena, const char *file, const char *text, size_t bytes,
		    const char *key_column, struct table_rows *rows);

#endif
