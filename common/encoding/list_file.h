/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LIST_FILE_H
#define DFW_LIST_FILE_H

/* The reader of address lists as they are published: text, CSV, JSON and JSON Lines. A line is
 * either understood whole or refused. docs/reference/tables.md describes the formats.
 *
 * Both functions append to the list without sorting it. They return 0, or -EINVAL by fail() with
 * the file and the line, and then leave the list as it was. They overwrite their text, which must
 * be followed by a NUL. */

#include "common/base/prefix_list.h"

#define LIST_FILE_MAX_BYTES (256U << 20)
#define LIST_LINE_MAX_BYTES 65536U /* of text */

struct list_file {
	const char *name; /* for messages */
	struct prefix_list *list;
	size_t max; /* the most prefixes that the list may hold */
	/* Selects entries: conditions FIELD=PATTERN, separated by commas; NULL: none. */
	const char *where;
	/* The fields of JSON or the columns of CSV that hold the addresses, as list_fields_parse()
	 * takes them. NULL: the list must leave no choice. */
	const char *field;
	/* The rest starts as zero. */
	unsigned int line;
	struct list_condition {
		char field[64], pattern[256];
	} conditions[8];
	unsigned int nr_conditions;
	bool past_header;
	bool has_range_columns; /* the header names a first and a last address */
	char fault[80];
};

/* Reads a whole file of any format. */
int list_file_read(struct list_file *file, char *text, size_t bytes);
/* Reads the next line of text, without its line feed. */
int list_file_read_line(struct list_file *file, char *line, size_t bytes);

#endif
