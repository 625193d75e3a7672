// SPDX-License-Identifier: GPL-2.0
/* Saves random tables in the ways of Excel, PowerShell and NetBox. Each must give what it was made
 * from, as an address list and as an inventory. Argument: [SEED]. */
#include <ctype.h>

#include "common/base/addr.h"
#include "common/base/log.h"
#include "common/encoding/list_file.h"
#include "common/encoding/table_file.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/check.h"

#define text(...)    arena_printf(&arena, __VA_ARGS__)
#define one_of(list) list[below(ARRAY_SIZE(list))]
#define MAX_ROWS     6

enum column { NAME, IP, NETMASK, NOTE, TICKET, COUNTRY, COLUMNS };

static const char *const column_names[] = {"name", "ip", "netmask", "note", "ticket", "country"};
static struct arena arena;

struct sheet {
	const char *cells[MAX_ROWS][COLUMNS];
	const char *prefixes[MAX_ROWS]; /* NULL: the row has no address */
	size_t nr_rows;
	enum column order[COLUMNS];
	size_t nr_columns;
};

struct style {
	char separator;
	const char *line_end;
	bool quotes_all, has_spaces;
	int faulty_row; /* it gets a further cell; -1: none */
};

static bool has_column(const struct sheet *sheet, enum column column)
{
	for (size_t i = 0; i < sheet->nr_columns; i++)
		if (sheet->order[i] == column)
			return true;
	return false;
}

static void fill_row(struct sheet *sheet, size_t row)
{
	static const char *const notes[] = {"",
					    "scans; spam",
					    "scans, spam",
					    "a\tb",
					    "1,5",
					    "3.5\" disk",
					    "a|b",
					    "no ip yet",
					    "Büro",
					    "# 7",
					    "; x",
					    "\"so\"",
					    "replaces\n192.0.2.77",
					    "two\r\n\r\nlines,\"\n"};
	static const char *const tickets[] = {"#4711", "# 4711", "T-2", ""};
	const bool is_network = has_column(sheet, NETMASK) && one_in(2);
	const char **cells = sheet->cells[row];

	cells[NAME] = text("%svm%zu", one_in(5) ? "#" : "", row);
	cells[NOTE] = one_of(notes);
	cells[TICKET] = one_of(tickets);
	cells[COUNTRY] = one_in(2) ? "ZZ" : "AA";
	cells[IP] = cells[NETMASK] = "";
	if (row + 1 < sheet->nr_rows && one_in(5))
		return;
	cells[IP] = one_in(4) ? text("2001:db8::%zu", row + 1) : text("198.51.%zu.0", row);
	sheet->prefixes[row] = cells[IP];
	if (is_network && !strchr(cells[IP], ':')) {
		cells[NETMASK] = one_in(2) ? "255.255.255.0" : "24";
		sheet->prefixes[row] = text("%s/24", cells[IP]);
	}
}

static struct sheet random_sheet(void)
{
	struct sheet sheet = {.nr_rows = 1 + below(MAX_ROWS)};

	for (enum column column = 0; column < COLUMNS; column++) {
		const size_t place = below((uint32_t)sheet.nr_columns + 1);

		if (column > IP && one_in(2))
			continue;
		sheet.order[sheet.nr_columns++] = sheet.order[place];
		sheet.order[place] = column;
	}
	for (size_t row = 0; row < sheet.nr_rows; row++)
		fill_row(&sheet, row);
	return sheet;
}

static void write_cell(FILE *out, const struct style *style, const char *cell)
{
	if (!style->quotes_all && *cell != '"' && !strpbrk(cell, "\r\n") &&
	    !strchr(cell, style->separator)) {
		fputs(cell, out);
		return;
	}
	fputc('"', out);
	for (; *cell; cell++)
		fprintf(out, "%s%c", *cell == '"' ? "\"" : "", *cell);
	fputc('"', out);
}

static void write_row(FILE *out, const struct style *style, const struct sheet *sheet,
		      const char *const cells[COLUMNS])
{
	for (size_t i = 0; i < sheet->nr_columns; i++) {
		if (i > 0)
			fprintf(out, "%c%s", style->separator, style->has_spaces ? " " : "");
		write_cell(out, style, string_or(cells[sheet->order[i]], ""));
	}
}

static void maybe_write_empty_row(FILE *out, const struct style *style, const struct sheet *sheet)
{
	if (!one_in(4))
		return;
	if (one_in(2))
		write_row(out, style, sheet, (const char *[COLUMNS]){});
	fputs(style->line_end, out);
}

