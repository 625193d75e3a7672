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

/* Whether the text begins like an address, even a malformed one. Dates, times, coordinates, MAC
 * addresses and host names do not. */
static bool resembles_address(const char *text)
{
	const size_t decimal = strspn(text, DIGITS "."), hex = strspn(text, DIGITS "abcdefABCDEF:");
	const size_t dots = count_character(text, decimal, '.');

	if (memmem(text, hex, "::", 2) || count_character(text, hex, ':') == 7)
		return true;
	if (!isdigit((unsigned char)*text) || (dots > 3 && isalpha((unsigned char)text[decimal])))
		return false;
	return dots >= 3 || (dots && text[decimal] == '/');
}

/* Whether a number beside an address may be the prefix length of a network that begins there. */
static bool may_be_length(const char *address, const char *number)
{
	char text[2 * WORD_BYTES];
	struct dfw_addr first;
	uint32_t bits;

	snprintf(text, sizeof(text), "%.100s/%.100s", address, number);
	return prefix_parse(text, &first, &bits) == 0 && bits < DFW_ADDR_BITS;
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

/* Whether a part of a column's name, such as "ip_start", is one of `names`. */
static bool column_is(struct list_word column, const char *names)
{
	char *rest = column.text, *part;

	for (char *letter = rest; *letter; letter++)
		*letter = (char)tolower((unsigned char)*letter);
	while ((part = strsep(&rest, "_")))
		if (*part && word_listed(names, part))
			return true;
	return false;
}

/* Returns whether the line that begins with this word is a header row. */
static bool take_header(struct list_file *file, struct list_word word)
{
	if (strpbrk(word.text, ".:") || strpbrk(word.rest, ".:") ||
	    !column_is(word, "ip ipv4 ipv6 ipaddress address cidr prefix network netblock subnet "
			     "range start first from"))
		return false;
	file->has_range_columns = column_is(word, "start first from");
	return true;
}

/* Whether a word of a description holds an address, a truncated one, or a prefix length. */
static bool has_address_part(const char *word)
{
	int end = 0;

	sscanf(word, "%*3[0-9].%*3[0-9].%*3[0-9]%n", &end);
	if ((end && !word[end]) || (*word == '/' && is_number(word + 1)))
		return true;
	for (const char *at = word; *at; at++)
		if ((at == word || strchr("!-([<'|=", at[-1])) && resembles_address(at))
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

/* Returns the prefix length of an IPv4 netmask, or 0 if the word is none. */
static int netmask_length(const char *word)
{
	struct in_addr mask;
	uint32_t hosts;

	if (inet_pton(AF_INET, word, &mask) != 1)
		return 0;
	hosts = ~ntohl(mask.s_addr);
	if (hosts & (hosts + 1))
		return 0;
	return __builtin_popcount(mask.s_addr);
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
		if (!netmask_length(word->text) || strchr(entry, ':'))
			return refuse_text(file, word->text, "is not a netmask of this address");
		snprintf(end, WORD_BYTES, "/%d", netmask_length(word->text));
		next_list_word(word);
	} else if (is_number(word->text) && may_be_length(entry, word->text)) {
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
	return addr_is_v4(&first) == addr_is_v4(&last) && !resembles_address(word.text);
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

static int take_words(struct list_file *file, const char *line)
{
	const bool may_be_header = !file->past_header;
	struct list_word word = {.rest = line};

	next_list_word(&word);
	if (!*word.text)
		return 0;
	file->past_header = true;
	if (may_be_header && take_header(file, word))
		return 0;
	if (file->has_range_columns || begins_with_pair(word))
		return take_range_columns(file, &word);
	do {
		if (take_entry(file, &word) < 0)
			return -EINVAL;
	} while (*word.text && resembles_address(word.text));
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
	return may_be_length(address.text, number.text + strspn(number.text, "/"));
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
		if (resembles_address(comment + 1 + strspn(comment + 1, SEPARATORS)))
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

/* Takes the line as the header if it names the wanted column. */
static void try_csv_header(struct list_file *file, char *line, json_t *header)
{
	json_array_clear(header);
	while (line) {
		const char *name = next_csv_cell(&line);

		if (json_array_append_new(header, json_string_nocheck(name)) < 0)
			out_of_memory();
		file->past_header |= streq(name, file->field);
	}
}

/* Returns a row as an object. A column that the header does not name has its number as the key. */
static json_t *csv_row(char *line, const json_t *header)
{
	json_t *row = must_have(json_object());

	for (size_t i = 0; line; i++) {
		const char *name = json_string_value(json_array_get(header, i));
		char number[32];

		snprintf(number, sizeof(number), "%zu", i + 1);
		if (json_object_set_new_nocheck(row, string_or(name, number),
						json_string_nocheck(next_csv_cell(&line))) < 0)
			out_of_memory();
	}
	return row;
}

/* Reads the column file->field of a line. Some publishers write the header as a comment. */
static int read_csv_line(struct list_file *file, char *line, size_t bytes, json_t *header)
{
	_cleanup_json_ json_t *row = NULL;
	const char *value, *fault;
	bool is_comment;

	if (begin_list_line(file, line, bytes) < 0)
		return -EINVAL;
	line += mark_bytes(line);
	is_comment = *line == '#' || !line[strspn(line, " \t")];
	if (!file->past_header && !is_number(file->field)) {
		try_csv_header(file, line + strspn(line, "#"), header);
		if (!file->past_header && !is_comment)
			return refuse_text(file, file->field, "is not a column of this header");
		return 0;
	}
	if (is_comment)
		return 0;
	row = csv_row(line, header);
	value = json_text(row, file->field);
	if (!value)
		return refuse_text(file, file->field, "is not a column of this row");
	if (!*value || !are_all_conditions(file, conditions_met(file, row)))
		return 0;
	fault = push_field_value(file, value);
	if (fault)
		return refuse_text(file, value, fault);
	return 0;
}

static int read_list_lines(struct list_file *file, char *text, const char *end)
{
	_cleanup_json_ json_t *header = must_have(json_array());
	int r;

	while (text < end) {
		const char *feed = memchr(text, '\n', (size_t)(end - text));
		const size_t bytes = (size_t)((feed ? feed : end) - text);

		text[bytes] = '\0';
		if (file->field)
			r = read_csv_line(file, text, bytes, header);
		else
			r = list_file_read_line(file, text, bytes);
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
	json_t *wanted;		   /* for each name in file->field: whether it holds addresses */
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

/* Whether a value beside it may make a single address the start of a range or network. */
static bool may_extend(const char *address, const json_t *other)
{
	const char *text = string_or(json_string_value(other), "");
	struct dfw_addr last;
	char number[32];

	if (text != address && addr_parse(text, &last) == 0)
		return addr_is_v4(&last) == !strchr(address, ':');
	snprintf(number, sizeof(number), "%lld", (long long)json_integer_value(other));
	return may_be_length(address, json_is_integer(other) ? number : text);
}

static void set_json_flag(json_t *object, const char *key, bool value)
{
	if (json_object_set_new_nocheck(object, key, json_boolean(value)) < 0)
		out_of_memory();
}

static int find_named_field(struct json_walk *walk, const char *field, const json_t *value)
{
	const char *text = string_or(json_string_value(value), ""), *name = strchr(field, ' ') + 1;

	if (json_object_get(walk->wanted, name) && resembles_address(text + strspn(text, " ["))) {
		set_json_flag(walk->wanted, name, true);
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
	const char *text = string_or(json_string_value(value), ""), *key, *other_key;
	json_t *member, *other;
	struct dfw_addr single;
	size_t i;

	if (resembles_address(text + strspn(text, " ")) && note_only_field(walk, field, text) < 0)
		return -EINVAL;
	json_array_foreach (value, i, member) {
		const char *first = string_or(json_string_value(json_array_get(member, 0)), "");

		if (json_array_size(member) == 2 && addr_parse(first, &single) == 0 &&
		    may_extend(first, json_array_get(member, 1)))
			return refuse_string(walk, first,
					     "may form a range or a network with the next "
					     "value");
	}
	json_object_foreach ((json_t *)value, key, member) {
		const char *address = string_or(json_string_value(member), "");

		if (resembles_address(key))
			return refuse_string(walk, key, "is a key, but addresses must be values");
		if (addr_parse(address, &single) < 0)
			continue;
		json_object_foreach ((json_t *)value, other_key, other)
			if (may_extend(address, other))
				return refuse_string(walk, address,
						     "may form a range or a network with another "
						     "member: name the addresses with --field");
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
	_cleanup_json_ json_t *wanted = must_have(json_object());
	_cleanup_free_ char *names = NULL;
	struct json_walk walk = {file, fields, .wanted = wanted, .visit = find_address_field};
	const json_t *is_found;
	const char *name;

	if (file->field) {
		names = must_have(strdup(file->field));
		walk.visit = find_named_field;
	}
	for (char *rest = names; rest;)
		set_json_flag(wanted, strsep(&rest, ","), false);
	if (walk_json_text(&walk, text, end) < 0)
		return -EINVAL;
	json_object_foreach (wanted, name, is_found)
		if (json_is_false(is_found))
			return refuse_text(file, name, "is not a field with addresses");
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
	else if (file->where && !file->field)
		r = fail(-EINVAL, "%s:1: --where needs a list in JSON, or --field", file->name);
	else
		r = read_list_lines(file, text, text + bytes);
	if (r < 0)
		file->list->nr = before;
	return r;
}
