// SPDX-License-Identifier: GPL-2.0
/* Prints aligned tables, in parts if they are long. */
#include <stdarg.h>

#include "table.h"

#define ROWS_AT_ONCE 2048
#define GAP	     2 /* spaces between columns */

struct cell {
	char *text;
	enum color color;
};

struct table {
	const struct column *columns;
	size_t nr_columns;
	size_t widths[MAX_COLUMNS];
	bool color;
	bool header_printed;
	bool lost; /* a cell was lost for lack of memory */
	size_t nr_cells;
	struct cell cells[]; /* space for ROWS_AT_ONCE rows */
};

static const char *const color_codes[] = {
	[COLOR_NONE] = "",	     [COLOR_RED] = "\033[31m", [COLOR_GREEN] = "\033[32m",
	[COLOR_YELLOW] = "\033[33m", [COLOR_BOLD] = "\033[1m",
};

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
	struct table *table = calloc(1, sizeof(*table) + nr * ROWS_AT_ONCE * sizeof(struct cell));

	if (!table)
		return NULL;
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

static void print_cell(const struct table *table, size_t column, const char *text, enum color color)
{
	const int padding = (int)(table->widths[column] - screen_width(text));
	const bool right = table->columns[column].right;

	if (right)
		print_spaces(padding);
	if (table->color && color != COLOR_NONE)
		printf("%s%s\033[0m", color_codes[color], text);
	else
		fputs(text, stdout);
	if (column + 1 == table->nr_columns)
		putchar('\n');
	else
		print_spaces((right ? 0 : padding) + GAP);
}

static void print_rows(struct table *table)
{
	if (!table->header_printed)
		for (size_t i = 0; i < table->nr_columns; i++)
			print_cell(table, i, table->columns[i].header, COLOR_BOLD);
	table->header_printed = true;
	for (size_t i = 0; i < table->nr_cells; i++) {
		struct cell *cell = &table->cells[i];

		print_cell(table, i % table->nr_columns, string_or(cell->text, ""), cell->color);
		free(cell->text);
	}
	table->nr_cells = 0;
}

void table_cell(struct table *table, enum color color, const char *format, ...)
{
	size_t column, width;
	va_list args;
	char *text;

	if (!table)
		return;
	column = table->nr_cells % table->nr_columns;
	va_start(args, format);
	/* Most cells are plain text, and a listing may have 100,000 of them. */
	if (strcmp(format, "%s") == 0)
		text = strdup(string_or(va_arg(args, const char *), "-"));
	else if (vasprintf(&text, format, args) < 0)
		text = NULL;
	va_end(args);
	table->lost |= !text;
	hide_controls(text);
	width = screen_width(string_or(text, ""));
	if (width > table->widths[column])
		table->widths[column] = width;
	table->cells[table->nr_cells++] = (struct cell){.text = text, .color = color};
	if (table->nr_cells == table->nr_columns * ROWS_AT_ONCE)
		print_rows(table);
}

enum exit_status finish_table(struct table *table)
{
	if (table)
		print_rows(table);
	if (!table || table->lost)
		return no_memory();
	return EXIT_DONE;
}

void table_free(struct table *table)
{
	for (size_t i = 0; table && i < table->nr_cells; i++)
		free(table->cells[i].text);
	free(table);
}