static void write_head(FILE *out, const struct style *style, const struct sheet *sheet)
{
	static const char *const titles[] = {"Our VMs", "IP blocklist",
					     "As of 02.01.2026; by Ops, IT"};
	const char *cells[COLUMNS] = {};

	if (one_in(4))
		fputs("\xef\xbb\xbf", out);
	if (one_in(4))
		fprintf(out, "sep=%c%s", style->separator, style->line_end);
	if (one_in(4))
		fprintf(out, "#TYPE Selected.VMware.VimAutomation.Impl%s", style->line_end);
	if (one_in(3)) {
		cells[sheet->order[0]] = one_of(titles);
		if (one_in(2))
			write_row(out, style, sheet, cells);
		else
			write_cell(out, style, cells[sheet->order[0]]);
		fputs(style->line_end, out);
	}
	maybe_write_empty_row(out, style, sheet);
	for (enum column column = 0; column < COLUMNS; column++) {
		char *name = text("%s", column_names[column]);

		for (size_t i = below(3) * below(8); i--;)
			if (i < strlen(name))
				name[i] = (char)toupper(name[i]);
		cells[column] = name;
	}
	write_row(out, style, sheet, cells);
}

static const char *saved(const struct sheet *sheet, int faulty_row)
{
	static const char *const line_ends[] = {"\n", "\r\n", "\r"};
	const struct style style = {",;\t|"[below(4)], one_of(line_ends), one_in(4), one_in(6),
				    faulty_row};
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);

	write_head(out, &style, sheet);
	for (size_t row = 0; row < sheet->nr_rows; row++) {
		fputs(style.line_end, out);
		maybe_write_empty_row(out, &style, sheet);
		write_row(out, &style, sheet, sheet->cells[row]);
		if ((int)row == style.faulty_row)
			fprintf(out, "%cmore", style.separator);
	}
	if (one_in(2))
		fputs(style.line_end, out);
	return memory_stream_close(&stream, &arena);
}

/* Returns the list's prefixes, or the error. */
static const char *as_list(const char *file, const char *field, const char *where)
{
	_cleanup_prefixes_ struct prefix_list list = {};
	struct list_file reader = {"f", &list, 100, .where = where, .field = field};
	const char *all = "";

	if (list_file_read(&reader, text("%s", file), strlen(file)) < 0)
		return failure_text(-EINVAL);
	list_for_each (prefix, &list)
		all = text(
			"%s %s", all,
			prefix_format(&prefix->address, prefix->bits, (char[PREFIX_TEXT_LEN]){}));
	return all;
}

static void check_list(const struct sheet *sheet, const char *file)
{
	const bool filters = has_column(sheet, COUNTRY) && one_in(2);
	const char *wanted = "";

	for (size_t row = 0; row < sheet->nr_rows; row++)
		if (sheet->prefixes[row] && (!filters || streq(sheet->cells[row][COUNTRY], "ZZ")))
			wanted = text("%s %s", wanted, sheet->prefixes[row]);
	CHECK_TEXT(as_list(file, one_in(2) ? "ip" : NULL, filters ? "country=ZZ" : NULL), wanted);
}

static const char *cell_named(json_t *cells, const char *name)
{
	const char *key;
	json_t *cell;

	json_object_foreach (cells, key, cell)
		if (strcasecmp(key, name) == 0)
			return json_string_value(cell);
	return "(none)";
}

static void check_inventory(const struct sheet *sheet, const char *file)
{
	struct table_rows rows;

	if (!CHECK(table_file_read(&arena, "f", file, strlen(file), "name", &rows) == 0))
		printf("# %s\n", failure_text(-EINVAL));
	CHECK_EQ(rows.nr, sheet->nr_rows);
	for (size_t row = 0; row < MIN(rows.nr, sheet->nr_rows); row++)
		for (size_t i = 0; i < sheet->nr_columns; i++)
			CHECK_TEXT(cell_named(rows.items[row].cells, column_names[sheet->order[i]]),
				   sheet->cells[row][sheet->order[i]]);
}

static void check_clean_result(void)
{
	const struct sheet sheet = random_sheet();
	const char *file = saved(&sheet, -1);

	check_list(&sheet, file);
	check_inventory(&sheet, file);
	if (!check_state.ok)
		printf("# the file was:\n%s\n", file);
}

static void check_wider_row(void)
{
	const struct sheet sheet = random_sheet();
	const char *file = saved(&sheet, (int)sheet.nr_rows - 1);
	struct table_rows rows;

	CHECK(strstr(as_list(file, NULL, NULL), "cells between"));
	CHECK(table_file_read(&arena, "f", file, strlen(file), "name", &rows) < 0);
	if (!check_state.ok)
		printf("# the file was:\n%s\n", file);
}

static void repeat(void (*check)(void))
{
	for (int i = 0; i < 5000 && check_state.ok; i++) {
		check();
		arena_free(&arena);
	}
}

int main(int argc, char **argv)
{
	log_set_level(LOG_CRIT);
	random_state = argc > 1 ? strtoul(argv[1], NULL, 10) : 1;
	TEST("however a table is saved, it gives the same list and the same inventory")
	{
		repeat(check_clean_result);
	}
	TEST("a row of another width is refused")
	{
		repeat(check_wider_row);
	}
	return check_done();
}
