// SPDX-License-Identifier: GPL-2.0
/* Reads lists of addresses. Whatever might be an address, or might change the meaning of one, is
 * either used or refused, since a blocklist that is read in part fails open. */
#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/addr.h"
#include "common/base/arena.h"
#include "common/base/json.h"
#include "common/encoding/list_columns.h"
#include "common/encoding/list_file.h"
#include "common/base/log.h"
#include "common/base/util.h"
#include "common/base/word_list.h"

#define DIGITS		"0123456789"
#define SEPARATORS	" \t,\""
#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define WORD_BYTES	128 /* longer than any range */
/* The limit for one JSON value, which takes many times its length in memory. */
#define JSON_MAX_MIB 16U

static int refuse_text(const struct list_file *file, const char *text, const char *fault)
{
	char shown[WORD_BYTES] = "";

	for (size_t i = 0; text[i] && i + 1 < sizeof(shown); i++)
		shown[i] = text[i] >= ' ' && text[i] <= '~' ? text[i] : '?';
	return fail(-EINVAL, "%s:%u: '%s' %s", file->name, file->line, shown, fault);
}

/* Whether the text is an IPv4-mapped IPv6 address, with or without a prefix length. */
static bool is_mapped(const char *text)
{
	struct in6_addr address;
	char host[WORD_BYTES];

	snprintf(host, sizeof(host), "%.*s", (int)strcspn(text, "/"), text);
	return inet_pton(AF_INET6, host, &address) == 1 && IN6_IS_ADDR_V4MAPPED(&address);
}

/* Adds an address, a prefix or a range. Returns NULL, or a phrase that says why it cannot. */
static const char *push_entry(struct list_file *file, const char *text)
{
	const char *fault = NULL;

	if (prefix_list_push_text(file->list, text, &fault) == -ENOMEM)
		out_of_memory();
	if (file->list->nr > file->max)
		return "makes the list too long";
	if (!fault || !is_mapped(text))
		return fault;
	/* Lists of bogons have this prefix. The datapath drops such packets anyway. */
	if (streq(strchr(text, '/'), "/96"))
		return NULL;
	return "is an IPv4-mapped address, which cannot be listed: write it as IPv4";
}

static bool is_number(const char *text)
{
	return *text && !text[strspn(text, DIGITS)];
}

static size_t count_character(const char *text, size_t bytes, char wanted)
{
	size_t nr = 0;

	for (size_t i = 0; i < bytes; i++)
		if (text[i] == wanted)
			nr++;
	return nr;
}

/* Like push_entry(), for the value of a named field. It may be IPV4:PORT or [IPV6]:PORT. */
static const char *push_field_value(struct list_file *file, const char *text)
{
	char host[WORD_BYTES];
	int end = 0;

	if (*text == '[')
		sscanf(text, "[%64[^]]]:%*5[0-9]%n", host, &end);
	else
		sscanf(text, "%15[0-9.]:%*5[0-9]%n", host, &end);
	if (end && !text[end])
		return push_entry(file, host);
	return push_entry(file, text);
}

/* ---- The filter ------------------------------------------------------------------------------ */

static int parse_filter(struct list_file *file)
{
	for (const char *rest = file->where; rest && *rest; file->nr_conditions++) {
		struct list_condition *next = &file->conditions[file->nr_conditions];
		int end = 0;

		if (file->nr_conditions < ARRAY_SIZE(file->conditions))
			sscanf(rest, " %63[^=,]=%255[^,]%n", next->field, next->pattern, &end);
		if (!end || (rest[end] && rest[end] != ','))
			return fail(-EINVAL, "--where takes 1 to 8 conditions FIELD=PATTERN");
		rest += end + strspn(rest + end, ",");
	}
	return 0;
}

/* Whether the value, or an element of it, matches one of the pattern's alternatives. */
static bool condition_accepts(struct list_condition condition, const json_t *json)
{
	const char *value = json_string_value(json);
	char scalar[WORD_BYTES] = "";

	for (size_t i = 0; i < json_array_size(json); i++)
		if (condition_accepts(condition, json_array_get(json, i)))
			return true;
	if (json_is_number(json) || json_is_boolean(json)) {
		json_dumpb(json, scalar, sizeof(scalar) - 1,
			   JSON_ENCODE_ANY | JSON_REAL_PRECISION(15));
		value = scalar;
	}
	for (char *rest = condition.pattern; value && rest;)
		if (fnmatch(strsep(&rest, "|"), value, FNM_CASEFOLD) == 0)
			return true;
	return false;
}

