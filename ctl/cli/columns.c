// SPDX-License-Identifier: GPL-2.0
/* Prints the elements of a result as the rows of a table. */
#include "ctl/cli/columns.h"
#include "common/base/decimal.h"
#include "ops/rpc/operation.h"

#define NAMES_WIDTH 255

/* Appends as much of `more` as fits. */
static void extend_end(char text[END_TEXT_LEN], const char *more)
{
	strncat(text, more, END_TEXT_LEN - 1 - strlen(text));
}

static const char *format_end(const char *address, int64_t port, const char *service,
			      char text[END_TEXT_LEN])
{
	const bool has_brackets = port && address && strchr(address, ':');
	char number[DECIMAL_TEXT_LEN];

	strcpy(text, has_brackets ? "[" : "");
	extend_end(text, string_or(address, "-"));
	if (!port)
		return text;
	decimal_write(number, (uint64_t)port);
	extend_end(text, has_brackets ? "]:" : ":");
	extend_end(text, string_or(service, number));
	return text;
}

const char *source_text(const struct flow_tuple *tuple, const struct flow_names *names,
			char text[END_TEXT_LEN])
{
	return format_end(string_or(names->src_name, tuple->src), tuple->sport.value, NULL, text);
}

const char *destination_text(const struct flow_tuple *tuple, const struct flow_names *names,
			     char text[END_TEXT_LEN])
{
	return format_end(string_or(names->dst_name, tuple->dst), tuple->dport.value,
			  names->service, text);
}

void tuple_cells(struct table *table, const struct flow_tuple *tuple,
		 const struct flow_names *names, const char *server_name)
{
	char text[END_TEXT_LEN];

	table_cell(table, COLOR_NONE, "%s", source_text(tuple, names, text));
	destination_text(tuple, names, text);
	if (server_name)
		table_cell(table, COLOR_NONE, "%s (%s)", text, server_name);
	else
		table_cell(table, COLOR_NONE, "%s", text);
}

struct table *host_table_new(const struct invocation *call, const struct column *columns, size_t nr,
			     bool hosts)
{
	if (hosts)
		return table_new(columns, nr, call->color);
	return table_new(columns + 1, nr - 1, call->color);
}

void text_cell(struct table *table, const char *text)
{
	if (!text || !text[0])
		text = "-";
	table_cell(table, COLOR_NONE, "%s", text);
}

void list_cell(struct table *table, const struct string_list *list)
{
	_cleanup_arena_ struct arena arena = {};

	text_cell(table, strings_joined(&arena, list, ", "));
}

void quantity_cell(struct table *table, uint64_t number)
{
	char text[QUANTITY_TEXT_LEN];

	text_cell(table, quantity_text(number, text));
}

void duration_cell(struct table *table, int64_t ms)
{
	char text[DURATION_TEXT_LEN];

	text_cell(table, duration_text(ms, text));
}

/* Prints a list of names, with commas between them. */
static void names_cell(struct table *table, const json_t *value)
{
	_cleanup_arena_ struct arena arena = {};
	const char *text;
	struct string_list names;

	record_decode(string_list, value, &arena, &names);
	text = strings_joined(&arena, &names, ",");
	if (strlen(text) > NAMES_WIDTH && !table_is_csv())
		text = arena_printf(&arena, "%.*s...", NAMES_WIDTH, text);
	text_cell(table, text);
}

static void field_cell(struct table *table, const struct record_field *field, const json_t *row)
{
	const json_t *value = json_object_get(row, field_key(field));

	if (field->type == &type_string_list)
		names_cell(table, value);
	else if (json_is_integer(value))
		table_cell(table, COLOR_NONE, "%lld", json_integer_value(value));
	else if (field->bold)
		table_cell(table, COLOR_BOLD, "%s", string_or(json_string_value(value), "-"));
	else
		text_cell(table, json_string_value(value));
}

struct shown_fields {
	const struct record_field *fields[MAX_COLUMNS];
	struct column columns[MAX_COLUMNS];
	size_t nr;
};

static void add_columns(const struct value_type *record, bool with_host, struct shown_fields *shown)
{
	for_each_field (field, record) {
		const bool is_shown = field->column && (with_host || !streq(field->column, "HOST"));

		if (field->embedded) {
			add_columns(field->type, with_host, shown);
		} else if (is_shown && shown->nr < MAX_COLUMNS) {
			const bool is_number = type_json_types(field->type) & IS_INTEGER;

			shown->columns[shown->nr] = (struct column){field->column, is_number};
			shown->fields[shown->nr++] = field;
		}
	}
}

enum exit_status print_columns(const struct invocation *call, const json_t *result)
{
	const struct operation *operation = operation_find(call->command->operation);
	const bool with_host = json_text(json_array_get(result, 0), "host");
	struct shown_fields shown = {};
	_cleanup_table_ struct table *table = NULL;

	add_columns(operation->signature().result->element, with_host, &shown);
	table = table_new(shown.columns, shown.nr, call->color);
	for (size_t row = 0; row < json_array_size(result); row++)
		for (size_t i = 0; i < shown.nr; i++)
			field_cell(table, shown.fields[i], json_array_get(result, row));
	return finish_table(table);
}
