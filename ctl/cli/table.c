// SPDX-License-Identifier: GPL-2.0
/* Prints tables, aligned or as CSV, and in parts if they are long. */
#include <stdarg.h>

#include "common/base/arena.h"
#include "ctl/cli/table.h"

#define ROWS_AT_ONCE 2048
#define GAP	     2 /* spaces between columns */

struct cell {
	const char *text;
	size_t width;
	enum color color;
};

struct table {
	const struct column *columns;
	size_t nr_columns;
	size_t widths[MAX_COLUMNS];
	bool color;
	bool header_printed;
	struct arena texts;
	size_t nr_cells;
	struct cell cells[]; /* space for ROWS_AT_ONCE rows */
};

static const char *const color_codes[] = {
	[COLOR_NONE] = "",	     [COLOR_RED] = "\033[31m", [COLOR_GREEN] = "\033[32m",
	[COLOR_YELLOW] = "\033[33m", [COLOR_BOLD] = "\033[1m",
};

static FILE *csv; /* the original standard output; NULL: tables are aligned text */

enum exit_status table_begin_csv(void)
{
	csv = fdopen(dup(STDOUT_FILENO), "w");
	if (!csv || dup2(STDERR_FILENO, STDOUT_FILENO) < 0)
		return command_error("cannot write the output: %s", strerror(errno));
	return EXIT_DONE;
}

bool table_is_csv(void)
{
	return csv;
}

/* Whether a spreadsheet would evaluate a cell with this text. */
static bool is_formula(const char *text)
{
	return strspn(text + strspn(text, " \""), "=+-@") > 0;
}

/* Quotes as in RFC 4180. An apostrophe disarms a formula, also after a semicolon, at which the
 * spreadsheets of many locales split a line. */
static void print_csv_cell(const char *text, bool ends_row)
{
	const char *quote = strpbrk(text, ",;\"") ? "\"" : "";

	if (streq(text, "-"))
		text = "";
	fputs(quote, csv);
	for (const char *at = text; *at; at++) {
		if ((at == text || at[-1] == ';') && is_formula(at))
			fputc('\'', csv);
		if (*at == '"')
			fputc('"', csv);
		fputc(*at, csv);
	}
	fprintf(csv, "%s%c", quote, ends_row ? '\n' : ',');
}

/* Counts UTF-8 characters. */
static size_t screen_width(const char *text)
{
	size_t width = 0;

	for (; *text; text++)
		if (((unsigned char)*text & 0xc0) != 0x80)
			width++;
	return width;
}

struct table *table_new(const struct column *columns, size_t nr, bool color)
{
	struct table *table =
		must_have(calloc(1, sizeof(*table) + nr * ROWS_AT_ONCE * sizeof(struct cell)));

	*table = (struct table){
		.columns = columns,
		.nr_columns = nr,
		.color = color,
		.header_printed = !columns[0].header,
	};
	for (size_t i = 0; i < nr; i++)
		table->widths[i] = screen_width(string_or(columns[i].header, ""));
	return table;
}

static void print_spaces(int nr)
{
	for (int i = 0; i < nr; i++)
		putchar_unlocked(' ');
}

static void print_cell(const struct table *table, size_t column, struct cell cell)
{
	const int padding = (int)(table->widths[column] - cell.width);
	const bool right = table->columns[column].right;

	if (csv) {
		print_csv_cell(cell.text, column + 1 == table->nr_columns);
		return;
	}
	if (right)
		print_spaces(padding);
	if (table->color && cell.color != COLOR_NONE)
		printf("%s%s\033[0m", color_codes[cell.color], cell.text);
	else
		fputs_unlocked(cell.text, stdout);
	if (column + 1 == table->nr_columns)
		putchar('\n');
	else
		print_spaces((right ? 0 : padding) + GAP);
}

static void print_rows(struct table *table)
{
	for (size_t i = 0; !table->header_printed && i < table->nr_columns; i++) {
		const char *header = table->columns[i].header;

		print_cell(table, i, (struct cell){header, screen_width(header), COLOR_BOLD});
	}
	table->header_printed = true;
	for (size_t i = 0; i < table->nr_cells; i++)
		print_cell(table, i % table->nr_columns, table->cells[i]);
	arena_free(&table->texts);
	table->nr_cells = 0;
}

void table_cell(struct table *table, enum color color, const char *format, ...)
{
	size_t column, width;
	va_list args;
	char *text;

	column = table->nr_cells % table->nr_columns;
	va_start(args, format);
	/* Most cells are plain text, and a listing may have 100,000 of them. */
	if (strcmp(format, "%s") == 0)
		text = arena_strdup(&table->texts, string_or(va_arg(args, const char *), "-"));
	else
		text = arena_vprintf(&table->texts, format, args);
	va_end(args);
	hide_controls(text);
	width = screen_width(text);
	if (width > table->widths[column])
		table->widths[column] = width;
	table->cells[table->nr_cells++] = (struct cell){text, width, color};
	if (table->nr_cells == table->nr_columns * ROWS_AT_ONCE)
		print_rows(table);
}

enum exit_status finish_table(struct table *table)
{
	print_rows(table);
	if (csv && (fflush(csv) != 0 || ferror(csv)))
		return command_error("cannot write the output: %s", strerror(errno));
	return EXIT_DONE;
}

void table_free(struct table *table)
{
	if (table)
		arena_free(&table->texts);
	free(table);
}
