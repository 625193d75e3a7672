// SPDX-License-Identifier: GPL-2.0
/* Reads an address list that is a table: chooses its columns, and takes the entries of each row. */
#include <ctype.h>

#include "common/base/log.h"
#include "common/encoding/list_reader.h"

enum { MENTIONS_ADDRESSES = 1, NAMES_ADDRESSES };

struct list_table {
	struct list_file *file;
	struct arena arena;
	struct csv_table csv;
	struct list_fields fields;
	struct string_list keys; /* of the columns: a name of its own, or else its number */
	bool is_chosen[CSV_COLUMNS_MAX];
	bool has_widths; /* by its name, a column may be the rest of a range or network */
};

/* ---- The columns ----------------------------------------------------------------------------- */

static bool has_name(const struct string_list *names, const char *wanted)
{
	list_for_each (name, names)
		if (csv_same_name(*name, wanted))
			return true;
	return false;
}

static unsigned int rank_of_name(const char *name)
{
	if (!list_column_has_addresses(name))
		return 0;
	return list_column_is_understood(name) ? NAMES_ADDRESSES : MENTIONS_ADDRESSES;
}

/* Some publishers write the header as a comment. It counts if it has the column of --field. */
static unsigned int rank_header(const struct csv_row *row, const void *data)
{
	const struct list_table *table = data;
	unsigned int rank = 0;

	if (table->file->field)
		return has_name(&row->cells, table->file->field) ||
		       has_name(&row->cells, table->fields.items[0].name);
	if (row->is_comment)
		return 0;
	list_for_each (name, &row->cells) {
		if (list_text_has_address(*name))
			return 0;
		rank = MAX(rank, rank_of_name(*name));
	}
	/* A text list's comment may begin with a semicolon. */
	if (rank == MENTIONS_ADDRESSES && !*row->cells.items[0])
		return 0;
	return rank;
}

static bool is_list_value(const char *cell)
{
	return list_has_address_part(cell + strspn(cell, " ["));
}

static void name_columns(struct list_table *table)
{
	const struct string_list *names = &table->csv.head.cells;

	for (size_t i = 0; i < names->nr; i++) {
		const char *key = names->items[i];
		enum list_column_kind kind;

		if (!table->csv.has_header || !*key || string_list_has(&table->keys, key))
			key = arena_printf(&table->arena, "%zu", i + 1);
		*list_push(&table->arena, &table->keys) = key;
		kind = list_column_kind(key);
		if (list_column_is_network(key) ||
		    (kind != LIST_COLUMN_UNKNOWN && kind != LIST_COLUMN_UNRELATED))
			table->has_widths = true;
	}
}

/* Gives a name from an option the spelling of its column. */
static int spell_as_column(const struct list_table *table, char *name, size_t room)
{
	const char *found = NULL;

	if (string_list_has(&table->keys, name))
		return 0;
	list_for_each (key, &table->keys) {
		if (!csv_same_name(*key, name))
			continue;
		if (found)
			return list_refuse(table->file, name,
					   "may mean two columns: mind its case");
		found = *key;
	}
	if (!found)
		return list_refuse(table->file, name, "is not a column of this table");
	snprintf(name, room, "%s", found);
	return 0;
}

static int spell_options(struct list_table *table)
{
	struct list_file *file = table->file;

	for (struct list_field *field = table->fields.items;
	     field < table->fields.items + table->fields.nr; field++) {
		const bool has_other =
			field->form == LIST_FIELD_RANGE || field->form == LIST_FIELD_NETWORK;

		if (spell_as_column(table, field->name, sizeof(field->name)) < 0 ||
		    (has_other && spell_as_column(table, field->other, sizeof(field->other)) < 0))
			return -EINVAL;
	}
	for (unsigned int i = 0; i < file->nr_conditions; i++)
		if (spell_as_column(table, file->conditions[i].field,
				    sizeof(file->conditions[i].field)) < 0)
			return -EINVAL;
	return 0;
}

static void add_field(struct list_fields *fields, const char *name)
{
	if (fields->nr < LIST_FIELDS_MAX && !list_fields_find(fields, name))
		snprintf(fields->items[fields->nr++].name, LIST_NAME_BYTES, "%s", name);
}

/* Beside another column for addresses, one like "cidr" has their length. */
static bool is_likelier(const char *name, const char *other)
{
	if (!rank_of_name(name) || !other)
		return rank_of_name(name) > 0;
	return list_column_kind(other) == LIST_COLUMN_LENGTH ||
	       rank_of_name(name) > rank_of_name(other);
}

/* Takes the column whose name says that it has addresses, and those of an IP version. */
static void guess_fields(struct list_table *table)
{
	const char *likely = NULL;

	list_for_each (key, &table->keys)
		if (is_likelier(*key, likely))
			likely = *key;
	add_field(&table->fields, likely);
	list_for_each (key, &table->keys)
		if (rank_of_name(*key) == NAMES_ADDRESSES && strpbrk(*key, "46"))
			add_field(&table->fields, *key);
}

static int choose_columns(struct list_table *table)
{
	struct list_file *file = table->file;

	file->line = table->csv.head.line;
	name_columns(table);
	if (!file->field) {
		guess_fields(table);
	} else if (has_name(&table->keys, file->field)) {
		table->fields = (struct list_fields){};
		add_field(&table->fields, file->field); /* its name may have a comma or a slash */
	}
	if (spell_options(table) < 0)
		return -EINVAL;
	for (size_t i = 0; i < table->keys.nr; i++)
		table->is_chosen[i] = list_fields_find(&table->fields, table->keys.items[i]);
	return 0;
}

