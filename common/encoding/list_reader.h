/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LIST_READER_H
#define DFW_LIST_READER_H

/* What the readers of address lists share: list_text.c, list_table.c and list_json.c.
 * Each int is 0, or -EINVAL by fail() with the file and its current line. */

#include "common/encoding/csv_file.h"
#include "common/encoding/list_columns.h"
#include "common/encoding/list_file.h"

#define LIST_WORD_BYTES 128 /* longer than any range */

/* Fails with the message "'TEXT' FAULT". */
int list_refuse(const struct list_file *file, const char *text, const char *fault);
/* Adds an address, a prefix, a range, IPV4:PORT or [IPV6]:PORT. Returns NULL, or a phrase that says
 * why it cannot. */
const char *list_push_value(struct list_file *file, const char *text);
/* Adds one such value, or else reads each line of the cell as a line of a text list. */
int list_take_cell(struct list_file *file, const char *cell);

/* Whether a word holds an address, a truncated one, or a prefix length. */
bool list_has_address_part(const char *word);
/* Whether any word of the text does. */
bool list_text_has_address(const char *text);

/* Turns file->where into its conditions. */
int list_filter_parse(struct list_file *file);
/* Returns a bit for each condition of the filter that a member of this object meets. */
unsigned int list_conditions_met(const struct list_file *file, const json_t *object);
bool list_filter_accepts(const struct list_file *file, unsigned int met);

/* Reads the list if it is a table, and sets *first_line to 0. Otherwise it is text, which begins in
 * that line, below any title. */
int list_table_read(struct list_file *file, const char *text, size_t bytes,
		    unsigned int *first_line);
int list_json_read(struct list_file *file, const char *text, const char *end);

#endif
