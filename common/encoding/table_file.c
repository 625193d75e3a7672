// SPDX-License-Identifier: GPL-2.0
/* Reads a table from CSV or JSON, and notes on which line each row begins. */
#include <errno.h>
#include <string.h>

#include "common/encoding/table_file.h"
#include "common/base/log.h"
#include "common/base/util.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

struct table_reader {
	struct arena *arena;
	const char *file;
	const char *at, *end;
	unsigned int line;
	struct table_rows *rows;
	char separator;	      /* of CSV */
	json_int_t nr_in_all; /* the "count" of the pages; 0: unknown */
	bool has_next_page;   /* the last page names another */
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
		return refuse_table(reader, line, "there are too many rows");
	*list_push(reader->arena, reader->rows) = (struct table_row){cells, line};
	return 0;
}

/* ---- CSV ------------------------------------------------------------------------------------- */

/* Takes the first separator of the header that is not in quotes. */
static char find_separator(const char *header)
{
	bool is_quoted = false;

	for (; *header && (is_quoted || *header != '\n'); header++) {
		if (*header == '"')
			is_quoted = !is_quoted;
		else if (!is_quoted && strchr(",;\t", *header))
			return *header;
	}
	return ',';
}

/* Reads a cell after its opening quote. */
static int read_quoted_cell(struct table_reader *reader, const char **cell)
{
	const char *close = strchr(reader->at, '"');
	char *to;

	while (close && close[1] == '"')
		close = strchr(close + 2, '"');
	if (!close)
		return refuse_table(reader, reader->line, "a quote is not closed");
	*cell = to = arena_alloc(reader->arena, (size_t)(close - reader->at) + 1);
	while (reader->at < close) {
		*to++ = *reader->at;
		advance_by(reader, *reader->at == '"' ? 2 : 1);
	}
	advance_by(reader, 1);
	skip_any_of(reader, " \r");
	if (*reader->at && *reader->at != '\n' && *reader->at != reader->separator)
		return refuse_table(reader, reader->line,
				    "text follows the closing quote of a cell");
	return 0;
}

static int read_csv_cell(struct table_reader *reader, const char **cell)
{
	size_t length;

	skip_any_of(reader, " ");
	if (skips_character(reader, '"'))
		return read_quoted_cell(reader, cell);
	length = strcspn(reader->at, (const char[]){reader->separator, '\n', '\0'});
	*cell = reader->at;
	advance_by(reader, length);
	while (length && strchr(" \r", (*cell)[length - 1]))
		length--;
	*cell = arena_copy(reader->arena, *cell, length);
	return 0;
}

static int read_csv_record(struct table_reader *reader, struct string_list *cells)
{
	cells->nr = 0;
	do {
		int r;

		if (cells->nr == TABLE_COLUMNS_MAX)
			return refuse_table(reader, reader->line, "there are too many columns");
		r = read_csv_cell(reader, list_push(reader->arena, cells));
		if (r < 0)
			return r;
	} while (skips_character(reader, reader->separator));
	return 0;
}

/* A spreadsheet writes an empty row as separators alone. */
static bool are_all_empty(const struct string_list *cells)
{
	list_for_each (cell, cells)
		if (**cell)
			return false;
	return true;
}

static int add_csv_row(struct table_reader *reader, const struct string_list *header,
		       const struct string_list *cells, unsigned int line)
{
	json_t *row = arena_take_json(reader->arena, must_have(json_object()));

	if (cells->nr != header->nr)
		return fail(-EINVAL, "%s:%u: the row has %zu cells, but the header has %zu",
			    reader->file, line, cells->nr, header->nr);
	for (size_t i = 0; i < cells->nr; i++) {
		if (!header->items[i][0] && cells->items[i][0])
			return fail(-EINVAL, "%s:%u: column %zu has a value, but no name",
				    reader->file, line, i + 1);
		if (header->items[i][0] &&
		    json_object_set_new(row, header->items[i], json_string(cells->items[i])) < 0)
			return refuse_table(reader, line, "the text is not UTF-8");
	}
	return add_table_row(reader, row, line);
}

static int read_csv_header(struct table_reader *reader, struct string_list *header)
{
	const unsigned int line = reader->line;
	const int r = read_csv_record(reader, header);

	if (r < 0)
		return r;
	for (size_t i = 0; i < header->nr; i++) {
		const struct string_list earlier = {header->items, .nr = i};

		if (header->items[i][0] && string_list_has(&earlier, header->items[i]))
			return fail(-EINVAL, "%s:%u: two columns have the name \"%.64s\"",
				    reader->file, line, header->items[i]);
	}
	return 0;
}

static int read_csv_table(struct table_reader *reader)
{
	struct string_list header = {}, cells = {};
	int r;

	reader->separator = find_separator(reader->at);
	r = read_csv_header(reader, &header);
	while (r == 0 && skips_character(reader, '\n')) {
		const unsigned int line = reader->line;

		r = read_csv_record(reader, &cells);
		if (r == 0 && !are_all_empty(&cells))
			r = add_csv_row(reader, &header, &cells, line);
	}
	return r;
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
	const struct table_reader start = *reader;
	json_t *value;
	int r;

	if (skips_token(reader, '['))
		return read_json_rows(reader);
	r = read_json_value(reader, &value);
	if (r < 0)
		return r;
	if (!json_is_array(json_object_get(value, "results")))
		return add_table_row(reader, value, start.line);
	*reader = start;
	reader->nr_in_all = json_number(value, "count");
	reader->has_next_page = json_text(value, "next") != NULL;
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
	if (reader->has_next_page || reader->nr_in_all > (json_int_t)reader->rows->nr)
		return fail(
			-EINVAL,
			"%s: it has %zu rows, which are only some pages of a longer list: append "
			"the others, in their order",
			reader->file, reader->rows->nr);
	return 0;
}

int table_file_read(struct arena *arena, const char *file, const char *text, size_t bytes,
		    struct table_rows *rows)
{
	struct table_reader reader = {arena, file, text, text + bytes, 1, .rows = rows};

	*rows = (struct table_rows){};
	if (strlen(text) != bytes)
		return fail(-EINVAL, "%s: it has a NUL byte; save it as UTF-8", file);
	if (begins_with(text, BYTE_ORDER_MARK))
		advance_by(&reader, strlen(BYTE_ORDER_MARK));
	skip_any_of(&reader, " \r\n");
	if (*reader.at == '[' || *reader.at == '{')
		return read_json_table(&reader);
	return read_csv_table(&reader);
}