/* Returns a bit for each condition that a member of this object meets. */
static unsigned int conditions_met(const struct list_file *file, const json_t *object)
{
	unsigned int met = 0;

	for (unsigned int n = 0; n < file->nr_conditions; n++)
		if (condition_accepts(file->conditions[n],
				      json_object_get(object, file->conditions[n].field)))
			met |= 1U << n;
	return met;
}

static bool are_all_conditions(const struct list_file *file, unsigned int met)
{
	return met == (1U << file->nr_conditions) - 1;
}

/* ---- Text and CSV ---------------------------------------------------------------------------- */

/* The current word of a line. It is empty at the line's end. */
struct list_word {
	char text[WORD_BYTES];
	bool begins_column; /* it follows a comma or a tab */
	const char *rest;
};

static void next_list_word(struct list_word *word)
{
	const size_t gap = strspn(word->rest, SEPARATORS);
	const size_t bytes = strcspn(word->rest + gap, SEPARATORS);
	const size_t kept = MIN(bytes, sizeof(word->text) - 1);

	word->begins_column = memchr(word->rest, ',', gap) || memchr(word->rest, '\t', gap);
	memcpy(word->text, word->rest + gap, kept);
	word->text[kept] = '\0';
	/* What is left of a longer word must not pass for an address or a number. */
	if (kept < bytes)
		word->text[kept - 1] = '?';
	word->rest += gap + bytes;
}

/* Returns whether the line that begins with this word is a header row. */
static bool take_header(struct list_file *file, struct list_word word)
{
	const bool begins_with_addresses = list_column_has_addresses(word.text);
	const bool begins_with_first = list_column_kind(word.text) == LIST_COLUMN_FIRST;
	bool has_addresses = begins_with_addresses, has_widths = false;

	if (strpbrk(word.text, ".:") || strpbrk(word.rest, ".:"))
		return false;
	next_list_word(&word);
	if (begins_with_first && list_column_kind(word.text) == LIST_COLUMN_LAST) {
		file->has_range_columns = true;
		return true;
	}
	for (; *word.text; next_list_word(&word)) {
		const enum list_column_kind kind = list_column_kind(word.text);

		if (list_column_has_addresses(word.text))
			has_addresses = true;
		if (kind == LIST_COLUMN_LAST || kind == LIST_COLUMN_LENGTH ||
		    kind == LIST_COLUMN_SIZE)
			has_widths = true;
	}
	file->needs_column_names =
		has_addresses && (!begins_with_addresses || begins_with_first || has_widths);
	return has_addresses;
}

/* Whether a word of a description holds an address, a truncated one, or a prefix length. */
static bool has_address_part(const char *word)
{
	int end = 0;

	sscanf(word, "%*3[0-9].%*3[0-9].%*3[0-9]%n", &end);
	if ((end && !word[end]) || (*word == '/' && is_number(word + 1)))
		return true;
	for (const char *at = word; *at; at++)
		if ((at == word || strchr("!-([<'|=", at[-1])) && list_resembles_address(at))
			return true;
	return false;
}

/* Checks that the words from here on only describe the line's addresses. Unless they are in further
 * columns, they must be numbers. */
static int check_description(struct list_file *file, struct list_word *word, bool in_columns)
{
	for (; *word->text; next_list_word(word)) {
		in_columns |= word->begins_column;
		if (has_address_part(word->text))
			return refuse_text(file, word->text, "is apart from the line's addresses");
		if (!in_columns && !is_number(word->text))
			return refuse_text(file, word->text,
					   "is not an address or prefix; a comment begins with #");
	}
	return 0;
}

/* Whether the word is a netmask or a wildcard mask rather than the address of a host. */
static bool resembles_mask(const char *word)
{
	return (strncmp(word, "255.", 4) == 0 || strncmp(word, "0.", 2) == 0) &&
	       !strpbrk(word, "/-");
}

