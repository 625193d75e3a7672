// SPDX-License-Identifier: GPL-2.0
/* Finds the separator and the header of a CSV file, and reads its rows with libcsv. */
#include <csv.h>
#include <ctype.h>

#include "common/base/log.h"
#include "common/base/text_file.h"
#include "common/encoding/csv_file.h"

#define SEPARATORS  ",;\t|"
#define PROBE_BYTES (1 << 20) /* the head must lie within them */
#define PROBE_ROWS  1024
#define BLOCK_BYTES (64 << 10) /* by which libcsv grows its buffer */

/* ---- Records --------------------------------------------------------------------------------- */

struct record_reader {
	const struct csv_table *table;
	struct arena arena; /* of the current record */
	struct csv_row row;
	bool is_in_record;
	csv_take *take;
	void *data;
	int result; /* the first that is not 0 ends the reading */
};

static int refuse_record(const struct record_reader *reader, const char *fault)
{
	return fail_quietly(-EINVAL, "%s:%u: %s", reader->table->file, reader->row.line, fault);
}

static void on_cell(void *cell, size_t bytes, void *data)
{
	struct record_reader *reader = data;

	if (reader->row.cells.nr <= CSV_COLUMNS_MAX)
		*list_push(&reader->arena, &reader->row.cells) =
			arena_copy(&reader->arena, string_or(cell, ""), bytes);
}

static void on_record_end(int terminator, void *data)
{
	struct record_reader *reader = data;

	(void)terminator;
	if (reader->row.cells.nr > CSV_COLUMNS_MAX)
		reader->result =
			fail_quietly(-EINVAL, "%s:%u: the row has more than %d columns",
				     reader->table->file, reader->row.line, CSV_COLUMNS_MAX);
	else
		reader->result = reader->take(&reader->row, reader->data);
	arena_free(&reader->arena);
	reader->row.cells = (struct string_list){};
	reader->is_in_record = false;
}

static bool begins_comment(const char *line, char separator)
{
	if (*line == ';')
		return separator != ';' || line[1] == ' ';
	/* A column with the numbers of the rows is often called "#". */
	return *line == '#' && (line[1] != separator || separator == '\t');
}

/* A quote within a cell without quotes is text, as in 3.5", which the strict mode would refuse. */
static int parse_line(struct csv_parser *parser, struct record_reader *reader, const char *line,
		      size_t bytes)
{
	size_t done = 0;

	while ((done += csv_parse(parser, line + done, bytes - done, on_cell, on_record_end,
				  reader)) < bytes) {
		if (csv_error(parser) != CSV_EPARSE)
			out_of_memory();
		if (parser->quoted)
			return refuse_record(reader, "text follows the closing quote of a cell");
		csv_set_opts(parser, 0);
		done += csv_parse(parser, line + done, 1, on_cell, on_record_end, reader);
		csv_set_opts(parser, CSV_STRICT | CSV_STRICT_FINI);
	}
	return reader->result;
}

/* Passes on each record but the empty lines, until `take` returns other than 0. Returns that. */
static int each_record(const struct csv_table *table, csv_take *take, void *data)
{
	struct record_reader reader = {.table = table, .take = take, .data = data};
	_cleanup_(csv_free) struct csv_parser parser;
	const char *at = table->text;
	unsigned int line = 1;
	int r = 0;

	csv_init(&parser, CSV_STRICT | CSV_STRICT_FINI);
	csv_set_delim(&parser, (unsigned char)table->separator);
	csv_set_blk_size(&parser, BLOCK_BYTES);
	while (r == 0 && at < table->end) {
		const size_t bytes = text_line_bytes(at, table->end);
		const size_t blanks = strspn(at, " \t");

		if (!reader.is_in_record) {
			reader.row.line = line;
			reader.row.is_comment = begins_comment(at, table->separator);
			reader.is_in_record = !strchr("\r\n", at[blanks]);
		}
		if (reader.is_in_record)
			r = parse_line(&parser, &reader, at, bytes);
		at += bytes;
		if (at[-1] == '\n' || !reader.is_in_record)
			line++;
	}
	if (r == 0 && csv_fini(&parser, on_cell, on_record_end, &reader) != 0)
		r = refuse_record(&reader, "a quote is not closed");
	arena_free(&reader.arena);
	if (r != 0)
		return r;
	return reader.result;
}

