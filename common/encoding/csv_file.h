/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CSV_FILE_H
#define DFW_CSV_FILE_H

/* The reader of CSV (RFC 4180) as spreadsheets and scripts save it. A file has one separator: a
 * comma, a semicolon, a tab, '|', or what a first line `sep=` says. Titles and comments may precede
 * the header. Empty rows are skipped, and so is a comment that does not have the width of a row. */

#include "common/encoding/record.h"

#define CSV_COLUMNS_MAX 1024

struct csv_row {
	struct string_list cells;
	unsigned int line; /* on which it begins, from 1 */
	bool is_comment;   /* it begins like one: with '#', or with a semicolon */
};

/* What the caller knows of its table, by which the separator and the header are found. */
struct csv_hints {
	/* Returns 0 if these cannot be the names of the columns; the highest rank wins. A comment
	 * comes without its '#'. NULL: the table has no header. */
	unsigned int (*rank_header)(const struct csv_row *row, const void *data);
	/* Whether the cell shows that its row is neither a title nor the header. May be NULL. */
	bool (*is_value)(const char *cell);
	const void *data;
};

struct csv_table {
	const char *file; /* for messages */
	const struct csv_hints *hints;
	const char *text, *end;
	char separator;
	struct csv_row head; /* the header, or the first row if the table has none */
	bool has_header;
};

/* Finds the separator and the head of a table, whose cells are put into the arena. `text` is
 * followed by a NUL, and like `hints` must outlive the table. Returns false if the hints fit no
 * row. */
bool csv_find_table(struct arena *arena, const char *file, const char *text, size_t bytes,
		    const struct csv_hints *hints, struct csv_table *table);

/* Gets a row of the head's width, which is valid during the call. Returns 0 or fail(). */
typedef int csv_take(const struct csv_row *row, void *data);
/* Reads the rows. Returns 0, or -EINVAL by fail() with the file and the line. */
int csv_read_rows(const struct csv_table *table, csv_take *take, void *data);

/* Whether two names of columns are the same, apart from case and from '_' in place of a space. */
bool csv_same_name(const char *a, const char *b);

#endif
