// SPDX-License-Identifier: GPL-2.0
/* Reads a table from CSV or JSON, and notes on which line each row begins. */
#include <errno.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/text_file.h"
#include "common/encoding/api_pages.h"
#include "common/encoding/csv_file.h"
#include "common/encoding/table_file.h"

struct table_reader {
	struct arena *arena;
	const char *file;
	const char *at, *end;
	unsigned int line;
	struct table_rows *rows;
	struct api_pages pages;
	struct csv_table csv;
};

static int refuse_table(const struct table_reader *reader, unsigned int line, const char *fault)
{
	return fail(-EINVAL, "%s:%u: %s", reader->file, line, fault);
}

static void advance_by(struct table_reader *reader, size_t bytes)
{
	for (; bytes; bytes--)
		if (*reader->at++ == '\n')
			reader->line++;
}

static void skip_any_of(struct table_reader *reader, const char *characters)
{
	advance_by(reader, strspn(reader->at, characters));
}

/* Skips the next character if it is the wanted one. */
static bool skips_character(struct table_reader *reader, char wanted)
{
	if (*reader->at != wanted)
		return false;
	advance_by(reader, 1);
	return true;
}

static int add_table_row(struct table_reader *reader, json_t *cells, unsigned int line)
{
	if (!json_is_object(cells))
		return refuse_table(reader, line, "each row must be an object");
	if (reader->rows->nr == TABLE_ROWS_MAX)
		return fail(-EINVAL, "%s:%u: a table may have %d rows: split it", reader->file,
			    line, TABLE_ROWS_MAX);
	*list_push(reader->arena, reader->rows) = (struct table_row){cells, line};
	return 0;
}

/* ---- CSV ------------------------------------------------------------------------------------- */

/* Without the key column, the first row of several cells is the header, or else the first row. */
static unsigned int rank_table_header(const struct csv_row *row, const void *key_column)
{
	size_t nr_names = 0;

	list_for_each (name, &row->cells) {
		if (key_column && csv_same_name(*name, key_column))
			return 3;
		if (**name)
			nr_names++;
	}
	if (row->is_comment)
		return 0;
	return (unsigned int)MIN(nr_names, 2);
}

static int add_csv_row(const struct csv_row *row, void *data)
{
	struct table_reader *reader = data;
	const struct string_list *names = &reader->csv.head.cells;
	json_t *cells = arena_take_json(reader->arena, must_have(json_object()));

	if (row->is_comment && names->nr == 1)
		return 0;
	for (size_t i = 0; i < names->nr; i++) {
		const char *name = names->items[i], *cell = row->cells.items[i];

		if (!*name && *cell)
			return fail(-EINVAL, "%s:%u: column %zu has a value, but no name",
				    reader->file, row->line, i + 1);
		if (*name && json_object_set_new(cells, name, json_string(cell)) < 0)
			out_of_memory();
	}
	return add_table_row(reader, cells, row->line);
}

static int check_names(const struct csv_table *table)
{
	const struct string_list *names = &table->head.cells;

	for (size_t i = 0; i < names->nr; i++) {
		const struct string_list earlier = {names->items, .nr = i};

		if (names->items[i][0] && string_list_has(&earlier, names->items[i]))
			return fail(-EINVAL, "%s:%u: two columns have the name \"%.64s\"",
				    table->file, table->head.line, names->items[i]);
	}
	return 0;
}

static int read_csv_table(struct table_reader *reader, const char *key_column)
{
	const struct csv_hints hints = {.rank_header = rank_table_header, .data = key_column};

	if (!csv_find_table(reader->arena, reader->file, reader->at,
			    (size_t)(reader->end - reader->at), &hints, &reader->csv))
		return fail(-EINVAL, "%s: there is no header of at most %d columns", reader->file,
			    CSV_COLUMNS_MAX);
	if (check_names(&reader->csv) < 0)
		return -EINVAL;
	return csv_read_rows(&reader->csv, add_csv_row, reader);
}

/* ---- JSON ------------------------------------------------------------------------------------ */

/* jansson keeps no positions, so the outer arrays and objects are read here, and only their values
 * by jansson. */

static bool skips_token(struct table_reader *reader, char wanted)
{
	skip_any_of(reader, " \t\r\n");
	if (!skips_character(reader, wanted))
		return false;
	skip_any_of(reader, " \t\r\n");
	return true;
}

static int read_json_value(struct table_reader *reader, json_t **value)
{
	json_error_t error;

	*value = json_loadb(reader->at, (size_t)(reader->end - reader->at),
			    JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK | JSON_REJECT_DUPLICATES,
			    &error);
	if (!*value)
		return refuse_table(reader, reader->line + (unsigned int)MAX(error.line - 1, 0),
				    error.text);
	arena_take_json(reader->arena, *value);
	advance_by(reader, (size_t)error.position);
	return 0;
}

/* Reads an array of rows after its opening bracket. */
static int read_json_rows(struct table_reader *reader)
{
	if (skips_token(reader, ']'))
		return 0;
	do {
		const unsigned int line = reader->line;
		json_t *row;
		int r = read_json_value(reader, &row);

		if (r == 0)
			r = add_table_row(reader, row, line);
		if (r < 0)
			return r;
	} while (skips_token(reader, ','));
	if (!skips_token(reader, ']'))
		return refuse_table(reader, reader->line, "',' or ']' is expected");
	return 0;
}

/* Reads the rows of a page, which is known to be a valid object with the array "results". */
static int read_json_page(struct table_reader *reader)
{
	int r = 0;

	skips_token(reader, '{');
	do {
		json_t *key, *value;

		r = read_json_value(reader, &key);
		if (r < 0)
			return r;
		skips_token(reader, ':');
		if (streq(json_string_value(key), "results") && skips_token(reader, '['))
			r = read_json_rows(reader);
		else
			r = read_json_value(reader, &value);
	} while (r == 0 && skips_token(reader, ','));
	skips_token(reader, '}');
	return r;
}

static int read_json_document(struct table_reader *reader)
{
	const unsigned int line = reader->line;
	const char *start = reader->at;
	json_t *value;
	int r;

	if (skips_token(reader, '['))
		return read_json_rows(reader);
	r = read_json_value(reader, &value);
	if (r < 0)
		return r;
	api_pages_add(&reader->pages, value);
	if (!json_is_array(json_object_get(value, "results")))
		return add_table_row(reader, value, line);
	reader->at = start;
	reader->line = line;
	return read_json_page(reader);
}

static int read_json_table(struct table_reader *reader)
{
	while (reader->at < reader->end) {
		const int r = read_json_document(reader);

		if (r < 0)
			return r;
		skip_any_of(reader, " \t\r\n");
	}
	return api_pages_check(&reader->pages, reader->file);
}

int table_file_read(struct arena *arena, const char *file, const char *text, size_t bytes,
		    const char *key_column, struct table_rows *rows)
{
	const char *start = text + text_mark_bytes(text);
	struct table_reader reader = {arena, file, start, text + bytes, 1, .rows = rows};
	const char first = start[strspn(start, " \t\r\n")];

	*rows = (struct table_rows){};
	if (text_check_utf8(file, text, bytes) < 0)
		return -EINVAL;
	if (!first)
		return fail(-EINVAL, "%s: the file is empty", file);
	if (first != '[' && first != '{')
		return read_csv_table(&reader, key_column);
	skip_any_of(&reader, " \t\r\n");
	return read_json_table(&reader);
}