/* Reads an address, a prefix, FIRST - LAST or ADDRESS NETMASK, and moves past it. */
static int take_entry(struct list_file *file, struct list_word *word)
{
	char entry[2 * WORD_BYTES + 1];
	char *end = stpcpy(entry, word->text);
	const char *fault;

	next_list_word(word);
	if (streq(word->text, "-")) {
		*end++ = '-';
		next_list_word(word);
	}
	if (end[-1] == '-' || (*word->text == '-' && !word->begins_column)) {
		memcpy(end, word->text, strlen(word->text) + 1);
		next_list_word(word);
	} else if (resembles_mask(word->text)) {
		if (!list_netmask_length(word->text) || strchr(entry, ':'))
			return refuse_text(file, word->text, "is not a netmask of this address");
		snprintf(end, WORD_BYTES, "/%d", list_netmask_length(word->text));
		next_list_word(word);
	} else if (is_number(word->text) && list_may_be_length(entry, word->text)) {
		return refuse_text(file, word->text,
				   "may be a count or a prefix length: write ADDRESS/LENGTH, or "
				   "put # before a count");
	} else if (*word->text && word_listed("0.0.0.0 127.0.0.1", entry)) {
		return refuse_text(file, entry, "begins a line of a hosts file, which lists names");
	}
	fault = push_entry(file, entry);
	if (fault)
		return refuse_text(file, entry, fault);
	return 0;
}

/* Whether the line begins with exactly two single addresses of one family. */
static bool begins_with_pair(struct list_word word)
{
	struct dfw_addr first, last;

	if (!*word.rest || addr_parse(word.text, &first) < 0)
		return false;
	next_list_word(&word);
	if (addr_parse(word.text, &last) < 0 || resembles_mask(word.text))
		return false;
	next_list_word(&word);
	return addr_is_v4(&first) == addr_is_v4(&last) && !list_resembles_address(word.text);
}

/* Reads two columns as a range. The header must say that they are one, or else the third column
 * must be the range's prefix length. */
static int take_range_columns(struct list_file *file, struct list_word *word)
{
	const struct list_word first = *word;
	const size_t before = file->list->nr;
	char range[2 * WORD_BYTES], prefix[2 * WORD_BYTES];
	struct dfw_addr address;
	const char *fault;
	bool has_length;
	uint32_t bits;

	next_list_word(word);
	snprintf(range, sizeof(range), "%s-%s", first.text, word->text);
	next_list_word(word);
	snprintf(prefix, sizeof(prefix), "%s/%s", first.text, word->text);
	fault = push_entry(file, range);
	has_length = file->list->nr == before + 1 && prefix_parse(prefix, &address, &bits) == 0 &&
		     bits == file->list->items[before].bits;
	if (!file->has_range_columns && !has_length)
		return refuse_text(file, first.text,
				   "and the next address may be a range or two hosts: write "
				   "FIRST-LAST, or one on each line");
	if (fault)
		return refuse_text(file, range, fault);
	return check_description(file, word, true);
}

/* Checks that none of the columns from here on may be the prefix length of the latest entry, which
 * begins with `address`. */
static int check_no_length(struct list_file *file, const char *address, struct list_word word)
{
	const struct prefix_list *list = file->list;

	if (!list->nr || list->items[list->nr - 1].bits != DFW_ADDR_BITS)
		return 0;
	for (; *word.text; next_list_word(&word))
		if (word.begins_column && list_may_be_length(address, word.text))
			return refuse_text(file, word.text,
					   "may be a count or a prefix length: say which, by "
					   "--field NAME/host or NAME/LENGTH");
	return 0;
}

static int take_words(struct list_file *file, const char *line)
{
	const bool may_be_header = !file->past_header;
	struct list_word word = {.rest = line}, address;

	next_list_word(&word);
	if (!*word.text)
		return 0;
	file->past_header = true;
	if (may_be_header && take_header(file, word))
		return 0;
	if (file->has_range_columns || begins_with_pair(word))
		return take_range_columns(file, &word);
	do {
		address = word;
		if (take_entry(file, &word) < 0)
			return -EINVAL;
	} while (*word.text && list_resembles_address(word.text));
	if (check_no_length(file, address.text, word) < 0)
		return -EINVAL;
	return check_description(file, &word, false);
}

/* Whether the text after a semicolon may be the prefix length of the line's first address. */
static bool hides_length(const char *line, const char *semicolon)
{
	struct list_word address = {.rest = line}, number = {.rest = semicolon + 1};

	next_list_word(&address);
	next_list_word(&number);
	address.text[strcspn(address.text, ";")] = '\0';
	number.text[strcspn(number.text, "#;")] = '\0';
	return list_may_be_length(address.text, number.text + strspn(number.text, "/"));
}