static size_t count_filled(const struct csv_row *row)
{
	size_t nr = 0;

	list_for_each (cell, &row->cells)
		if (**cell)
			nr++;
	return nr;
}

/* ---- The head -------------------------------------------------------------------------------- */

/* How well the text reads with one separator. */
struct probe {
	struct arena *arena;
	const struct csv_hints *hints;
	struct csv_table table;
	unsigned int rank; /* of the head; 0: there is none */
	bool is_past_head;
	size_t nr_rows;
	size_t nr_fitting; /* the rows below the head that have its width, if that is 2 or more */
};

static struct csv_row copy_row(struct arena *arena, const struct csv_row *row)
{
	struct csv_row copy = {.line = row->line, .is_comment = row->is_comment};

	list_for_each (cell, &row->cells)
		*list_push(arena, &copy.cells) = arena_strdup(arena, *cell);
	return copy;
}

/* Returns the row as names, without blanks around them, and without the mark of a comment. */
static struct csv_row as_header(struct arena *arena, const struct csv_row *row)
{
	struct csv_row header = copy_row(arena, row);

	for (size_t i = 0; i < header.cells.nr; i++) {
		const char *around = row->is_comment && i == 0 ? "# \t\"" : " \t";
		char *name = (char *)header.cells.items[i] + strspn(header.cells.items[i], around);

		for (size_t end = strlen(name); end && strchr(around, name[end - 1]);)
			name[--end] = '\0';
		header.cells.items[i] = name;
	}
	return header;
}

static bool has_value(const struct csv_hints *hints, const struct csv_row *row)
{
	list_for_each (cell, &row->cells)
		if (hints->is_value && hints->is_value(*cell))
			return true;
	return false;
}

static void try_as_head(struct probe *probe, const struct csv_row *row)
{
	const struct csv_hints *hints = probe->hints;
	_cleanup_arena_ struct arena arena = {};
	const struct csv_row header = as_header(&arena, row);
	unsigned int rank = 0;

	if (has_value(hints, row)) {
		probe->is_past_head = !row->is_comment || !hints->rank_header;
		if (!hints->rank_header) {
			probe->table.head = copy_row(probe->arena, row);
			probe->rank = 1;
		}
		return;
	}
	if (hints->rank_header)
		rank = 2 * hints->rank_header(&header, hints->data);
	if (rank && !row->is_comment)
		rank++;
	/* A title may also have a column's name, but has fewer cells than the header. */
	if (rank && rank == probe->rank && count_filled(&probe->table.head) == 1 &&
	    count_filled(row) > 1 && probe->nr_fitting == 0)
		probe->rank = 0;
	if (rank <= probe->rank)
		return;
	probe->table.head = copy_row(probe->arena, &header);
	probe->rank = rank;
	probe->nr_fitting = 0;
}

static int probe_record(const struct csv_row *row, void *data)
{
	struct probe *probe = data;
	const struct csv_row *head = &probe->table.head;

	if (!probe->is_past_head)
		try_as_head(probe, row);
	if (row->line > head->line && row->cells.nr == head->cells.nr && count_filled(row) > 0 &&
	    row->cells.nr > 1)
		probe->nr_fitting++;
	return ++probe->nr_rows == PROBE_ROWS;
}

static bool reads_better(const struct probe *a, const struct probe *b)
{
	if (a->rank != b->rank)
		return a->rank > b->rank;
	if (a->nr_fitting != b->nr_fitting)
		return a->nr_fitting > b->nr_fitting;
	return a->table.head.cells.nr > b->table.head.cells.nr;
}

