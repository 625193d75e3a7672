/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_TABLE_H
#define DFWCTL_TABLE_H

/* Aligned tables on stdout. The cells determine the column widths. A long table is printed in parts
 * to save memory, so its columns may widen on the way. */

#include <stdbool.h>
#include <stddef.h>

#include "util.h"

enum color {
	COLOR_NONE,
	COLOR_RED,
	COLOR_GREEN,
	COLOR_YELLOW,
	COLOR_BOLD,
};

struct column {
	const char *header; /* NULL: the table has no headers */
	bool right;	    /* numbers */
};
#define COLUMN(text)  {.header = (text)}
#define NUMBERS(text) {.header = (text), .right = true}

struct table;

/* NULL: no memory. `columns` must outlive the table. */
struct table *table_new(const struct column *columns, size_t nr, bool color);

/* Adds the next cell; a row ends with its last column. Control characters become '?', because names
 * and tags are untrusted and could hold terminal escapes. */
void table_cell(struct table *table, enum color color, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* Adds a row to a table of two columns: the label, and a cell as table_cell() takes it. */
#define table_line(table, label, ...) \
	(table_cell(table, COLOR_NONE, "%s", label), table_cell(table, __VA_ARGS__))

/* Prints the remaining rows. Returns 0, or -ENOMEM if a cell was lost. */
int table_end(struct table *table);

void table_free(struct table *table);

static inline void cleanup_table(struct table **table)
{
	table_free(*table);
}
#define _cleanup_table_ _cleanup_(cleanup_table)

#endif
