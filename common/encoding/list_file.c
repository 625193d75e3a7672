// SPDX-License-Identifier: GPL-2.0
/* Gives an address list to the reader of its format: JSON, a table, or text. */
#include "common/base/text_file.h"
#include "common/encoding/list_reader.h"

/* Reads the text from this line on. Classic Mac OS ends its lines with a carriage return. */
static int read_list_lines(struct list_file *file, char *text, const char *end,
			   unsigned int first_line)
{
	const char line_end = strchr(text, '\n') ? '\n' : '\r';

	for (file->line = 0; file->line + 1 < first_line; file->line++)
		text += text_line_bytes(text, end);
	while (text < end) {
		const size_t bytes = (size_t)(strchrnul(text, line_end) - text);

		text[bytes] = '\0';
		if (list_file_read_line(file, text, bytes) < 0)
			return -EINVAL;
		text += bytes + 1;
	}
	return 0;
}

static int read_list(struct list_file *file, char *text, size_t bytes)
{
	const char *start = text + text_mark_bytes(text);
	const char first = start[strspn(start, " \t\r\n")];
	unsigned int first_line;

	if (list_filter_parse(file) < 0 || text_check_plain(file->name, text, bytes) < 0)
		return -EINVAL;
	if (first == '{' || first == '[')
		return list_json_read(file, start, text + bytes);
	if (list_table_read(file, text, bytes, &first_line) < 0)
		return -EINVAL;
	if (first_line == 0)
		return 0;
	return read_list_lines(file, text, text + bytes, first_line);
}

int list_file_read(struct list_file *file, char *text, size_t bytes)
{
	const size_t before = file->list->nr;
	const int r = read_list(file, text, bytes);

	if (r < 0)
		file->list->nr = before;
	return r;
}