/* Returns the separator of Excel's first line `sep=;`, or NUL. */
static char stated_separator(const char *text)
{
	const char *word = text + strspn(text, "\"");

	if (strncasecmp(word, "sep=", strlen("sep=")) != 0 ||
	    strchr("\r\n\"", word[strlen("sep=")]))
		return '\0';
	return word[strlen("sep=")];
}

bool csv_find_table(struct arena *arena, const char *file, const char *text, size_t bytes,
		    const struct csv_hints *hints, struct csv_table *table)
{
	const char *start = text + text_mark_bytes(text), *end = text + bytes;
	const char stated[] = {stated_separator(start), '\0'};
	struct probe best = {};

	if (*stated)
		start += strcspn(start, "\r\n");
	for (const char *separator = *stated ? stated : SEPARATORS; *separator; separator++) {
		struct probe probe = {.arena = arena, .hints = hints};

		probe.table = (struct csv_table){.file = file,
						 .hints = hints,
						 .text = start,
						 .end = start + MIN(end - start, PROBE_BYTES),
						 .separator = *separator,
						 .has_header = hints->rank_header != NULL};
		each_record(&probe.table, probe_record, &probe);
		if (reads_better(&probe, &best))
			best = probe;
	}
	failure_forget();
	*table = best.table;
	table->end = end;
	return best.rank > 0;
}

/* ---- Rows ------------------------------------------------------------------------------------ */

struct row_reader {
	const struct csv_table *table;
	csv_take *take;
	void *data;
};

static const char *separator_name(char separator)
{
	switch (separator) {
	case ',':
		return "commas";
	case ';':
		return "semicolons";
	case '\t':
		return "tabs";
	default:
		return "separators";
	}
}

/* Sorting a sheet may move its header down. The rows above it must not pass for a title. */
static int check_title(const struct csv_table *table, const struct csv_row *row)
{
	const struct csv_row *head = &table->head;

	if (!table->has_header && !row->is_comment && count_filled(row) > 1)
		return fail(-EINVAL, "%s:%u: the row has no value; name the columns of a header",
			    table->file, row->line);
	if (row->is_comment || row->line + 1 != head->line || count_filled(row) < 2 ||
	    row->cells.nr != head->cells.nr || count_filled(row) < count_filled(head))
		return 0;
	return fail(-EINVAL,
		    "%s:%u: a whole row stands above the header: move it down, or leave an empty "
		    "line below a title",
		    table->file, row->line);
}

/* Tells a comment from a row of another width whose first cell is like "#4711". */
static bool is_surely_comment(const struct csv_table *table, const struct csv_row *row)
{
	const char *first = row->cells.items[0];

	if (!row->is_comment || row->cells.nr == 1)
		return row->is_comment;
	if (table->hints->is_value)
		return !has_value(table->hints, row);
	return row->cells.nr < table->head.cells.nr && *first == '#' &&
	       !isalnum((unsigned char)first[1]);
}

static int take_record(const struct csv_row *row, void *data)
{
	const struct row_reader *reader = data;
	const struct csv_table *table = reader->table;
	const struct csv_row *head = &table->head;

	if (row->line < head->line)
		return check_title(table, row);
	if ((row->line == head->line && table->has_header) || count_filled(row) == 0)
		return 0;
	if (row->cells.nr == head->cells.nr)
		return reader->take(row, reader->data);
	if (is_surely_comment(table, row))
		return 0;
	return fail(-EINVAL, "%s:%u: the row has %zu cells between %s, but line %u has %zu",
		    table->file, row->line, row->cells.nr, separator_name(table->separator),
		    head->line, head->cells.nr);
}

int csv_read_rows(const struct csv_table *table, csv_take *take, void *data)
{
	struct row_reader reader = {table, take, data};
	const int r = text_check_utf8(table->file, table->text, (size_t)(table->end - table->text));

	if (r < 0)
		return r;
	return each_record(table, take_record, &reader);
}

static int fold_name(char character)
{
	return character == ' ' ? '_' : tolower((unsigned char)character);
}

bool csv_same_name(const char *a, const char *b)
{
	for (; *a && fold_name(*a) == fold_name(*b); a++)
		b++;
	return *a == *b;
}