/* ---- The rows -------------------------------------------------------------------------------- */

static json_t *row_as_object(const struct list_table *table, const struct csv_row *row)
{
	json_t *object = must_have(json_object());

	for (size_t i = 0; i < row->cells.nr; i++) {
		const char *cell = row->cells.items[i] + strspn(row->cells.items[i], " \t\r\n");
		size_t bytes = strlen(cell);

		while (bytes && isspace((unsigned char)cell[bytes - 1]))
			bytes--;
		if (json_object_set_new_nocheck(object, table->keys.items[i],
						json_stringn_nocheck(cell, bytes)) < 0)
			out_of_memory();
	}
	return object;
}

/* Without --field, only the chosen columns may have addresses. */
static int check_other_cells(struct list_table *table, json_t *row)
{
	const char *name;
	json_t *cell;

	json_object_foreach (row, name, cell)
		if (!list_fields_find(&table->fields, name) &&
		    list_resembles_address(string_or(json_string_value(cell), "")))
			return list_refuse(
				table->file, name,
				"is a further column with addresses: choose with --field");
	return 0;
}

static int take_joined_row(struct list_table *table, const struct csv_row *cells)
{
	_cleanup_json_ json_t *row = row_as_object(table, cells);
	struct list_file *file = table->file;
	struct list_fault fault;

	if (!list_filter_accepts(file, list_conditions_met(file, row)))
		return 0;
	if (!list_row_join(row, &table->fields, &fault))
		return list_refuse(file, fault.value, fault.phrase);
	if (!file->field && check_other_cells(table, row) < 0)
		return -EINVAL;
	for (size_t i = 0; i < table->fields.nr; i++)
		if (list_take_cell(file, json_text_or(row, table->fields.items[i].name, "")) < 0)
			return -EINVAL;
	return 0;
}

/* Whether the cell surely has nothing to do with the entry. Blanks are for the longer way. */
static bool is_mere_remark(const char *cell, const char *entry)
{
	if (isspace((unsigned char)*cell) || list_resembles_address(cell))
		return false;
	if (!*cell || cell[strspn(cell, "/0123456789 \t\r\n")])
		return true;
	return !strpbrk(cell, "/ \t\r\n") && !strpbrk(entry, " \t\r\n") &&
	       !list_may_be_length(entry, cell);
}

/* Returns the row's only chosen cell if no other can widen it, as in most rows of a long list. */
static const char *lone_entry(const struct list_table *table, const struct csv_row *row)
{
	const char *entry = NULL;

	if (table->has_widths || table->file->where || table->fields.nr > 1 ||
	    table->fields.items[0].form != LIST_FIELD_PLAIN)
		return NULL;
	for (size_t i = 0; i < row->cells.nr; i++)
		if (table->is_chosen[i])
			entry = row->cells.items[i];
	for (size_t i = 0; entry && i < row->cells.nr; i++)
		if (!table->is_chosen[i] && !is_mere_remark(row->cells.items[i], entry))
			return NULL;
	return entry;
}

/* A row that begins with '#' is a comment only if that leaves it without an entry. */
static bool is_commented_out(const struct list_table *table, const struct csv_row *row)
{
	if (!row->is_comment)
		return false;
	for (size_t i = 0; i < row->cells.nr; i++) {
		if (table->is_chosen[i] && i == 0 && *row->cells.items[0])
			return true;
		if (table->is_chosen[i] && is_list_value(row->cells.items[i]))
			return false;
	}
	return true;
}

static int take_list_row(const struct csv_row *row, void *data)
{
	struct list_table *table = data;
	const char *entry = lone_entry(table, row);

	table->file->line = row->line;
	if (is_commented_out(table, row))
		return 0;
	if (entry)
		return list_take_cell(table->file, entry);
	return take_joined_row(table, row);
}

static int read_table(struct list_table *table, const char *text, size_t bytes,
		      unsigned int *first_line)
{
	struct list_file *file = table->file;
	struct csv_hints hints = {rank_header, is_list_value, table};
	const char *first_field = table->fields.items[0].name;
	bool is_found;

	if (file->field && !first_field[strspn(first_field, "0123456789")])
		hints.rank_header = NULL;
	is_found = csv_find_table(&table->arena, file->name, text, bytes, &hints, &table->csv);
	if (!file->field && !file->where && (!is_found || table->csv.head.cells.nr == 1)) {
		*first_line = is_found ? table->csv.head.line : 1;
		return 0;
	}
	if (!is_found && file->field)
		return fail(-EINVAL, "%s: no header has the column '%.100s', or no row an address",
			    file->name, first_field);
	if (!is_found)
		return fail(-EINVAL,
			    "%s: --where needs JSON, a header that names the column with the "
			    "addresses, or --field",
			    file->name);
	if (choose_columns(table) < 0)
		return -EINVAL;
	return csv_read_rows(&table->csv, take_list_row, table);
}

int list_table_read(struct list_file *file, const char *text, size_t bytes,
		    unsigned int *first_line)
{
	struct list_table table = {.file = file};
	int r = 0;

	*first_line = 0;
	if (file->field)
		r = list_fields_parse(file->field, &table.fields);
	if (r == 0)
		r = read_table(&table, text, bytes, first_line);
	arena_free(&table.arena);
	return r;
}
