/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_TABLE_H
#define DFWCTL_TABLE_H

/* Aligned tables on stdout. The cells determine the column widths. A long table is printed in parts
 * to save memory, so its columns may widen on the way. */

#include <stddef.h>

#include "ctl/cli/command.h"
#include "common/base/utf8.h"
#include "common/base/util.h"

#define MAX_COLUMNS 16

enum color {
	COLOR_NONE,
	COLOR_RED,
	COLOR_GREEN,
	COLOR_YELLOW,
	COLOR_BOLD,
};

struct column {
	const char *header; /* NULL: the table has no headers */
	bool right;	    /* right-aligned, for numbers */
};
#define COLUMN(text)  {.header = (text)}
#define NUMBERS(text) {.header = (text), .right = true}

struct table;

/* From now on, tables go to the standard output as CSV, and all other text to stderr. */
enum exit_status table_begin_csv(void);
/* Whether tables are CSV, in which numbers and times are written in full. */
bool table_is_csv(void);

/* Creates a table. `columns` must outlive it. */
struct table *table_new(const struct column *columns, size_t nr, bool color);

/* Adds the next cell, with its control characters made harmless. A row ends with its last
 * column. */
void table_cell(struct table *table, enum color color, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* Adds a row to a table of two columns: the label, and a cell as table_cell() takes it. */
#define table_line(table, label, ...) \
	(table_cell(table, COLOR_NONE, "%s", label), table_cell(table, __VA_ARGS__))

/* Prints the remaining rows. */
enum exit_status finish_table(struct table *table);

void table_free(struct table *table);

static inline void cleanup_table(struct table **table)
{
	table_free(*table);
}
#define _cleanup_table_ _cleanup_(cleanup_table)

#endif