static size_t mark_bytes(const char *text)
{
	if (strncmp(text, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0)
		return strlen(BYTE_ORDER_MARK);
	return 0;
}

/* Counts and checks a line, and removes its carriage returns. */
static int begin_list_line(struct list_file *file, char *line, size_t bytes)
{
	file->line++;
	if (bytes > LIST_LINE_MAX_BYTES)
		return fail(-EINVAL, "%s:%u: the line is longer than %u bytes", file->name,
			    file->line, LIST_LINE_MAX_BYTES);
	while (bytes && line[bytes - 1] == '\r')
		line[--bytes] = '\0';
	for (size_t i = 0; i < bytes; i++)
		if ((unsigned char)line[i] < ' ' && line[i] != '\t')
			return fail(-EINVAL, "%s:%u: the line has the control character 0x%02x",
				    file->name, file->line, line[i]);
	return 0;
}

int list_file_read_line(struct list_file *file, char *line, size_t bytes)
{
	const size_t before = file->list->nr;
	char *comment;
	int r = begin_list_line(file, line, bytes);

	if (r < 0)
		return r;
	/* Most lines of a long list need no splitting into words. */
	if (file->past_header && !file->has_range_columns && !push_entry(file, line))
		return 0;
	line += mark_bytes(line);
	comment = line + strcspn(line, "#;");
	if (*comment == ';' && comment > line && !isblank((unsigned char)comment[-1])) {
		if (list_resembles_address(comment + 1 + strspn(comment + 1, SEPARATORS)))
			return refuse_text(file, comment,
					   "would be a comment: put an address on each line");
		if (hides_length(line, comment))
			return refuse_text(file, comment,
					   "may be a comment or a prefix length: write "
					   "ADDRESS/LENGTH, or put # before a comment");
	}
	*comment = '\0';
	r = take_words(file, line);
	if (r < 0)
		file->list->nr = before;
	return r;
}

/* Returns the next cell of a row of CSV, without its quotes and the spaces around it. *rest becomes
 * NULL after the last cell. */
static const char *next_csv_cell(char **rest)
{
	char *cell = *rest + strspn(*rest, " "), *from = cell, *to = cell;
	bool quoted = false;

	for (; *from && (quoted || !strchr(",;\t", *from)); from++)
		if (*from == '"')
			quoted = !quoted;
		else
			*to++ = *from;
	*rest = *from ? from + 1 : NULL;
	while (to > cell && to[-1] == ' ')
		to--;
	*to = '\0';
	return cell;
}

/* A list that is read by the names or numbers of its columns. */
struct csv_list {
	struct list_file *file;
	json_t *header; /* the names of the columns */
	struct list_fields fields;
	bool has_columns; /* the header has been read, or there is none */
};

static bool header_has(const json_t *header, const char *name)
{
	for (size_t i = 0; i < json_array_size(header); i++)
		if (streq(json_string_value(json_array_get(header, i)), name))
			return true;
	return false;
}

static void choose_column(struct csv_list *csv, const char *name)
{
	csv->fields = (struct list_fields){.nr = 1};
	snprintf(csv->fields.items[0].name, LIST_NAME_BYTES, "%s", name);
	csv->has_columns = true;
}

/* Takes the line as the header if it names the wanted column, or else one for addresses. */
static void try_csv_header(struct csv_list *csv, char *line)
{
	const char *field = csv->file->field, *likely = NULL;

	json_array_clear(csv->header);
	while (line) {
		const char *name = next_csv_cell(&line);

		if (json_array_append_new(csv->header, json_string_nocheck(name)) < 0)
			out_of_memory();
		/* Beside another column for addresses, one like "cidr" has their length. */
		if (list_column_has_addresses(name) &&
		    (!likely || list_column_kind(likely) == LIST_COLUMN_LENGTH))
			likely = name;
	}
	if (!field && likely)
		choose_column(csv, likely);
	else if (field && header_has(csv->header, field))
		choose_column(csv, field); /* its name may have a comma or a slash */
	else if (field)
		csv->has_columns = header_has(csv->header, csv->fields.items[0].name);
}

/* Returns a row as an object. A column without a name of its own has its number as the key. */
static json_t *csv_row(char *line, const json_t *header)
{
	json_t *row = must_have(json_object());

	for (size_t i = 0; line; i++) {
		const char *name = json_string_value(json_array_get(header, i));
		char number[32];

		snprintf(number, sizeof(number), "%zu", i + 1);
		if (!name || json_object_get(row, name))
			name = number;
		if (json_object_set_new_nocheck(row, name,
						json_string_nocheck(next_csv_cell(&line))) < 0)
			out_of_memory();
	}
	return row;
}

/* Without --field, only one column may have addresses. */
static int check_other_cells(struct csv_list *csv, json_t *row)
{
	const char *name;
	json_t *cell;

	json_object_foreach (row, name, cell)
		if (!list_fields_find(&csv->fields, name) &&
		    list_resembles_address(string_or(json_string_value(cell), "")))
			return refuse_text(
				csv->file, name,
				"is a further column with addresses: choose with --field");
	return 0;
}

static int take_csv_row(struct csv_list *csv, json_t *row)
{
	struct list_file *file = csv->file;
	struct list_fault fault;

	for (size_t i = 0; i < csv->fields.nr; i++)
		if (!json_object_get(row, csv->fields.items[i].name))
			return refuse_text(file, csv->fields.items[i].name,
					   "is not a column of this row");
	if (!are_all_conditions(file, conditions_met(file, row)))
		return 0;
	if (!list_row_join(row, &csv->fields, &fault))
		return refuse_text(file, fault.value, fault.phrase);
	if (!file->field && check_other_cells(csv, row) < 0)
		return -EINVAL;
	for (size_t i = 0; i < csv->fields.nr; i++) {
		const char *value = string_or(json_text(row, csv->fields.items[i].name), "");
		const char *phrase = *value ? push_field_value(file, value) : NULL;

		if (phrase)
			return refuse_text(file, value, phrase);
	}
	return 0;
}

/* Some publishers write the header as a comment. It counts if it has the column of --field. */
static int read_csv_line(struct csv_list *csv, char *line, size_t bytes)
{
	struct list_file *file = csv->file;
	_cleanup_json_ json_t *row = NULL;
	bool is_comment;

	if (begin_list_line(file, line, bytes) < 0)
		return -EINVAL;
	line += mark_bytes(line);
	is_comment = *line == '#' || !line[strspn(line, " \t")];
	if (is_comment && (csv->has_columns || !file->field))
		return 0;
	if (csv->has_columns) {
		row = csv_row(line, csv->header);
		return take_csv_row(csv, row);
	}
	try_csv_header(csv, line + strspn(line, "#"));
	if (csv->has_columns || is_comment)
		return 0;
	if (file->field)
		return refuse_text(file, csv->fields.items[0].name,
				   "is not a column of this header");
	return fail(-EINVAL,
		    "%s:%u: --where needs JSON, a header that names the column with the addresses, "
		    "or --field",
		    file->name, file->line);
}

/* Reads text, and goes on as CSV after a header whose names are needed. */
static int read_text_line(struct csv_list *csv, char *line, size_t bytes)
{
	const int r = list_file_read_line(csv->file, line, bytes);

	if (r < 0 || !csv->file->needs_column_names)
		return r;
	try_csv_header(csv, line + mark_bytes(line));
	if (!csv->has_columns || json_array_size(csv->header) < 2)
		return fail(-EINVAL,
			    "%s:%u: the columns of this header need commas or tabs between them",
			    csv->file->name, csv->file->line);
	return 0;
}

static int read_list_lines(struct list_file *file, char *text, const char *end)
{
	_cleanup_json_ json_t *header = must_have(json_array());
	struct csv_list csv = {.file = file, .header = header};
	int r;

	if (file->field && list_fields_parse(file->field, &csv.fields) < 0)
		return -EINVAL;
	csv.has_columns = is_number(csv.fields.items[0].name);
	while (text < end) {
		const char *feed = memchr(text, '\n', (size_t)(end - text));
		const size_t bytes = (size_t)((feed ? feed : end) - text);

		text[bytes] = '\0';
		if (file->field || file->where || file->needs_column_names)
			r = read_csv_line(&csv, text, bytes);
		else
			r = read_text_line(&csv, text, bytes);
		if (r < 0)
			return r;
		text += bytes + 1;
	}
	return 0;
}

/* ---- JSON ------------------------------------------------------------------------------------ */

/* Every publisher has its own schema. A first pass therefore finds the fields that hold addresses,
 * and a second one requires each value of these fields to be an address. A field is identified by
 * its name and its depth. Unless the user names the fields, each IP version may have only one. */
struct json_walk {
	struct list_file *file;
	json_t *address_fields;	   /* an object that serves as a set */
	const char *text;	   /* the current top-level value, which begins in file->line */
	unsigned int met;	   /* the conditions that the enclosing objects meet */
	struct list_fields fields; /* those of file->field */
	char found[2][WORD_BYTES]; /* otherwise the names of the fields with IPv4 and with IPv6 */
	int (*visit)(struct json_walk *walk, const char *field, const json_t *value);
};

/* jansson keeps no positions, so the line is that of the string's first occurrence. */
static int refuse_string(struct json_walk *walk, const char *string, const char *fault)
{
	char quoted[WORD_BYTES];
	const char *found;

	snprintf(quoted, sizeof(quoted), "\"%.100s\"", string);
	found = strstr(walk->text, quoted);
	if (found)
		walk->file->line += count_character(walk->text, (size_t)(found - walk->text), '\n');
	return refuse_text(walk->file, string, fault);
}

static void set_json_flag(json_t *object, const char *key, bool value)
{
	if (json_object_set_new_nocheck(object, key, json_boolean(value)) < 0)
		out_of_memory();
}

static int find_named_field(struct json_walk *walk, const char *field, const json_t *value)
{
	const char *text = string_or(json_string_value(value), ""), *name = strchr(field, ' ') + 1;
	struct list_field *wanted = list_fields_find(&walk->fields, name);

	if (wanted && list_resembles_address(text + strspn(text, " ["))) {
		wanted->is_used = true;
		set_json_flag(walk->address_fields, field, true);
	}
	return 0;
}

/* Fails if another field has addresses of the same IP version, since the two may differ in
 * meaning. */
static int note_only_field(struct json_walk *walk, const char *field, const char *address)
{
	char *found = walk->found[strchr(address, ':') != NULL], both[3 * WORD_BYTES];
	const char *name = strchr(field, ' ') + 1;

	if (*found && !streq(found, name)) {
		snprintf(both, sizeof(both), "%s' and '%s", found, name);
		return refuse_text(walk->file, both, "both hold addresses: choose with --field");
	}
	snprintf(found, WORD_BYTES, "%s", name);
	set_json_flag(walk->address_fields, field, true);
	return 0;
}

static int find_address_field(struct json_walk *walk, const char *field, const json_t *value)
{
	const char *text = string_or(json_string_value(value), ""), *key;
	json_t *member;

	if (list_resembles_address(text + strspn(text, " ")) &&
	    note_only_field(walk, field, text) < 0)
		return -EINVAL;
	json_object_foreach ((json_t *)value, key, member)
		if (list_resembles_address(key))
			return refuse_string(walk, key, "is a key, but addresses must be values");
	return 0;
}

/* Refuses an array of two values that may be a range or a network. */
static int check_pair(struct json_walk *walk, const json_t *array)
{
	const char *first = string_or(json_string_value(json_array_get(array, 0)), "");
	struct dfw_addr single;

	if (json_array_size(array) == 2 && addr_parse(first, &single) == 0 &&
	    list_may_widen(first, json_array_get(array, 1)))
		return refuse_string(walk, first,
				     "may form a range or a network with the next value");
	return 0;
}

/* Checks the arrays within a field with addresses, and the field itself if its name is "range". */
static int check_pairs(struct json_walk *walk, const char *name, const json_t *value)
{
	const struct list_field *field = list_fields_find(&walk->fields, name);
	json_t *member;
	size_t i;

	if (field && field->form == LIST_FIELD_HOST)
		return 0;
	if (strcasestr(name, "range") && check_pair(walk, value) < 0)
		return -EINVAL;
	json_array_foreach (value, i, member)
		if (check_pair(walk, member) < 0)
			return -EINVAL;
	return 0;
}

/* Joins the members of an object that form one entry. The object is the value of `name`. */
static int join_members(struct json_walk *walk, const char *name, json_t *object)
{
	struct list_fault fault;
	struct dfw_addr single;
	const char *key;
	json_t *member;

	if (!list_row_join(object, &walk->fields, &fault))
		return refuse_string(walk, fault.value, fault.phrase);
	json_object_foreach (object, key, member) {
		const struct list_field *field = list_fields_find(&walk->fields, key);
		const bool is_plain = field ? field->form == LIST_FIELD_PLAIN : !walk->fields.nr;
		const char *text = string_or(json_string_value(member), "");

		if (is_plain && addr_parse(text, &single) == 0 &&
		    list_column_kind(name) == LIST_COLUMN_FIRST)
			return refuse_string(walk, text,
					     "may begin a range that ends in another object");
	}
	return 0;
}

static int take_json_value(struct json_walk *walk, const char *field, const json_t *value)
{
	const char *fault;

	if (!json_object_get(walk->address_fields, field))
		return 0;
	if (!are_all_conditions(walk->file, walk->met))
		return 0;
	if (check_pairs(walk, strchr(field, ' ') + 1, value) < 0)
		return -EINVAL;
	if (json_is_number(value) || json_is_boolean(value))
		return refuse_text(walk->file, strchr(field, ' ') + 1,
				   "has a value that is not an address or prefix");
	if (!json_string_length(value))
		return 0;
	fault = push_field_value(walk->file, json_string_value(value));
	if (fault)
		return refuse_string(walk, json_string_value(value), fault);
	return 0;
}

/* jansson limits the depth. */
static int walk_json(struct json_walk *walk, const char *name, unsigned int depth, json_t *value)
{
	char field[WORD_BYTES];
	const unsigned int met_outside = walk->met;
	const char *key;
	json_t *inner;
	size_t i;

	snprintf(field, sizeof(field), "%u %.100s", depth, name);
	if (walk->visit(walk, field, value) < 0)
		return -EINVAL;
	walk->met |= conditions_met(walk->file, value);
	if (json_is_object(value) && join_members(walk, name, value) < 0)
		return -EINVAL;
	json_array_foreach (value, i, inner)
		if (walk_json(walk, name, depth, inner) < 0)
			return -EINVAL;
	json_object_foreach (value, key, inner)
		if (walk_json(walk, key, depth + 1, inner) < 0)
			return -EINVAL;
	walk->met = met_outside;
	return 0;
}

/* Walks each top-level value of the text. */
static int walk_json_text(struct json_walk *walk, const char *text, const char *end)
{
	const size_t blanks = strspn(text, " \t\r\n");
	struct list_file *file = walk->file;

	file->line = 1 + count_character(text, blanks, '\n');
	for (text += blanks; text < end;) {
		size_t bytes = MIN((size_t)(end - text), JSON_MAX_MIB << 20);
		json_error_t error;
		_cleanup_json_ json_t *value = json_loadb(
			text, bytes, JSON_DISABLE_EOF_CHECK | JSON_REJECT_DUPLICATES, &error);

		bytes = (size_t)error.position;
		if (!value && bytes >= JSON_MAX_MIB << 20)
			return fail(-EINVAL, "%s:%u: the JSON value is longer than %u MiB",
				    file->name, file->line, JSON_MAX_MIB);
		if (!value) {
			file->line += count_character(text, bytes, '\n');
			return refuse_text(file, error.text, "makes this invalid JSON");
		}
		walk->text = text;
		if (walk_json(walk, "[]", 0, value) < 0)
			return -EINVAL;
		bytes += strspn(text + bytes, " \t\r\n");
		file->line += count_character(text, bytes, '\n');
		text += bytes;
	}
	return 0;
}

static int read_list_json(struct list_file *file, const char *text, const char *end)
{
	_cleanup_json_ json_t *fields = must_have(json_object());
	struct json_walk walk = {file, fields, .visit = find_address_field};

	if (file->field) {
		if (list_fields_parse(file->field, &walk.fields) < 0)
			return -EINVAL;
		walk.visit = find_named_field;
	}
	if (walk_json_text(&walk, text, end) < 0)
		return -EINVAL;
	for (size_t i = 0; i < walk.fields.nr; i++)
		if (!walk.fields.items[i].is_used)
			return refuse_text(file, walk.fields.items[i].name,
					   "is not a field with addresses");
	walk.visit = take_json_value;
	return walk_json_text(&walk, text, end);
}

int list_file_read(struct list_file *file, char *text, size_t bytes)
{
	const char *start = text + mark_bytes(text);
	const char first = start[strspn(start, " \t\r\n")];
	const size_t before = file->list->nr;
	int r = parse_filter(file);

	if (r < 0)
		return r;
	if (first == '{' || first == '[')
		r = read_list_json(file, start, text + bytes);
	else
		r = read_list_lines(file, text, text + bytes);
	if (r < 0)
		file->list->nr = before;
	return r;
}
